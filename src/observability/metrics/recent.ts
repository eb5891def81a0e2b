/**
 * The last ten minutes in short intervals, for people who look at a node now: a page shows them as curves.
 *
 * @module
 */
import { type Buckets, bucketsSince, type Histogram, quantileMs } from "./histogram.ts";

const INTERVAL_MS = 5_000;
const MAX_INTERVALS = 120;
/** Gaps are rare; if there are more, the last ones matter. */
const MAX_GAPS = 50;

/** What happened in one interval. Latencies are null if nothing was measured. */
export interface Interval {
  /** When the interval ended, in ms since 1970. */
  readonly endedMs: number;
  readonly lastedMs: number;
  /** How many requests of clients this node has taken. */
  readonly reads: number;
  readonly writes: number;
  /** How long this node's clients waited for the answers to their reads and writes. */
  readonly readP50Ms: number | null;
  readonly readP99Ms: number | null;
  readonly writeP50Ms: number | null;
  readonly writeP99Ms: number | null;
  /** How long entries took to be committed. Only a leader knows. */
  readonly commitP50Ms: number | null;
  readonly commitP99Ms: number | null;
}

/** A time in which this node heard no leader, from the last word of the one to the first of the next. */
export interface LeaderGap {
  /** When it ended, in ms since 1970. */
  readonly endedMs: number;
  readonly lastedMs: number;
  readonly leader: number;
  readonly term: number;
}

/** What is counted since the node has started. */
export interface Totals {
  readonly reads: number;
  readonly writes: number;
}

interface Mark extends Totals {
  readonly nowMs: number;
  readonly buckets: readonly Buckets[];
}

export interface RecentOptions {
  readonly answers: { readonly read: Histogram; readonly write: Histogram };
  readonly commits: Histogram;
  readonly wallMs: () => number;
}

export class Recent {
  readonly #options: RecentOptions;
  readonly #intervals: Interval[] = [];
  readonly #gaps: LeaderGap[] = [];
  #mark: Mark | undefined;

  constructor(options: RecentOptions) {
    this.#options = options;
  }

  get intervals(): readonly Interval[] {
    return this.#intervals;
  }

  get gaps(): readonly LeaderGap[] {
    return this.#gaps;
  }

  /** Whether {@linkcode Recent.roll} has something to do: asked after each turn, so it must be quick. */
  isDue(nowMs: number): boolean {
    return this.#mark === undefined || nowMs - this.#mark.nowMs >= INTERVAL_MS;
  }

  /** Ends an interval, and begins the next. */
  roll(nowMs: number, { reads, writes }: Totals): void {
    const { answers, commits, wallMs } = this.#options;
    const buckets = [answers.read, answers.write, commits].map((histogram) => [...histogram.buckets]);
    const before = this.#mark;
    this.#mark = { nowMs, reads, writes, buckets };
    if (before === undefined) return;
    const [read, write, commit] = buckets.map((now, at) => {
      const came = bucketsSince(before.buckets[at] ?? [], now);
      return { p50: quantileMs(came, 0.5) ?? null, p99: quantileMs(came, 0.99) ?? null };
    });
    this.#intervals.push({
      endedMs: wallMs(),
      lastedMs: nowMs - before.nowMs,
      reads: reads - before.reads,
      writes: writes - before.writes,
      readP50Ms: read?.p50 ?? null,
      readP99Ms: read?.p99 ?? null,
      writeP50Ms: write?.p50 ?? null,
      writeP99Ms: write?.p99 ?? null,
      commitP50Ms: commit?.p50 ?? null,
      commitP99Ms: commit?.p99 ?? null,
    });
    if (this.#intervals.length > MAX_INTERVALS) this.#intervals.shift();
  }

  noteGap(lastedMs: number, leader: number, term: number): void {
    this.#gaps.push({ endedMs: this.#options.wallMs(), lastedMs, leader, term });
    if (this.#gaps.length > MAX_GAPS) this.#gaps.shift();
  }
}
