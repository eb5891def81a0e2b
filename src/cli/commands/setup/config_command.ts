/**
 * `drafty config` shows each setting's effective value and its source.
 *
 * @module
 */
import { SETTING_NAMES } from "../../../config/mod.ts";
import { redactTokens } from "../../../config/secrets.ts";
import type { Arguments } from "../../arguments.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { resolveSettings } from "../../settings.ts";
import type { CliIo } from "../../terminal/io.ts";
import { table } from "../../terminal/table.ts";
import { parseOwnNodeId } from "../../values.ts";

/** The options that have a variable but no key in the file. */
const OPTIONS = ["config", "node", "join", "listen", "log", "log-level", "server"];

export function runConfig(args: Arguments, io: CliIo): Promise<number> {
  const [extra] = args.positionals;
  if (extra !== undefined) throw new UsageError(`unexpected argument "${extra}"; config takes only options`);
  const { config, describe } = resolveSettings(args);
  const settings = [
    ...OPTIONS.filter((name) => args.values.has(name)).map((name) => ({
      name,
      value: name === "node" ? parseOwnNodeId(args) : args.values.get(name),
      source: args.variables?.get(name) ?? `--${name}`,
    })),
    ...SETTING_NAMES.map((name) => ({ name, ...describe(name) })),
    ...config.nodes.flatMap(({ listen }, index) =>
      listen === undefined
        ? []
        : [{ name: `nodes[${index + 1}].listen`, value: listen, source: config.source }]
    ),
  ];
  // The value comes last, and the table is never split, because a node list can be wider than the terminal.
  const rows = settings.map(({ name, value, source }) => [
    name,
    source,
    value === null || typeof value === "string" ? value : JSON.stringify(value),
  ]);
  io.out(redactTokens(
    args.flags.has("json")
      ? jsonLine(settings)
      : table(["setting", "source", "value"], rows, { useColour: io.useColour, columns: undefined }),
  ));
  return Promise.resolve(EXIT_CODES.success);
}
