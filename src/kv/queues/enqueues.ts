/**
 * The enqueues of a transaction. They are planned first, which finds the duplicates and measures the rest,
 * and are executed only if the whole transaction fits.
 *
 * @module
 */
import {
  compareBytes,
  decodeQueueMessage,
  DENO_QUEUE_LIMITS,
  type Duplicate,
  encodeQueueMessage,
  MAX_DEDUPLICATED_ENQUEUES,
  MAX_QUEUE_DELAY_MS,
  MAX_QUEUE_KEY_BYTES,
  type MessageControls,
  type MessageId,
  type Mutation,
  QUEUE_DATABASE,
} from "../../../packraft/mod.ts";
import { encodeSubqueueName, QueueKeys } from "../../encodings/mod.ts";
import type { Database } from "../engine/databases.ts";
import { computeEntryBytes, DATABASE_OVERHEAD_BYTES, encodeQueueFullResult } from "../quota.ts";
import { openQueue } from "./reads.ts";
import { measureSpace, type State } from "./space.ts";
import { MESSAGE_HEADROOM_BYTES, METADATA_BYTES } from "./usage.ts";
import { isSubqueued } from "./subqueues.ts";
import { QueueTransitions, UNDELIVERED } from "./transitions.ts";

interface NewMessage {
  /** The message's position among the transaction's enqueues. */
  readonly position: number;
  readonly mutation: Mutation;
  /** The encoded `QueueMessage`. */
  readonly body: Uint8Array;
  readonly controls: MessageControls | undefined;
}

/** What a transaction adds to one queue. */
interface Growth {
  readonly keys: QueueKeys;
  readonly messages: NewMessage[];
  /** An upper bound for the quota usage of the messages. */
  readonly bytes: number;
}

export interface EnqueuePlan {
  readonly growths: readonly Growth[];
  readonly duplicates: readonly Duplicate[];
}

const NO_ENQUEUES: EnqueuePlan = { growths: [], duplicates: [] };

/** Whether a transaction's enqueues are well-formed, and its result has space for all possible duplicates. */
export function areValidEnqueues(mutations: readonly Mutation[]): boolean {
  let deduplicatedCount = 0;
  let incrementCount = 0;
  for (const { kind, key, value, lease } of mutations) {
    if (kind === "increment") incrementCount++;
    if (kind !== "enqueue") continue;
    const message = decodeQueueMessage(value);
    if (message === undefined || key.length > MAX_QUEUE_KEY_BYTES || lease !== 0) return false;
    if (message.controls === undefined) continue;
    if (message.controls.deduplicationId.length > 0) deduplicatedCount++;
    else if (!isSubqueued(message.controls)) return false;
    if (message.controls.sequence !== 0) return false;
  }
  return deduplicatedCount === 0 || deduplicatedCount + incrementCount <= MAX_DEDUPLICATED_ENQUEUES;
}

export function hasControls({ kind, value }: Mutation): boolean {
  return kind === "enqueue" && decodeQueueMessage(value)?.controls !== undefined;
}

export function planEnqueues(state: State, database: string, enqueues: readonly Mutation[]): EnqueuePlan {
  if (enqueues.length === 0) return NO_ENQUEUES;
  const growths: Growth[] = [];
  const duplicates: Duplicate[] = [];
  const sorted = enqueues.map(decodeEnqueue).sort((a, b) => compareBytes(a.mutation.key, b.mutation.key));
  for (let at = 0; at < sorted.length;) {
    const keys = new QueueKeys(database, (sorted[at] as NewMessage).mutation.key);
    const messages: NewMessage[] = [];
    for (let next; (next = sorted[at]) && compareBytes(next.mutation.key, keys.queue) === 0; at++) {
      const id = findOriginal(state, keys, next, messages);
      if (id === undefined) messages.push(next);
      else duplicates.push({ position: next.position, id });
    }
    if (messages.length > 0) growths.push({ keys, messages, bytes: measureMessages(keys, messages) });
  }
  return { growths, duplicates };
}

function decodeEnqueue(mutation: Mutation, position: number): NewMessage {
  const message = decodeQueueMessage(mutation.value);
  const controls = message?.controls;
  return {
    position,
    mutation,
    body: message && controls ? encodeQueueMessage(message) : mutation.value,
    controls,
  };
}

/** The message that holds a new message's deduplication id: in the queue, or earlier in the transaction. */
function findOriginal(
  state: State,
  keys: QueueKeys,
  { controls }: NewMessage,
  earlier: readonly NewMessage[],
): MessageId | undefined {
  const id = controls?.deduplicationId;
  if (id === undefined || id.length === 0) return undefined;
  const twin = earlier.find(({ controls }) => controls && compareBytes(controls.deduplicationId, id) === 0);
  return twin
    ? { version: state.now.index, position: twin.position }
    : openQueue(state, keys)?.findHolder(id);
}

/** An upper bound for the quota usage of new messages. It assumes that each starts a new subqueue. */
function measureMessages(keys: QueueKeys, messages: readonly NewMessage[]): number {
  const keyBytes = keys.marker.length + METADATA_BYTES;
  const smallEntryBytes = computeEntryBytes(keyBytes, false);
  let bytes = computeEntryBytes(keys.marker.length, false);
  for (const { mutation: { value, ttlMs, expiresAtMs }, controls } of messages) {
    bytes += computeEntryBytes(keyBytes + value.length, ttlMs + expiresAtMs > 0);
    bytes += smallEntryBytes; // the message's index entry
    if (controls === undefined) continue;
    // In a key, each zero byte of the id takes two.
    if (controls.deduplicationId.length > 0) bytes += smallEntryBytes + 2 * controls.deduplicationId.length;
    // The "member", "subqueue", "turn" and "subqueues" keys. The first two contain the name.
    if (isSubqueued(controls)) bytes += 4 * smallEntryBytes + 2 * encodeSubqueueName(controls).length;
  }
  return bytes;
}

/** The number of bytes that a transaction's enqueues add to the store's quota usage, at most. */
export function sumGrowths({ databases }: State, { growths }: EnqueuePlan): number {
  if (growths.length === 0) return 0;
  const overheadBytes = databases.queueBytes === 0 ? DATABASE_OVERHEAD_BYTES : 0;
  return growths.reduce((sum, { bytes }) => sum + bytes, overheadBytes);
}

/**
 * Returns a "queue full" result if a transaction would take one of its queues over the queue's size limit, or
 * else undefined.
 */
export function checkQueueLimits(state: State, { growths }: EnqueuePlan): Uint8Array | undefined {
  if (growths.length === 0) return undefined;
  const space = measureSpace(state);
  let totalBytes = 0;
  for (const { bytes, messages } of growths) totalBytes += bytes + messages.length * MESSAGE_HEADROOM_BYTES;
  for (const { keys, bytes } of growths) {
    const takenBytes = totalBytes - bytes;
    if (space.canGrow(keys, bytes, takenBytes)) continue;
    return encodeQueueFullResult(
      space.usage.measure(keys),
      bytes,
      space.computeLimitBytes(keys, takenBytes),
      keys,
    );
  }
}

export function enqueue(state: State, { growths }: EnqueuePlan): void {
  if (growths.length === 0) return;
  const { databases, now } = state;
  const queues = databases.open(QUEUE_DATABASE) as Database;
  for (const { keys, messages } of growths) {
    const queue = new QueueTransitions(state, queues.entries, keys);
    for (const { position, mutation: { ttlMs, expiresAtMs }, body, controls } of messages) {
      // KV Connect requests give a due time (`expiresAtMs`), so Deno KV's limit on the delay applies. Other
      // requests give a delay (`ttlMs`).
      const delayMs = expiresAtMs > 0
        ? Math.min(Math.max(0, expiresAtMs - now.timeMs), DENO_QUEUE_LIMITS.delayMs)
        : Math.min(ttlMs, MAX_QUEUE_DELAY_MS);
      queue.schedule({ version: now.index, position }, { deliveries: UNDELIVERED, body, controls }, delayMs);
    }
    queue.finish();
  }
  databases.updateTotals(queues);
}
