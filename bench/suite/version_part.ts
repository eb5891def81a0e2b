/**
 * Startup time, measured as the wall time of `drafty --version`.
 *
 * @module
 */
import { lowerMedian } from "../../src/cli/commands/bench/load/mod.ts";
import { build } from "../../tools/build.ts";
import type { Context, Measurement } from "./measurements.ts";

const RUNS = 21;

/** A program and its arguments. */
export type Command = readonly [program: string, ...args: string[]];

/** Runs the commands interleaved and returns the median duration of each. */
export async function timeCommands(calls: readonly Command[]): Promise<number[]> {
  const timesMs = calls.map((): number[] => []);
  for (let run = 0; run <= RUNS; run++) {
    for (const [at, [program, ...args]] of calls.entries()) {
      const command = new Deno.Command(program, { args, stdin: "null", stdout: "null", stderr: "null" });
      const startedMs = performance.now();
      const { success } = await command.output();
      const tookMs = performance.now() - startedMs;
      if (!success) throw new Error(`${[program, ...args].join(" ")} failed`);
      // The first run warms the page cache.
      if (run > 0) timesMs[at]?.push(tookMs);
    }
  }
  return timesMs.map(lowerMedian);
}

/** Builds a temporary executable and passes its path to `use`. */
export async function withExecutable<Result>(use: (path: string) => Promise<Result>): Promise<Result> {
  const folder = await Deno.makeTempDir({ prefix: "drafty-bench-" });
  try {
    await build(`${folder}/drafty`);
    return await use(`${folder}/drafty`);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

export async function measureVersion({ log }: Context): Promise<Measurement[]> {
  log("building the executable");
  return await withExecutable(async (path) => {
    const [ms = NaN] = await timeCommands([[path, "--version"]]);
    return [{ name: "drafty --version, wall time", value: ms, unit: "ms" }];
  });
}
