/**
 * Compares the cost of puts and gets between this checkout and another. Linux only.
 *
 *     git worktree add /tmp/before REVISION
 *     deno run -A tools/versions.ts /tmp/before [--pairs 1] [--rounds 15] [--warm-seconds 2] [--work put,get]
 *       [--inflight 1,64,256] [--connections N] [--deno-kv] [--json]
 *
 * Each request in flight has its own connection, unless `--connections` sets a lower limit.
 *
 * Both clusters stay up and run in alternating slices, each with its own version's client, so that host noise
 * affects them equally. The result is the median ratio. CPU time covers the client and all nodes. `--deno-kv`
 * uses the Deno KV client.
 *
 * Variance between cluster instances exceeds variance between rounds. To resolve a few percent, use
 * `--pairs`, which repeats the comparison on fresh clusters. With one request in flight, JIT warm-up takes
 * over ten seconds; raise `--warm-seconds`.
 *
 * `--tokens all` or `--tokens native` enables authentication in this checkout's cluster, with an unscoped
 * token or one scoped to native keys. Compare a checkout with itself to measure the overhead.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { parseArgs } from "@std/cli/parse-args";
import { table } from "../src/cli/terminal/table.ts";
import { lowerMedian } from "../src/cli/commands/bench/load/mod.ts";
import type { Cost, Load } from "./versions_worker.ts";

const HERE = fileURLToPath(new URL("..", import.meta.url));
const SLICE_MS = 333;
const WARM_SLICE_MS = 1_000;

/** A worker process that runs one checkout's cluster and client. */
class Version implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array<ArrayBuffer>>;
  readonly #lines: ReadableStreamDefaultReader<string>;
  #rest = "";

  constructor(checkout: string, tokens?: string) {
    this.#child = new Deno.Command(Deno.execPath(), {
      args: [
        "run",
        "-A",
        "--quiet",
        "--no-lock",
        "--config",
        `${checkout}/deno.json`,
        `${HERE}tools/versions_worker.ts`,
        checkout,
        ...(tokens ? [tokens] : []),
      ],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    this.#input = this.#child.stdin.getWriter();
    this.#lines = this.#child.stdout.pipeThrough(new TextDecoderStream()).getReader();
  }

  async load(load: Load): Promise<Cost> {
    await this.#input.write(new TextEncoder().encode(`${JSON.stringify(load)}\n`));
    while (!this.#rest.includes("\n")) {
      const { value, done } = await this.#lines.read();
      if (done) throw new Error("the worker exited");
      this.#rest += value;
    }
    const end = this.#rest.indexOf("\n");
    const line = this.#rest.slice(0, end);
    this.#rest = this.#rest.slice(end + 1);
    return JSON.parse(line);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#input.close();
    await this.#child.status;
  }
}

interface Comparison {
  readonly work: Load["work"];
  readonly inflight: number;
  readonly connections: number;
  /** Median per request in this checkout. */
  readonly processorUs: number;
  readonly wallUs: number;
  /** This checkout divided by the other: 1.05 means 5% more CPU time. */
  readonly cpuRatio: number;
  /** The same ratio for each pair of clusters, ascending. */
  readonly pairRatios: readonly number[];
  readonly clientRatio: number;
  readonly leaderRatio: number;
  readonly wallRatio: number;
}

interface Plan {
  /** The path of the other checkout. */
  readonly other: string;
  readonly tokens: string | undefined;
  readonly loads: readonly Omit<Load, "forMs">[];
  readonly warmUpMs: number;
  readonly rounds: number;
}

type Round = readonly [now: Cost, before: Cost];

/** Starts a pair of clusters. Returns the rounds of each load. */
async function measurePair({ other, tokens, loads, warmUpMs, rounds }: Plan): Promise<Round[][]> {
  await using now = new Version(HERE, tokens);
  await using before = new Version(other);
  // Alternate here too: a cluster loses its warm-up after twenty idle seconds.
  for (let warmedMs = 0; warmedMs < warmUpMs; warmedMs += WARM_SLICE_MS) {
    for (const load of loads) {
      for (const version of [now, before]) await version.load({ ...load, forMs: WARM_SLICE_MS });
    }
  }
  const costs = loads.map((): Round[] => []);
  for (let round = 0; round < rounds; round++) {
    for (const [at, load] of loads.entries()) {
      const first = round % 2 === 0 ? now : before;
      const second = first === now ? before : now;
      const a = await first.load({ ...load, forMs: SLICE_MS });
      const b = await second.load({ ...load, forMs: SLICE_MS });
      costs[at]?.push(first === now ? [a, b] : [b, a]);
    }
  }
  return costs;
}

/** @param pairs the rounds of `load`, for each pair of clusters */
function compare(load: Omit<Load, "forMs">, pairs: readonly Round[][]): Comparison {
  const median = (of: (round: Round) => number) => lowerMedian(pairs.flat().map(of));
  const cpuRatio = ([a, b]: Round) => a.processorUs / b.processorUs;
  return {
    ...load,
    processorUs: median(([{ processorUs }]) => processorUs),
    wallUs: median(([{ wallUs }]) => wallUs),
    cpuRatio: median(cpuRatio),
    pairRatios: pairs.map((rounds) => lowerMedian(rounds.map(cpuRatio))).sort((a, b) => a - b),
    clientRatio: median(([a, b]) => a.clientUs / b.clientUs),
    leaderRatio: median(([a, b]) => a.leaderUs / b.leaderUs),
    wallRatio: median(([a, b]) => a.wallUs / b.wallUs),
  };
}

async function main(): Promise<void> {
  const flags = parseArgs(Deno.args, {
    string: ["pairs", "rounds", "warm-seconds", "work", "inflight", "connections", "tokens"],
    boolean: ["json", "deno-kv"],
  });
  const [other] = flags._;
  if (other === undefined) throw new RangeError("specify the path of the other checkout");
  const operations = (["put", "get"] as const).filter((work) =>
    `${flags.work ?? work}`.split(",").includes(work)
  );
  if (operations.length === 0) throw new RangeError(`--work must be put, get or put,get, got ${flags.work}`);
  const loads = `${flags.inflight ?? "1,64,256"}`.split(",").flatMap((inflight) =>
    operations.map((work) => ({
      work,
      inflight: Number(inflight),
      connections: Math.min(Number(inflight), Number(flags.connections ?? Infinity)),
      isDenoKv: flags["deno-kv"] === true,
    }))
  );
  const plan = {
    other: Deno.realPathSync(`${other}`),
    tokens: flags.tokens === undefined ? undefined : `${flags.tokens}`,
    loads,
    warmUpMs: Number(flags["warm-seconds"] ?? 2) * 1_000,
    rounds: Number(flags.rounds ?? 15),
  };
  const pairs: Round[][][] = [];
  const pairCount = Number(flags.pairs ?? 1);
  while (pairs.length < pairCount) {
    if (pairCount > 1) console.error(`pair ${pairs.length + 1} of ${pairCount}`);
    pairs.push(await measurePair(plan));
  }
  const comparisons = loads.map((load, at) => compare(load, pairs.map((costs) => costs[at] ?? [])));
  if (flags.json) return console.log(JSON.stringify(comparisons));
  const head = [
    "",
    "in flight",
    "connections",
    "CPU time",
    "CPU ratio",
    "pairs",
    "client",
    "leader",
    "time",
    "time ratio",
  ];
  const times = (ratio: number) => `${ratio.toFixed(2)} x`;
  const rows = comparisons.map((one) => [
    one.work,
    one.inflight,
    flags["deno-kv"] ? 1 : one.connections,
    `${one.processorUs.toFixed(1)} us`,
    times(one.cpuRatio),
    `${one.pairRatios[0]?.toFixed(2)} to ${one.pairRatios.at(-1)?.toFixed(2)}`,
    times(one.clientRatio),
    times(one.leaderRatio),
    `${one.wallUs.toFixed(1)} us`,
    times(one.wallRatio),
  ]);
  console.log(table(head, rows).trimEnd());
}

if (import.meta.main) await main();
