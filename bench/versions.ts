/**
 * What a put and a get cost in this checkout beside another one, in turns, in one run:
 *
 *     git worktree add /tmp/before REVISION
 *     deno run -A bench/versions.ts /tmp/before [--pairs 1] [--rounds 15] [--warm-seconds 2] [--work put,get]
 *       [--inflight 1,64,256] [--connect] [--json]
 *
 * Both clusters stand there all the time, and are loaded for a third of a second each, by a client of their own
 * version. What else the machine does falls on both alike; what is shown is the median of the ratios of the pairs.
 * Processor time is that of the client and all nodes together. With `--connect` the client is Deno's own of Deno KV. Linux
 * only.
 *
 * Two clusters of the same version differ by more than the rounds of one do. So a difference of a few percent needs
 * `--pairs`, which starts both clusters anew each time. With one request in flight, V8 still compiles the code after ten
 * seconds: `--warm-seconds` lets it finish.
 *
 * With `--tokens all` or `--tokens native` the cluster of this checkout wants to know who asks, and its clients have a
 * token for everything, or for the plain keys alone. Beside itself, a checkout then shows what that costs.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { parseArgs } from "@std/cli/parse-args";
import Table from "cli-table3";
import { medianOf } from "../src/cli/commands/bench/load/mod.ts";
import type { Cost, Load } from "./versions_worker.ts";

const HERE = fileURLToPath(new URL("..", import.meta.url));
const SLICE_MS = 333;
const WARM_SLICE_MS = 1_000;

/** A cluster of one version, and its client, in a process of their own. */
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
        `${checkout}/bench/versions_worker.ts`,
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
      if (done) throw new Error("the cluster has ended");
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
  /** Microseconds for each request, medians of this checkout. */
  readonly processorUs: number;
  readonly wallUs: number;
  /** This one divided by the other: 1.05 is 5 % dearer. */
  readonly processorRatio: number;
  /** The same for each pair of clusters, the least first. */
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

/** One load in one round, here and in the other checkout. */
type Round = readonly [now: Cost, before: Cost];

/** Starts a pair of clusters. Returns the rounds of each load. */
async function measurePair({ other, tokens, loads, warmUpMs, rounds }: Plan): Promise<Round[][]> {
  await using now = new Version(HERE, tokens);
  await using before = new Version(other);
  // In turns as well: a warm cluster that stands idle for twenty seconds is slow again.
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
      const [a, b] = [
        await first.load({ ...load, forMs: SLICE_MS }),
        await second.load({ ...load, forMs: SLICE_MS }),
      ];
      costs[at]?.push(first === now ? [a, b] : [b, a]);
    }
  }
  return costs;
}

/** @param pairs the rounds of `load`, for each pair of clusters */
function comparisonOf(load: Omit<Load, "forMs">, pairs: readonly Round[][]): Comparison {
  const median = (of: (round: Round) => number) => medianOf(pairs.flat().map(of));
  const processorRatioOf = ([a, b]: Round) => a.processorUs / b.processorUs;
  return {
    ...load,
    processorUs: median(([{ processorUs }]) => processorUs),
    wallUs: median(([{ wallUs }]) => wallUs),
    processorRatio: median(processorRatioOf),
    pairRatios: pairs.map((rounds) => medianOf(rounds.map(processorRatioOf))).sort((a, b) => a - b),
    clientRatio: median(([a, b]) => a.clientUs / b.clientUs),
    leaderRatio: median(([a, b]) => a.leaderUs / b.leaderUs),
    wallRatio: median(([a, b]) => a.wallUs / b.wallUs),
  };
}

async function main(): Promise<void> {
  const given = parseArgs(Deno.args, {
    string: ["pairs", "rounds", "warm-seconds", "work", "inflight", "tokens"],
    boolean: ["json", "connect"],
  });
  const [other] = given._;
  if (other === undefined) throw new RangeError("give the path of the other checkout");
  const works = (["put", "get"] as const).filter((work) => `${given.work ?? work}`.split(",").includes(work));
  if (works.length === 0) throw new RangeError(`--work is ${given.work}; give put, get or put,get`);
  const loads = `${given.inflight ?? "1,64,256"}`.split(",").flatMap((inflight) =>
    works.map((work) => ({ work, inflight: Number(inflight), isConnect: given.connect === true }))
  );
  const plan = {
    other: Deno.realPathSync(`${other}`),
    tokens: given.tokens === undefined ? undefined : `${given.tokens}`,
    loads,
    warmUpMs: Number(given["warm-seconds"] ?? 2) * 1_000,
    rounds: Number(given.rounds ?? 15),
  };
  const pairs: Round[][][] = [];
  const pairCount = Number(given.pairs ?? 1);
  while (pairs.length < pairCount) {
    if (pairCount > 1) console.error(`pair ${pairs.length + 1} of ${pairCount}`);
    pairs.push(await measurePair(plan));
  }
  const comparisons = loads.map((load, at) => comparisonOf(load, pairs.map((costs) => costs[at] ?? [])));
  if (given.json) return console.log(JSON.stringify(comparisons));
  const table = new Table({
    head: [
      "",
      "in flight",
      "processor time",
      "beside the other",
      "pairs",
      "client",
      "leader",
      "time",
      "beside the other",
    ],
    style: { head: [], border: [] },
  });
  const times = (ratio: number) => `${ratio.toFixed(2)} x`;
  for (const one of comparisons) {
    table.push([
      one.work,
      one.inflight,
      `${one.processorUs.toFixed(1)} us`,
      times(one.processorRatio),
      `${one.pairRatios[0]?.toFixed(2)} to ${one.pairRatios.at(-1)?.toFixed(2)}`,
      times(one.clientRatio),
      times(one.leaderRatio),
      `${one.wallUs.toFixed(1)} us`,
      times(one.wallRatio),
    ]);
  }
  console.log(table.toString());
}

if (import.meta.main) await main();
