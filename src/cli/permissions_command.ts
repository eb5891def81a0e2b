/**
 * `drafty permissions` prints what Deno has to allow a node.
 *
 * @module
 */
import { DEFAULT_CONFIG_PATH, loadClusterConfig } from "../config/mod.ts";
import type { Arguments } from "./arguments.ts";
import { CommandError, EXIT_CODES, UsageError } from "./errors.ts";
import type { CliIo } from "./io.ts";
import { permissionsOf } from "./node_permissions.ts";
import { programPaths } from "./self.ts";
import { nodeNumber } from "./values.ts";

export function runPermissions(given: Arguments, io: CliIo): number {
  const { values, positionals: [extra] } = given;
  if (extra !== undefined) throw new UsageError(`unexpected "${extra}"; give drafty permissions --node N`);
  const config = loadClusterConfig(values.get("config"));
  const node = values.get("node");
  const flags = permissionsOf({
    config,
    configPath: values.get("config") ?? DEFAULT_CONFIG_PATH,
    storageDirectory: values.get("data") ?? config.storageDirectory,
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
