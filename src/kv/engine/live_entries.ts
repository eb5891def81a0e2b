/**
 * Filters expired entries that have not been removed yet out of scans. There may be a million in a row, so
 * skipping them yields periodically.
 *
 * @module
 */
import { isBetween } from "../../../packraft/mod.ts";
import type { StoreTime } from "../expiry/leases.ts";
import type { EntryStore, EntryView, ScanRange } from "./entry_store.ts";

/** The number of entries to skip or count without pausing, which is about a millisecond of work. */
const MAX_SKIPPED = 4_096;

/** Counts the live keys in a range; undefined if so many have expired that a scan is preferable. */
export function quickCount(entries: EntryStore, range: ScanRange, now: StoreTime): number | undefined {
  let count = entries.countIn(range);
  let left = Math.min(count, MAX_SKIPPED);
  for (const key of entries.expiries.expiredKeys(now)) {
    if (left-- === 0) return undefined;
    if (isBetween(key, range.from, range.before)) count--;
  }
  return count;
}

/** Counts live keys by scanning. Yields undefined after each step, and finally the count. */
export function* slowCount(scan: Iterable<EntryView>, now: StoreTime): Generator<number | undefined> {
  let count = 0;
  let scanned = 0;
  for (const { expiry } of scan) {
    if (expiry?.isExpired(now) !== true) count++;
    if (++scanned % MAX_SKIPPED === 0) yield undefined;
  }
  yield count;
}

/** Yields live entries, and undefined after every {@linkcode MAX_SKIPPED} expired ones. */
export function* withPauses<Entry extends EntryView>(
  scan: Iterable<Entry>,
  now: StoreTime,
): Generator<Entry | undefined> {
  let scanned = 0;
  for (const entry of scan) {
    if (entry.expiry?.isExpired(now) !== true) yield entry;
    else if (++scanned % MAX_SKIPPED === 0) yield undefined;
  }
}
