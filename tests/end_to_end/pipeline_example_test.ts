/** Runs examples/pipeline on real processes. */
import { fileURLToPath } from "node:url";
import {
  assert,
  assertEquals,
  assertLessOrEqual,
  assertObjectMatch,
  assertStringIncludes,
} from "@std/assert";
import { approve, cancel, start } from "../../examples/pipeline/pipeline.ts";
import SOURCE from "../../examples/pipeline/pipeline.ts" with { type: "text" };
import { type Client, connect } from "../../src/client/mod.ts";
import { runInDeno } from "../support/api/kv_clients.ts";
import { type NodeCluster, withCluster } from "../support/processes/cluster.ts";
import { testOnProcesses } from "../support/registration.ts";
import { eventually } from "../support/waiting.ts";

const WORKER = fileURLToPath(new URL("pipeline_worker.ts", import.meta.url));
const EXAMPLE = fileURLToPath(new URL("../../examples/pipeline/pipeline.ts", import.meta.url));
const QUEUES = ["plans", "calls", "joins", "summaries"];
const SUMMARY = Array.from({ length: 10 }, (_, index) => `RAFT ${index}`).join();
const timeoutMs = 120_000;

const formatServers = ({ servers }: NodeCluster) => servers.map(({ host, port }) => `${host}:${port}`).join();

function startWorker(cluster: NodeCluster, ...fatalStep: string[]): Deno.ChildProcess {
  const args = ["run", "--no-check", "-A", WORKER, formatServers(cluster), ...fatalStep];
  return new Deno.Command(Deno.execPath(), { args, stderr: "null" }).spawn();
}

function waitForText(client: Client, key: string, text: string): Promise<unknown> {
  return eventually(`${key} to be "${text}"`, timeoutMs, async () => (await client.get(key))?.text === text);
}

/** Each queue's completed jobs, and those that it still has. */
function countJobs(client: Client): Promise<{ completed: number; left: number }[]> {
  return Promise.all(QUEUES.map(async (name) => {
    const { completed, ready, delayed, claimed, failed } = await client.queue(name).stats();
    return { completed, left: ready + delayed + claimed + failed };
  }));
}

Deno.test("the pipeline has at most 70 lines of code", () => {
  assertLessOrEqual(SOURCE.split("\n").filter((line) => !/^\s*(\/\*|\*|\/\/|$)/.test(line)).length, 70);
});

testOnProcesses("each stage of a pipeline completes once, although workers and the leader die", async () => {
  await withCluster({}, async (cluster) => {
    await using client = await connect({ servers: cluster.servers, timeoutMs });
    const dieIn = async (step: string) => {
      await using worker = startWorker(cluster, step);
      assertEquals((await worker.status).signal, "SIGKILL");
    };
    await start(client, "a", "raft");
    const ending = client.waitForOutcome("runs/a/outcome", { timeoutMs });
    assertEquals(await approve(client, "a"), false);
    await dieIn("plan");
    await dieIn("call");
    const dying = dieIn("summarize");
    await cluster.node(await cluster.waitForLeader()).kill();
    await waitForText(client, "runs/a/progress", "awaiting approval");
    assert(await approve(client, "a"));
    await dying;
    await using _worker = startWorker(cluster);
    assertObjectMatch(await ending, { state: "completed", result: SUMMARY });
    assertEquals(await countJobs(client), [1, 10, 1, 1].map((completed) => ({ completed, left: 0 })));
  });
});

testOnProcesses("a pipeline ends if a call fails or is cancelled, or the run is", async (test) => {
  await withCluster({ nodeCount: 1 }, async (cluster) => {
    await using client = await connect({ servers: cluster.servers, timeoutMs });
    await using _worker = startWorker(cluster);
    const waitForEnd = (run: string) => client.waitForOutcome(`runs/${run}/outcome`, { timeoutMs });
    const assertFails = async (run: string, cause: string) => {
      const outcome = await waitForEnd(run);
      assertStringIncludes(outcome.state === "failed" ? outcome.error : outcome.state, cause);
    };
    const readId = async (key: string) => (await client.get<{ id: string }>(key))!.json().id;

    await test.step("a cancelled run aborts its calls, and leaves no job", async () => {
      await start(client, "running", "slow");
      await start(client, "waiting", "raft");
      await waitForText(client, "started/running", "");
      await waitForText(client, "runs/running/progress", "3 of 10 calls");
      await waitForText(client, "runs/waiting/progress", "awaiting approval");
      for (const run of ["running", "waiting"]) {
        await cancel(client, run);
        assertEquals([(await waitForEnd(run)).state, await approve(client, run)], ["cancelled", false]);
      }
      await waitForText(client, "aborted/running", "");
      assertEquals((await countJobs(client)).map(({ left }) => left), [0, 0, 0, 0]);
    });
    await test.step("a call fails", async () => {
      await start(client, "failing", "failing");
      await assertFails("failing", "no such page");
    });
    await test.step("a call is cancelled", async () => {
      await start(client, "slow", "slow");
      await waitForText(client, "started/slow", "");
      await client.queue("calls").cancel(await readId("runs/slow/calls/0003"));
      await assertFails("slow", '"state":"cancelled"');
    });
    await test.step("the approval's deadline passes", async () => {
      await start(client, "late", "raft");
      await waitForText(client, "runs/late/progress", "awaiting approval");
      await client.queue("summaries").retry(await readId("runs/late/outcome"));
      await assertFails("late", "not approved in time");
    });
  });
});

testOnProcesses("the pipeline's program prints its progress and its summary, and exits", async () => {
  await withCluster({ nodeCount: 1 }, async (cluster) => {
    const output = await runInDeno(EXAMPLE, formatServers(cluster));
    for (const text of ["awaiting approval", SUMMARY]) assertStringIncludes(output, text);
  });
});
