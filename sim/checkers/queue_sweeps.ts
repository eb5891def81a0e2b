/**
 * A model of the work that a queue does over many entries, for `QueueChecker`: freeing the jobs of a purge, and
 * bringing new settings to every group and tenant. It says which jobs that work may hold up, and for how long.
 *
 * @module
 */
import { LEVEL, type Purge, QUEUE_DATABASE, type QueueResult, type Settings } from "../../packraft/mod.ts";
import type { Store } from "../../src/kv/mod.ts";
import { CHECKED_KEYS, isInScope, type Job, type JobsModel } from "./queue_jobs.ts";

/** A purge frees all its jobs in its own entry if its scope has at most this many, purged or not. */
const SMALL_SCOPE_JOBS = 200;
/** A change of settings visits at least this many groups and tenants in its own entry. */
const VISITS_PER_CHANGE = 64;
/** All work ends within this many advances of the clock. That is ten times what a flood takes. */
const MAX_TICKS = 50;

export class SweepsModel {
  readonly counts = { slicedPurges: 0, overtakingPurges: 0, overlappingChanges: 0 };
  readonly #jobs: JobsModel;
  /** The purged jobs that still use space, each with its purge. */
  #unfreed = new Map<Job, Purge>();
  /** Those of them that there were before the current step. */
  #unfreedBefore: readonly Job[] = [];
  /** The settings that have been replaced, but that some groups and tenants may still follow. */
  #outdated: { readonly settings: Settings; visitCount: number }[] = [];
  /** All groups, priorities and tenants that a change may have to visit. */
  readonly #names = new Set([""]);
  #elapsedMs = 0;
  /** How often the clock has advanced since the last command that added work. */
  #tickCount = 0;

  constructor(jobs: JobsModel) {
    this.#jobs = jobs;
  }

  get outdatedSettings(): Settings[] {
    return this.#outdated.map(({ settings }) => settings);
  }

  /** Starts a step. */
  observe(store: Store): void {
    this.#unfreedBefore = this.unfreed;
    for (const job of this.#unfreedBefore) if (!isStored(store, job)) this.#unfreed.delete(job);
    if (this.#outdated.length > 0 && !isRefreshing(store)) this.#outdated = [];
    if (store.time.elapsedMs > this.#elapsedMs) this.#tickCount++;
    this.#elapsedMs = store.time.elapsedMs;
  }

  /** Ends a step. */
  verify(store: Store): void {
    if (this.#tickCount !== MAX_TICKS || (this.#unfreed.size === 0 && !isRefreshing(store))) return;
    this.#jobs.fail("queue-sweeps", "left a purge or a change of settings unfinished for too long");
  }

  /** The purged jobs that still use space. */
  get unfreed(): Job[] {
    return [...this.#unfreed.keys()];
  }

  isUnfreed(job: Job): boolean {
    return this.#unfreed.has(job);
  }

  /** Whether a purged job that has held this one back is yet to be freed, which is what releases it. */
  mayStartLate({ tenant, group }: Job): boolean {
    return this.#unfreed.entries().some(([holder, purge]) => {
      if (holder.tenant !== tenant || holder.now.state === "ready" || purge.group.length > 0) return false;
      const hasUsedTenantLimit = holder.now.state === "claimed" && tenant !== "" && purge.tenant.length === 0;
      return hasUsedTenantLimit || (group !== "" && holder.group === group);
    });
  }

  /** Checks that a purge works on its own jobs, and reports only on those. */
  purge(command: Purge, { remaining }: QueueResult, purged: readonly Job[], store: Store): void {
    const jobs = this.#jobs;
    for (const job of purged) if (isStored(store, job)) this.#unfreed.set(job, command);
    this.#tickCount = 0;
    if (remaining > 0) this.counts.slicedPurges++;
    if (jobs.featureLevel < LEVEL.fairSweeps) return;
    const count = (list: Iterable<Job>) => [...list].filter((job) => isInScope(job, command)).length;
    const ownCount =
      [...this.#unfreed.values()].filter(({ tenant, group }) =>
        tenant.toHex() === command.tenant.toHex() && group.toHex() === command.group.toHex()
      ).length;
    if (ownCount > 0 && count([...jobs.all, ...purged, ...this.#unfreedBefore]) <= SMALL_SCOPE_JOBS) {
      jobs.fail("queue-sweeps", `left the ${ownCount} jobs of a small purge waiting behind another purge`);
    }
    // A purge also frees the jobs of other purges that are in its scope.
    if (remaining < ownCount || remaining > count(this.#unfreed.keys())) {
      jobs.fail(
        "queue-sweeps",
        `reported that a purge has ${remaining} jobs left to free, but it has ${ownCount}`,
      );
    }
    if (remaining === 0 && this.#unfreed.size > 0) this.counts.overtakingPurges++;
  }

  /** Notes a tenant, and the group or priority of one of its jobs. */
  addNames(tenant: string, job?: Job): void {
    this.#names.add(tenant);
    if (job) this.#names.add(JSON.stringify([tenant, job.group || job.priority]));
  }

  /** Follows a change of the queue's settings. Later changes must not keep an earlier one from anyone. */
  configure(old: Settings, settings: Settings, store: Store): void {
    const describe = (each: Settings) =>
      `${each.groupConcurrency || 1} ${Object.entries(each).filter(([name]) => name.startsWith("tenant"))}`;
    if (describe(old) === describe(settings) || !isRefreshing(store)) return;
    this.#tickCount = 0;
    if (this.#outdated.length > 0) this.counts.overlappingChanges++;
    this.#outdated.push({ settings: old, visitCount: 0 });
    if (this.#jobs.featureLevel < LEVEL.fairSweeps) return;
    for (const each of this.#outdated) each.visitCount += VISITS_PER_CHANGE;
    this.#outdated = this.#outdated.filter(({ visitCount }) => visitCount <= this.#names.size);
  }
}

function isStored(store: Store, { id }: Job): boolean {
  return store.machine.view(QUEUE_DATABASE, CHECKED_KEYS.index(id)) !== undefined;
}

function isRefreshing(store: Store): boolean {
  return store.machine.view(QUEUE_DATABASE, CHECKED_KEYS.single("refresh")) !== undefined;
}
