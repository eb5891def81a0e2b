/**
 * Runs the real queue consumer on a queue with tenants, groups, priorities, deduplication, limits, pauses,
 * purges, repairs and suspects. `QueueChecker` checks each command in the log. This checks what the handlers
 * see, and that the queue drains, which it does only if the store wakes a worker whenever a job can start.
 */
import { assertEquals } from "@std/assert";
import { pause, type Queue, RetryLaterError } from "../../src/client/mod.ts";
import { CHECKED_QUEUE } from "../../sim/checkers/queue_jobs.ts";
import type { Mutant } from "../../sim/mutant.ts";
import { Random } from "../../sim/platform/mod.ts";
import { CROWD_GROUPS, FLOOD_JOBS } from "../../sim/workload/queue_client.ts";
import type { World } from "../../sim/world.ts";
import {
  Application,
  checkNoKeysLeft,
  createQueueWorld,
  DRAIN_LIMIT_MS,
  type Faults,
  FAULTS_MS,
  finishRun,
  TTL_MS,
  waitForLevel,
} from "./queue_world.ts";

const SMALL_TENANT = "small";
const FLOODED_TENANT = "flooded";
const TENANTS = [SMALL_TENANT, FLOODED_TENANT, ""];
const GROUPS = ["a", "b", ""];
const MAX_JOBS = 100;
/** A message is a job's position in the run, plus this once it is repaired. Debounced ones are negative. */
const REPAIRED = 0.5;
const FILLER = -Infinity;
const SCRIPTS: readonly Message["script"][] = [
  [],
  [],
  [],
  ["throw"],
  ["postpone"],
  ["overrun"],
  ["needRepair"],
];
const TIMEOUT_MS = 400;
/** A real stack is stored with the message, so a seed's run would depend on the checkout's path. */
const EXPECTED_ERROR = Object.assign(new Error("expected"), { stack: "" });

interface Message {
  readonly tenant: string | undefined;
  readonly group: string | undefined;
  /**
   * What each of its first deliveries does. The others succeed. An overrun ignores `job.signal`, and a job that
   * needs a repair throws until it has got one.
   */
  readonly script: ("throw" | "postpone" | "overrun" | "crash" | "needRepair")[];
  /** Undefined until it is enqueued, and for a duplicate or one that is rejected. */
  id?: string;
  isPurged?: boolean;
  hasSucceeded?: boolean;
}

class ControlsRun {
  readonly applications: Application[] = [];
  readonly problems: string[] = [];
  /** How many handlers of grouped jobs have ended after their abort. */
  abortedCount = 0;
  readonly #messages: Message[] = [];
  /** The jobs that have a running handler, aborted or not. */
  readonly #running = new Set<Message>();
  /** The last debounced message, until it has run. */
  #awaitedSignal: number | undefined;
  #hasFlooded = false;
  readonly #workers: Application[] = [];
  readonly #random: Random;
  /** Whether each group runs one job at a time, and no claim lapses, so that handlers must run in order. */
  readonly #isStrict: boolean;

  constructor(readonly world: World, seed: number, readonly faults: Faults) {
    this.#random = new Random(seed, "queue controls");
    this.#isStrict = faults === "none";
  }

  createApplication(): Application {
    const application = new Application(this.world, this.applications.length + 1, Infinity);
    this.applications.push(application);
    return application;
  }

  startWorker(): void {
    const worker = this.createApplication();
    this.#workers.push(worker);
    // An overrun either outlasts a claim's TTL, or ends within the second that it gets after a shutdown.
    const [shutdownTimeoutMs, overrunMs] = this.#random.pick([[7_000, 1.5 * TTL_MS], [0, 900]] as const);
    worker.client.queue<number>(CHECKED_QUEUE).listen(async (payload, { tenant, group, signal, attempt }) => {
      if (payload === FILLER) return;
      if (payload < 0) return await this.#handleSignal(worker, payload, attempt);
      const number = Math.floor(payload);
      const message = this.#messages[number] as Message;
      const isInGroup = (each: Message) => each.tenant === tenant && each.group === group;
      if (!isInGroup(message)) this.problems.push(`job ${number} is in group ${group} of tenant ${tenant}`);
      if (this.#isStrict && group !== undefined && !message.isPurged) {
        const holds = (each: Message) => isInGroup(each) && !each.isPurged;
        const ahead = this.#messages.slice(0, number).find((each) =>
          holds(each) && each.id && !each.hasSucceeded
        );
        if (ahead) this.problems.push(`job ${number} overtook ${ahead.id}`);
        if (this.#running.values().some(holds)) {
          this.problems.push(`job ${number} overlapped a handler of its group`);
        }
      }
      const step = message.script[0] === "needRepair" && payload === number
        ? "throw"
        : message.script.shift();
      if (step === "crash") {
        this.#replace(worker).freeze(Infinity);
        return new Promise(() => {});
      }
      this.#running.add(message);
      await pause(worker.platform, step === "overrun" ? overrunMs : this.#random.pick([1, 20, 300]));
      this.#running.delete(message);
      if (signal.aborted) return void (this.abortedCount += Number(group !== undefined));
      if (step === "postpone") throw new RetryLaterError({ delayMs: 300 });
      if (step === "throw") throw EXPECTED_ERROR;
      message.hasSucceeded = true;
    }, {
      concurrency: this.#random.pick([1, 5]),
      claimTtlMs: TTL_MS,
      timeoutMs: TIMEOUT_MS,
      shutdownTimeoutMs,
      signal: worker.stop.signal,
      onError() {},
    })
      .catch((error) => this.problems.push(`listen() rejected: ${error}`));
  }

  /** A debounced message fails once, so that its successor finds it running or waiting for its retry. */
  async #handleSignal({ platform }: Application, payload: number, attempt: number): Promise<void> {
    await pause(platform, 300);
    if (attempt === 1) throw EXPECTED_ERROR;
    if (payload === this.#awaitedSignal) this.#awaitedSignal = undefined;
  }

  disturbWorker(): void {
    const kind = this.faults === "none" ? "stop" : this.#random.pick(["stop", "kill", "pause"]);
    if (kind === "pause") {
      return this.#random.pick(this.#workers).freeze(this.#random.between(0.5, 3) * TTL_MS);
    }
    const worker = this.#replace(this.#workers[0] as Application);
    if (kind === "kill") worker.freeze(Infinity);
    else worker.platform.after(0, () => worker.stop.abort());
  }

  /** Starts a successor for a worker that is about to end, and returns the old one. */
  #replace(worker: Application): Application {
    if (!this.#workers.includes(worker)) return worker;
    this.#workers.splice(this.#workers.indexOf(worker), 1);
    this.startWorker();
    return worker;
  }

  async produce(producer: Application): Promise<void> {
    const random = this.#random;
    const { client, platform } = producer;
    const queue = client.queue<number>(CHECKED_QUEUE);
    for (; platform.process.trueMs < FAULTS_MS; await pause(platform, random.pick([0, 0, 0, 600]))) {
      const [tenant, group] = [random.pick(TENANTS) || undefined, random.pick(GROUPS) || undefined];
      const number = this.#messages.length;
      const crashes = this.faults !== "none" && number % 20 === 5;
      const message: Message = {
        tenant,
        group,
        script: crashes ? ["crash", "crash"] : [...random.pick(SCRIPTS)],
      };
      // Late, because a slow cluster does little else afterwards.
      const isLate = platform.process.trueMs > 0.7 * FAULTS_MS || number > 0.7 * MAX_JOBS;
      if (isLate && !this.#hasFlooded) await this.#flood(producer);
      else if (random.chance(0.04)) await this.#purge(queue, tenant, group);
      else if (random.chance(0.2)) await this.#debounce(queue, number);
      this.#messages.push(message);
      const until = random.pick(["started", "finished"] as const);
      const result = await queue.enqueue(number, {
        tenant,
        group,
        priority: random.pick([0, 0, 0, 5, -5]),
        deduplication: random.chance(0.4) ? { id: random.pick(["x", "y"]), until } : undefined,
        backoffScheduleMs: [200],
      }).catch((error) => assertEquals([error.reason, tenant], ["tenantFull", SMALL_TENANT]));
      if (result?.isDuplicate === false) message.id = result.id;
      if (this.#messages.length === MAX_JOBS) return;
    }
  }

  /** With neither a tenant nor a group, it purges the whole queue. */
  async #purge(queue: Queue<number>, tenant?: string, group?: string): Promise<void> {
    for (const message of this.#messages) {
      const isCovered = group === undefined
        ? tenant === undefined || message.tenant === tenant
        : message.tenant === tenant && message.group === group;
      message.isPurged ||= isCovered;
    }
    if (tenant === undefined && group === undefined) this.#awaitedSignal = undefined;
    await (tenant === undefined ? queue : queue.tenant(tenant)).purge(group === undefined ? {} : { group });
  }

  async #debounce(queue: Queue<number>, number: number): Promise<void> {
    await queue.enqueue(this.#awaitedSignal = -1 - number, {
      group: this.#random.pick(["signals", ""]) || undefined,
      priority: 5,
      backoffScheduleMs: [1_000],
      deduplication: { id: "signal", until: "started", replace: true },
      delayMs: this.#random.pick([0, 0, 1_000]),
    });
  }

  /**
   * Has more jobs fall due, changes the settings of more tenants, and then purges more jobs than the store
   * handles in one entry.
   */
  async #flood({ client, platform }: Application): Promise<void> {
    const queue = client.queue<number>(CHECKED_QUEUE);
    this.#hasFlooded = true;
    const options = { tenant: FLOODED_TENANT, group: "flood" };
    const transaction = client.atomic();
    for (let count = 0; count < FLOOD_JOBS; count++) {
      transaction.enqueue(queue, FILLER, { ...options, delayMs: 20 });
    }
    await transaction.commit();
    // One of these should be in the entry at which the jobs fall due.
    const enqueues = [];
    for (let count = 0; count < 40; count++, await pause(platform, 1)) {
      enqueues.push(queue.enqueue(FILLER, options));
    }
    await Promise.all(enqueues);
    const guests = Array.from({ length: CROWD_GROUPS }, (_, at) => `guest-${at}`);
    await Promise.all([
      ...guests.map((tenant) => queue.enqueue(FILLER, { tenant, delayMs: DRAIN_LIMIT_MS })),
      ...[1_000, 2_000, null].map((tenantMaxJobs) => queue.configure({ tenantMaxJobs })),
      this.#purge(queue, this.#random.chance(0.5) ? FLOODED_TENANT : undefined),
      ...guests.map((tenant) => queue.tenant(tenant).purge()),
    ]);
  }

  /** Changes the settings. The last limits stay, so that the queue has to drain under them. */
  async operate({ client, platform }: Application): Promise<void> {
    const random = this.#random;
    const queue = client.queue<number>(CHECKED_QUEUE);
    for (; platform.process.trueMs < FAULTS_MS; await pause(platform, 1_500)) {
      await queue.configure({
        concurrency: random.pick([null, 1, 2, 3]),
        groupConcurrency: this.#isStrict ? null : random.pick([null, null, 2]),
        rateLimit: random.pick([null, { max: 4, windowMs: 1_000 }]),
        tenantConcurrency: random.pick([null, 1, 2]),
        tenantRateLimit: random.pick([null, { max: 2, windowMs: 1_000 }]),
      });
      await queue.tenant(SMALL_TENANT).configure({
        concurrency: random.pick([null, 1]),
        rateLimit: random.pick([null, { max: 1, windowMs: 700 }]),
        maxJobs: random.pick([null, 5]),
      });
      const paused = random.pick([queue, queue.tenant(SMALL_TENANT), queue.tenant(FLOODED_TENANT)]);
      if (random.chance(0.5)) {
        for (const forMs of random.shuffled([100, 1_200])) await paused.pause({ forMs });
        continue;
      }
      await paused.pause();
      await pause(platform, 700);
      await repairFailed(queue);
      await paused.resume();
    }
  }

  async checkOutcomes(producer: Application): Promise<void> {
    const { client, platform } = producer;
    const queue = client.queue<number>(CHECKED_QUEUE);
    for (;; await pause(platform, 500)) {
      const { ready, waiting, delayed, claimed, failed } = await queue.stats();
      if (ready + delayed + claimed + failed === 0) break;
      // Only once nothing else can start, since a retry would make up for a worker that was not woken.
      if (ready === waiting) await repairFailed(queue);
    }
    for (const [number, { id, isPurged, hasSucceeded = false }] of this.#messages.entries()) {
      if (!isPurged) assertEquals(hasSucceeded, id !== undefined, `whether job ${number} has run`);
    }
    assertEquals(this.#awaitedSignal, undefined, "the last debounced message that has not run");
    const noLimits = { concurrency: null, rateLimit: null };
    await queue.configure({
      ...noLimits,
      groupConcurrency: null,
      tenantConcurrency: null,
      tenantRateLimit: null,
    });
    await queue.tenant(SMALL_TENANT).configure({ ...noLimits, maxJobs: null });
    await pause(platform, 1_500); // for the timed pauses to end
    await checkNoKeysLeft(producer);
  }
}

/** Gives each failed job its repaired message, and retries it. */
async function repairFailed(queue: Queue<number>): Promise<void> {
  for await (const { id, message } of queue.list("failed")) {
    if (message >= 0) await queue.update(id, Math.floor(message) + REPAIRED);
  }
  await queue.retryAll();
}

/** Throws if the model is violated. Resolves to how often the rarer cases happened. */
export async function runControlsModel(seed: number, faults: Faults, mutant?: Mutant) {
  const world = createQueueWorld(seed, faults, mutant);
  const run = new ControlsRun(world, seed, faults);
  for (let i = 0; i < 3; i++) run.startWorker();
  for (let atMs = 3_000; atMs < FAULTS_MS; atMs += 2_700) world.queue.at(atMs, () => run.disturbWorker());
  const producer = run.createApplication();
  const work = waitForLevel(producer).then(() => Promise.all([run.produce(producer), run.operate(producer)]))
    .then(() => run.checkOutcomes(producer));
  await finishRun(run, producer, work, `seed ${seed}, faults: ${faults}`);
  return { ...world.checker.queue.counts, aborted: run.abortedCount };
}
