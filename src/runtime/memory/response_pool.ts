/**
 * The memory of unsent responses and events, for every API, and the only place that evicts slow readers.
 *
 * A reader that holds memory and reads nothing is evicted after the frame timeout if it makes others wait,
 * and after its own `maxStallMs` otherwise. That alone is too slow when 600 watchers vanish together: each
 * sweep evicts a few dozen, and the next few dozen take their memory. So each token's share of the
 * pool (`pool.ts`) is divided:
 *
 * - Large responses are produced only while half of the share is free. Memory held by events counts as free
 *   here, up to 3/8 of the share.
 * - Large events are produced only while events hold at most a quarter. Beyond that they wait in one queue,
 *   whatever their API, and each stream may have only one small message unsent.
 * - An event of up to `Share.maxOvertakingBytes` may overtake that queue. Such events hold at most another
 *   eighth.
 * - The rest is for those small messages, and for small responses.
 *
 * @module
 */
import type { Timers } from "../platform.ts";
import { type Account, Pool, selectGreediest, type Share } from "./pool.ts";
import { formatSize } from "../../text/mod.ts";

/**
 * The interval between checks for stalled readers. A stall is measured by counting these checks rather than
 * by the clock, so that a pause of this process evicts no reader.
 */
const SWEEP_MS = 1_000;

export class ResponsePool extends Pool {
  /** The readers that are partway through a point-in-time view, oldest first. */
  readonly viewReaders = new Set<Account>();
  readonly #timeoutMs: number;
  readonly #timers: Pick<Timers, "after">;
  #cancelSweep: (() => void) | undefined;

  constructor(
    capacity: number,
    limits: { tokenPercent: number; frameTimeoutMs: number },
    timers: Pick<Timers, "after">,
  ) {
    super("responses", capacity, limits.tokenPercent);
    this.#timeoutMs = limits.frameTimeoutMs;
    this.#timers = timers;
  }

  override onHold(): void {
    this.#cancelSweep ??= this.#timers.after(SWEEP_MS, this.#sweep);
  }

  /** Stops the timer for good. */
  close(): void {
    this.#cancelSweep?.();
    this.#cancelSweep = () => {};
  }

  /**
   * Evicts readers of point-in-time views while the views retain too much old data. A view retains the values
   * that are overwritten while it is read, and writes cannot wait for a timeout. Together, readers may retain
   * one full copy (as a snapshot does) and a quarter of this pool. Beyond that, the oldest reader of the
   * token with the most readers is evicted. The last reader is exempt, so that a large, busy store can still
   * be exported.
   */
  limitViews(getRetainedBytes: () => number): void {
    const limitBytes = Math.floor(this.capacity / 4);
    for (let bytes; this.viewReaders.size > 1 && (bytes = getRetainedBytes()) > limitBytes;) {
      const account = selectGreediest(this.viewReaders, ({ share }) => share)[0]!;
      this.viewReaders.delete(account);
      account.owner?.evict(
        `slow readers pinned ${formatSize(bytes)} of old data beyond one full copy, limit is ${
          formatSize(limitBytes)
        } ` +
          `(limits.memory_bytes); ${account.share.holder.name} has the most`,
      );
    }
  }

  readonly #sweep = (): void => {
    this.#cancelSweep = undefined;
    for (const share of this.shares) {
      this.#evictStalled(share);
      if (share.accounts.size > 0) this.onHold();
    }
  };

  #evictStalled(share: Share): void {
    // Evaluate this once, before any eviction. The first eviction wakes the waiters, so a later check would
    // find none and spare the remaining slow readers, which would soon block the waiters again.
    const isBlocking = share.hasWaiters || !share.hasCapacity;
    const areEventsLimited = !share.events.canStart(1);
    // Use `>` rather than `>=`, because `stalledMs` can be up to one interval too high: a sweep adds all of
    // `SWEEP_MS` even if the client read a chunk just before it.
    const stalled = [...share.accounts].filter((account) => {
      account.silentMs += SWEEP_MS;
      return (account.stalledMs += SWEEP_MS) > this.#timeoutMs;
    }).sort((a, b) => b.bytes - a.bytes);
    for (const { owner, stalledMs, silentMs, maxStallMs, eventBytes } of stalled) {
      const limitsEvents = areEventsLimited && eventBytes > 0;
      if (Math.min(stalledMs, silentMs) > maxStallMs) owner?.evict(`unread for ${maxStallMs / 1_000} s`);
      else if (limitsEvents || (isBlocking && share.used > share.limit / 4) || owner?.isBlocking?.()) {
        owner?.evict(`unread for ${this.#timeoutMs / 1_000} s, and ${share.describeLimit()}`);
      }
    }
  }
}
