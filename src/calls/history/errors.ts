/**
 * The rejections of databases with history. Each is a `RejectedError` with a {@linkcode HistoryReason}.
 *
 * @module
 */
import {
  type AtomicResult,
  MAX_KEY_BYTES,
  MAX_TRANSACTION_STEPS,
  MAX_VALUE_BYTES,
} from "../../../packraft/mod.ts";
import { RejectedError } from "../errors.ts";
import { REJECTION_MESSAGES } from "../rejections.ts";

/**
 * The maximum number of operations in one branch of an etcd transaction, and of its comparisons. This is
 * etcd's limit.
 */
export const MAX_BRANCH_OPERATIONS = 128;
export const MAX_TTL_SECONDS = 9_000_000_000;
/**
 * The maximum number of keys that an etcd request can have sorted by anything other than the key. The limit
 * exists because a node cannot split a sort across event loop iterations.
 */
export const MAX_SORTED_KEYS = 50_000;
export const MAX_SORTED_VALUE_BYTES = 4 * 1024 * 1024;

const MESSAGES = {
  ...REJECTION_MESSAGES,
  emptyKey: "the key must not be empty",
  keyTooLong: `a key can have at most ${MAX_KEY_BYTES} B`,
  valueProvided: "value and ignoreValue are mutually exclusive",
  leaseProvided: "lease and ignoreLease are mutually exclusive",
  duplicateKey: "a transaction must not write a key twice",
  tooManyOperations: `a transaction can have ${MAX_BRANCH_OPERATIONS} operations per branch; split it`,
  tooManySteps:
    `a transaction can have ${MAX_TRANSACTION_STEPS} operations and as many comparisons across all nesting levels; split it`,
  requestTooLarge: `the values of a request can have ${MAX_VALUE_BYTES} B in total; split it`,
  responseTooLarge: "a response can have at most 2 GiB; set a limit and read the range in pages",
  sortTooLarge:
    `at most ${MAX_SORTED_KEYS} keys can be sorted by anything but their key, and ${MAX_SORTED_VALUE_BYTES} B by value; narrow the range`,
  ttlTooLarge: `a lease's TTL can be at most ${MAX_TTL_SECONDS} s`,
  emptyRange: "the watched range is empty; its end must be greater than its key",
};

export type HistoryReason = AtomicResult["rejection"] | keyof typeof MESSAGES;

export function historyError(reason: HistoryReason, actual?: number): RejectedError {
  return new RejectedError(MESSAGES[reason] + (actual === undefined ? "" : ` (got ${actual})`), reason);
}

/**
 * Runs `read`, a read of the current state, and starts it again if the revision that it was reading is
 * compacted meanwhile. Makes at most `attempts` attempts.
 */
export function retryIfCompacted<Result>(read: () => Promise<Result>, attempts = 3): Promise<Result> {
  return read().catch((error) => {
    if (attempts === 1 || !isRejection(error, "compacted")) throw error;
    return retryIfCompacted(read, attempts - 1);
  });
}

export function isRejection(error: unknown, ...reasons: HistoryReason[]): boolean {
  return error instanceof RejectedError && reasons.includes(error.reason as HistoryReason);
}
