/**
 * Validates `enqueue` as Deno does.
 *
 * @module
 */
import { DEFAULT_QUEUE, DENO_QUEUE_LIMITS, type Mutation } from "../../../packraft/mod.ts";
import { createEnqueue, RequestError } from "../../calls/mod.ts";
import { encodeKey, encodeValue } from "./entries.ts";
import { validateKvOptions } from "./options.ts";
import type { KvEnqueueOptions } from "./types.ts";

const MAX_INTERVALS = 5;

/**
 * Validates the options of an `enqueue()` and serializes its message. Returns a function that builds the
 * mutation at commit time, because Deno reports invalid keys and sizes only on commit.
 */
export function prepareEnqueue(
  database: string,
  message: unknown,
  options?: KvEnqueueOptions,
): () => Mutation {
  validateKvOptions("enqueue()", options, ["delay", "keysIfUndelivered", "backoffSchedule"]);
  const { delay = 0, backoffSchedule, keysIfUndelivered } = options ?? {};
  if (delay < 0) throw new TypeError(`Delay must be >= 0: received ${delay}`);
  if (delay > DENO_QUEUE_LIMITS.delayMs) {
    throw new TypeError(`Delay cannot be greater than 30 days: received ${delay}`);
  }
  if (Number.isNaN(delay)) throw new TypeError("Delay cannot be NaN");
  if (backoffSchedule !== undefined && backoffSchedule.length > MAX_INTERVALS) {
    throw new TypeError(`Invalid backoffSchedule, max ${MAX_INTERVALS} intervals allowed`);
  }
  for (const [index, ms] of Array.from(backoffSchedule ?? []).entries()) {
    if (ms >= 0 && ms <= DENO_QUEUE_LIMITS.backoffIntervalMs) continue;
    throw new TypeError(`Invalid backoffSchedule, interval at index ${index} is invalid`);
  }
  const { value, encoding } = encodeValue(message);
  // Copy raw bytes, because the caller may reuse its buffer before the commit.
  const payload = { value: encoding === "bytes" ? new Uint8Array(value) : value, encoding };
  return () => {
    if (value.length > DENO_QUEUE_LIMITS.payloadBytes) {
      throw new TypeError(`enqueue payload too large (max ${DENO_QUEUE_LIMITS.payloadBytes} bytes)`);
    }
    try {
      return createEnqueue(database, DEFAULT_QUEUE, payload, {
        delayMs: truncate(delay ?? 0),
        backoffScheduleMs: backoffSchedule?.map(truncate),
        keysIfUndelivered: keysIfUndelivered?.map((key) => encodeKey(key)),
      });
    } catch (error) {
      throw error instanceof RequestError ? new TypeError(error.message) : error;
    }
  };
}

/**
 * Drops the fractional part of a duration. A value that is not a number is returned unchanged, for
 * `createEnqueue` to reject.
 */
function truncate(ms: number): number {
  return typeof ms === "number" ? Math.trunc(ms) : ms;
}
