/**
 * The entry point of `deno task sim`, and its help.
 *
 * @module
 */
import { hasOption, parseArguments } from "../../src/cli/arguments.ts";
import type { CommandText } from "../../src/cli/command.ts";
import { formatErrorReport, toErrorReport } from "../../src/cli/errors.ts";
import { formatPage, helpColumns } from "../../src/cli/help.ts";
import { type CliIo, ClosedPipe, processIo } from "../../src/cli/terminal/io.ts";
import { runSim } from "./sim_command.ts";

const COMMAND: CommandText = {
  name: "sim",
  group: "tools",
  summary: "run the deterministic simulator with fault injection",
  usage: [
    "sim [--seed S] [--seeds N] [--jobs N] [--nodes N] [--storm] [--json]",
    "sim [--seed S] [--seeds N] [--jobs N] --scenario NAME [--json]",
    "sim [--seed S] [--scenario NAME] [--bug NAME] [--trace FILE]",
    "sim --mutants [--json]",
  ],
  options: [
    {
      name: "seed",
      value: "S",
      summary: "first seed, or the only one without --seeds (default: random)",
    },
    { name: "seeds", value: "N", summary: "number of seeds to run (default: 100)" },
    { name: "jobs", value: "N", summary: "number of parallel processes" },
    {
      name: "nodes",
      value: "N",
      summary: "cluster size, 1 to 7 (default: 3 or 5, depending on the seed)",
    },
    {
      name: "scenario",
      value: "NAME",
      summary: "run a scripted scenario; --scenario list shows all",
    },
    {
      name: "bug",
      value: "NAME",
      summary: "inject a known bug; --bug list shows all",
    },
    { name: "storm", summary: "inject a few kinds of fault up to 200 times a minute" },
    {
      name: "trace",
      value: "FILE",
      summary: "write a full trace of the reported run; - for standard output",
    },
    { name: "mutants", summary: "inject each known bug in turn and show which invariant catches it" },
    { name: "json", summary: "print one JSON object" },
    { name: "each", summary: "print one line of JSON as each seed finishes" },
  ],
  details:
    `Runs the real node and client code on a simulated network, disks and clocks, with faults chosen by the
seed. Raft's invariants are checked after every event, and linearizability at the end.

--bug runs the bug's scenario if it has one, and searches seeds otherwise.

A seed always produces the same run; one run in 50 is repeated to verify this. A failure is shrunk to the
faults needed to trigger it and reported with the command that reproduces it.

Exit codes: 0 passed, 1 a seed failed (with --bug: the bug was caught; with --mutants: one was missed), 2
usage error.`,
  examples: [
    "deno task sim",
    "deno task sim --seeds 2000 --jobs 4",
    "deno task sim --storm",
    "deno task sim --seed 42 --trace run.txt",
    "deno task sim --bug votes-twice",
    "deno task sim --scenario figure-8",
    "deno task sim --mutants",
  ],
};

/** Runs the simulator with these arguments. Resolves to the exit code; never rejects. */
export async function main(args: readonly string[], io: CliIo): Promise<number> {
  try {
    const parsed = await parseArguments(args, COMMAND.options, undefined, "deno task sim --help");
    if (!parsed.flags.has("help")) return await runSim(parsed, io);
    io.out(formatPage(COMMAND, helpColumns(io.columns), "deno task "));
    return 0;
  } catch (error) {
    if (error instanceof ClosedPipe) return 0;
    const report = toErrorReport(error);
    io.err(formatErrorReport(report, hasOption("--json", args)));
    return report.exitCode;
  }
}

if (import.meta.main) Deno.exit(await main(Deno.args, processIo()));
