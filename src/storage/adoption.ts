/**
 * Trusts a copied directory as the newest that there is, because a person says so (`drafty adopt`).
 *
 * Without this, a start first asks the other nodes whether this one has promised more since, and waits for all of them.
 * That takes for ever where some of them will never answer.
 *
 * @module
 */
import { DataDirectory, type DirectoryIdentity } from "./data_directory.ts";
import type { FileSystem } from "./file_system.ts";

/**
 * Writes down that the files are where they belong: from then on they are trusted as if they had never been moved.
 *
 * @throws DataDirectoryError, IdentityError, StorageIoError, StorageBlockedError: nothing has changed
 */
export function adoptDirectory(fileSystem: FileSystem, path: string, identity: DirectoryIdentity): void {
  const state = { restore: (pages: Iterable<Uint8Array>) => [...pages].length };
  const directory = DataDirectory.open(fileSystem, path, identity, { drawId: noId }, state);
  try {
    const { hardState, recall } = directory.recovered;
    if (recall !== "copied") throw new Error(`${path}: the recall is ${recall}, and not that of a copy`);
    // The first batch begins a new segment, and its header says where the directory is.
    // A doubt stays: whoever adopts says that these files are the newest, and not that the node never had others.
    const { owedEnd: _, ...trusted } = hardState;
    directory.append({ sequence: 1, hardState: trusted, entries: [] });
    directory.sync();
  } finally {
    directory.close();
  }
}

function noId(): never {
  throw new Error("a directory that is adopted has its id already");
}
