/**
 * The clock readings that a leader confirms and echoes, so that servers can bound their staleness
 * (`staleness.ts`).
 *
 * @module
 */

/** One server's readings. */
export interface Readings {
  /** The oldest unconfirmed reading. If newer ones kept replacing it, none would ever be confirmed. */
  first: Reading | undefined;
  newest: Reading | undefined;
  /** The latest confirmed reading, or 0. */
  confirmedMs: number;
}

interface Reading {
  readonly clockMs: number;
  /** The reading is confirmed once a quorum acknowledges this round or a later one. */
  readonly round: number;
}

export function newReadings(): Readings {
  return { first: undefined, newest: undefined, confirmedMs: 0 };
}
