/**
 * How much of the storage quota the queues may use.
 *
 * If a backlog could fill the store, a handler that saves a result would always fail, and nothing would free any space.
 * If one queue could take all that is meant for queues, its outage would stop the others. One rule prevents both:
 *
 * **An eighth of what ordinary data leaves is reserved for ordinary writes. Of the rest, a queue may use two thirds of
 * what the other queues leave.**
 *
 * With a quota of 96 MB and no other data, 12 MB are reserved. A stuck queue stops at 56 of the remaining 84 MB, and a
 * second at 19 of the 28 MB that are then left. Network switches share their buffers like this (dynamic thresholds).
 *
 * The constants below determine the replicated state, so changing one requires a feature level.
 *
 * @module
 */
import { ByteReader, DELIVERIES } from "../../packraft/mod.ts";
import { QueueKeys } from "../encodings/mod.ts";
import { computeEntryBytes, EXPIRY_OVERHEAD_BYTES } from "./quota.ts";

const RESERVE_FRACTION = 1 / 8;
const QUEUE_FRACTION = 2 / 3;
/** Statistics outlive the messages, so a queue per request would fill the store with them. This is for each kind. */
const STATISTICS_QUOTA_FRACTION = 1 / 32;
/** The size to which a queue's activity grows in an hour, with up to 127 jobs a minute. */
const ACTIVITY_BYTES = 128;

/** How much of an error is kept even if its queue is full. */
export const SHORT_ERROR_BYTES = 40;
/** The size of a `Deliveries` with all its lapses and a short error. */
const DELIVERIES_BYTES = 40 + SHORT_ERROR_BYTES;
/**
 * A claim or a failure cannot be rejected, but makes a message larger: the smallest ones double. The space for that, its
 * headroom, is set aside when the message is accepted.
 */
export const MESSAGE_HEADROOM_BYTES = EXPIRY_OVERHEAD_BYTES + DELIVERIES_BYTES;

export type StatisticsKind = "activity" | "totals";

interface QueueSize {
  readonly keys: QueueKeys;
  /** Its key in the map of sizes. */
  readonly name: string;
  bytes: number;
}

/**
 * Running totals over the entries of the queue database. They follow from the entries alone, so they cost no writes, and
 * are right after a snapshot is loaded or a database's queues are dropped.
 */
export class QueueUsage {
  /** All entries, with their headroom. */
  reservedBytes = 0;
  readonly statisticsBytes: Record<StatisticsKind, number> = { activity: 0, totals: 0 };
  /** The size of each queue, without statistics and headroom. It may be out of date for `#current`. */
  readonly #sizes = new Map<string, number>();
  /** The queue that was used last. A command writes many keys of one queue, and parsing each would slow it down. */
  #current: QueueSize | undefined;

  /** @param sign 1 for an entry that is added, and -1 for one that is removed */
  count({ key, value }: { key: Uint8Array; value: Uint8Array }, hasExpiry: boolean, sign: 1 | -1): void {
    const queue = this.#select(key);
    const bytes = computeEntryBytes(key.length + value.length, hasExpiry);
    const part = queue.keys.parsePart(key);
    let headroomBytes = 0;
    if (part === "activity" || part === "totals") {
      if (part === "activity") headroomBytes = Math.max(0, ACTIVITY_BYTES - value.length);
      this.statisticsBytes[part] += sign * (bytes + headroomBytes);
    } else {
      const isMessage = part === "ready" || part === "delayed" || part === "claimed" || part === "failed";
      if (isMessage) headroomBytes = measureHeadroom(value, hasExpiry);
      queue.bytes += sign * bytes;
    }
    this.reservedBytes += sign * (bytes + headroomBytes);
  }

  measure({ marker }: QueueKeys): number {
    return this.#select(marker).bytes;
  }

  /** The largest queue is also the one that is closest to its limit. */
  findLargest(): QueueKeys | undefined {
    this.#saveCurrent();
    let largest = { name: "", bytes: 0 };
    this.#sizes.forEach((bytes, name) => {
      if (bytes > largest.bytes) largest = { name, bytes };
    });
    if (largest.bytes === 0) return undefined;
    return QueueKeys.parse(Uint8Array.from(largest.name, (character) => character.charCodeAt(0)));
  }

  #select(key: Uint8Array): QueueSize {
    if (this.#current?.keys.contains(key)) return this.#current;
    this.#saveCurrent();
    const keys = QueueKeys.parse(key.slice());
    const name = String.fromCharCode(...keys.marker);
    this.#current = { keys, name, bytes: this.#sizes.get(name) ?? 0 };
    return this.#current;
  }

  #saveCurrent(): void {
    if (this.#current === undefined) return;
    const { name, bytes } = this.#current;
    if (bytes === 0) this.#sizes.delete(name);
    else this.#sizes.set(name, bytes);
  }
}

/** The part of a message's headroom that it has not used yet. */
function measureHeadroom(value: Uint8Array, hasExpiry: boolean): number {
  return Math.max(0, DELIVERIES_BYTES - measureDeliveries(value)) + (hasExpiry ? 0 : EXPIRY_OVERHEAD_BYTES);
}

function measureDeliveries(value: Uint8Array): number {
  // Most messages never fail, so every field is a zero byte and need not be decoded.
  let zeroCount = 0;
  while (zeroCount < DELIVERIES.minBytes && value[zeroCount] === 0) zeroCount++;
  if (zeroCount === DELIVERIES.minBytes) return zeroCount;
  const reader = new ByteReader(value);
  DELIVERIES.read(reader);
  return reader.offset;
}

/** Applies the rule to the store as it is now. */
export class QueueSpace {
  readonly usage: QueueUsage;
  /** What all queues together could still take. It is negative if ordinary data has grown since they filled up. */
  readonly freeBytes: number;
  readonly #quotaBytes: number;

  /** @param ordinaryBytes the quota usage of everything but the entries of the queue database */
  constructor(quotaBytes: number, ordinaryBytes: number, usage = new QueueUsage()) {
    this.usage = usage;
    this.#quotaBytes = quotaBytes;
    this.freeBytes = (1 - RESERVE_FRACTION) * (quotaBytes - ordinaryBytes) - usage.reservedBytes;
  }

  /**
   * The size that a queue may have.
   *
   * @param takenBytes what the same command takes besides: headroom, and messages of other queues
   */
  computeLimitBytes(keys: QueueKeys, takenBytes = 0): number {
    const availableBytes = this.usage.measure(keys) + this.freeBytes - takenBytes;
    return Math.max(0, Math.floor(QUEUE_FRACTION * availableBytes));
  }

  canGrow(keys: QueueKeys, growthBytes: number, takenBytes = 0): boolean {
    return this.usage.measure(keys) + growthBytes <= this.computeLimitBytes(keys, takenBytes);
  }

  /** Whether one more queue may keep statistics of this kind. */
  canAddStatistics(kind: StatisticsKind): boolean {
    return this.usage.statisticsBytes[kind] < STATISTICS_QUOTA_FRACTION * this.#quotaBytes;
  }
}
