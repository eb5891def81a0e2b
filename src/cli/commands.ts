/**
 * The command table, which drives dispatch, the REPL, help, completion and `docs/reference/cli.md`. Implementations
 * are loaded on demand to keep startup fast.
 *
 * @module
 */
import { ACCESS_COMMANDS } from "./commands/security/access_commands.ts";
import { CLIENT_COMMANDS, REQUEST_OPTIONS } from "./commands/client/client_commands.ts";
import type { ClientCommand } from "./commands/client/client_context.ts";
import { type Command, CONFIG_OPTION, YES_OPTION } from "./command.ts";
import { CA_OPTION, INSECURE_OPTION, TOKEN_FILE_OPTION } from "./commands/client/credentials.ts";
import { PLAYGROUND_COMMAND } from "./commands/playground/playground_description.ts";
import { StopSignals } from "./commands/serve/stop_signals.ts";

/** Also runs when the first argument is an option: `drafty --node 1`. */
export const SERVE_COMMAND: Command = {
  name: "serve",
  group: "cluster",
  summary: "run a node",
  usage: [
    "serve --node N [--config FILE] [--nodes LIST] [--set KEY=VALUE] [--data DIR] [--join HOST:CLIENT] [--token-file FILE] [--listen HOST:PEER:CLIENT] [--new-cluster | --rejoin] [--insecure] [--log pretty|text|json] [--log-level LEVEL] [--server-msgs] [--client-msgs] [--polite] [--console]",
  ],
  options: [
    { name: "node", value: "N", variable: "DRAFTY_NODE", summary: "ID of the node to run" },
    CONFIG_OPTION,
    {
      name: "nodes",
      value: "LIST",
      summary: "the cluster's nodes, separated by commas: [ID=]HOST[:PEER:CLIENT[:HTTP]]",
    },
    {
      name: "set",
      value: "KEY=VALUE",
      repeatable: true,
      summary: "override a setting, such as cluster.id=shop; repeatable",
    },
    {
      name: "data",
      variable: "DRAFTY_DATA",
      value: "DIR",
      summary: "store data in DIR/N (default: storage.directory in the configuration)",
    },
    {
      name: "join",
      variable: "DRAFTY_JOIN",
      value: "HOST:CLIENT",
      summary: "join a running cluster through this member's client address",
    },
    {
      name: "token-file",
      value: "FILE",
      summary: "token for --join (default: DRAFTY_TOKEN or DRAFTY_TOKEN_FILE)",
    },
    {
      name: "listen",
      variable: "DRAFTY_LISTEN",
      value: "HOST:PEER:CLIENT",
      summary: "override the listen address and ports; append :HTTP for the HTTP port",
    },
    {
      name: "new-cluster",
      destructive: true,
      summary: "bootstrap a new cluster with a quorum instead of waiting for every node",
    },
    {
      name: "rejoin",
      destructive: true,
      summary:
        "use after restoring a disk or VM snapshot, until the node has rejoined; it won't vote before then",
    },
    {
      name: "insecure",
      destructive: true,
      summary:
        "listen on non-loopback addresses without TLS and tokens; anyone who can connect has full access",
    },
    {
      name: "log",
      variable: "DRAFTY_LOG",
      value: "FORMAT",
      summary: "pretty (a summary; the default on a terminal), text or json",
    },
    {
      name: "log-level",
      variable: "DRAFTY_LOG_LEVEL",
      value: "LEVEL",
      summary: "error, warn, info (default) or debug; SIGUSR2 toggles debug",
    },
    { name: "server-msgs", summary: "log every peer message" },
    { name: "client-msgs", summary: "log every client request and response" },
    { name: "polite", summary: "use the courteous classroom wording for those messages" },
    { name: "console", summary: "open the node's console on this terminal, and enable drafty console" },
  ],
  details:
    `drafty --node N is short for drafty serve --node N. The node logs to standard error. On SIGINT (Ctrl-C) or
SIGTERM it transfers leadership if it is the leader, then exits with code 0.

Flags override DRAFTY_* variables, which override the file; see drafty help config. DRAFTY_NODE can also
be the name of a StatefulSet pod: drafty-0 is node 1.

To add a member, run drafty member add and start the node with --join, in either order. It becomes a voter
once it has caught up. A removed member exits with code 7. To change a node's address, start it with
--listen and run drafty member update.

A node with an empty data directory cannot tell whether it is new or has lost its disk, so it checks with
its peers before voting. A cluster therefore bootstraps once all its nodes are running, or once a quorum
has been started with --new-cluster. A node with a damaged or copied directory also checks with its peers.`,
  examples: [
    "drafty --node 1",
    "drafty serve --node 2 --server-msgs",
    "drafty serve --node 3 --config /etc/drafty/cluster.toml --data /var/lib/drafty",
    "drafty serve --node 4 --join 127.0.0.1:9001",
  ],
  handlesSignals: true,
  load: async () => {
    // Install the handlers before the slow import below (see `stop_signals.ts`).
    const signals = new StopSignals();
    const { runNode } = await import("./commands/serve/node_command.ts");
    return (args) => runNode(args, signals);
  },
};

export const CLIENT_COMMAND: Command = {
  name: "client",
  group: "keys",
  summary: "open an interactive shell (REPL), or run one client command",
  usage: [
    "client [N] COMMAND [--config FILE] [--server HOST:PORT] [--timeout 5s] [--json]",
    "client [N] [--config FILE] [--server HOST:PORT] [--timeout 5s] [--json]",
  ],
  options: REQUEST_OPTIONS,
  commands: CLIENT_COMMANDS,
  details:
    `Without a command, opens a REPL with prompt history and tab completion, or runs one command per line of standard
input. A failure does not stop a script. The exit code is that of the first error, or 1 if there were only
negative results such as a missing key.

drafty client COMMAND is the same as drafty COMMAND. A number before the command is short for --node:
drafty client 2 status.

The client follows redirects to the leader and retries until the timeout. Retries are deduplicated, so a
write is applied at most once. "outcome unknown" means that the write may have been applied; if it had a
--guid, it is safe to retry with the same one.

With --json, the result is one JSON value on standard output, and an error is one on standard error:
{"error":"...","code":"noLeader","exit_code":8,"outcome":"not_done"}. In the REPL, each command prints one
line to standard output, even if it fails.

Exit codes: 0 success, 1 key not found, condition not met or transfer failed, 2 invalid usage or input, 3
configuration error, 6 I/O error or disk full, 7 token rejected or wrong cluster, 8 no leader or timeout,
9 lock lost.`,
  examples: [
    "drafty client",
    "drafty client < commands.txt",
    "drafty client 2 putrnd",
  ],
  load: async () => (await import("./commands/client/client_command.ts")).runClient,
};

/** Every command. Help keeps this order within each group. */
export const COMMANDS: readonly (Command | ClientCommand)[] = [
  {
    name: "dev",
    group: "cluster",
    summary: "run a local node or cluster without configuration",
    options: [
      { name: "nodes", value: "N", summary: "number of nodes (default: 1, or as many as --data holds)" },
      { name: "port", value: "PORT", summary: "first client port, or 0 to pick free ports (default: 9001)" },
      {
        name: "data",
        value: "DIR",
        summary: "keep data in DIR (default: a temporary directory, deleted on exit)",
      },
      { name: "log-level", value: "LEVEL", summary: "error, warn (default), info or debug" },
      { name: "json", summary: "print the addresses as one line of JSON" },
    ],
    details:
      `Prints the addresses once a leader is elected, and runs until SIGINT (Ctrl-C) or SIGTERM. The nodes share
one process and listen on 127.0.0.1, without TLS or tokens. Each HTTP port is the client port plus 100, and
each peer port is the client port minus 1000. Settings in cluster.toml and in variables are ignored.

The JSON fields are servers, kv_url, dashboard_url, data, pid and nodes.`,
    examples: ["drafty dev", "drafty dev --nodes 3 --data dev-data", "drafty dev --port 0 --json"],
    handlesSignals: true,
    load: async () => (await import("./commands/setup/dev_command.ts")).runDev,
  },
  {
    name: "init",
    group: "cluster",
    summary: "generate a cluster's configuration and credentials",
    usage: ["init --hosts LIST [--name NAME] [--dir DIR] [--json]"],
    options: [
      {
        name: "hosts",
        value: "LIST",
        summary: "HOST[:PEER:CLIENT[:HTTP]], separated by commas (default ports: 8001, 9001, 9101)",
      },
      { name: "name", value: "NAME", summary: "cluster name (default: drafty)" },
      { name: "dir", value: "DIR", summary: "new or empty output directory (default: drafty-cluster)" },
      { name: "json", summary: "print the paths as one JSON object" },
    ],
    details:
      `Writes DIR/node-N for each host, with its configuration, certificate and token hashes, and prints the
remaining steps. DIR/admin holds the admin token and the CA's private key; run drafty cert and drafty token
there. No host is contacted.

Exit codes: 0 success, 2 usage error, 3 invalid host or name, 4 directory not empty, 6 I/O error.`,
    examples: ["drafty init --hosts 10.0.0.1,10.0.0.2,10.0.0.3", "drafty init --hosts a,b,c --name shop"],
    load: async () => (await import("./commands/setup/init_command.ts")).runInit,
  },
  SERVE_COMMAND,
  {
    name: "config",
    group: "cluster",
    summary: "show each setting's value and source",
    usage: ["config [OPTIONS]"],
    options: [
      ...SERVE_COMMAND.options.filter(({ name, variable }) =>
        variable !== undefined || ["nodes", "set", "insecure"].includes(name)
      ),
      ...REQUEST_OPTIONS.filter(({ name }) => ["server", "ca", "json"].includes(name)),
    ],
    details: `Validates and prints the settings that a command would use here. It does not contact any node.

Flags override variables, which override the file. The variable for cluster.heartbeat_ms is
DRAFTY_CLUSTER_HEARTBEAT_MS, and the one for --log-level is DRAFTY_LOG_LEVEL. A value of "-" is unset, or
is derived when the node starts.

Exit codes: 0 success, 2 usage error, 3 configuration error.`,
    examples: ["drafty config", "drafty config --set cluster.heartbeat_ms=200 --json"],
    load: async () => (await import("./commands/setup/config_command.ts")).runConfig,
  },
  ...CLIENT_COMMANDS,
  CLIENT_COMMAND,
  {
    name: "db",
    group: "keys",
    summary: "list or drop databases (namespaces for Deno KV tuple keys)",
    parameters: ["list|drop", "[NAME]"],
    usage: ["db list [--json]", "db drop NAME [--yes]"],
    options: [...REQUEST_OPTIONS.filter(({ name }) => name !== "polite"), YES_OPTION],
    details: `A database is created by the first write to it. drop deletes it with all its keys, and asks for
confirmation when run on a terminal.

Exit codes: 0 success, 1 database not found or not confirmed, 2 usage error, 3 configuration error, 8 no
leader or timeout.`,
    examples: ["drafty db list", "drafty db drop sessions"],
    load: async () => (await import("./commands/client/db_command.ts")).runDb,
  },
  ...ACCESS_COMMANDS,
  {
    name: "console",
    group: "cluster",
    summary: "inspect a running node and trace its messages",
    usage: ["console --node N [--server-msgs] [--client-msgs]", "console --node N COMMAND..."],
    parameters: ["[COMMAND...]"],
    options: [
      CONFIG_OPTION,
      { name: "node", value: "N", summary: "ID of the node to connect to" },
      {
        name: "server",
        value: "HOST:PORT",
        summary: "connect to this client address instead of reading a configuration",
      },
      CA_OPTION,
      TOKEN_FILE_OPTION,
      INSECURE_OPTION,
      { name: "server-msgs", summary: "start with peer message tracing on" },
      { name: "client-msgs", summary: "start with client request tracing on" },
      {
        name: "attached",
        summary: "make quit stop the node (used by drafty serve --console)",
      },
    ],
    details:
      `The node must run on this host, with --console or with console = true in cluster.toml. Type help to list
the console's commands. With COMMAND, runs it and exits. Without a terminal, reads one command per line of
standard input.

Exit codes: 0 success, 1 console disabled, 2 usage error, 3 configuration error, 8 node unreachable.`,
    examples: [
      "drafty console --node 1",
      "drafty console --node 1 new-state candidate",
      "drafty console --node 1 log 1 20",
    ],
    handlesSignals: true,
    load: async () => (await import("./repl/console_command.ts")).runConsole,
  },
  {
    name: "restore",
    group: "backup",
    destructive: true,
    summary: "create the first node of a new cluster from a backup",
    parameters: ["FILE", "DIR"],
    options: [CONFIG_OPTION],
    details:
      `Verifies FILE before writing anything. DIR is the node's own data directory, and must be empty or missing.
Its name is the node's ID, as in data/1; any other name means node 1. Keys keep their versions and expiry
times. Other nodes then join with empty directories.

FILE can also come from etcdctl snapshot save. Its keys go to the database etcd, with their revisions and
leases, but without users, roles or earlier revisions. The configuration is read only for such a file, to
find cluster.id and the storage quota.

Exit codes: 0 restored, 2 usage error, 4 DIR is not empty, 5 FILE is damaged or exceeds a limit, 6 I/O
error, 10 requires a newer drafty.`,
    examples: ["drafty restore shop.backup data/1", "drafty restore etcd.db data/1 --config cluster.toml"],
    load: async () => (await import("./commands/data_dir/restore_command.ts")).runRestore,
  },
  {
    name: "log",
    group: "backup",
    summary: "print the Raft log in a data directory",
    parameters: ["DIR"],
    options: [
      { name: "from", value: "I", summary: "first log index to print" },
      { name: "to", value: "I", summary: "last log index to print" },
      { name: "json", summary: "print one JSON object per line" },
    ],
    details:
      `DIR is the data directory of a stopped node, such as data/1. It is neither modified nor locked. Each
record is printed with its file offset.

Exit codes: 0 success, 2 usage error, 4 not a data directory, 5 corruption (everything readable is still
printed).`,
    examples: ["drafty log data/1", "drafty log data/1 --from 100 --to 120", "drafty log data/1 --json"],
    load: async () => (await import("./commands/data_dir/log_command.ts")).runLog,
  },
  {
    name: "check",
    group: "backup",
    summary: "verify the integrity of a data directory or a backup",
    parameters: ["DIR"],
    usage: ["check DIR [--json]", "check FILE [--json]"],
    options: [{ name: "json", summary: "print one JSON object" }],
    details: `DIR is the data directory of a stopped node, such as data/1. It is neither modified nor locked.
FILE is the output of drafty backup or etcdctl snapshot save.

Exit codes: 0 intact, 2 usage error, 4 not a data directory, or wrong permissions or ownership, 5
corruption or a missing segment.`,
    examples: ["drafty check data/1", "drafty check data/1 --json", "drafty check shop.backup"],
    load: async () => (await import("./commands/data_dir/check_command.ts")).runCheck,
  },
  {
    name: "adopt",
    group: "backup",
    destructive: true,
    summary: "trust a copied data directory without checking with peers",
    parameters: ["DIR"],
    options: [YES_OPTION],
    details:
      `A node whose files were copied or restored may have lost votes or entries that it had acknowledged, so it
checks with its peers before rejoining. Use adopt only if some peers will never respond, for example after
moving a cluster without one of its hosts. The node must be stopped. Prints a summary and asks for
confirmation.

Exit codes: 0 adopted or nothing to do, 1 not confirmed, 2 usage error, 4 not a data directory or in use,
5 data missing, 10 requires a newer drafty.`,
    examples: ["drafty adopt data/1", "drafty adopt data/1 --yes"],
    load: async () => (await import("./commands/data_dir/adopt_command.ts")).runAdopt,
  },
  {
    name: "recover",
    group: "backup",
    destructive: true,
    summary: "force a new cluster from one data directory after quorum loss",
    parameters: ["DIR"],
    options: [YES_OPTION],
    details:
      `Use this only when a majority of the data directories is permanently lost: acknowledged writes may be
missing from the rest. If a quorum can still be started, start it instead, which loses nothing.

Prints a summary of DIR, asks for confirmation, and creates a single-node cluster from it. The original
directory is kept next to the new one. Other nodes then join with empty directories.

Exit codes: 0 recovered, 1 not confirmed, 2 usage error, 4 not a data directory, in use or empty, 7
different state machine, 10 requires a newer drafty.`,
    examples: ["drafty recover data/1", "drafty recover data/1 --yes"],
    load: async () => (await import("./commands/data_dir/recover_command.ts")).runRecover,
  },
  {
    name: "demo",
    group: "tools",
    summary: "start three nodes, kill the leader and watch the failover",
    options: [{
      name: "classroom",
      summary: "run slowly and print every message (about 30 seconds)",
    }],
    details: `Runs three real nodes for a few seconds, on free ports and in a temporary directory.

Exit codes: 0 success, 1 the demo failed.`,
    examples: ["drafty demo", "drafty demo --classroom"],
    handlesSignals: true,
    load: async () => (await import("./commands/demo/demo.ts")).runDemo,
  },
  PLAYGROUND_COMMAND,
  {
    name: "bench",
    group: "tools",
    summary: "measure throughput and latency",
    options: [
      { name: "put", summary: "benchmark writes (default: writes, then reads)" },
      { name: "get", summary: "benchmark linearizable reads" },
      { name: "mixed", summary: "alternate writes and reads" },
      { name: "inflight", value: "N[,N...]", summary: "concurrent requests (default: 1,16,64,256)" },
      {
        name: "connections",
        value: "N",
        summary: "number of connections (default: 1, or 4 from 128 concurrent requests)",
      },
      { name: "value-bytes", value: "N", summary: "value size (default: 256)" },
      { name: "keys", value: "N", summary: "number of distinct keys (default: 10000)" },
      { name: "seconds", value: "S", summary: "duration of each workload (default: 3)" },
      { name: "one-shot", summary: "open a new connection for every request" },
      {
        name: "server",
        value: "HOST:PORT[,...]",
        summary: "benchmark this cluster instead of a temporary one",
      },
      CA_OPTION,
      TOKEN_FILE_OPTION,
      INSECURE_OPTION,
      { name: "json", summary: "print a JSON array with one object per workload" },
    ],
    details:
      `Without --server, starts three nodes on free ports in a temporary directory. With --server, writes keys
prefixed with "bench-" to that cluster and does not delete them.

The reported limit is this host's minimum latency for a durable write: one append with fdatasync plus one
loopback round trip, measured in the same run. Latency is measured around the client library call, after a
warm-up.

Exit codes: 0 success, 2 usage error, 8 cluster unreachable or timeout.`,
    examples: [
      "drafty bench",
      "drafty bench --put --inflight 1,16,256 --seconds 10",
      "drafty bench --mixed --value-bytes 4096 --keys 1000000 --json",
      "drafty bench --get --one-shot --server 127.0.0.1:9001",
    ],
    handlesSignals: true,
    load: async () => (await import("./commands/bench/bench_command.ts")).runBench,
  },
  {
    name: "completion",
    group: "tools",
    summary: "print a shell completion script",
    parameters: ["bash|zsh|fish"],
    options: [],
    details:
      `Source the script from your shell's startup file. For fish, save it in the completions directory.`,
    examples: [
      "source <(drafty completion bash)",
      "source <(drafty completion zsh)",
      "drafty completion fish > ~/.config/fish/completions/drafty.fish",
    ],
    load: async () => {
      const { runCompletion } = await import("./completion_command.ts");
      return (args, io) => runCompletion(args, io, COMMANDS);
    },
  },
  {
    name: "licenses",
    group: "tools",
    summary: "print the licenses of drafty and its libraries",
    options: [],
    details: `Include this text when you redistribute the executable.`,
    examples: ["drafty licenses", "drafty licenses > licenses.txt"],
    load: async () => (await import("./licenses_command.ts")).runLicenses,
  },
];
