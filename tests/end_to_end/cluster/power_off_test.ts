/**
 * Kills all nodes simultaneously under write load.
 *
 * @module
 */
import { assertEquals, assertGreater } from "@std/assert";
import { ClientError } from "../../../src/client/mod.ts";
import { type NodeCluster, withCluster } from "../../support/processes/cluster.ts";
import { countFromEnvironment, testOnProcesses } from "../../support/registration.ts";
import type { Acknowledged } from "../../support/processes/stored_logs.ts";
import { eventually, sleep, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { assertAllAgree, putAndRecord } from "../../support/processes/agreement.ts";
import { readAll } from "../../support/client/raw_reads.ts";

const ROUNDS = await countFromEnvironment("DRAFTY_ROUNDS", 2);
const WRITER_COUNT = 16;
const WRITING_MS = 400;
const decoder = new TextDecoder();

testOnProcesses(
  `no acknowledged write is lost when all nodes are killed simultaneously (${ROUNDS} rounds)`,
  async () => {
    await withCluster({}, async (cluster) => {
      const acknowledged: Acknowledged[] = [];
      for (let round = 1; round <= ROUNDS; round++) {
        await cluster.waitForLeader();
        const inRound = await killAllAmidWrites(cluster, round);
        assertGreater(inRound.length, 0);
        acknowledged.push(...inRound);
        await cluster.startAll();
        using client = cluster.client();
        const entries = new Map(
          (await readAll(client)).map(({ key, value }) => [decoder.decode(key), value]),
        );
        const missing = acknowledged.filter(({ key, value }) => {
          const stored = entries.get(key);
          return stored === undefined || decoder.decode(stored) !== value;
        });
        assertEquals(missing, []);
      }
      await assertAllAgree(cluster, acknowledged);
    });
  },
);

/** Returns the writes acknowledged before the kill. */
async function killAllAmidWrites(cluster: NodeCluster, round: number): Promise<Acknowledged[]> {
  const acknowledged: Acknowledged[] = [];
  using client = cluster.client({ timeoutMs: WAIT_TIMEOUT_MS });
  const writers = Array.from({ length: WRITER_COUNT }, async (_, writer) => {
    try {
      for (let count = 1;; count++) {
        await putAndRecord(client, acknowledged, `${round}-${writer}-${count}`, `${count}`);
      }
    } catch (error) {
      if (!(error instanceof ClientError)) throw error; // the nodes are dead
    }
  });
  await eventually("a write to be acknowledged", WAIT_TIMEOUT_MS, () => acknowledged.length > 0);
  await sleep(WRITING_MS);
  await cluster.killAll();
  client.close();
  await Promise.all(writers);
  return acknowledged;
}
