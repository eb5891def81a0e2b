/**
 * Runs the real queue consumer on a queue with groups, priorities, deduplication, limits and pauses.
 * `QueueChecker` checks each claim in the log. This checks what the handlers see, and that the queue drains,
 * which it does only if the store wakes a worker whenever a job can start.
 */
import { assert, assertEquals } from "@std/assert";
import { QUEUE_DATABASE } from "../../packraft/mod.ts";
import { pause, RetryLaterError } from "../../src/client/mod.ts";
import { CHECKED_QUEUE } from "../../sim/checkers/queue_checker.ts";
import type { Mutant } from "../../sim/mutant.ts";
import { Random } from "../../sim/platform/mod.ts";
import type { World } from "../../sim/world.ts";
import { Application, createQueueWorld, type Faults, FAULTS_MS, finishRun, TTL_MS } from "./queue_world.ts";

const GROUPS = ["a", "b", "c", "d", ""];
const TIMEOUT_MS = 400;

interface Message {
  readonly group: string | undefined;
  /** What each of its first deliveries does. The others succeed. An overrun ignores `job.signal`. */
  readonly script: ("throw" | "postpone" | "overrun")[];
  /** Undefined until it is enqueued, and for a duplicate. */
  id?: string;
  hasSucceeded?: boolean;
}

class ControlsRun {
  readonly applications: Application[] = [];
  readonly problems: string[] = [];
  /** How many handlers of grouped jobs have ended after their abort. */
  abortedCount = 0;
  readonly #messages: Message[] = [];
  /** The groups that have a running handler, aborted or not. */
  readonly #busyGroups = new Set<string | undefined>();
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
    worker.client.queue<number>(CHECKED_QUEUE).listen(async (number, { group, signal }) => {
      const message = this.#messages[number] as Message;
      const ahead = this.#messages.slice(0, number).find((each) =>
        each.group === group && each.id && !each.hasSucceeded
      );
      if (group !== message.group) this.problems.push(`job ${number} is in group ${group}`);
      if (this.#isStrict && group !== undefined) {
        if (ahead) this.problems.push(`job ${number} overtook ${ahead.id}`);
        if (this.#busyGroups.has(group)) {
          this.problems.push(`job ${number} overlapped a handler of its group`);
        }
      }
      const step = message.script.shift();
      this.#busyGroups.add(group);
      await pause(worker.platform, step === "overrun" ? overrunMs : this.#random.pick([1, 20, 300]));
      this.#busyGroups.delete(group);
      if (signal.aborted) return void (this.abortedCount += Number(group !== undefined));
      if (step === "postpone") throw new RetryLaterError({ delayMs: 300 });
      // A real stack is stored with the message, so a seed's run would depend on the checkout's path.
      if (step === "throw") throw Object.assign(new Error("expected"), { stack: "" });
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

  disturbWorker(): void {
    const kind = this.faults === "none" ? "stop" : this.#random.pick(["stop", "kill", "pause"]);
    if (kind === "pause") {
      return this.#random.pick(this.#workers).freeze(this.#random.between(0.5, 3) * TTL_MS);
    }
    const worker = this.#workers.shift() as Application;
    if (kind === "kill") worker.freeze(Infinity);
    else worker.platform.after(0, () => worker.stop.abort());
    this.startWorker();
  }

  async produce({ client, platform }: Application): Promise<void> {
    const random = this.#random;
    for (; platform.process.trueMs < FAULTS_MS; await pause(platform, random.pick([0, 0, 0, 600]))) {
      const script = random.pick<Message["script"]>([[], [], [], ["throw"], ["postpone"], ["overrun"], [
        "throw",
        "throw",
      ]]);
      const message: Message = { group: random.pick(GROUPS) || undefined, script };
      const until = random.pick(["started", "finished"] as const);
      const { id, isDuplicate } = await client.queue(CHECKED_QUEUE).enqueue(
        this.#messages.push(message) - 1,
        {
          group: message.group,
          priority: random.pick([0, 0, 5, -5]),
          deduplication: random.chance(0.4) ? { id: random.pick(["x", "y"]), until } : undefined,
          backoffScheduleMs: [200],
        },
      );
      if (!isDuplicate) message.id = id;
      if (this.#messages.length === 100) return;
    }
  }

  /** Changes the settings. The last limits stay, so that the queue has to drain under them. */
  async operate({ client, platform }: Application): Promise<void> {
    const random = this.#random;
    const queue = client.queue(CHECKED_QUEUE);
    for (; platform.process.trueMs < FAULTS_MS; await pause(platform, 2_000)) {
      await queue.configure({
        concurrency: random.pick([null, 1, 2, 3]),
        groupConcurrency: this.#isStrict ? null : random.pick([null, null, 2]),
        rateLimit: random.pick([null, { max: 4, windowMs: 1_000 }]),
      });
      if (random.chance(0.5)) continue;
      await queue.pause();
      await pause(platform, 700);
      await queue.retryAll();
      await queue.resume();
    }
  }

  async checkOutcomes({ client, platform }: Application): Promise<void> {
    const queue = client.queue(CHECKED_QUEUE);
    for (;; await pause(platform, 500)) {
      const { ready, waiting, delayed, claimed, failed } = await queue.stats();
      if (ready + delayed + claimed + failed === 0) break;
      // Only once nothing else can start, since a retry would make up for a worker that was not woken.
      if (ready === waiting) await queue.retryAll();
    }
    for (const [number, { id, hasSucceeded = false }] of this.#messages.entries()) {
      assertEquals(hasSucceeded, id !== undefined, `whether job ${number} has run`);
    }
    await queue.configure({ concurrency: null, groupConcurrency: null, rateLimit: null });
    for await (const { keyTuple: [, , kind] } of client.database(QUEUE_DATABASE).list()) {
      assert([undefined, "activity", "idle", "wake"].includes(kind as string), `a "${kind}" key is left`);
    }
  }
}

/** A new cluster accepts the controls only once every member has been reachable, which a fault can delay. */
async function waitForLevel({ client, platform }: Application): Promise<void> {
  while (!await client.queue(CHECKED_QUEUE).resume().then(() => true, () => false)) {
    await pause(platform, 200);
  }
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
