/**
 * How long a call may take, and what can end it early.
 *
 * @module
 */
import { onAbort } from "../abort_listeners.ts";
import { type CallOptions, checkedTimeout } from "../options.ts";
import { isSignal } from "../validation.ts";

export interface CallLimits {
  /** The time at which the call must be over. */
  readonly deadlineMs: number;
  /** How long the call may take in all, in ms. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/** The limits of a call that begins at `nowMs`. If the signal is aborted already, this throws its reason. */
export function limitsOf(nowMs: number, timeoutMs: number, options: CallOptions): CallLimits {
  const { signal } = options;
  signal?.throwIfAborted();
  const ms = options.timeoutMs === undefined ? timeoutMs : checkedTimeout("timeoutMs", options.timeoutMs);
  return { deadlineMs: nowMs + ms, timeoutMs: ms, signal };
}

export function beganMs({ deadlineMs, timeoutMs }: CallLimits): number {
  return deadlineMs - timeoutMs;
}

/** The result of `call`, unless the signal is aborted first. `call` itself has checked the signal at its start. */
export function unlessAborted<Result>(
  call: Promise<Result>,
  signal: AbortSignal | undefined,
): Promise<Result> {
  if (signal === undefined || !isSignal(signal) || signal.aborted) return call;
  return new Promise((resolve, reject) => {
    const forget = onAbort(signal, () => reject(signal.reason));
    call.then((result) => {
      forget();
      resolve(result);
    }, (error) => {
      forget();
      reject(error);
    });
  });
}
