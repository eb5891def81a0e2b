/**
 * A fixed-bucket latency histogram, used by metrics and benchmarks.
 *
 * @module
 */

/** Inclusive upper bounds of the buckets exported to Prometheus. */
export const BOUNDS_MS: readonly number[] = [
  0.1,
  0.2,
  0.5,
  1,
  2,
  5,
  10,
  20,
  50,
  100,
  200,
  500,
  1_000,
  2_000,
  5_000,
  10_000,
];

/** Sample counts per bucket (not cumulative). */
export type Buckets = readonly number[];

export class Histogram {
  readonly #boundsMs: readonly number[];
  readonly #buckets: number[];
  #count = 0;
  #sumMs = 0;
  #minMs = NaN;
  #maxMs = NaN;

  /** @param boundsMs ascending, inclusive upper bounds; an overflow bucket is added */
  constructor(boundsMs = BOUNDS_MS) {
    this.#boundsMs = boundsMs;
    this.#buckets = Array.from({ length: boundsMs.length + 1 }, () => 0);
  }

  /** Records `count` samples of `ms` each. */
  add(ms: number, count = 1): void {
    let low = 0;
    for (let high = this.#boundsMs.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (ms > (this.#boundsMs[middle] ?? Infinity)) low = middle + 1;
      else high = middle;
    }
    this.#buckets[low] = (this.#buckets[low] ?? 0) + count;
    if (this.#count === 0 || ms < this.#minMs) this.#minMs = ms;
    if (this.#count === 0 || ms > this.#maxMs) this.#maxMs = ms;
    this.#count += count;
    this.#sumMs += ms * count;
  }

  get buckets(): Buckets {
    return this.#buckets;
  }

  get count(): number {
    return this.#count;
  }

  get sumMs(): number {
    return this.#sumMs;
  }

  /** The smallest sample. NaN if the histogram is empty, as are the maximum and the percentiles. */
  get minMs(): number {
    return this.#minMs;
  }

  get maxMs(): number {
    return this.#maxMs;
  }

  /** The percentile for a `fraction` in (0, 1], rounded up to its bucket's bound. */
  percentileMs(fraction: number): number {
    let remaining = Math.ceil(this.#count * fraction);
    const bucket = this.#buckets.findIndex((count) => (remaining -= count) <= 0);
    return Math.min(this.#maxMs, this.#boundsMs[bucket] ?? Infinity);
  }

  /**
   * Regroups the samples into coarser ranges with the ascending lower bounds `startsMs`, and returns the
   * count of each range. The first range also includes the samples below its bound.
   */
  countsFrom(startsMs: readonly number[]): number[] {
    const counts = startsMs.map(() => 0);
    for (const [bucket, count] of this.#buckets.entries()) {
      const boundMs = this.#boundsMs[bucket] ?? Infinity;
      const range = Math.max(0, startsMs.findLastIndex((startMs) => startMs <= boundMs));
      counts[range] = (counts[range] ?? 0) + count;
    }
    return counts;
  }
}

export function countSamples(buckets: Buckets): number {
  return buckets.reduce((sum, count) => sum + count, 0);
}

export function bucketsSince(before: Buckets, now: Buckets): Buckets {
  return now.map((count, at) => count - (before[at] ?? 0));
}

/**
 * Estimates a quantile (0.99 for p99) by linear interpolation, so the error is at most one bucket width.
 * Undefined if there are no samples.
 */
export function quantileMs(buckets: Buckets, quantile: number): number | undefined {
  const total = countSamples(buckets);
  if (total === 0) return undefined;
  const rank = quantile * total;
  let below = 0;
  for (const [at, count] of buckets.entries()) {
    const from = BOUNDS_MS[at - 1] ?? 0;
    const to = BOUNDS_MS[at];
    if (count > 0 && below + count >= rank) {
      return to === undefined ? from : from + (to - from) * ((rank - below) / count);
    }
    below += count;
  }
  return BOUNDS_MS.at(-1);
}
