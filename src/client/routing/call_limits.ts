/**
 * The deadline and abort signal of a call.
 *
 * @module
 */
import { onAbort } from "../abort_listeners.ts";
import { type CallOptions, checkedTimeout } from "../options.ts";
import { isSignal } from "../validation.ts";

export interface CallLimits {
  /** On the platform's monotonic clock. */
  readonly deadlineMs: number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/** Throws the signal's reason if it is already aborted. */
export function createCallLimits(nowMs: number, timeoutMs: number, options: CallOptions): CallLimits {
  const { signal } = options;
  signal?.throwIfAborted();
  const ms = options.timeoutMs === undefined ? timeoutMs : checkedTimeout("timeoutMs", options.timeoutMs);
  return { deadlineMs: nowMs + ms, timeoutMs: ms, signal };
}

export function callStartMs({ deadlineMs, timeoutMs }: CallLimits): number {
  return deadlineMs - timeoutMs;
}

/** Races `call` against the signal. `call` itself must handle a signal that is already aborted. */
export function unlessAborted<Result>(
  call: Promise<Result>,
  signal: AbortSignal | undefined,
): Promise<Result> {
  if (signal === undefined || !isSignal(signal) || signal.aborted) return call;
  return new Promise((resolve, reject) => {
    const removeListener = onAbort(signal, () => reject(signal.reason));
    call.then((result) => {
      removeListener();
      resolve(result);
    }, (error) => {
      removeListener();
      reject(error);
    });
  });
}
