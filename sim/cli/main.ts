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
import { SIM_OPTIONS } from "./sim_options.ts";

const COMMAND: CommandText = {
  name: "sim",
  summary: "run the deterministic simulator with fault injection",
  usage: [
    "sim [--seed S] [--seeds N] [--jobs N] [--nodes N] [--storm] [--json]",
    "sim [--seed S] [--seeds N] [--jobs N] --scenario NAME [--json]",
    "sim [--seed S] [--scenario NAME] [--bug NAME] [--trace FILE]",
    "sim --mutants [--json]",
  ],
  options: SIM_OPTIONS,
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
    const parsed = await parseArguments(args, SIM_OPTIONS, undefined, "deno task sim --help");
    if (!parsed.wantsHelp) return await runSim(parsed.args, parsed.words, io);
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
