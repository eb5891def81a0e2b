/**
 * The gateway's storage interface and its errors. Nodes use `ClusterStore`; tests use an in-memory
 * implementation.
 *
 * @module
 */
import type { Atomic, AtomicResult, Read, StoredEntry } from "../../../packraft/mod.ts";

/** Must be below typical proxy timeouts (30 s or more), whose 5xx would make clients resend a write. */
export const REQUEST_TIMEOUT_MS = 20_000;

export interface ConnectStore {
  /**
   * A linearizable read. Resolves to the entries of each range, up to 70 MB in total.
   *
   * @param isRetry whether memory is already reserved for the response. Such a read goes ahead of other
   * lists, whose responses would be discarded for lack of that memory.
   */
  read(read: Read, isRetry?: boolean): Promise<readonly { readonly entries: readonly StoredEntry[] }[]>;
  /** Applies the operation at most once. */
  write(atomic: Atomic): Promise<{ readonly version: number; readonly result: AtomicResult }>;
  /**
   * Yields once the watch is established, and then whenever a key may have changed. Changes can be coalesced.
   * Finishes when `signal` aborts, or when the watch cannot continue and the client should reopen it.
   */
  watch(database: string, keys: readonly Uint8Array[], signal: AbortSignal): AsyncIterable<unknown>;
  /** Aborts in-flight requests and rejects new ones. */
  close(): void;
}

/** The request was not applied and never will be, so it is safe to retry. */
export class NotDoneError extends Error {
  override readonly name = "NotDoneError";
}

/** The write may have been applied, or may be applied later. A retry could apply it twice. */
export class UnknownOutcomeError extends Error {
  override readonly name = "UnknownOutcomeError";
}
