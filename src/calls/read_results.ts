/**
 * The results of state machine queries and subscriptions.
 *
 * @module
 */
import type { AgeFields } from "../../packraft/mod.ts";

/** How up to date a read is. */
export interface ReadAge {
  /** The read reflects the log up to and including this index. */
  readonly appliedIndex: number;
  /**
   * An upper bound on the read's staleness: the read includes every write acknowledged more than this many ms
   * before the call. Undefined if unknown.
   */
  readonly ageMs: number | undefined;
}

/** The response to a query, or one page of it. */
export interface QueryResult extends ReadAge {
  /** In the order in which the state machine returned them. */
  readonly results: readonly Uint8Array[];
}

/** One response of a subscription. */
export interface EventBatch {
  /** Oldest first. May be empty. */
  readonly events: readonly Uint8Array[];
  /** All events up to this log index have been delivered; 0 if more are pending. */
  readonly progressIndex: number;
}

export function readAge({ appliedIndex, isAgeKnown, ageMs }: AgeFields): ReadAge {
  return { appliedIndex, ageMs: isAgeKnown ? ageMs : undefined };
}
