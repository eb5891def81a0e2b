/** Runs the queue guide's recipes for exactly-once effects and for order per key, on real processes. */
import { fileURLToPath } from "node:url";
import { assertEquals } from "@std/assert";
import { connect } from "../../src/client/mod.ts";
import { withCluster } from "../support/processes/cluster.ts";
import { testOnProcesses } from "../support/registration.ts";
import { eventually } from "../support/waiting.ts";

const WORKER = fileURLToPath(new URL("job_worker.ts", import.meta.url));
const ORDER_COUNT = 50;
const POST_COUNT = 20;
const EDITS = [0, 1, 2, 3, 4];
/** Covers the killed worker's lock and claims, a failover and a few retries. */
const TIMEOUT_MS = 120_000;

testOnProcesses("the recipes for jobs survive retries, a killed worker and a killed leader", async () => {
  await withCluster({}, async (cluster) => {
    await using client = await connect({ servers: cluster.servers, timeoutMs: TIMEOUT_MS });
    const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
    const startWorker = (...mode: string[]) =>
      new Deno.Command(Deno.execPath(), {
        args: ["run", "--no-check", "-A", WORKER, servers, `${POST_COUNT}`, `${EDITS.length}`, ...mode],
        stdout: "null",
      }).spawn();
    await Promise.all(Array.from({ length: ORDER_COUNT }, () => client.queue("orders").enqueue(10)));
    await using crashing = startWorker("crash");
    assertEquals((await crashing.status).signal, "SIGKILL");

    await using _first = startWorker();
    await using _second = startWorker();
    const countEdits = () => client.count({ prefix: "edits/" });
    const editsLeft = await countEdits();
    await eventually("the workers to start", TIMEOUT_MS, async () => await countEdits() < editsLeft);
    await cluster.node(await cluster.waitForLeader()).kill();

    for (const [name, count] of [["orders", ORDER_COUNT], ["edits", POST_COUNT * EDITS.length]] as const) {
      const isDone = async () => (await client.queue(name).stats()).completed === count;
      await eventually(`the ${name} to complete`, TIMEOUT_MS, isDone);
    }
    assertEquals((await client.get("revenue"))?.text, `${10 * ORDER_COUNT}`);
    assertEquals((await client.queue("receipts").stats()).ready, ORDER_COUNT);
    const posts = await client.list({ prefix: "posts/" }).toArray();
    assertEquals(posts.map((post) => post.json()), Array(POST_COUNT).fill(EDITS));
  });
});
