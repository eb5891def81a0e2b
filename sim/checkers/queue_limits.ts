/**
 * A model of the pauses and limits of one queue and its tenants, for `QueueChecker`.
 *
 * @module
 */
import { DEFAULT_SETTINGS, type SettingChange, type Settings } from "../../packraft/mod.ts";

/** The store may count a start for a little longer than its window, but never this many times as long. */
const WINDOW_MARGIN = 1.25;

/** The queue, or one of its tenants. Times are in elapsed time. */
class Scope {
  readonly settings = { ...DEFAULT_SETTINGS };
  pausedUntilMs = 0;
  readonly startsMs: number[] = [];
  /** How many of `startsMs` are from before the rate limit got its window, and so need not count. */
  oldStartCount = 0;
  /** The starts of the jobs that were returned to run alone. These need not count either. */
  readonly returnedMs: number[] = [];
}

export class LimitsModel {
  elapsedMs = 0;
  /** By tenant. The empty name is the whole queue, since the jobs without a tenant have no limits. */
  readonly #scopes = new Map<string, Scope>();

  /** A copy of the queue's settings. */
  get settings(): Settings {
    return { ...this.#open("").settings };
  }

  get groupConcurrency(): number {
    return this.#open("").settings.groupConcurrency || 1;
  }

  findMaxJobs(tenant: string): number {
    if (tenant === "") return Infinity;
    return this.#open(tenant).settings.tenantMaxJobs || this.#open("").settings.tenantMaxJobs || Infinity;
  }

  configure(tenant: string, changes: readonly SettingChange[]): void {
    const scope = this.#open(tenant);
    const before = [...this.#scopes.keys()].map((name) => [name, this.#findLimits(name).windowMs] as const);
    for (const { name, value } of changes) {
      if (name === "pauseMs") scope.pausedUntilMs = Math.max(scope.pausedUntilMs, this.elapsedMs + value);
      else if (name === "isPaused") scope.pausedUntilMs = value && Infinity;
      else scope.settings[name] = value;
    }
    for (const [name, windowMs] of before) {
      const each = this.#open(name);
      if (this.#findLimits(name).windowMs !== windowMs) each.oldStartCount = each.startsMs.length;
    }
  }

  /** Counts a start against the queue or a tenant. Returns the limit that this breaks, if any. */
  start(tenant: string, claimedCount: number): string | undefined {
    const { concurrency, max, windowMs } = this.#findLimits(tenant);
    const { startsMs, pausedUntilMs } = this.#open(tenant);
    startsMs.push(this.elapsedMs);
    if (pausedUntilMs > this.elapsedMs) return "is paused";
    if (claimedCount > concurrency) return `allows only ${concurrency} at a time`;
    if (this.#countBinding(tenant, windowMs) > max) return `allows only ${max} in ${windowMs} ms`;
  }

  /** Records that a job that started at `startMs` was returned without running. */
  takeBack(tenant: string, startMs: number): void {
    this.#open(tenant).returnedMs.push(startMs);
  }

  /**
   * Whether the queue or a tenant lets one more job start: "maybe" if that depends on starts that the store
   * is free to count or to forget.
   *
   * @param queue settings to assume for the queue instead of its own
   */
  allows(tenant: string, claimedCount: number, queue?: Settings): "yes" | "maybe" | "no" {
    const { concurrency, max, windowMs } = this.#findLimits(tenant, queue);
    const { startsMs, pausedUntilMs } = this.#open(tenant);
    if (pausedUntilMs > this.elapsedMs || claimedCount >= concurrency) return "no";
    if (this.#countBinding(tenant, windowMs) >= max) return "no";
    return this.#countRecent(startsMs, windowMs * WINDOW_MARGIN) < max ? "yes" : "maybe";
  }

  /** How many starts the store must count. */
  #countBinding(tenant: string, windowMs: number): number {
    const { startsMs, oldStartCount, returnedMs } = this.#open(tenant);
    const returnedCount = returnedMs.filter((atMs) => atMs > this.elapsedMs - windowMs).length;
    return this.#countRecent(startsMs.slice(oldStartCount), windowMs) - returnedCount;
  }

  #countRecent(startsMs: readonly number[], windowMs: number): number {
    return startsMs.length - 1 - startsMs.findLastIndex((atMs) => atMs <= this.elapsedMs - windowMs);
  }

  #findLimits(
    tenant: string,
    queue: Settings = this.#open("").settings,
  ): { concurrency: number; max: number; windowMs: number } {
    const own = this.#open(tenant).settings;
    const rate = own.tenantRateMax > 0 ? own : queue;
    const [concurrency, max, windowMs] = tenant === ""
      ? [queue.concurrency, queue.rateMax, queue.rateWindowMs]
      : [own.tenantConcurrency || queue.tenantConcurrency, rate.tenantRateMax, rate.tenantRateWindowMs];
    return { concurrency: concurrency || Infinity, max: max || Infinity, windowMs };
  }

  #open(tenant: string): Scope {
    return this.#scopes.get(tenant) ?? this.#scopes.set(tenant, new Scope()).get(tenant)!;
  }
}
