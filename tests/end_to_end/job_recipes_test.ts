/** Runs the queue guide's recipe for exactly-once effects, on real processes. */
import { fileURLToPath } from "node:url";
import { assertEquals } from "@std/assert";
import { connect } from "../../src/client/mod.ts";
import { withCluster } from "../support/processes/cluster.ts";
import { testOnProcesses } from "../support/registration.ts";
import { eventually } from "../support/waiting.ts";

const WORKER = fileURLToPath(new URL("job_worker.ts", import.meta.url));
const ORDER_COUNT = 50;
/** Covers the killed worker's claims, a failover and a few retries. */
const TIMEOUT_MS = 120_000;

testOnProcesses(
  "the recipe for an effect that happens once survives retries, a killed worker and a killed leader",
  async () => {
    await withCluster({}, async (cluster) => {
      await using client = await connect({ servers: cluster.servers, timeoutMs: TIMEOUT_MS });
      const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
      const startWorker = (...mode: string[]) =>
        new Deno.Command(Deno.execPath(), {
          args: ["run", "--no-check", "-A", WORKER, servers, ...mode],
          stdout: "null",
        }).spawn();
      await Promise.all(Array.from({ length: ORDER_COUNT }, () => client.queue("orders").enqueue(10)));
      await using crashing = startWorker("crash");
      assertEquals((await crashing.status).signal, "SIGKILL");

      await using _first = startWorker();
      await using _second = startWorker();
      const countReceipts = async () => (await client.queue("receipts").stats()).ready;
      const receiptCount = await countReceipts();
      await eventually("the workers to start", TIMEOUT_MS, async () => await countReceipts() > receiptCount);
      await cluster.node(await cluster.waitForLeader()).kill();

      const isDone = async () => (await client.queue("orders").stats()).completed === ORDER_COUNT;
      await eventually("the orders to complete", TIMEOUT_MS, isDone);
      assertEquals((await client.get("revenue"))?.text, `${10 * ORDER_COUNT}`);
      assertEquals((await client.queue("receipts").stats()).ready, ORDER_COUNT);
    });
  },
);
