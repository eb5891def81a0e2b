/**
 * Errors of operations that take several writes, such as a purge or an import.
 *
 * Suppose that a purge deletes 250 jobs, and its second write finds no leader. That write's error says
 * that it had no effect, which is true of the write but not of the purge.
 *
 * @module
 */
import { ClientError, CompactedError, type MessageParts } from "./errors.ts";

type ErrorClass = new (message: MessageParts, reason: string) => ClientError;

/**
 * Returns the error for an operation that failed after some of its writes had succeeded. The new error has
 * the class, code and reason of `error`, the failed request's error, which becomes its `cause`. `error`
 * itself is not modified, since other calls may share it. If `error` is not a `ClientError`, or already has
 * `mayHaveTakenEffect` set, it is returned unchanged.
 *
 * @param done what has taken effect, such as "deleting 250 jobs"
 */
export function asPartlyDone(error: unknown, done: string): unknown {
  if (!(error instanceof ClientError) || error.mayHaveTakenEffect) return error;
  const parts = { ...error.parts, done };
  const partial = error instanceof CompactedError
    ? new CompactedError(error.revision ?? error.version!, parts)
    : new (error.constructor as ErrorClass)(parts, error.reason);
  partial.cause = error;
  return partial;
}

/**
 * Like `Promise.all` for concurrent writes, but it fails only once all have settled, so that the caller knows
 * how many succeeded. If any of the failed ones may have taken effect, it throws that one's error.
 */
export async function settleWrites(writes: readonly Promise<unknown>[]): Promise<void> {
  const results = await Promise.allSettled(writes);
  const errors = results.flatMap((result) => result.status === "rejected" ? [result.reason] : []);
  if (errors.length === 0) return;
  throw errors.find((error) => error instanceof ClientError && error.mayHaveTakenEffect) ?? errors[0];
}
