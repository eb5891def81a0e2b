/**
 * What a leader keeps of the clocks of others, to tell them how old their state is (`staleness.ts`).
 *
 * @module
 */

/** What the clock of one server showed, as its leader has it. */
export interface Readings {
  /** The first reading that waits to be confirmed. If newer readings took its place, none would ever be confirmed. */
  first: Reading | undefined;
  newest: Reading | undefined;
  /** The newest that is confirmed, or 0. */
  confirmedMs: number;
}

interface Reading {
  readonly clockMs: number;
  /** A majority that answers this round, or a later one, confirms it. */
  readonly round: number;
}

export function newReadings(): Readings {
  return { first: undefined, newest: undefined, confirmedMs: 0 };
}
