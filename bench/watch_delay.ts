/**
 * How soon a watcher hears of a change, at the leader and at a follower, and what a watcher costs a lone writer. Three
 * nodes on loopback, default settings.
 *
 *     deno run -A bench/watch_delay.ts
 *
 * @module
 */
import Table from "cli-table3";
import { medianOf } from "../src/cli/commands/bench/load/latencies.ts";
import { connect } from "../src/client/mod.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";

async function medianMs(count: number, work: () => Promise<unknown>): Promise<string> {
  const times: number[] = [];
  while (times.length < count) {
    const sinceMs = performance.now();
    await work();
    times.push(performance.now() - sinceMs);
  }
  return medianOf(times).toFixed(2);
}

async function measure(isAtFollower: boolean): Promise<string[]> {
  await using cluster = await TestCluster.start();
  await using store = await connect({ servers: cluster.servers });
  await store.put("k", "v");
  const { version } = await store.getRanges([{ prefix: "k" }]);
  const changes = store.watch({ prefix: "k" }, { after: version })[Symbol.asyncIterator]();
  const putAndHear = () => Promise.all([changes.next(), store.put("k", "v")]);
  await putAndHear();
  // A watch begins at the leader, and stays at that node.
  if (isAtFollower) await cluster.client().transfer();
  const putMs = await medianMs(10_000, () => store.put("other", "v"));
  const heardMs = await medianMs(100, putAndHear);
  await changes.return?.();
  return [heardMs, putMs];
}

if (import.meta.main) {
  const head = ["watch at", "ms from a put to its news", "ms for a put of another key"];
  const table = new Table({ head, style: { head: [], border: [] } });
  table.push(["the leader", ...await measure(false)], ["a follower", ...await measure(true)]);
  console.log(table.toString());
}
