/**
 * Marks a copied data directory as up to date, on the operator's authority (`drafty adopt`).
 *
 * Normally, a node with a copied directory asks all peers whether it has acknowledged anything newer, which
 * never finishes if some of them are permanently lost.
 *
 * @module
 */
import { DataDirectory, type DirectoryIdentity } from "./data_directory.ts";
import type { FileSystem } from "./file_system.ts";
import { runSync } from "./disk_task.ts";

/**
 * Durably binds the files to their current location, so that they no longer count as a copy.
 *
 * @throws DataDirectoryError, IdentityError, StorageIoError, StorageBlockedError; the directory then
 * still counts as a copy
 */
export function adoptDirectory(fileSystem: FileSystem, path: string, identity: DirectoryIdentity): void {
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
    runSync(directory.append({ sequence: 1, hardState: trusted, entries: [] }));
    runSync(directory.sync());
  } finally {
    directory.close();
  }
}

function noId(): never {
  throw new Error("an adopted directory must already have an id");
}
