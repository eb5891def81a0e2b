/**
 * Tells an application which of its calls failed. A timeout is detected in a timer, far below the public
 * methods, so neither its message nor its stack would show whether it belongs to a `get()` or an `enqueue()`.
 * So each public method runs its body through a function of this module, which turns "timed out" into "get():
 * timed out". The code below a public method never puts that method's name into a message.
 *
 * @module
 */
import { printable } from "../../packraft/mod.ts";
import { ClaimLostError, ClientError, LeaseLostError } from "../calls/mod.ts";
import { interruptible } from "./interruptible.ts";
import type { TimeSlice } from "./store/time_slice.ts";

/**
 * Sets the `operation` of a `ClientError`, prefixes its message with that name, and returns the error. An
 * error that already has an operation keeps it, as when a `put()` fails inside `elect()`. A `LeaseLostError`
 * or `ClaimLostError` is returned unchanged.
 */
export function nameError(operation: string, error: unknown): unknown {
  if (!(error instanceof ClientError) || error.operation !== undefined) return error;
  // Leave these errors unnamed. They are a signal's abort reason, so all calls with that signal throw the
  // same error object, and the first call's name would appear in the errors of all the others.
  if (error instanceof LeaseLostError || error instanceof ClaimLostError) return error;
  error.operation = operation;
  error.message = `${operation}(): ${error.message}`;
  // Capture the stack again. From here, the async stack trace reaches the application's `await`.
  Error.captureStackTrace?.(error, nameError);
  return error;
}

/** A call that goes on in the background. `name` is that of its queue or lock. */
export interface BackgroundCall {
  readonly operation: string;
  readonly name?: string | undefined;
}

/** Names a call in the log, as in `listen("mail")`. */
export function formatCall({ operation, name }: BackgroundCall): string {
  return `${operation}(${typeof name === "string" ? printable(JSON.stringify(name)) : ""})`;
}

/**
 * Runs the body of a public method that returns a promise. An error from the body goes through `nameError()`,
 * which labels most client errors with `operation`, the method's name, as in "get(): timed out".
 */
export async function runAs<Result>(operation: string, body: () => Promise<Result>): Promise<Result> {
  try {
    return await body();
  } catch (error) {
    throw nameError(operation, error);
  }
}

/**
 * Runs the body of a synchronous public method, such as one that returns a handle. An error from the body
 * goes through `nameError()`, which labels most client errors with `operation`, the method's name.
 */
export function runSyncAs<Result>(operation: string, body: () => Result): Result {
  try {
    return body();
  } catch (error) {
    throw nameError(operation, error);
  }
}

/**
 * Runs the body of a public method that returns a generator. An error from the body or from its generator
 * goes through `nameError()`, which labels most client errors with `operation`, the method's name. The
 * returned generator passes each item through `convert`, and lets the event loop run whenever the time slice
 * is over.
 */
export function iterateAs<Item>(
  operation: string,
  timeSlice: TimeSlice,
  body: () => AsyncGenerator<Item, void>,
  convert: (item: Item) => Item = (item) => item,
): AsyncGenerator<Item, void> {
  const items = runSyncAs(operation, body);
  async function* iterate() {
    try {
      for await (const item of items) {
        yield convert(item);
        if (timeSlice.isOver) await timeSlice.pause();
      }
    } catch (error) {
      throw nameError(operation, error);
    }
  }
  // When the application leaves its loop, stop `items` too, and ignore any error from that cleanup.
  return interruptible(iterate(), () => void items.return().catch(() => {}));
}
