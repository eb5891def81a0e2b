/**
 * The argument of the commands that read a data directory.
 *
 * @module
 */
import { nameOfDirectory } from "../../../server/recover.ts";
import { FileSystemError, SHORTAGE_REMEDIES } from "../../../storage/file_system.ts";
import type { Arguments } from "../../arguments.ts";
import type { Run } from "../../command.ts";
import { CommandError, UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";

/** The names of the files in which a node keeps its data. */
const NODE_FILE = /^(log|snapshot)-\d+\.pack$/;

/** Runs `drafty NAME DIR` with the directory. Errors of the system count as such, and not as bugs. */
export function onDirectory(
  name: string,
  run: (path: string, given: Arguments, io: CliIo) => number | Promise<number>,
): Run {
  return async (given, io) => {
    const path = directoryOf(name, given);
    try {
      refuseParent(name, path);
      return await run(path, given, io);
    } catch (error) {
      throw error instanceof FileSystemError ? refusalOf(error, path) : error;
    }
  };
}

/** Whether the directory belongs to one node. A directory above those of several nodes does not. */
export function isOfOneNode(path: string): boolean {
  return namesIn(path).some((name) => NODE_FILE.test(name));
}

function directoryOf(command: string, given: Arguments): string {
  const [directory, extra] = given.positionals;
  if (directory === undefined || directory === "") {
    throw new UsageError(`${command} needs a node's data directory: drafty ${command} data/1`);
  }
  if (extra !== undefined) {
    throw new UsageError(
      `${command} takes one directory; "${extra}" is one too many: drafty ${command} data/1`,
    );
  }
  return nameOfDirectory(directory);
}

/**
 * Refuses a path such as `data`, the directory above those of the nodes. Otherwise it would be reported as empty, or as
 * full of unknown files.
 */
function refuseParent(command: string, path: string): void {
  if (isOfOneNode(path)) return;
  const nodes = namesIn(path).filter((name) => /^[1-9]\d*$/.test(name) && isOfOneNode(`${path}/${name}`));
  if (nodes.length === 0) return;
  throw new CommandError(
    "badDirectory",
    `${path} is not a node's own directory; give one of those in it: ` +
      `drafty ${command} ${path}/${Math.min(...nodes.map(Number))}`,
  );
}

/** The names in a directory. Empty if it cannot be read; the next step then reports why. */
function namesIn(path: string): string[] {
  try {
    return [...Deno.readDirSync(path)].map(({ name }) => name);
  } catch {
    return [];
  }
}

function refusalOf(error: FileSystemError, path: string): CommandError {
  switch (error.code) {
    case "denied":
      return new CommandError(
        "badDirectory",
        `data directory ${path} is not open to you (${error.message}): do this as the user that runs the node`,
      );
    case "badPath":
      return new CommandError(
        "badDirectory",
        `data directory ${path}: ${error.detail}: check the path and the links in it`,
      );
    case "noSpace":
    case "noDescriptor":
    case "fileTooLarge":
      return new CommandError("noSpace", `${error.message}: ${SHORTAGE_REMEDIES[error.code]}, and try again`);
    case "io":
      return new CommandError("diskFailed", `${error.message}: check the disk`);
    default:
      return new CommandError(
        "directoryInUse",
        `${error.message}: the files changed meanwhile; try again when the node is down`,
      );
  }
}
