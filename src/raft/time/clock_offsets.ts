/**
 * Measures how far a follower's wall clock is from the leader's, for diagnostics only.
 *
 * A reading is out of date when it arrives, so on a slow link a correct clock looks slow. But the follower
 * read its clock at some point during the round trip. Suppose that the leader sends a heartbeat at 12:00:00
 * and gets the response at 12:00:08. Any reading between those two times may be correct, and counts as an
 * offset of 0. A reading of 11:50:00 is at least ten minutes behind.
 *
 * @module
 */

/** The leader's wall-clock times around one round trip, and the follower's reading in the response. */
export interface ClockSample {
  readonly sentMs: number;
  readonly readingMs: number;
  readonly receivedMs: number;
}

export class ClockOffset {
  #previousMs: number | undefined;
  #latestMs: number | undefined;

  record({ sentMs, readingMs, receivedMs }: ClockSample): void {
    this.#previousMs = this.#latestMs;
    this.#latestMs = readingMs > receivedMs ? readingMs - receivedMs : Math.min(0, readingMs - sentMs);
  }

  /**
   * A lower bound on how far the follower's wall clock is ahead of the leader's, or, if negative, on how far
   * it is behind. Undefined until two round trips are complete, because a process that is paused just after
   * reading its clock spoils one sample.
   */
  get aheadMs(): number | undefined {
    const previousMs = this.#previousMs;
    const latestMs = this.#latestMs;
    if (previousMs === undefined || latestMs === undefined) return undefined;
    return Math.abs(previousMs) < Math.abs(latestMs) ? previousMs : latestMs;
  }
}
