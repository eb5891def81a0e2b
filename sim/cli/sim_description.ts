/**
 * The command table entry for `drafty sim`, kept separate so that help does not load the simulator.
 *
 * @module
 */
import type { Command } from "../../src/cli/command.ts";

export const SIM_COMMAND: Command = {
  name: "sim",
  group: "tools",
  summary: "run the deterministic simulator with fault injection",
  usage: [
    "sim [--seed S] [--seeds N] [--jobs N] [--nodes N] [--storm] [--library] [--json]",
    "sim [--seed S] [--seeds N] [--jobs N] --scenario NAME [--json]",
    "sim [--seed S] [--scenario NAME] [--bug NAME] [--columns] [--trace FILE]",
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
    { name: "library", summary: "use the public client API, with watches, leases and locks" },
    { name: "columns", summary: "print the report with one column per node, followed by the logs" },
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
    "drafty sim",
    "drafty sim --seeds 2000 --jobs 4",
    "drafty sim --storm",
    "drafty sim --seed 42 --trace run.txt",
    "drafty sim --bug votes-twice",
    "drafty sim --bug commits-old-terms --columns",
    "drafty sim --scenario figure-8",
  ],
  load: async () => (await import("./sim_command.ts")).runSim,
};
