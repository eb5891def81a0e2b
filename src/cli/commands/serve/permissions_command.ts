/**
 * `drafty permissions` prints the minimal Deno permission flags for a node.
 *
 * @module
 */
import { DEFAULT_CONFIG_PATH } from "../../../config/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { environmentVariable } from "../../environment.ts";
import { loadConfig } from "../../settings.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { permissionFlags } from "./node_permissions.ts";
import { parseOwnNodeId } from "../../values.ts";

/** Imported dynamically to keep other commands' startup fast. */
const { resolve } = await import("node:path");

export function runPermissions(args: Arguments, io: CliIo): number {
  const { values, positionals: [extra] } = args;
  if (extra !== undefined) {
    throw new UsageError(`unexpected argument "${extra}"; usage: drafty permissions --node N`);
  }
  const config = loadConfig(args);
  const { storageDirectory } = config;
  const linkedDirectory = resolveSymlinks(storageDirectory);
  // Deno would split the path at the comma and grant access to both parts.
  const split = [storageDirectory, linkedDirectory].find((path) => path?.includes(","));
  if (split !== undefined) {
    throw new CommandError(
      "badConfiguration",
      `data directory ${split} must not contain a comma`,
    );
  }
  const flags = permissionFlags({
    config,
    configPath: values.get("config") ?? DEFAULT_CONFIG_PATH,
    storageDirectory,
    linkedDirectory,
    joinTokenFile: environmentVariable("DRAFTY_TOKEN_FILE"),
    node: parseOwnNodeId(args),
  });
  // The shell would split the flag.
  const broken = flags.find((flag) => /\s/.test(flag));
  if (broken !== undefined) {
    throw new CommandError("badConfiguration", `${broken}: paths must not contain whitespace`);
  }
  io.out(`${flags.join(" ")}\n`);
  return EXIT_CODES.success;
}

/** Returns undefined if the path has no symlinks, does not exist or is inaccessible. */
function resolveSymlinks(path: string): string | undefined {
  try {
    const target = Deno.realPathSync(path);
    return target === resolve(path) ? undefined : target;
  } catch {
    return undefined;
  }
}
