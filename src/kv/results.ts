/**
 * Encodes the results of commands and queries.
 *
 * @module
 */
import {
  ATOMIC_RESULT,
  type AtomicResult,
  ByteArena,
  ByteWriter,
  type Codec,
  DENIED_KEY,
  type Duplicate,
  DUPLICATES,
  HISTORY_RESULT,
  type HistoryResult,
  LOCK_RESULT,
  type LockResult,
  MAX_DENIED_KEY_BYTES,
  QUEUE_RESULT,
  type QueueResult,
} from "../../packraft/mod.ts";
import type { MutationRejection } from "./numbers.ts";

const shared = new ByteWriter(4_096);
const arena = new ByteArena();

const DEFAULT_RESULT: AtomicResult = {
  status: "done",
  failed: [],
  rejection: "none",
  mutation: 0,
  deletedCount: 0,
  sums: [],
};
/**
 * The result of a successful command with nothing else to report. It is encoded once, because it is the most
 * common result.
 */
export const DONE = encodeResult({});
/** The result of an unknown or malformed command, which has no effect. */
export const INVALID_COMMAND = encodeRejection("invalidCommand");
/** The result of a purge that has made due jobs ready instead. */
export const DUE_JOBS = encodeResult({ status: "rejected", rejection: "dueMessages" });

export function encodeResult(
  result: Partial<AtomicResult>,
  duplicates: readonly Duplicate[] = [],
): Uint8Array {
  const writer = new ByteWriter(16);
  ATOMIC_RESULT.write(writer, { ...DEFAULT_RESULT, ...result });
  if (duplicates.length > 0) DUPLICATES.write(writer, duplicates);
  return writer.finish();
}

export function encodeRejection(rejection: MutationRejection, mutation = 0): Uint8Array {
  return encodeResult({ status: "rejected", rejection, mutation });
}

/** A rejection that names the key which is its cause. */
export function encodeKeyRejection(rejection: AtomicResult["rejection"], key: Uint8Array): Uint8Array {
  shared.reset();
  shared.raw(encodeResult({ status: "rejected", rejection }));
  DENIED_KEY.write(shared, key.subarray(0, MAX_DENIED_KEY_BYTES));
  return shared.finish();
}

export function encodeHistoryResult(result: HistoryResult): Uint8Array {
  return encodeAfterDone(HISTORY_RESULT, result);
}

export function encodeQueueResult(result: QueueResult): Uint8Array {
  return encodeAfterDone(QUEUE_RESULT, result);
}

export function encodeLockResult(result: LockResult): Uint8Array {
  return encodeAfterDone(LOCK_RESULT, result);
}

function encodeAfterDone<T>(codec: Codec<T>, result: T): Uint8Array {
  shared.reset();
  shared.raw(DONE);
  codec.write(shared, result);
  return shared.finish();
}

/**
 * Encodes a value into a shared arena. Use it only for short-lived bytes, such as query results and events. A
 * command's result is cached for retries, and would pin a whole arena block.
 */
export function encodeRecord<T>(codec: Codec<T>, value: T): Uint8Array {
  shared.reset();
  codec.write(shared, value);
  return arena.copy(shared.view());
}
