/**
 * What each queue uses of the storage quota, including the space that is set aside for it to grow.
 *
 * The constants below determine the replicated state, so changing one requires a feature level.
 *
 * @module
 */
import {
  ByteReader,
  DELIVERIES,
  type KeyValue,
  record,
  STORED_SETTINGS,
  type TypeOf,
  varint,
} from "../../../packraft/mod.ts";
import { QueueKeys } from "../../encodings/mod.ts";
import { computeEntryBytes, EXPIRY_OVERHEAD_BYTES } from "../quota.ts";

/**
 * The space reserved for a queue's activity record: the size to which it grows in an hour, with up to 127
 * jobs a minute.
 */
const ACTIVITY_BYTES = 128;

/** How much of an error is kept even if its queue is full. */
export const SHORT_ERROR_BYTES = 40;
/**
 * The encoded size of a message's `Deliveries` with the maximum number of lapsed claims and a short error.
 */
const DELIVERIES_BYTES = 40 + SHORT_ERROR_BYTES;
/**
 * The extra space that is set aside for each message when it is enqueued. Claiming or failing a message
 * cannot be rejected, but makes the message larger: the smallest ones double.
 */
export const MESSAGE_HEADROOM_BYTES = EXPIRY_OVERHEAD_BYTES + DELIVERIES_BYTES;

/**
 * An upper bound for the size of a queue entry's key and value, apart from the queue's marker key (its
 * database and name), the encoded message, and the name of a group or a deduplication id.
 */
export const METADATA_BYTES = 48;

/** The value of a queue's "subqueues" key, which exists while the queue has any. */
export const SUBQUEUE_TOTALS = record({
  count: varint,
  /** The last number that was given to a turn. */
  lastTurn: varint,
  /** The turn of the messages that are in no subqueue. */
  ordinaryTurn: varint,
  waiting: varint,
  blockedGroups: varint,
});
export type SubqueueTotals = TypeOf<typeof SUBQUEUE_TOTALS>;

export type StatisticsKind = "activity" | "totals";

/**
 * What a node knows about a queue without reading it. The times and versions depend on when the node loaded
 * its snapshot, so they must not affect the replicated state.
 */
export class QueueSummary {
  /** The queue's marker key (its database and name), as a string with one character for each byte. */
  readonly id: string;
  entryCount = 0;
  /** The queue's quota usage, without its statistics and the headroom reserved for its messages to grow. */
  bytes = 0;
  /** The number of keys for settings, subqueues and deduplication. If it is 0, none needs to be looked up. */
  controlCount = 0;
  isPaused = false;
  claimedCount = 0;
  readyCount = 0;
  /** No ready message is older than this Unix time. Removing the oldest one does not update it. */
  minReadySinceMs = Infinity;
  failedCount = 0;
  /** The versions at which a message last failed and was last dropped; 0 for never. */
  lastFailureVersion = 0;
  lastDropVersion = 0;

  constructor(id: string) {
    this.id = id;
  }
}

export function parseQueueKeys({ id }: QueueSummary): QueueKeys {
  const marker = new Uint8Array(id.length);
  for (let at = 0; at < id.length; at++) marker[at] = id.charCodeAt(at);
  return QueueKeys.parse(marker);
}

/**
 * Running totals over the entries of the queue database. They follow from the entries alone, so they cost no
 * writes, and are right after a snapshot is loaded or a database's queues are dropped.
 */
export class QueueUsage {
  /** The quota usage of all entries of the queue database, plus the headroom reserved for them to grow. */
  reservedBytes = 0;
  readonly statisticsBytes: Record<StatisticsKind, number> = { activity: 0, totals: 0 };
  /** The number of failed messages in all queues. */
  failedCount = 0;
  pausedCount = 0;
  blockedGroupCount = 0;
  /**
   * The queues that have entries, by id. The queue in `#current` is added or removed only by `#saveCurrent`.
   */
  readonly #queues = new Map<string, QueueSummary>();
  /**
   * A cache of the queue that was used last. A command writes many keys of one queue, and parsing each key
   * would slow the command down.
   */
  #current: { readonly keys: QueueKeys; readonly queue: QueueSummary } | undefined;

  /**
   * Updates the totals for one entry of the queue database.
   *
   * @param sign 1 for an entry that is added, and -1 for one that is removed
   */
  count({ key, value }: KeyValue, version: number, hasExpiry: boolean, sign: 1 | -1): void {
    const { keys, queue } = this.#select(key);
    const bytes = computeEntryBytes(key.length + value.length, hasExpiry);
    const part = keys.parsePart(key);
    let headroomBytes = 0;
    if (part === "activity" || part === "totals") {
      if (part === "activity") headroomBytes = Math.max(0, ACTIVITY_BYTES - value.length);
      this.statisticsBytes[part] += sign * (bytes + headroomBytes);
    } else {
      const isMessage = part === "ready" || part === "delayed" || part === "claimed" || part === "failed";
      if (isMessage) headroomBytes = measureHeadroom(value, hasExpiry);
      // A subqueue gets a turn when its next message can start, which cannot be rejected either. The turn's
      // space is therefore set aside for as long as the subqueue exists.
      else if (part === "subqueue") {
        headroomBytes = computeEntryBytes(keys.marker.length + METADATA_BYTES, false);
      } else if (part === "ordinaryTurn" || part === "suspectTurn") headroomBytes = -bytes;
      queue.bytes += sign * bytes;
    }
    this.reservedBytes += sign * (bytes + headroomBytes);
    queue.entryCount += sign;
    if (part === "claimed") queue.claimedCount += sign;
    else if (part === "settings" || part === "subqueue" || part === "subqueues" || part === "deduplication") {
      queue.controlCount += sign;
    }

    // The counters below are only for monitoring, and do not affect space limits.
    if (part === "ready") {
      queue.readyCount += sign;
      if (queue.readyCount === 0) queue.minReadySinceMs = Infinity;
      if (sign === 1) queue.minReadySinceMs = Math.min(queue.minReadySinceMs, QueueKeys.parseOrder(key));
    } else if (part === "failed") {
      this.failedCount += sign;
      queue.failedCount += sign;
      queue.lastFailureVersion = Math.max(queue.lastFailureVersion, version);
    } else if (part === "totals") {
      queue.lastDropVersion = sign === 1 ? version : 0;
    } else if (part === "subqueues") {
      this.blockedGroupCount += sign * SUBQUEUE_TOTALS.read(new ByteReader(value)).blockedGroups;
    } else if (part === "settings" && STORED_SETTINGS.read(new ByteReader(value)).isPaused) {
      this.pausedCount += sign;
      queue.isPaused = sign === 1;
    }
  }

  summarize({ marker }: QueueKeys): Readonly<QueueSummary> {
    return this.#select(marker).queue;
  }

  measure(keys: QueueKeys): number {
    return this.summarize(keys).bytes;
  }

  listQueues(): Iterable<QueueSummary> {
    this.#saveCurrent();
    return this.#queues.values();
  }

  /** The largest queue is also the one that is closest to its limit. */
  findLargest(): QueueSummary | undefined {
    let largest: QueueSummary | undefined;
    for (const queue of this.listQueues()) if (queue.bytes > (largest?.bytes ?? 0)) largest = queue;
    return largest;
  }

  #select(key: Uint8Array): { readonly keys: QueueKeys; readonly queue: QueueSummary } {
    if (this.#current?.keys.contains(key)) return this.#current;
    this.#saveCurrent();
    const keys = QueueKeys.parse(key.slice());
    const id = String.fromCharCode(...keys.marker);
    this.#current = { keys, queue: this.#queues.get(id) ?? new QueueSummary(id) };
    return this.#current;
  }

  #saveCurrent(): void {
    if (this.#current === undefined) return;
    const { queue } = this.#current;
    if (queue.entryCount === 0) this.#queues.delete(queue.id);
    else this.#queues.set(queue.id, queue);
  }
}

/** How much of the `MESSAGE_HEADROOM_BYTES` set aside for a stored message is still unused. */
function measureHeadroom(value: Uint8Array, hasExpiry: boolean): number {
  return Math.max(0, DELIVERIES_BYTES - measureDeliveries(value)) + (hasExpiry ? 0 : EXPIRY_OVERHEAD_BYTES);
}

function measureDeliveries(value: Uint8Array): number {
  // Fast path: for a message that has never failed, each field is a single zero byte, so nothing needs
  // decoding.
  let zeroCount = 0;
  while (zeroCount < DELIVERIES.minBytes && value[zeroCount] === 0) zeroCount++;
  if (zeroCount === DELIVERIES.minBytes) return zeroCount;
  const reader = new ByteReader(value);
  DELIVERIES.read(reader);
  return reader.offset;
}
