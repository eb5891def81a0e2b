/**
 * The totals that a node keeps of each queue and of all, so that it need not read their keys.
 *
 * @module
 */
import { type JobLocation, QueueKeys } from "../../../encodings/mod.ts";

/** How many tenants are held back in each way. */
export class TenantHolds {
  pausedTenants = 0;
  throttledTenants = 0;
  fullTenants = 0;
}

export type StatisticsKind = "activity" | "totals";
export type KeyCount = Extract<keyof QueueSummary, `${string}Count`>;

/**
 * What a node knows about a queue without reading it. The times and versions depend on when the node loaded
 * its snapshot, so they must not affect the replicated state.
 */
export class QueueSummary {
  /** The queue's marker key (its database and name), as a string with one character for each byte. */
  readonly id: string;
  entryCount = 0;
  /** The queue's quota usage, without its statistics and the headroom reserved for its jobs to grow. */
  bytes = 0;
  /** The numbers of keys of some kinds (see `key_kinds.ts`). While one is 0, no such key is looked up. */
  controlCount = 0;
  tenantCount = 0;
  purgeCount = 0;
  refreshCount = 0;
  timedPauseCount = 0;
  suspectTurnCount = 0;
  outcomeCount = 0;
  afterCount = 0;
  againCount = 0;
  offerCount = 0;
  precedenceCount = 0;
  isPaused = false;
  readonly holds = new TenantHolds();
  /** The sums of the "subqueues" keys of the queue and of its tenants. */
  waiting = 0;
  blockedGroups = 0;
  /** This includes purged jobs, unlike the next two counts. */
  claimedCount = 0;
  readyCount = 0;
  /** An estimate of when its backlog began, as a Unix time. Removing the oldest job does not update it. */
  minReadySinceMs = Infinity;
  /** Likewise, an estimate of the version of its oldest claim. */
  minClaimVersion = Infinity;
  failedCount = 0;
  /** The versions at which a job last failed and was last dropped; 0 for never. */
  lastFailureVersion = 0;
  lastDropVersion = 0;
  /**
   * Where the jobs are that a worker runs alone or has returned, each with the elapsed time at which that
   * ends at the latest. See `suspects.ts`.
   */
  isolated: readonly { readonly location: JobLocation; readonly untilMs: number }[] = [];

  constructor(id: string) {
    this.id = id;
  }
}

export function parseQueueKeys({ id }: QueueSummary): QueueKeys {
  const marker = new Uint8Array(id.length);
  for (let at = 0; at < id.length; at++) marker[at] = id.charCodeAt(at);
  return QueueKeys.parse(marker);
}

/** The totals of all queues. */
export class QueueTotals {
  /** The quota usage of all entries of the queue database, plus the headroom reserved for them to grow. */
  reservedBytes = 0;
  readonly statisticsBytes: Record<StatisticsKind, number> = { activity: 0, totals: 0 };
  /** The quota usage of the settings and timed pauses of all queues and tenants. */
  settingsBytes = 0;
  /** The numbers of "after", "waiter" and "ended" keys in all databases. */
  readonly waitCounts = { after: 0, waiter: 0, ended: 0 };
  /** The number of failed jobs in all queues. */
  failedCount = 0;
  pausedCount = 0;
  blockedGroupCount = 0;
  readonly holds = new TenantHolds();
}
