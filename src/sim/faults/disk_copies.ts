/**
 * What people do to data directories: copy them, and put an older state back.
 *
 * @module
 */
import type { SimDisk } from "../../platform/virtual/disk.ts";

/** The bytes of files, by name. */
export type SavedFiles = ReadonlyMap<string, Uint8Array>;

/** All files of a directory, as a backup has them. */
export function saveDirectory(disk: SimDisk, path: string): SavedFiles {
  return new Map(disk.list(path).map((name) => [name, disk.read(`${path}/${name}`)]));
}

/**
 * Puts files back over those that are there, in place: they keep their identity, as with `cp` or `rsync --inplace`. What
 * was not saved is removed. All of it is durable at once.
 */
export function putBack(disk: SimDisk, path: string, files: SavedFiles): void {
  for (const name of disk.list(path)) if (!files.has(name)) disk.remove(`${path}/${name}`);
  for (const [name, bytes] of files) disk.replaceFile(`${path}/${name}`, bytes);
  disk.syncDirectory(path);
}

/** Copies a directory, as a backup does: the same bytes in other files. */
export function copyDirectory(disk: SimDisk, from: string, to: string): void {
  disk.makeDirectory(to);
  for (const name of disk.list(to)) disk.remove(`${to}/${name}`);
  putBack(disk, to, saveDirectory(disk, from));
}
