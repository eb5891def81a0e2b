/**
 * Measures failover time, from `kill -9` of the leader to the next acknowledged write, with three nodes on
 * loopback and default settings.
 *
 *     deno run -A bench/failover.ts [--runs 20] [--busy 0] [--json]
 *
 * Only writes started after the kill count, because the old leader may already have acknowledged one in
 * flight. This overstates the result by up to one write (about 1 ms). `--busy N` adds N CPU-bound processes.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import Table from "cli-table3";
import { RpcClient } from "../src/client/mod.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";
import { sleep } from "../tests/chaos/waiting.ts";

const DEFAULT_RUNS = 20;
const WARM_UP_MS = 500;

/** Writes sequentially until disposed. */
class Writer implements AsyncDisposable {
  readonly #client: RpcClient;
  readonly #done: Promise<void>;
  #isStopped = false;
  #waiting: { readonly afterMs: number; readonly resolve: (ackMs: number) => void } | undefined;
  #failure: Error | undefined;

  constructor(cluster: TestCluster) {
    this.#client = new RpcClient({ servers: cluster.servers });
    this.#done = this.#run();
  }

  /** Resolves to the acknowledgement time of the first write started after `afterMs`. */
  async acknowledgedAfter(afterMs: number): Promise<number> {
    const { promise, resolve } = Promise.withResolvers<number>();
    this.#waiting = { afterMs, resolve };
    const ackMs = await Promise.race([promise, this.#done.then(() => NaN)]);
    if (this.#failure !== undefined) throw this.#failure;
    return ackMs;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#done;
    this.#client.close();
  }

  async #run(): Promise<void> {
    try {
      for (let count = 0; !this.#isStopped; count++) {
        const startedMs = performance.now();
        await this.#client.put("failover", `${count}`);
        if (this.#waiting === undefined || startedMs < this.#waiting.afterMs) continue;
        this.#waiting.resolve(performance.now());
        this.#waiting = undefined;
      }
    } catch (error) {
      this.#failure = error instanceof Error ? error : new Error(String(error));
    }
  }
}

/** Returns the failover time of each run, in milliseconds. */
export async function measureFailovers(runs: number): Promise<number[]> {
  await using cluster = await TestCluster.start();
  await using writer = new Writer(cluster);
  const gapsMs: number[] = [];
  for (let run = 0; run < runs; run++) {
    await sleep(WARM_UP_MS);
    const leader = cluster.node(await cluster.waitForLeader());
    const killedMs = performance.now();
    const killed = leader.kill();
    gapsMs.push(await writer.acknowledgedAfter(killedMs) - killedMs);
    await killed;
    await leader.start();
    await untilCaughtUp(cluster, leader.id);
  }
  return gapsMs;
}

/** All three nodes must be electable before the next kill. */
async function untilCaughtUp(cluster: TestCluster, id: number): Promise<void> {
  const goal = Math.max(...(await cluster.statuses()).map(({ commitIndex }) => commitIndex));
  while (((await cluster.status(id))?.lastApplied ?? 0) < goal) await sleep(20);
}

/** Nearest-rank percentile. */
function percentile(sorted: readonly number[], fraction: number): number {
  return sorted[Math.max(0, Math.ceil(sorted.length * fraction) - 1)] ?? NaN;
}

function busyProcesses(count: number): Disposable {
  const children = Array.from(
    { length: count },
    () =>
      new Deno.Command(Deno.execPath(), { args: ["eval", "for (;;);"], stdout: "null", stderr: "null" })
        .spawn(),
  );
  return { [Symbol.dispose]: () => children.forEach((child) => child.kill("SIGKILL")) };
}

async function main(): Promise<void> {
  const flags = parseArgs(Deno.args, { string: ["runs", "busy"], boolean: ["json"] });
  const runs = Number(flags.runs ?? DEFAULT_RUNS);
  if (!Number.isSafeInteger(runs) || runs < 1) {
    throw new RangeError(`--runs must be a positive integer, got ${flags.runs}`);
  }
  const busy = Number(flags.busy ?? 0);
  if (!Number.isSafeInteger(busy) || busy < 0) {
    throw new RangeError(`--busy must be a non-negative integer, got ${flags.busy}`);
  }
  using _load = busyProcesses(busy);
  const gapsMs = (await measureFailovers(runs)).sort((a, b) => a - b);
  const medianMs = percentile(gapsMs, 0.5);
  const p99Ms = percentile(gapsMs, 0.99);
  const maxMs = percentile(gapsMs, 1);
  if (flags.json) {
    console.log(JSON.stringify({ runs, medianMs, p99Ms, maxMs, gapsMs }));
    return;
  }
  const table = new Table({ head: ["runs", "median", "p99", "max"], style: { head: [], border: [] } });
  table.push([runs, ...[medianMs, p99Ms, maxMs].map((ms) => `${ms.toFixed(0)} ms`)]);
  console.log(table.toString());
}

if (import.meta.main) {
  await main();
  Deno.exit(0);
}
