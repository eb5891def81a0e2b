/**
 * What the gateway needs from the store behind it, and how that can fail. The gateway itself knows no cluster: a node
 * passes it a store, and tests pass one in memory.
 *
 * @module
 */
import type { Atomic, AtomicResult, Read, StoredPair } from "../../../packraft/mod.ts";

/**
 * Proxies give up after thirty seconds or more, with a 5xx that makes clients send a write again. So the gateway gives
 * up earlier.
 */
export const PATIENCE_MS = 20_000;

export interface ConnectStore {
  /**
   * A linearizable read. Resolves to the pairs of each range; all together may take 70 MB.
   *
   * @param isAgain whether room is held for its answer. It then goes before other lists: their answers would be thrown
   * away for lack of that room.
   */
  read(read: Read, isAgain?: boolean): Promise<readonly { readonly pairs: readonly StoredPair[] }[]>;
  /** Does the operation once, or not at all. Resolves to its result and its version. */
  write(atomic: Atomic): Promise<{ readonly version: number; readonly result: AtomicResult }>;
  /**
   * Yields as soon as it will miss no change, and then whenever one of the keys may have changed. Several changes can
   * lead to one step. Ends when `signal` is aborted, or when the watch cannot go on and the client should begin a new
   * one.
   */
  watch(space: string, keys: readonly Uint8Array[], signal: AbortSignal): AsyncIterable<unknown>;
  /** Ends what is under way, and takes nothing more. */
  close(): void;
}

/** Nothing was done and nothing will be, so it is safe to ask again. */
export class NotDoneError extends Error {
  override readonly name = "NotDoneError";
}

/** A write may have taken effect, may still do so, or never will. A retry may do it twice. */
export class UnknownOutcomeError extends Error {
  override readonly name = "UnknownOutcomeError";
}
