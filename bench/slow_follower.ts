/**
 * What happens to a follower that is slower than the others, while they work at their limit. Then the leader is killed,
 * and writes need that follower. Three nodes on loopback, default settings. Linux only.
 *
 *     deno run -A bench/slow_follower.ts [A PART OF A NAME] [SECONDS]
 *
 * @module
 */
import Table from "cli-table3";
import { connect, type DraftyStore } from "../src/client/mod.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";
import { standstillsIn } from "./watched_node.ts";

interface Slowness {
  /** What each sync takes on top. */
  readonly syncMs: number;
  /** What each command takes on top. */
  readonly applyMs: number;
}

const SLOWNESSES: Readonly<Record<string, Slowness>> = {
  "as quick as the others": { syncMs: 0, applyMs: 0 },
  "15 ms for a sync, 1 for an atomic": { syncMs: 15, applyMs: 1 },
  "8 ms for an atomic": { syncMs: 0, applyMs: 8 },
};
const WRITER_COUNT = 8;
const VALUE = new Uint8Array(1_000);
const LIMIT_MS = 300_000;

/** Writers overwrite 100 keys each, so the data stays small. Returns how many atomics were done. */
async function write(store: DraftyStore, seconds: number): Promise<number> {
  const untilMs = Date.now() + seconds * 1_000;
  let count = 0;
  await Promise.all(Array.from({ length: WRITER_COUNT }, async (_, writer) => {
    for (; Date.now() < untilMs; count++) {
      const atomic = store.atomic();
      for (let i = 0; i < 100; i++) atomic.set(`${writer}/${i}`, VALUE);
      await atomic.commit();
    }
  }));
  return count;
}

async function measure({ syncMs, applyMs }: Slowness, seconds: number): Promise<(string | number)[]> {
  await using cluster = new TestCluster();
  const slow = cluster.node(3);
  slow.program = import.meta.resolve(`./slow_node.ts?syncMs=${syncMs}&applyMs=${applyMs}`);
  slow.permissions = ["--allow-all"];
  await cluster.startAll();
  await using store = await connect({ servers: cluster.servers, timeoutMs: LIMIT_MS });
  await store.cluster.transfer(1);
  await write(store, 1);

  const sinceMs = Date.now();
  const perSecond = await write(store, seconds) / seconds;
  const turns = standstillsIn(slow.log, sinceMs, Date.now());
  const [first, last] = await Promise.all([cluster.status(1), cluster.status(3)]);
  if (first?.role !== "leader" || last === undefined) return ["node 1 does not lead, or node 3 is silent"];

  await cluster.node(1).kill();
  const killedMs = Date.now();
  await store.put("k", "v");
  const putMs = Date.now() - killedMs;
  await cluster.waitUntilFollows(3, LIMIT_MS);
  return [
    perSecond.toFixed(0),
    first.lastApplied - last.lastApplied,
    slow.memoryMb("VmHWM").toFixed(0),
    Math.max(0, ...turns.map(({ tookMs }) => tookMs)).toFixed(0),
    putMs,
    Date.now() - killedMs,
  ];
}

if (import.meta.main) {
  const [part = "", seconds = 30] = Deno.args;
  const head = ["", "atomics/s", "behind by", "MB", "longest turn, ms", "next put, ms", "caught up, ms"];
  const table = new Table({ head, style: { head: [], border: [], compact: true } });
  for (const [name, slowness] of Object.entries(SLOWNESSES).filter(([name]) => name.includes(part))) {
    console.error(`${name} …`);
    table.push([name, ...await measure(slowness, Number(seconds))]);
  }
  console.log(table.toString());
}
