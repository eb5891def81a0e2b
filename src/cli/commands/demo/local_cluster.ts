/**
 * Starts real nodes on this machine. Each is a process with free ports, and keeps its data in a given folder.
 *
 * @module
 */
import type { ServerAddress } from "../../../client/mod.ts";
import { type ClusterConfig, type NodeAddress, parseClusterConfig } from "../../../config/mod.ts";
import { formatLogRecord, freePorts, type LogRecord, parseLogLine } from "../../../platform/deno/mod.ts";
import { linesOf } from "../../terminal/lines.ts";
import { type CommandLine, selfCommand } from "../../self.ts";

const HOST = "127.0.0.1";
/** How many lines of a node's log are kept, to show them if something fails. */
const KEPT_LOG_LINES = 20;
const EXIT_INTERRUPTED = 130;

/** A node that may or may not run. */
export interface LocalNode {
  readonly address: NodeAddress;
  /** The address for clients, and the one for clients of Deno KV. */
  readonly server: ServerAddress;
  readonly kvUrl: string;
  readonly isRunning: boolean;
  /** The id of its process; undefined if none runs. */
  readonly pid: number | undefined;
  /** The last lines of the node's log. */
  readonly log: readonly string[];
}

export interface LocalClusterOptions {
  /** The preset in `cluster.toml`. */
  readonly preset?: string;
  /** Further tables for `cluster.toml`, such as `[tls]`. */
  readonly tables?: string;
  /** Called with each line that a node logs. */
  readonly onLine?: (line: string, record: LogRecord) => void;
}

export class LocalCluster {
  readonly config: ClusterConfig;
  readonly #nodes: ReadonlyMap<number, NodeProcess>;

  /**
   * Prepares nodes 1 to `nodeCount`, but starts none.
   *
   * @param folder an empty directory for the configuration and the data
   * @param commandOf returns the command line that runs drafty with the given arguments
   */
  constructor(
    folder: string,
    nodeCount: number,
    commandOf: (args: readonly string[]) => CommandLine,
    { preset, tables = "", onLine = () => {} }: LocalClusterOptions = {},
  ) {
    const configPath = `${folder}/cluster.toml`;
    const ports = freePorts(HOST, nodeCount * 3);
    const text = `${clusterToml(nodeCount, ports, preset, ports.slice(nodeCount * 2))}\n${tables}`;
    Deno.writeTextFileSync(configPath, text);
    this.config = parseClusterConfig(text, configPath);
    this.#nodes = new Map(this.config.nodes.map((address) => {
      const form = ["--log", "json"];
      const args = ["--node", `${address.id}`, "--config", configPath, "--data", `${folder}/data`, ...form];
      return [address.id, new NodeProcess(address, commandOf(args), onLine)];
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

  /** Sends a signal to a node and waits for the end of its process. Resolves to its exit code. */
  async end(id: number, signal: Deno.Signal): Promise<number> {
    return await this.#node(id).end(signal);
  }

  /** Kills all nodes that still run. */
  async killAll(): Promise<void> {
    const running = [...this.#nodes.values()].filter((node) => node.isRunning);
    await Promise.all(running.map((node) => node.end("SIGKILL")));
  }

  #node(id: number): NodeProcess {
    const node = this.#nodes.get(id);
    if (node === undefined) throw new RangeError(`there is no node ${id}`);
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
    if (this.#child !== undefined) throw new RangeError(`node ${this.address.id} runs already`);
    const command = new Deno.Command(this.#command.program, {
      args: [...this.#command.args],
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    });
    const child = command.spawn();
    this.#child = child;
    void this.#keepLog(child.stderr);
    void child.status.then(() => {
      if (this.#child === child) this.#child = undefined;
    });
  }

  async end(signal: Deno.Signal): Promise<number> {
    const child = this.#child;
    if (child === undefined) throw new RangeError(`node ${this.address.id} does not run`);
    child.kill(signal);
    const { code } = await child.status;
    return code;
  }

  async #keepLog(stream: ReadableStream<Uint8Array<ArrayBuffer>>): Promise<void> {
    for await (const json of linesOf(stream)) {
      const record = parseLogLine(json);
      const line = formatLogRecord(record);
      this.#log = [...this.#log, line].slice(-KEPT_LOG_LINES);
      this.#onLine(line, record);
    }
  }
}

/**
 * Calls `use` with a cluster in a temporary folder; no node runs yet. Afterwards it always removes the processes and
 * the folder, even after Ctrl-C. Resolves to the exit code.
 */
export async function inLocalCluster(
  prefix: string,
  nodeCount: number,
  use: (cluster: LocalCluster, folder: string) => Promise<number>,
  options: LocalClusterOptions = {},
): Promise<number> {
  const folder = Deno.makeTempDirSync({ prefix });
  const interruption = Promise.withResolvers<number>();
  const interrupt = () => interruption.resolve(EXIT_INTERRUPTED);
  const signals = interrupts();
  for (const signal of signals) Deno.addSignalListener(signal, interrupt);
  const cluster = new LocalCluster(folder, nodeCount, selfCommand, options);
  try {
    return await Promise.race([use(cluster, folder), interruption.promise]);
  } finally {
    // A terminal that hangs up may say so twice: the second signal must not end this process before its nodes.
    await cluster.killAll();
    Deno.removeSync(folder, { recursive: true });
    for (const signal of signals) Deno.removeSignalListener(signal, interrupt);
  }
}

/**
 * The signals that end the command. Nodes serve on when their terminal hangs up, so they have to be killed then too.
 * Under `nohup` there is no terminal, and a listener would undo what `nohup` is for.
 */
function interrupts(): Deno.Signal[] {
  const hasTerminal = [Deno.stdin, Deno.stdout, Deno.stderr].some((stream) => stream.isTerminal());
  return hasTerminal ? ["SIGINT", "SIGTERM", "SIGHUP"] : ["SIGINT", "SIGTERM"];
}

/** The configuration of a cluster on this machine. Each node has two ports, or three with HTTP. */
export function clusterToml(
  nodeCount: number,
  ports: readonly number[],
  preset = "production",
  httpPorts: readonly number[] = [],
): string {
  const nodes = Array.from({ length: nodeCount }, (_, index) => {
    const [peerPort, clientPort] = ports.slice(index * 2);
    return `[[nodes]]\nid = ${index + 1}\nhost = "${HOST}"\n` +
      `peer_port = ${peerPort}\nclient_port = ${clientPort}\n` +
      (httpPorts[index] === undefined ? "" : `http_port = ${httpPorts[index]}\n`);
  });
  return `[cluster]\nid = "local"\npreset = "${preset}"\n\n${nodes.join("\n")}`;
}
