/**
 * How far a cluster skips ahead when it continues from older data, so that it reuses no version.
 *
 * @module
 */
import { RESTORE_VERSION_MARGIN } from "../../packraft/mod.ts";

/** More than a cluster writes, so a second start from the same data also begins beyond the first one. */
const SKIPPED_ENTRIES_PER_MS = 250;
/** The limit on the skip, reached after four years. A wrong clock must not use up the 2^48 versions. */
const MAX_SKIPPED_ENTRIES = 2 ** 45;

/** The time from `writtenMs` to `nowMs`, or 0 if `writtenMs` is unknown (0) or in the future. */
export function measureAgeMs(writtenMs: number, nowMs: number): number {
  return writtenMs === 0 ? 0 : Math.max(0, Math.floor(nowMs - writtenMs));
}

/** An upper bound on the entries that a cluster wrote between two Unix times in ms. */
export function estimateLostEntries(writtenMs: number, nowMs: number): number {
  const ageMs = measureAgeMs(writtenMs, nowMs);
  return Math.min(RESTORE_VERSION_MARGIN + ageMs * SKIPPED_ENTRIES_PER_MS, MAX_SKIPPED_ENTRIES);
}
