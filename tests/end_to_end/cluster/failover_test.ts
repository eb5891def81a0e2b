/**
 * Leader failover is transparent to clients.
 *
 * @module
 */
import { assertEquals, assertGreater } from "@std/assert";
import { withCluster } from "../../support/processes/cluster.ts";
import { countFromEnvironment, testOnProcesses } from "../../support/registration.ts";
import type { Acknowledged } from "../../support/processes/stored_logs.ts";
import { assertAllAgree, putAndRecord } from "../../support/processes/agreement.ts";
import { readAll } from "../../support/client/raw_reads.ts";

const ROUNDS = await countFromEnvironment("DRAFTY_ROUNDS", 3);
const decoder = new TextDecoder();

testOnProcesses(`no write is lost when the leader is killed ${ROUNDS} times`, async () => {
  await withCluster({}, async (cluster) => {
    using client = cluster.client();
    const acknowledged: Acknowledged[] = [];
    for (let round = 1; round <= ROUNDS; round++) {
      await putAndRecord(client, acknowledged, `before-${round}`, `value ${round}`);
      const leader = cluster.node(await cluster.waitForLeader());
      await leader.kill();
      await putAndRecord(client, acknowledged, `after-${round}`, `value ${round}`);
      await putAndRecord(client, acknowledged, "last round", `${round}`);
      await leader.start();
    }
    const entries = new Map((await readAll(client)).map(({ key, value }) => [
      decoder.decode(key),
      decoder.decode(value),
    ]));
    assertEquals(entries.size, ROUNDS * 2 + 1);
    assertEquals(entries.get("last round"), `${ROUNDS}`);
    await assertAllAgree(cluster, acknowledged);
  });
});

testOnProcesses("a retried put() is deduplicated across a failover", async () => {
  await withCluster({}, async (cluster) => {
    const clientId = crypto.getRandomValues(new Uint8Array(16));
    const firstIndex = await putAs(clientId, "first");
    using other = cluster.client();
    const { index: laterIndex } = await other.put("key", "later");
    const leader = cluster.node(await cluster.waitForLeader());
    await leader.kill();
    // The same client id and sequence number make this a retry, sent to the new leader.
    assertEquals(await putAs(clientId, "first"), firstIndex);
    assertEquals(decoder.decode(await other.get("key")), "later");
    // The restarted node must not apply the duplicate while catching up either.
    await leader.start();
    await cluster.waitForEqualApplied();
    assertEquals(decoder.decode(await other.get("key")), "later");
    assertGreater(laterIndex, firstIndex);
    await assertAllAgree(cluster, [{ kind: "put", key: "key", value: "later", index: laterIndex }]);

    async function putAs(id: Uint8Array, value: string): Promise<number> {
      using client = cluster.client({ clientId: id });
      return (await client.put("key", value)).index;
    }
  });
});
