/** Runs examples/pipeline on real processes, and its rarer paths on virtual time. */
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import {
  assert,
  assertEquals,
  assertLessOrEqual,
  assertObjectMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { approve, cancel, getProgress, start, type Steps, work } from "../../examples/pipeline/pipeline.ts";
import SOURCE from "../../examples/pipeline/pipeline.ts" with { type: "text" };
import { type Client, connect, NonRetryableError, RejectedError } from "../../src/client/mod.ts";
import { runInDeno } from "../support/api/kv_clients.ts";
import { type VirtualStore, virtualTest } from "../support/client/virtual_store.ts";
import { type NodeCluster, withCluster } from "../support/processes/cluster.ts";
import { testOnProcesses } from "../support/registration.ts";
import { eventually } from "../support/waiting.ts";

const WORKER = fileURLToPath(new URL("pipeline_worker.ts", import.meta.url));
const EXAMPLE = fileURLToPath(new URL("../../examples/pipeline/pipeline.ts", import.meta.url));
const QUEUES = ["plans", "calls", "joins", "deadlines", "summaries"];
const timeoutMs = 120_000;
/** Each word of the topic is a call. */
const STEPS: Steps = {
  plan: (topic) => topic.match(/\S+/g) ?? [],
  call: (word) => word.toUpperCase(),
  summarize: (answers) => answers.join(" "),
};

const formatServers = ({ servers }: NodeCluster) => servers.map(({ host, port }) => `${host}:${port}`).join();
const waitForEnd = (client: Client, run: string) =>
  client.waitForOutcome(`runs/${run}/outcome`, { timeoutMs });
const readId = async (client: Client, key: string) => (await client.getOutcomes([key]))[0]!.id;

function startWorker(cluster: NodeCluster, fatalStep: string): Deno.ChildProcess {
  const args = ["run", "--no-check", "-A", WORKER, formatServers(cluster), fatalStep];
  return new Deno.Command(Deno.execPath(), { args, stderr: "null" }).spawn();
}

/** Each queue's completed jobs, and the jobs that all of them still have. */
async function countJobs(client: Client): Promise<{ completed: number[]; left: number }> {
  const stats = await Promise.all(QUEUES.map((name) => client.queue(name).stats()));
  return {
    completed: stats.map(({ completed }) => completed),
    left: stats.reduce(
      (sum, { ready, delayed, claimed, failed }) => sum + ready + delayed + claimed + failed,
      0,
    ),
  };
}

/** Lets virtual time pass until the run has this progress. */
async function reach(client: Client, store: VirtualStore, run: string, progress: string): Promise<void> {
  while (await getProgress(client, run) !== progress) await store.pass(50);
}

async function assertFails(client: Client, run: string, cause: string): Promise<void> {
  const outcome = await waitForEnd(client, run);
  assertStringIncludes(outcome.state === "failed" ? outcome.error : outcome.state, cause);
}

Deno.test("the pipeline has at most 85 lines of code", () => {
  assertLessOrEqual(SOURCE.split("\n").filter((line) => !/^\s*(\/\*|\*|\/\/|$)/.test(line)).length, 85);
});

/** Each stage completes once, through crashes in every step and a failover. */
async function runThroughCrashes(cluster: NodeCluster): Promise<void> {
  await using root = await connect({ servers: cluster.servers, timeoutMs });
  const client = root.database("crashes");
  const dieIn = async (step: string) => {
    await using worker = startWorker(cluster, step);
    assertEquals((await worker.status).signal, "SIGKILL");
  };
  await start(client, "a", "raft");
  const ending = waitForEnd(client, "a");
  for (const step of ["plan", "call", "call"]) await dieIn(step);
  const dying = dieIn("summarize");
  await cluster.node(await cluster.waitForLeader()).kill();
  await eventually("the approval", timeoutMs, () => approve(client, "a"));
  await dying;
  void work(client, STEPS);
  const result = Array.from({ length: 10 }, (_, index) => `RAFT ${index}`).join(" ");
  assertObjectMatch(await ending, { state: "completed", result });
  assertEquals(await countJobs(client), { completed: [1, 10, 1, 0, 1], left: 0 });
}

testOnProcesses("a run survives two crashes in one call, and the program prints its summary", async () => {
  await withCluster({}, async (cluster) => {
    const [output] = await Promise.all([
      runInDeno(EXAMPLE, formatServers(cluster)),
      runThroughCrashes(cluster),
    ]);
    for (const text of ["awaiting approval", "NO HANDLER EVER WAITS"]) assertStringIncludes(output, text);
  });
});

virtualTest("300 runs go on at once, and none holds a worker while it waits", async (client, _, store) => {
  const runs = Array.from({ length: 300 }, (_, index) => `run${index}`);
  await client.queue("calls").pause();
  void work(client, STEPS);
  await Promise.all(runs.map((run) => start(client, run, run)));
  while ((await client.queue("joins").stats()).delayed < 300) await store.pass(50);
  await client.queue("calls").resume();
  while ((await client.queue("deadlines").stats()).delayed < 300) await store.pass(50);
  await Promise.all(runs.map(async (run) => {
    assert(await approve(client, run));
    assertObjectMatch(await waitForEnd(client, run), { result: run.toUpperCase() });
  }));
  assertEquals(await countJobs(client), { completed: [300, 300, 300, 0, 300], left: 0 });
});

virtualTest("a repeated start or approval does nothing, even after the end", async (client, _, store) => {
  await assertRejects(() => getProgress(client, "a"), RejectedError);
  assertEquals(await approve(client, "a"), false);
  assertEquals(await Promise.all([start(client, "a", "x y"), start(client, "a", "z")]), [true, false]);
  assertEquals([await getProgress(client, "a"), await approve(client, "a")], ["planning", false]);
  void work(client, STEPS);
  await reach(client, store, "a", "awaiting approval");
  await client.queue("summaries").pause();
  assertEquals(await Promise.all([approve(client, "a"), approve(client, "a")]), [true, false]);
  assertEquals(await getProgress(client, "a"), "summarizing");
  await client.queue("summaries").resume();
  assertObjectMatch(await waitForEnd(client, "a"), { result: "X Y" });
  assertEquals([await start(client, "a", "z"), await approve(client, "a")], [false, false]);
  assertEquals(await getProgress(client, "a"), "completed");
  assertEquals(await countJobs(client), { completed: [1, 2, 1, 0, 1], left: 0 });
});

virtualTest("a late approval is refused, even if no worker has noticed", async (client, _, store) => {
  const deadlines = client.queue("deadlines");
  void work(client, STEPS);
  await start(client, "a", "x");
  await reach(client, store, "a", "awaiting approval");
  await deadlines.pause();
  await deadlines.retry(await readId(client, "runs/a/outcome")); // as seven days would
  assertEquals(await approve(client, "a"), false);
  await deadlines.resume();
  await assertFails(client, "a", "not approved in time");
  assertEquals([await approve(client, "a"), await getProgress(client, "a")], [false, "failed"]);
});

virtualTest("a late approval is refused while the deadline's job backs off", async (client, _, store) => {
  const stop = new AbortController();
  const working = work(client, STEPS, { signal: stop.signal });
  await start(client, "a", "x");
  await reach(client, store, "a", "awaiting approval");
  stop.abort();
  await working;
  const [deadlines, id] = [client.queue("deadlines"), await readId(client, "runs/a/outcome")];
  void deadlines.listen(() => Promise.reject(new Error("unavailable")), { onError() {} });
  await deadlines.retry(id);
  await store.pass(2_000);
  assertEquals([(await deadlines.get(id))?.state, await approve(client, "a")], ["delayed", false]);
});

virtualTest("the deadline that a crashed approver leaves behind does not fail", async (client, _, store) => {
  void work(client, STEPS);
  await start(client, "a", "x");
  await reach(client, store, "a", "awaiting approval");
  const deadlineId = await readId(client, "runs/a/outcome");
  const outcome = { key: "runs/a/outcome", ttlMs: 60_000 };
  await client.queue("summaries").enqueue(["runs/a/calls/0"], { tenant: "a", outcome });
  await client.queue("deadlines").retry(deadlineId);
  await store.pass(1_000);
  assertEquals(await countJobs(client), { completed: [1, 1, 1, 1, 1], left: 0 });
});

virtualTest("a run outlasts its join's timeout, and a service's outage", async (client, _, store) => {
  const call = (word: string) => {
    if (word === "y" && store.events.nowMs < 100_000) throw new Error("unavailable");
    return word;
  };
  void work(client, { ...STEPS, call });
  await start(client, "a", "x y z");
  await start(client, "a/calls/b", "x");
  await reach(client, store, "a", "2 of 3 calls");
  await client.queue("joins").retry(await readId(client, "runs/a/outcome")); // as a day would
  await store.pass(1_000);
  const join = await client.queue("joins").get(await readId(client, "runs/a/outcome"));
  assertEquals(join?.waitsFor, { reason: "outcomes", keys: ["runs/a/calls/1"] });
  await store.pass(110_000);
  assert(await approve(client, "a"));
  assertObjectMatch(await waitForEnd(client, "a"), { result: "x y z" });
});

virtualTest("a failed or cancelled call fails its run, until a retry", async (client, _, store) => {
  let isBroken = true;
  const call = (word: string) => isBroken ? Promise.reject(new NonRetryableError("no such page")) : word;
  await client.queue("calls").tenant("b").pause();
  void work(client, { ...STEPS, call });
  for (const run of ["a", "b"]) await start(client, run, "x");
  await reach(client, store, "b", "0 of 1 calls");
  await client.queue("calls").cancel(await readId(client, "runs/b/calls/0"));
  await assertFails(client, "a", "no such page");
  await assertFails(client, "b", '"state":"cancelled"');
  isBroken = false;
  for (const name of ["calls", "joins"]) await client.queue(name).tenant("a").retryAll();
  await reach(client, store, "a", "awaiting approval");
});

virtualTest("a cancelled run aborts its calls, and leaves no job", async (client, _, store) => {
  const aborted = Promise.withResolvers();
  const call: Steps["call"] = async (word, { signal }) => {
    if (word === "slow") aborted.resolve(await once(signal, "abort"));
    return word;
  };
  void work(client, { ...STEPS, call });
  await start(client, "running", "quick slow");
  await start(client, "waiting", "quick");
  await reach(client, store, "running", "1 of 2 calls");
  await reach(client, store, "waiting", "awaiting approval");
  for (const run of ["running", "waiting"]) {
    await cancel(client, run);
    assertEquals([await getProgress(client, run), await approve(client, run)], ["cancelled", false]);
  }
  await aborted.promise;
  assertEquals((await countJobs(client)).left, 0);
});

virtualTest("a plan can have no calls, or many whose answers stay in order", async (client, _, store) => {
  void work(client, STEPS);
  for (const length of [0, 25]) {
    const [run, topic] = [`run${length}`, Array.from({ length }, (_, index) => index).join(" ")];
    await start(client, run, topic);
    while (!await approve(client, run)) await store.pass(50);
    assertObjectMatch(await waitForEnd(client, run), { result: topic });
  }
});
