/**
 * Measures how long one node takes to fan a change out to many Deno KV watches.
 *
 *     deno run -A bench/http_watchers.ts [--checkout DIRECTORY]
 *
 * `--checkout` also measures another checkout, in alternating rounds.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import { lowerMedian } from "../src/cli/commands/bench/load/mod.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";

const WATCHES_PER_KV = 100;
const ROUNDS = 9;
const LOADS = [
  { watches: 100, valueBytes: 100 },
  { watches: 1_000, valueBytes: 100 },
  { watches: 4_000, valueBytes: 100 },
  { watches: 1_000, valueBytes: 60_000 },
];

async function startNode(stack: AsyncDisposableStack, checkout?: string): Promise<string> {
  const cluster = stack.use(new TestCluster({ hasHttp: true, nodeCount: 1 }));
  if (checkout !== undefined) Object.assign(cluster.node(1), { program: `${checkout}/drafty.ts` });
  await cluster.startAll();
  return `http://127.0.0.1:${cluster.node(await cluster.waitForLeader()).address.httpPort}`;
}

/** Opens the watches. The returned function changes their key and resolves to the fan-out time in ms. */
async function openWatches(stack: AsyncDisposableStack, url: string, watches: number, valueBytes: number) {
  const writer = stack.use(await Deno.openKv(url));
  const readers: ReadableStreamDefaultReader[] = [];
  while (readers.length < watches) {
    const kv = stack.use(await Deno.openKv(url));
    const more = Array.from({ length: WATCHES_PER_KV }, () => kv.watch([["k"]]).getReader());
    await Promise.all(more.map((reader) => reader.read()));
    readers.push(...more);
  }
  return async () => {
    const startedMs = performance.now();
    await Promise.all([writer.set(["k"], new Uint8Array(valueBytes)), ...readers.map((one) => one.read())]);
    return performance.now() - startedMs;
  };
}

if (import.meta.main) {
  const { checkout } = parseArgs(Deno.args, { string: ["checkout"] });
  const others = typeof checkout === "string" ? [Deno.realPathSync(checkout)] : [];
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any-token-will-do");
  for (const { watches, valueBytes } of LOADS) {
    await using stack = new AsyncDisposableStack();
    const versions = [];
    for (const other of [undefined, ...others]) {
      const change = await openWatches(stack, await startNode(stack, other), watches, valueBytes);
      versions.push({
        name: other === undefined ? "(this checkout)" : "(other checkout)",
        change,
        timesMs: [] as number[],
      });
    }
    for (let round = 0; round < ROUNDS; round++) {
      for (const { change, timesMs } of versions) timesMs.push(await change());
    }
    const medians = versions.map(({ name, timesMs }) => `${lowerMedian(timesMs).toFixed(0)} ms ${name}`);
    console.log(`${watches} watches of ${valueBytes} B: ${medians.join(", ")}`);
  }
}
