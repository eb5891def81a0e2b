/**
 * `drafty permissions` prints what Deno has to allow a node.
 *
 * @module
 */
import { DEFAULT_CONFIG_PATH, loadClusterConfig } from "../../../config/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { permissionsOf } from "./node_permissions.ts";
import { programPaths } from "../../self.ts";
import { nodeNumber } from "../../values.ts";

/** Loaded with this file: no other command should wait for it. */
const { resolve } = await import("node:path");

export function runPermissions(given: Arguments, io: CliIo): number {
  const { values, positionals: [extra] } = given;
  if (extra !== undefined) throw new UsageError(`unexpected "${extra}"; give drafty permissions --node N`);
  const config = loadClusterConfig(values.get("config"));
  const node = values.get("node");
  const storageDirectory = values.get("data") ?? config.storageDirectory;
  const linkedDirectory = targetOf(storageDirectory);
  // Deno would take it for two paths, and let the node into what stands before the comma.
  const split = [storageDirectory, linkedDirectory].find((path) => path?.includes(","));
  if (split !== undefined) {
    throw new CommandError(
      "badConfiguration",
      `data directory ${split} has a comma in its path; name one without`,
    );
  }
  const flags = permissionsOf({
    config,
    configPath: values.get("config") ?? DEFAULT_CONFIG_PATH,
    storageDirectory,
    linkedDirectory,
    // No flag can name such a path. The node runs without it, and says what it lacks.
    programPaths: programPaths().filter((path) => !/[\s,]/.test(path)),
    node: node === undefined ? undefined : nodeNumber("node", node),
  });
  // A shell would take it apart.
  const broken = flags.find((flag) => /\s/.test(flag));
  if (broken !== undefined) {
    throw new CommandError("badConfiguration", `${broken} has a blank in a path; name paths without`);
  }
  io.out(`${flags.join(" ")}\n`);
  return EXIT_CODES.done;
}

/** Where the links in a path lead. Undefined if it has none, is not there yet, or may not be looked at. */
function targetOf(path: string): string | undefined {
  try {
    const target = Deno.realPathSync(path);
    return target === resolve(path) ? undefined : target;
  } catch {
    return undefined;
  }
}
