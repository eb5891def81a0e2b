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
 * 0xff 0x02, varint jobs of a tenant, varint additional ones, varint its limit, the same texts, text
 * tenant ```
 *
 * @module
 */
import {
  ByteReader,
  ByteWriter,
  type ClientResponse,
  createErrorResponse,
  printable,
  text,
  truncateUtf8,
} from "../../packraft/mod.ts";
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
 * The first byte of a command result that reports a full store, queue or tenant. No other result starts with
 * this byte.
 */
const QUOTA_MARKER = 0xff;
const STORE_FULL = 0, QUEUE_FULL = 1, TENANT_FULL = 2;
/**
 * The names in a "queue full" or "tenant full" result are truncated to this length, so that the result stays
 * within its size limit.
 */
const MAX_NAME_LENGTH = 100;
const NAME = text({ max: 3 * MAX_NAME_LENGTH });
/** The longest escaped name in a message. Three of them leave space for the advice that follows. */
const MAX_QUOTED_BYTES = 250;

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
  // A put adds an undo record and a revision entry, each with a copy of the key. The third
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

type NamedQueue = { readonly database: string; readonly name: string };

export function encodeQueueFullResult(
  usedBytes: number,
  growthBytes: number,
  limitBytes: number,
  { database, name }: NamedQueue,
): Uint8Array {
  return encodeFullResult(QUEUE_FULL, [usedBytes, growthBytes, limitBytes], [database, name]);
}

export function encodeTenantFullResult(
  count: number,
  addedCount: number,
  maxCount: number,
  { database, name }: NamedQueue,
  tenant: Uint8Array,
): Uint8Array {
  const names = [database, name, new TextDecoder().decode(tenant)];
  return encodeFullResult(TENANT_FULL, [count, addedCount, maxCount], names);
}

function encodeFullResult(kind: number, numbers: readonly number[], names: readonly string[]): Uint8Array {
  const writer = new ByteWriter(64);
  writer.u8(QUOTA_MARKER);
  writer.u8(kind);
  for (const number of numbers) writer.varint(number);
  for (const name of names) NAME.write(writer, name.slice(0, MAX_NAME_LENGTH).toWellFormed());
  return writer.finish();
}

/** Returns an error response if the result reports a full store, queue or tenant. */
export function checkQuotaResult(result: Uint8Array): ClientResponse | undefined {
  if (result.length === 0 || result[0] !== QUOTA_MARKER) return undefined;
  const reader = new ByteReader(result, 1);
  const kind = reader.u8();
  const [reason, format] = kind === STORE_FULL
    ? ["storeFull", formatStoreFull]
    : kind === QUEUE_FULL
    ? ["queueFull", formatQueueFull]
    : ["tenantFull", formatTenantFull];
  return createErrorResponse("quotaExceeded", format(reader), { reason });
}

function readQuotedName(reader: ByteReader): string {
  const quoted = printable(JSON.stringify(NAME.read(reader)));
  const start = truncateUtf8(quoted, MAX_QUOTED_BYTES);
  return start === quoted ? quoted : `${start}…`;
}

function readQueueName(reader: ByteReader): string {
  const database = readQuotedName(reader);
  return readQuotedName(reader) + (database === '""' ? "" : ` in database ${database}`);
}

function formatQueueFull(reader: ByteReader): string {
  const usedBytes = reader.varint();
  const growthBytes = reader.varint();
  const limitBytes = reader.varint();
  return `queue ${readQueueName(reader)} is full: it uses ${formatSize(usedBytes)} and the write needs ` +
    `${formatSize(growthBytes)} more, but other data and queues leave it ${formatSize(limitBytes)} ` +
    "of the storage quota; let workers catch up, retry failed jobs, purge those that you no longer need, or raise " +
    "storage.quota_bytes on every voter (docs/guides/queues.md#a-full-queue)";
}

function formatTenantFull(reader: ByteReader): string {
  const count = reader.varint();
  const addedCount = reader.varint();
  const maxCount = reader.varint();
  const queue = readQueueName(reader);
  return `tenant ${readQuotedName(reader)} of queue ${queue} is full: it has ${count} jobs and the ` +
    `write adds ${addedCount}, limit ${maxCount}; let workers catch up, retry its failed jobs, or raise its limit ` +
    "(docs/guides/queues.md#tenants)";
}

function formatStoreFull(reader: ByteReader): string {
  const usedBytes = reader.varint();
  const growthBytes = reader.varint();
  const quotaBytes = reader.varint();
  const compactableBytes = reader.varint();
  const fix = compactableBytes >= growthBytes
    ? `old revisions use ${formatSize(compactableBytes)}, ` +
      "so compact history that you no longer need (docs/guides/history.md#retention-and-compaction)"
    : "delete keys or jobs that you no longer need";
  return `storage quota exceeded: ${formatSize(usedBytes)} of ${formatSize(quotaBytes)} are used ` +
    `and the write needs ${
      formatSize(growthBytes)
    } more; ${fix}, or raise storage.quota_bytes on every voter`;
}
