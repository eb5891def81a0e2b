/**
 * A cluster whose state machine is slow on every node, under more writers than it can serve. A node cannot split a
 * command, but it should look at all its sockets between two. Three nodes on loopback, default settings. Linux only.
 *
 *     deno run -A bench/slow_machine.ts [SECONDS]
 *
 * @module
 */
import Table from "cli-table3";
import { TestCluster } from "../tests/chaos/cluster.ts";
import { standstillsIn } from "./watched_node.ts";

/** What each command takes on top, and each sync. */
const SLOWNESSES = [[1, 0], [1, 10], [5, 0], [20, 0], [60, 0], [120, 0]] as const;
const WRITER_COUNT = 16;

async function termOf(cluster: TestCluster): Promise<number> {
  await cluster.waitForLeader();
  return Math.max(...(await cluster.statuses()).map(({ term }) => term));
}

/** Returns how many puts were done. */
async function write(cluster: TestCluster, writerCount: number, seconds: number): Promise<number> {
  const untilMs = Date.now() + seconds * 1_000;
  let count = 0;
  await Promise.all(Array.from({ length: writerCount }, async (_, writer) => {
    using client = cluster.client({ timeoutMs: 60_000 });
    for (; Date.now() < untilMs; count++) await client.put(`${writer}`, "v");
  }));
  return count;
}

async function measure(applyMs: number, syncMs: number, seconds: number): Promise<number[]> {
  await using cluster = new TestCluster();
  const program = import.meta.resolve(`./slow_node.ts?syncMs=${syncMs}&applyMs=${applyMs}`);
  for (const node of cluster.nodes) Object.assign(node, { program, permissions: ["--allow-all"] });
  await cluster.startAll();
  await cluster.waitForLeader();
  await write(cluster, 1, 1); // the nodes learn how slow their machine is
  const [term, sinceMs] = [await termOf(cluster), Date.now()];
  const perSecond = await write(cluster, WRITER_COUNT, seconds) * 1_000 / (Date.now() - sinceMs);
  const turns = cluster.nodes.flatMap(({ log }) => standstillsIn(log, sinceMs, Date.now()));
  return [perSecond, Math.max(0, ...turns.map(({ tookMs }) => tookMs)), await termOf(cluster) - term];
}

if (import.meta.main) {
  const head = ["command, ms", "sync, ms", "puts/s", "longest standstill, ms", "elections"];
  const table = new Table({ head, style: { head: [], border: [], compact: true } });
  for (const [applyMs, syncMs] of SLOWNESSES) {
    console.error(`${applyMs} ms for a command, ${syncMs} for a sync …`);
    const figures = await measure(applyMs, syncMs, Number(Deno.args[0] ?? 8));
    table.push([applyMs, syncMs, ...figures.map(Math.round)]);
  }
  console.log(table.toString());
}
