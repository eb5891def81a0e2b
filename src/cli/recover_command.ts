/**
 * `drafty recover DIR` makes a new cluster from one directory after the majority of the old cluster is lost.
 *
 * @module
 */
import { Store } from "../kv/mod.ts";
import { DenoFileSystem } from "../platform/deno/mod.ts";
import {
  finishReplacing,
  prepareNewPath,
  readSurvivor,
  replaceDirectory,
  type Survivor,
  writeNewBeginning,
} from "../replica/sole_survivor.ts";
import { DataDirectoryError } from "../storage/errors.ts";
import { FileSystemError } from "../storage/file_system.ts";
import { onDirectory } from "./data_directory_argument.ts";
import { summaryOf } from "./directory_summary.ts";
import { CommandError, EXIT_CODES } from "./errors.ts";
import type { CliIo } from "./io.ts";
import { sizeOf } from "./render.ts";
import { showReading } from "./shown_reading.ts";
import { progressOn } from "./sim_progress.ts";

export const runRecover = onDirectory("recover", async (path, given, io) => {
  const fileSystem = new DenoFileSystem();
  if (finishReplacing(fileSystem, path)) {
    io.out(`${path}: was recovered before, up to its last step; that is done now: start the node\n`);
    return EXIT_CODES.done;
  }
  if (fileSystem.kindOf(path) !== "directory") readSurvivor(fileSystem, path, new Store());
  const lock = lockOf(fileSystem, path);
  try {
    const survivor = showReading(io, (files) => readSurvivor(files, path, new Store()));
    io.out(summaryOf(survivor, Date.now()));
    requireEntries(survivor);
    const keptAs = freeNameFor(fileSystem, path);
    if (!given.flags.has("yes")) {
      io.out(whatItMeans(survivor, keptAs));
      const answer = io.ask(`To go on, type the name of the cluster, ${survivor.clusterId}: `);
      if (answer !== survivor.clusterId) {
        throw new CommandError("declined", `${path} is not recovered, and nothing was changed`);
      }
    }
    const clusterUid = crypto.getRandomValues(new Uint8Array(16)).toHex();
    const index = await write(fileSystem, path, survivor, clusterUid, io);
    replaceDirectory(fileSystem, path, keptAs);
    io.out(whatIsNext(survivor, { clusterUid, index, keptAs }));
    return EXIT_CODES.done;
  } finally {
    lock.close();
  }
});

/** A free name, under which the old directory is kept. */
function freeNameFor(fileSystem: DenoFileSystem, path: string): string {
  const name = `${path}.before-recovery-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}`;
  for (let count = 1;; count++) {
    const numbered = count === 1 ? name : `${name}-${count}`;
    if (fileSystem.kindOf(numbered) === "nothing") return numbered;
  }
}

function lockOf(fileSystem: DenoFileSystem, path: string): { close(): void } {
  try {
    return fileSystem.lock(path);
  } catch (error) {
    if (!(error instanceof FileSystemError)) throw error;
    if (error.code !== "locked") throw notDone(path, error.message);
    throw new CommandError(
      "directoryInUse",
      `data directory ${path} is in use (${error.detail}): stop the node first. While it runs, drafty explain says whether the others can be waited for`,
    );
  }
}

async function write(
  fileSystem: DenoFileSystem,
  path: string,
  survivor: Survivor,
  clusterUid: string,
  io: CliIo,
): Promise<number> {
  const totalBytes = survivor.store.approximateBytes;
  const progress = await progressOn(io, totalBytes, false);
  try {
    return writeNewBeginning(fileSystem, prepareNewPath(fileSystem, path), survivor, {
      clusterUid,
      drawId: () => crypto.getRandomValues(new Uint8Array(16)),
      onPage: (writtenBytes) =>
        progress?.update(Math.min(writtenBytes, totalBytes), `${sizeOf(writtenBytes)} written`),
    });
  } catch (error) {
    const cause = error instanceof Error ? error.cause ?? error : error;
    if (!(cause instanceof FileSystemError)) throw error;
    const needed = cause.code === "noSpace"
      ? `; it takes ${sizeOf(totalBytes)} beside the old directory`
      : "";
    try {
      prepareNewPath(fileSystem, path); // a full disk is not to stay full because of this
    } catch {
      // The same problem may have stopped this step too. It is reported.
    }
    throw notDone(path, `${cause.message}${needed}`);
  } finally {
    progress?.stop();
  }
}

function notDone(path: string, reason: string): CommandError {
  return new CommandError("diskFailed", `${path} is not recovered, and nothing was changed: ${reason}`);
}

function requireEntries({ inspection: { path, lastIndex, damage: [damage] } }: Survivor): void {
  if (lastIndex > 0) return;
  const why = damage === undefined ? "holds no entry" : "holds no entry that can be read";
  throw new DataDirectoryError(path, `data directory ${path} ${why}: recover the directory of another node`);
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

function whatIsNext(
  { node, clusterId }: Survivor,
  { clusterUid, index, keptAs }: {
    readonly clusterUid: string;
    readonly index: number;
    readonly keptAs: string;
  },
): string {
  return `node ${node} is cluster "${clusterId}" now (uid ${clusterUid}), and goes on after entry ${index}
(far above all that it has seen, so that no version or token comes twice)
the old directory is kept as ${keptAs}

Start node ${node}. For each other node: move its data directory away, then
  drafty client register N HOST:PEER:CLIENT
  drafty --node N --join HOST:CLIENT      with the client port of node ${node}
`;
}
