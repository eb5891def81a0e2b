/**
 * What a queue handler throws: the text that is stored for an error, and the error that puts a job off.
 *
 * @module
 */
import { MAX_QUEUE_ERROR_BYTES, shareAcrossCopies } from "../../packraft/mod.ts";
import { checkedDelayMs } from "./enqueues.ts";
import { describeType, validateOptions } from "./validation.ts";

/** How many causes of a job's error are stored. The limit also ends a cycle of causes. */
const MAX_CAUSES = 8;
const MAX_STACK_FRAMES = 5;

/** The text to store for whatever a handler has thrown: its message, its causes and the top of its stack. */
export function formatJobError(error: unknown): string {
  const parts = [formatThrown(error)];
  try {
    for (
      let cause = findCause(error);
      cause !== undefined && parts.length <= MAX_CAUSES;
      cause = findCause(cause)
    ) {
      parts.push(`\ncaused by: ${formatThrown(cause)}`);
    }
    const frames = (error as Error | undefined)?.stack?.match(/\n +at .*/g) ?? [];
    parts.push(frames.slice(0, MAX_STACK_FRAMES).join(""));
  } catch {
    // Any value can be thrown, including one whose getters throw. The parts so far are still useful.
  }
  // Divide the byte limit equally among the parts, so that a long message cannot crowd out its causes. Going
  // from shortest to longest passes the bytes that a short part does not need on to the longer ones.
  const shortestFirst = [...parts.entries()].sort(([, a], [, b]) => a.length - b.length);
  let leftBytes = MAX_QUEUE_ERROR_BYTES;
  for (const [rank, [at, part]] of shortestFirst.entries()) {
    const share = new Uint8Array(Math.floor(leftBytes / (parts.length - rank)));
    const { read, written } = new TextEncoder().encodeInto(part, share);
    parts[at] = part.slice(0, read).toWellFormed();
    leftBytes -= written;
  }
  return parts.join("");
}

/**
 * The name and message of what a handler has thrown. It is for the job's producer, so it has no stack, cause
 * or other field: those often hold a request with its credentials.
 */
export function summarizeJobError(error: unknown): string {
  if (Object(error) !== error) return String(error);
  try {
    const { name, message } = error as Partial<Error>;
    if (typeof message === "string") {
      return Error.prototype.toString.call({ name: typeof name === "string" ? name : undefined, message });
    }
  } catch {
    // A getter has thrown, so there is no message.
  }
  return "the handler threw an object that is not an Error";
}

/**
 * Returns an error's `cause`, or else the first error of an `AggregateError`. Node reports a failed
 * connection as an `AggregateError` without a message.
 */
function findCause(error: unknown): unknown {
  return (error as Error | undefined)?.cause ??
    (error instanceof AggregateError ? error.errors[0] : undefined);
}

function formatThrown(error: unknown): string {
  try {
    const text = String(error);
    return text === "[object Object]" ? String(JSON.stringify(error)) : text;
  } catch {
    return describeType(error);
  }
}

/**
 * Throw this from a queue handler to put its job off, as for a `Retry-After` header. The job keeps its id,
 * uses no attempt, and counts as neither completed nor failed. `onError` is not called. A job can be put off
 * any number of times.
 *
 * @example
 * ```ts ignore
 * import { RetryLaterError } from "@drafty/drafty/client";
 *
 * await client.queue<string>("webhooks").listen(async (url) => {
 *   const response = await fetch(url, { method: "POST" });
 *   if (response.status === 429) throw new RetryLaterError({ delayMs: 60_000 });
 * }, { signal: AbortSignal.timeout(50) });
 * ```
 */
export class RetryLaterError extends Error {
  /** The class name. */
  override readonly name: string = "RetryLaterError";
  /** How long the job waits, in whole milliseconds. */
  readonly delayMs: number;

  /**
   * `delayMs` is rounded up, and below 0 means now.
   *
   * @throws {RequestError} if it is `NaN` or over 366 days. In a handler, that fails the attempt like any
   * other error.
   */
  constructor(options: { readonly delayMs: number }) {
    validateOptions(options, { delayMs: "any" }, "RetryLaterError");
    const delayMs = checkedDelayMs("RetryLaterError: delayMs", options?.delayMs);
    super(`the job is put off for ${delayMs} ms`);
    this.delayMs = delayMs;
  }
}

shareAcrossCopies({ RetryLaterError });
