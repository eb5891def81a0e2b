/**
 * Queues. A message is a key in an internal database (see `queue_keys.ts`), and changes state by moving to another key.
 * Delays and claims are ordinary key expiries, except that the message then becomes ready instead of disappearing.
 *
 * @module
 */
import {
  ByteWriter,
  type Consume,
  decodeQueueMessage,
  encodeQueueMessage,
  KEY_VALUE_PAIR,
  MAX_QUEUE_DELAY_MS,
  type Mutation,
  QUEUE_DATABASE,
  type QueueMessage,
} from "../../packraft/mod.ts";
import { encodeTupleKey, QueueKeys, type QueueState } from "../encodings/mod.ts";
import { hashBytes } from "../state_machine/mod.ts";
import type { Database, Databases } from "./engine/databases.ts";
import { ENCODINGS, type EntryStore, splitEntry } from "./engine/entry_store.ts";
import { ELAPSED, type ExpirySpec, type KeyExpiry, WALL_CLOCK } from "./expiry/key_expiry.ts";
import { expiryAfter, type StoreTime } from "./expiry/leases.ts";
import { computeEntryBytes, DATABASE_OVERHEAD_BYTES } from "./quota.ts";

/** The delay before another delivery, if a message's dead-letter keys cannot be written. */
const DEAD_LETTER_RETRY_MS = 60_000;
/** Bounds the work and the label cardinality of a metrics scrape. */
const MAX_REPORTED_QUEUES = 100;
const EMPTY: Uint8Array = new Uint8Array();

interface State {
  readonly databases: Databases;
  readonly now: StoreTime;
}

export interface QueueReport extends Readonly<Record<QueueState, number>> {
  readonly database: string;
  readonly name: string;
  /** When the oldest ready message became ready; Infinity if there is none. */
  readonly readySinceMs: number;
}

/** An upper bound for the quota usage of a transaction's messages. */
export function measureEnqueues(
  { databases }: State,
  database: string,
  enqueues: readonly Mutation[],
): number {
  if (enqueues.length === 0) return 0;
  let bytes = databases.get(QUEUE_DATABASE)?.entries.size ? 0 : DATABASE_OVERHEAD_BYTES;
  for (const { key, value } of enqueues) {
    const keyBytes = encodeTupleKey([database, key, "claimed", 0, 0, 0]).length;
    bytes += computeEntryBytes(keyBytes + value.length, true) + keyBytes; // the last term is for the marker
  }
  return bytes;
}

export function enqueue({ databases, now }: State, database: string, enqueues: readonly Mutation[]): void {
  if (enqueues.length === 0) return;
  const queues = databases.open(QUEUE_DATABASE) as Database;
  for (const [position, { key, value, ttlMs, expiresAtMs }] of enqueues.entries()) {
    const delayMs = Math.min(Math.max(ttlMs, expiresAtMs - now.timeMs), MAX_QUEUE_DELAY_MS);
    new StoredQueue(queues.entries, new QueueKeys(database, key), now)
      .schedule(encodeTupleKey([now.index, position]), value, delayMs);
  }
  databases.updateTotals(queues);
}

/**
 * Makes a message ready when its delay or claim expires. A lapsed claim is not a failed delivery, because the handler
 * may never have been called.
 */
export function requeueExpired(entries: EntryStore, expiry: KeyExpiry, now: StoreTime): void {
  const { key, value } = splitEntry(entries.copyExpired(expiry));
  entries.deleteExpired(expiry, now);
  new StoredQueue(entries, QueueKeys.parse(key), now).schedule(key, value, 0);
}

/**
 * Settles, renews and creates claims. This is exempt from the quota, since consuming is what frees the space.
 *
 * @param fits whether the store may grow by this much for dead-letter keys
 */
export function consume(
  state: State,
  command: Consume,
  fits: (growthBytes: number) => boolean,
): { readonly claimedCount: number; readonly hasMore: boolean } {
  const { databases, now } = state;
  const queues = databases.get(QUEUE_DATABASE);
  if (queues === undefined) return { claimedCount: 0, hasMore: false };
  const { entries } = queues;
  const keys = new QueueKeys(command.database, command.queue);
  const queue = new StoredQueue(entries, keys, now);
  const expiry = { kind: ELAPSED, atMs: expiryAfter(now.elapsedMs, command.ttlMs), lease: undefined };
  for (const receipt of command.acknowledged) entries.delete(keys.claim(receipt), now);
  for (const { key, value } of queue.findClaims(command.failed)) {
    const message = decodeQueueMessage(value) as QueueMessage;
    const delayMs = message.backoffScheduleMs[message.failureCount];
    if (delayMs !== undefined) {
      queue.schedule(
        key,
        encodeQueueMessage({ ...message, failureCount: message.failureCount + 1 }),
        delayMs,
      );
    } else if (
      !fits(measureDeadLetters(message) - entries.measureKey(key)) ||
      !writeDeadLetters(state, command.database, message)
    ) queue.schedule(key, value, DEAD_LETTER_RETRY_MS);
    entries.delete(key, now);
  }
  for (const { key, value } of queue.findClaims(command.renewed)) put(entries, key, value, now, expiry);
  const result = queue.claim(command.limit, expiry);
  databases.updateTotals(queues);
  return result;
}

export function reportQueues({ databases }: State): QueueReport[] {
  const entries = databases.get(QUEUE_DATABASE)?.entries;
  const reports: QueueReport[] = [];
  for (let from = EMPTY; entries !== undefined && reports.length < MAX_REPORTED_QUEUES;) {
    const [first] = entries.firstIn({ from, before: EMPTY }, 1, Infinity) ?? [];
    if (first === undefined) break;
    const keys = QueueKeys.parse(splitEntry(first.bytes).key);
    const [oldest] = entries.firstIn(keys.range("ready"), 1, Infinity) ?? [];
    reports.push({
      database: keys.database,
      name: keys.name,
      ready: entries.countIn(keys.range("ready")),
      delayed: entries.countIn(keys.range("delayed")),
      claimed: entries.countIn(keys.range("claimed")),
      readySinceMs: oldest ? QueueKeys.parseReadyTimeMs(splitEntry(oldest.bytes).key) : Infinity,
    });
    from = keys.end;
  }
  return reports;
}

/** One queue, for the duration of a command. */
class StoredQueue {
  readonly #entries: EntryStore;
  readonly #keys: QueueKeys;
  readonly #now: StoreTime;

  constructor(entries: EntryStore, keys: QueueKeys, now: StoreTime) {
    this.#entries = entries;
    this.#keys = keys;
    this.#now = now;
  }

  schedule(id: Uint8Array, value: Uint8Array, delayMs: number): void {
    const [entries, keys, now] = [this.#entries, this.#keys, this.#now];
    const atMs = expiryAfter(now.timeMs, delayMs);
    if (delayMs > 0) {
      const expiry = { kind: WALL_CLOCK, atMs, lease: undefined };
      return put(entries, keys.message("delayed", atMs, id), value, now, expiry);
    }
    put(entries, keys.message("ready", atMs, id), value, now);
    if (entries.versionOf(keys.marker, now) === 0) put(entries, keys.marker, EMPTY, now);
  }

  /** Skips claims that have lapsed or are settled, which makes a repeated command harmless. */
  *findClaims(receipts: readonly Uint8Array[]): Generator<{ key: Uint8Array; value: Uint8Array }> {
    for (const receipt of receipts) {
      const entry = this.#entries.getEntry(this.#keys.claim(receipt), this.#now);
      if (entry !== undefined) yield splitEntry(entry.bytes.slice());
    }
  }

  claim(limit: number, expiry: ExpirySpec): { claimedCount: number; hasMore: boolean } {
    const [entries, keys, now] = [this.#entries, this.#keys, this.#now];
    const ready = entries.firstIn(keys.range("ready"), limit + 1, Infinity) ?? [];
    const claimed = ready.slice(0, limit).map(({ bytes }) => splitEntry(bytes.slice()));
    for (const { key, value } of claimed) {
      entries.delete(key, now);
      put(entries, keys.message("claimed", now.index, key), value, now, expiry);
    }
    const hasMore = ready.length > limit;
    if (!hasMore) entries.delete(keys.marker, now);
    return { claimedCount: claimed.length, hasMore };
  }
}

function measureDeadLetters({ keysIfUndelivered, value }: QueueMessage): number {
  return keysIfUndelivered.reduce((sum, key) => sum + computeEntryBytes(key.length + value.length, false), 0);
}

/** Returns false if there are too many databases to create this one. */
function writeDeadLetters({ databases, now }: State, name: string, message: QueueMessage): boolean {
  if (message.keysIfUndelivered.length === 0) return true;
  const database = databases.open(name);
  if (database === undefined) return false;
  for (const key of message.keysIfUndelivered) {
    put(database.entries, key, message.value, now, undefined, ENCODINGS.indexOf(message.encoding));
  }
  databases.updateTotals(database);
  return true;
}

/** Safe to reuse, because the store copies its input. */
const writer = new ByteWriter(4_096);

function put(
  entries: EntryStore,
  key: Uint8Array,
  value: Uint8Array,
  now: StoreTime,
  expiry?: ExpirySpec,
  encoding = 0,
): void {
  writer.reset();
  KEY_VALUE_PAIR.write(writer, { key, value });
  const entry = writer.view();
  entries.put(entry, hashBytes(entry), now.index, encoding, expiry);
}
