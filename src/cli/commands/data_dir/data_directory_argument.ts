/**
 * Validates the DIR argument of the data directory commands.
 *
 * @module
 */
import { normalizeDirectoryPath } from "../../../node/deno/recover.ts";
import { FileSystemError, READ_ONLY_REMEDY, SHORTAGE_REMEDIES } from "../../../storage/file_system.ts";
import { CommandError, UsageError } from "../../errors.ts";
import { checkFileKind, type FileKind } from "../../formats/file_kinds.ts";
import type { Result } from "../../output.ts";

const NODE_FILE = /^(log|snapshot)-\d+\.pack$/;

/**
 * Validates the DIR argument of `drafty NAME DIR` and calls `run` with its path. Translates file system
 * errors, so that they are not reported as internal errors.
 *
 * @param fileKinds the files that the command takes instead of a directory
 */
export function withDirectory(
  name: string,
  [word]: readonly string[],
  run: (path: string) => Promise<Result>,
  fileKinds: readonly FileKind[] = [],
): Promise<Result> {
  const path = parseDirectory(name, word);
  checkFileKind(path, fileKinds);
  rejectWrongDirectory(name, path);
  return translateDirectoryErrors(path, () => run(path));
}

export async function translateDirectoryErrors(path: string, run: () => Result | Promise<Result>) {
  try {
    return await run();
  } catch (error) {
    throw error instanceof FileSystemError ? toCommandError(error, path) : error;
  }
}

/**
 * Whether `path` directly contains a node's log segments or snapshots: true for a directory such as `data/1`,
 * false for its parent.
 */
export function isNodeDirectory(path: string): boolean {
  return listDirectory(path).some((name) => NODE_FILE.test(name));
}

export function parseDirectory(command: string, word: string | undefined): string {
  if (word) return normalizeDirectoryPath(word);
  throw new UsageError(`${command} requires a node's data directory, such as data/1`);
}

/**
 * Throws a specific error if `path` is etcd's data directory, or a parent of node directories such as `data`.
 * Either would otherwise be reported as full of unrecognized files.
 */
function rejectWrongDirectory(command: string, path: string): void {
  if (isNodeDirectory(path)) return;
  if (listDirectory(`${path}/member`).includes("snap")) {
    throw new CommandError(
      "badDirectory",
      `${path} is etcd's data directory; drafty reads only the file from etcdctl snapshot save (docs/guides/migrating-from-etcd.md)`,
    );
  }
  const nodes = listDirectory(path).filter((name) =>
    /^[1-9]\d*$/.test(name) && isNodeDirectory(`${path}/${name}`)
  );
  if (nodes.length === 0) return;
  throw new CommandError(
    "badDirectory",
    `${path} is not a node's data directory; specify one of its subdirectories: drafty ` +
      `${command} ${path}/${Math.min(...nodes.map(Number))}`,
  );
}

/**
 * Returns the names in a directory, or none if the directory is unreadable; the next access reports that
 * error.
 */
function listDirectory(path: string): string[] {
  try {
    return [...Deno.readDirSync(path)].map(({ name }) => name);
  } catch {
    return [];
  }
}

function toCommandError(error: FileSystemError, path: string): CommandError {
  switch (error.code) {
    case "denied":
      return new CommandError(
        "badDirectory",
        `cannot access data directory ${path} (${error.message}); run this command as the node's user`,
      );
    case "readOnly":
      return new CommandError("badDirectory", `${error.message}; ${READ_ONLY_REMEDY}`);
    case "badPath":
      return new CommandError(
        "badDirectory",
        `data directory ${path}: ${error.detail}; check the path and its symlinks`,
      );
    case "noSpace":
    case "noDescriptor":
    case "fileTooLarge":
      return new CommandError("noSpace", `${error.message}; ${SHORTAGE_REMEDIES[error.code]}, then retry`);
    case "io":
      return new CommandError("diskFailed", `${error.message}; check the disk`);
    default:
      return new CommandError(
        "directoryInUse",
        `${error.message}: the files changed while being read; retry when the node is stopped`,
      );
  }
}
