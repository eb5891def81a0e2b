/**
 * How much of the storage quota a job takes.
 *
 * Only an enqueue can be rejected, so it pays for everything that the job's keys can grow to. The part that
 * they do not use yet is their **headroom**. `key_kinds.ts` says which key has which.
 *
 * These sizes determine the replicated state, so changing one requires a feature level.
 *
 * @module
 */
import { ByteReader, DELIVERIES, type MessageControls } from "../../../../packraft/mod.ts";
import { encodeSubqueueName, type QueueKeys } from "../../../encodings/mod.ts";
import { computeEntryBytes, EXPIRY_OVERHEAD_BYTES } from "../../quota.ts";
import { isSubqueued } from "../records.ts";

/** How much of an error is kept even if its queue is full. */
export const SHORT_ERROR_BYTES = 40;
/** The encoded size of a job's `Deliveries` with the maximum number of lapsed claims and a short error. */
const DELIVERIES_BYTES = 40 + SHORT_ERROR_BYTES;
/**
 * The headroom of a new job's own key. Claiming or failing a job makes it larger: the smallest ones double.
 */
export const JOB_HEADROOM_BYTES = EXPIRY_OVERHEAD_BYTES + DELIVERIES_BYTES;
/**
 * The same for a job's outcome, which gets an expiry and a time when it is final, and a short error or the
 * reason why it has no result. Those can take a few bytes more, which a full store writes too.
 */
export const OUTCOME_HEADROOM_BYTES = EXPIRY_OVERHEAD_BYTES + 2 * SHORT_ERROR_BYTES;
/** An upper bound for the parts of an entry that have a fixed size, such as a kind, an id and counts. */
const METADATA_BYTES = 48;

/**
 * An upper bound for the quota usage of one of a queue's keys.
 *
 * @param variableBytes the size of the queue's marker, and of any names and payload in the key and its value
 */
export function measureKey(variableBytes: number, hasExpiry = false): number {
  return computeEntryBytes(variableBytes + METADATA_BYTES, hasExpiry);
}

/** The space for a waiting job's "waiter" key, and for an "ended" key. They move between its outcome keys. */
export function measureWaiterHeadroom({ marker }: QueueKeys, longestKeyBytes: number): number {
  // In a key, each zero byte takes two.
  return 2 * measureKey(marker.length + 2 * longestKeyBytes, true);
}

/** How much of its `JOB_HEADROOM_BYTES` a stored job has left. Its value is in `entry`, from `start`. */
export function measureJobHeadroom(entry: Uint8Array, start: number, hasExpiry: boolean): number {
  const unusedBytes = Math.max(0, DELIVERIES_BYTES - measureDeliveries(entry, start));
  return unusedBytes + (hasExpiry ? 0 : EXPIRY_OVERHEAD_BYTES);
}

function measureDeliveries(entry: Uint8Array, start: number): number {
  // Fast path: for a job that has never failed, each field is a single zero byte, so nothing needs decoding.
  let zeroCount = 0;
  while (zeroCount < DELIVERIES.minBytes && entry[start + zeroCount] === 0) zeroCount++;
  if (zeroCount === DELIVERIES.minBytes) return zeroCount;
  const reader = new ByteReader(entry, start);
  DELIVERIES.read(reader);
  return reader.offset - start;
}

/**
 * An upper bound for the quota usage of all keys of a job, with all headroom but `JOB_HEADROOM_BYTES`. It
 * assumes that the job starts a new subqueue and a new tenant.
 *
 * @param valueBytes includes the value of its "after" key
 */
export function measureJob(
  keys: QueueKeys,
  valueBytes: number,
  hasExpiry: boolean,
  controls: MessageControls | undefined,
  after?: readonly Uint8Array[],
): number {
  const { length } = keys.marker;
  const keyBytes = measureKey(length);
  // The job, and its index entry.
  let bytes = measureKey(length + valueBytes, hasExpiry) + keyBytes;
  if (controls === undefined) return bytes;
  if (controls.outcome) bytes += OUTCOME_HEADROOM_BYTES;
  if (after) bytes += keyBytes + measureWaiterHeadroom(keys, Math.max(...after.map((key) => key.length)));
  // In a key, each zero byte of the id takes two.
  if (controls.deduplicationId.length > 0) bytes += keyBytes + 2 * controls.deduplicationId.length;
  // The "member", "subqueue", "turn" and "subqueues" keys. The first two contain the name.
  if (isSubqueued(controls)) bytes += 4 * keyBytes + 2 * encodeSubqueueName(controls).length;
  // The job's place in the tenant, and the "tenant", "turns", "starts" and "tenants" keys. Its name is in all
  // but the last, and in the five above.
  if (controls.tenant.length > 0) {
    const nameBytes = keys.forTenant(controls.tenant).prefix.length - length;
    bytes += 4 * keyBytes + measureKey(length, true) + 9 * nameBytes;
  }
  return bytes;
}
