/**
 * How far a cluster skips ahead when it continues from older data, so that it reuses no version.
 *
 * @module
 */

/**
 * What a resume skips besides its data's age, in case the clocks are behind. A later resume or restore from
 * still older data must get past this skip too, so it is only five minutes' worth.
 */
export const RESUME_MARGIN = 2 ** 26;
/** More than a cluster writes, so a second start from the same data also begins beyond the first one. */
const SKIPPED_ENTRIES_PER_MS = 250;
/** The limit on the skip, reached after four years. A wrong clock must not use up the 2^48 versions. */
const MAX_SKIPPED_ENTRIES = 2 ** 45;

/** The time from `writtenMs` to `nowMs`, or 0 if `writtenMs` is unknown (0) or in the future. */
export function measureAgeMs(writtenMs: number, nowMs: number): number {
  return writtenMs === 0 ? 0 : Math.max(0, Math.floor(nowMs - writtenMs));
}

/** An upper bound on the entries that a cluster wrote between two Unix times in ms, plus `margin`. */
export function estimateLostEntries(writtenMs: number, nowMs: number, margin: number): number {
  const ageMs = measureAgeMs(writtenMs, nowMs);
  return Math.min(margin + ageMs * SKIPPED_ENTRIES_PER_MS, MAX_SKIPPED_ENTRIES);
}
