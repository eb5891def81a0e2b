/**
 * Soak test for memory leaks: applies a steady load and charts the nodes' resident memory every minute.
 *
 *     deno run -A bench/soak.ts [--minutes 60] [--rate 500] [--out bench/results/soak.json]
 *
 * `--rate` is the number of writes, and of reads, per second (256-byte values, 100,000 keys). A run spans
 * many compactions, so sustained growth indicates a leak.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import { RpcClient } from "../src/client/mod.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";
import { sleep } from "../tests/chaos/waiting.ts";
import { readMemoryBytes } from "./process_usage.ts";

const KEYS = 100_000;
const VALUE = new Uint8Array(256).fill(120);
const TICK_MS = 10;

interface Sample {
  readonly minute: number;
  /** Nodes 1 to 3. */
  readonly memoryMb: readonly number[];
  readonly writes: number;
  readonly errors: number;
}

const flags = parseArgs(Deno.args, { string: ["minutes", "rate", "out"] });
const minutes = Number(flags.minutes ?? 60);
const rate = Number(flags.rate ?? 500);
await using cluster = await TestCluster.start();
const samples = await soak(cluster);
if (flags.out !== undefined) {
  Deno.writeTextFileSync(String(flags.out), JSON.stringify({ rate, samples }, undefined, 1) + "\n");
}
console.log(formatChart(samples));

async function soak(cluster: TestCluster): Promise<Sample[]> {
  using client = new RpcClient({ servers: cluster.servers });
  const samples: Sample[] = [];
  const counts = { writes: 0, errors: 0 };
  const startMs = performance.now();
  let due = 0;
  let nextSampleMs = 0;
  for (let ms = 0; ms < minutes * 60_000; ms = performance.now() - startMs) {
    if (ms >= nextSampleMs) {
      const memoryMb = cluster.nodes.map(({ pid }) => Math.round(readMemoryBytes(pid) / 1e6));
      samples.push({ minute: nextSampleMs / 60_000, memoryMb, ...counts });
      console.log(`minute ${nextSampleMs / 60_000}: ${memoryMb.join(", ")} MB, ${counts.writes} writes`);
      nextSampleMs += 60_000;
    }
    for (; due < ms / 1_000 * rate; due++) {
      const key = `key-${Math.floor(Math.random() * KEYS)}`;
      void client.put(key, VALUE).then(() => counts.writes++, () => counts.errors++);
      void client.get(key).catch(() => counts.errors++);
    }
    await sleep(TICK_MS);
  }
  return samples;
}

/** Draws one bar per minute for the node that uses the most memory. */
function formatChart(samples: readonly Sample[]): string {
  const largest = Math.max(...samples.flatMap(({ memoryMb }) => memoryMb));
  return samples.map(({ minute, memoryMb }) => {
    const most = Math.max(...memoryMb);
    return `${`${minute}`.padStart(4)} min ${"█".repeat(Math.round(most / largest * 60))} ${most} MB`;
  }).join("\n");
}
