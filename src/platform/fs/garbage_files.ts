/**
 * Deletes large files without holding up the log. The kernel takes about 0.5 ms per megabyte freed, so
 * deleting a snapshot of a few hundred megabytes would delay every write behind it.
 *
 * A file is freed when its last link and last descriptor are gone. That final step must not be `close`, which
 * is always synchronous.
 *
 * @module
 */

/**
 * Files of at least this size are deleted in the background. Smaller ones are deleted immediately, unless
 * earlier deletions are still queued.
 */
const LARGE_BYTES = 4 * 1024 * 1024;

export class GarbageFiles {
  /**
   * The queue of files to delete. It is processed in order, so that the Raft log's remaining segments never
   * have a gap.
   */
  readonly #paths = new Set<string>();
  /** Open reader count per path. */
  readonly #readers = new Map<string, number>();
  /**
   * Files to delete after their last reader closes, such as a snapshot still being sent, mapped to their
   * inodes.
   */
  readonly #deferred = new Map<string, string | undefined>();

  async remove(path: string): Promise<void> {
    const isLarge = (await Deno.lstat(path)).size >= LARGE_BYTES;
    const inodes = isLarge ? await readInodes(path) : undefined;
    if (this.#readers.has(path) && isLarge) this.#deferred.set(path, inodes);
    else if (this.#paths.size === 0 && !isLarge) await Deno.remove(path);
    else this.#removeLater(path);
  }

  addReader(path: string): void {
    this.#readers.set(path, (this.#readers.get(path) ?? 0) + 1);
  }

  async removeReader(path: string): Promise<void> {
    const left = (this.#readers.get(path) ?? 0) - 1;
    if (left > 0) return void this.#readers.set(path, left);
    this.#readers.delete(path);
    const inodes = this.#deferred.get(path);
    // Delete the file only if it has not been replaced. Reading can take minutes, and if a backup was
    // restored in that time, this path may now be the backup's only snapshot.
    const isStillGarbage = inodes !== undefined && inodes === await readInodes(path);
    if (this.#deferred.delete(path) && isStillGarbage) this.#removeLater(path);
  }

  #removeLater(path: string): void {
    const isIdle = this.#paths.size === 0;
    this.#paths.add(path);
    if (isIdle) void this.#drainQueue();
  }

  /** Synchronously deletes everything still queued. A file that has a reader is left for the next start. */
  finish(): void {
    for (const path of this.#paths) {
      try {
        Deno.removeSync(path);
      } catch {
        // The file is already gone, or the next start will delete it.
      }
    }
    this.#paths.clear();
    this.#deferred.clear();
  }

  async #drainQueue(): Promise<void> {
    for (const path of this.#paths) {
      await Deno.remove(path).catch(() => {}); // a failed deletion is retried at the next start
      this.#paths.delete(path);
    }
  }
}

/**
 * The inodes of a file and its directory (a backup may use hard links), or undefined if the file is missing.
 */
async function readInodes(path: string): Promise<string | undefined> {
  try {
    return `${(await Deno.lstat(path)).ino} ${(await Deno.stat(path.replace(/[^/]*$/, "."))).ino}`;
  } catch {
    return undefined;
  }
}
