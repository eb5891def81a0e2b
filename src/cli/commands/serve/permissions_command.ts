/**
 * `drafty permissions` prints the minimal Deno permission flags for a node.
 *
 * @module
 */
import { DEFAULT_CONFIG_PATH } from "../../../config/mod.ts";
import { type Context, defineCommand } from "../../command.ts";
import { environmentVariable } from "../../environment.ts";
import { CommandError } from "../../errors.ts";
import { CONFIG } from "../../options.ts";
import type { Result } from "../../output.ts";
import { loadConfig } from "../../settings.ts";
import { permissionFlags } from "./node_permissions.ts";
import { NODE_SETTINGS } from "./serve_options.ts";

/** Imported dynamically to keep other commands' startup fast. */
const { resolve } = await import("node:path");

const OPTIONS = {
  node: { ...NODE_SETTINGS.node, summary: "print flags for this node (default: flags that suit every node)" },
  config: CONFIG,
  data: NODE_SETTINGS.data,
};

export default [defineCommand({
  name: "permissions",
  summary: "print the minimal Deno permission flags for a node",
  options: OPTIONS,
  details:
    `Pass the flags to deno run. They restrict the node to its own files. Network access is unrestricted, because
members can be added at any address.

Run this command from the same program file as the node, since the flags grant read access to it. The
parent of the data directories must exist.`,
  examples: ["deno run $(deno run -R drafty.js permissions --node 1) drafty.js serve --node 1"],
  run: formatPermissions,
})];

function formatPermissions({ args }: Context<typeof OPTIONS>): Result {
  const config = loadConfig(args);
  const { storageDirectory } = config;
  const linkedDirectory = resolveSymlinks(storageDirectory);
  // Reject commas. Deno would split the path at the comma and grant access to both parts.
  const split = [storageDirectory, linkedDirectory].find((path) => path?.includes(","));
  if (split !== undefined) {
    throw new CommandError(
      "badConfiguration",
      `data directory ${split} must not contain a comma`,
    );
  }
  const flags = permissionFlags({
    config,
    configPath: args.config ?? DEFAULT_CONFIG_PATH,
    storageDirectory,
    linkedDirectory,
    joinTokenFile: environmentVariable("DRAFTY_TOKEN_FILE"),
    node: args.node,
  });
  // Reject whitespace. The output is used unquoted in a shell, which would split the flag there.
  const broken = flags.find((flag) => /\s/.test(flag));
  if (broken !== undefined) {
    throw new CommandError("badConfiguration", `${broken}: paths must not contain whitespace`);
  }
  return { text: `${flags.join(" ")}\n` };
}

/** Returns the real path, or undefined if the path has no symlinks, does not exist or is inaccessible. */
function resolveSymlinks(path: string): string | undefined {
  try {
    const target = Deno.realPathSync(path);
    return target === resolve(path) ? undefined : target;
  } catch {
    return undefined;
  }
}
