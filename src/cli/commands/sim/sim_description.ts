/**
 * What `drafty help sim` says. It is apart from the command, which loads the whole simulator.
 *
 * @module
 */
import type { Command } from "../../command.ts";

export const SIM_COMMAND: Command = {
  name: "sim",
  summary: "run the cluster in a simulated world that breaks it",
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
      summary: "the first seed, and the only one without --seeds; else by chance",
    },
    { name: "seeds", value: "N", summary: "how many seeds to run, by default 100" },
    { name: "jobs", value: "N", summary: "share the seeds among N processes, one for each core to use" },
    {
      name: "nodes",
      value: "N",
      summary: "the size of the cluster, 1 to 7; by default 3 or 5, by the seed",
    },
    {
      name: "scenario",
      value: "NAME",
      summary: "play a scenario and tell its story; --scenario list shows all",
    },
    {
      name: "bug",
      value: "NAME",
      summary: "put a bug back and see what comes of it; --bug list shows all",
    },
    { name: "storm", summary: "let a few kinds of faults strike up to 200 times a minute" },
    { name: "library", summary: "run the client through its promises, as programs do: slower" },
    { name: "columns", summary: "tell a story with a column for each node, and the logs under it" },
    {
      name: "trace",
      value: "FILE",
      summary: "write all that happened in the run that is told, in sentences; - prints it",
    },
    { name: "mutants", summary: "put every bug back, one by one, and show which promise it breaks" },
    { name: "json", summary: "print one JSON object" },
    { name: "each", summary: "print a line of JSON for each seed, as soon as it has run" },
  ],
  details:
    `Nodes and clients are the real ones; network, disks and clocks are simulated, and fail as the seed has it. Every
promise of Raft is checked after every event, and at the end whether the clients saw one consistent store.

A bug is shown in its own scenario; one that has none is looked for on seeds.

A seed gives the same run every time: one run in 50 is run twice, and the two must be the same. A failure is shrunk to
the few faults that it takes, and told as a story, with the command to see it again.

Exit codes: 0 all held, 1 a seed failed (with --bug: the bug was noticed; with --mutants: one was not), 2 usage.`,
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
