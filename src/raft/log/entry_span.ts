/**
 * The range of indexes that an entry occupies: one per command.
 *
 * A batch is created once, by the leader of its term, and is never split. Logs therefore match or diverge
 * only at batch boundaries, and every index that servers exchange is on such a boundary.
 *
 * @module
 */
import type { Entry } from "../../../packraft/mod.ts";

/** An entry's index and term. Both are 0 for the position before the first entry. */
export interface LogPosition {
  readonly index: number;
  readonly term: number;
}

/** The index of the entry, or of the last command of a batch. */
export function lastIndexOf({ index, count }: Pick<Entry, "index" | "count">): number {
  return count === undefined ? index : index + count - 1;
}

/** The last index of a log that consists of `entries` after `base`. */
export function lastIndexAfter(base: Pick<LogPosition, "index">, entries: readonly Entry[]): number {
  const last = entries.at(-1);
  return last === undefined ? base.index : lastIndexOf(last);
}
