/**
 * Runs the real queue consumer against simulated nodes, and checks its deliveries against a model: no message is lost or
 * early, every redelivery has a cause, the first success ends a job, and lookups and counts miss none.
 */
import { assert, assertEquals } from "@std/assert";
import { MAX_LAPSES } from "../../packraft/mod.ts";
import { ClaimLostError, type Job, NonRetryableError, pause, RetryLaterError } from "../../src/client/mod.ts";
import { Random } from "../../sim/platform/mod.ts";
import type { World } from "../../sim/world.ts";
import { runControlsModel } from "./queue_controls_model.ts";
import { runEndingsModel } from "./queue_endings_model.ts";
import { runPoisonModel } from "./queue_poison_model.ts";
import {
  Application,
  createQueueWorld,
  DRAIN_LIMIT_MS,
  type Faults,
  FAULTS_MS,
  finishRun,
  TTL_MS,
} from "./queue_world.ts";

const BACKOFF_MS = [200, 900];
const POSTPONE_MS = 1_200;
const BURSTS = 6;
const MIN_BURST_MESSAGES = 5;
const MAX_BURST_MESSAGES = 24;
/** A claim survives any combination of requests that are faster than this. */
const SLOW_REQUEST_MS = TTL_MS / 6;
/**
 * One seed in 16 has a cluster that commits 20 commands a second, so that a burst of enqueues can hold up a renewal
 * until the claim has lapsed. There, a run with worker faults counts a request of this length as one too: it uses all
 * the time between a renewal falling due and the lapse.
 */
const OVERLOADED_REQUEST_MS = 2 * TTL_MS / 3;
/** The cluster's wall clock is an estimate from its nodes' readings. */
const CLOCK_ERROR_MS = 50;

interface Message {
  id?: string;
  readonly dueMs: number;
  /** How many of its deliveries throw. */
  readonly failures: number;
  /** Whether they throw a `NonRetryableError`. */
  readonly isHopeless: boolean;
  readonly killsWorker: boolean;
  /** Which of its deliveries puts it off, from 1; 0 for none. */
  readonly postponedDelivery: number;
  /** The calls of `retry()` that have made it ready. */
  readonly retries: { readonly fromMs: number; readonly upToMs: number }[];
  readonly blockMs: number;
  readonly waitMs: number;
  readonly deliveries: Delivery[];
}

interface Delivery {
  readonly worker: Application;
  readonly job: Job<number>;
  readonly startMs: number;
  endMs?: number;
  outcome?: "returned" | "threw" | "threwWhileStopping" | "postponed" | "handedBack";
  isReportedLost?: boolean;
  /** Whether `onFailed` was called. */
  isReportedFailed?: boolean;
  /** Whether the handler returned before its signal was aborted. */
  hasSucceeded?: boolean;
}

class QueueRun {
  readonly messages: Message[] = [];
  readonly applications: Application[] = [];
  readonly problems: string[] = [];
  readonly #workers = new Set<Application>();
  readonly #random: Random;

  constructor(readonly world: World, seed: number, readonly faults: Faults) {
    this.#random = new Random(seed, "queue workload");
  }

  get #slowRequestMs(): number {
    if (this.faults === "none") return Infinity;
    if (this.faults === "all") return SLOW_REQUEST_MS;
    const { syncMs, maxBatchCommands } = this.world.settings;
    const burstMs = syncMs * MAX_BURST_MESSAGES / maxBatchCommands;
    return burstMs > OVERLOADED_REQUEST_MS ? OVERLOADED_REQUEST_MS : Infinity;
  }

  createApplication(): Application {
    const application = new Application(this.world, this.applications.length + 1, this.#slowRequestMs);
    this.applications.push(application);
    return application;
  }

  startWorker(): void {
    const worker = this.createApplication();
    const concurrency = this.#random.pick([1, 5, 100]);
    const running = new Set<Job<number>>();
    this.#workers.add(worker);
    worker.queue.listen(async (_, job) => {
      if ([...running.add(job)].filter(({ signal }) => !signal.aborted).length > concurrency) {
        this.problems.push(`more than ${concurrency} handlers ran`);
      }
      await this.#handle(worker, job).finally(() => running.delete(job));
    }, {
      concurrency,
      claimTtlMs: TTL_MS,
      signal: worker.stop.signal,
      shutdownTimeoutMs: this.#random.pick([7_000, 100]),
      onError: (error, job) => {
        const { id, deliveries } = this.messages[job.message] as Message;
        const delivery = deliveries.find((each) => each.job === job);
        if (delivery !== undefined && error instanceof DOMException) {
          delivery.outcome = "handedBack";
          delivery.endMs = worker.nowMs;
        }
        if (delivery === undefined || !(error instanceof ClaimLostError)) return;
        delivery.isReportedLost = true;
        if (delivery.hasSucceeded && !deliveries.some(mayHaveEndedJob)) {
          this.problems.push(`the first success of ${id} was rejected`);
        }
      },
      onFailed: (_, job) => {
        const { deliveries } = this.messages[job.message] as Message;
        (deliveries.find((each) => each.job === job) as Delivery).isReportedFailed = true;
      },
    }).catch((error) => this.problems.push(`listen() rejected: ${error}`));
  }

  /** A graceful restart is not a fault, so it excuses nothing. */
  disturbWorker(): void {
    // An idle worker has no claim to lose.
    const busy = this.messages.flatMap(({ deliveries }) => deliveries)
      .filter(({ worker, endMs }) => endMs === undefined && this.#workers.has(worker)).map(({ worker }) =>
        worker
      );
    const worker = this.#random.pick(busy.length > 0 ? busy : [...this.#workers]);
    const kind = this.faults === "none" ? "stop" : this.#random.pick(["stop", "kill", "pause"]);
    worker.isDisturbed ||= kind !== "stop";
    if (kind === "pause") return worker.freeze(this.#random.between(0.5, 3) * TTL_MS);
    if (kind === "kill") worker.freeze(Infinity);
    else worker.platform.after(0, () => worker.stop.abort());
    this.#replace(worker);
  }

  #replace(worker: Application): void {
    if (this.#workers.delete(worker)) this.startWorker();
  }

  async #handle(worker: Application, job: Job<number>): Promise<void> {
    const { platform, platform: { process } } = worker;
    const message = this.messages[job.message] as Message;
    const delivery: Delivery = { worker, job, startMs: worker.nowMs };
    const count = message.deliveries.push(delivery);
    if (message.blockMs > 0) process.block(message.blockMs);
    else await pause(platform, message.waitMs);
    if (delivery.outcome === "handedBack") return;
    if (message.killsWorker) {
      worker.freeze(Infinity);
      this.#replace(worker);
      await new Promise(() => {});
    }
    delivery.endMs = worker.nowMs;
    if (count === message.postponedDelivery) {
      delivery.outcome = "postponed";
      throw new RetryLaterError({ delayMs: POSTPONE_MS });
    }
    delivery.outcome = count <= message.failures ? "threw" : "returned";
    delivery.hasSucceeded = delivery.outcome === "returned" && !job.signal.aborted;
    if (delivery.outcome === "returned") return;
    if (worker.stop.signal.aborted && !message.isHopeless) delivery.outcome = "threwWhileStopping";
    const Failure = message.isHopeless ? NonRetryableError : Error;
    // A real stack is stored with the message, so a seed's run would depend on the checkout's path.
    throw Object.assign(new Failure("expected"), { stack: "" });
  }

  /** Looks up and counts messages while they move, and ends the wait of some. */
  async inspect({ queue, platform, platform: { process } }: Application): Promise<void> {
    for (; process.trueMs < FAULTS_MS; await pause(platform, 100)) {
      const accepted = this.messages.filter(({ id }) => id !== undefined);
      if (accepted.length === 0) continue;
      const { ready, delayed, claimed, failed, completed } = await queue.stats();
      const total = ready + delayed + claimed + failed + completed;
      assert(
        total >= accepted.length && total <= this.messages.length,
        `counted ${total} of ${accepted.length} jobs`,
      );
      const message = this.#random.pick(accepted.slice(-20));
      const { id = "", deliveries, failures, killsWorker } = message;
      const found = await queue.get(id);
      if (found === undefined) {
        assert(deliveries.some(({ hasSucceeded }) => hasSucceeded), `${id} was not found`);
      } else assertEquals(found.message, this.messages.indexOf(message));
      // One that fails for good just before the retry would get its attempts back.
      if (found?.state !== "delayed" || failures === Infinity || killsWorker) continue;
      const fromMs = process.trueMs;
      if (await queue.retry(id)) message.retries.push({ fromMs, upToMs: process.trueMs });
    }
  }

  /** Stops one worker after another in mid-job. They have a queue of their own, so that it always has a backlog. */
  async redeploy({ client, platform }: Application): Promise<void> {
    const queue = client.queue<number>("backlog");
    for (let number = 0; number < 4; number++) await queue.enqueue(number);
    for (; platform.process.trueMs < FAULTS_MS; await pause(platform, 1_000)) {
      const stop = new AbortController();
      let job: Job<number> | undefined;
      let stoppedMs = 0;
      await queue.listen((_, started) => {
        job = started;
        stoppedMs = platform.now();
        stop.abort();
        return new Promise(() => {});
      }, {
        concurrency: 1,
        claimTtlMs: DRAIN_LIMIT_MS,
        signal: stop.signal,
        shutdownTimeoutMs: 100,
        onError() {},
      });
      // A worker gives up on handing its job back after two seconds. That takes an outage, or a burst of
      // enqueues in a cluster that commits one command at a time.
      const hasGivenUp = platform.now() - stoppedMs >= 2_000;
      if ((await queue.get(job!.id))?.state === "claimed" && hasGivenUp) return;
      const ready = await Array.fromAsync(
        queue.list("ready"),
        ({ message, attempts }) => [message, attempts],
      );
      assertEquals(ready, [[0, 0], [1, 0], [2, 0], [3, 0]], "the backlog after a deploy");
    }
  }

  async produce(producer: Application): Promise<void> {
    const random = this.#random;
    for (let burst = 0; burst < BURSTS; burst++) {
      const blocks = burst % 3 === 1;
      const length = MIN_BURST_MESSAGES + random.below(MAX_BURST_MESSAGES - MIN_BURST_MESSAGES + 1);
      await Promise.all(Array.from({ length }, async (_, position) => {
        const delayMs = random.pick([0, 0, 0, 2_000]);
        const failures = random.pick([0, 0, 0, 0, 1, 2, Infinity]);
        const message: Message = {
          dueMs: producer.nowMs + delayMs,
          failures,
          isHopeless: failures === Infinity && position % 2 === 1,
          killsWorker: this.faults !== "none" && burst === 2 && position === 0,
          blockMs: blocks ? TTL_MS / 4 : 0,
          waitMs: random.pick([0, 1, 5, 20, 300, 2 * TTL_MS]),
          postponedDelivery: random.pick([0, 0, 0, 1, 2]),
          retries: [],
          deliveries: [],
        };
        const number = this.messages.push(message) - 1;
        const options = { delayMs, backoffScheduleMs: BACKOFF_MS, keysIfUndelivered: [`dead/${number}`] };
        message.id = (await producer.queue.enqueue(number, options)).id;
      }));
      await pause(producer.platform, FAULTS_MS / BURSTS);
    }
  }
}

function mayHaveEndedJob({ hasSucceeded, isReportedLost }: Delivery): boolean {
  return hasSucceeded === true && !isReportedLost;
}

function canReport({ worker }: Delivery): boolean {
  return worker.platform.process.isAlive && !worker.stop.signal.aborted;
}

/** Whether a fault may have made the claim lapse before the delivery's outcome was recorded. */
function mayHaveLapsed({ worker, startMs, endMs = Infinity }: Delivery): boolean {
  return worker.delays.values().some(({ fromMs, upToMs }) =>
    upToMs > startMs - TTL_MS && fromMs < endMs + TTL_MS
  );
}

function checkDeliveries({ id, dueMs, isHopeless, deliveries, retries }: Message, faults: Faults): void {
  const accepted = deliveries.filter((each) => mayHaveEndedJob(each) && canReport(each));
  assert(accepted.length <= 1, `${id} succeeded again without a report of a lost claim`);
  const wasRetried = (afterMs: number, beforeMs: number) =>
    retries.some(({ fromMs, upToMs }) => upToMs >= afterMs && fromMs <= beforeMs);
  let failureCount = 0;
  for (const [at, delivery] of deliveries.entries()) {
    const { job, startMs, endMs = Infinity, outcome, isReportedLost } = delivery;
    const label = `delivery ${at + 1} of ${id}`;
    const next = deliveries[at + 1];
    assertEquals(job.id, id);
    assert(
      startMs >= dueMs - CLOCK_ERROR_MS || wasRetried(0, startMs),
      `${label} was ${dueMs - startMs} ms early`,
    );
    if (faults === "none") {
      assertEquals(
        [job.attempt, job.isLastAttempt],
        [failureCount + 1, failureCount === BACKOFF_MS.length],
        label,
      );
    }
    if (mayHaveLapsed(delivery)) {
      const isRepeated = outcome === "returned" && next !== undefined && next.job.attempt > job.attempt;
      if (isRepeated && canReport(delivery)) {
        assert(isReportedLost || delivery.hasSucceeded, `${label} lost its claim silently`);
      }
      continue;
    }
    const isOvertaken = deliveries.some((other) => mayHaveLapsed(other) && mayHaveEndedJob(other));
    assert(!isReportedLost || isOvertaken, `${label} lost its claim without a fault`);
    // A frozen worker can start a delivery after its successor.
    if (next === undefined || (next.job.attempt < job.attempt && mayHaveLapsed(next))) continue;
    if (outcome === "handedBack" || outcome === "threwWhileStopping") continue;
    assert(outcome === "threw" || outcome === "postponed", `${label} was repeated without a cause`);
    const backoffMs = outcome === "postponed"
      ? POSTPONE_MS
      : isHopeless
      ? undefined
      : BACKOFF_MS[failureCount++];
    assert(backoffMs !== undefined, `${label} was retried beyond its schedule`);
    assert(
      next.startMs >= endMs + backoffMs - CLOCK_ERROR_MS || wasRetried(endMs, next.startMs),
      `${label} was retried early`,
    );
  }
}

async function checkOutcomes({ messages, faults }: QueueRun, { client, queue, platform }: Application) {
  for (let emptyCount = 0; emptyCount < 4; await pause(platform, TTL_MS)) {
    const { ready, delayed, claimed } = await queue.stats();
    emptyCount = ready + delayed + claimed === 0 ? emptyCount + 1 : 0;
  }
  const failed = new Set(await Array.fromAsync(queue.list("failed"), ({ id }) => id));
  assertEquals((await queue.stats()).completed, messages.length - failed.size, "the count of completed jobs");
  if (faults === "none") {
    const thrown = messages.flatMap(({ deliveries }) => deliveries).filter(({ outcome }) =>
      outcome === "threw"
    );
    assertEquals((await queue.stats()).failedAttempts, thrown.length, "the count of failed attempts");
  }
  const dead = new Set(await Array.fromAsync(client.list({ prefix: "dead/" }), ({ data }) => data));
  for (const [number, message] of messages.entries()) {
    const { id = "", killsWorker, failures, deliveries } = message;
    checkDeliveries(message, faults);
    const reportCount = deliveries.filter(({ isReportedFailed }) => isReportedFailed).length;
    const failureCount = Number(dead.has(number));
    // A fault can skip `onFailed`, but cannot make it wrong.
    assert(
      faults === "none" ? reportCount === failureCount : reportCount <= failureCount,
      `onFailed was called ${reportCount} times for ${id}`,
    );
    // A healthy job may fail if an injected fault, unlike another job, ended the delivery in which it ran alone.
    const wasUnlucky = deliveries.some((each) =>
      each.job.attempt >= MAX_LAPSES && each.worker.isDisturbed && mayHaveLapsed(each)
    );
    if (wasUnlucky && dead.has(number)) continue;
    const shouldFail = killsWorker || failures === Infinity;
    assertEquals([failed.has(id), dead.has(number)], [shouldFail, shouldFail], `whether ${id} has failed`);
    assert(shouldFail || deliveries.some(mayHaveEndedJob), `${id} was lost`);
  }
}

/** Throws if the model is violated. Resolves to how often the rarer transitions happened. */
export async function runQueueModel(seed: number, faults: Faults) {
  const world = createQueueWorld(seed, faults);
  const run = new QueueRun(world, seed, faults);
  for (let i = 0; i < 3; i++) run.startWorker();
  for (let atMs = 3_000; atMs < FAULTS_MS; atMs += 2_700) world.queue.at(atMs, () => run.disturbWorker());
  const producer = run.createApplication();
  const work = Promise.all([run.produce(producer), run.inspect(producer), run.redeploy(producer)]).then(() =>
    checkOutcomes(run, producer)
  );
  await finishRun(run, producer, work, `seed ${seed}, faults: ${faults}`);
  const deliveries = run.messages.flatMap(({ deliveries }) => deliveries);
  return {
    blocked: run.messages.filter(({ blockMs }) => blockMs > 0).flatMap(({ deliveries }) => deliveries)
      .filter(({ startMs, endMs = startMs }) => endMs > startMs).length,
    lost: deliveries.filter(({ isReportedLost }) => isReportedLost).length,
    postponed: deliveries.filter(({ outcome }) => outcome === "postponed").length,
    handedBack: deliveries.filter(({ outcome }) => outcome === "handedBack").length,
    retried: run.messages.flatMap(({ retries }) => retries).length,
  };
}

if (import.meta.main) {
  const [firstSeed = 1, seedCount = 100] = Deno.args.map(Number);
  for (let seed = firstSeed; seed < firstSeed + seedCount; seed++) {
    for (const faults of ["none", "workers", "all"] as const) {
      const models = [runQueueModel, runControlsModel, runEndingsModel];
      for (const run of faults === "none" ? [...models, runPoisonModel] : models) {
        await run(seed, faults).catch((error) => {
          console.error(`seed ${seed}, ${run.name}: ${error}`);
          Deno.exitCode = 1;
        });
      }
    }
    const doneCount = seed - firstSeed + 1;
    if (doneCount % 25 === 0) console.log(`${doneCount} of ${seedCount} seeds`);
  }
  console.log(Deno.exitCode === 0 ? `${seedCount} seeds passed` : "failed");
}
