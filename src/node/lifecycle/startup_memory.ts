/**
 * Reports data that does not fit in memory at startup. Otherwise the OOM killer would stop the node at every
 * start without an explanation. Memory is measured, because file sizes say little: tiny keys take ten times
 * their size.
 *
 * @module
 */
import { DataDirectoryError, type RestorableState } from "../../storage/mod.ts";
import type { NodeDependencies } from "../dependencies.ts";
import { formatSize } from "../../text/mod.ts";

/**
 * Loading a snapshot at startup fails once the process uses more than this fraction of its memory limit.
 * Serving needs more than the remainder, so such a node could not run.
 */
const FATAL_FRACTION = 0.95;
const WARNING_FRACTION = 0.85;

type MemorySource = Pick<NodeDependencies, "hostMemoryBytes" | "residentBytes">;

export class StartupMemory {
  readonly #directory: string;
  readonly #source: MemorySource;
  #hasWarned = false;

  constructor(directory: string, source: MemorySource) {
    this.#directory = directory;
    this.#source = source;
  }

  /**
   * Wraps `state` so that `restore` throws near the memory limit. A mere warning could be lost, because
   * loading blocks the log's output.
   */
  guard(state: Required<RestorableState>): RestorableState {
    return { machineName: state.machineName, restore: (pages) => state.restore(this.#checkPages(pages)) };
  }

  /**
   * Returns a warning, at most once, if memory use is close to the limit. Log replay continues anyway,
   * because the rest of the log may delete data.
   */
  takeWarning(): string | undefined {
    const usage = this.#hasWarned ? undefined : this.#describeUsageAbove(WARNING_FRACTION);
    if (usage === undefined) return undefined;
    this.#hasWarned = true;
    return `data in ${this.#directory} may not fit in memory: ${usage}`;
  }

  *#checkPages(pages: Iterable<Uint8Array>): Generator<Uint8Array> {
    for (const page of pages) {
      const usage = this.#describeUsageAbove(FATAL_FRACTION);
      if (usage !== undefined) {
        const message = `data in ${this.#directory} does not fit in memory: ${usage}`;
        throw new DataDirectoryError(this.#directory, message, "insufficientMemory");
      }
      yield page;
    }
  }

  #describeUsageAbove(fraction: number): string | undefined {
    const limitBytes = this.#source.hostMemoryBytes || Infinity;
    const usedBytes = this.#source.residentBytes?.() ?? 0;
    if (usedBytes <= fraction * limitBytes) return undefined;
    return `loading it has used ${formatSize(usedBytes)} so far, limit is ${formatSize(limitBytes)}; ` +
      "raise the memory limit or use a larger host (docs/operating/memory.md)";
  }
}
