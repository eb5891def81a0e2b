/**
 * Decides when the next batch of writes or reads may start, while earlier ones are still open.
 *
 * A batch costs CPU time on every node, however few requests it has. On a fast network, new requests
 * therefore wait for an open batch to end, and then share the next one. That wait is a fraction of a
 * millisecond. With 40 ms between the nodes, it would add 20 ms to the average request, so there a batch
 * starts every few milliseconds instead.
 *
 * The duration of a batch does not tell the two cases apart. It also grows with a slow disk or a busy node,
 * where more batches would only add work. What counts is the *network delay*: the shortest round trip of a
 * heartbeat, whose response waits for no fsync.
 *
 * @module
 */

/**
 * The network delay from which a network counts as slow, so that new batches start without waiting for
 * earlier ones to complete. Below this delay, waiting costs less than extra batches do.
 */
const SLOW_NETWORK_MS = 4;
/**
 * On a slow network, the maximum number of batches of writes or reads that may be open (started but not yet
 * committed or confirmed). It limits the small batches that a leader adds to its log after it has lost its
 * quorum, and so the writes whose outcome is unknown. A full batch of writes is never held back
 * (`proposal_queue.ts`).
 */
export const MAX_OPEN_BATCHES = 16;
/**
 * On a slow network, batches are spaced so that up to about this many start per network round trip. It is
 * below `MAX_OPEN_BATCHES`, because a batch of writes stays open for a round trip plus an fsync.
 */
const BATCHES_PER_ROUND_TRIP = 12;
const MIN_SPACING_MS = 2;
/**
 * How many round-trip samples on an idle leader make up one period of `NetworkDelay`, which remembers only
 * the current period and the previous one. With the default timing, this many samples take a second or two.
 */
const IDLE_SAMPLES_PER_PERIOD = 8;

/**
 * How many leadership checks for reads may be in flight on a fast network. New reads wait for the current
 * check to complete, and then share the next one.
 */
export const USUAL_READ_BATCHES = 1;

export interface OpenBatch {
  readonly startedMs: number;
}

export function isSlowNetwork(networkDelayMs: number): boolean {
  return networkDelayMs >= SLOW_NETWORK_MS;
}

/**
 * Returns the earliest time at which the next batch of writes or reads may start. That is -Infinity if it
 * need not wait, and Infinity if an open batch (one that has started but not completed) must complete first.
 *
 * @param open oldest first
 * @param usualCount how many batches may be open on any network
 */
export function nextBatchMs(open: readonly OpenBatch[], usualCount: number, networkDelayMs: number): number {
  const newest = open.at(-1);
  if (newest === undefined || open.length < usualCount) return -Infinity;
  if (!isSlowNetwork(networkDelayMs) || open.length >= MAX_OPEN_BATCHES) return Infinity;
  return newest.startedMs + Math.max(MIN_SPACING_MS, networkDelayMs / BATCHES_PER_ROUND_TRIP);
}

/**
 * The shortest recent round trip to one follower.
 *
 * Old samples must expire, because a route can change. But under a load that lasts, every sample includes
 * time in a queue, and the node would come to look distant. So samples expire only while the leader is idle.
 */
export class NetworkDelay {
  #previousPeriodMs = Infinity;
  #currentPeriodMs = Infinity;
  #idleCount = 0;

  /** The shortest recent round trip, or 0 until there is a sample. */
  get ms(): number {
    const shortestMs = Math.min(this.#previousPeriodMs, this.#currentPeriodMs);
    return shortestMs === Infinity ? 0 : shortestMs;
  }

  record(roundTripMs: number, isIdle: boolean): void {
    this.#currentPeriodMs = Math.min(this.#currentPeriodMs, roundTripMs);
    if (!isIdle) return;
    this.#idleCount++;
    if (this.#idleCount < IDLE_SAMPLES_PER_PERIOD) return;
    this.#previousPeriodMs = this.#currentPeriodMs;
    this.#currentPeriodMs = Infinity;
    this.#idleCount = 0;
  }
}
