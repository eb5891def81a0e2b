/**
 * `openKv` on real nodes: the examples from the Deno KV manual, and sums across a failover.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { openKv } from "../../src/client/mod.ts";
import { withCluster } from "../support/processes/cluster.ts";
import { processProblem, testOnProcesses } from "../support/registration.ts";
import { normalizeVersions } from "../support/client/deno_kv_comparison.ts";
import { MANUAL } from "../support/client/deno_kv_manual.ts";
import { denoKvTest } from "../support/formats/deno_kv.ts";

denoKvTest("the Deno KV manual's examples give the same results on three nodes", async (openTheirs) => {
  await withCluster({}, async (cluster) => {
    for (const [name, program] of Object.entries(MANUAL)) {
      using ours = await openKv({ servers: cluster.servers }, { database: name.slice(0, 60) });
      using theirs = await openTheirs(":memory:");
      assertEquals(
        normalizeVersions(await program(ours)),
        normalizeVersions(await program(theirs)),
        name,
      );
    }
  });
}, processProblem);

testOnProcesses("each sum is applied exactly once across a failover", async () => {
  await withCluster({}, async (cluster) => {
    using kv = await openKv({ servers: cluster.servers, timeoutMs: 30_000 });
    const count = 2_000;
    let next = 0;
    const add = async () => {
      while (next < count) {
        const number = next++;
        await kv.atomic().sum(["sum"], 1n).commit();
        if (number === count / 2) await cluster.node(await cluster.waitForLeader()).kill();
      }
    };
    await Promise.all(Array.from({ length: 16 }, add));
    assertEquals((await kv.get<{ value: bigint }>(["sum"])).value?.value, BigInt(count));
  });
});
