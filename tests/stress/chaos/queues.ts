/**
 * Enqueues 50,000 messages while nodes and consumers are killed, and checks that each is handled or dead-lettered.
 * Half of them are in tenants' groups, and are enqueued without awaiting. None of those may be handled before the
 * previous one of its group. Meanwhile, `tenant_jobs.ts` checks limits, timeouts and purges in another queue.
 *
 * Some jobs have an outcome, which is awaited through the faults. Some have an effect, which must happen once.
 * For each batch, a further job waits for those outcomes, and must start when they have all ended.
 *
 * ```sh
 * deno task stress queues --minutes 1 [--seed S] [--nodes 1|3|5|7] [--no-faults]
 * ```
 *
 * With `--no-faults`, a duplicate is a violation too.
 *
 * Exit codes: 0 success, 1 violation, 2 usage error.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assertObjectMatch } from "@std/assert";
import { type Client, connect, type JobOutcome } from "../../../src/client/public.ts";
import { NodeCluster } from "../../support/processes/cluster.ts";
import { type Fault, PROCESS_FAULTS } from "./faults.ts";
import { Nemesis } from "./nemesis.ts";
import type { Job } from "./queue_worker.ts";
import { type ChaosSettings, exitOnSignals, parseSettings } from "./settings.ts";
import { TenantJobs } from "./tenant_jobs.ts";
import { eventually, sleep } from "../../support/waiting.ts";

const DEFAULT_MINUTES = 1;
const WORKER = fileURLToPath(new URL("queue_worker.ts", import.meta.url));
const MESSAGES = 50_000;
const BATCH_SIZE = 100;
const CONSUMERS = 4;
const PROGRESS_MS = 10_000;
const TIMEOUT_MS = 300_000;

const GROUPS = 250;
const TENANTS = [undefined, "a", "b", "c", "d"];

const isPoison = (id: number) => id % 100 === 0;
const isGrouped = (id: number) => id % 2 === 1;
const hasOutcome = (id: number) => id % 5 === 0;
const hasEffect = (id: number) => id % 13 === 0;

async function main({ minutes, seed, nodeCount }: ChaosSettings, hasFaults: boolean): Promise<number> {
  await using cluster = await NodeCluster.start({ nodeCount });
  const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
  await using client = await connect(servers, { timeoutMs: TIMEOUT_MS });
  await using otherClient = await connect(servers, { timeoutMs: TIMEOUT_MS });
  // A new cluster accepts tenants once all its members have been reachable, which the faults would delay.
  await eventually(
    "the feature level",
    TIMEOUT_MS,
    () => client.queue("jobs").tenant("a").resume().then(() => true, () => false),
  );
  const tenantJobs = new TenantJobs(client, TIMEOUT_MS);
  const path = `${cluster.directory}/handled`;
  Deno.writeTextFileSync(path, "");
  const consumers = new Set<Deno.ChildProcess>();
  const start = () => {
    const args = ["run", "--quiet", "--no-check", "--allow-net", "--allow-write", WORKER, servers, path];
    const child = new Deno.Command(Deno.execPath(), { args, stdin: "null" }).spawn();
    consumers.add(child);
    void child.status.then(({ code }) => {
      if (consumers.delete(child)) cluster.unexpectedExits.push(`a consumer exited with code ${code}`);
    });
  };
  const kill = (child: Deno.ChildProcess) => consumers.delete(child) && child.kill("SIGKILL");
  addEventListener("unload", () => consumers.forEach(kill));
  while (consumers.size < CONSUMERS) start();
  const killConsumer: Fault = {
    name: "kill a consumer",
    weight: 1,
    inject(_cluster, random, wait) {
      kill(random.pick([...consumers]));
      start();
      return wait(1_000);
    },
  };

  const nemesis = new Nemesis({
    cluster,
    seed,
    faultGroups: hasFaults ? { nodes: PROCESS_FAULTS, consumers: [killConsumer] } : {},
  });
  const progress = setInterval(() => printProgress(path), PROGRESS_MS);
  let outcomes: Map<number, JobOutcome>;
  try {
    [outcomes] = await Promise.all([
      produce(client, minutes * 60_000),
      tenantJobs.run([client, otherClient], minutes * 60_000),
    ]);
    await eventually("the queue to drain", TIMEOUT_MS, () => isDrained(client));
  } finally {
    clearInterval(progress);
    await nemesis.stop();
  }
  // Messages are briefly invisible when their claim or delay expires.
  await sleep(1_000);
  await eventually("the queue to stay empty", TIMEOUT_MS, () => isDrained(client));
  consumers.forEach(kill);

  const deliveries = new Uint32Array(Deno.readFileSync(path).slice().buffer);
  const handled = new Set(deliveries);
  const dead = new Set(
    (await client.list({ prefix: "dead/" }).toArray()).map(({ data }) => (data as Job).id),
  );
  const lost = [...Array(MESSAGES).keys()].filter((id) => !(isPoison(id) ? dead : handled).has(id));
  const duplicates = deliveries.length - handled.size;
  const overtaking = findOvertaking(deliveries);
  const { failed, completed } = await client.queue("jobs").stats();
  console.table({
    enqueued: MESSAGES,
    handled: handled.size,
    "dead-lettered": dead.size,
    "kept as failed": failed,
    lost: lost.length,
    duplicates,
    "out of order": overtaking.length,
    outcomes: outcomes.size,
    effects: await client.count({ prefix: "effects/" }),
    ...tenantJobs.counts,
    ...Object.fromEntries(nemesis.counts),
  });
  const violations = [
    ...lost.slice(0, 10).map((id) =>
      `message ${id} ${dead.has(id) ? "failed although it is healthy" : "was lost"}`
    ),
    ...overtaking.slice(0, 10).map((id) => `message ${id} was handled before the previous one of its group`),
    ...findWrongOutcomes(outcomes).slice(0, 10),
    ...(await findWrongEffects(client)).slice(0, 10),
    ...tenantJobs.violations.slice(0, 10),
    ...cluster.unexpectedExits,
  ];
  if (failed !== dead.size) violations.push(`${dead.size} messages were dead-lettered, but ${failed} kept`);
  if (completed + failed !== MESSAGES) {
    violations.push(`${completed} completed and ${failed} failed of ${MESSAGES}`);
  }
  if (!hasFaults && duplicates > 0) violations.push(`${duplicates} duplicates without a fault`);
  if (violations.length === 0) return 0;
  console.error(`VIOLATION with seed ${seed}:\n${violations.join("\n")}\n${cluster.lastLines()}`);
  return 1;
}

function printProgress(path: string): void {
  const deliveryCount = Deno.statSync(path).size / Uint32Array.BYTES_PER_ELEMENT;
  console.error(`${deliveryCount} deliveries of ${MESSAGES} messages`);
}

/**
 * The grouped messages that were handled before their predecessor. A repeated delivery may come at any time.
 */
function findOvertaking(deliveries: Uint32Array): number[] {
  const handled = new Set<number>();
  return [...deliveries].filter((id) => {
    const previous = id - 2 * GROUPS;
    return !handled.add(id).has(previous) && isGrouped(id) && previous >= 0;
  });
}

function findWrongOutcomes(outcomes: Map<number, JobOutcome>): string[] {
  const isRight = (id: number, outcome: JobOutcome) =>
    isPoison(id) ? outcome.state === "failed" : outcome.state === "completed" && outcome.result === id;
  return [...outcomes].filter(([id, outcome]) => !isRight(id, outcome))
    .map(([id, outcome]) => `message ${id} has the outcome ${JSON.stringify(outcome)}`);
}

async function findWrongEffects(client: Client): Promise<string[]> {
  const effects = await client.list({ prefix: "effects/" }).toArray();
  const counts = new Map(effects.map(({ keyText, text }) => [keyText, Number(text)]));
  const miscounted = [...Array(MESSAGES).keys()].flatMap((id) => {
    const count = counts.get(`effects/${id}`) ?? 0;
    return count === Number(hasEffect(id) && !isPoison(id)) ? [] : `message ${id} took effect ${count} times`;
  });
  // A job's completion deletes its key, so only a delivery that has lost its claim can have written it since.
  const unfenced = await client.list({ prefix: "progress/" }).toArray();
  return [
    ...miscounted,
    ...unfenced.map(({ keyText }) => `${keyText} was written after its job's completion`),
  ];
}

async function isDrained(client: Client): Promise<boolean> {
  const { ready, delayed, claimed } = await client.queue("jobs").stats();
  return ready + delayed + claimed === 0;
}

/** Enqueues the messages over `durationMs`, and resolves to the outcomes of those that have one. */
async function produce(client: Client, durationMs: number): Promise<Map<number, JobOutcome>> {
  const startMs = performance.now();
  const outcomes = new Map<number, JobOutcome>();
  const waitFor = async (id: number) =>
    outcomes.set(id, await client.waitForOutcome(`outcomes/${id}`, { timeoutMs: TIMEOUT_MS }));
  const batches: Promise<unknown>[] = [];
  for (let first = 0; first < MESSAGES; first += BATCH_SIZE) {
    await sleep(Math.max(0, startMs + durationMs * first / MESSAGES - performance.now()));
    const ids = Array.from({ length: BATCH_SIZE }, (_, at) => first + at);
    const writes: Promise<unknown>[] = [];
    const batch = client.atomic();
    for (const id of ids) {
      const job: Job = {
        id,
        isPoison: isPoison(id),
        failures: Number(id % 11 === 0),
        hasEffect: hasEffect(id),
      };
      const options = {
        priority: id % 3,
        backoffScheduleMs: [10, 100],
        keysIfUndelivered: [`dead/${id}`],
        outcome: hasOutcome(id) ? { key: `outcomes/${id}`, ttlMs: 10 * TIMEOUT_MS } : undefined,
      };
      if (isGrouped(id)) writes.push(client.queue("jobs").enqueue(job, { ...options, ...chooseGroup(id) }));
      else batch.enqueue("jobs", job, { ...options, delayMs: id % 7 === 0 ? 500 : 0 });
    }
    writes.push(batch.commit());
    const children = ids.filter(hasOutcome);
    batches.push(
      Promise.all(writes).then(() => Promise.all([...children.map(waitFor), join(client, children)])),
    );
  }
  await Promise.all(batches);
  return outcomes;
}

/** Runs a job after these, and throws unless it finds that none of them is pending. */
async function join(client: Client, ids: readonly number[]): Promise<void> {
  const keys = ids.map((id) => `outcomes/${id}`);
  const enqueued = await client.queue<string[], number>("joins").enqueue(keys, {
    after: { keys, timeoutMs: 10 * TIMEOUT_MS },
    outcome: { prefix: "joins/", ttlMs: 10 * TIMEOUT_MS },
  });
  assertObjectMatch(await client.waitForOutcome(enqueued, { timeoutMs: TIMEOUT_MS }), {
    state: "completed",
    result: 0,
  });
}

/** All tenants use the same names for their groups. */
function chooseGroup(id: number): { tenant: string | undefined; group: string } {
  const number = Math.floor(id / 2) % GROUPS;
  return { tenant: TENANTS[number % TENANTS.length], group: `${Math.floor(number / TENANTS.length)}` };
}

if (import.meta.main) {
  exitOnSignals();
  const args = Deno.args.filter((arg) => arg !== "--no-faults");
  const settings = parseSettings(args, DEFAULT_MINUTES);
  if (settings === undefined) {
    console.error(
      "usage: deno task stress queues [--minutes MINUTES] [--seed SEED] [--nodes 1|3|5|7] [--no-faults]",
    );
  }
  Deno.exit(settings === undefined ? 2 : await main(settings, !Deno.args.includes("--no-faults")));
}
