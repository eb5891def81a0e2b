/**
 * Removes large files beside the event loop. The kernel needs about half a millisecond for each megabyte that it frees.
 * After a snapshot of some hundred megabytes a leader would stand still for longer than its followers wait.
 *
 * @module
 */

/** A shorter file goes at once. */
const LARGE_BYTES = 4 * 1024 * 1024;

export class GarbageFiles {
  /** The oldest first, which is being removed. They go in order, so that whoever looks sees a log without a gap. */
  readonly #paths = new Set<string>();

  remove(path: string): void {
    const isIdle = this.#paths.size === 0;
    if (isIdle && Deno.lstatSync(path).size < LARGE_BYTES) return Deno.removeSync(path);
    this.#paths.add(path);
    if (isIdle) void this.#removeInTurn();
  }

  /** Removes what is left, now. */
  finish(): void {
    for (const path of this.#paths) {
      try {
        Deno.removeSync(path);
      } catch {
        // It has just gone, or the next start removes it.
      }
    }
    this.#paths.clear();
  }

  async #removeInTurn(): Promise<void> {
    for (const path of this.#paths) {
      await Deno.remove(path).catch(() => {}); // the next start tries again
      this.#paths.delete(path);
    }
  }
}
