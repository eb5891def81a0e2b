/**
 * How much of the storage quota the queues may use.
 *
 * If a backlog could fill the store, a handler that saves a result would always fail, and nothing would free
 * any space. If one queue could take all that is meant for queues, its outage would stop the others. One rule
 * prevents both:
 *
 * **An eighth of what ordinary data leaves is reserved for ordinary writes. Of the rest, a queue may use two
 * thirds of what the other queues leave.**
 *
 * With a quota of 96 MB and no other data, 12 MB are reserved. A stuck queue stops at 56 of the remaining 84
 * MB, and a second at 19 of the 28 MB that are then left. Network switches share their buffers like this
 * (dynamic thresholds).
 *
 * The constants below determine the replicated state, so changing one requires a feature level.
 *
 * @module
 */
import { QUEUE_DATABASE } from "../../../packraft/mod.ts";
import type { QueueKeys, Sliced } from "../../encodings/mod.ts";
import type { Database, Databases } from "../engine/databases.ts";
import type { StoreTime } from "../expiry/leases.ts";
import type { Histories } from "../history/histories.ts";
import { DATABASE_OVERHEAD_BYTES, encodeQueueFullResult } from "../quota.ts";
import type { StatisticsKind } from "./usage/totals.ts";
import { QueueUsage } from "./usage/usage.ts";
import { defined } from "./invariants.ts";

const RESERVE_FRACTION = 1 / 8;
const QUEUE_FRACTION = 2 / 3;
/**
 * The fraction of the storage quota that each kind of queue statistics may use. Statistics outlive the jobs,
 * so an application that creates a queue per request would otherwise fill the store with them.
 */
const STATISTICS_QUOTA_FRACTION = 1 / 32;
/**
 * The fraction of the storage quota that settings may use even in a full store. A busy queue or tenant is
 * empty between two jobs, and then looks like a new one, but its operator must be able to pause it.
 */
const SETTINGS_QUOTA_FRACTION = 1 / 32;

/** The part of the store's state that queues use. */
export interface State {
  readonly databases: Databases;
  readonly histories: Histories;
  readonly now: StoreTime;
  readonly loggedTime: Pick<StoreTime, "timeMs" | "elapsedMs">;
  readonly latestTimeMs: number;
  readonly featureLevel: number;
  readonly usedBytes: number;
  readonly quotaBytes: number;
  /** Returns a rejection if the store cannot grow by this much. */
  checkQuota(growthBytes: number): Uint8Array | undefined;
  /** Handles up to `limit` expired keys of a database. */
  removeExpired(database: Database, limit: number): Sliced<number>;
}

/** Returns the queue database, and creates it if there is none. */
export function openQueues({ databases }: State): Database {
  return defined(databases.open(QUEUE_DATABASE), "the limit on databases spares the built-in ones");
}

export function measureSpace({ databases, usedBytes, quotaBytes }: State): QueueSpace {
  const ordinaryBytes = usedBytes - databases.queueBytes + DATABASE_OVERHEAD_BYTES;
  return new QueueSpace(quotaBytes, ordinaryBytes, databases.get(QUEUE_DATABASE)?.entries.queueUsage);
}

/** Computes how much of the storage quota each queue may use, given the store's current usage. */
export class QueueSpace {
  readonly usage: QueueUsage;
  /**
   * How many more bytes all queues together could use. It is negative if ordinary data has grown since the
   * queues filled up.
   */
  readonly freeBytes: number;
  readonly #quotaBytes: number;

  /** @param ordinaryBytes the quota usage of everything but the entries of the queue database */
  constructor(quotaBytes: number, ordinaryBytes: number, usage = new QueueUsage()) {
    this.usage = usage;
    this.#quotaBytes = quotaBytes;
    this.freeBytes = (1 - RESERVE_FRACTION) * (quotaBytes - ordinaryBytes) - usage.reservedBytes;
  }

  /**
   * The maximum size in bytes that a queue may have now.
   *
   * @param takenBytes the space that the same command needs otherwise: headroom, and jobs of other queues
   */
  computeLimitBytes(keys: QueueKeys, takenBytes = 0): number {
    const availableBytes = this.usage.measure(keys) + this.freeBytes - takenBytes;
    return Math.max(0, Math.floor(QUEUE_FRACTION * availableBytes));
  }

  canGrow(keys: QueueKeys, growthBytes: number, takenBytes = 0): boolean {
    return this.usage.measure(keys) + growthBytes <= this.computeLimitBytes(keys, takenBytes);
  }

  /** Returns a "queue full" result if the queue cannot grow by this much. */
  checkGrowth(keys: QueueKeys, growthBytes: number, takenBytes = 0): Uint8Array | undefined {
    if (this.canGrow(keys, growthBytes, takenBytes)) return undefined;
    const limitBytes = this.computeLimitBytes(keys, takenBytes);
    return encodeQueueFullResult(this.usage.measure(keys), growthBytes, limitBytes, keys);
  }

  /** Whether settings may grow by this much, however full the store or the queue is. */
  canAddSettings(growthBytes: number): boolean {
    return this.usage.settingsBytes + growthBytes <= SETTINGS_QUOTA_FRACTION * this.#quotaBytes;
  }

  /** Whether one more queue may keep statistics of this kind. */
  canAddStatistics(kind: StatisticsKind): boolean {
    return this.usage.statisticsBytes[kind] < STATISTICS_QUOTA_FRACTION * this.#quotaBytes;
  }
}
