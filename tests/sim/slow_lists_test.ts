/** A loop that is much slower than its list, on a node that drops readers who have stopped. */
import { assertEquals } from "@std/assert";
import { addressAt } from "../../sim/bootstrap.ts";
import { HEALTHY_NETWORK } from "../../sim/platform/mod.ts";
import { advanceAsync, prepareRun } from "../../sim/run.ts";
import { NO_ASYNC_CLIENTS, NO_FAULTS } from "../../sim/settings.ts";
import { VirtualClientPlatform } from "../../sim/workload/library_platform.ts";
import { Client, RpcCalls, RpcClient, TimeoutError } from "../../src/client/mod.ts";
import { slowTest } from "../support/slow.ts";

const ENTRY_COUNT = 1_500;
const VALUE = new Uint8Array(2_000);
/** Stands for a read-ahead budget that other lists have spent. */
const BUFFERED_BYTES = 100_000;

/** Lists 3 MB with a pause after each of the first entries. Returns the number of entries, or why it failed. */
async function listSlowly(pausesMs: readonly number[]): Promise<unknown> {
  const override = {
    ...NO_ASYNC_CLIENTS,
    nodes: 1,
    spares: 0,
    leaderIsolation: 0,
    network: HEALTHY_NETWORK,
    faults: NO_FAULTS,
  };
  const { world } = prepareRun({ seed: 1, override });
  const platform = new VirtualClientPlatform(world.process("application"));
  const servers = world.hosts.map(({ port }) => ({ host: "sim", port: addressAt(port).clientPort }));
  const rpc = new RpcClient({ servers, platform, timeoutMs: 60_000 });
  const queryStream = rpc.queryStream.bind(rpc);
  rpc.queryStream = (query, options) => queryStream(query, { ...options, maxBufferedBytes: BUFFERED_BYTES });
  const client = new Client(new RpcCalls(rpc, platform));

  async function run(): Promise<number> {
    await Promise.all(Array.from({ length: ENTRY_COUNT }, (_, n) => client.put(`key/${n}`, VALUE)));
    let count = 0;
    for await (const _ of client.list({ prefix: "key/" })) {
      const pauseMs = pausesMs[count++];
      if (pauseMs !== undefined) await new Promise<void>((resolve) => platform.after(pauseMs, resolve));
    }
    return count;
  }
  let outcome: unknown;
  run().then(
    (count) => outcome = count,
    (error) => outcome = error instanceof TimeoutError ? error.reason : error,
  );
  while (outcome === undefined && world.queue.nowMs < 600_000) {
    platform.hasPendingEvents = true;
    await advanceAsync(world, [{ platform, counts: { ok: 0, unknown: 0 } }], 100);
  }
  void client.close();
  return outcome;
}

slowTest("a list finishes while its loop keeps taking entries, however long one page lasts", async () => {
  assertEquals(await listSlowly([1_000, 50_000, 50_000, ...Array(100).fill(500)]), ENTRY_COUNT);
});

slowTest("a node drops a list whose loop has taken no entry for a minute", async () => {
  assertEquals(await listSlowly([10_000, 10_000, 65_000]), "interrupted");
});
