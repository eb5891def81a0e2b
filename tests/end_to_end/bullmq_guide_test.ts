/** Runs the table's calls and the large batches of docs/guides/migrating-from-bullmq.md, as the page has them. */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import GUIDE from "../../docs/guides/migrating-from-bullmq.md" with { type: "text" };
import { Schedules } from "../../examples/schedules/schedules.ts";
import { type Client, connect, type Job, type Queue, QuotaExceededError } from "../../src/client/mod.ts";
import { HttpCluster } from "../support/api/http_node.ts";
import { readCodeBlocks } from "../support/processes/sandbox.ts";
import { testOnProcesses } from "../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";

function guideTest(name: string, body: (client: Client, queue: Queue) => Promise<void>): void {
  testOnProcesses(name, async () => {
    await using cluster = new HttpCluster(1);
    await cluster.start(1);
    await using client = await connect({ servers: cluster.servers, timeoutMs: WAIT_TIMEOUT_MS });
    await body(client, client.queue("jobs"));
  });
}

/** Returns the right-hand cell of the row whose left-hand cell starts with the code `bullMq`. */
function readCell(bullMq: string): string {
  const row = GUIDE.split("\n").find((line) => line.startsWith(`| \`${bullMq}\``));
  assert(row, `the guide has no row for ${bullMq}`);
  return row.split("|")[2]!;
}

/** Runs `source` as the body of an async function, with `scope` as its variables. */
// deno-lint-ignore no-explicit-any
function run(source: string, scope: Record<string, unknown>): Promise<any> {
  return new Function(...Object.keys(scope), `return (async () => { ${source} })()`)(...Object.values(scope));
}

/** Evaluates one of the code spans in the right-hand cell of a row. */
function runRow(bullMq: string, scope: Record<string, unknown>, spanIndex = 0) {
  const spans = Array.from(readCell(bullMq).matchAll(/`(.+?)`/g), ([, code]) => code);
  return run(`return ${spans[spanIndex]}`, scope);
}

/** Handles the queue's next job, and returns what `handler` returned. */
async function handleOne<T>(queue: Queue, handler: (job: Job) => Promise<T>): Promise<T> {
  const stop = new AbortController();
  let result!: Promise<T>;
  await queue.listen(async (_, job) => {
    stop.abort();
    await (result = handler(job));
  }, { concurrency: 1, signal: stop.signal, onError() {} });
  return result;
}

const listMessages = (queue: Queue) => Array.fromAsync(queue.list("ready"), ({ message }) => message);
const createRows = (length: number) => Array.from({ length }, (_, index) => ({ id: `row-${index}` }));

guideTest("a job with a jobId is added once, found and removed", async (_, queue) => {
  const jobId = "album-7";
  const options = await runRow("jobId", { jobId });
  const { id } = await queue.enqueue("first", options);
  assert((await queue.enqueue("second", options)).isDuplicate);
  assertEquals((await runRow("queue.getJob(jobId)", { queue, jobId }))?.message, "first");
  assertEquals((await runRow("queue.getJob(jobId)", { queue, id }, 1))?.message, "first");
  assertEquals(await runRow("queue.remove(jobId)", { queue, jobId }), true);
  assertEquals(await runRow("queue.remove(jobId)", { queue, jobId }), undefined);

  await queue.enqueue("third", options);
  assertEquals((await handleOne(queue, () => queue.find(jobId)))?.state, "claimed");
  assertEquals(await queue.find(jobId), undefined);
  await queue.enqueue("fourth", options);
  assertEquals(await runRow("obliterate()", { queue }), 1);
});

guideTest("a job has its state, and the times of its enqueue and its start", async (_, queue) => {
  const { id } = await queue.enqueue("job", { delayMs: 50 });
  const dueAt = (await queue.get(id))!.time!;
  const { state, timestamp, processedOn } = await handleOne(queue, async (job) => ({
    state: await runRow("job.getState()", { queue, id }),
    timestamp: await runRow("job.timestamp", { job }),
    processedOn: await runRow("job.processedOn", { queue, id }),
  }));
  assertEquals(state, "claimed");
  assert(timestamp instanceof Date && timestamp < dueAt && dueAt <= processedOn);
});

guideTest("negated priorities run in BullMQ's order, in which 0 is first", async (_, queue) => {
  for (const priority of [5, 0, 1]) await queue.enqueue(priority, await runRow("priority", { priority }));
  for (const expected of [0, 1, 5]) {
    assertEquals(await handleOne(queue, (job) => Promise.resolve(job.message)), expected);
  }
});

guideTest("a flow's parent reads its children's outcomes", async (client, queue) => {
  const keys = ["child"];
  await client.atomic()
    .enqueue("children", 21, { outcome: { key: "child", ttlMs: 60_000 } })
    .enqueue(queue, "parent", { after: { keys, timeoutMs: 60_000 } })
    .commit();
  void client.queue<number>("children").listen((half) => 2 * half);
  const [child] = await handleOne(queue, (job) => runRow("FlowProducer", { job, keys }, 1));
  assertEquals(child.result, 42);
});

guideTest("the recipe that replaces upsertJobScheduler() stores a schedule", async (client) => {
  const heading = /^ \[(.+?)\]\(recipes.md#a-schedule-per-customer\)/.exec(readCell("upsertJobScheduler()"));
  const [recipe] = readCodeBlocks("guides/recipes", heading?.[1] ?? "", "js");
  const everySecond = recipe!.replace(/pattern: ".+?"/, 'pattern: "* * * * * *"');
  const logged: string[] = [];
  void run(everySecond, {
    client,
    Schedules,
    console: { log: (...words: string[]) => logged.push(words.join(" ")) },
  });
  await eventually("a run", WAIT_TIMEOUT_MS, () => logged.length > 0);
  assertStringIncludes(logged[0]!, "report for acme");
});

guideTest("addBulk() is a transaction", async (client, queue) => {
  const batch = await runRow("queue.addBulk(jobs)", { client, queue, data: "job" });
  await batch.commit();
  assertEquals(await listMessages(queue), ["job"]);
});

/** Returns one of the section's programs. It gives every job a tenant, whose `maxJobs` can reject some. */
function readBatchProgram(index: number): string {
  const program = readCodeBlocks("guides/migrating-from-bullmq", "Large batches", "js ignore")[index]!;
  return program.replace("row, {", 'row, { tenant: "acme",');
}

guideTest("a large batch reports the rejected jobs, and repeating it adds only those", async (_, queue) => {
  const rows = createRows(1_200);
  const send = () => run(`${readBatchProgram(0)}; return unsent`, { queue, rows });
  await queue.configure({ tenantMaxJobs: 1_100 });
  assertEquals(await send(), rows.slice(1_100));
  await queue.configure({ tenantMaxJobs: null });
  assertEquals(await send(), []);
  assertEquals(await listMessages(queue), rows);
});

guideTest("transactions in turn leave no gap in a group, and can be repeated", async (client, queue) => {
  const rows = createRows(1_030);
  const send = () => run(readBatchProgram(1), { client, queue, rows });
  // The last, short transaction would fit after the rejected one.
  await queue.configure({ tenantMaxJobs: 1_000 });
  await assertRejects(send, QuotaExceededError);
  assertEquals(await listMessages(queue), rows.slice(0, 960));
  await queue.configure({ tenantMaxJobs: null });
  await send();
  assertEquals(
    await Array.fromAsync(queue.tenant("acme").list("ready", { group: "import" }), (job) => job.message),
    rows,
  );
});
