/**
 * Follower catch-up, and availability with and without a quorum.
 *
 * @module
 */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { ClientError, NoLeaderError, OutcomeUnknownError, TimeoutError } from "../../../src/client/mod.ts";
import { withCluster } from "../../support/processes/cluster.ts";
import { testOnProcesses } from "../../support/registration.ts";
import type { Acknowledged } from "../../support/processes/stored_logs.ts";
import { eventually } from "../../support/waiting.ts";
import { assertAllAgree, putAndRecord } from "../../support/processes/agreement.ts";
import { readAll } from "../../support/client/raw_reads.ts";

const WRITE_COUNT = 10_000;
const KEY_COUNT = 500;
const decoder = new TextDecoder();

testOnProcesses(`a follower that was down for ${WRITE_COUNT} writes catches up`, async () => {
  await withCluster({}, async (cluster) => {
    const leader = await cluster.waitForLeader();
    const [follower, other] = cluster.nodes.filter(({ id }) => id !== leader);
    assert(follower !== undefined && other !== undefined);
    await follower.kill();
    using client = cluster.client();
    const acknowledged: Acknowledged[] = [];
    // The remaining two nodes form a quorum.
    await Promise.all(
      Array.from(
        { length: WRITE_COUNT },
        (_, count) => putAndRecord(client, acknowledged, `key-${count % KEY_COUNT}`, `${count}`),
      ),
    );
    assertEquals(acknowledged.length, WRITE_COUNT);
    assertEquals((await readAll(client)).length, KEY_COUNT);
    await follower.start();
    await cluster.waitForEqualApplied();
    // Kill the other follower, so that the quorum depends on the one that caught up.
    await other.kill();
    assertEquals((await readAll(client)).length, KEY_COUNT);
    await other.start();
    await assertAllAgree(cluster, acknowledged);
  });
});

testOnProcesses("without a quorum, every request fails with noLeader", async () => {
  await withCluster({}, async (cluster) => {
    using client = cluster.client();
    const acknowledged: Acknowledged[] = [];
    await putAndRecord(client, acknowledged, "key", "value");
    const leader = await cluster.waitForLeader();
    // Keep the leader: it is the node most likely to serve requests incorrectly.
    const followers = cluster.nodes.filter(({ id }) => id !== leader);
    await Promise.all(followers.map((node) => node.kill()));
    // Requests sent before it steps down would have an unknown outcome instead.
    await eventually(
      "the leader to step down",
      10_000,
      async () => (await cluster.waitForStatus(leader)).role !== "leader",
    );
    using minorityClient = cluster.client({ timeoutMs: 1_000 });
    const rejections = await Promise.all([
      expectNoLeader(() => minorityClient.put("key", "lost")),
      expectNoLeader(() => minorityClient.get("key")),
      expectNoLeader(() => minorityClient.delete("key")),
      expectNoLeader(() => readAll(minorityClient)),
    ]);
    for (const { code, message } of rejections) {
      assertEquals(code, "noLeader");
      assert(!message.includes("\n"), message);
    }
    assertEquals((await cluster.waitForStatus(leader)).role === "leader", false);
    await Promise.all(followers.map((node) => node.start()));
    assertEquals(decoder.decode(await client.get("key")), "value");
    await assertAllAgree(cluster, acknowledged);
  });
});

/** Retries if the timeout expires while an attempt is in flight, which yields a different error. */
async function expectNoLeader(request: () => Promise<unknown>): Promise<NoLeaderError> {
  const rejection = await assertRejects(request, ClientError);
  if (rejection instanceof NoLeaderError) return rejection;
  assert(rejection instanceof OutcomeUnknownError || rejection instanceof TimeoutError, rejection.message);
  return await expectNoLeader(request);
}
