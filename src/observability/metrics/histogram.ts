/**
 * Counts how long something took. It keeps no single time, so it takes the same memory however much happens.
 *
 * @module
 */

/** The upper bounds of the buckets, inclusive. One more bucket holds all that took longer. */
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

/** How many times fell into each bucket. */
export type Buckets = readonly number[];

export class Histogram {
  readonly #buckets: number[] = Array.from({ length: BOUNDS_MS.length + 1 }, () => 0);
  #sumMs = 0;

  /** Notes that `count` things took `ms` each. */
  observe(ms: number, count = 1): void {
    let at = 0;
    while (ms > (BOUNDS_MS[at] ?? Infinity)) at++;
    this.#buckets[at] = (this.#buckets[at] ?? 0) + count;
    this.#sumMs += ms * count;
  }

  get buckets(): Buckets {
    return this.#buckets;
  }

  get sumMs(): number {
    return this.#sumMs;
  }
}

/** What has come since the buckets were as in `before`. */
export function bucketsSince(before: Buckets, now: Buckets): Buckets {
  return now.map((count, at) => count - (before[at] ?? 0));
}

/**
 * The time that a part of all things took at most: 0.99 for the 99th percentile. Undefined if there were none. Within a
 * bucket the times are taken as evenly spread, so this can be wrong by the width of a bucket.
 */
export function quantileMs(buckets: Buckets, part: number): number | undefined {
  const total = buckets.reduce((sum, count) => sum + count, 0);
  if (total === 0) return undefined;
  const wanted = part * total;
  let below = 0;
  for (const [at, count] of buckets.entries()) {
    const [from, to] = [BOUNDS_MS[at - 1] ?? 0, BOUNDS_MS[at]];
    if (count > 0 && below + count >= wanted) {
      return to === undefined ? from : from + (to - from) * ((wanted - below) / count);
    }
    below += count;
  }
  return BOUNDS_MS.at(-1);
}
