/**
 * Keeps the last ten minutes of metrics in short intervals, for the dashboard's charts.
 *
 * @module
 */
import {
  BOUNDS_MS,
  type Buckets,
  bucketsSince,
  countSamples,
  type Histogram,
  quantileMs,
} from "./histogram.ts";

const INTERVAL_MS = 5_000;
const MAX_INTERVALS = 120;
const MAX_GAPS = 50;
/**
 * The duration above which a failed request counts as slow. It matches the alert DraftySlowFailures in
 * `deploy/alerts.yml`, and must be the bound of a histogram bucket.
 */
const SLOW_FAILURE_MS = 500;

/** Metrics for one interval. Latencies are null if there were no samples. */
export interface Interval {
  /** Unix time in milliseconds. */
  readonly endMs: number;
  readonly durationMs: number;
  /** Client requests that this node served successfully. */
  readonly reads: number;
  readonly writes: number;
  /** Latency percentiles of the successful requests; null if there were none. */
  readonly readP50Ms: number | null;
  readonly readP99Ms: number | null;
  readonly writeP50Ms: number | null;
  readonly writeP99Ms: number | null;
  /** Client requests that failed, and those of them that took more than half a second. */
  readonly failures: number;
  readonly slowFailures: number;
  /** Commit latencies; leader only. */
  readonly commitP50Ms: number | null;
  readonly commitP99Ms: number | null;
}

/** The time between the last contact with one leader and the first contact with the next. */
export interface LeaderGap {
  /** Unix time in milliseconds. */
  readonly endMs: number;
  readonly durationMs: number;
  readonly leader: number;
  readonly term: number;
}

interface Baseline {
  readonly nowMs: number;
  readonly buckets: readonly Buckets[];
}

export interface RecentMetricsOptions {
  readonly latencies: { readonly read: Histogram; readonly write: Histogram };
  readonly commits: Histogram;
  readonly failures: Histogram;
  readonly wallMs: () => number;
}

export class RecentMetrics {
  readonly #options: RecentMetricsOptions;
  readonly #intervals: Interval[] = [];
  readonly #gaps: LeaderGap[] = [];
  #baseline: Baseline | undefined;

  constructor(options: RecentMetricsOptions) {
    this.#options = options;
  }

  get intervals(): readonly Interval[] {
    return this.#intervals;
  }

  get gaps(): readonly LeaderGap[] {
    return this.#gaps;
  }

  /** Whether it is time to call {@linkcode roll}. Runs after every iteration, so it must be cheap. */
  isDue(nowMs: number): boolean {
    return this.#baseline === undefined || nowMs - this.#baseline.nowMs >= INTERVAL_MS;
  }

  /** Closes the current interval and starts the next. */
  roll(nowMs: number): void {
    const { latencies, commits, failures, wallMs } = this.#options;
    const buckets = [latencies.read, latencies.write, commits, failures].map(({ buckets }) => [...buckets]);
    const before = this.#baseline;
    this.#baseline = { nowMs, buckets };
    if (before === undefined) return;
    const [read, write, commit, failure] = buckets.map((now, at) => {
      const delta = bucketsSince(before.buckets[at] ?? [], now);
      return {
        count: countSamples(delta),
        slowCount: countSamples(delta.slice(BOUNDS_MS.indexOf(SLOW_FAILURE_MS) + 1)),
        p50: quantileMs(delta, 0.5) ?? null,
        p99: quantileMs(delta, 0.99) ?? null,
      };
    });
    this.#intervals.push({
      endMs: wallMs(),
      durationMs: nowMs - before.nowMs,
      reads: read?.count ?? 0,
      writes: write?.count ?? 0,
      readP50Ms: read?.p50 ?? null,
      readP99Ms: read?.p99 ?? null,
      writeP50Ms: write?.p50 ?? null,
      writeP99Ms: write?.p99 ?? null,
      failures: failure?.count ?? 0,
      slowFailures: failure?.slowCount ?? 0,
      commitP50Ms: commit?.p50 ?? null,
      commitP99Ms: commit?.p99 ?? null,
    });
    if (this.#intervals.length > MAX_INTERVALS) this.#intervals.shift();
  }

  recordGap(durationMs: number, leader: number, term: number): void {
    this.#gaps.push({ endMs: this.#options.wallMs(), durationMs, leader, term });
    if (this.#gaps.length > MAX_GAPS) this.#gaps.shift();
  }
}
