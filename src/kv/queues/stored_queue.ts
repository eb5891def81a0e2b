/**
 * The storage of one queue (see `queue_keys.ts`). Whenever a message moves, it keeps the index, the
 * subqueues, the deduplication ids and the waking of consumers in step.
 *
 * @module
 */
import {
  ByteArena,
  ByteReader,
  ByteWriter,
  DELIVERIES,
  type Deliveries,
  DENO_FAILED_RETENTION_MS,
  FAILURE_TOTALS,
  type FailureTotals,
  MESSAGE_CONTROLS,
  MESSAGE_ID,
  type MessageControls,
  type MessageId,
  type OutcomeCounts,
  QUEUE_ACTIVITY,
  QUEUE_MESSAGE,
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
  toQueueState,
} from "../../encodings/mod.ts";
import type { EntryStore } from "../engine/entry_store.ts";
import type { ExpirySpec } from "../expiry/key_expiry.ts";
import type { StoreTime } from "../expiry/leases.ts";
import { QueueEntries } from "./entries.ts";
import { QueueLimits } from "./limits.ts";
import { isSubqueued, isSuspect, Subqueues } from "./subqueues.ts";
import { Wakeups } from "./wakeups.ts";

/**
 * How long a queue's count of dropped messages is kept after the last drop. The count outlives the failed
 * messages, but an abandoned queue eventually leaves nothing behind.
 */
const TOTALS_RETENTION_MS = 2 * DENO_FAILED_RETENTION_MS;
/**
 * How long a queue's activity counts are kept after its last job. Two days are enough to keep the counts of a
 * daily job.
 */
const ACTIVITY_RETENTION_MS = 2 * 86_400_000;
const READY_SECTIONS = ["suspect", "ordinary", "subqueued"] as const;
const EMPTY: Uint8Array = new Uint8Array();

export interface StoredMessage {
  readonly deliveries: Deliveries;
  /** The encoded `QueueMessage`. */
  readonly body: Uint8Array;
  readonly controls: MessageControls | undefined;
}

/**
 * Where a message moves. `isFront` keeps a message with a priority ahead of the others with that priority.
 */
type Destination = MessageLocation & { readonly isFront?: boolean };

/**
 * Reads and writes the keys of one queue. An instance is valid for one command, which must end with `finish`
 * if it has moved a message. A message whose key has expired counts as present until the expiry is processed.
 */
export class StoredQueue {
  readonly keys: QueueKeys;
  readonly entries: QueueEntries;
  readonly limits: QueueLimits;
  readonly subqueues: Subqueues;
  readonly wakeups: Wakeups;
  /** Whether this command has changed which messages are failed. */
  hasChangedFailed = false;

  constructor(store: EntryStore, keys: QueueKeys, now: StoreTime) {
    this.keys = keys;
    this.entries = new QueueEntries(store, keys, now);
    this.limits = new QueueLimits(this.entries);
    this.wakeups = new Wakeups(this.entries, this.limits);
    this.subqueues = new Subqueues(this.entries, this.limits, this.wakeups);
  }

  finish(): void {
    this.subqueues.saveTotals();
    this.wakeups.wakeDeferred();
  }

  count(part: QueueState | "index"): number {
    return this.entries.count(this.keys.range(part));
  }

  first(part: QueueState | QueueSection | "index", limit: number): MessageLocation[] {
    return this.entries.first(this.keys.range(part), limit).map(({ key, value }) =>
      this.keys.parseLocation(key) ?? readIndexEntry(QueueKeys.parseId(key), new ByteReader(value))
    );
  }

  find(id: MessageId): MessageLocation | undefined {
    const value = this.entries.get(this.keys.index(id));
    const location = value && readIndexEntry(id, new ByteReader(value));
    // Check that the message still exists. A database's queues are deleted in batches, so an index entry can
    // outlive its message.
    return location && this.has(location) ? location : undefined;
  }

  /** The id of the message that holds a deduplication id. */
  findHolder(deduplicationId: Uint8Array): MessageId | undefined {
    const id = this.entries.read(this.keys.deduplication(deduplicationId), MESSAGE_ID);
    return id && this.find(id)?.id;
  }

  /**
   * How long ago a message failed. That is measured in elapsed time, so that a wrong clock deletes nothing.
   * Only a message that failed at feature level 0 has no such record, and falls back on the wall clock.
   */
  measureFailedMs({ id, order }: MessageLocation): number {
    const { now } = this.entries;
    const reader = new ByteReader(this.entries.get(this.keys.index(id)) ?? EMPTY);
    if (reader.remaining > 0) readIndexEntry(id, reader);
    return reader.remaining > 0 ? now.elapsedMs - reader.varint() : now.timeMs - order;
  }

  /** The version at which a message last moved, or undefined if it is gone. */
  findMovedVersion(id: MessageId): number | undefined {
    return this.entries.store.peek(this.keys.index(id))?.version;
  }

  /** When the oldest ready message became ready; Infinity if there is none. */
  get readySinceMs(): number {
    return Math.min(...READY_SECTIONS.map((section) => this.first(section, 1)[0]?.order ?? Infinity));
  }

  has(location: MessageLocation): boolean {
    return this.entries.store.measureKey(this.keys.message(location)) > 0;
  }

  read(location: MessageLocation): StoredMessage {
    const value = arena.copy(this.entries.get(this.keys.message(location)) as Uint8Array);
    const reader = new ByteReader(value);
    const deliveries = DELIVERIES.read(reader);
    const start = reader.offset;
    if (!this.entries.hasControls) return { deliveries, body: value.subarray(start), controls: undefined };
    QUEUE_MESSAGE.read(reader);
    const body = value.subarray(start, reader.offset);
    return { deliveries, body, controls: reader.remaining > 0 ? MESSAGE_CONTROLS.read(reader) : undefined };
  }

  /**
   * Stores a message at a new location.
   *
   * @param from undefined for a new message
   */
  move(
    from: MessageLocation | undefined,
    to: Destination,
    message: StoredMessage,
    expiry?: ExpirySpec,
  ): void {
    const { entries, keys } = this;
    if (to.section === "ordinary") this.subqueues.beforeOrdinaryReady();
    if (from !== undefined) this.#remove(from, to);
    this.#write(to, message.controls ? this.#moveControls(to.id, from, to, message) : message, expiry);
    valueWriter.reset();
    valueWriter.u8(QUEUE_SECTIONS.indexOf(to.section));
    valueWriter.varint(to.order);
    // At feature level 0, a failed message has an expiry instead.
    if (to.section === "failed" && expiry === undefined) valueWriter.varint(entries.now.elapsedMs);
    entries.put(keys.index(to.id), valueWriter.view());
    if (to.section === "failed") this.hasChangedFailed = true;
    if (to.section === "ordinary") this.wakeups.wakeOne();
    // A suspect (a message that may crash its consumer) must run alone. Only the consumers know which of them
    // is free to do that, so wake all of them.
    if (to.section === "suspect") this.wakeups.wakeAll();
  }

  /**
   * Changes a message's deliveries or expiry without moving it. Its index entry keeps its version, which
   * listings rely on.
   */
  rewrite(location: MessageLocation, message: StoredMessage, keepsExpiry = true): void {
    const expiry = keepsExpiry ? this.entries.store.peek(this.keys.message(location))?.expiry : undefined;
    this.#write(location, message, expiry);
  }

  delete(location: MessageLocation): void {
    const message = this.entries.hasControls && this.has(location) ? this.read(location) : undefined;
    this.#remove(location);
    this.entries.delete(this.keys.index(location.id));
    if (message?.controls) this.#moveControls(location.id, location, undefined, message);
  }

  #remove(from: MessageLocation, to?: MessageLocation): void {
    this.entries.delete(this.keys.message(from));
    if (from.section === "failed") this.hasChangedFailed = true;
    // Deleting a message that is not claimed can free capacity too, if that was reserved for it as a suspect.
    if (to === undefined || (from.section === "claimed" && to.section !== "claimed")) this.wakeups.onFreed(1);
  }

  #write(
    location: MessageLocation,
    { deliveries, body, controls }: StoredMessage,
    expiry?: ExpirySpec,
  ): void {
    valueWriter.reset();
    DELIVERIES.write(valueWriter, deliveries);
    valueWriter.raw(body);
    if (controls !== undefined) MESSAGE_CONTROLS.write(valueWriter, controls);
    this.entries.put(this.keys.message(location), valueWriter.view(), expiry);
  }

  /** Updates the deduplication id and the subqueue of a message that moves, and returns what to store. */
  #moveControls(
    id: MessageId,
    from: MessageLocation | undefined,
    to: Destination | undefined,
    { deliveries, body, controls: old }: StoredMessage,
  ): StoredMessage {
    let controls = old as MessageControls;
    const [fromState, toState] = [from && toQueueState(from.section), to && toQueueState(to.section)];
    if (controls.deduplicationId.length > 0) {
      const key = this.keys.deduplication(controls.deduplicationId);
      if (from === undefined) this.entries.write(key, MESSAGE_ID, id);
      else if (
        to === undefined || toState === "failed" || (toState === "claimed" && controls.until === "started")
      ) {
        // The message forgets the id, so that it cannot free it again once another message holds it.
        this.entries.delete(key);
        controls = { ...controls, deduplicationId: EMPTY };
      }
    }
    if (!isSubqueued(controls)) {
      return { deliveries, body, controls: controls.deduplicationId.length > 0 ? controls : undefined };
    }
    // A message with a group keeps its position for good. Others are ordered by when they last became ready.
    const joins = toState === "ready" &&
      (controls.sequence === 0 || (controls.group.length === 0 && !to?.isFront));
    const move = { id, from: fromState, to: toState, joins, isSuspect: isSuspect(deliveries) };
    return { deliveries, body, controls: this.subqueues.move(controls, move) };
  }

  get totals(): FailureTotals {
    return this.entries.readUnexpired(this.keys.totals, FAILURE_TOTALS) ?? { droppedCount: 0 };
  }

  /**
   * Adds one to the queue's count of dropped messages.
   *
   * @param canCreate whether there is space for the count's key, if the key does not exist yet
   */
  countDropped(canCreate: () => boolean): void {
    const totals = { droppedCount: this.totals.droppedCount + 1 };
    if (totals.droppedCount === 1 && !canCreate()) return;
    this.entries.write(
      this.keys.totals,
      FAILURE_TOTALS,
      totals,
      this.entries.expireAfter(TOTALS_RETENTION_MS),
    );
  }

  /**
   * The Unix time at which the queue last dropped a message, derived from the expiry of the key that counts
   * the drops. That expiry is in elapsed time, so outages and restarts since the drop make the result later
   * than the truth.
   */
  get lastDropMs(): number | undefined {
    const { store, now } = this.entries;
    const expiry = store.peek(this.keys.totals)?.expiry;
    if (expiry === undefined) return undefined;
    const ageMs = now.elapsedMs - (expiry.atMs - TOTALS_RETENTION_MS);
    return now.timeMs - ageMs;
  }

  clearDropped(): void {
    this.entries.delete(this.keys.totals);
  }

  get activity(): QueueActivity | undefined {
    return this.entries.readUnexpired(this.keys.activity, QUEUE_ACTIVITY);
  }

  /**
   * Adds completed and failed attempts to the queue's activity statistics.
   *
   * @param canCreate whether there is space for the statistics' key, if the key does not exist yet
   */
  countOutcomes(outcomes: OutcomeCounts, canCreate: () => boolean): void {
    const { activity } = this;
    if (activity === undefined && !canCreate()) return;
    const { entries } = this;
    const sum = addOutcomes(activity ?? NO_ACTIVITY, outcomes, entries.now.timeMs);
    entries.write(this.keys.activity, QUEUE_ACTIVITY, sum, entries.expireAfter(ACTIVITY_RETENTION_MS));
  }

  clearActivity(): void {
    this.entries.delete(this.keys.activity);
  }
}

/**
 * Reads a message's location from its index entry, whose value is a byte for the section and a varint for the
 * order. For a failed message, a varint with the elapsed time of the failure follows.
 */
function readIndexEntry(id: MessageId, reader: ByteReader): MessageLocation {
  return { section: QUEUE_SECTIONS[reader.u8()] as QueueSection, order: reader.varint(), id };
}

// These buffers are safe to reuse, because the store copies its input.
const valueWriter = new ByteWriter(4_096);
const arena = new ByteArena();
