/**
 * Marks a copied data directory as up to date, on the operator's authority (`drafty adopt`).
 *
 * Normally, a node with a copied directory asks all peers whether it has acknowledged anything newer, which
 * never finishes if some of them are permanently lost.
 *
 * @module
 */
import { SKIPPED_TERMS } from "../raft/mod.ts";
import { DataDirectory, type DirectoryIdentity } from "./data_directory.ts";
import type { FileSystem } from "./file_system.ts";
import { runSync } from "./disk_task.ts";

/**
 * An adopted directory skips `SKIPPED_TERMS`, plus one term per this interval of its age. That is more
 * elections than the original cluster can have held. Raft takes two entries with the same index and term to
 * be equal, so in a reused term, a node with the lost writes would not notice that it is contradicted.
 */
const TERM_INTERVAL_MS = 100;

/**
 * Durably binds the files to their current location, so that they no longer count as a copy.
 *
 * @param ageMs the time since the directory was last written
 * @throws DataDirectoryError, IdentityError, StorageIoError, StorageBlockedError; the directory then
 * still counts as a copy
 */
export function adoptDirectory(
  fileSystem: FileSystem,
  path: string,
  identity: DirectoryIdentity,
  ageMs = 0,
): void {
  const state = { restore: (pages: Iterable<Uint8Array>) => [...pages].length };
  const directory = DataDirectory.open(fileSystem, path, identity, { generateId: noId }, state);
  try {
    const { hardState, diskState } = directory.recovered;
    if (diskState !== "restored") {
      throw new Error(`${path}: cannot adopt a directory whose disk state is ${diskState}`);
    }
    // Appending a batch starts a new segment and replaces the checkpoint, after which the files no longer
    // count as a copy. Drop `requiredLogEnd`, the entry that a restored node must catch up to. Keep any
    // `suspicion` that the disk was rolled back: the operator asserts only that no newer files survive, not
    // that the node has lost nothing.
    const { requiredLogEnd: _, ...trusted } = hardState;
    const currentTerm = hardState.currentTerm + SKIPPED_TERMS + Math.floor(ageMs / TERM_INTERVAL_MS);
    runSync(
      directory.append({ sequence: 1, hardState: { ...trusted, currentTerm, votedFor: 0 }, entries: [] }),
    );
    runSync(directory.sync());
  } finally {
    directory.close();
  }
}

function noId(): never {
  throw new Error("an adopted directory must already have an id");
}
