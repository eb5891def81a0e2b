/**
 * `drafty config` shows each setting's effective value and its source.
 *
 * @module
 */
import { SETTING_NAMES } from "../../../config/mod.ts";
import { redactTokens } from "../../../config/secrets.ts";
import { toFlag } from "../../arguments.ts";
import { defineCommand } from "../../command.ts";
import { CLIENT_OPTIONS, JSON_OUTPUT } from "../../options.ts";
import { resolveSettings } from "../../settings.ts";
import { table } from "../../terminal/table.ts";
import { NODE_SETTINGS } from "../serve/serve_options.ts";

/**
 * The command-line options that can also be set by an environment variable, but not in the configuration
 * file.
 */
const OPTIONS = ["config", "node", "join", "listen", "log", "logLevel", "server"];

export default [defineCommand({
  name: "config",
  summary: "show each setting's value and source",
  usage: ["config [OPTIONS]"],
  options: { ...NODE_SETTINGS, server: CLIENT_OPTIONS.server, ca: CLIENT_OPTIONS.ca, json: JSON_OUTPUT },
  details: `Validates and prints the settings that a command would use here. It does not contact any node.

Flags override variables, which override the file. The variable for cluster.heartbeat_ms is
DRAFTY_CLUSTER_HEARTBEAT_MS, and the one for --log-level is DRAFTY_LOG_LEVEL. A value of "-" is unset, or
is derived when the node starts.

Exit codes: 0 success, 2 usage error, 3 configuration error.`,
  examples: ["drafty config", "drafty config --set cluster.heartbeat_ms=50 --json"],
  run({ args, io }) {
    const { config, describe } = resolveSettings(args);
    const settings = [
      ...OPTIONS.flatMap((key) => {
        const { name: source, text } = args.sources?.[key] ?? {};
        return source
          ? [{ name: toFlag(key).slice(2), value: key === "node" ? args.node : text, source }]
          : [];
      }),
      ...SETTING_NAMES.map((name) => ({ name, ...describe(name) })),
      ...config.nodes.flatMap(({ listen }, index) =>
        listen === undefined
          ? []
          : [{ name: `nodes[${index + 1}].listen`, value: listen, source: config.source }]
      ),
    ];
    // A value such as the node list can be wider than the terminal. So put the value in the last column, and
    // pass `columns: undefined`, which keeps `table()` from splitting the columns into separate blocks.
    const rows = settings.map(({ name, value, source }) => [
      name,
      source,
      value === null || typeof value === "string" ? value : JSON.stringify(value),
    ]);
    const text = table(["setting", "source", "value"], rows, { useColour: io.useColour, columns: undefined });
    return { json: JSON.parse(redactTokens(JSON.stringify(settings))), text: redactTokens(text) };
  },
})];
