/**
 * Latency statistics for benchmarks.
 *
 * @module
 */
import { Histogram } from "../../../../observability/metrics/mod.ts";

const BUCKETS_PER_DOUBLING = 256;
const MIN_MS = 2 ** -10;
const DOUBLINGS = 32;

/** A histogram whose percentiles are accurate to 0.3 % between a microsecond and an hour. */
export class LatencyHistogram extends Histogram {
  constructor() {
    const length = DOUBLINGS * BUCKETS_PER_DOUBLING;
    super(Array.from({ length }, (_, bucket) => MIN_MS * 2 ** (bucket / BUCKETS_PER_DOUBLING)));
  }
}

/** The lower median, or NaN for an empty array. */
export function lowerMedian(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[Math.floor((values.length - 1) / 2)] ?? NaN;
}
