/**
 * Runs the real queue consumer against simulated nodes, and checks its deliveries against a model: no message is lost or
 * early, every redelivery has a cause, and the first success ends a job.
 */
import { assert, assertEquals } from "@std/assert";
import { MAX_LAPSES, SUSPECT_LAPSES } from "../../packraft/mod.ts";
import {
  ClaimLostError,
  Client,
  type Job,
  NonRetryableError,
  pause,
  type Queue,
  RpcCalls,
  RpcClient,
} from "../../src/client/mod.ts";
import { Random } from "../../sim/platform/mod.ts";
import { HEALTHY_NETWORK } from "../../sim/platform/network.ts";
import { addressAt } from "../../sim/bootstrap.ts";
import { advanceAsync, prepareRun } from "../../sim/run.ts";
import { NO_ASYNC_CLIENTS, NO_FAULTS } from "../../sim/settings.ts";
import { VirtualClientPlatform } from "../../sim/workload/library_platform.ts";
import type { World } from "../../sim/world.ts";

export type Faults = "none" | "workers" | "all";

const TTL_MS = 1_500;
const BACKOFF_MS = [200, 900];
const FAULTS_MS = 15_000;
const DRAIN_LIMIT_MS = 180_000;
const BURSTS = 6;
/** A claim survives any combination of requests that are faster than this. */
const SLOW_REQUEST_MS = TTL_MS / 6;
/** The cluster's wall clock is an estimate from its nodes' readings. */
const CLOCK_ERROR_MS = 50;
const CLUSTER_FAULTS = {
  partition: 10,
  clog: 10,
  kill: 15,
  powerCut: 5,
  pause: 10,
  diskStall: 5,
  transfer: 10,
};

interface Message {
  id?: string;
  readonly dueMs: number;
  /** How many of its deliveries throw. */
  readonly failures: number;
  /** Whether they throw a `NonRetryableError`. */
  readonly isHopeless: boolean;
  readonly killsWorker: boolean;
  readonly blockMs: number;
  readonly waitMs: number;
  readonly deliveries: Delivery[];
}

interface Delivery {
  readonly worker: Application;
  readonly job: Job<number>;
  readonly startMs: number;
  endMs?: number;
  outcome?: "returned" | "threw";
  isReportedLost?: boolean;
  /** Whether the handler returned before its signal was aborted. */
  hasSucceeded?: boolean;
}

/** A process with a client. */
class Application {
  readonly platform: VirtualClientPlatform;
  readonly counts = { ok: 0, unknown: 0 };
  readonly client: Client;
  readonly queue: Queue<number>;
  readonly stop = new AbortController();
  /** Whether the run has killed or paused it. */
  isDisturbed = false;
  /** When it was dead, paused or waiting for a response. */
  readonly delays: { fromMs: number; upToMs: number }[] = [];

  constructor(world: World, id: number, timesRequests: boolean) {
    const platform = this.platform = new VirtualClientPlatform(world.process(`application ${id}`));
    const servers = world.hosts.map(({ port }) => ({ host: "sim", port: addressAt(port).clientPort }));
    const clientId = new Uint8Array(16).fill(id);
    const rpc = new RpcClient({
      servers,
      platform,
      clientId,
      attemptTimeoutMs: 400,
      timeoutMs: DRAIN_LIMIT_MS,
    });
    if (timesRequests) {
      const submit = rpc.submit.bind(rpc);
      const query = rpc.query.bind(rpc);
      rpc.submit = (...args) => this.#time(submit(...args));
      rpc.query = (...args) => this.#time(query(...args));
    }
    this.client = new Client(new RpcCalls(rpc, platform));
    this.queue = this.client.queue("jobs");
  }

  get nowMs(): number {
    return this.platform.process.trueMs;
  }

  /** Infinity kills the process. */
  freeze(durationMs: number): void {
    this.delays.push({ fromMs: this.nowMs, upToMs: this.nowMs + durationMs });
    if (durationMs === Infinity) this.platform.process.kill();
    else this.platform.process.pause(durationMs);
  }

  #time<T>(request: Promise<T>): Promise<T> {
    const delay = { fromMs: this.nowMs, upToMs: Infinity };
    this.delays.push(delay);
    return request.finally(() => delay.upToMs = this.nowMs);
  }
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

  createApplication(): Application {
    const application = new Application(this.world, this.applications.length + 1, this.faults === "all");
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
      onError: (error, job) => {
        const { id, deliveries } = this.messages[job.message] as Message;
        const delivery = deliveries.find((each) => each.job === job);
        if (delivery === undefined || !(error instanceof ClaimLostError)) return;
        delivery.isReportedLost = true;
        if (delivery.hasSucceeded && !deliveries.some(mayHaveEndedJob)) {
          this.problems.push(`the first success of ${id} was rejected`);
        }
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
    if (message.blockMs > 0) {
      process.wait(message.blockMs);
      process.pause(process.trueMs - this.world.queue.nowMs);
    } else await pause(platform, message.waitMs);
    if (message.killsWorker) {
      worker.freeze(Infinity);
      this.#replace(worker);
      await new Promise(() => {});
    }
    delivery.endMs = worker.nowMs;
    delivery.outcome = count <= message.failures ? "threw" : "returned";
    delivery.hasSucceeded = delivery.outcome === "returned" && !job.signal.aborted;
    const Failure = message.isHopeless ? NonRetryableError : Error;
    // A real stack is stored with the message, so a seed's run would depend on the checkout's path.
    if (delivery.outcome === "threw") throw Object.assign(new Failure("expected"), { stack: "" });
  }

  async produce(producer: Application): Promise<void> {
    const random = this.#random;
    for (let burst = 0; burst < BURSTS; burst++) {
      const blocks = burst % 3 === 1;
      await Promise.all(Array.from({ length: 5 + random.below(20) }, async (_, position) => {
        const delayMs = random.pick([0, 0, 0, 2_000]);
        const failures = random.pick([0, 0, 0, 0, 1, 2, Infinity]);
        const message: Message = {
          dueMs: producer.nowMs + delayMs,
          failures,
          isHopeless: failures === Infinity && position % 2 === 1,
          killsWorker: this.faults !== "none" && burst === 2 && position === 0,
          blockMs: blocks ? TTL_MS / 4 : 0,
          waitMs: random.pick([0, 1, 5, 20, 300, 2 * TTL_MS]),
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
  return worker.delays.some(({ fromMs, upToMs }) =>
    upToMs - fromMs > SLOW_REQUEST_MS && upToMs > startMs - TTL_MS && fromMs < endMs + TTL_MS
  );
}

function checkDeliveries({ id, dueMs, isHopeless, deliveries }: Message, faults: Faults): void {
  const accepted = deliveries.filter((each) => mayHaveEndedJob(each) && canReport(each));
  assert(accepted.length <= 1, `${id} succeeded again without a report of a lost claim`);
  let failureCount = 0;
  for (const [at, delivery] of deliveries.entries()) {
    const { job, startMs, endMs = Infinity, outcome, isReportedLost } = delivery;
    const label = `delivery ${at + 1} of ${id}`;
    const next = deliveries[at + 1];
    assertEquals(job.id, id);
    assert(startMs >= dueMs - CLOCK_ERROR_MS, `${label} was ${dueMs - startMs} ms early`);
    if (faults === "none") {
      assertEquals([job.attempt, job.isLastAttempt], [at + 1, at === BACKOFF_MS.length], label);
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
    assertEquals(outcome, "threw", `${label} was repeated without a cause`);
    const backoffMs = isHopeless ? undefined : BACKOFF_MS[failureCount++];
    assert(backoffMs !== undefined, `${label} was retried beyond its schedule`);
    assert(next.startMs >= endMs + backoffMs - CLOCK_ERROR_MS, `${label} was retried early`);
  }
}

async function checkOutcomes({ messages, faults }: QueueRun, { client, queue, platform }: Application) {
  for (let emptyCount = 0; emptyCount < 4; await pause(platform, TTL_MS)) {
    const { ready, delayed, claimed } = await queue.stats();
    emptyCount = ready + delayed + claimed === 0 ? emptyCount + 1 : 0;
  }
  const failed = new Set(await Array.fromAsync(queue.list("failed"), ({ id }) => id));
  assertEquals((await queue.stats()).completed, messages.length - failed.size, "the count of completed jobs");
  const dead = new Set(await Array.fromAsync(client.list({ prefix: "dead/" }), ({ data }) => data));
  for (const [number, message] of messages.entries()) {
    const { id = "", killsWorker, failures, deliveries } = message;
    checkDeliveries(message, faults);
    // A healthy message may fail if injected faults, unlike another message, ended all its deliveries as a suspect.
    const unlucky = deliveries.filter((each) =>
      each.job.attempt > SUSPECT_LAPSES && each.worker.isDisturbed && mayHaveLapsed(each)
    );
    if (unlucky.length >= MAX_LAPSES - SUSPECT_LAPSES && dead.has(number)) continue;
    const shouldFail = killsWorker || failures === Infinity;
    assertEquals([failed.has(id), dead.has(number)], [shouldFail, shouldFail], `whether ${id} has failed`);
    assert(shouldFail || deliveries.some(mayHaveEndedJob), `${id} was lost`);
  }
}

/** Throws if the model is violated. Resolves to the number of lost claims that were reported. */
export async function runQueueModel(seed: number, faults: Faults): Promise<number> {
  const { world } = prepareRun({
    seed,
    // Delays follow the cluster's wall clock, which jumps at a failover if the hosts' clocks differ.
    onCreate: ({ hosts }) => hosts.forEach(({ wallClock }) => wallClock.synchronize()),
    override: {
      nodes: 3,
      safetyMs: FAULTS_MS,
      ...NO_ASYNC_CLIENTS,
      leaderIsolation: 0,
      network: HEALTHY_NETWORK,
      faults: { ...NO_FAULTS, ...faults === "all" && CLUSTER_FAULTS },
      snapshotAfterBytes: 20_000,
    },
  });
  const run = new QueueRun(world, seed, faults);
  for (let i = 0; i < 3; i++) run.startWorker();
  for (let atMs = 3_000; atMs < FAULTS_MS; atMs += 2_700) world.queue.at(atMs, () => run.disturbWorker());
  world.queue.at(FAULTS_MS, () => world.healCore(world.nodes));
  const producer = run.createApplication();
  let isDone = false;
  run.produce(producer).then(() => checkOutcomes(run, producer))
    .catch((error) => run.problems.push(`${error}`)).finally(() => isDone = true);
  // Listing yields through more promises than one round of settling covers.
  while (!isDone && world.queue.nowMs < DRAIN_LIMIT_MS) {
    producer.platform.hasPendingEvents = true;
    await advanceAsync(world, run.applications, 100);
  }
  const problems = [...run.problems, ...isDone ? [] : ["the queue did not drain"]];
  for (const { client } of run.applications) void client.close();
  assertEquals(problems, [], `seed ${seed}, faults: ${faults}`);
  return run.messages.flatMap(({ deliveries }) => deliveries).filter((each) => each.isReportedLost).length;
}
