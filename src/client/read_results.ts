/**
 * What reads return besides a value: how old it is, several pairs, and the answers and news of a state machine.
 *
 * @module
 */
import type { Pair } from "../../packraft/mod.ts";

/** How current a read is. */
export interface ReadAge {
  /** The read shows the state right after the entry with this index. */
  readonly appliedIndex: number;
  /**
   * In ms. The read includes every write that was answered longer than this before the call. Undefined if the node
   * cannot tell yet.
   */
  readonly ageMs: number | undefined;
}

/** A value as one node has it; that node asked no other. */
export interface StaleRead extends ReadAge {
  /** Undefined if the key does not exist. */
  readonly value: Uint8Array | undefined;
}

/** Pairs in the order of their keys' bytes. */
export interface StalePairs extends ReadAge {
  /** All of them. */
  readonly pairs: readonly Pair[];
}

/** The answers of a state machine to one question. */
export interface QueryResult extends ReadAge {
  /** In the order in which the machine gave them. */
  readonly results: readonly Uint8Array[];
}

/** News of a state machine. */
export interface EventBatch {
  /** In the order in which it happened. */
  readonly events: readonly Uint8Array[];
  /** The news up to the entry with this index is complete; 0 while more is to come. */
  readonly progressIndex: number;
}
