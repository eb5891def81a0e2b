/**
 * Locks on real nodes, with killed or paused leaders and a paused holder.
 *
 * `DRAFTY_LOCK_SECONDS` sets the duration of the contention test.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assert, assertEquals } from "@std/assert";
import { connect, type Lock } from "../../src/client/mod.ts";
import { withCluster } from "../support/processes/cluster.ts";
import { countFromEnvironment, testOnProcesses } from "../support/registration.ts";
import { sleep } from "../support/waiting.ts";

const SECONDS = await countFromEnvironment("DRAFTY_LOCK_SECONDS", 10);
const CLIENTS = 16;
const TTL_MS = 2_000;

testOnProcesses(
  `a lock stays mutually exclusive while ${CLIENTS} clients contend for ${SECONDS} s`,
  async () => {
    await withCluster({}, async (cluster) => {
      const deadlineMs = performance.now() + SECONDS * 1_000;
      let last: Lock | undefined;
      let grants = 0;
      let freeMs = performance.now();
      let longestFreeMs = 0;
      const contend = async () => {
        await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
        while (performance.now() < deadlineMs) {
          const lock = await client.lock("resource", { ttlMs: TTL_MS });
          assert(last?.isHeld !== true, `${lock.fencingToken} is held, and so is ${last?.fencingToken}`);
          assert(
            (last?.fencingToken ?? "") < lock.fencingToken,
            `${lock.fencingToken} came after ${last?.fencingToken}`,
          );
          longestFreeMs = Math.max(longestFreeMs, performance.now() - freeMs);
          last = lock;
          await sleep(5 + 20 * Math.random());
          freeMs = performance.now();
          // Occasionally skip the release, as a crashed client would.
          if (++grants % 50 === 0) return;
          await lock.release();
        }
      };
      const contenders = Array.from({ length: CLIENTS }, async () => {
        while (performance.now() < deadlineMs) await contend();
      });
      while (performance.now() < deadlineMs) {
        await sleep(2_000);
        const leader = cluster.node(await cluster.waitForLeader());
        if (grants % 2 === 0) {
          await leader.kill();
          await sleep(500);
          await leader.start();
        } else {
          leader.pause();
          await sleep(1_500);
          leader.resume();
        }
      }
      await Promise.all(contenders);
      assert(grants > CLIENTS, `only ${grants} grants`);
      console.log(`${grants} grants; longest time without a holder: ${Math.round(longestFreeMs)} ms`);
    });
  },
);

testOnProcesses(
  "a paused holder detects that it lost the lock, and has the lower fencing token",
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
          "3000", // the lease must not expire before the pause
        ],
        stdout: "piped",
      }).spawn();
      const lines = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
      const token = (await lines.read()).value?.trim() ?? "";
      child.kill("SIGSTOP");
      await using client = await connect({ servers: cluster.servers });
      const lock = await client.lock("resource");
      assert(lock.fencingToken > token, `${lock.fencingToken} after ${token}`);
      child.kill("SIGCONT");
      assertEquals((await lines.read()).value?.trim(), "not held; LeaseLostError");
      assertEquals((await child.status).code, 0);
      await lock.release();
    });
  },
);
