/**
 * The clock readings that a leader confirms and echoes, so that servers can bound their staleness
 * (`staleness.ts`).
 *
 * @module
 */

/**
 * The clock readings of one server that the leader has confirmed or has yet to confirm. A reading is
 * confirmed once a quorum is known to have still followed this leader at that time (`staleness.ts`).
 */
export interface Readings {
  /** The oldest unconfirmed reading. If newer ones kept replacing it, none would ever be confirmed. */
  first: Reading | undefined;
  newest: Reading | undefined;
  /** The latest confirmed reading, or 0. */
  confirmedMs: number;
}

interface Reading {
  readonly clockMs: number;
  /**
   * The first heartbeat round that starts after the reading arrived. The reading is confirmed once a quorum
   * acknowledges this round or a later one.
   */
  readonly round: number;
}

export function newReadings(): Readings {
  return { first: undefined, newest: undefined, confirmedMs: 0 };
}
