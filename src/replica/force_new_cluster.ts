/**
 * Makes a cluster of one node out of what a single directory has, when the majority of its cluster is gone for good
 * (`drafty recover`).
 *
 * Nobody can know what is lost: the other nodes may have held writes that were answered, and that never came here. So
 * this becomes another cluster, and nobody must mix it up with the old one:
 * - it has a uid of its own, so that nodes, directories and clients of the old one are refused;
 * - it goes on {@linkcode SKIPPED_ENTRIES} after the last entry that is known here, which is after all that the old one
 *   can have written unseen. Whoever holds an index as a version or as a token never meets it again with another meaning.
 *
 * The new cluster keeps all entries that are here, even if nobody knows whether they were committed: a client may have
 * had its answer for each of them.
 *
 * @module
 */
import { allSinglesOf, type Configuration, RESTORE_VERSION_MARGIN } from "../../packraft/mod.ts";
import type { ReplicatedState } from "../state_machine/mod.ts";
import {
  DataDirectory,
  DataDirectoryError,
  type FileSystem,
  FileSystemError,
  inspectDirectory,
  type Inspection,
  LOCK_FILE_NAME,
  NO_POSITION,
  recoverLog,
  type Survey,
  surveyDirectory,
} from "../storage/mod.ts";

/** More than a cluster writes while one of its nodes does not hear of it. */
export const SKIPPED_ENTRIES = RESTORE_VERSION_MARGIN;

/** What a directory has. */
export interface Survivor {
  readonly inspection: Inspection;
  readonly clusterId: string;
  readonly node: number;
  readonly store: ReplicatedState;
}

/**
 * Reads all that is there into `store`, which is as new, and changes nothing.
 *
 * @throws DataDirectoryError if that is nothing that a node has written
 */
export function readSurvivor(fileSystem: FileSystem, path: string, store: ReplicatedState): Survivor {
  const inspection = inspectDirectory(fileSystem, path, store);
  const { owner, entries, damage: [damage] } = inspection;
  if (owner === undefined) {
    const why = damage === undefined ? "is empty" : `cannot be read (${damage.problem})`;
    throw new DataDirectoryError(path, `data directory ${path} ${why}: name the directory of another node`);
  }
  for (const entry of allSinglesOf(entries)) if (entry.index > store.lastApplied) store.apply(entry);
  return { inspection, clusterId: owner.clusterId, node: owner.node, store };
}

/** @throws DataDirectoryError if there is nothing to begin a cluster with */
export function requireEntries({ inspection: { path, lastIndex, damage: [damage] } }: Survivor): void {
  if (lastIndex > 0) return;
  const why = damage === undefined ? "holds no entry" : "holds no entry that can be read";
  throw new DataDirectoryError(path, `data directory ${path} ${why}: recover the directory of another node`);
}

export interface NewBeginning {
  /** 32 hex digits that no other cluster has. */
  readonly clusterUid: string;
  readonly drawId: () => Uint8Array;
  /** Hears after each page how many bytes are written. */
  readonly onPage?: (writtenBytes: number) => void;
}

/**
 * Writes the directory of the new cluster to `path`, durably.
 *
 * @returns the index after which it goes on
 * @throws StorageError
 */
export function writeNewBeginning(
  fileSystem: FileSystem,
  path: string,
  { inspection, clusterId, node, store }: Survivor,
  { clusterUid, drawId, onPage }: NewBeginning,
): number {
  const configuration = aloneIn(store.configuration, node, {
    index: inspection.lastIndex + SKIPPED_ENTRIES,
    term: inspection.hardState.currentTerm + 1,
    clusterUid,
  });
  const { index, term } = configuration;
  store.continueAfter(configuration);
  const nothingYet = { machineName: store.machineName, restore: () => {} };
  const directory = DataDirectory.open(fileSystem, path, { clusterId, node }, { drawId }, nothingYet);
  try {
    directory.nameCluster(clusterUid);
    directory.append({
      sequence: 1,
      hardState: { currentTerm: term, votedFor: 0, life: index },
      entries: [],
    });
    directory.sync();
    const writer = directory.beginSnapshot({ index, term });
    try {
      for (const page of store.snapshotPages()) {
        writer.write(page);
        onPage?.(writer.writtenBytes);
      }
      writer.finish();
    } finally {
      writer.abort(); // closes its file if the machine or the disk has failed
    }
  } finally {
    directory.close();
  }
  return index;
}

/**
 * Puts the directory of the new cluster in the place of the old one, which is kept beside it.
 *
 * The new directory first gets a name that says that it is whole. A stop between the next two renames leaves nothing in
 * the place of the old one: then {@linkcode finishReplacing} does the rest.
 */
export function replaceDirectory(fileSystem: FileSystem, path: string, keptAs: string): void {
  fileSystem.rename(newPathOf(path), wholePathOf(path));
  fileSystem.syncDirectory(parentOf(path));
  try {
    fileSystem.rename(path, keptAs);
  } catch (error) {
    if (!(error instanceof FileSystemError) || error.code !== "badPath") throw error;
    prepareNewPath(fileSystem, path); // removes the new one, which can never take this place
    throw new DataDirectoryError(
      path,
      `data directory ${path} cannot be renamed (${error.detail}), and nothing was changed: ` +
        "if it is a mount point, copy it elsewhere and recover the copy",
    );
  }
  fileSystem.rename(wholePathOf(path), path);
  fileSystem.syncDirectory(parentOf(path));
}

/** Whether the new directory waits to be put in the place of one that was moved away already. */
export function isReplacing(fileSystem: FileSystem, path: string): boolean {
  return fileSystem.kindOf(path) === "nothing" && fileSystem.kindOf(wholePathOf(path)) === "directory";
}

/** Does the last step if only that one is missing. Returns whether that was so. */
export function finishReplacing(fileSystem: FileSystem, path: string): boolean {
  if (!isReplacing(fileSystem, path)) return false;
  fileSystem.rename(wholePathOf(path), path);
  fileSystem.syncDirectory(parentOf(path));
  return true;
}

/**
 * Where the new directory stays until it is whole. Removes what an earlier attempt left: that was made from the same
 * files.
 *
 * @throws DataDirectoryError if something else has one of these names
 */
export function prepareNewPath(fileSystem: FileSystem, path: string): string {
  for (const left of [newPathOf(path), wholePathOf(path)]) {
    if (fileSystem.kindOf(left) === "nothing") continue;
    const { segments, snapshots, unfinished } = surveyLeftover(fileSystem, left);
    const files = [...segments, ...snapshots].map((file) => file.path);
    for (const one of [...files, ...unfinished]) fileSystem.remove(one);
    const lockPath = `${left}/${LOCK_FILE_NAME}`;
    if (fileSystem.kindOf(lockPath) !== "nothing") fileSystem.remove(lockPath);
    fileSystem.remove(left);
  }
  return newPathOf(path);
}

/**
 * People use such names too, for a backup that they have fetched. An attempt leaves no more than a first segment
 * without entries, and a snapshot beyond the skipped ones.
 */
function surveyLeftover(fileSystem: FileSystem, path: string): Survey {
  if (fileSystem.kindOf(path) === "directory") {
    const survey = surveyDirectory(fileSystem, path);
    const { segments, snapshots, unknown } = survey;
    const hasItsNames = unknown.length === 0 && segments.every(({ sequence }) => sequence === 1) &&
      snapshots.every(({ index }) => index > SKIPPED_ENTRIES);
    const log = hasItsNames ? recoverLog(fileSystem, path, segments, NO_POSITION, false) : undefined;
    if (log?.entries.length === 0 && log.damage === undefined) return survey;
  }
  throw new DataDirectoryError(
    path,
    `${path} is not what an earlier recovery has left, and a recovery needs that name: move it elsewhere`,
  );
}

function newPathOf(path: string): string {
  return `${path}.recovering`;
}

function wholePathOf(path: string): string {
  return `${path}.recovered`;
}

function parentOf(path: string): string {
  const end = path.lastIndexOf("/");
  return end < 0 ? "." : path.slice(0, end) || "/";
}

/** The node alone, where the log had it. If it did not say where, the node's own configuration does. */
function aloneIn(
  old: Configuration | undefined,
  node: number,
  anew: Pick<Configuration, "index" | "term" | "clusterUid">,
): Configuration {
  const self = old?.members.find(({ id }) => id === node);
  return {
    ...anew,
    ...(old?.levels === undefined ? {} : { levels: old.levels }),
    hasAddresses: old?.hasAddresses === true && self !== undefined,
    members: [{
      ...(self ?? { id: node, host: "127.0.0.1", peerPort: 0, clientPort: 0 }),
      role: "voter",
      life: anew.index,
      admission: 0,
    }],
  };
}
