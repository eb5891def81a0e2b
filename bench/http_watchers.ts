/**
 * How long one change takes to reach many watches of Deno KV that are read, at one node.
 *
 *     deno run -A bench/http_watchers.ts [--checkout DIRECTORY]
 *
 * `--checkout` runs a node of another version too, in turns with that of this one.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import { medianOf } from "../src/cli/commands/bench/load/mod.ts";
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

/** Opens the watches. Returns what changes their key, and resolves to the milliseconds until all have heard. */
async function watchAt(stack: AsyncDisposableStack, url: string, watches: number, valueBytes: number) {
  const writer = stack.use(await Deno.openKv(url));
  const readers: ReadableStreamDefaultReader[] = [];
  while (readers.length < watches) {
    const kv = stack.use(await Deno.openKv(url));
    const more = Array.from({ length: WATCHES_PER_KV }, () => kv.watch([["k"]]).getReader());
    await Promise.all(more.map((reader) => reader.read()));
    readers.push(...more);
  }
  return async () => {
    const beganMs = performance.now();
    await Promise.all([writer.set(["k"], new Uint8Array(valueBytes)), ...readers.map((one) => one.read())]);
    return performance.now() - beganMs;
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
      const change = await watchAt(stack, await startNode(stack, other), watches, valueBytes);
      versions.push({ name: other === undefined ? "here" : "there", change, timesMs: [] as number[] });
    }
    for (let round = 0; round < ROUNDS; round++) {
      for (const { change, timesMs } of versions) timesMs.push(await change());
    }
    const medians = versions.map(({ name, timesMs }) => `${medianOf(timesMs).toFixed(0)} ms ${name}`);
    console.log(`${watches} watches of ${valueBytes} B: ${medians.join(", ")}`);
  }
}
