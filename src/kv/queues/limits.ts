/**
 * A queue's settings, and how many messages its pause, concurrency limit and rate limit let start.
 *
 * The rate limit holds for every window, wherever it begins. The queue keeps its recent starts in buckets,
 * each of which counts until a whole window after its last start.
 *
 * @module
 */
import {
  DEFAULT_SETTINGS,
  list,
  record,
  STORED_SETTINGS,
  type StoredSettings,
  type TypeOf,
  varint,
} from "../../../packraft/mod.ts";
import type { QueueEntries } from "./entries.ts";

/**
 * The number of buckets in a window. A start can count for up to one bucket too long, which costs at most 3%
 * of the rate. This determines the replicated state, so changing it requires a feature level.
 */
const BUCKETS = 32;
const BUCKET = record({ lastElapsedMs: varint, count: varint });
/** The value of the "starts" key, oldest bucket first. The key expires when that bucket stops counting. */
const STARTS = list(BUCKET, { max: BUCKETS + 1 });
type Starts = readonly TypeOf<typeof BUCKET>[];

export class QueueLimits {
  readonly #entries: QueueEntries;
  #settings: StoredSettings | undefined;

  constructor(entries: QueueEntries) {
    this.#entries = entries;
  }

  get settings(): StoredSettings {
    const entries = this.#entries;
    return this.#settings ??= entries.hasControls
      ? entries.read(entries.keys.single("settings"), STORED_SETTINGS) ?? DEFAULT_SETTINGS
      : DEFAULT_SETTINGS;
  }

  get groupConcurrency(): number {
    return this.settings.groupConcurrency || 1;
  }

  /** Whether the queue has a concurrency limit or a rate limit. */
  get isLimited(): boolean {
    return this.settings.concurrency > 0 || this.settings.rateMax > 0;
  }

  /** How many more messages may be claimed now. Infinity if nothing limits that. */
  get capacity(): number {
    const { isPaused, concurrency, rateMax } = this.settings;
    if (isPaused) return 0;
    const unclaimed = concurrency > 0 ? concurrency - this.#entries.summary.claimedCount : Infinity;
    const unstarted = rateMax > 0 ? rateMax - sumStarts(this.#readStarts()) : Infinity;
    return Math.max(0, Math.min(unclaimed, unstarted));
  }

  save(settings: StoredSettings): void {
    const entries = this.#entries;
    const key = entries.keys.single("settings");
    this.#settings = settings;
    if (Object.values(settings).some(Boolean)) entries.write(key, STORED_SETTINGS, settings);
    else entries.delete(key);
    this.forgetOldStarts();
  }

  countStarts(count: number): void {
    const { rateMax, rateWindowMs } = this.settings;
    if (rateMax === 0 || count === 0) return;
    const { elapsedMs } = this.#entries.now;
    const toBucket = (atMs: number) => Math.floor(atMs / Math.ceil(rateWindowMs / BUCKETS));
    const starts = [...this.#readStarts()];
    const last = starts.at(-1);
    // Only a longer window, set since the buckets were filled, can leave no bucket free.
    if (last && (toBucket(last.lastElapsedMs) === toBucket(elapsedMs) || starts.length > BUCKETS)) {
      starts.pop();
      count += last.count;
    }
    this.#writeStarts([...starts, { lastElapsedMs: elapsedMs, count }]);
  }

  /** Removes the starts that no longer count towards the rate limit. */
  forgetOldStarts(): void {
    this.#writeStarts(this.#readStarts());
  }

  #readStarts(): Starts {
    const entries = this.#entries;
    const sinceMs = entries.now.elapsedMs - this.settings.rateWindowMs;
    const starts = entries.read(entries.keys.single("starts"), STARTS) ?? [];
    return starts.filter(({ lastElapsedMs }) => lastElapsedMs > sinceMs);
  }

  #writeStarts(starts: Starts): void {
    const entries = this.#entries;
    const key = entries.keys.single("starts");
    if (starts[0] === undefined) return void entries.delete(key);
    const ageMs = entries.now.elapsedMs - starts[0].lastElapsedMs;
    entries.write(key, STARTS, starts, entries.expireAfter(this.settings.rateWindowMs - ageMs));
  }
}

function sumStarts(starts: Starts): number {
  return starts.reduce((sum, { count }) => sum + count, 0);
}
