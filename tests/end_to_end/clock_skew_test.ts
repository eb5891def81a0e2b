/**
 * Key and lease expiry on real nodes whose clocks jump and are skewed by hours or decades.
 *
 * `DRAFTY_SECONDS` sets how long the node with its clock in 2100 is leader.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assert, assertEquals } from "@std/assert";
import { connect } from "../../src/client/mod.ts";
import { run } from "../support/cli/capture.ts";
import { withCluster } from "../support/processes/cluster.ts";
import { countFromEnvironment, testOnProcesses } from "../support/registration.ts";
import { eventually } from "../support/waiting.ts";

const SKEWED_CLOCK_MODULE = fileURLToPath(new URL("skewed_clock_node.ts", import.meta.url));
const YEAR_2100_MODULE = fileURLToPath(new URL("year_2100_node.ts", import.meta.url));
const SECONDS_IN_2100 = await countFromEnvironment("DRAFTY_SECONDS", 1);
const ROUNDS = 6;
/** A lease must survive a stall between its grant and the put that uses it. */
const TTL_MS = 4_000;
const TIMEOUT_MS = 30_000;
const WATCH_TIMEOUT_MS = 90_000;

testOnProcesses(
  "with skewed and jumping clocks, leases, ttlMs and expiresAt all expire, and never early",
  async () => {
    await withCluster({}, async (cluster) => {
      for (const node of cluster.nodes) {
        await node.terminate();
        node.program = SKEWED_CLOCK_MODULE;
        await node.start();
      }
      const options = { servers: cluster.servers, timeoutMs: TIMEOUT_MS };
      await using client = await connect(options);
      using admin = cluster.client();
      const { version: after } = await client.put("start", "");

      /** Each key's earliest allowed expiry, by this process's clock. */
      const dueMs = new Map<string, number>();
      const lateMs = new Map<string, number>();
      const watchOptions = { after, signal: AbortSignal.timeout(WATCH_TIMEOUT_MS) };
      const watching = (async () => {
        for await (const { kind, key } of client.watch({ prefix: "expiring/" }, watchOptions)) {
          const name = new TextDecoder().decode(key);
          if (kind === "set") continue;
          lateMs.set(name, performance.now() - (dueMs.get(name) ?? Infinity));
          if (lateMs.size === 3 * ROUNDS) return;
        }
      })();
      watching.catch(() => {}); // awaited below; an unhandled rejection would hide an earlier failure
      for (let round = 0; round < ROUNDS; round++) {
        // Rotate leadership through all the clocks, and kill the leader once.
        if (round === 3) await cluster.node(await cluster.waitForLeader()).kill();
        else await admin.transfer(round % 3 + 1).catch(() => {}); // it may already be leader
        dueMs.set(`expiring/after/${round}`, performance.now() + TTL_MS);
        await client.put(`expiring/after/${round}`, "", { ttlMs: TTL_MS });

        dueMs.set(`expiring/at/${round}`, performance.now() + TTL_MS);
        await client.put(`expiring/at/${round}`, "", { expiresAt: new Date(Date.now() + TTL_MS) });

        // The holder disconnects after this iteration and stops renewing the lease.
        await using holder = await connect(options);
        dueMs.set(`expiring/with a lease/${round}`, performance.now() + TTL_MS);
        const lease = await holder.lease({ ttlMs: TTL_MS });
        await holder.put(`expiring/with a lease/${round}`, "", { lease });
        if (round === 3) await cluster.startAll();
      }
      await watching;
      assertEquals([...dueMs.keys()].filter((name) => !lateMs.has(name)), [], "keys that never expired");
      const latest = Math.max(...lateMs.values());
      console.log(`${lateMs.size} keys expired, at most ${Math.round(latest)} ms late`);
      assertEquals([...lateMs].filter(([, ms]) => ms < -2), [], "keys that expired early (ms)");
    });
  },
);

testOnProcesses(
  `a leader with its clock in 2100 for ${SECONDS_IN_2100} s expires all due keys, and none early`,
  async () => {
    await withCluster({}, async (cluster) => {
      const wrong = cluster.node(1);
      await wrong.terminate();
      wrong.program = YEAR_2100_MODULE;
      await wrong.start();
      const options = { servers: cluster.servers, timeoutMs: TIMEOUT_MS };
      await using client = await connect(options);
      using admin = cluster.client();
      const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
      await eventually("status to name the wrong clock", TIMEOUT_MS, async () => {
        const { out } = await run("status", "--server", servers);
        return /^warning: the clock of node 1 is .* ahead.*\nHealthy, but the clock of node 1/m.test(out);
      });
      const putters: Record<string, (key: string) => Promise<{ version: string }>> = {
        ttlMs: (key) => client.put(key, "", { ttlMs: TTL_MS }),
        expiresAt: (key) => client.put(key, "", { expiresAt: new Date(Date.now() + TTL_MS) }),
        async lease(key) {
          await using holder = await connect(options);
          return await holder.put(key, "", { lease: await holder.lease({ ttlMs: TTL_MS }) });
        },
      };
      const latestMs: Record<string, number> = {};
      const terms = new Set<number>();
      let endMs: number | undefined;
      do {
        // On a loaded host another node may be elected at any time.
        terms.add(
          await eventually("the node in 2100 to lead", TIMEOUT_MS, async () => {
            const status = await cluster.status(wrong.id);
            if (status?.role === "leader") return status.term;
            await admin.transfer(wrong.id).catch(() => {}); // retried on the next poll
          }),
        );
        endMs ??= performance.now() + SECONDS_IN_2100 * 1_000;
        await Promise.all(
          Object.entries(putters).map(async ([key, put]) => {
            const dueMs = performance.now() + TTL_MS;
            const { version: after } = await put(key);
            const signal = AbortSignal.timeout(WATCH_TIMEOUT_MS);
            for await (const _event of client.watch({ prefix: key }, { after, signal })) {
              const lateMs = Math.round(performance.now() - dueMs);
              assert(lateMs >= -2, `${key} expired ${-lateMs} ms early`);
              latestMs[key] = Math.max(latestMs[key] ?? 0, lateMs);
              return;
            }
            throw new Error(`${key} never expired`);
          }),
        );
      } while (performance.now() < endMs);
      console.log(
        `leader in terms [${[...terms]}]; maximum expiry delays in ms: ${JSON.stringify(latestMs)}`,
      );
    });
  },
);
