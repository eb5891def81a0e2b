/**
 * What ends by itself, on real nodes whose clocks are hours and decades apart and are set anew all the time.
 *
 * `DRAFTY_SECONDS` sets how long a node leads whose clock says 2100.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assert, assertEquals } from "@std/assert";
import { connect } from "../../src/client/mod.ts";
import { withCluster } from "../chaos/cluster.ts";
import { countFromEnvironment, testOnProcesses } from "../chaos/registration.ts";
import { eventually } from "../chaos/waiting.ts";

const WRONG_CLOCK_MODULE = fileURLToPath(new URL("wrong_clock.ts", import.meta.url));
const YEAR_2100_MODULE = fileURLToPath(new URL("clock_of_2100.ts", import.meta.url));
const SECONDS_IN_2100 = await countFromEnvironment("DRAFTY_SECONDS", 1);
const ROUNDS = 6;
const LIFE_MS = 1_500;
const TIMEOUT_MS = 30_000;
const WATCH_LIMIT_MS = 90_000;

testOnProcesses(
  "with clocks that are wrong by hours and set anew, no lease, no ttlMs and no expiresAt ends early, and all end",
  async () => {
    await withCluster({}, async (cluster) => {
      for (const node of cluster.nodes) {
        await node.terminate();
        node.program = WRONG_CLOCK_MODULE;
        await node.start();
      }
      const options = { servers: cluster.servers, timeoutMs: TIMEOUT_MS };
      await using client = await connect(options);
      using admin = cluster.client();
      const { version: after } = await client.put("begun", "");

      /** When each may end, by this process's clocks; and when it did. */
      const dueMs = new Map<string, number>();
      const lateMs = new Map<string, number>();
      const watchOptions = { after, signal: AbortSignal.timeout(WATCH_LIMIT_MS) };
      const watching = (async () => {
        for await (const { kind, key } of client.watch({ prefix: "ends/" }, watchOptions)) {
          const name = new TextDecoder().decode(key);
          if (kind === "set") continue;
          lateMs.set(name, performance.now() - (dueMs.get(name) ?? Infinity));
          if (lateMs.size === 3 * ROUNDS) return;
        }
      })();
      for (let round = 0; round < ROUNDS; round++) {
        // Each clock leads for a while; a leader dies too.
        if (round === 3) await cluster.node(await cluster.waitForLeader()).kill();
        else await admin.transfer(round % 3 + 1).catch(() => {}); // it may be that one already
        dueMs.set(`ends/after/${round}`, performance.now() + LIFE_MS);
        await client.put(`ends/after/${round}`, "", { ttlMs: LIFE_MS });

        dueMs.set(`ends/at/${round}`, performance.now() + LIFE_MS);
        await client.put(`ends/at/${round}`, "", { expiresAt: new Date(Date.now() + LIFE_MS) });

        // Whoever held this lease is gone, and renews it no more.
        await using holder = await connect(options);
        dueMs.set(`ends/with a lease/${round}`, performance.now() + LIFE_MS);
        const lease = await holder.lease({ ttlMs: LIFE_MS });
        await holder.put(`ends/with a lease/${round}`, "", { lease });
        if (round === 3) await cluster.startAll();
      }
      await watching;
      assertEquals([...dueMs.keys()].filter((name) => !lateMs.has(name)), [], "never seen to end");
      const latest = Math.max(...lateMs.values());
      console.log(`${lateMs.size} pairs ended, the last ${Math.round(latest)} ms after it could`);
      assertEquals([...lateMs].filter(([, ms]) => ms < -2), [], "ended early, by so many ms");
    });
  },
);

testOnProcesses(
  `a leader whose clock says 2100 for ${SECONDS_IN_2100} s ends nothing early, and all that is due`,
  async () => {
    await withCluster({}, async (cluster) => {
      const wrong = cluster.node(1);
      await wrong.terminate();
      wrong.program = YEAR_2100_MODULE;
      await wrong.start();
      const options = { servers: cluster.servers, timeoutMs: TIMEOUT_MS };
      await using client = await connect(options);
      using admin = cluster.client();
      const putters: Record<string, (key: string) => ReturnType<typeof client.put>> = {
        ttlMs: (key) => client.put(key, "", { ttlMs: LIFE_MS }),
        expiresAt: (key) => client.put(key, "", { expiresAt: new Date(Date.now() + LIFE_MS) }),
        async lease(key) {
          await using holder = await connect(options);
          return await holder.put(key, "", { lease: await holder.lease({ ttlMs: LIFE_MS }) });
        },
      };
      const latestMs: Record<string, number> = {};
      const terms = new Set<number>();
      let endMs: number | undefined;
      do {
        // On a busy machine another node may take over at any time.
        terms.add(
          await eventually("the node in 2100 to lead", TIMEOUT_MS, async () => {
            const status = await cluster.status(wrong.id);
            if (status?.role === "leader") return status.term;
            await admin.transfer(wrong.id).catch(() => {}); // it is asked again
          }),
        );
        endMs ??= performance.now() + SECONDS_IN_2100 * 1_000;
        await Promise.all(
          Object.entries(putters).map(async ([key, put]) => {
            const dueMs = performance.now() + LIFE_MS;
            const { version: after } = await put(key);
            const signal = AbortSignal.timeout(WATCH_LIMIT_MS);
            for await (const _end of client.watch({ prefix: key }, { after, signal })) {
              const lateMs = Math.round(performance.now() - dueMs);
              assert(lateMs >= -2, `${key} ended ${-lateMs} ms early`);
              latestMs[key] = Math.max(latestMs[key] ?? 0, lateMs);
              return;
            }
            throw new Error(`${key} was never seen to end`);
          }),
        );
      } while (performance.now() < endMs);
      console.log(`it led terms [${[...terms]}]; the latest ends, in ms: ${JSON.stringify(latestMs)}`);
    });
  },
);
