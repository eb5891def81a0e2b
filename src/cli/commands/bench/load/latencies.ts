/**
 * Counts latencies in buckets. To add one takes a few instructions and no memory, however many there are, so the
 * measurement does not slow down what it measures.
 *
 * The first bits of a 64-bit float name the bucket: the exponent and seven bits of the mantissa. This gives 128 buckets
 * for each doubling, so a percentile is within 0.4 % of the true value. The least, the greatest and the count are
 * exact.
 *
 * @module
 */

const SIGNIFICANT_BITS = 7;
const BUCKETS_PER_DOUBLING = 2 ** SIGNIFICANT_BITS;
/** How many bits of the upper half of a float are dropped. 20 of them belong to the mantissa. */
const DROPPED_BITS = 20 - SIGNIFICANT_BITS;
/** The buckets reach from about a microsecond to about an hour, in ms. Values outside count in the nearest bucket. */
const LEAST_MS = 2 ** -10;
const DOUBLINGS = 32;
const BUCKETS = DOUBLINGS * BUCKETS_PER_DOUBLING;

const scratch = new DataView(new ArrayBuffer(8));

function prefixOf(ms: number): number {
  scratch.setFloat64(0, ms);
  return scratch.getUint32(0) >>> DROPPED_BITS;
}

const FIRST_PREFIX = prefixOf(LEAST_MS);

/** The lower limit of a bucket in ms. */
function lowerMs(bucket: number): number {
  scratch.setFloat64(0, 0);
  scratch.setUint32(0, (bucket + FIRST_PREFIX) << DROPPED_BITS);
  return scratch.getFloat64(0);
}

export class LatencyHistogram {
  readonly #counts = new Float64Array(BUCKETS);
  #count = 0;
  #min = Infinity;
  #max = -Infinity;

  get count(): number {
    return this.#count;
  }

  /** The least latency in ms. Like all figures below, it is NaN if there are no latencies. */
  get minMs(): number {
    return this.#count === 0 ? NaN : this.#min;
  }

  get maxMs(): number {
    return this.#count === 0 ? NaN : this.#max;
  }

  /** @param ms a latency, not negative */
  add(ms: number): void {
    const bucket = prefixOf(ms) - FIRST_PREFIX;
    const at = bucket < 0 ? 0 : bucket >= BUCKETS ? BUCKETS - 1 : bucket;
    this.#counts[at] = (this.#counts[at] ?? 0) + 1;
    this.#count++;
    if (ms < this.#min) this.#min = ms;
    if (ms > this.#max) this.#max = ms;
  }

  /** The smallest latency that at least `share` of all do not exceed. `share` lies in (0, 1]. */
  percentileMs(share: number): number {
    if (this.#count === 0) return NaN;
    const rank = Math.max(1, Math.ceil(this.#count * share));
    if (rank === this.#count) return this.#max;
    let seen = 0;
    for (const [bucket, count] of this.#counts.entries()) {
      seen += count;
      if (seen >= rank) {
        const middleMs = (lowerMs(bucket) + lowerMs(bucket + 1)) / 2;
        return Math.min(this.#max, Math.max(this.#min, middleMs));
      }
    }
    return this.#max;
  }

  /**
   * The number of latencies in each range. The ranges begin at `boundsMs`, which must rise; the first also counts
   * everything below it.
   */
  countsFrom(boundsMs: readonly number[]): number[] {
    const counts = boundsMs.map(() => 0);
    let range = 0;
    for (const [bucket, count] of this.#counts.entries()) {
      if (count === 0) continue;
      const middleMs = (lowerMs(bucket) + lowerMs(bucket + 1)) / 2;
      while (range + 1 < boundsMs.length && middleMs >= (boundsMs[range + 1] ?? Infinity)) range++;
      counts[range] = (counts[range] ?? 0) + count;
    }
    return counts;
  }
}

/** The median; for an even number of values the lower of the two in the middle. NaN if there are none. */
export function medianOf(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[Math.floor((values.length - 1) / 2)] ?? NaN;
}
