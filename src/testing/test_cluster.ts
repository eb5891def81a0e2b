/**
 * A temporary cluster with one process per node, so that a killed node really crashes and a busy test cannot
 * stall Raft.
 *
 * @module
 */
import { checkInteger, validateOptions } from "../calls/mod.ts";
import { connect, RequestError, RpcClient } from "../client/mod.ts";
import type { CallOptions, Client, ClientOptions } from "../client/public.ts";
import { type ControlledNode, spawnNode, TestClusterError } from "./controlled_node.ts";

const HOST = "127.0.0.1";
const MAX_NODES = 7;
const TIMEOUT_MS = 30_000;
const POLL_INTERVAL_MS = 10;
/**
 * How many times starting the cluster is attempted when a port turns out to be in use. A parallel test can
 * take a free port before the node binds it.
 */
const MAX_START_ATTEMPTS = 5;

/** Options for {@linkcode startTestCluster}. */
export interface TestClusterOptions {
  /** The number of nodes, from 1 to 7. Default: 1. */
  readonly nodes?: number | undefined;
  /** Receives the nodes' log lines. By default they are discarded. */
  readonly log?: ((line: string) => void) | undefined;
}

/** A node of a test cluster. It keeps its addresses when it restarts. */
export interface TestNode {
  /** Ids start at 1. */
  readonly id: number;
  /** The client address, as `HOST:PORT`. */
  readonly server: string;
  /** The URL for `Deno.openKv()` and the dashboard. */
  readonly kvUrl: string;
}

/** A running test cluster. Faults take effect in the order of the calls. */
export interface TestCluster extends AsyncDisposable {
  /** All nodes, including killed ones. */
  readonly nodes: readonly TestNode[];
  /** All client addresses, for drafty's `connect()` and `openKv()`. */
  readonly servers: readonly string[];
  /** The Deno KV URL of the first running node. */
  readonly kvUrl: string;
  /** Connects a new client to all nodes. It is closed with the cluster. */
  connect(options?: Omit<ClientOptions, "servers">): Promise<Client>;
  /** Waits for a leader that a quorum confirms, by default for 30 seconds, and returns its id. */
  leader(options?: CallOptions): Promise<number>;
  /** Crashes a node with SIGKILL and keeps its data. Does nothing if the node is not running. */
  kill(id: number): Promise<void>;
  /** Starts a node from its data, killing it first if it is running. Resolves when it is listening. */
  restart(id: number): Promise<void>;
  /**
   * Drops Raft messages between groups of nodes, replacing any earlier partition. Unlisted nodes form one
   * more group, so `partition([1])` isolates node 1. Clients can still reach every node.
   */
  partition(...groups: readonly (readonly number[])[]): Promise<void>;
  /** Removes the partition. Killed nodes stay down. */
  heal(): Promise<void>;
  /** Closes the clients, kills the nodes and deletes their data. Idempotent. */
  close(): Promise<void>;
}

/**
 * Starts a cluster on free loopback ports with temporary data, and resolves once it accepts writes. Beside
 * the client's tarball, install `@drafty/server` too. Deno needs the net, read, write, run and env
 * permissions.
 *
 * @example
 * ```ts
 * import { startTestCluster } from "@drafty/drafty/testing";
 *
 * await using cluster = await startTestCluster({ nodes: 3 });
 * const client = await cluster.connect();
 * await client.put("color", "green");
 * await cluster.kill(await cluster.leader());
 * console.log((await client.get("color"))?.text); // green
 * ```
 *
 * @throws {RequestError} if an option is invalid
 * @throws {TestClusterError} if the server is not installed or a node cannot start
 */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  validateOptions(options, { nodes: "any", log: "function" }, "startTestCluster()");
  const { nodes = 1, log } = options;
  checkInteger("nodes", nodes, 1, MAX_NODES);
  const { mkdtemp } = await import("node:fs/promises");
  const { tmpdir } = await import("node:os");
  for (let attempt = 1;; attempt++) {
    const cluster = new ProcessCluster(await mkdtemp(`${tmpdir()}/drafty-test-`), log);
    try {
      await cluster.start(nodes);
      return cluster;
    } catch (error) {
      await cluster.close();
      if (attempt === MAX_START_ATTEMPTS || Object(error).cause?.code !== "portInUse") throw error;
    }
  }
}

class ProcessCluster implements TestCluster {
  readonly #directory: string;
  /**
   * The cluster's name. It is unique, so that if a parallel test's node takes over a killed node's port, it
   * is not mistaken for the killed node.
   */
  readonly #clusterId: string;
  readonly #log: TestClusterOptions["log"];
  readonly #processes = new Map<number, ControlledNode>();
  readonly #clients: Client[] = [];
  readonly #addresses: {
    id: number;
    host: string;
    peerPort: number;
    clientPort: number;
    httpPort: number;
  }[] = [];
  #groups: readonly (readonly number[])[] = [];
  #lastChange: Promise<void> = Promise.resolve();
  #closed: Promise<void> | undefined;

  constructor(directory: string, log: TestClusterOptions["log"]) {
    this.#directory = directory;
    this.#clusterId = directory.replace(/.*[\\/]/, "");
    this.#log = log;
  }

  async start(count: number): Promise<void> {
    const first = await this.#spawn(1);
    for (let id = 2; id <= count; id++) await this.#spawn(id);
    const ports = await first.call<number[]>("findPorts", HOST, count * 3);
    for (const id of this.#processes.keys()) {
      const [peerPort = 0, clientPort = 0, httpPort = 0] = ports.splice(0, 3);
      this.#addresses.push({ id, host: HOST, peerPort, clientPort, httpPort });
    }
    await Promise.all([...this.#processes].map(([id, child]) => this.#startNode(id, child)));
    for (const { clientPort } of this.#addresses) await waitUntilJoined(clientPort);
  }

  get nodes(): TestNode[] {
    return this.#addresses.map(({ id, clientPort, httpPort }) => {
      return { id, server: `${HOST}:${clientPort}`, kvUrl: `http://${HOST}:${httpPort}` };
    });
  }

  get servers(): string[] {
    return this.nodes.map(({ server }) => server);
  }

  get kvUrl(): string {
    const { nodes } = this;
    return (nodes.find(({ id }) => this.#processes.get(id)?.process.isRunning) ?? nodes[0])?.kvUrl ?? "";
  }

  async connect(options?: Omit<ClientOptions, "servers">): Promise<Client> {
    this.#requireOpen();
    const client = await connect(this.servers, options);
    this.#clients.push(client);
    return client;
  }

  async leader(options?: CallOptions): Promise<number> {
    this.#requireOpen();
    const servers = this.#addresses.map(({ host, clientPort }) => ({ host, port: clientPort }));
    const client = new RpcClient({ servers, cluster: { id: this.#clusterId }, timeoutMs: TIMEOUT_MS });
    try {
      return (await client.members(options)).leader;
    } finally {
      client.close();
    }
  }

  kill(id: number): Promise<void> {
    return this.#change([id], async () => await this.#processes.get(id)?.process.kill());
  }

  restart(id: number): Promise<void> {
    return this.#change([id], async () => {
      await this.#processes.get(id)?.process.kill();
      await this.#startNode(id, await this.#spawn(id));
    });
  }

  async partition(...groups: readonly (readonly number[])[]): Promise<void> {
    const ids = groups.flat();
    if (!groups.every(Array.isArray) || new Set(ids).size < ids.length) {
      throw new RequestError(
        "partition(): expected disjoint arrays of node ids, as in partition([1], [2, 3])",
      );
    }
    await this.#change(ids, async () => {
      this.#groups = groups.map((group) => [...group]);
      for (const [id, child] of this.#processes) {
        if (child.process.isRunning) await this.#applyPartition(id, child);
      }
    });
  }

  heal(): Promise<void> {
    return this.partition();
  }

  close(): Promise<void> {
    return this.#closed ??= this.#change([], async () => {
      await Promise.allSettled(this.#clients.map((client) => client.close()));
      await Promise.all([...this.#processes.values()].map((child) => child.process.kill()));
      const { rm } = await import("node:fs/promises");
      await rm(this.#directory, { recursive: true, force: true });
    });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Validates the node ids, and runs a change to the cluster, such as a kill or a restart, after all earlier
   * changes have finished. Otherwise a restart that overlaps `close()` would leave a process behind.
   */
  async #change(ids: readonly number[], run: () => Promise<void>): Promise<void> {
    this.#requireOpen();
    for (const id of ids) checkInteger("node id", id, 1, this.#addresses.length);
    await (this.#lastChange = this.#lastChange.then(run, run));
  }

  #requireOpen(): void {
    if (this.#closed !== undefined) throw new RequestError("the test cluster is closed");
  }

  async #spawn(id: number): Promise<ControlledNode> {
    const child = await spawnNode(id, this.#directory, this.#log);
    this.#processes.set(id, child);
    return child;
  }

  async #startNode(id: number, child: ControlledNode): Promise<void> {
    try {
      await this.#applyPartition(id, child);
      await child.call("start", id, this.#clusterId, this.#addresses);
    } catch (error) {
      await child.process.kill();
      throw error;
    }
  }

  #applyPartition(id: number, child: ControlledNode): Promise<void> {
    const findGroup = (node: number) => this.#groups.find((group) => group.includes(node));
    return child.call(
      "block",
      [...this.#processes.keys()].filter((peer) => findGroup(peer) !== findGroup(id)),
    );
  }
}

/**
 * Waits until the node at this client port has joined the cluster as a leader or follower. A node cannot vote
 * until it has joined, so killing the leader any earlier could cost the quorum.
 */
async function waitUntilJoined(port: number): Promise<void> {
  const client = new RpcClient({ servers: [{ host: HOST, port }], timeoutMs: TIMEOUT_MS });
  try {
    for (let waitedMs = 0; waitedMs < TIMEOUT_MS; waitedMs += POLL_INTERVAL_MS) {
      const { role, clusterUid } = await client.status();
      if (clusterUid !== "" && (role === "leader" || role === "follower")) return;
      await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
    }
    throw new TestClusterError(
      `test cluster not ready after ${TIMEOUT_MS} ms; pass the log option to see why`,
    );
  } finally {
    client.close();
  }
}
