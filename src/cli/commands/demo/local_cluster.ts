/**
 * Runs a cluster of node processes on free local ports, for demos and benchmarks.
 *
 * @module
 */
import type { ServerAddress } from "../../../client/mod.ts";
import {
  type ClusterConfig,
  type NodeAddress,
  parseClusterConfig,
  SETTING_NAMES,
  variableName,
} from "../../../config/mod.ts";
import { formatLogRecord, type LogRecord, parseLogLine } from "../../../runtime/deno/mod.ts";
import { readLines } from "../../terminal/lines.ts";
import { type CommandLine, selfCommand } from "../../self.ts";
import { allocateAddresses, formatNodeTables, HOST } from "./local_addresses.ts";

/** Log lines retained per node for failure reports. */
const KEPT_LOG_LINES = 20;
const EXIT_INTERRUPTED = 130;
/** Keeps variables that are meant for another cluster away from these nodes. An empty variable counts as unset. */
const CLEARED_VARIABLES = Object.fromEntries(
  [...SETTING_NAMES, "join", "listen", "log_level", "token_file"].map((name) => [variableName(name), ""]),
);

export interface LocalNode {
  readonly address: NodeAddress;
  /** The client address. */
  readonly server: ServerAddress;
  readonly kvUrl: string;
  readonly isRunning: boolean;
  /** Undefined while the node is stopped. */
  readonly pid: number | undefined;
  /** The last lines of the node's log. */
  readonly log: readonly string[];
}

export interface LocalClusterOptions {
  /** The preset in `cluster.toml`. */
  readonly preset?: string;
  /** Additional TOML tables for `cluster.toml`, such as `[tls]`. */
  readonly tables?: string;
  /** Called with each line that a node logs. */
  readonly onLine?: (line: string, record: LogRecord) => void;
}

export class LocalCluster {
  readonly config: ClusterConfig;
  readonly #nodes: ReadonlyMap<number, NodeProcess>;

  /**
   * Configures nodes 1 to `nodeCount` without starting them.
   *
   * @param directory an empty directory for the configuration and data
   * @param buildCommand returns the command line that runs drafty with the given arguments
   */
  constructor(
    directory: string,
    nodeCount: number,
    buildCommand: (args: readonly string[]) => CommandLine,
    { preset, tables = "", onLine = () => {} }: LocalClusterOptions = {},
  ) {
    const configPath = `${directory}/cluster.toml`;
    const text = `${formatConfig(allocateAddresses(nodeCount), preset)}\n${tables}`;
    Deno.writeTextFileSync(configPath, text);
    this.config = parseClusterConfig(text, configPath);
    this.#nodes = new Map(this.config.nodes.map((address) => {
      const logArgs = ["--log", "json"];
      const args = [
        "--node",
        `${address.id}`,
        "--config",
        configPath,
        "--data",
        `${directory}/data`,
        ...logArgs,
      ];
      return [address.id, new NodeProcess(address, buildCommand(args), onLine)];
    }));
  }

  get nodes(): readonly LocalNode[] {
    return [...this.#nodes.values()];
  }

  /** The client addresses of all nodes. */
  get servers(): readonly ServerAddress[] {
    return this.nodes.map((node) => node.server);
  }

  start(id: number): void {
    this.#node(id).start();
  }

  /** Signals a node and resolves to its exit code. */
  async kill(id: number, signal: Deno.Signal): Promise<number> {
    return await this.#node(id).kill(signal);
  }

  async killAll(): Promise<void> {
    const running = [...this.#nodes.values()].filter((node) => node.isRunning);
    await Promise.all(running.map((node) => node.kill("SIGKILL")));
  }

  #node(id: number): NodeProcess {
    const node = this.#nodes.get(id);
    if (node === undefined) throw new RangeError(`unknown node ${id}`);
    return node;
  }
}

class NodeProcess implements LocalNode {
  readonly address: NodeAddress;
  readonly #command: CommandLine;
  readonly #onLine: (line: string, record: LogRecord) => void;
  #child: Deno.ChildProcess | undefined;
  #log: string[] = [];

  constructor(
    address: NodeAddress,
    command: CommandLine,
    onLine: (line: string, record: LogRecord) => void,
  ) {
    this.address = address;
    this.#command = command;
    this.#onLine = onLine;
  }

  get server(): ServerAddress {
    return { host: this.address.host, port: this.address.clientPort };
  }

  get kvUrl(): string {
    return `http://${this.address.host}:${this.address.httpPort}`;
  }

  get isRunning(): boolean {
    return this.#child !== undefined;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  get log(): readonly string[] {
    return this.#log;
  }

  start(): void {
    if (this.#child !== undefined) throw new RangeError(`node ${this.address.id} is already running`);
    const command = new Deno.Command(this.#command.program, {
      args: [...this.#command.args],
      env: CLEARED_VARIABLES,
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    });
    const child = command.spawn();
    this.#child = child;
    void this.#collectLog(child.stderr);
    void child.status.then(() => {
      if (this.#child === child) this.#child = undefined;
    });
  }

  async kill(signal: Deno.Signal): Promise<number> {
    const child = this.#child;
    if (child === undefined) throw new RangeError(`node ${this.address.id} is not running`);
    child.kill(signal);
    const { code } = await child.status;
    return code;
  }

  async #collectLog(stream: ReadableStream<Uint8Array<ArrayBuffer>>): Promise<void> {
    for await (const json of readLines(stream)) {
      const record = parseLogLine(json);
      const line = formatLogRecord(record);
      this.#log = [...this.#log, line].slice(-KEPT_LOG_LINES);
      this.#onLine(line, record);
    }
  }
}

/**
 * Calls `use` with an unstarted cluster in a temporary directory, then kills the nodes and removes the
 * directory, even after Ctrl-C. Resolves to the exit code.
 */
export async function withLocalCluster(
  prefix: string,
  nodeCount: number,
  use: (cluster: LocalCluster, directory: string) => Promise<number>,
  options: LocalClusterOptions = {},
): Promise<number> {
  const directory = Deno.makeTempDirSync({ prefix });
  const interruption = Promise.withResolvers<number>();
  const interrupt = () => interruption.resolve(EXIT_INTERRUPTED);
  const signals = interrupts();
  for (const signal of signals) Deno.addSignalListener(signal, interrupt);
  const cluster = new LocalCluster(directory, nodeCount, selfCommand, options);
  try {
    return await Promise.race([use(cluster, directory), interruption.promise]);
  } finally {
    // Remove the listeners last: SIGHUP can arrive twice, and must not kill this process before its nodes.
    await cluster.killAll();
    Deno.removeSync(directory, { recursive: true });
    for (const signal of signals) Deno.removeSignalListener(signal, interrupt);
  }
}

/**
 * Nodes ignore SIGHUP, so this process must kill them on a hangup. Without a terminal, SIGHUP is left alone,
 * because a listener would defeat `nohup`.
 */
export function interrupts(): Deno.Signal[] {
  const hasTerminal = [Deno.stdin, Deno.stdout, Deno.stderr].some((stream) => stream.isTerminal());
  return hasTerminal ? ["SIGINT", "SIGTERM", "SIGHUP"] : ["SIGINT", "SIGTERM"];
}

/** `ports` holds a peer port and a client port for each node. */
export function clusterToml(nodeCount: number, ports: readonly number[]): string {
  return formatConfig(Array.from({ length: nodeCount }, (_, index) => {
    const [peerPort = 0, clientPort = 0] = ports.slice(index * 2);
    return { id: index + 1, host: HOST, peerPort, clientPort };
  }));
}

function formatConfig(nodes: readonly NodeAddress[], preset = "production"): string {
  return `[cluster]\nid = "local"\npreset = "${preset}"\n\n${formatNodeTables(nodes)}`;
}
