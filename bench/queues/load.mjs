/**
 * The load of `deno task bench queues`, through the public APIs of drafty, BullMQ and GroupMQ. The systems
 * take turns, after one round to warm up. It prints samples as lines of JSON, and fails unless every job ran
 * exactly once with its content, and in the order of its group.
 *
 * `bench/suite/queues.ts` starts the servers, and describes them in the only argument.
 */
import assert from "node:assert";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { Agent, request } from "node:http";
import { createRequire } from "node:module";
import process from "node:process";
import { createInterface } from "node:readline";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";

const plan = JSON.parse(process.argv[2]);
const BULK_JOBS = 500;
const TENANTS = 1_000;
/** The ways in which jobs are spread over groups. GroupMQ has no tenants, so it gets only their groups. */
const GROUPED = { label: ", 1,000 groups", groupCount: 1_000 };
const TENANTED = { label: ", 1,000 tenants of 10 groups", groupCount: 10 * TENANTS, hasTenants: true };
/** Limits that every job is checked and counted against, but that none reaches. */
const TENANT_LIMITS = {
  tenantConcurrency: 100,
  tenantRateLimit: { max: 10_000, windowMs: 1_000 },
  tenantMaxJobs: 100_000,
};
const LATENCY_INTERVAL_MS = 50;
/** How long both systems keep a result. None expires during a run. */
const RESULT_TTL_MS = 3_600_000;
const FAN_OUT = 10_000;
/** A flow is a parent job and its children. How many flows, how many at once, and the children of each. */
const FLOW_LOADS = [[100, 1, 10], [1_000, 100, 10], [5, 1, 900]];
const FLOW_CONCURRENCY = 100;
const US_PER_CLOCK_TICK = 10_000;

const scaled = (count) => Math.ceil(count * plan.scale);
const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

let outcomeCount = 0;
const createOutcomeKey = () => `results/${outcomeCount++}`;

/** About 200 bytes. */
function createJob(n) {
  return {
    n,
    tenant: `tenant-${n % 100}`,
    url: "https://example.com/hooks/orders",
    body: String(n).padEnd(120, "x"),
  };
}

async function connectDrafty({ side, pids, servers, httpAddress }) {
  const { connect } = await import(pathToFileURL(`${plan.folder}/${side}/src/client/public.js`));
  const producer = await connect({ servers, timeoutMs: 60_000 });
  const consumer = await connect({ servers, timeoutMs: 60_000 }); // BullMQ's worker has its own connection too
  const queue = producer.queue("jobs");
  return {
    side,
    pids,
    rowGroups: [pids.length === 1 ? "1 node" : "3 nodes"],
    add: (job) => queue.enqueue(job),
    addBulk: (jobs) => jobs.reduce((atomic, job) => atomic.enqueue(queue, job), producer.atomic()).commit(),
    addToGroup: (job, group, tenant) => queue.enqueue(job, tenant ? { group, tenant } : { group }),
    // A baseline may be from before tenants.
    setTenantLimits: queue.tenant &&
      ((isOn) =>
        queue.configure(
          Object.fromEntries(
            Object.entries(TENANT_LIMITS).map(([name, limit]) => [name, isOn ? limit : null]),
          ),
        )),
    createWorker(concurrency, handler) {
      const stop = new AbortController();
      return {
        run: () => consumer.queue("jobs").listen(handler, { concurrency, signal: stop.signal }),
        close: () => stop.abort(),
      };
    },
    async count() {
      const { ready, delayed, claimed, failed } = await queue.stats();
      return ready + delayed + claimed + failed;
    },
    async readAccountedBytes() {
      const metrics = await (await fetch(`http://${httpAddress}/metrics`)).text();
      return Number(/^drafty_quota_used_bytes\S* (\S+)/m.exec(metrics)[1]);
    },
    // A baseline may be from before outcomes.
    resultPaths: pids.length === 1 && producer.waitForOutcome
      ? [createLibraryPath(producer, consumer), createJsonPath(httpAddress)]
      : [],
    // A baseline may be from before `after`.
    flows: pids.length === 1 && producer.getOutcomes && createDraftyFlows(producer, consumer),
  };
}

/**
 * `run` enqueues a flow atomically, and resolves to its parent's result. `startWorkers` gets the handler of a
 * child, and that of the children's results, and resolves to the function that stops both.
 */
function createDraftyFlows(producer, consumer) {
  const createOutcome = (key = createOutcomeKey()) => ({ key, ttlMs: RESULT_TTL_MS });
  return {
    async run(children) {
      const [atomic, keys, outcome] = [producer.atomic(), children.map(createOutcomeKey), createOutcome()];
      for (const [at, job] of children.entries()) {
        atomic.enqueue("children", job, { outcome: createOutcome(keys[at]) });
      }
      await atomic.enqueue("parents", keys, { outcome, after: { keys, timeoutMs: RESULT_TTL_MS } }).commit();
      return (await producer.waitForOutcome(outcome.key)).result;
    },
    startWorkers(handleChild, handleResults) {
      const stop = new AbortController();
      const options = { concurrency: FLOW_CONCURRENCY, signal: stop.signal };
      const handleParent = async (keys) =>
        handleResults((await consumer.getOutcomes(keys)).map(({ result }) => result));
      const running = Promise.all([
        consumer.queue("children").listen(handleChild, options),
        consumer.queue("parents").listen(handleParent, options),
      ]);
      return () => (stop.abort(), running);
    },
  };
}

/**
 * A way from an enqueue to its result. `call` resolves to one job's result, and `callAll` to those of many.
 * `startWorker` resolves to the function that stops it.
 */
function createLibraryPath(producer, consumer) {
  const createOptions = () => ({ outcome: { key: createOutcomeKey(), ttlMs: RESULT_TTL_MS } });
  const waitForResult = async ({ outcome }) => (await producer.waitForOutcome(outcome.key)).result;
  const queue = producer.queue("results");
  return {
    async call(job) {
      const options = createOptions();
      await queue.enqueue(job, options);
      return waitForResult(options);
    },
    callAll: (jobs) =>
      callInBulk(jobs, waitForResult, async (batch) => {
        const [atomic, options] = [producer.atomic(), batch.map(createOptions)];
        for (const [at, job] of batch.entries()) atomic.enqueue(queue, job, options[at]);
        await atomic.commit();
        return options;
      }),
    startWorker(concurrency, handler) {
      const stop = new AbortController();
      const running = consumer.queue("results").listen(handler, { concurrency, signal: stop.signal });
      return () => (stop.abort(), running);
    },
  };
}

/** The producer and the workers both use the JSON API, as a program in another language would. */
function createJsonPath(httpAddress) {
  const agent = new Agent({ keepAlive: true });
  async function send(path, body) {
    const options = { agent, method: body ? "POST" : "GET" };
    const sent = request(`http://${httpAddress}/v1/${path}`, options).end(body && JSON.stringify(body));
    const [response] = await once(sent, "response");
    if (response.statusCode >= 300) throw new Error(`${path}: ${JSON.stringify(await json(response))}`);
    return response;
  }
  const post = async (action, body) => json(await send(`queues/json-results/${action}`, body));
  return {
    label: ", JSON API",
    async call(job) {
      const key = createOutcomeKey();
      await post("messages", { json: job, outcome: { key, ttl_ms: RESULT_TTL_MS } });
      const { value, version } = await json(await send(`kv/${key}?format=entry`));
      if (JSON.parse(value).state !== "pending") return JSON.parse(value).result;
      const events = await send(`watch/${key}?after=${version}`);
      for await (const line of createInterface(events)) {
        if (!line.startsWith('data: {"kind"')) continue;
        events.destroy();
        return JSON.parse(JSON.parse(line.slice("data: ".length)).value).result;
      }
    },
    startWorker(concurrency, handler) {
      let isStopping = false;
      const running = Array.from({ length: concurrency }, async () => {
        while (!isStopping) {
          // A short poll lets the worker stop without an abort, after which the poll could still claim a job.
          const { message } = await post("claim", { wait_ms: 1_000 });
          if (message) await post("acknowledge", { receipt: message.receipt, result: handler(message.json) });
        }
      });
      return () => (isStopping = true, Promise.all(running));
    },
  };
}

/** Enqueues the jobs batch by batch, and starts to wait for each as soon as it is enqueued. */
async function callInBulk(jobs, waitForResult, addBatch) {
  const results = [];
  for (let first = 0; first < jobs.length; first += BULK_JOBS) {
    results.push(...(await addBatch(jobs.slice(first, first + BULK_JOBS))).map(waitForResult));
  }
  return await Promise.all(results);
}

async function connectBullMq({ side, pids, redisPort }) {
  const require = createRequire(`${plan.folder}/`);
  const { Queue, Worker } = require("bullmq");
  const { Redis } = require("ioredis");
  const connection = { host: "127.0.0.1", port: redisPort };
  const redis = new Redis(connection).on("error", () => {}); // it retries while the server starts
  await redis.ping();
  // drafty does not keep completed jobs either.
  const queue = new Queue("jobs", { connection, defaultJobOptions: { removeOnComplete: true } });
  return {
    side,
    pids,
    rowGroups: ["1 node", "3 nodes"], // both of drafty's clusters are compared with the one Redis
    add: (job) => queue.add("job", job),
    addBulk: (jobs) => queue.addBulk(jobs.map((data) => ({ name: "job", data }))),
    async createWorker(concurrency, handler) {
      const worker = new Worker("jobs", ({ data }) => Promise.resolve(handler(data)), {
        connection,
        concurrency,
        autorun: false,
      });
      await worker.waitUntilReady();
      return worker;
    },
    count: () => queue.getJobCountByTypes("waiting", "delayed", "active", "failed"),
    readAccountedBytes: async () => Number(/used_memory:(\d+)/.exec(await redis.info("memory"))[1]),
    resultPaths: [await createBullMqPath(require("bullmq"), connection)],
    flows: await createBullMqFlows(require("bullmq"), connection),
  };
}

async function createBullMqFlows({ FlowProducer, QueueEvents, Worker }, connection) {
  const producer = new FlowProducer({ connection }).setMaxListeners(0);
  const events = new QueueEvents("parents", { connection }).setMaxListeners(0);
  await events.waitUntilReady();
  // The parent keeps its children's results, so they can be removed.
  const toChild = (data) => ({ name: "job", queueName: "children", data, opts: { removeOnComplete: true } });
  const parent = {
    name: "job",
    queueName: "parents",
    opts: { removeOnComplete: { age: RESULT_TTL_MS / 1_000 } },
  };
  return {
    async run(children) {
      const { job } = await producer.add({ ...parent, children: children.map(toChild) });
      return job.waitUntilFinished(events);
    },
    async startWorkers(handleChild, handleResults) {
      const options = { connection, concurrency: FLOW_CONCURRENCY };
      const handleParent = async (job) => handleResults(Object.values(await job.getChildrenValues()));
      const workers = [
        new Worker("children", ({ data }) => Promise.resolve(handleChild(data)), options),
        new Worker("parents", handleParent, options),
      ];
      await Promise.all(workers.map((worker) => worker.waitUntilReady()));
      return () => Promise.all(workers.map((worker) => worker.close()));
    },
  };
}

async function createBullMqPath({ Queue, QueueEvents, Worker }, connection) {
  // `waitUntilFinished` fails if the job has already been removed.
  const defaultJobOptions = { removeOnComplete: { age: RESULT_TTL_MS / 1_000 } };
  const queue = new Queue("results", { connection, defaultJobOptions }).setMaxListeners(0);
  const events = new QueueEvents("results", { connection }).setMaxListeners(0);
  await events.waitUntilReady();
  const waitForResult = (job) => job.waitUntilFinished(events);
  return {
    call: async (job) => waitForResult(await queue.add("job", job)),
    callAll: (jobs) =>
      callInBulk(jobs, waitForResult, (batch) => queue.addBulk(batch.map((data) => ({ name: "job", data })))),
    async startWorker(concurrency, handler) {
      const worker = new Worker("results", ({ data }) => Promise.resolve(handler(data)), {
        connection,
        concurrency,
      });
      await worker.waitUntilReady();
      return () => worker.close();
    },
  };
}

async function connectGroupMq({ side, pids, redisPort }) {
  const require = createRequire(`${plan.folder}/`);
  const { Queue, Worker } = await import(pathToFileURL(`${plan.folder}/node_modules/groupmq/dist/index.js`));
  const { Redis } = require("ioredis");
  const redis = new Redis({ host: "127.0.0.1", port: redisPort, maxRetriesPerRequest: null }).on(
    "error",
    () => {},
  );
  const queue = new Queue({ redis, namespace: "jobs" });
  return {
    side,
    pids,
    rowGroups: ["1 node", "3 nodes"],
    addToGroup: (data, groupId) => queue.add({ groupId, data }),
    setTenantLimits() {},
    createWorker(concurrency, handler) {
      let worker;
      return {
        // A worker starts as soon as it is created.
        run: () =>
          void (worker = new Worker({
            queue,
            concurrency,
            handler: ({ data }) => Promise.resolve(handler(data)),
          })),
        close: () => worker.close(),
      };
    },
    count: async () => await queue.getWaitingCount() + await queue.getActiveCount(),
  };
}

function readServerCpuUs({ pids }) {
  const readTicks = (pid) =>
    readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ").slice(11, 13);
  return US_PER_CLOCK_TICK * sum(pids.flatMap(readTicks).map(Number));
}

function readClientCpuUs() {
  return sum(Object.values(process.cpuUsage()));
}

/** Per node. */
function readResidentBytes({ pids }) {
  const readKib = (pid) => Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]);
  return 1_024 * sum(pids.map(readKib)) / pids.length;
}

/** Resolves to the samples of `work`, which handles `count` jobs. */
async function measure(system, name, count, work) {
  const serverUs = readServerCpuUs(system);
  const clientUs = readClientCpuUs();
  const startMs = performance.now();
  await work();
  return [
    { name, unit: "/s", value: 1_000 * count / (performance.now() - startMs) },
    {
      name: `${name}, server CPU`,
      unit: "µs",
      detail: true,
      value: (readServerCpuUs(system) - serverUs) / count,
    },
    { name: `${name}, client CPU`, unit: "µs", detail: true, value: (readClientCpuUs() - clientUs) / count },
  ];
}

function enqueue(system, count, concurrency, spread) {
  let next = 0;
  const produce = async () => {
    while (next < count) {
      const job = createJob(next++);
      const tenant = spread?.hasTenants && `tenant-${job.n % TENANTS}`;
      await (spread ? system.addToGroup(job, `group-${job.n % spread.groupCount}`, tenant) : system.add(job));
    }
  };
  return measure(
    system,
    `enqueue, ${concurrency} in flight${spread?.label ?? ""}`,
    count,
    () => Promise.all(Array.from({ length: concurrency }, produce)),
  );
}

function enqueueBulk(system, count) {
  return measure(system, `enqueue, batches of ${BULK_JOBS}`, count, async () => {
    for (let first = 0; first < count; first += BULK_JOBS) {
      const length = Math.min(BULK_JOBS, count - first);
      await system.addBulk(Array.from({ length }, (_, at) => createJob(first + at)));
    }
  });
}

/** Runs jobs 0 to `count` - 1. The time ends when the server has the last acknowledgement. */
async function drain(system, count, concurrency, { onStart = () => {}, spread } = {}) {
  const runs = new Uint8Array(count);
  let left = count;
  let damaged = 0;
  let onLast;
  const last = new Promise((resolve) => onLast = resolve);
  const worker = await system.createWorker(concurrency, ({ n, body }) => {
    onStart(n);
    if (!(n < count) || body !== createJob(n).body) damaged++;
    if (spread && runs[n - spread.groupCount] === 0) damaged++;
    if (runs[n]++ === 0 && --left === 0) onLast();
  });
  let running;
  const samples = await measure(
    system,
    `process, concurrency ${concurrency}${spread?.label ?? ""}`,
    count,
    async () => {
      running = worker.run();
      await last;
      while (await system.count() > 0) await sleep(1);
    },
  );
  await worker.close();
  await running;
  assert(
    damaged === 0 && runs.every((times) => times === 1),
    `${system.side} repeated, reordered or damaged a job`,
  );
  return samples;
}

/** From the call that enqueues a job to the start of its handler, in an idle worker. */
async function measureLatency(system, count) {
  const sentMs = [];
  const latenciesMs = [];
  const pending = [
    drain(system, count, 10, { onStart: (n) => latenciesMs.push(performance.now() - sentMs[n]) }),
  ];
  const firstMs = performance.now() + 200;
  for (let n = 0; n < count; n++) {
    await sleep(Math.max(0, firstMs + LATENCY_INTERVAL_MS * n - performance.now()));
    sentMs[n] = performance.now();
    pending.push(system.add(createJob(n)));
  }
  await Promise.all(pending);
  latenciesMs.sort((a, b) => a - b);
  return [50, 95].map((percent) => ({
    name: `enqueue to handler, p${percent}`,
    unit: "ms",
    value: latenciesMs[Math.floor(count * percent / 100)],
  }));
}

async function runRound(system) {
  const [few, some, many] = [300, 2_000, 6_000].map(scaled);
  const plain = system.add === undefined ? [] : [
    ...await enqueue(system, few, 1),
    ...await drain(system, few, 1),
    ...await enqueue(system, some, 64),
    ...await drain(system, some, 10),
    ...await enqueueBulk(system, many),
    ...await drain(system, many, 100),
    ...await measureLatency(system, Math.max(5, scaled(30))),
  ];
  if (system.addToGroup === undefined) return plain;
  const measureSpread = async (count, spread) => [
    ...await enqueue(system, count, 64, spread),
    ...await drain(system, count, 100, { spread }),
  ];
  const samples = [...plain, ...await measureSpread(many, GROUPED)];
  if (system.setTenantLimits === undefined) return samples;
  await system.setTenantLimits(true);
  samples.push(...await measureSpread(scaled(20_000), TENANTED));
  await system.setTenantLimits(false);
  return samples;
}

/** Resolves to the result of `call` for each item, with `concurrency` calls in flight. */
async function callEach(items, concurrency, call) {
  const [results, unsent] = [[], items.entries()];
  await Promise.all(Array.from({ length: concurrency }, async () => {
    for (const [at, item] of unsent) results[at] = await call(item);
  }));
  return results;
}

/** From the call that enqueues a job until the caller has its result. */
async function measureResults(system) {
  const samples = [];
  for (const { label = "", call, callAll, startWorker } of system.resultPaths ?? []) {
    const run = async (name, count, concurrency, getResults) => {
      const jobs = Array.from({ length: count }, (_, n) => createJob(n));
      const stopWorker = await startWorker(concurrency, ({ n }) => ({ n }));
      let results;
      const work = async () => results = await getResults(jobs);
      samples.push(...await measure(system, `enqueue to result, ${name}${label}`, count, work));
      await stopWorker();
      assert(jobs.every(({ n }) => results[n]?.n === n), `${system.side} returned a wrong result`);
    };
    for (const [count, concurrency] of [[300, 1], [6_000, 100]]) {
      await run(
        `${concurrency} in flight`,
        scaled(count),
        concurrency,
        (jobs) => callEach(jobs, concurrency, call),
      );
    }
    if (callAll) await run("fan-out", scaled(FAN_OUT), 100, callAll);
  }
  return samples;
}

/** Flows per second, each from its enqueue until the caller has the sum of its children's results. */
async function measureFlows(system) {
  const samples = [];
  for (const [count, concurrency, length] of system.flows ? FLOW_LOADS : []) {
    const flows = Array.from(
      { length: scaled(count) },
      (_, flow) => Array.from({ length }, (_, at) => createJob(flow * length + at)),
    );
    let [jobCount, results] = [0];
    const stopWorkers = await system.flows.startWorkers(
      ({ n }) => (jobCount++, n),
      (numbers) => (jobCount++, sum(numbers)),
    );
    const work = async () => results = await callEach(flows, concurrency, system.flows.run);
    samples.push(
      ...await measure(system, `flows of ${length} children, ${concurrency} in flight`, flows.length, work),
    );
    await stopWorkers();
    assert.equal(jobCount, flows.length * (length + 1), `${system.side} repeated a job`);
    const expected = flows.map((children) => sum(children.map(({ n }) => n)));
    assert.deepEqual(results, expected, `${system.side} returned a wrong result`);
  }
  return samples;
}

/** RSS includes garbage and the cached log. "Accounted" is drafty's quota usage, and Redis's `used_memory`. */
async function measureMemory(system, count) {
  const residentBytes = readResidentBytes(system);
  const accountedBytes = await system.readAccountedBytes();
  await enqueueBulk(system, count);
  await sleep(3_000);
  assert.equal(await system.count(), count);
  const samples = [
    { name: "RSS per node, empty queue", unit: "MB", value: residentBytes / 1e6 },
    {
      name: "RSS bytes per waiting job",
      unit: "",
      value: (readResidentBytes(system) - residentBytes) / count,
    },
    {
      name: "accounted bytes per waiting job",
      unit: "",
      value: (await system.readAccountedBytes() - accountedBytes) / count,
    },
  ];
  await drain(system, count, 100);
  return samples;
}

function report({ side, rowGroups }, samples) {
  for (const group of rowGroups) {
    for (const { name, value, ...metric } of samples) {
      console.log(JSON.stringify({ metric: { name: `${group}: ${name}`, ...metric }, side, value }));
    }
  }
}

/** Runs one round to warm up, and then reports the others. */
async function takeTurns(systems, run) {
  for (const system of systems) await run(system);
  for (let round = 0; round < plan.rounds; round++) {
    // Odd rounds reverse the order, to cancel out drift in the host's speed.
    for (const system of round % 2 === 0 ? systems : systems.toReversed()) report(system, await run(system));
  }
}

const systems = await Promise.all(
  plan.systems.map((system) =>
    ({ BullMQ: connectBullMq, GroupMQ: connectGroupMq }[system.library] ?? connectDrafty)(system)
  ),
);
await takeTurns(systems, runRound);
// Memory is not timed, so the systems need not take turns.
const plainSystems = systems.filter(({ add }) => add !== undefined);
const memory = await Promise.all(plainSystems.map((system) => measureMemory(system, scaled(80_000))));
for (const [at, system] of plainSystems.entries()) report(system, memory[at]);
// Last, because the results that are kept would count as memory.
const singleNodeSystems = systems.map((system) => ({ ...system, rowGroups: ["1 node"] }));
await takeTurns(singleNodeSystems, measureResults);
await takeTurns(singleNodeSystems, measureFlows);
process.exit();
