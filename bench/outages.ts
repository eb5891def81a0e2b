/**
 * What a client's calls cost while a part of the cluster is out. Three nodes on loopback, default settings. Linux only.
 *
 *     deno run -A bench/outages.ts [--seconds 5] [--readers 1000]
 *
 * First a follower is frozen, as a machine without power is: it refuses nothing and answers nothing. It is the first
 * server of each client. Then only one node runs, and reads wait for a leader.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import Table from "cli-table3";
import { DraftyClient, type DraftyClientOptions } from "../src/client/mod.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";
import { sleep } from "../tests/chaos/waiting.ts";
import { processorNsOf } from "./processor_time.ts";

/** A call that takes this long has waited for the frozen node. */
const SLOW_MS = 400;
const PLAIN = { head: [], border: [] };

interface Work {
  readonly name: string;
  readonly options?: Partial<DraftyClientOptions>;
  readonly call: (client: DraftyClient) => Promise<unknown>;
}

const WORKS: readonly Work[] = [
  { name: "put", call: (client) => client.put("k", "v") },
  { name: "put within 500 ms", options: { timeoutMs: 500 }, call: (client) => client.put("k", "v") },
  { name: "put, one-shot", options: { isOneShot: true }, call: (client) => client.put("k", "v") },
  { name: "get from any node", options: { readFrom: "any" }, call: (client) => client.get("k") },
  { name: "stale get", call: (client) => client.getStale("k") },
  { name: "all pairs in pages", call: (client) => Array.fromAsync(client.pages()) },
];

async function withFrozenFollower(forMs: number): Promise<string> {
  await using cluster = await TestCluster.start();
  const frozen = await cluster.waitForLeader() === 1 ? 3 : 1;
  const servers = frozen === 1 ? cluster.servers : cluster.servers.toReversed();
  await cluster.waitForEqualApplied();
  cluster.node(frozen).pause();
  const table = new Table({ head: ["a follower is frozen", "done", "failed", "slow"], style: PLAIN });
  for (const { name, options, call } of WORKS) {
    using client = new DraftyClient({ ...options, servers });
    const counts = { done: 0, failed: 0, slow: 0 };
    for (const endMs = performance.now() + forMs; performance.now() < endMs;) {
      const beganMs = performance.now();
      await call(client).then(() => counts.done++, () => counts.failed++);
      if (performance.now() - beganMs >= SLOW_MS) counts.slow++;
    }
    table.push([name, counts.done, counts.failed, counts.slow]);
  }
  return table.toString();
}

async function withoutLeader(forMs: number, readers: number): Promise<string> {
  await using cluster = await TestCluster.start();
  await cluster.waitForLeader();
  await Promise.all([2, 3].map((id) => cluster.node(id).kill()));
  await sleep(1_000); // by now node 1 knows no leader
  const pids = [Deno.pid, cluster.node(1).pid];
  const head = [`${readers} gets wait for a leader`, "processor: client", "node"];
  const table = new Table({ head, style: PLAIN });
  for (const readFrom of ["leader", "any"] as const) {
    using client = new DraftyClient({ servers: cluster.servers, readFrom, timeoutMs: forMs });
    const beforeNs = pids.map(processorNsOf);
    await Promise.allSettled(Array.from({ length: readers }, () => client.get("k")));
    const usedMs = pids.map((pid, place) => (processorNsOf(pid) - (beforeNs[place] ?? 0)) / 1e6);
    table.push([`readFrom: "${readFrom}"`, ...usedMs.map((ms) => `${ms.toFixed(0)} ms`)]);
  }
  return table.toString();
}

if (import.meta.main) {
  const given = parseArgs(Deno.args, { string: ["seconds", "readers"] });
  const forMs = Number(given.seconds ?? 5) * 1_000;
  console.log(await withFrozenFollower(forMs));
  console.log(await withoutLeader(forMs, Number(given.readers ?? 1_000)));
}
