/**
 * Leaves out the pairs of a walk that have ended and are not removed yet. There can be a million of them in a row.
 *
 * @module
 */
import { isBetween } from "../../../packraft/mod.ts";
import type { Moment } from "../expiry/leases.ts";
import type { PairStore, Part, SeenPair } from "./entry_store.ts";

/** How many pairs are passed in one step: about a millisecond of work. */
const MAX_PASSED = 4_096;

/** The number of pairs in a range that have not ended; undefined if so many have that a walk is better. */
export function quickCount(pairs: PairStore, part: Part, now: Moment): number | undefined {
  let count = pairs.countIn(part);
  let left = Math.min(count, MAX_PASSED);
  for (const key of pairs.ends.pastKeys(now)) {
    if (left-- === 0) return undefined;
    if (isBetween(key, part.from, part.before)) count--;
  }
  return count;
}

/** Counts pairs one by one. Yields undefined after each step, and in the end the number. */
export function* slowCount(walk: Iterable<SeenPair>, now: Moment): Generator<number | undefined> {
  let [count, passed] = [0, 0];
  for (const { end } of walk) {
    if (end?.isPast(now) !== true) count++;
    if (++passed % MAX_PASSED === 0) yield undefined;
  }
  yield count;
}

/** The pairs that have not ended, and undefined after each {@linkcode MAX_PASSED} that have. */
export function* withPauses(walk: Iterable<SeenPair>, now: Moment): Generator<SeenPair | undefined> {
  let passed = 0;
  for (const pair of walk) {
    if (pair.end?.isPast(now) !== true) yield pair;
    else if (++passed % MAX_PASSED === 0) yield undefined;
  }
}
