/**
 * `drafty recover DIR` makes a new cluster from one directory after the majority of the old cluster is lost.
 *
 * @module
 */
import { Store } from "../../../kv/mod.ts";
import { DenoFileSystem } from "../../../platform/deno/mod.ts";
import { freeNameBeside, lockForRecovery, type Recovery, writeBeside } from "../../../server/recover.ts";
import {
  finishReplacing,
  readSurvivor,
  replaceDirectory,
  requireEntries,
  type Survivor,
} from "../../../replica/mod.ts";
import { DataDirectoryError, IdentityError, otherMachineIn } from "../../../storage/mod.ts";
import { FileSystemError } from "../../../storage/file_system.ts";
import { onDirectory } from "./data_directory_argument.ts";
import { summaryOf } from "./directory_summary.ts";
import { CommandError, EXIT_CODES } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { sizeOf } from "../../formats/render.ts";
import { showReading } from "./read_progress.ts";
import { Progress } from "../../terminal/progress.ts";

export const runRecover = onDirectory("recover", (path, given, io) => {
  const fileSystem = new DenoFileSystem();
  if (finishReplacing(fileSystem, path)) {
    io.out(`${path}: was recovered before, up to its last step; that is done now: start the node\n`);
    return EXIT_CODES.done;
  }
  using _lock = lockOf(fileSystem, path);
  const machineName = otherMachineIn(fileSystem, path);
  if (machineName !== undefined) {
    throw new IdentityError(
      `${path}: belongs to the state machine "${machineName}": call recoverDirectory() in the program that runs ` +
        "that one (docs/machines.md)",
    );
  }
  const survivor = showReading(io, (files) => readSurvivor(files, path, new Store()));
  io.out(summaryOf(survivor, Date.now()));
  requireEntries(survivor);
  const keptAs = freeNameBeside(fileSystem, path);
  if (!given.flags.has("yes")) {
    io.out(whatItMeans(survivor, keptAs));
    const answer = io.ask(`To go on, type the name of the cluster, ${survivor.clusterId}: `);
    if (answer !== survivor.clusterId) {
      throw new CommandError("declined", `${path} is not recovered, and nothing was changed`);
    }
  }
  const made = write(fileSystem, path, survivor, io);
  replaceDirectory(fileSystem, path, keptAs);
  io.out(whatIsNext(survivor, { ...made, keptAs }));
  return EXIT_CODES.done;
});

function lockOf(fileSystem: DenoFileSystem, path: string): Disposable | undefined {
  try {
    return lockForRecovery(fileSystem, path);
  } catch (error) {
    if (error instanceof FileSystemError) throw notDone(path, error.message);
    if (!(error instanceof DataDirectoryError) || error.code !== "directoryInUse") throw error;
    throw new CommandError(
      "directoryInUse",
      `${error.message}. While it runs, drafty explain says whether the others can be waited for`,
    );
  }
}

function write(
  fileSystem: DenoFileSystem,
  path: string,
  survivor: Survivor,
  io: CliIo,
): Omit<Recovery, "keptAs"> {
  const totalBytes = survivor.store.approximateBytes;
  using progress = new Progress(io, { total: totalBytes });
  const show = (writtenBytes: number) =>
    progress.update(Math.min(writtenBytes, totalBytes), `${sizeOf(writtenBytes)} written`);
  try {
    return writeBeside(fileSystem, path, survivor, show);
  } catch (error) {
    const cause = error instanceof Error ? error.cause ?? error : error;
    if (!(cause instanceof FileSystemError)) throw error;
    const needed = cause.code === "noSpace"
      ? `; it takes ${sizeOf(totalBytes)} beside the old directory`
      : "";
    throw notDone(path, `${cause.message}${needed}`);
  }
}

function notDone(path: string, reason: string): CommandError {
  return new CommandError("diskFailed", `${path} is not recovered, and nothing was changed: ${reason}`);
}

function whatItMeans({ node }: Survivor, keptAs: string): string {
  return `
What only the other nodes have is lost with this, and clients may have been told
that it was written. While a majority of the nodes can be started,
start them instead: then nothing is lost.

Node ${node} becomes a cluster of its own, with all that is listed above.
The directory as it is now is kept:
  ${keptAs}

`;
}

function whatIsNext({ node, clusterId }: Survivor, { clusterUid, index, keptAs }: Recovery): string {
  return `node ${node} is cluster "${clusterId}" now (uid ${clusterUid}), and goes on after entry ${index}
(far above all that it has seen, so that no version or token comes twice)
the old directory is kept as ${keptAs}

Start node ${node}. For each other node: move its data directory away, then
  drafty member add N HOST:PEER:CLIENT
  drafty serve --node N --join HOST:CLIENT      with the client port of node ${node}
`;
}
