/**
 * Directory entries on the simulated disk. Changes become durable only when the directory is fsynced.
 *
 * @module
 */
import type { SimFile } from "./disk_file.ts";

export type Names = Map<string, SimFile>;
export type NameChange =
  | { readonly kind: "add"; readonly name: string; readonly file: SimFile }
  | { readonly kind: "rename"; readonly from: string; readonly to: string; readonly file: SimFile }
  | { readonly kind: "remove"; readonly name: string; readonly file: SimFile };

export interface SimDirectory {
  readonly names: Names;
  readonly durableNames: Names;
  /** Changes to `names` since the last fsync, which a crash can undo. */
  changes: NameChange[];
  mode: number;
}

export function newDirectory(): SimDirectory {
  return { names: new Map(), durableNames: new Map(), changes: [], mode: 0o700 };
}

/** Copies a directory as a block-level disk image would: the copy is indistinguishable from the original. */
export function imageDirectory({ names, mode }: SimDirectory): SimDirectory {
  const image = new Map([...names].map(([name, file]) => [name, file.image()]));
  return { names: image, durableNames: new Map(image), changes: [], mode };
}

/**
 * Applies a create, rename or remove to a directory's entries. A change refers to a specific file: if a crash
 * has lost earlier changes, it must not remove another file that has the old name.
 */
export function applyChange(names: Names, change: NameChange): void {
  switch (change.kind) {
    case "add":
      names.set(change.name, change.file);
      return;
    case "remove":
      if (names.get(change.name) === change.file) names.delete(change.name);
      return;
    case "rename":
      if (names.get(change.from) === change.file) names.delete(change.from);
      names.set(change.to, change.file);
      break;
    default:
      change satisfies never;
  }
}
