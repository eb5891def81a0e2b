/**
 * Removes large files beside the event loop. The kernel needs about half a millisecond for each megabyte that it frees.
 * After a snapshot of some hundred megabytes a leader would stand still for longer than its followers wait.
 *
 * The kernel frees a file when its name and its last descriptor are gone. So that must not be a `close`, which cannot
 * run beside the loop.
 *
 * @module
 */

/** A shorter file goes at once. */
const LARGE_BYTES = 4 * 1024 * 1024;

export class GarbageFiles {
  /** The oldest first, which is being removed. They go in order, so that whoever looks sees a log without a gap. */
  readonly #paths = new Set<string>();
  /** How many readers each file has. */
  readonly #readers = new Map<string, number>();
  /** Those that go after their last reader, with their inodes: an old snapshot that a follower is still being sent. */
  readonly #stillRead = new Map<string, string | undefined>();
  #emptied: Promise<void> = Promise.resolve();

  remove(path: string): void {
    if (this.#readers.has(path) && isLarge(path)) this.#stillRead.set(path, inodesOf(path));
    else if (this.#paths.size === 0 && !isLarge(path)) Deno.removeSync(path);
    else this.#removeLater(path);
  }

  /** Removes the name at once, because the next attempt may need it. The content is cut away beside the loop. */
  removeUnfinished(path: string): void {
    const file = isLarge(path) ? openIfPossible(path) : undefined;
    // If the cut fails, to close the file frees it too.
    if (file) {
      this.#emptied = this.#emptied.then(() => file.truncate()).catch(() => {}).then(() => file.close());
    }
    Deno.removeSync(path);
  }

  /** Resolves when the unfinished files that have been removed are closed. */
  get emptied(): Promise<void> {
    return this.#emptied;
  }

  noteOpened(path: string): void {
    this.#readers.set(path, (this.#readers.get(path) ?? 0) + 1);
  }

  noteClosed(path: string): void {
    const left = (this.#readers.get(path) ?? 0) - 1;
    if (left > 0) return void this.#readers.set(path, left);
    this.#readers.delete(path);
    if (this.#isStillGarbage(path)) this.#removeLater(path);
    this.#stillRead.delete(path);
  }

  /** A transfer can take minutes. A backup may have been put back meanwhile, whose only snapshot has this name. */
  #isStillGarbage(path: string): boolean {
    const inodes = this.#stillRead.get(path);
    return inodes !== undefined && inodes === inodesOf(path);
  }

  #removeLater(path: string): void {
    const isIdle = this.#paths.size === 0;
    this.#paths.add(path);
    if (isIdle) void this.#removeInTurn();
  }

  /** Removes what is left, now. */
  finish(): void {
    const stillRead = this.#stillRead.keys().filter((path) => this.#isStillGarbage(path));
    for (const path of [...this.#paths, ...stillRead]) {
      try {
        Deno.removeSync(path);
      } catch {
        // It has just gone, or the next start removes it.
      }
    }
    this.#paths.clear();
    this.#stillRead.clear();
  }

  async #removeInTurn(): Promise<void> {
    for (const path of this.#paths) {
      await Deno.remove(path).catch(() => {}); // the next start tries again
      this.#paths.delete(path);
    }
  }
}

/** Of a file and of its directory, because a backup may consist of hard links. Undefined if it is not there. */
function inodesOf(path: string): string | undefined {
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
    return undefined; // no descriptor is left, and the file must go all the same
  }
}

function isLarge(path: string): boolean {
  return Deno.lstatSync(path).size >= LARGE_BYTES;
}
