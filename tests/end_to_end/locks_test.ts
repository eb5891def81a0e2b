/**
 * Locks on real nodes that die and stand still, and a holder that does.
 *
 * `DRAFTY_LOCK_SECONDS` sets for how long several fight for one lock.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assert, assertEquals } from "@std/assert";
import { connect, type Lock } from "../../src/client/mod.ts";
import { withCluster } from "../chaos/cluster.ts";
import { countFromEnvironment, testOnProcesses } from "../chaos/registration.ts";
import { sleep } from "../chaos/waiting.ts";

const SECONDS = await countFromEnvironment("DRAFTY_LOCK_SECONDS", 10);
const CLIENTS = 16;
const TTL_MS = 2_000;

testOnProcesses(
  `${CLIENTS} clients fight for a lock for ${SECONDS} s, and never two hold it at once`,
  async () => {
    await withCluster({}, async (cluster) => {
      const deadlineMs = performance.now() + SECONDS * 1_000;
      let last: Lock | undefined;
      let turns = 0;
      let freeMs = performance.now();
      let longestFreeMs = 0;
      const fight = async () => {
        await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
        while (performance.now() < deadlineMs) {
          const lock = await client.lock("door", { ttlMs: TTL_MS });
          assert(last?.isHeld !== true, `${lock.fencingToken} is held, and so is ${last?.fencingToken}`);
          assert(
            (last?.fencingToken ?? "") < lock.fencingToken,
            `${lock.fencingToken} came after ${last?.fencingToken}`,
          );
          longestFreeMs = Math.max(longestFreeMs, performance.now() - freeMs);
          last = lock;
          await sleep(5 + 20 * Math.random());
          freeMs = performance.now();
          // Some forget to let go, as programs do that die.
          if (++turns % 50 === 0) return;
          await lock.release();
        }
      };
      const fights = Array.from({ length: CLIENTS }, async () => {
        while (performance.now() < deadlineMs) await fight();
      });
      while (performance.now() < deadlineMs) {
        await sleep(2_000);
        const leader = cluster.node(await cluster.waitForLeader());
        if (turns % 2 === 0) {
          await leader.kill();
          await sleep(500);
          await leader.start();
        } else {
          leader.pause();
          await sleep(1_500);
          leader.resume();
        }
      }
      await Promise.all(fights);
      assert(turns > CLIENTS, `only ${turns} turns`);
      console.log(`${turns} turns; the longest time that nobody had it: ${Math.round(longestFreeMs)} ms`);
    });
  },
);

testOnProcesses(
  "a holder that stood still finds out that it lost the lock, and has the smaller token",
  async () => {
    await withCluster({ nodeCount: 1 }, async (cluster) => {
      const [server] = cluster.servers;
      const program = fileURLToPath(new URL("lock_holder.ts", import.meta.url));
      const child = new Deno.Command(Deno.execPath(), {
        args: [
          "run",
          "--quiet",
          "--no-check",
          "--allow-net",
          program,
          `${server?.host}:${server?.port}`,
          "3000", // it must not lose the lock before it is stopped
        ],
        stdout: "piped",
      }).spawn();
      const lines = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
      const token = (await lines.read()).value?.trim() ?? "";
      child.kill("SIGSTOP");
      await using client = await connect({ servers: cluster.servers });
      const lock = await client.lock("door");
      assert(lock.fencingToken > token, `${lock.fencingToken} after ${token}`);
      child.kill("SIGCONT");
      assertEquals((await lines.read()).value?.trim(), "not held; LeaseLostError");
      assertEquals((await child.status).code, 0);
      await lock.release();
    });
  },
);
