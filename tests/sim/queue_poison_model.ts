/**
 * Runs the real queue consumer against simulated nodes, with jobs that crash their workers among ordinary ones. It
 * checks that only those jobs fail, and that suspects hold another tenant's jobs back only for a bounded time.
 */
import { assert, assertEquals } from "@std/assert";
import { MAX_LAPSES, SUSPECT_LAPSES } from "../../packraft/mod.ts";
import { type Job, pause } from "../../src/client/mod.ts";
import { Random } from "../../sim/platform/mod.ts";
import type { World } from "../../sim/world.ts";
import { Application, createQueueWorld, finishRun, TTL_MS, waitForLevel } from "./queue_world.ts";

const SLOW_JOB_COUNT = 12;
const SLOW_JOB_MS = 3_000;
const PROBE_INTERVAL_MS = 1_500;
/**
 * How long a probe may wait, apart from crashes. One slow job may be running in its place, one may get the next
 * turn of its tenant, and a suspect may go before each of the two tenants. Running every suspect first takes 36 s.
 */
const MAX_WAIT_MS = 4 * SLOW_JOB_MS + 1_000;
/** What a crash can add to that: the lapse of its claims, and a drain for a job that must run alone. */
const CRASH_MS = TTL_MS + SLOW_JOB_MS;

interface Task {
  /** A probe is an instant job of another tenant, whose wait is measured. */
  readonly kind: "slow" | "poison" | "probe";
  readonly durationMs: number;
  readonly enqueuedMs: number;
  firstStartMs?: number;
}

class PoisonRun {
  readonly applications: Application[] = [];
  readonly problems: string[] = [];
  readonly counts = { suspectsBesideOthers: 0, runsAlone: 0 };
  readonly #tasks: Task[] = [];
  readonly #crashesMs: number[] = [];
  readonly #workers = new Set<Application>();
  readonly #random: Random;
  readonly #concurrency: number;

  constructor(readonly world: World, seed: number) {
    this.#random = new Random(seed, "queue poison");
    this.#concurrency = this.#random.pick([1, 20, 20]);
  }

  createApplication(): Application {
    const application = new Application(this.world, this.applications.length + 1, Infinity);
    this.applications.push(application);
    return application;
  }

  #startWorker(concurrency = this.#concurrency): void {
    const worker = this.createApplication();
    const running = new Set<Job<number>>();
    this.#workers.add(worker);
    worker.queue.listen(async (number, job) => {
      this.#checkCompany(running.add(job));
      const task = this.#tasks[number]!;
      task.firstStartMs ??= worker.nowMs;
      await pause(worker.platform, task.durationMs);
      if (task.kind === "poison") {
        this.#crash(worker);
        this.#startWorker();
        await new Promise(() => {});
      }
      running.delete(job);
    }, { concurrency, claimTtlMs: TTL_MS, onError: (error) => this.problems.push(`${error}`) })
      .catch((error) => this.problems.push(`listen() rejected: ${error}`));
  }

  /** Checks the jobs that one worker runs together. No handler throws, so each earlier attempt was a lapse. */
  #checkCompany(running: ReadonlySet<Job<number>>): void {
    const suspects = [...running].filter(({ attempt }) => attempt > SUSPECT_LAPSES);
    const mustBeAlone = suspects.some(({ attempt }) => attempt === MAX_LAPSES);
    if (suspects.length > 1) this.problems.push("a process ran two suspects");
    if (mustBeAlone && running.size > 1) this.problems.push("a job on its last lapse ran beside another");
    if (mustBeAlone) this.counts.runsAlone++;
    else if (suspects.length > 0 && running.size > 1) this.counts.suspectsBesideOthers++;
  }

  #crash(worker: Application): void {
    this.#crashesMs.push(worker.nowMs);
    this.#workers.delete(worker);
    worker.freeze(Infinity);
  }

  async #enqueue({ queue, nowMs }: Application, kind: Task["kind"], durationMs: number): Promise<void> {
    const number = this.#tasks.push({ kind, durationMs, enqueuedMs: nowMs }) - 1;
    await queue.enqueue(number, { tenant: kind === "probe" ? "other" : "busy" });
  }

  async run(producer: Application): Promise<void> {
    const { queue, platform } = producer;
    const random = this.#random;
    await waitForLevel(producer);
    for (let count = 0; count < SLOW_JOB_COUNT; count++) await this.#enqueue(producer, "slow", SLOW_JOB_MS);
    // Two crashes in a row make suspects of all slow jobs.
    for (let lapse = 0; lapse < SUSPECT_LAPSES; lapse++) {
      this.#startWorker(SLOW_JOB_COUNT);
      while ((await queue.stats()).claimed < SLOW_JOB_COUNT) await pause(platform, 100);
      for (const worker of this.#workers) this.#crash(worker);
      while ((await queue.stats()).claimed > 0) await pause(platform, 100);
    }
    if (random.chance(0.3)) await queue.configure({ concurrency: 1 });
    for (let count = random.pick([1, 2]); count > 0; count--) this.#startWorker();
    for (let count = random.pick([1, 2]); count > 0; count--) {
      await this.#enqueue(producer, "poison", random.pick([0, 20, 500]));
    }
    for (let isDrained = false; !isDrained;) {
      // One probe at a time, so that probes do not wait for each other.
      if (this.#tasks.every(({ kind, firstStartMs }) => kind !== "probe" || firstStartMs)) {
        await this.#enqueue(producer, "probe", 0);
      }
      await pause(platform, PROBE_INTERVAL_MS);
      const { ready, claimed } = await queue.stats();
      isDrained = ready + claimed === 0;
    }
    await this.#check(producer);
  }

  async #check({ queue }: Application): Promise<void> {
    const failed = await Array.fromAsync(queue.list("failed"), ({ message }) => message);
    const poison = [...this.#tasks.keys()].filter((number) => this.#tasks[number]!.kind === "poison");
    assertEquals(new Set(failed), new Set(poison), "the jobs that have failed");
    for (const { kind, enqueuedMs, firstStartMs = Infinity } of this.#tasks) {
      if (kind !== "probe") continue;
      const crashes = this.#crashesMs.filter((atMs) => atMs > enqueuedMs - CRASH_MS && atMs < firstStartMs);
      const waitMs = firstStartMs - enqueuedMs;
      assert(waitMs < MAX_WAIT_MS + crashes.length * CRASH_MS, `another tenant's job waited ${waitMs} ms`);
    }
  }
}

/** Throws if the model is violated. Resolves to how often the rarer cases happened. */
export async function runPoisonModel(seed: number) {
  // Other faults cause lapses too, which can fail a healthy job.
  const run = new PoisonRun(createQueueWorld(seed, "none"), seed);
  const producer = run.createApplication();
  await finishRun(run, producer, run.run(producer), `seed ${seed}`);
  return run.counts;
}
