/**
 * The table of commands: their help, their options, and the file with their code. That code is loaded only when the
 * command runs, so that `drafty --version` loads none of it.
 *
 * @module
 */
import type { Option } from "./arguments.ts";
import { ACCESS_COMMANDS } from "./commands/security/access_commands.ts";
import { CLIENT_COMMANDS, REQUEST_OPTIONS } from "./commands/client/client_commands.ts";
import { type Command, CONFIG_OPTION } from "./command.ts";
import { INSECURE_OPTION, TOKEN_FILE_OPTION } from "./commands/client/credentials.ts";
import { SIM_COMMAND } from "./commands/sim/sim_description.ts";
import { StopSignals } from "./commands/serve/stop_signals.ts";

const YES_OPTION: Option = { name: "yes", destructive: true, summary: "do not ask: for scripts" };

/** The command `drafty --node N`. It has options instead of a name. */
export const NODE_COMMAND: Command = {
  name: "--node",
  summary: "run a node",
  usage: [
    "--node N [--config FILE] [--data DIR] [--join HOST:CLIENT] [--token-file FILE] [--listen HOST:PEER:CLIENT] [--new-cluster | --rejoin] [--insecure] [--log text|json] [--log-level LEVEL] [--server-msgs] [--client-msgs] [--polite] [--console]",
  ],
  options: [
    { name: "node", value: "N", summary: "the node of the cluster to run" },
    CONFIG_OPTION,
    {
      name: "data",
      value: "DIR",
      summary: "keep the data in DIR/N; by default the [storage] directory, data",
    },
    {
      name: "join",
      value: "HOST:CLIENT",
      summary: "become a member of a running cluster, of which a node has its client port there",
    },
    {
      name: "token-file",
      value: "FILE",
      summary: "the token with which it asks that cluster; by default as for drafty client",
    },
    {
      name: "listen",
      value: "HOST:PEER:CLIENT",
      summary:
        "listen there, and with :HTTP for clients of Deno KV; by default where the configuration or the cluster has it",
    },
    {
      name: "new-cluster",
      destructive: true,
      summary: "this cluster has no past: do not wait until all its nodes have said so",
    },
    {
      name: "rejoin",
      destructive: true,
      summary:
        "the disk was set back, and cannot know it: ask the others; give it until the node has rejoined",
    },
    {
      name: "insecure",
      destructive: true,
      summary:
        "listen beyond this machine without TLS and tokens: whoever reaches the ports can do everything",
    },
    {
      name: "log",
      value: "FORMAT",
      summary: "text for people or json for programs; by default text if there is a terminal",
    },
    {
      name: "log-level",
      value: "LEVEL",
      summary: "error, warn, info or debug; by default info. SIGUSR2 switches debug on and off",
    },
    { name: "server-msgs", summary: "log each message between nodes as a sentence" },
    { name: "client-msgs", summary: "log each request of a client, and its answer, as a sentence" },
    { name: "polite", summary: "let these sentences be courteous, as those of its ancestors were" },
    { name: "console", summary: "ask the node from within, on this terminal; opens drafty console, too" },
  ],
  details:
    `The node runs until it gets SIGINT (Ctrl-C) or SIGTERM, then ends cleanly with exit code 0. What it does is logged
on standard error. A node that leads hands over first, so nobody waits for an election.

A new member is registered at the cluster (drafty client register), and started with --join; in which order does not
matter. It is sent all data, and votes when it has caught up. A member that was removed is told so, and ends with exit
code 7. A node whose address has changed is started with --listen, and the others are told: drafty client move.

A node with an empty directory is new, or has lost its disk, and cannot tell which: it takes no part until the others
have answered. So a new cluster begins when all its nodes have been started, or as soon as a majority of them was
started with --new-cluster. A node whose disk was damaged, copied or put back asks the others, too.`,
  examples: [
    "drafty --node 1",
    "drafty --node 2 --server-msgs",
    "drafty --node 3 --config /etc/drafty/cluster.toml --data /var/lib/drafty",
    "drafty --node 4 --join 127.0.0.1:9001",
  ],
  hearsSignals: true,
  load: async () => {
    // Before the slow imports below; `stop_signals.ts` says why.
    const signals = new StopSignals();
    const { runNode } = await import("./commands/serve/node_command.ts");
    return (given) => runNode(given, signals);
  },
};

/** All commands that have a name, in the order of the help. */
export const COMMANDS: readonly Command[] = [
  {
    name: "client",
    summary: "ask the cluster: one request, or a prompt for many",
    usage: [
      "client [N] COMMAND [--config FILE] [--server HOST:PORT] [--timeout 5s] [--json]",
      "client [N] [--config FILE] [--server HOST:PORT] [--timeout 5s] [--json]",
    ],
    options: REQUEST_OPTIONS,
    commands: CLIENT_COMMANDS,
    details:
      `A number before the command is the node to ask first, as --node is: drafty client 2 status. After putrnd and ping
it may also stand behind.

A node that does not lead names the leader, and the client goes there ("redirecting to node 2" on standard error). It
tries until the timeout, with the same id, so a write is done once. "outcome unknown" means that a write may
have been done: ask again with the same --guid to make sure.

Without a command it is a prompt that stays connected: Tab completes, the arrows bring back what was typed, and help
says what there is. Commands can also be the lines of standard input. One that fails ends nothing; the exit code is that
of the first that failed, and 1 where none did but an answer was "no".

With --json, standard output is one JSON value, and an error is one on standard error:
{"error":"...","code":"noLeader","exit_code":8,"outcome":"not_done"}. At a prompt each command has one line on standard output, errors too.

Exit codes: 0 done, 1 no such key, a condition that does not hold, or not handed over, 2 usage or a change that makes no
sense, 3 configuration, 6 no room on the disk, 7 token rejected or wrong cluster, 8 no leader, no answer or no lock in time,
9 a lock was lost.`,
    examples: [
      "drafty client put colour green",
      "drafty client get colour",
      "drafty client 2 putrnd",
      "drafty client --json status",
      "drafty client",
      "drafty client < commands.txt",
      "drafty help client put",
    ],
    load: async () => (await import("./commands/client/client_command.ts")).runClient,
  },
  {
    name: "db",
    summary: "list or drop the databases, which hold tuples for Deno's KV clients and others",
    parameters: ["list|drop", "[NAME]"],
    usage: ["db list [--json]", "db drop NAME [--yes]"],
    options: [...REQUEST_OPTIONS.filter(({ name }) => name !== "polite"), YES_OPTION],
    details:
      `A database is there as soon as something is written to it. drop removes it with all its keys, and asks first if
somebody sits at the terminal.

Exit codes: 0 done, 1 there is no such database, or the answer was no, 2 usage, 3 configuration, 8 no leader or no
answer in time.`,
    examples: ["drafty db list", "drafty db drop sessions"],
    load: async () => (await import("./commands/client/db_command.ts")).runDb,
  },
  {
    name: "explain",
    summary: "say who leads and why, or why nobody does, and what waits for what",
    options: [
      CONFIG_OPTION,
      { name: "node", value: "N", summary: "explain what this node does; by default the whole cluster" },
      { name: "server", value: "HOST:PORT", summary: "begin with this address, without a configuration" },
      TOKEN_FILE_OPTION,
      INSECURE_OPTION,
      { name: "timeout", value: "TIME", summary: "how long to wait for each node, by default 1s" },
      { name: "json", summary: "print one JSON object: the sentences, and what each node has told" },
    ],
    details:
      `Asks all nodes that are known, and the members that they tell of, and says in sentences what they know.

Exit codes: 0 explained, 2 usage, 3 configuration, 7 token rejected or wrong cluster, 8 no node answers.`,
    examples: ["drafty explain", "drafty explain --node 3", "drafty explain --server 127.0.0.1:9001 --json"],
    load: async () => (await import("./commands/cluster/explain_command.ts")).runExplain,
  },
  ...ACCESS_COMMANDS,
  {
    name: "console",
    summary: "ask a running node from within, and watch its messages go by",
    usage: ["console --node N [--server-msgs] [--client-msgs]", "console --node N COMMAND..."],
    parameters: ["[COMMAND...]"],
    options: [
      CONFIG_OPTION,
      { name: "node", value: "N", summary: "the node" },
      {
        name: "server",
        value: "HOST:PORT",
        summary: "the node with its client port there, without a configuration",
      },
      TOKEN_FILE_OPTION,
      INSECURE_OPTION,
      { name: "server-msgs", summary: "show from the start what it tells other nodes, and hears from them" },
      { name: "client-msgs", summary: "show from the start what clients ask it" },
      {
        name: "attached",
        summary: "as a node does it that has this console on its own terminal: quit stops the node",
      },
    ],
    details:
      `The node has to be on this machine, and started with --console, or with console = true in its cluster.toml. help
lists the commands; one that is given here is done, and that is all. Without a terminal, each line of standard input is
one.

Exit codes: 0 done, 1 its console is closed, 2 usage, 3 configuration, 8 the node does not answer.`,
    examples: [
      "drafty console --node 1",
      "drafty console --node 1 new-state candidate",
      "drafty console --node 1 log 1 20",
    ],
    hearsSignals: true,
    load: async () => (await import("./repl/console_command.ts")).runConsole,
  },
  {
    name: "log",
    summary: "show what is in a node's data directory",
    parameters: ["DIR"],
    options: [
      { name: "from", value: "I", summary: "the first entry to show" },
      { name: "to", value: "I", summary: "the last entry to show" },
      { name: "json", summary: "print one JSON object a line" },
    ],
    details:
      `DIR is the directory of one node, such as data/1. Nothing is changed, and no lock is taken: it is meant for a node
that is down. Each line of a record begins with its place in the file.

Exit codes: 0 shown, 2 usage, 4 not a data directory, 5 something is damaged (all that can be read is shown).`,
    examples: ["drafty log data/1", "drafty log data/1 --from 100 --to 120", "drafty log data/1 --json"],
    load: async () => (await import("./commands/data_dir/log_command.ts")).runLog,
  },
  {
    name: "check",
    summary: "verify every byte of a node's data directory",
    parameters: ["DIR"],
    options: [{ name: "json", summary: "print one JSON object" }],
    details:
      `DIR is the directory of one node, such as data/1. Nothing is changed, and no lock is taken: it is meant for a node
that is down.

Exit codes: 0 every byte is what was written, 2 usage, 4 not a data directory, open to other users, or with files of
others, 5 damaged, or a segment is missing.`,
    examples: ["drafty check data/1", "drafty check data/1 --json"],
    load: async () => (await import("./commands/data_dir/check_command.ts")).runCheck,
  },
  {
    name: "adopt",
    destructive: true,
    summary: "trust a copied data directory without asking the other nodes",
    parameters: ["DIR"],
    options: [YES_OPTION],
    details:
      `A node whose files were copied or put back asks the others whether it has promised more since, and goes on by
itself as soon as they have answered. That is for when some of them will never answer: a cluster that was moved without
one of its machines. Shows what the directory has, and asks first. The node must be down.

Exit codes: 0 adopted, or there was no need, 1 the answer was no, 2 usage, 4 not a data directory, or in use,
5 something is missing in it, 10 it needs a later version of drafty.`,
    examples: ["drafty adopt data/1", "drafty adopt data/1 --yes"],
    load: async () => (await import("./commands/data_dir/adopt_command.ts")).runAdopt,
  },
  {
    name: "recover",
    destructive: true,
    summary: "make a new cluster out of one data directory, when most of the others are gone",
    parameters: ["DIR"],
    options: [YES_OPTION],
    details:
      `A cluster that has lost the majority of its directories for good cannot go on: what it has answered may have been
there only. This makes a cluster of one node of what DIR has, shows first what that is, and asks. The old directory is
kept beside it. The other nodes join the new cluster with empty directories.

While a majority of the nodes can be started, start them instead: then nothing is lost.

Exit codes: 0 recovered, 1 the answer was no, 2 usage, 4 not a data directory, in use, or without any entry,
7 it is of another state machine, 10 it needs a later version of drafty.`,
    examples: ["drafty recover data/1", "drafty recover data/1 --yes"],
    load: async () => (await import("./commands/data_dir/recover_command.ts")).runRecover,
  },
  {
    name: "demo",
    summary: "start three nodes, kill the leader, see that nothing is lost",
    options: [{
      name: "classroom",
      summary: "slowly, with each message as a sentence: about half a minute",
    }],
    details:
      "Runs three real nodes on free ports with their data in a temporary folder, which is removed again.\n" +
      "Takes some seconds. Exit code 0 if all went as told, 1 if not.",
    examples: ["drafty demo", "drafty demo --classroom"],
    hearsSignals: true,
    load: async () => (await import("./commands/demo/demo.ts")).runDemo,
  },
  SIM_COMMAND,
  {
    name: "bench",
    summary: "load a cluster, and measure it beside what the machine can do",
    options: [
      { name: "put", summary: "write; without a choice: put, then get" },
      { name: "get", summary: "read, linearizable" },
      { name: "mixed", summary: "write and read in turns" },
      { name: "inflight", value: "N[,N...]", summary: "requests under way at once, by default 1,16,64,256" },
      {
        name: "connections",
        value: "N",
        summary: "they share so many; by default 1 below 128 in flight, else 4",
      },
      { name: "value-bytes", value: "N", summary: "the size of a value, by default 256" },
      { name: "keys", value: "N", summary: "how many keys there are, by default 10000" },
      { name: "seconds", value: "S", summary: "how long each load is measured, by default 3" },
      { name: "one-shot", summary: "a connection of its own for each request" },
      { name: "connect", summary: "three nodes through Deno.openKv, beside a file that it opens" },
      {
        name: "server",
        value: "HOST:PORT[,...]",
        summary: "load this cluster; by default three nodes that are started for it",
      },
      TOKEN_FILE_OPTION,
      INSECURE_OPTION,
      { name: "json", summary: "print one JSON array with an object for each load" },
    ],
    details:
      `Without --server, three nodes run on free ports with their data in a temporary folder, which is removed again.
With it, keys that begin with "bench-" are written to that cluster, and stay there.

The limit is what the machine takes at least for one acknowledged write, measured in the same run: one append with
fdatasync in the same file system, and one exchange over loopback. Times begin when a request is handed to the client
library and end with its answer; a load is warmed up before it is measured.

Exit codes: 0 measured, 2 usage, 8 the cluster is not there, or answers nothing.`,
    examples: [
      "drafty bench",
      "drafty bench --put --inflight 1,16,256 --seconds 10",
      "drafty bench --mixed --value-bytes 4096 --keys 1000000 --json",
      "drafty bench --get --one-shot --server 127.0.0.1:9001",
      "drafty bench --connect --inflight 1,64",
    ],
    hearsSignals: true,
    load: async () => (await import("./commands/bench/bench_command.ts")).runBench,
  },
  {
    name: "completion",
    summary: "print a script that lets your shell complete commands and options",
    parameters: ["bash|zsh|fish"],
    options: [],
    details: "For fish, write it into ~/.config/fish/completions/drafty.fish.",
    examples: [
      "source <(drafty completion bash)",
      "source <(drafty completion zsh)",
      "drafty completion fish > ~/.config/fish/completions/drafty.fish",
    ],
    load: async () => {
      const { runCompletion } = await import("./completion_command.ts");
      return (given, io) => runCompletion(given, io, { commands: COMMANDS, node: NODE_COMMAND });
    },
  },
];
