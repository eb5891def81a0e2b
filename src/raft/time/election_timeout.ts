/**
 * The election timeout, which adapts to slow disks, links and hosts.
 *
 * No fixed timeout suits every cluster. 250 ms gives a fast failover, but if a vote takes 500 ms to fsync,
 * each election times out before its votes arrive. The configured range is therefore only the timeout's
 * minimum.
 *
 * It doubles when there is evidence that it is too short: an election failed, a vote took longer to write, or
 * a peer that seemed dead was only late. Unanswered pre-votes are no such evidence, so a cluster recovers
 * from an outage at full speed. After each calm period, it shrinks to what the delays in that period needed.
 *
 * Each server adapts on its own. Safety never depends on a timeout, so they need not agree.
 *
 * @module
 */

/**
 * The largest factor by which the configured election timeout is lengthened. With the default range, that
 * gives 7.2 to 8.6 s, enough for an election on disks whose fsync takes seconds.
 */
const MAX_SCALE = 32;
/**
 * The election timeout is not lengthened beyond this. It matters for a long configured range, which
 * `MAX_SCALE` alone would let grow much further.
 */
const MAX_TIMEOUT_MS = 10_000;
const CALM_MS = 20_000;
/** When the election timeout shrinks, its minimum stays at least this many times the longest recent delay. */
const HEADROOM = 1.5;

interface Range {
  readonly min: number;
  readonly max: number;
}

export class ElectionTimeout {
  readonly #configured: Range;
  readonly #maxScale: number;
  #scale = 1;
  #calmSinceMs = 0;
  #longestDelayMs = 0;
  /**
   * The time of the last message between leader and follower in each of the two latest terms, newest term
   * first.
   */
  #contacts: { readonly term: number; monotonicMs: number }[] = [];

  constructor(configured: Range, isAdaptive = true) {
    this.#configured = configured;
    this.#maxScale = isAdaptive ? Math.max(1, Math.min(MAX_SCALE, MAX_TIMEOUT_MS / configured.max)) : 1;
  }

  get minMs(): number {
    return this.#configured.min * this.#scale;
  }

  get maxMs(): number {
    return this.#configured.max * this.#scale;
  }

  lengthen(monotonicMs: number): void {
    this.#rescale(Math.min(this.#scale * 2, this.#maxScale), monotonicMs);
  }

  /**
   * Records for how long a working leader and its followers were out of contact, and lengthens or shortens
   * the timeout accordingly.
   */
  recordDelay(delayMs: number, monotonicMs: number): void {
    // Ignore a delay beyond the longest possible timeout. That was an outage, not a timeout that was too
    // short.
    if (delayMs > this.#configured.max * this.#maxScale) return;
    if (delayMs >= this.minMs) return this.lengthen(monotonicMs);
    this.#longestDelayMs = Math.max(this.#longestDelayMs, delayMs);
    if (monotonicMs - this.#calmSinceMs < CALM_MS) return;
    const needed = HEADROOM * this.#longestDelayMs / this.#configured.min;
    this.#rescale(Math.max(1, Math.min(needed, this.#scale)), monotonicMs);
  }

  /**
   * Records a message between the leader of `term` and a follower, and treats the gap since the previous one
   * as a delay. A late message counts even after a new election. It shows that the timeout was too short,
   * because a leader that had crashed and restarted would no longer lead that term.
   */
  recordContact(term: number, monotonicMs: number): void {
    for (const contact of this.#contacts) {
      if (contact.term !== term) continue;
      this.recordDelay(monotonicMs - contact.monotonicMs, monotonicMs);
      contact.monotonicMs = monotonicMs;
      return;
    }
    if (term > (this.#contacts[0]?.term ?? 0)) {
      this.#contacts = [{ term, monotonicMs }, ...this.#contacts.slice(0, 1)];
    }
  }

  #rescale(scale: number, monotonicMs: number): void {
    this.#scale = scale;
    this.#calmSinceMs = monotonicMs;
    this.#longestDelayMs = 0;
  }
}
