/**
 * The part of `queues.ts` that checks tenants' limits, timeouts and purges. Its workers are never killed, and
 * their claims outlast any fault of the nodes. So no job may be repeated, overlap another of its group or
 * exceed a limit, which a lapsed claim would excuse.
 *
 * @module
 */
import type { Client, Job, Queue } from "../../../src/client/public.ts";
import { eventually, sleep } from "../../support/waiting.ts";

const JOBS = 2_000;
const BURST_SIZE = 20;
const TENANTS = 5;
const GROUPS_PER_TENANT = 4;
const LIMITS = { concurrency: 8, tenantConcurrency: 2 };
const HANDLER_TIMEOUT_MS = 300;
/** The first attempt of every this many jobs ignores its timeout. */
const OVERRUN_INTERVAL = 47;
const THROTTLED = { tenant: "throttled", jobs: 100, rateLimit: { max: 5, windowMs: 1_000 } };
/** More jobs than two entries delete. */
const PURGED = { tenant: "purged", jobs: 600, rounds: 5 };
/** The message of a job that follows a purge of its group. */
const AFTER_PURGE = -1;

/** Each message is its job's position in its group. */
export class TenantJobs {
  readonly violations: string[] = [];
  readonly counts = { "timed out": 0, purged: 0 };
  readonly #queue: Queue<number>;
  readonly #timeoutMs: number;
  readonly #running = new Set<Job<number>>();
  /** By "tenant/group". */
  readonly #completedCounts = new Map<string, number>();
  readonly #groupsAfterPurge = new Set<string | undefined>();
  readonly #startMs = performance.now();
  #throttledStarts = 0;
  #firstAttempts = 0;

  /** @param timeoutMs how long any outage may last */
  constructor(client: Client, timeoutMs: number) {
    this.#queue = client.queue("tenants");
    this.#timeoutMs = timeoutMs;
  }

  /** Enqueues jobs for `durationMs`, and runs them all with a worker on each of the clients. */
  async run(workerClients: readonly Client[], durationMs: number): Promise<void> {
    const queue = this.#queue;
    await queue.configure(LIMITS);
    await queue.tenant(THROTTLED.tenant).configure({ rateLimit: THROTTLED.rateLimit });
    const stop = new AbortController();
    const workers = workerClients.map((client) =>
      client.queue<number>(queue.name).listen((_, job) => this.#handle(job), {
        concurrency: 2 * LIMITS.concurrency,
        timeoutMs: HANDLER_TIMEOUT_MS,
        claimTtlMs: this.#timeoutMs,
        signal: stop.signal,
        onError() {},
      })
    );
    try {
      await Promise.all([this.#produce(durationMs), this.#purgeRepeatedly(durationMs)]);
      await eventually("the tenants' jobs to end", this.#timeoutMs, async () => {
        const { ready, delayed, claimed, failed } = await queue.stats();
        return ready + delayed + claimed + failed === 0 || this.violations.length > 0;
      });
    } finally {
      stop.abort();
      await Promise.all(workers);
    }
    const completed = this.#completedCounts.entries().filter(([name]) => !name.startsWith(PURGED.tenant))
      .reduce((sum, [, count]) => sum + count, 0);
    this.#check(completed === JOBS + THROTTLED.jobs, `${completed} of the tenants' jobs were completed`);
  }

  async #produce(durationMs: number): Promise<void> {
    const enqueues: Promise<unknown>[] = [];
    const enqueue = (position: number, tenant: string, group: number) =>
      enqueues.push(this.#queue.enqueue(position, { tenant, group: `${group}` }));
    for (let group = 0; group < THROTTLED.jobs; group++) enqueue(0, THROTTLED.tenant, group);
    const groupCount = TENANTS * GROUPS_PER_TENANT;
    for (let number = 0; number < JOBS; number++) {
      if (number % BURST_SIZE === 0) await sleep(durationMs * BURST_SIZE / JOBS);
      enqueue(
        Math.floor(number / groupCount),
        `tenant-${number % TENANTS}`,
        Math.floor(number % groupCount / TENANTS),
      );
    }
    await Promise.all(enqueues);
  }

  /** Purges a group that is running. A job that started after the purge would leave a gap, or be one too many. */
  async #purgeRepeatedly(durationMs: number): Promise<void> {
    const { tenant, jobs, rounds } = PURGED;
    const queue = this.#queue;
    for (let round = 0; round < rounds; round++) {
      const group = `${round}`;
      const countCompleted = () => this.#completedCounts.get(`${tenant}/${group}`) ?? 0;
      await sleep(durationMs / rounds / 2);
      await Promise.all(
        Array.from({ length: jobs }, (_, position) => queue.enqueue(position, { tenant, group })),
      );
      await eventually("a job to precede the purge", this.#timeoutMs, () => countCompleted() > 0);
      const count = await queue.tenant(tenant).purge(round % 2 === 0 ? {} : { group });
      this.counts.purged += count;
      const { id } = await queue.enqueue(AFTER_PURGE, { tenant, group });
      await eventually(
        "a job to follow the purge",
        this.#timeoutMs,
        async () => await queue.get(id) === undefined,
      );
      this.#check(this.#groupsAfterPurge.has(group), `purge ${round} deleted a later job`);
      // The job that was claimed at that moment can be both.
      const total = count + countCompleted();
      this.#check(
        total === jobs || total === jobs + 1,
        `${total} of ${jobs} jobs ran or were purged in round ${round}`,
      );
    }
  }

  async #handle(job: Job<number>): Promise<void> {
    const { tenant, group, message, attempt, signal } = job;
    if (message === AFTER_PURGE) return void this.#groupsAfterPurge.add(group);
    const name = `${tenant}/${group}`;
    const expected = this.#completedCounts.get(name) ?? 0;
    this.#check(message === expected, `job ${message} of ${name} started in the place of job ${expected}`);
    // A purged job no longer counts towards any limit, although its handler may still run.
    if (tenant !== PURGED.tenant) this.#checkLimits(job);
    const overruns = attempt === 1 && ++this.#firstAttempts % OVERRUN_INTERVAL === 0;
    await sleep(overruns ? 2 * HANDLER_TIMEOUT_MS : 5);
    this.#running.delete(job);
    if (signal.aborted) this.counts["timed out"]++;
    else this.#completedCounts.set(name, message + 1);
  }

  #checkLimits(job: Job<number>): void {
    const running = [...this.#running.add(job)];
    const ofTenant = running.filter(({ tenant }) => tenant === job.tenant);
    const ofGroup = ofTenant.filter(({ group }) => group === job.group);
    this.#check(running.length <= LIMITS.concurrency, `${running.length} jobs ran together`);
    this.#check(
      ofTenant.length <= LIMITS.tenantConcurrency,
      `${ofTenant.length} jobs of ${job.tenant} ran together`,
    );
    this.#check(ofGroup.length === 1, `two handlers of ${job.tenant}/${job.group} overlapped`);
    if (job.tenant !== THROTTLED.tenant) return;
    // A fault can bunch handlers up by delaying some, so this counts from the start of the run.
    const { max, windowMs } = THROTTLED.rateLimit;
    const allowed = max * Math.ceil((performance.now() - this.#startMs) / windowMs);
    this.#check(
      ++this.#throttledStarts <= allowed,
      `${this.#throttledStarts} throttled jobs started, of ${allowed} allowed`,
    );
  }

  #check(isMet: boolean, violation: string): void {
    if (!isMet) this.violations.push(violation);
  }
}
