/**
 * The storage of one queue (see `queue_keys.ts`). It keeps the index and the marker in step with the
 * messages.
 *
 * Unless the marker is set, there is a "wake" key for each ready message. No message therefore depends on the
 * list of idle consumers, which may be incomplete or name dead ones.
 *
 * @module
 */
import {
  ByteArena,
  ByteReader,
  ByteWriter,
  type Consume,
  DELIVERIES,
  type Deliveries,
  FAILURE_TOTALS,
  type FailureTotals,
  KEY_VALUE_PAIR,
  type MessageId,
  type OutcomeCounts,
  QUEUE_ACTIVITY,
  type QueueActivity,
} from "../../../packraft/mod.ts";
import {
  addOutcomes,
  type MessageLocation,
  NO_ACTIVITY,
  QUEUE_SECTIONS,
  QueueKeys,
  type QueueSection,
  type QueueState,
} from "../../encodings/mod.ts";
import { hashBytes } from "../../state_machine/mod.ts";
import { type EntryStore, type EntryView, splitEntry } from "../engine/entry_store.ts";
import { ELAPSED, type ExpirySpec } from "../expiry/key_expiry.ts";
import { expiryAfter, type StoreTime } from "../expiry/leases.ts";
import { encodeRecord } from "../results.ts";

/** How long a failed message is kept: 14 days. */
export const FAILED_RETENTION_MS = 14 * 86_400_000;
/**
 * How long a queue's count of dropped messages is kept after the last drop. The count outlives the failed
 * messages, but an abandoned queue eventually leaves nothing behind.
 */
const TOTALS_RETENTION_MS = 2 * FAILED_RETENTION_MS;
/**
 * How long a woken consumer has to respond before another is woken. After `WAKE_ATTEMPTS` consumers have not
 * responded, all are woken. The attempts take under a second in total.
 */
const WAKE_TIMEOUT_MS = 300;
const WAKE_ATTEMPTS = 2;
/** The maximum length of a queue's list of idle consumers, which bounds the work of clearing the list. */
const MAX_IDLE_CONSUMERS = 1_000;
/**
 * The longest that a consumer stays in a queue's list of idle consumers: one day. It bounds how long a dead
 * consumer's entry uses space.
 */
const MAX_IDLE_MS = 86_400_000;
/**
 * How long a queue's activity counts are kept after its last job. Two days are enough to keep the counts of a
 * daily job.
 */
const ACTIVITY_RETENTION_MS = 2 * 86_400_000;
const EMPTY: Uint8Array = new Uint8Array();

export interface StoredMessage {
  readonly deliveries: Deliveries;
  /** The encoded `QueueMessage`. */
  readonly body: Uint8Array;
}

/**
 * Reads and writes the keys of one queue. An instance is valid for one command. A message whose key has
 * expired counts as present until the expiry is processed.
 */
export class StoredQueue {
  readonly keys: QueueKeys;
  readonly #entries: EntryStore;
  readonly #now: StoreTime;

  constructor(entries: EntryStore, keys: QueueKeys, now: StoreTime) {
    this.keys = keys;
    this.#entries = entries;
    this.#now = now;
  }

  count(part: QueueState | "index" | "idle"): number {
    return this.#entries.countIn(this.keys.range(part));
  }

  first(part: QueueState | QueueSection | "index", limit: number): MessageLocation[] {
    return (this.#entries.firstIn(this.keys.range(part), limit, Infinity) ?? []).map(({ bytes }) => {
      const { key, value } = splitEntry(bytes);
      return this.keys.parseLocation(key) ?? decodeIndexEntry(QueueKeys.parseId(key), value);
    });
  }

  find(id: MessageId): MessageLocation | undefined {
    const value = this.#entries.get(this.keys.index(id), this.#now);
    const location = value && decodeIndexEntry(id, value);
    // Check that the message still exists. A database's queues are deleted in batches, so an index entry can
    // outlive its message.
    return location && this.measure(location) > 0 ? location : undefined;
  }

  /** The version at which a message last moved, or undefined if it is gone. */
  findMovedVersion(id: MessageId): number | undefined {
    return this.#entries.peek(this.keys.index(id))?.version;
  }

  /** When the oldest ready message became ready; Infinity if there is none. */
  get readySinceMs(): number {
    // "ready" has two sections, each sorted by time: suspects (messages that may crash their consumer), then
    // ordinary messages. The second lookup is needed only if there is a suspect.
    const [first] = this.first("ready", 1);
    const [ordinary] = first?.section === "suspect" ? this.first("ordinary", 1) : [];
    return Math.min(first?.order ?? Infinity, ordinary?.order ?? Infinity);
  }

  /** The quota usage of a message, without its index entry. */
  measure(location: MessageLocation): number {
    return this.#entries.measureKey(this.keys.message(location));
  }

  read(location: MessageLocation): StoredMessage {
    const { value } = splitEntry((this.#entries.peek(this.keys.message(location)) as EntryView).bytes);
    const reader = new ByteReader(value);
    const deliveries = DELIVERIES.read(reader);
    return { deliveries, body: arena.copy(value.subarray(value.length - reader.remaining)) };
  }

  /**
   * Stores a message at a new location, updates its index entry, and wakes consumers if the message is now
   * ready.
   *
   * @param from undefined for a new message
   */
  move(
    from: MessageLocation | undefined,
    to: MessageLocation,
    message: StoredMessage,
    expiry?: ExpirySpec,
  ): void {
    if (from !== undefined) this.#entries.delete(this.keys.message(from), this.#now);
    this.#write(to, message, expiry);
    valueWriter.reset();
    valueWriter.u8(QUEUE_SECTIONS.indexOf(to.section));
    valueWriter.varint(to.order);
    putEntry(this.#entries, this.keys.index(to.id), valueWriter.view(), this.#now);
    if (to.section === "ordinary") this.wakeConsumer();
    // A suspect (a message that may crash its consumer) must run alone. Only the consumers know which of them
    // is free to do that, so wake all of them. Passing 0 skips the attempts to wake just one.
    if (to.section === "suspect") this.wakeConsumer(0);
  }

  #write(location: MessageLocation, { deliveries, body }: StoredMessage, expiry?: ExpirySpec): void {
    valueWriter.reset();
    DELIVERIES.write(valueWriter, deliveries);
    valueWriter.raw(body);
    putEntry(this.#entries, this.keys.message(location), valueWriter.view(), this.#now, expiry);
  }

  /** If a message is ready, wakes the consumer that has been idle longest, or failing that, all of them. */
  wakeConsumer(attemptsLeft = WAKE_ATTEMPTS): void {
    const entries = this.#entries;
    const { keys } = this;
    const now = this.#now;
    if (entries.versionOf(keys.marker, now) > 0 || !this.#hasAny("ready")) return;
    // Wake one idle consumer by writing its `wake` key. With no attempts left, many idle consumers may be
    // dead, so this loop empties their list instead. The marker key, which all consumers watch, is then set
    // below. That wakes the live ones, which add themselves to the list again.
    for (let idle; (idle = entries.firstIn(keys.range("idle"), 1, Infinity)?.[0]);) {
      const { key } = splitEntry(idle.bytes);
      const wake = keys.wake(QueueKeys.parseConsumer(key));
      if (entries.delete(key, now) && attemptsLeft > 0 && entries.peek(wake) === undefined) {
        return putEntry(
          entries,
          wake,
          Uint8Array.of(attemptsLeft - 1),
          now,
          this.expireAfter(WAKE_TIMEOUT_MS),
        );
      }
    }
    putEntry(entries, keys.marker, EMPTY, now);
  }

  addIdleConsumer({ consumer, idleMs }: Consume): void {
    if (this.count("idle") >= MAX_IDLE_CONSUMERS) return;
    putEntry(
      this.#entries,
      this.keys.idle(this.#now.index, consumer),
      EMPTY,
      this.#now,
      this.expireAfter(Math.min(idleMs, MAX_IDLE_MS)),
    );
  }

  /** Removes a consumer from the list of idle consumers. Returns whether the consumer had been woken. */
  removeIdleConsumer({ consumer, idleVersion }: Consume): boolean {
    const wake = this.keys.wake(consumer);
    const wasWoken = this.#entries.peek(wake) !== undefined;
    this.#entries.delete(wake, this.#now);
    this.#entries.delete(this.keys.idle(idleVersion, consumer), this.#now);
    return wasWoken;
  }

  /**
   * Changes a message's deliveries without moving it. Its index entry keeps its version, which listings rely
   * on.
   */
  rewrite(location: MessageLocation, message: StoredMessage): void {
    this.#write(location, message, this.#entries.peek(this.keys.message(location))?.expiry);
  }

  delete(location: MessageLocation): void {
    this.#entries.delete(this.keys.message(location), this.#now);
    this.#entries.delete(this.keys.index(location.id), this.#now);
  }

  /**
   * Reports whether ordinary and suspect messages are ready. If no ordinary message is, it also deletes the
   * queue's marker key, because the consumer will then wait for that key to be set.
   */
  reportReady(): { hasReady: boolean; hasSuspects: boolean } {
    const hasReady = this.#hasAny("ordinary");
    if (!hasReady) this.#entries.delete(this.keys.marker, this.#now);
    return { hasReady, hasSuspects: this.#hasAny("suspect") };
  }

  #hasAny(section: QueueSection | "ready"): boolean {
    return this.#entries.firstIn(this.keys.range(section), 1, Infinity)?.length === 1;
  }

  get totals(): FailureTotals {
    const value = this.#entries.get(this.keys.totals, this.#now);
    return value ? FAILURE_TOTALS.read(new ByteReader(value)) : { droppedCount: 0 };
  }

  /**
   * Adds one to the queue's count of dropped messages.
   *
   * @param canCreate whether there is space for the count's key, if the key does not exist yet
   */
  countDropped(canCreate: () => boolean): void {
    const totals = { droppedCount: this.totals.droppedCount + 1 };
    if (totals.droppedCount === 1 && !canCreate()) return;
    const expiry = this.expireAfter(TOTALS_RETENTION_MS);
    putEntry(this.#entries, this.keys.totals, encodeRecord(FAILURE_TOTALS, totals), this.#now, expiry);
  }

  /**
   * The Unix time at which the queue last dropped a message, derived from the expiry of the key that counts
   * the drops. That expiry is in elapsed time, so outages and restarts since the drop make the result later
   * than the truth.
   */
  get lastDropMs(): number | undefined {
    const expiry = this.#entries.peek(this.keys.totals)?.expiry;
    if (expiry === undefined) return undefined;
    const ageMs = this.#now.elapsedMs - (expiry.atMs - TOTALS_RETENTION_MS);
    return this.#now.timeMs - ageMs;
  }

  clearDropped(): void {
    this.#entries.delete(this.keys.totals, this.#now);
  }

  get activity(): QueueActivity | undefined {
    const value = this.#entries.get(this.keys.activity, this.#now);
    return value && QUEUE_ACTIVITY.read(new ByteReader(value));
  }

  /**
   * Adds completed and failed attempts to the queue's activity statistics.
   *
   * @param canCreate whether there is space for the statistics' key, if the key does not exist yet
   */
  countOutcomes(outcomes: OutcomeCounts, canCreate: () => boolean): void {
    const { activity } = this;
    if (activity === undefined && !canCreate()) return;
    const value = encodeRecord(
      QUEUE_ACTIVITY,
      addOutcomes(activity ?? NO_ACTIVITY, outcomes, this.#now.timeMs),
    );
    putEntry(this.#entries, this.keys.activity, value, this.#now, this.expireAfter(ACTIVITY_RETENTION_MS));
  }

  clearActivity(): void {
    this.#entries.delete(this.keys.activity, this.#now);
  }

  /** An expiry `ttlMs` from now. It is in elapsed time, which does not advance while there is no leader. */
  expireAfter(ttlMs: number): ExpirySpec {
    return { kind: ELAPSED, atMs: expiryAfter(this.#now.elapsedMs, ttlMs), lease: undefined };
  }
}

/**
 * Decodes a message's location from its index entry, whose value is a byte for the section and a varint for
 * the order.
 */
function decodeIndexEntry(id: MessageId, value: Uint8Array): MessageLocation {
  const reader = new ByteReader(value);
  return { section: QUEUE_SECTIONS[reader.u8()] as QueueSection, order: reader.varint(), id };
}

// These buffers are safe to reuse, because the store copies its input.
const valueWriter = new ByteWriter(4_096);
const entryWriter = new ByteWriter(4_096);
const arena = new ByteArena();

export function putEntry(
  entries: EntryStore,
  key: Uint8Array,
  value: Uint8Array,
  now: StoreTime,
  expiry?: ExpirySpec,
  encoding = 0,
): void {
  entryWriter.reset();
  KEY_VALUE_PAIR.write(entryWriter, { key, value });
  const entry = entryWriter.view();
  entries.put(entry, hashBytes(entry), now.index, encoding, expiry);
}
