/**
 * Storage quota accounting. Usage is computed from the replicated state, because the memory that is actually
 * allocated differs between nodes. The overheads below decide which writes succeed, so changing one requires
 * a feature level.
 *
 * The result of a command that exceeds the quota is cached for retries, but is never sent as is:
 *
 * ```
 * 0xff 0x00, varint used bytes, varint additional bytes, varint quota, varint bytes that compaction can free
 * 0xff 0x01, varint bytes of a queue, varint additional bytes, varint its limit, text database, text queue
 * ```
 *
 * @module
 */
import { ByteReader, ByteWriter, type ClientResponse, text } from "../../packraft/mod.ts";
import { formatSize } from "../text/mod.ts";

/**
 * The bytes charged to the quota per key, besides its key and value. They cover the key's record, its slots
 * in the hash index and the key order, and its length prefixes.
 */
export const KEY_OVERHEAD_BYTES = 80;
/**
 * The extra bytes charged to the quota for a key with a TTL, a deadline or a lease. They cover its expiry
 * object and heap slot.
 */
export const EXPIRY_OVERHEAD_BYTES = 176;
export const LEASE_OVERHEAD_BYTES = 512;
/** The bytes charged to the quota for each non-empty named database. They cover its initial tables. */
export const DATABASE_OVERHEAD_BYTES = 48 * 1024;
/**
 * How far history may exceed the storage quota, as a fraction of the quota. Deletes cause such an excess,
 * because their undo records are larger than what they free.
 */
export const MAX_HISTORY_EXCESS_FRACTION = 0.25;
/**
 * Undo logs that are smaller than this fraction of the storage quota are evicted only when no log of at least
 * that size is left to evict.
 */
export const SPARED_HISTORY_FRACTION = 0.01;

/**
 * The first byte of a command result that reports a full store or queue. No other result starts with this
 * byte.
 */
const QUOTA_MARKER = 0xff;
const STORE_FULL = 0, QUEUE_FULL = 1;
/**
 * Database and queue names in a "queue full" result are truncated to this length, so that the result stays
 * within its size limit.
 */
const MAX_NAME_LENGTH = 100;
const NAME = text({ max: 3 * MAX_NAME_LENGTH });

/**
 * The number of bytes that one entry counts towards the storage quota.
 *
 * @param contentBytes the combined length of the key and the value
 */
export function computeEntryBytes(contentBytes: number, hasExpiry: boolean): number {
  return contentBytes + KEY_OVERHEAD_BYTES + (hasExpiry ? EXPIRY_OVERHEAD_BYTES : 0);
}

/** An upper bound for what a put adds to a database's history, besides the old entry that moves there. */
export function estimateHistoryBytes(keyLength: number): number {
  // A put adds an undo record and a metadata record, each with a copy of the key. The third
  // KEY_OVERHEAD_BYTES covers the revision numbers in them.
  return 3 * KEY_OVERHEAD_BYTES + 2 * keyLength;
}

export function encodeQuotaResult(
  usedBytes: number,
  growthBytes: number,
  quotaBytes: number,
  compactableBytes: number,
): Uint8Array {
  const writer = new ByteWriter(32);
  writer.u8(QUOTA_MARKER);
  writer.u8(STORE_FULL);
  for (const bytes of [usedBytes, growthBytes, quotaBytes, compactableBytes]) writer.varint(bytes);
  return writer.finish();
}

export function encodeQueueFullResult(
  usedBytes: number,
  growthBytes: number,
  limitBytes: number,
  { database, name }: { readonly database: string; readonly name: string },
): Uint8Array {
  const writer = new ByteWriter(64);
  writer.u8(QUOTA_MARKER);
  writer.u8(QUEUE_FULL);
  for (const bytes of [usedBytes, growthBytes, limitBytes]) writer.varint(bytes);
  for (const each of [database, name]) NAME.write(writer, each.slice(0, MAX_NAME_LENGTH).toWellFormed());
  return writer.finish();
}

/**
 * Returns an error response if the result is from {@linkcode encodeQuotaResult} or {@linkcode
 * encodeQueueFullResult}.
 */
export function checkQuotaResult(result: Uint8Array): ClientResponse | undefined {
  if (result.length === 0 || result[0] !== QUOTA_MARKER) return undefined;
  const reader = new ByteReader(result, 1);
  const isStoreFull = reader.u8() === STORE_FULL;
  return {
    type: "ErrorResponse",
    code: "quotaExceeded",
    outcome: "notDone",
    retryAfterMs: 0,
    message: isStoreFull ? formatStoreFull(reader) : formatQueueFull(reader),
    reason: isStoreFull ? "storeFull" : "queueFull",
  };
}

function formatQueueFull(reader: ByteReader): string {
  const usedBytes = reader.varint();
  const growthBytes = reader.varint();
  const limitBytes = reader.varint();
  const database = NAME.read(reader);
  const name = NAME.read(reader);
  const queue = JSON.stringify(name) + (database && ` in database ${JSON.stringify(database)}`);
  return `queue ${queue} is full: it uses ${formatSize(usedBytes)} and the write needs ` +
    `${formatSize(growthBytes)} more, but other data and queues leave it ${formatSize(limitBytes)} ` +
    "of the storage quota; let workers catch up, retry failed messages, purge those that you no longer need, or raise " +
    "storage.quota_bytes on every voter (docs/guides/queues.md#a-full-queue)";
}

function formatStoreFull(reader: ByteReader): string {
  const usedBytes = reader.varint();
  const growthBytes = reader.varint();
  const quotaBytes = reader.varint();
  const compactableBytes = reader.varint();
  const fix = compactableBytes >= growthBytes
    ? `old revisions use ${formatSize(compactableBytes)}, ` +
      "so compact history that you no longer need (docs/guides/history.md#retention-and-compaction)"
    : "delete keys or queue messages that you no longer need";
  return `storage quota exceeded: ${formatSize(usedBytes)} of ${formatSize(quotaBytes)} are used ` +
    `and the write needs ${
      formatSize(growthBytes)
    } more; ${fix}, or raise storage.quota_bytes on every voter`;
}
