/**
 * The manual of Deno KV on real nodes, and a leader that dies while numbers are added up.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { openKv } from "../../src/client/mod.ts";
import { withCluster } from "../chaos/cluster.ts";
import { processProblem, testOnProcesses } from "../chaos/registration.ts";
import { withPlainVersions } from "../client/deno_kv/comparison.ts";
import { MANUAL } from "../client/deno_kv/manual.ts";
import { denoKvTest } from "../encodings/deno_kv.ts";

denoKvTest("what the manual of Deno KV shows is the same on three nodes", async (openTheirs) => {
  await withCluster({}, async (cluster) => {
    for (const [sentence, program] of Object.entries(MANUAL)) {
      using ours = await openKv({ servers: cluster.servers }, { database: sentence.slice(0, 60) });
      using theirs = await openTheirs(":memory:");
      assertEquals(
        withPlainVersions(await program(ours)),
        withPlainVersions(await program(theirs)),
        sentence,
      );
    }
  });
}, processProblem);

testOnProcesses("sums are done once each while the leader dies", async () => {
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
