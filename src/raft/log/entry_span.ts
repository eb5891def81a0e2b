/**
 * Which indexes an entry takes: one, or as many as a batch has commands.
 *
 * A batch is never split. It is made once, by the leader of its term, and wherever an entry of this index and term is,
 * the whole batch is: in a log, on a disk, in a message. So where logs agree, they agree up to its end, and where they
 * begin to differ, both have an entry that begins there. All indexes that servers tell each other lie between two entries.
 *
 * @module
 */
import type { Entry, LogPosition } from "../types.ts";

/** The index of the entry, or of the last command of a batch. */
export function lastIndexOf({ index, count }: Pick<Entry, "index" | "count">): number {
  return count === undefined ? index : index + count - 1;
}

/** The index at which a log ends that has these entries after `base`. */
export function lastIndexAfter(base: Pick<LogPosition, "index">, entries: readonly Entry[]): number {
  const last = entries.at(-1);
  return last === undefined ? base.index : lastIndexOf(last);
}
