/**
 * Creates a single-node cluster from one data directory after a permanent loss of quorum (`drafty recover`).
 *
 * The lost nodes may have held acknowledged writes that never reached this one, so the result must not be
 * mistaken for the old cluster:
 * - It gets a new uid, so the old cluster's nodes, directories and clients are rejected.
 * - Its log resumes beyond anything that the old cluster can have written since the last local entry. Given a
 *   correct clock, versions and fencing tokens are therefore never reused.
 *
 * All local entries are kept, even those not known to be committed, because any of them may have been
 * acknowledged.
 *
 * @module
 */
import { type Configuration, RESTORE_VERSION_MARGIN, splitBatch } from "../../packraft/mod.ts";
import { estimateLostEntries, type ReplicatedState } from "../state_machine/mod.ts";
import {
  CHECKPOINT_FILE_NAME,
  DataDirectory,
  DataDirectoryError,
  type DirectoryScan,
  type FileSystem,
  FileSystemError,
  inspectDirectory,
  type Inspection,
  LOCK_FILE_NAME,
  NO_POSITION,
  recoverLog,
  runSync,
  scanDirectory,
  syncDataFiles,
} from "../storage/mod.ts";

/** The contents of the surviving node's data directory. */
export interface Survivor {
  readonly inspection: Inspection;
  readonly clusterId: string;
  readonly node: number;
  readonly store: ReplicatedState;
}

/**
 * Loads the snapshot and all log entries into the empty `store`, without modifying the directory.
 *
 * @throws DataDirectoryError if the directory has no readable node data
 */
export function readSurvivor(fileSystem: FileSystem, path: string, store: ReplicatedState): Survivor {
  const inspection = inspectDirectory(fileSystem, path, store);
  const { owner, entries, damage: [damage] } = inspection;
  if (owner === undefined) {
    const problem = damage === undefined ? "is empty" : `cannot be read (${damage.problem})`;
    throw new DataDirectoryError(path, `data directory ${path} ${problem}; specify another node's directory`);
  }
  // Keep a batch whole if possible, because the uncertainty in its timestamp applies to all its commands.
  const applicable = entries.flatMap((entry) => entry.index > store.lastApplied ? entry : splitBatch(entry));
  for (const entry of applicable) if (entry.index > store.lastApplied) store.apply(entry);
  return { inspection, clusterId: owner.clusterId, node: owner.node, store };
}

/** @throws DataDirectoryError if the directory has no readable entries */
export function requireEntries({ inspection: { path, lastIndex, damage: [damage] } }: Survivor): void {
  if (lastIndex > 0) return;
  const problem = damage === undefined ? "has no entries" : "has no readable entries";
  throw new DataDirectoryError(
    path,
    `data directory ${path} ${problem}; recover from another node's directory`,
  );
}

/** What a new cluster starts from: a surviving node's data directory, or a backup. */
export interface ClusterSource extends Omit<Survivor, "inspection"> {
  readonly inspection: { readonly lastIndex: number; readonly hardState: { readonly currentTerm: number } };
  /** Whether to take the node's address from its configuration file even if the log records one. */
  readonly isRelocated?: boolean;
  /** The Unix time of the last entry in ms. Defaults to the time of `store`. */
  readonly lastEntryMs?: number;
}

export interface NewClusterOptions {
  /** 32 hex digits, unique to the new cluster. */
  readonly clusterUid: string;
  readonly generateId: () => Uint8Array;
  /** The current Unix time in ms. */
  readonly nowMs: number;
  /** Progress callback, called after each snapshot page. */
  readonly onPage?: (writtenBytes: number) => void;
}

/**
 * Durably writes the new cluster's data directory to `path`.
 *
 * @returns the index after which the new log starts
 * @throws StorageError
 */
export function writeNewCluster(
  fileSystem: FileSystem,
  path: string,
  { inspection, clusterId, node, store, isRelocated, lastEntryMs = store.time.timeMs }: ClusterSource,
  { clusterUid, generateId, nowMs, onPage }: NewClusterOptions,
): number {
  const skipped = estimateLostEntries(lastEntryMs, nowMs, RESTORE_VERSION_MARGIN);
  const configuration = singleNodeConfiguration(store.configuration, node, {
    index: inspection.lastIndex + skipped,
    term: inspection.hardState.currentTerm + 1,
    clusterUid,
  });
  const { index, term } = configuration;
  // Start at this build's feature level. Otherwise the first entry would advance the time under an older
  // level's rules, which for example delete the failed jobs of a backup that is over 14 days old.
  const levels = store.levels.length > (configuration.levels?.length ?? 0) && { levels: store.levels };
  store.continueAfter({ ...configuration, ...levels, ...isRelocated && { hasAddresses: false } }, skipped);
  const emptyState = { machineName: store.machineName, restore: () => {} };
  const directory = DataDirectory.open(fileSystem, path, { clusterId, node }, { generateId }, emptyState);
  try {
    directory.setClusterUid(clusterUid);
    runSync(directory.append({
      sequence: 1,
      hardState: { currentTerm: term, votedFor: 0, incarnation: index },
      entries: [],
    }));
    runSync(directory.sync());
    const writer = runSync(directory.beginSnapshot({ index, term }));
    try {
      for (const page of store.snapshotPages()) {
        writer.write(page);
        runSync(writer.flush());
        onPage?.(writer.writtenBytes);
      }
      runSync(writer.finish());
    } finally {
      runSync(writer.abort()); // closes the file if the state machine or the disk failed
    }
  } finally {
    directory.close();
  }
  return index;
}

/**
 * Moves the old data directory to `backupPath` and the new one to `path`.
 *
 * The new directory is first renamed to mark it complete. A crash between the next two renames leaves nothing
 * at `path`; {@linkcode finishReplacing} recovers from that.
 */
export function replaceDirectory(fileSystem: FileSystem, path: string, backupPath: string): void {
  // The old directory may be a fresh copy, and is about to become the only backup.
  syncDataFiles(fileSystem, path, scanDirectory(fileSystem, path));
  fileSystem.rename(stagingPath(path), completedPath(path));
  fileSystem.syncDirectory(parentOf(path));
  try {
    fileSystem.rename(path, backupPath);
  } catch (error) {
    if (!(error instanceof FileSystemError) || error.code !== "badPath") throw error;
    prepareStagingPath(fileSystem, path); // removes the new directory, which cannot be moved into place
    throw new DataDirectoryError(
      path,
      `cannot rename data directory ${path} (${error.detail}); nothing was changed. ` +
        "If it is a mount point, copy it elsewhere and recover the copy",
    );
  }
  fileSystem.rename(completedPath(path), path);
  fileSystem.syncDirectory(parentOf(path));
}

/** Atomically moves the new data directory to `path`, which must be missing or empty. */
export function installDirectory(fileSystem: FileSystem, path: string): void {
  try {
    fileSystem.rename(stagingPath(path), path);
  } catch (error) {
    if (!(error instanceof FileSystemError)) throw error;
    prepareStagingPath(fileSystem, path);
    throw new DataDirectoryError(
      path,
      `cannot replace ${path} (${error.detail}); nothing was changed. If it is a mount point, use a subdirectory`,
    );
  }
  fileSystem.syncDirectory(parentOf(path));
}

/** Whether {@linkcode replaceDirectory} was interrupted before its last rename. */
export function isReplacing(fileSystem: FileSystem, path: string): boolean {
  return fileSystem.kindOf(path) === "nothing" && fileSystem.kindOf(completedPath(path)) === "directory";
}

/** Completes an interrupted replacement. Returns whether there was one. */
export function finishReplacing(fileSystem: FileSystem, path: string): boolean {
  if (!isReplacing(fileSystem, path)) return false;
  fileSystem.rename(completedPath(path), path);
  fileSystem.syncDirectory(parentOf(path));
  return true;
}

/**
 * Returns the staging path for the new directory. Removes the leftovers of an earlier attempt, which were
 * derived from the same files.
 *
 * @throws DataDirectoryError if unrelated files occupy a staging path
 */
export function prepareStagingPath(fileSystem: FileSystem, path: string): string {
  for (const leftover of [stagingPath(path), completedPath(path)]) {
    if (fileSystem.kindOf(leftover) === "nothing") continue;
    const { segments, snapshots, temporary } = scanLeftover(fileSystem, leftover);
    const files = [...segments, ...snapshots].map((file) => file.path);
    for (const file of [...files, ...temporary]) fileSystem.remove(file);
    for (const name of [CHECKPOINT_FILE_NAME, LOCK_FILE_NAME]) {
      if (fileSystem.kindOf(`${leftover}/${name}`) !== "nothing") fileSystem.remove(`${leftover}/${name}`);
    }
    fileSystem.remove(leftover);
  }
  return stagingPath(path);
}

/**
 * Scans a directory that an earlier recovery attempt left, and throws if `path` looks like anything else,
 * such as an operator's backup that happens to have a staging name. An earlier attempt leaves at most an
 * empty first segment and a snapshot beyond the skipped entries.
 */
function scanLeftover(fileSystem: FileSystem, path: string): DirectoryScan {
  if (fileSystem.kindOf(path) === "directory") {
    const scan = scanDirectory(fileSystem, path);
    const { segments, snapshots, unknown } = scan;
    const hasExpectedFiles = unknown.length === 0 && segments.every(({ sequence }) => sequence === 1) &&
      snapshots.every(({ index }) => index > RESTORE_VERSION_MARGIN);
    const log = hasExpectedFiles ? recoverLog(fileSystem, path, segments, NO_POSITION, false) : undefined;
    if (log?.entries.length === 0 && log.damage === undefined) return scan;
  }
  throw new DataDirectoryError(
    path,
    `recovery needs the path ${path}, which exists and was not left by an earlier attempt; move it elsewhere`,
  );
}

function stagingPath(path: string): string {
  return `${path}.recovering`;
}

function completedPath(path: string): string {
  return `${path}.recovered`;
}

function parentOf(path: string): string {
  const end = path.lastIndexOf("/");
  return end < 0 ? "." : path.slice(0, end) || "/";
}

/**
 * Returns a configuration in which `node` is the only member. It keeps the node's address from the log. If
 * the log has none, the node's configuration file supplies it.
 */
function singleNodeConfiguration(
  old: Configuration | undefined,
  node: number,
  base: Pick<Configuration, "index" | "term" | "clusterUid">,
): Configuration {
  const self = old?.members.find(({ id }) => id === node);
  return {
    ...base,
    ...(old?.levels === undefined ? {} : { levels: old.levels }),
    hasAddresses: old?.hasAddresses === true && self !== undefined,
    members: [{
      ...(self ?? { id: node, host: "127.0.0.1", peerPort: 0, clientPort: 0 }),
      role: "voter",
      incarnation: base.index,
      admission: 0,
    }],
  };
}
