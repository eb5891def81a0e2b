/**
 * Watches on real nodes, with failovers and a lagging node.
 *
 * `DRAFTY_CHANGES` sets the number of writes, and `DRAFTY_ROUNDS` the number of failovers.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { connect } from "../../src/client/mod.ts";
import { withCluster } from "../support/processes/cluster.ts";
import { countFromEnvironment, testOnProcesses } from "../support/registration.ts";
import { sleep } from "../support/waiting.ts";

const CHANGES = await countFromEnvironment("DRAFTY_CHANGES", 5_000);
const ROUNDS = await countFromEnvironment("DRAFTY_ROUNDS", 2);
const IN_FLIGHT = 32;
const TIMEOUT_MS = 30_000;
const LAG_MS = 1_500;

testOnProcesses(
  `watches deliver ${CHANGES} events exactly once and in order across ${ROUNDS} failovers and a lagging node`,
  async () => {
    await withCluster({}, async (cluster) => {
      const options = { servers: cluster.servers, timeoutMs: TIMEOUT_MS };
      await using client = await connect(options);
      // Start one watcher on each node.
      const watchers = await Promise.all(cluster.servers.map((_, i) => {
        return connect({
          ...options,
          servers: [...cluster.servers.slice(i), ...cluster.servers.slice(0, i)],
        });
      }));
      const { version: after } = await client.put("start", "");
      const watching = watchers.map(async (watcher) => {
        const seen: string[] = [];
        for await (const { key, version } of watcher.watch({ prefix: "k/" }, { after })) {
          seen.push(`${version} ${new TextDecoder().decode(key)}`);
          if (seen.length === CHANGES) break;
        }
        return seen;
      });

      const written: string[] = [];
      const atChange = new Map<number, () => Promise<void>>();
      for (let round = 1; round <= ROUNDS; round++) {
        atChange.set(Math.floor(round * CHANGES / (ROUNDS + 1)), async () => {
          const leader = cluster.node(await cluster.waitForLeader());
          const lagging = cluster.nodes.find(({ id }) => id !== leader.id);
          await leader.kill();
          console.log(`leader ${round} died after ${written.length} changes`);
          await cluster.waitForLeader();
          await leader.start();
          await cluster.waitUntilFollows(leader.id);
          lagging?.pause();
          await sleep(LAG_MS);
          lagging?.resume();
        });
      }
      let next = 0;
      // Serialize the faults: the writers may trigger the next one before the previous one has healed.
      let faults = Promise.resolve();
      await Promise.all(Array.from({ length: IN_FLIGHT }, async () => {
        while (next < CHANGES) {
          const number = next++;
          const fault = atChange.get(number);
          if (fault !== undefined) faults = faults.then(fault);
          const { version } = await client.put(`k/${number}`, `${number}`);
          written.push(`${version} k/${number}`);
        }
      }));
      await faults;
      for (const seen of await Promise.all(watching)) assertEquals(seen, written.toSorted());
      for (const watcher of watchers) watcher.close();
    });
  },
);

testOnProcesses(
  "a watch fails over from a partitioned node that is still reachable by the client",
  async () => {
    await withCluster({ hasLinks: true }, async (cluster) => {
      const leader = await cluster.waitForLeader();
      await using watcher = await connect({ servers: cluster.servers, timeoutMs: TIMEOUT_MS });
      const { version: after } = await watcher.put("start", "");
      const changes = watcher.watch({ prefix: "k/" }, { after, signal: AbortSignal.timeout(2 * TIMEOUT_MS) })
        [Symbol.asyncIterator]();
      await watcher.put("k/1", "before");
      assertEquals((await changes.next()).value?.value, new TextEncoder().encode("before"));

      for (const link of cluster.links.filter(({ from, to }) => from === leader || to === leader)) {
        link.set({ kind: "cut" });
      }
      const others = cluster.servers.filter((_, i) => cluster.nodes[i]?.id !== leader);
      await using writer = await connect({ servers: others, timeoutMs: TIMEOUT_MS });
      await writer.put("k/2", "after");
      assertEquals((await changes.next()).value?.value, new TextEncoder().encode("after"));
      await changes.return();
    });
  },
);
