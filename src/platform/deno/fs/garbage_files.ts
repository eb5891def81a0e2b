/**
 * Deletes large files off the event loop. The kernel takes about 0.5 ms per megabyte freed, so deleting a
 * snapshot of a few hundred megabytes would stall a leader beyond the election timeout.
 *
 * A file is freed when its last link and last descriptor are gone. That final step must not be `close`, which
 * is always synchronous.
 *
 * @module
 */

/** Smaller files can be deleted synchronously. */
const LARGE_BYTES = 4 * 1024 * 1024;

export class GarbageFiles {
  /** Deletion queue. It is processed in order, so that the log never has a gap. */
  readonly #paths = new Set<string>();
  /** Open reader count per path. */
  readonly #readers = new Map<string, number>();
  /**
   * Files to delete after their last reader closes, such as a snapshot still being sent, mapped to their
   * inodes.
   */
  readonly #deferred = new Map<string, string | undefined>();
  #truncations: Promise<void> = Promise.resolve();

  remove(path: string): void {
    if (this.#readers.has(path) && isLarge(path)) this.#deferred.set(path, readInodes(path));
    else if (this.#paths.size === 0 && !isLarge(path)) Deno.removeSync(path);
    else this.#removeLater(path);
  }

  /** Unlinks immediately, since a retry may reuse the name, and truncates the contents in the background. */
  removeUnfinished(path: string): void {
    const file = isLarge(path) ? openIfPossible(path) : undefined;
    // If truncation fails, closing the file still frees it.
    if (file) {
      this.#truncations = this.#truncations.then(() => file.truncate()).catch(() => {}).then(() =>
        file.close()
      );
    }
    Deno.removeSync(path);
  }

  /** Resolves once all files passed to `removeUnfinished` are closed. */
  get truncations(): Promise<void> {
    return this.#truncations;
  }

  addReader(path: string): void {
    this.#readers.set(path, (this.#readers.get(path) ?? 0) + 1);
  }

  removeReader(path: string): void {
    const left = (this.#readers.get(path) ?? 0) - 1;
    if (left > 0) return void this.#readers.set(path, left);
    this.#readers.delete(path);
    if (this.#isStillGarbage(path)) this.#removeLater(path);
    this.#deferred.delete(path);
  }

  /**
   * A transfer can take minutes, during which a backup whose only snapshot has this name may have been
   * restored.
   */
  #isStillGarbage(path: string): boolean {
    const inodes = this.#deferred.get(path);
    return inodes !== undefined && inodes === readInodes(path);
  }

  #removeLater(path: string): void {
    const isIdle = this.#paths.size === 0;
    this.#paths.add(path);
    if (isIdle) void this.#drainQueue();
  }

  /** Synchronously deletes everything still queued. */
  finish(): void {
    const deferred = this.#deferred.keys().filter((path) => this.#isStillGarbage(path));
    for (const path of [...this.#paths, ...deferred]) {
      try {
        Deno.removeSync(path);
      } catch {
        // Already deleted, or left for the next start.
      }
    }
    this.#paths.clear();
    this.#deferred.clear();
  }

  async #drainQueue(): Promise<void> {
    for (const path of this.#paths) {
      await Deno.remove(path).catch(() => {}); // retried at the next start
      this.#paths.delete(path);
    }
  }
}

/**
 * The inodes of a file and its directory (a backup may use hard links), or undefined if the file is missing.
 */
function readInodes(path: string): string | undefined {
  try {
    return `${Deno.lstatSync(path).ino} ${Deno.statSync(path.replace(/[^/]*$/, ".")).ino}`;
  } catch {
    return undefined;
  }
}

function openIfPossible(path: string): Deno.FsFile | undefined {
  try {
    return Deno.openSync(path, { write: true });
  } catch {
    return undefined; // out of descriptors; the file must be deleted anyway
  }
}

function isLarge(path: string): boolean {
  return Deno.lstatSync(path).size >= LARGE_BYTES;
}
