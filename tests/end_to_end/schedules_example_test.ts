/**
 * Runs examples/schedules on virtual time, and on real processes that are killed. For a long run of the
 * latter, set `DRAFTY_SCHEDULES=100000`.
 */
import { fileURLToPath } from "node:url";
import {
  assert,
  assertEquals,
  assertLessOrEqual,
  assertObjectMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { findNextRunMs } from "../../examples/schedules/next_run.ts";
import { type Run, type Schedule, Schedules } from "../../examples/schedules/schedules.ts";
import { type Client, connect, pause } from "../../src/client/mod.ts";
import { runInDeno } from "../support/api/kv_clients.ts";
import { errorResponse } from "../support/client/fake_server.ts";
import { VirtualHost, type VirtualStore, virtualTest } from "../support/client/virtual_store.ts";
import { type NodeCluster, withCluster } from "../support/processes/cluster.ts";
import { readCodeBlocks } from "../support/processes/sandbox.ts";
import { testOnProcesses } from "../support/registration.ts";
import { eventually } from "../support/waiting.ts";

const FOLDER = new URL("../../examples/schedules/", import.meta.url);
const WORKER = fileURLToPath(new URL("schedules_worker.ts", import.meta.url));
/** The virtual cluster's time when a test starts. */
const START_MS = 1_000_000;
const YEAR_MS = 365 * 86_400_000;

const every = (seconds: number): Schedule => ({ pattern: `*/${seconds} * * * * *`, timeZone: "UTC" });
const createNames = (length: number) => Array.from({ length }, (_, index) => `customer-${index}`);

/** A process of its own, whose clock is `clock.aheadMs` ahead of the cluster's. */
function startProcess(store: VirtualStore, aheadMs = 0) {
  const [host, clock, errors] = [new VirtualHost(store), { aheadMs }, [] as unknown[]];
  const schedules = new Schedules(host.client, "runs", {
    now: () => START_MS + host.now() + clock.aheadMs,
    sleep: (durationMs, signal) => pause(host, durationMs, signal),
  });
  return {
    host,
    clock,
    errors,
    schedules,
    work: (signal?: AbortSignal) =>
      schedules.work({ ...signal && { signal }, onError: (error) => errors.push(error) }),
  };
}

/** Each schedule's runs in the order of their enqueues, in seconds after `startMs`. */
async function listRuns(client: Client, startMs = START_MS): Promise<Record<string, number[]>> {
  const jobs = await Array.fromAsync(client.queue<Run>("runs").list("ready"));
  const runs: Record<string, number[]> = {};
  for (const { message } of jobs.sort((a, b) => a.id < b.id ? -1 : 1)) {
    (runs[message.name] ??= []).push((Date.parse(message.dueAt) - startMs) / 1_000);
  }
  return runs;
}

Deno.test("the example has at most 300 lines, and imports only the public API", () => {
  const source = [...Deno.readDirSync(FOLDER)].map(({ name }) =>
    Deno.readTextFileSync(new URL(name, FOLDER))
  );
  assertLessOrEqual(source.join("").match(/\n/g)!.length, 300);
  assert(!source.join("").includes('from "../'));
});

virtualTest("any process sets, gets, lists and deletes a schedule", async (client, _, store) => {
  const [first, second] = [startProcess(store), startProcess(store)];
  const schedule = { ...every(10), tenant: "acme", group: "reports", priority: 3, data: { format: "pdf" } };
  for (const { schedules } of [first, second]) await schedules.set("a/ü", schedule);
  await Promise.all([first.schedules.set("b", every(10)), second.schedules.set("b", every(20))]);
  assertEquals(await second.schedules.get("a/ü"), { name: "a/ü", schedule, nextRunMs: START_MS + 10_000 });
  assertEquals(await Array.fromAsync(second.schedules.list(), ({ name }) => name), ["a/ü", "b"]);
  const deleted = await Promise.all([first.schedules.delete("b"), second.schedules.delete("b")]);
  assertEquals([deleted, await first.schedules.get("b")], [[true, false], undefined]);
  const working = second.work();
  await store.pass(25_000);
  assert(await first.schedules.delete("a/ü"));
  await store.pass(20_000);
  assertEquals(
    [await listRuns(client), await client.count({ prefix: "schedules/" })],
    [{ "a/ü": [10, 20] }, 0],
  );
  const [job] = await Array.fromAsync(client.queue<Run>("runs").list("ready"));
  assertObjectMatch(job!, {
    tenant: "acme",
    group: "reports",
    priority: 3,
    message: { data: schedule.data },
  });
  await second.host.client.close();
  await working;
  assertEquals(second.errors, []);
});

virtualTest("set() rejects a schedule that could never run", async (client, _, store) => {
  const { schedules } = startProcess(store);
  const faults = [{ pattern: "x" }, { pattern: "0 0 30 2 *" }, { timeZone: "Mars" }, { timeZone: "" }];
  for (const fault of [...faults, { priority: 0.5 }, { tennant: "a" }, { data: "x".repeat(300_000) }]) {
    await assertRejects(() => schedules.set("a", { ...every(10), ...fault }), Error);
  }
  await assertRejects(() => schedules.set("", every(10)), Error);
  assertEquals(await client.count({ prefix: "schedules/" }), 0);
});

virtualTest("a change keeps the old pattern's overdue runs, and backdates none", async (client, _, store) => {
  const { schedules, work } = startProcess(store);
  await schedules.set("a", every(10));
  await store.pass(27_000);
  await schedules.set("a", every(4));
  void work();
  await store.pass(6_000);
  assertEquals(await listRuns(client), { a: [10, 20, 28, 32] });
});

virtualTest("a set() that a worker overtakes repeats no run", async (client, _, store) => {
  const slow = startProcess(store);
  void startProcess(store).work();
  await slow.schedules.set("a", every(2));
  await store.pass(1_500);
  slow.host.requestDelayMs = 700;
  await slow.schedules.set("a", every(2));
  await store.pass(5_000 - store.events.nowMs);
  assertEquals(await listRuns(client), { a: [2, 4] });
});

virtualTest("a pattern that ends keeps its schedule, without a timer", async (client, _, store) => {
  const { schedules, work, errors } = startProcess(store);
  await schedules.set("a", { pattern: "50 16 0 1 1 * 1970", timeZone: "UTC" });
  void work();
  await store.pass(15_000);
  assertEquals([await listRuns(client), await client.count({ prefix: "schedules/" })], [{ a: [10] }, 1]);
  assertEquals([await schedules.delete("a"), errors], [true, []]);
});

Deno.test("a daily run happens once on the nights on which the clocks change", () => {
  const findNext = (after: string) =>
    new Date(findNextRunMs({ pattern: "30 2,14 * * *", timeZone: "Europe/Berlin" }, Date.parse(after))!);
  assertEquals(findNext("2031-03-29T23:00Z"), new Date("2031-03-30T01:00Z"));
  assertEquals(findNext("2031-10-26T00:30Z"), new Date("2031-10-26T13:30Z"));
});

virtualTest("workers that race enqueue each run once, and the losers back off", async (client, _, store) => {
  const names = createNames(600);
  const workers = [startProcess(store), startProcess(store), startProcess(store)];
  await Promise.all(names.map((name) => workers[0]!.schedules.set(name, every(2))));
  await store.pass(6_100);
  let writeCount = 0;
  store.onRequest = ({ type }) => writeCount += Number(type === "SubmitRequest");
  for (const { work } of workers) void work();
  await store.pass(500);
  assertEquals(await listRuns(client), Object.fromEntries(names.map((name) => [name, [2, 4, 6]])));
  // The runs take 36 transactions. Each loser wastes one page of 10, and reading the time takes a few writes.
  assertLessOrEqual(writeCount, 70);
});

virtualTest("two crashes in a row, at any request, lose and repeat no run", async (client, _, store) => {
  await startProcess(store).schedules.set("a", every(2));
  for (let fatalRequest = 1; fatalRequest <= 8; fatalRequest++) {
    await store.pass(4_000);
    for (let crash = 0; crash < 2; crash++) {
      const { host, work } = startProcess(store);
      let requestCount = 0;
      // The request takes effect, but the worker never learns of that.
      store.onRequest = () => host.partitioned ||= ++requestCount === fatalRequest;
      void work();
      while (!host.partitioned) await store.pass(50);
    }
  }
  void startProcess(store).work();
  await store.pass(61_000 - store.events.nowMs);
  assertEquals(await listRuns(client), { a: Array.from({ length: 30 }, (_, index) => 2 * index + 2) });
  assertEquals((await client.queue("schedules/runs/clock").stats()).ready, 0);
});

virtualTest("an outage is reported, and its runs follow it in order", async (client, _, store) => {
  const { schedules, work, host, errors } = startProcess(store);
  await schedules.set("a", every(10));
  void work();
  await store.pass(15_000);
  host.partitioned = true; // unlike `store.isDown`, this lets the cluster's time go on
  await store.pass(40_000);
  assert(errors.length > 0);
  host.partitioned = false;
  await store.pass(20_000);
  assertEquals(await listRuns(client), { a: [10, 20, 30, 40, 50, 60, 70] });
});

for (const [direction, aheadMs] of [["ahead", YEAR_MS], ["behind", -YEAR_MS]] as const) {
  virtualTest(`a clock that is a year ${direction} moves no run`, async (client, _, store) => {
    const [wrong, right] = [startProcess(store, aheadMs), startProcess(store)];
    await wrong.schedules.set("a", every(10));
    void wrong.work();
    await store.pass(15_000);
    assertEquals(await listRuns(client), { a: [10] });
    wrong.clock.aheadMs += aheadMs; // and now it jumps
    await store.pass(10_000);
    assertEquals(await listRuns(client), { a: [10, 20] });
    await wrong.host.client.close();
    void right.work();
    await store.pass(10_000);
    assertEquals([await listRuns(client), wrong.errors], [{ a: [10, 20, 30] }, []]);
  });
}

virtualTest("a full tenant holds up no other, and catches up later", async (client, _, store) => {
  const { schedules, work, errors } = startProcess(store);
  const [names, full] = [createNames(510), client.queue("runs").tenant("full")]; // more than a page
  await full.configure({ maxJobs: 1 });
  await Promise.all(names.map((name) => schedules.set(name, { ...every(20), tenant: "full" })));
  await schedules.set("other", { ...every(20), tenant: "other" });
  void work();
  await store.pass(21_000);
  assertEquals([await listRuns(client), errors.length], [{ "customer-0": [20], other: [20] }, 509]);
  await store.pass(18_000);
  assertEquals(errors.length, 3 * 509, "the retries back off");
  await full.configure({ maxJobs: null });
  await store.pass(10_000);
  assertEquals(
    await listRuns(client),
    Object.fromEntries([...names, "other"].map((name) => [name, [20, 40]])),
  );
});

virtualTest(
  "a full queue costs one attempt at a time, and only delays the runs",
  async (client, _, store) => {
    const { schedules, work, errors } = startProcess(store);
    for (const name of ["a", "b"]) await schedules.set(name, every(4));
    void work();
    await store.pass(3_000);
    let refusedCount = 0;
    store.intercept = ({ type }) => {
      if (type !== "SubmitRequest") return undefined;
      refusedCount++;
      return errorResponse("quotaExceeded", { reason: "queueFull" });
    };
    await store.pass(3_000);
    store.intercept = undefined;
    await store.pass(4_000);
    assertEquals([await listRuns(client), refusedCount, errors.length], [{ a: [4, 8], b: [4, 8] }, 1, 1]);
  },
);

virtualTest("schedules that are too large for one transaction still run", async (client, _, store) => {
  const { schedules, work, errors } = startProcess(store);
  const names = createNames(5);
  for (const name of names) await schedules.set(name, { ...every(2), data: "x".repeat(200_000) });
  void work();
  await store.pass(3_000);
  assertEquals([await listRuns(client), errors], [Object.fromEntries(names.map((name) => [name, [2]])), []]);
});

virtualTest("the guide's schedule can be set", async (client, _, store) => {
  const { schedules } = startProcess(store);
  const [example] = readCodeBlocks("guides/recipes", "A schedule per customer", "js");
  const construct = function () {
    return schedules;
  };
  void new Function("client", "Schedules", `return (async () => { ${example} })()`)(client, construct);
  await store.pass(1_000);
  assertEquals((await schedules.get("acme"))?.schedule.tenant, "acme");
});

/** Kills two workers in a row, and then the leader and a third, each once it has begun to enqueue runs. */
async function runThroughCrashes(cluster: NodeCluster, servers: string): Promise<void> {
  const count = Number(Deno.env.get("DRAFTY_SCHEDULES") ?? 200);
  const periodS = count > 1_000 ? 60 : 1;
  const timeoutMs = 120_000 + 10 * count;
  await using root = await connect(servers, { timeoutMs });
  const client = root.database("crashes");
  const schedules = new Schedules(client, "runs");
  const schedule = periodS === 1 ? every(1) : { pattern: "* * * * *", timeZone: "Europe/Berlin" };
  await Promise.all(createNames(count).map((name) => schedules.set(name, schedule)));
  const before = await Array.fromAsync(schedules.list());

  const countRuns = async () => (await client.queue("runs").stats()).ready;
  const waitForRuns = (least: number) =>
    eventually("runs", timeoutMs, async () => await countRuns() >= least);
  async function withWorkers(length: number, meanwhile: () => Promise<unknown>): Promise<void> {
    const command = new Deno.Command(Deno.execPath(), { args: ["run", "--no-check", "-A", WORKER, servers] });
    const workers = Array.from({ length }, () => command.spawn());
    try {
      await meanwhile();
    } finally {
      for (const worker of workers) worker.kill("SIGKILL");
      await Promise.all(workers.map(({ status }) => status));
    }
  }
  const waitForProgress = async () => await waitForRuns(await countRuns() + count / 10);
  for (let crash = 0; crash < 2; crash++) await withWorkers(1, waitForProgress);
  await withWorkers(2, async () => {
    await waitForProgress();
    await cluster.node(await cluster.waitForLeader()).kill();
    await waitForProgress();
  });
  const endMs = Date.now() + periodS * 1_000;
  const isCaughtUp = async () => (await Array.fromAsync(schedules.list())).every((s) => s.nextRunMs! > endMs);
  await withWorkers(2, async () => {
    await waitForRuns(2 * count);
    await eventually("the workers to catch up", timeoutMs, isCaughtUp);
  });

  const runs = await listRuns(client, 0);
  for (const { name, nextRunMs } of before) {
    const expected = runs[name]!.map((_, index) => nextRunMs! / 1_000 + index * periodS);
    assertEquals(runs[name], expected, name);
    assert((expected.at(-1)! + periodS) * 1_000 > endMs, `${name} has lost its last runs`);
  }
  assertEquals([before.length, await client.count({ prefix: "schedules/runs/timers/" })], [count, count]);
  console.log(`${count} schedules had ${await countRuns()} runs`);
}

testOnProcesses("killed workers and a failover lose and repeat no run, and the program exits", async () => {
  await withCluster({}, async (cluster) => {
    const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
    assertStringIncludes(await runInDeno(fileURLToPath(new URL("schedules.ts", FOLDER)), servers), "acme");
    await runThroughCrashes(cluster, servers);
  });
});

virtualTest("a worker ends when its signal is aborted", async (client, _, store) => {
  const { schedules, work } = startProcess(store);
  await schedules.set("a", every(10));
  const stop = new AbortController();
  const working = work(stop.signal);
  await store.pass(15_000);
  stop.abort();
  await store.pass(20_000);
  assertEquals(await listRuns(client), { a: [10] });
  await working;
});
