/**
 * `drafty recover DIR` forces a new cluster from one data directory after permanent quorum loss.
 *
 * @module
 */
import { Store } from "../../../kv/mod.ts";
import { DenoFileSystem } from "../../../runtime/deno/mod.ts";
import {
  findBackupPath,
  lockForRecovery,
  type Recovery,
  writeRecoveredDirectory,
} from "../../../node/deno/recover.ts";
import {
  type ClusterSource,
  finishReplacing,
  readSurvivor,
  replaceDirectory,
  requireEntries,
  type Survivor,
} from "../../../replica/mod.ts";
import { DataDirectoryError, findCustomMachineName, IdentityError } from "../../../storage/mod.ts";
import { FileSystemError } from "../../../storage/file_system.ts";
import { directoryCommand } from "./data_directory_argument.ts";
import { formatSummary } from "./directory_summary.ts";
import { CommandError, EXIT_CODES } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { formatSize } from "../../formats/render.ts";
import { withReadProgress } from "./read_progress.ts";
import { Progress } from "../../terminal/progress.ts";

export const runRecover = directoryCommand("recover", (path, args, io) => {
  const fileSystem = new DenoFileSystem();
  if (finishReplacing(fileSystem, path)) {
    io.out(`${path}: completed an interrupted recovery; you can now start the node\n`);
    return EXIT_CODES.success;
  }
  using _lock = acquireLock(fileSystem, path);
  const machineName = findCustomMachineName(fileSystem, path);
  if (machineName !== undefined) {
    throw new IdentityError(
      `${path} belongs to state machine "${machineName}"; call recoverDirectory() from the program ` +
        "that implements it (docs/guides/state-machines.md)",
    );
  }
  const survivor = withReadProgress(io, (files) => readSurvivor(files, path, new Store()));
  io.out(formatSummary(survivor, Date.now()));
  requireEntries(survivor);
  const backupPath = findBackupPath(fileSystem, path);
  if (!args.flags.has("yes")) {
    io.out(formatWarning(survivor, backupPath));
    const confirmation = io.prompt(`To continue, type the cluster name (${survivor.clusterId}): `);
    if (confirmation !== survivor.clusterId) {
      throw new CommandError("declined", `cancelled; ${path} was not changed`);
    }
  }
  const recovered = writeWithProgress(fileSystem, path, survivor, io);
  replaceDirectory(fileSystem, path, backupPath);
  io.out(formatNextSteps(survivor, { ...recovered, backupPath }));
  return EXIT_CODES.success;
});

function acquireLock(fileSystem: DenoFileSystem, path: string): Disposable | undefined {
  try {
    return lockForRecovery(fileSystem, path);
  } catch (error) {
    if (error instanceof FileSystemError) throw recoveryError(path, error.message);
    if (!(error instanceof DataDirectoryError) || error.code !== "directoryInUse") throw error;
    throw new CommandError(
      "directoryInUse",
      `${error.message}. While the node is running, use drafty explain to check whether recovery is necessary`,
    );
  }
}

export function writeWithProgress(
  fileSystem: DenoFileSystem,
  path: string,
  source: ClusterSource,
  io: CliIo,
): Omit<Recovery, "backupPath"> {
  const totalBytes = source.store.approximateBytes;
  using progress = new Progress(io, { total: totalBytes });
  const show = (writtenBytes: number) =>
    progress.update(Math.min(writtenBytes, totalBytes), `${formatSize(writtenBytes)} written`);
  try {
    return writeRecoveredDirectory(fileSystem, path, source, show);
  } catch (error) {
    const cause = error instanceof Error ? error.cause ?? error : error;
    if (!(cause instanceof FileSystemError)) throw error;
    const needed = cause.code === "noSpace" ? `; recovery needs ${formatSize(totalBytes)} of free space` : "";
    throw recoveryError(path, `${cause.message}${needed}`);
  }
}

function recoveryError(path: string, reason: string): CommandError {
  return new CommandError("diskFailed", `cannot recover ${path} (nothing was changed): ${reason}`);
}

function formatWarning({ node }: Survivor, backupPath: string): string {
  return `
Writes stored only on other nodes will be lost, even if they were acknowledged to clients.
If a majority of the nodes can still be started, start them instead: that loses nothing.

Node ${node} will become a single-node cluster with the data listed above.
The current directory will be kept as:
  ${backupPath}

`;
}

function formatNextSteps({ node, clusterId }: Survivor, { clusterUid, index, backupPath }: Recovery): string {
  return `recovered node ${node} as cluster "${clusterId}" (uid ${clusterUid}), resuming after index ${index}
(the index skips ahead so that versions and fencing tokens are not reused)
the old directory is kept as ${backupPath}

Start node ${node}. For each other node, move its data directory aside, then run:
  drafty member add N HOST:PEER:CLIENT[:HTTP]
  drafty serve --node N --join HOST:CLIENT      # the client address of node ${node}
`;
}
