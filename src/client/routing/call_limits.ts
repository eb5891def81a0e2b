/**
 * The deadline and abort signal of a call.
 *
 * @module
 */
import { onAbort } from "../abort_listeners.ts";
import { type CallOptions, isSignal } from "../../calls/mod.ts";
import { checkedTimeout } from "../options.ts";

export interface CallLimits {
  /** When the call times out, on the platform's monotonic clock. */
  readonly deadlineMs: number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** Whether the call has its own timeout rather than the client's. */
  readonly hasOwnTimeout?: boolean;
}

/**
 * The start time shared by all calls that are made in one synchronous run of code. It advances until the run
 * ends: no response can arrive while a loop is issuing 100,000 writes, so the timeouts of all those writes
 * start with the last one.
 */
export interface BurstTime {
  nowMs: number;
}

export class BurstLimits implements CallLimits {
  readonly start: BurstTime;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  readonly hasOwnTimeout: boolean;

  constructor(start: BurstTime, timeoutMs: number, signal?: AbortSignal, hasOwnTimeout = false) {
    this.hasOwnTimeout = hasOwnTimeout;
    this.start = start;
    this.timeoutMs = timeoutMs;
    this.signal = signal;
  }

  get deadlineMs(): number {
    return this.start.nowMs + this.timeoutMs;
  }
}

/**
 * The key of an internal option that gives several requests the same start time, and so one deadline. It is a
 * symbol, so that it is not among the options that an application can pass.
 */
const CALL_START = Symbol("call start");

type RequestOptions = CallOptions & { readonly [CALL_START]?: BurstTime };

/**
 * Returns the options for each request of a call that sends several in a row, such as a purge. If the call
 * has its own `timeoutMs`, all its requests share one deadline, counted from `nowMs`. Otherwise each request
 * gets the client's default timeout.
 */
export function shareTimeout(nowMs: number, { timeoutMs, signal }: CallOptions = {}): RequestOptions {
  return timeoutMs === undefined ? { signal } : { timeoutMs, signal, [CALL_START]: { nowMs } };
}

/**
 * Returns the deadline and signal of a call. `timeoutMs` is the client's default, which `options` can
 * override. Throws the signal's reason if the signal is already aborted.
 */
export function createCallLimits(start: BurstTime, timeoutMs: number, options: RequestOptions): CallLimits {
  const { signal } = options;
  signal?.throwIfAborted();
  const ms = options.timeoutMs === undefined ? timeoutMs : checkedTimeout("timeoutMs", options.timeoutMs);
  return new BurstLimits(options[CALL_START] ?? start, ms, signal, options.timeoutMs !== undefined);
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
