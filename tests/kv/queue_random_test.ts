/**
 * Random commands on one queue, with purges and changes of settings that stay unfinished for a while. After
 * each, all that the store reports must agree with a plain list of the jobs.
 */
import { assert, assertEquals } from "@std/assert";
import { LEVEL, SUSPECT_LAPSES } from "../../packraft/mod.ts";
import {
  decodeControls,
  encodeConfiguration,
  encodeTenantConfiguration,
  formatMessageId,
  QuotaExceededError,
} from "../../src/calls/mod.ts";
import { QUEUE_STATES, type QueueState } from "../../src/encodings/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { Random } from "../../sim/platform/random.ts";
import { type ClaimedJob, DirectQueue, textPayload } from "../support/kv/direct_queue.ts";
import { slowTest } from "../support/slow.ts";

const TENANTS = [undefined, "a", "b\0"];
const GROUPS = [undefined, "g", "h"];
const NEW_ACTIONS = ["debounce", "update", "configureTenant", "pause", "purge", "reload"];

interface Job {
  readonly id: string;
  readonly state: QueueState;
  readonly tenant: string | undefined;
  readonly group: string | undefined;
  readonly sequence: number;
  readonly isSuspect: boolean;
}

class Run {
  readonly store = new DirectQueue();
  readonly #random: Random;
  #jobs: Job[] = [];
  #held: ClaimedJob[] = [];

  /** Level 1 has no tenants, and none of `NEW_ACTIONS`. */
  featureLevel = 1;

  constructor(seed: number) {
    this.store.machine.getFeatureLevel = () => this.featureLevel;
    this.#random = new Random(seed, "commands");
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)] as T;
  }

  async #list(queue = this.store.queue, group?: string): Promise<Job[]> {
    const jobs: Job[] = [];
    for (const state of QUEUE_STATES) {
      for await (const { id, controls, deliveries } of queue.list(state, { group, streamedPageSize: 700 })) {
        const { tenant, group } = decodeControls(controls);
        const isSuspect = deliveries.lapsedClaims.length >= SUSPECT_LAPSES;
        jobs.push({
          id: formatMessageId(id),
          state,
          tenant,
          group,
          sequence: controls?.sequence ?? 0,
          isSuspect,
        });
      }
    }
    return jobs;
  }

  async step(): Promise<void> {
    const { store } = this;
    const { queue } = store;
    const isOld = this.featureLevel < LEVEL.tenants;
    const [tenant, group] = [isOld ? undefined : this.#pick(TENANTS), this.#pick(GROUPS)];
    const scope = tenant === undefined ? queue : queue.forTenant(tenant);
    const limit = () => this.#pick([null, null, 1, 3]);
    const rateLimit = () => this.#pick([null, null, { max: 4, windowMs: 50 }]);
    const someId = this.#pick(this.#jobs)?.id ?? "0".repeat(20);
    const options = () => ({
      tenant,
      group,
      priority: this.#pick([0, 0, 1]),
      delayMs: this.#pick([0, 0, 0, 30]),
      backoffScheduleMs: this.#pick([[], [20]]),
    });
    const actions: Record<string, () => Promise<unknown> | void> = {
      add: () => store.add("job", options()),
      addMany: () =>
        this.#jobs.length > 300 ? undefined : store.addEach(
          330,
          () => ["job", { ...options(), group: group && this.#pick([group, `${this.#random.below(200)}`]) }],
        ),
      debounce: () =>
        store.add("job", { ...options(), deduplication: { id: "d", until: "started", replace: true } }),
      deduplicate: () => store.add("job", { ...options(), deduplication: { id: "d", until: "finished" } }),
      update: () => queue.replace(someId, textPayload("changed")),
      retry: () => queue.changeOne("retry", someId),
      retryAll: () => scope.retryAll(),
      claim: () => this.#claim(),
      claimAgain: () => this.#claim(),
      settle: () =>
        this.#pick(this.#held)?.settle(
          this.#pick(["fail", "failPermanently", "release", "extend", "postpone"]),
          10,
        ),
      pass: () => store.pass(this.#pick([1, 10, 40])),
      configure: () =>
        queue.configure(encodeConfiguration({
          groupConcurrency: this.#pick([1, 1, 3]),
          ...!isOld && { tenantConcurrency: limit(), tenantRateLimit: rateLimit() },
        })),
      configureTenant: () =>
        tenant === undefined ? undefined : scope.configure(
          encodeTenantConfiguration({ concurrency: limit(), maxJobs: this.#pick([null, null, 400]) }),
        ),
      pause: () => this.#pick([() => scope.pause(25), () => scope.resume()])(),
      reload: () => {
        store.follower = new KeyValueMachine(7);
        store.follower.getFeatureLevel = store.machine.getFeatureLevel;
        store.follower.restore(Array.from(store.machine.snapshot(), (page) => page.slice()));
      },
    };
    const name = this.#pick(
      [...Object.keys(actions), "purge"].filter((name) => !isOld || !NEW_ACTIONS.includes(name)),
    );
    const firstNewId = formatMessageId({ version: store.index + 1, position: 0 });
    let survivors = this.#jobs;
    if (name === "purge") {
      const state = this.#pick([...QUEUE_STATES, "ready", "any"] as const);
      const isWhole = tenant === undefined && group === undefined;
      survivors = survivors.filter((job) =>
        !((state === "any" || job.state === state) && (isWhole || job.tenant === tenant) &&
          (group === undefined || job.group === group))
      );
      await store.purge(state, { tenant, group });
    } else {
      await Promise.resolve(actions[name]!()).catch((error) =>
        assert(error instanceof QuotaExceededError, error)
      );
    }
    this.#jobs = await this.#list();
    assertEquals(
      listIds(this.#jobs.filter(({ id }) => id < firstNewId)),
      listIds(survivors),
      `after ${name}`,
    );
    await this.#checkReports(tenant, group);
    if (store.follower !== undefined) assertEquals(store.follower.digest, store.machine.digest);
  }

  async #checkReports(tenant: string | undefined, group: string | undefined): Promise<void> {
    const { queue, hasSweep } = this.store;
    const scope = tenant === undefined ? queue : queue.forTenant(tenant);
    const count = (jobs: readonly Job[]) =>
      QUEUE_STATES.map((each) => jobs.filter(({ state }) => state === each).length);
    const toCounts = (report: Record<QueueState, number>) => QUEUE_STATES.map((state) => report[state]);
    const stats = await queue.stats();
    assertEquals(toCounts(stats), count(this.#jobs));
    const ofTenant = this.#jobs.filter((job) => job.tenant === tenant);
    if (tenant !== undefined) {
      assertEquals(toCounts((await scope.readTenant()).stats), count(ofTenant));
      assertEquals(listIds(await this.#list(scope)), listIds(ofTenant));
    }
    if (group !== undefined) {
      assertEquals(
        listIds(await this.#list(scope, group)),
        listIds(ofTenant.filter((job) => job.group === group)),
      );
    }
    if (hasSweep) return;
    const { groupConcurrency } = await queue.settings();
    const groups = [
      ...Map.groupBy(this.#jobs.filter(({ group }) => group), (job) => `${job.tenant}/${job.group}`).values(),
    ];
    const blocked = groups.filter((jobs) =>
      groupConcurrency === 1 && jobs.some(({ state }) => state === "failed")
    );
    const waiting = groups.map((jobs) => count(jobs)[0]! - countStartable(jobs, groupConcurrency));
    assertEquals([stats.blockedGroups, stats.waiting], [blocked.length, waiting.reduce((a, b) => a + b, 0)]);
  }

  async #claim(): Promise<void> {
    const { store } = this;
    const { queue } = store;
    const [limit, acceptsSuspect] = [this.#pick([1, 5]), this.#pick([true, false])];
    const { groupConcurrency, isPaused } = await queue.settings();
    const held = await queue.tenants();
    const canStart = (job: Job, jobs: readonly Job[], tenants: typeof held) => {
      const own = tenants.find(({ name }) => name === job.tenant);
      if (isPaused || job.state !== "ready" || own?.isPaused || own?.isAtLimit) return false;
      if (job.group === undefined) return true;
      const group = jobs.filter((other) => other.tenant === job.tenant && other.group === job.group);
      const isAhead = (other: Job) =>
        other.state === "ready" && other.sequence < job.sequence &&
        (groupConcurrency === 1 || !other.isSuspect);
      return countStartable(group, groupConcurrency) > 0 && !group.some(isAhead);
    };
    const claimed = await store.claim(limit, this.#pick([15, 10_000]), acceptsSuspect);
    this.#held = [...this.#held.slice(-5), ...claimed];
    if (limit === 1 && claimed[0] !== undefined) {
      const job = this.#jobs.find(({ id }) => id === formatMessageId(claimed[0]!.record.id));
      assert(job && canStart(job, this.#jobs, held), `started ${JSON.stringify(job)}`);
    }
    if (claimed.length > 0 || store.hasSweep || this.featureLevel < LEVEL.suspectBypass) return;
    // A limit that time has lifted takes effect with the expiry of its key.
    if (store.machine.nextDeadline !== undefined && store.machine.nextDeadline.elapsedMs <= store.timeMs) {
      return;
    }
    assertEquals(this.#jobs.find((job) => !job.isSuspect && canStart(job, this.#jobs, held)), undefined);
  }

  /** Removes all jobs and settings, after which nothing may remain. */
  async clear(): Promise<void> {
    const { store } = this;
    await store.purge("any");
    await store.queue.configure(
      encodeConfiguration({ groupConcurrency: null, tenantConcurrency: null, tenantRateLimit: null }),
    );
    for (const name of TENANTS.slice(1)) {
      await store.queue.forTenant(name).configure(
        encodeTenantConfiguration({ concurrency: null, maxJobs: null }),
      );
    }
    store.finishSweeps();
    store.pass(100);
    assertEquals([store.listParts().filter(Boolean), store.machine.assessQueues().failedMessages], [[], 0]);
  }
}

function listIds(jobs: readonly Job[]): string {
  return jobs.map(({ id }) => id).sort().join("\n");
}

function countStartable(group: readonly Job[], limit: number): number {
  const holders = group.filter(({ state, sequence }) =>
    state === "claimed" || (limit === 1 && state !== "ready" && sequence > 0)
  );
  return Math.max(0, Math.min(group.filter(({ state }) => state === "ready").length, limit - holders.length));
}

for (let seed = 1; seed <= Number(Deno.args[0] ?? 4); seed++) {
  slowTest(`a queue agrees with a list of its jobs on random commands, seed ${seed}`, async () => {
    const run = new Run(seed);
    for (let count = 0; count < 400; count++) {
      if (count === 80) run.featureLevel = LEVEL.tenants;
      if (count === 160) run.featureLevel = LEVEL.fairSweeps;
      await run.step();
    }
    await run.clear();
  });
}
