/**
 * Runs the benchmark suite, described in `docs/internals/benchmarks.md`.
 *
 *     deno task bench [--only NAME[,NAME]] [--seconds 3] [--rounds 1] [--etcd] [--out FILE.json]
 *                     [--entries 1000000] [--keys 1000000] [--kills 50] [--seeds 200] [--list]
 *
 * Writes JSON and Markdown results to `bench/results` and prints the Markdown. Progress goes to stderr.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { parseArgs } from "@std/cli/parse-args";
import type { Context, Measurement, Part } from "./suite/measurements.ts";
import { ETCD_PART, PARTS } from "./suite/parts.ts";
import {
  describeHost,
  formatMarkdown,
  type PartResult,
  resultFileName,
  summarizePart,
} from "./suite/results.ts";
import { parseCount } from "./transfer.ts";

const RESULTS = fileURLToPath(new URL("results/", import.meta.url));
const NUMBERS = {
  seconds: 3,
  rounds: 1,
  entries: 1_000_000,
  keys: 1_000_000,
  kills: 50,
  seeds: 200,
} as const;
const EXIT_FAILED = 1;
const EXIT_USAGE = 2;

type Settings = Readonly<Record<keyof typeof NUMBERS, number>> & {
  readonly parts: readonly Part[];
  readonly outPath: string;
  readonly isList: boolean;
};

class UsageError extends Error {}

function parseSettings(args: readonly string[]): Settings {
  const flags = parseArgs([...args], {
    string: ["only", "out", ...Object.keys(NUMBERS)],
    boolean: ["etcd", "list"],
    unknown: (argument: string) => {
      throw new UsageError(`unknown argument ${argument}; see the usage in bench/suite.ts`);
    },
  });
  const known = [...PARTS, ETCD_PART];
  const names = typeof flags.only === "string" ? flags.only.split(",") : PARTS.map(({ name }) => name);
  const unknown = names.find((name) => !known.some((part) => part.name === name));
  if (unknown !== undefined) {
    throw new UsageError(
      `unknown part "${unknown}"; expected ${known.map(({ name }) => name).join(", ")}`,
    );
  }
  const isWanted = ({ name }: Part) =>
    names.includes(name) || (name === ETCD_PART.name && flags.etcd === true);
  const numbers = Object.entries(NUMBERS).map((
    [name, defaultValue],
  ) => [name, parseCount(name, flags[name], defaultValue)]);
  const out = typeof flags.out === "string" ? flags.out : RESULTS + resultFileName(new Date());
  if (!out.endsWith(".json")) throw new UsageError(`--out must name a .json file, got ${out}`);
  return {
    ...Object.fromEntries(numbers) as Record<keyof typeof NUMBERS, number>,
    parts: known.filter(isWanted),
    outPath: out,
    isList: flags.list === true,
  };
}

/** Each round runs every part, which spreads transient host noise across them. */
async function runAll(settings: Settings, log: (text: string) => void): Promise<PartResult[]> {
  const { parts, rounds } = settings;
  const measurements = new Map<Part, Measurement[][]>(parts.map((part) => [part, []]));
  const problems = new Map<Part, string>();
  for (const part of parts) {
    const problem = await part.problem?.();
    if (problem === undefined) continue;
    problems.set(part, `skipped: ${problem}`);
    log(`${part.name}: skipped, ${problem}`);
  }
  for (let round = 0; round < rounds; round++) {
    for (const part of parts) {
      if (problems.has(part) || (part.firstRoundOnly === true && round > 0)) continue;
      const where = `${rounds > 1 ? `round ${round + 1} of ${rounds}, ` : ""}${part.name}`;
      const context: Context = { ...settings, round, log: (text) => log(`${where}: ${text}`) };
      try {
        measurements.get(part)?.push(await part.run(context));
      } catch (error) {
        // Continue with the remaining parts.
        const reason = error instanceof Error ? error.message : String(error);
        problems.set(part, `failed: ${reason.split("\n")[0]}`);
        log(`${where} failed: ${reason}`);
      }
    }
  }
  return parts.map((part) => summarizePart(part, measurements.get(part) ?? [], problems.get(part)));
}

async function main(): Promise<number> {
  const settings = parseSettings(Deno.args);
  const { parts, seconds, rounds, entries, outPath, isList } = settings;
  if (isList) {
    for (const { name, description } of [...PARTS, ETCD_PART]) {
      console.log(`${name.padEnd(14)} ${description}`);
    }
    return 0;
  }
  const log = (text: string) =>
    console.error(`${(performance.now() / 1_000).toFixed(1).padStart(7)} s  ${text}`);
  log(`${parts.map(({ name }) => name).join(", ")}; ${rounds} × ${seconds} s per load`);
  const before = Deno.loadavg()[0] ?? NaN;
  const date = new Date().toISOString();
  const partResults = await runAll(settings, log);
  const loadAverage = [before, Deno.loadavg()[0] ?? NaN] as const;
  const results = { date, host: describeHost(), seconds, rounds, entries, loadAverage, parts: partResults };
  const markdown = formatMarkdown(results);
  const markdownPath = outPath.replace(/\.json$/, ".md");
  if (outPath.startsWith(RESULTS)) await Deno.mkdir(RESULTS, { recursive: true });
  await Deno.writeTextFile(outPath, JSON.stringify(results, null, 2) + "\n");
  await Deno.writeTextFile(markdownPath, markdown);
  console.log(markdown);
  log(`written to ${outPath} and ${markdownPath}`);
  return partResults.some(({ problem }) => problem?.startsWith("failed")) ? EXIT_FAILED : 0;
}

if (import.meta.main) {
  try {
    Deno.exit(await main());
  } catch (error) {
    if (!(error instanceof UsageError) && !(error instanceof RangeError)) throw error;
    console.error(error.message);
    Deno.exit(EXIT_USAGE);
  }
}
