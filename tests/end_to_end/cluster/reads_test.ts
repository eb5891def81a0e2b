/**
 * Follower reads and stale reads on real nodes.
 *
 * @module
 */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { RpcClient } from "../../../src/client/mod.ts";
import { withCluster } from "../../support/processes/cluster.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { getStale } from "../../support/client/raw_reads.ts";

const decoder = new TextDecoder();

testOnProcesses(
  'with readFrom: "any", every node serves reads that see all earlier writes',
  async () => {
    await withCluster({}, async (cluster) => {
      await cluster.waitForLeader();
      using writer = cluster.client();
      const readers = cluster.nodes.map(({ address: { host, clientPort } }) =>
        new RpcClient({ servers: [{ host, port: clientPort }], readFrom: "any" })
      );
      for (let i = 0; i < 20; i++) {
        await writer.put("key", `${i}`);
        const seen = await Promise.all(readers.map((reader) => reader.get("key")));
        assertEquals(seen.map((value) => decoder.decode(value)), Array(readers.length).fill(`${i}`));
      }
      for (const reader of readers) reader.close();
    });
  },
);

testOnProcesses("an isolated follower serves only stale reads and reports their staleness", async () => {
  await withCluster({}, async (cluster) => {
    const leader = await cluster.waitForLeader();
    using writer = cluster.client();
    await writer.put("key", "old");
    await cluster.waitForEqualApplied();
    const [follower, ...others] = cluster.nodes.filter(({ id }) => id !== leader);
    assert(follower !== undefined);
    const { host, clientPort } = follower.address;
    using reader = new RpcClient({
      servers: [{ host, port: clientPort }],
      readFrom: "any",
      timeoutMs: WAIT_TIMEOUT_MS,
    });
    // The bound needs a round trip to the leader, and grows during a stall.
    const fresh = await eventually("a low staleness bound", WAIT_TIMEOUT_MS, async () => {
      const read = await getStale(reader, "key");
      return (read.ageMs ?? Infinity) < 900 && read;
    });
    assertEquals(decoder.decode(fresh.value), "old");
    assert(fresh.ageMs !== undefined);
    const alive = cluster.nodes.find(({ id }) => id === leader);
    await Promise.all([...others, ...(alive === undefined ? [] : [alive])].map((node) => node.kill()));
    await assertRejects(() => reader.get("key", { timeoutMs: 1_000 }));
    const stale = await getStale(reader, "key");
    assertEquals(decoder.decode(stale.value), "old");
    assert(stale.ageMs !== undefined && stale.ageMs >= 900 && stale.ageMs > fresh.ageMs, `${stale.ageMs}`);
  });
});
