/**
 * Random commands on one queue, with purges and changes of settings that stay unfinished for a while. After
 * each, all that the store reports must agree with a plain list of the jobs, and the reasons why jobs wait
 * must agree with what claims get.
 */
import { assert, assertEquals } from "@std/assert";
import { FEATURE_LEVELS, LEVEL, SUSPECT_LAPSES } from "../../packraft/mod.ts";
import {
  createEnqueue,
  createQueueCalls,
  decodeControls,
  encodeConfiguration,
  encodeTenantConfiguration,
  formatJobId,
  type JobStats,
  type JobWait,
  type QueueSettings,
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
const OUTCOME_KEYS = ["x", "y", "z"];
/** The reasons of a job that a claim may get. */
const FREE_REASONS: unknown[] = ["suspect", "isolation", "worker", "turn"];

interface Job {
  readonly id: string;
  /** Where it is stored, which changes when it moves. */
  readonly key: string;
  readonly state: QueueState;
  readonly tenant: string | undefined;
  readonly group: string | undefined;
  readonly sequence: number;
  readonly isSuspect: boolean;
  readonly hasFailedBefore: boolean;
  /** Whether a debounce has replaced it while it was claimed, so that it is deleted when its claim ends. */
  readonly isSuperseded: boolean;
}

interface ScopeReport {
  readonly stats: JobStats;
  readonly settings: Partial<Pick<QueueSettings, "concurrency" | "groupConcurrency" | "rateLimit">>;
}

class Run {
  readonly store = new DirectQueue();
  readonly #random: Random;
  #jobs: Job[] = [];
  #held: ClaimedJob[] = [];
  /** The ids of the jobs whose outcomes are pending, by key. They are in a queue of their own. */
  readonly #children = new Map<string, string>();
  /** The ids of the jobs that have been suspects. A lapse can be withdrawn. */
  readonly #suspectIds = new Set<string>();
  readonly #afterKeys = new Map<string, string[]>();

  /** Level 1 has no tenants, and none of `NEW_ACTIONS`. */
  featureLevel = 1;
  /** How many jobs `addMany` adds. The default is too many for one entry to purge. */
  batchSize = 330;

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
      for await (
        const { id, key, controls, deliveries } of queue.list(state, { group, streamedPageSize: 700 })
      ) {
        const { tenant, group } = decodeControls(controls);
        const isSuspect = deliveries.lapsedClaims.length >= SUSPECT_LAPSES;
        if (isSuspect) this.#suspectIds.add(formatJobId(id));
        jobs.push({
          id: formatJobId(id),
          key: key.toHex(),
          state,
          tenant,
          group,
          sequence: controls?.sequence ?? 0,
          isSuspect,
          hasFailedBefore: deliveries.failureCount > 0,
          isSuperseded: controls?.debounce === "superseded",
        });
      }
    }
    return jobs;
  }

  async #readJobs(): Promise<void> {
    // A ready job stays among the suspects if its lapses are withdrawn.
    const readySuspects = new Set(this.#jobs.flatMap(({ key, isSuspect }) => isSuspect ? key : []));
    this.#jobs = (await this.#list()).map((job) => ({
      ...job,
      isSuspect: job.isSuspect || (job.state === "ready" && readySuspects.has(job.key)),
    }));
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
        this.#jobs.length > Math.min(300, this.batchSize) ? undefined : store.addEach(
          this.batchSize,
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
      ...this.featureLevel >= LEVEL.outcomeDetails && {
        addAfter: () => this.#addAfter({ tenant, group }),
        endChild: () => this.#endChild(this.#pick(OUTCOME_KEYS)),
        limit: () => queue.configure(encodeConfiguration({ concurrency: limit(), rateLimit: rateLimit() })),
        limitTenants: () =>
          queue.configure(encodeConfiguration({ tenantRateLimit: { max: 1, windowMs: 50 } })),
        fillGroups: async () => {
          await queue.configure(encodeConfiguration({ groupConcurrency: 2 }));
          await store.claim(10, 40);
        },
        crashTwice: async () => {
          for (let count = 0; count < 2; count++) {
            await store.claim(100, 5);
            store.pass(5);
          }
        },
        crashSuspect: async () => {
          for (let count = 0; count < 4; count++) {
            await store.claim(1, 5, true);
            store.pass(5);
          }
          await store.claim(1, 40, true);
        },
      },
    };
    const name = this.#pick(
      [...Object.keys(actions), "purge"].filter((name) => !isOld || !NEW_ACTIONS.includes(name)),
    );
    const firstNewId = formatJobId({ version: store.index + 1, position: 0 });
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
    await this.#readJobs();
    if (["settle", "pass", "crashTwice", "crashSuspect"].includes(name)) {
      survivors = survivors.filter((job) => !job.isSuperseded || this.#jobs.some(({ id }) => id === job.id));
    }
    assertEquals(
      listIds(this.#jobs.filter(({ id }) => id < firstNewId)),
      listIds(survivors),
      `after ${name}`,
    );
    await this.#checkReports(tenant, group);
    if (store.follower !== undefined) assertEquals(store.follower.digest, store.machine.digest);
  }

  /** Purges the ready jobs of a tenant or of the queue, after adding more than a few entries can delete. */
  async startLargePurge(): Promise<void> {
    const tenant = this.#pick([undefined, "a"]);
    await this.store.queue.forTenant("a").configure(encodeTenantConfiguration({ maxJobs: null }));
    await this.store.addEach(700, () => ["job", { tenant, group: this.#pick(GROUPS) }]);
    await this.store.purge("ready", { tenant });
    await this.#readJobs();
  }

  async #addAfter(options: Pick<Job, "tenant" | "group">): Promise<void> {
    const keys = OUTCOME_KEYS.slice(this.#random.below(OUTCOME_KEYS.length));
    for (const key of keys.filter((key) => !this.#children.has(key))) {
      const child = createEnqueue("", "children", textPayload(key), { outcome: { key, ttlMs: 60_000 } });
      this.#children.set(key, (await createQueueCalls(this.store, "", "children").enqueue(child)).id);
    }
    const after = { keys, timeoutMs: this.#pick([30, 60_000]) };
    this.#afterKeys.set(await this.store.add("job", { ...options, after }), keys);
  }

  async #endChild(key: string): Promise<void> {
    const id = this.#children.get(key);
    if (id !== undefined) await createQueueCalls(this.store, "", "children").changeOne("delete", id);
    this.#children.delete(key);
  }

  /**
   * Checks that each job's reason is a fact, and then claims all that it can from a copy of the store. Returns
   * the reasons that it has seen.
   */
  async checkReasons(): Promise<string[]> {
    const { store } = this;
    const waits = await readWaits(store, this.#jobs);
    const scopes = new Map<string | undefined, ScopeReport>();
    scopes.set(undefined, { stats: await store.queue.stats(), settings: await store.queue.settings() });
    for (const name of TENANTS.slice(1)) scopes.set(name, await store.queue.forTenant(name).readTenant());
    for (const job of this.#jobs) {
      assert(this.#isTrue(job, waits.get(job.id), scopes), JSON.stringify([job, waits.get(job.id)]));
    }
    const copy = Object.assign(new DirectQueue(), { index: store.index, timeMs: store.timeMs });
    copy.machine.restore(Array.from(store.machine.snapshot(), (page) => page.slice()));
    const claimed = await this.#claimAll(copy);
    for (const [id, isSuspect] of claimed) {
      const reason = waits.get(id)?.reason;
      assert(FREE_REASONS.includes(reason) && isSuspect === (reason === "suspect"), `${id}: ${reason}`);
    }
    // A job that a new setting releases can start only once the sweep has reached its group or tenant.
    if (copy.hasSweep) {
      copy.finishSweeps();
      for (const entry of await this.#claimAll(copy)) claimed.set(...entry);
    }
    // A job that nothing held back may be left only because those before it have used up a limit.
    const left = this.#jobs.filter(({ id }) =>
      FREE_REASONS.includes(waits.get(id)?.reason) && !claimed.has(id)
    );
    for (const [id, wait] of await readWaits(copy, left)) {
      assert(wait?.reason === "concurrency" || wait?.reason === "rateLimit", JSON.stringify([id, wait]));
    }
    if ((await store.queue.stats()).isIsolatingSuspects && !store.hasSweep) {
      const isCause = ({ id, state }: Job) =>
        state === "claimed" ? this.#suspectIds.has(id) : waits.get(id)?.reason === "suspect";
      assert(this.#jobs.some(isCause), "no suspect is running or can start");
    }
    return [...waits.values()].flatMap((wait) =>
      wait ? [wait.reason + ("scope" in wait ? ` of ${wait.scope}` : "")] : []
    );
  }

  /** Claims until nothing can start. Resolves to whether each job was claimed as a suspect, by id. */
  async #claimAll({ queue }: DirectQueue): Promise<Map<string, boolean>> {
    const claimed = new Map<string, boolean>();
    for (let hasMore = true; hasMore;) {
      const claim = { limit: this.#pick([1, 50]), ttlMs: 60_000, acceptsSuspect: this.#pick([true, false]) };
      const { version, suspects, hasReady, hasSuspects } = await queue.consume(claim);
      for (const { id } of await queue.readClaimed(version)) {
        claimed.set(formatJobId(id), suspects.length > 0);
      }
      hasMore = hasReady || hasSuspects;
    }
    return claimed;
  }

  /** @param scopes by tenant, and for undefined the queue */
  #isTrue(job: Job, wait: JobWait | undefined, scopes: Map<string | undefined, ScopeReport>): boolean {
    if (wait === undefined) return job.state === "claimed" || job.state === "failed";
    const scope = "scope" in wait ? wait.scope : "group";
    const listPeers = () =>
      this.#jobs.filter(({ tenant, group }) =>
        scope === "queue" || tenant === job.tenant && (scope === "tenant" || group === job.group)
      );
    const { stats, settings } = scopes.get(scope === "tenant" ? job.tenant : undefined)!;
    const isDelay = ["delay", "retry", "outcomes"].includes(wait.reason);
    if (job.state !== (isDelay ? "delayed" : "ready")) return false;
    switch (wait.reason) {
      case "delay":
      case "retry":
        return job.hasFailedBefore === (wait.reason === "retry");
      case "outcomes":
        return `${wait.keys}` === `${this.#afterKeys.get(job.id)?.filter((key) => this.#children.has(key))}`;
      case "pause":
        return stats.isPaused;
      case "concurrency": {
        const limit = scope === "group" ? settings.groupConcurrency : settings.concurrency;
        return listPeers().filter(({ state }) => state === "claimed").length >= (limit ?? Infinity);
      }
      case "rateLimit":
        return stats.isAtLimit && Boolean(settings.rateLimit);
      case "group":
        return listPeers().some(({ id, state, sequence }) =>
          id === wait.ahead.id && state === wait.ahead.state && (state !== "ready" || sequence < job.sequence)
        );
      case "worker":
        return this.#jobs.every(({ state }) => state !== "claimed");
      case "suspect":
        return this.#suspectIds.has(job.id);
      case "isolation":
        return this.#suspectIds.size > 0;
      case "turn":
        return true; // only a claim can tell
    }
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
    const { isAtLimit } = await queue.stats();
    const held = await queue.tenants();
    const canStart = (job: Job, jobs: readonly Job[], tenants: typeof held) => {
      const own = tenants.find(({ name }) => name === job.tenant);
      if (isPaused || isAtLimit || job.state !== "ready" || own?.isPaused || own?.isAtLimit) return false;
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
      const job = this.#jobs.find(({ id }) => id === formatJobId(claimed[0]!.record.id));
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

async function readWaits(
  { queue }: DirectQueue,
  jobs: readonly Job[],
): Promise<Map<string, JobWait | undefined>> {
  return new Map(
    await Promise.all(jobs.map(async ({ id }) => [id, (await queue.find(id))!.waitsFor] as const)),
  );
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

slowTest("a job's reason is true, and says whether a claim can get the job", async () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= Number(Deno.args[0] ?? 5); seed++) {
    const run = new Run(seed);
    run.featureLevel = FEATURE_LEVELS.length;
    // Most runs have few jobs, so that they reach more states in the same time.
    const isLarge = seed % 5 === 1;
    if (!isLarge) run.batchSize = 12;
    for (let count = 0; count < (isLarge ? 60 : 250); count++) {
      try {
        await (count % 100 === 40 ? run.startLargePurge() : run.step());
        if (isLarge && !run.store.hasSweep && count % 5 > 0) continue;
        for (const reason of await run.checkReasons()) seen.add(reason);
        if (run.store.hasSweep) seen.add("during a sweep");
      } catch (cause) {
        throw new Error(`seed ${seed}, step ${count}`, { cause });
      }
    }
  }
  const holds = ["pause", "concurrency", "rateLimit"].flatMap((
    hold,
  ) => [`${hold} of queue`, `${hold} of tenant`]);
  const others = ["delay", "retry", "outcomes", "group", "concurrency of group", "during a sweep"];
  assertEquals(seen, new Set([...holds, ...others, ...FREE_REASONS]));
});
