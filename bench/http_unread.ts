/**
 * What clients of Deno KV that never read do to the memory of a node, and to a client that writes meanwhile. Linux only.
 *
 *     deno run -A bench/http_unread.ts [--seconds 20] [--only lists|gets|many-gets|short-gets|watches|many-watches]
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import { withCluster } from "../tests/chaos/cluster.ts";
import { DeafClients, type DeafRequest, listOf, watchOf } from "../tests/chaos/non_reading_clients.ts";
import { sleep } from "../tests/chaos/waiting.ts";

const KEYS = Array.from({ length: 100 }, (_, number) => `k${number}`);
const SET_EVERY_MS = 100;

interface Crowd {
  readonly connections: number;
  /** On each connection. */
  readonly requests: number;
  readonly valueBytes: number;
  readonly request: (number: number) => DeafRequest;
}

const CROWDS: Readonly<Record<string, Crowd>> = {
  "lists": { connections: 200, requests: 1, valueBytes: 60_000, request: () => listOf(KEYS.length) },
  "gets": { connections: 100, requests: 200, valueBytes: 60_000, request: () => listOf(1) },
  "many-gets": { connections: 500, requests: 200, valueBytes: 60_000, request: () => listOf(1) },
  "short-gets": { connections: 100, requests: 200, valueBytes: 16_000, request: () => listOf(1) },
  "watches": {
    connections: 10,
    requests: 200,
    valueBytes: 60_000,
    // Watches of the same keys would share their frames.
    request: (number) => watchOf([...KEYS.slice(0, 9), `own ${number}`]),
  },
  "many-watches": {
    connections: 100,
    requests: 190,
    valueBytes: 60_000,
    request: (number) => watchOf(["k0", `own ${number}`]),
  },
};

async function measure(name: string, crowd: Crowd, seconds: number): Promise<void> {
  await withCluster({ hasHttp: true, nodeCount: 1 }, async (cluster) => {
    const node = cluster.node(await cluster.waitForLeader());
    const { httpPort = 0 } = node.address;
    using kv = await Deno.openKv(`http://127.0.0.1:${httpPort}`);
    for (const key of KEYS) await kv.set([key], new Uint8Array(crowd.valueBytes));
    const beforeMb = node.memoryMb("VmRSS");
    using deaf = await DeafClients.at(httpPort);
    for (let count = 0; count < crowd.connections; count++) {
      const first = count * crowd.requests;
      await deaf.connect(Array.from({ length: crowd.requests }, (_, at) => crowd.request(first + at)));
    }
    let [done, failed, longestMs] = [0, 0, 0];
    for (
      const endMs = performance.now() + seconds * 1_000;
      performance.now() < endMs;
      await sleep(SET_EVERY_MS)
    ) {
      const beganMs = performance.now();
      await kv.set(["other"], 1).then(() => done++, () => failed++);
      longestMs = Math.max(longestMs, performance.now() - beganMs);
    }
    console.log(
      `${name}: ${beforeMb.toFixed(0)} MB before, ${node.memoryMb("VmHWM").toFixed(0)} MB at the highest; ` +
        `${done} sets done, ${failed} failed, the longest took ${longestMs.toFixed(0)} ms`,
    );
  });
}

if (import.meta.main) {
  const { seconds = "20", only } = parseArgs(Deno.args, { string: ["seconds", "only"] });
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any-token-will-do");
  for (const [name, crowd] of Object.entries(CROWDS)) {
    if (only === undefined || only === name) await measure(name, crowd, Number(seconds));
  }
}
