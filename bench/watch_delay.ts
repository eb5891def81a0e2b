/**
 * Measures watch latency on the leader and on a follower, and a watcher's effect on sequential puts. Uses
 * three nodes on loopback with default settings.
 *
 *     deno run -A bench/watch_delay.ts
 *
 * @module
 */
import Table from "cli-table3";
import { lowerMedian } from "../src/cli/commands/bench/load/latencies.ts";
import { connect } from "../src/client/mod.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";

async function medianMs(count: number, work: () => Promise<unknown>): Promise<string> {
  const times: number[] = [];
  while (times.length < count) {
    const sinceMs = performance.now();
    await work();
    times.push(performance.now() - sinceMs);
  }
  return lowerMedian(times).toFixed(2);
}

async function measure(isAtFollower: boolean): Promise<string[]> {
  await using cluster = await TestCluster.start();
  await using store = await connect({ servers: cluster.servers });
  await store.put("k", "v");
  const { version } = await store.getRanges([{ prefix: "k" }]);
  const changes = store.watch({ prefix: "k" }, { after: version })[Symbol.asyncIterator]();
  const putAndAwaitEvent = () => Promise.all([changes.next(), store.put("k", "v")]);
  await putAndAwaitEvent();
  // A watch starts on the leader and stays on that node after a transfer.
  if (isAtFollower) await cluster.client().transfer();
  const putMs = await medianMs(10_000, () => store.put("other", "v"));
  const eventMs = await medianMs(100, putAndAwaitEvent);
  await changes.return?.();
  return [eventMs, putMs];
}

if (import.meta.main) {
  const head = ["watch on", "put to event (ms)", "put of an unwatched key (ms)"];
  const table = new Table({ head, style: { head: [], border: [] } });
  table.push(["the leader", ...await measure(false)], ["a follower", ...await measure(true)]);
  console.log(table.toString());
}
