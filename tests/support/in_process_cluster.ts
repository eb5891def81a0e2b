/**
 * Real nodes in the test's process, on free loopback ports and with their data in a temporary directory. For nodes
 * that can be killed or paused, see `tests/support/processes/cluster.ts`.
 *
 * @module
 */
import { allocateAddresses, formatNodeTables } from "../../src/cli/commands/demo/local_addresses.ts";
import { type ClusterConfig, type NodeAddress, parseClusterConfig } from "../../src/config/mod.ts";
import {
  type EmbeddedNodeOptions,
  type RunningNode,
  startNode,
  type StartNodeOptions,
} from "../../src/node/deno/mod.ts";
import { RecordedLog } from "./recorded_log.ts";
import type { Capacity } from "../../src/runtime/mod.ts";
import { assertBalanced } from "./balance.ts";

/** Includes the options that only the CLI sets. */
export type StartOptions = EmbeddedNodeOptions & Omit<StartNodeOptions, "config" | "join">;
type StartedNode = Awaited<ReturnType<typeof startNode>>;

export interface InProcessClusterOptions {
  /** Extra TOML, inserted at the end of the `[cluster]` table. `{directory}` stands for the cluster's directory. */
  readonly settings?: string;
  readonly clusterId?: string;
  readonly hasHttp?: boolean;
}

export class InProcessCluster implements AsyncDisposable {
  readonly config: ClusterConfig;
  /** Shared by all nodes. */
  readonly log = new RecordedLog();
  /** Node N keeps its data in `directory/N`. */
  readonly directory = Deno.makeTempDirSync({ prefix: "drafty-cluster-" });
  readonly #running = new Map<number, StartedNode>();
  /** Of every node that has run. Disposal checks them for leaks. */
  readonly capacities: Capacity[] = [];

  /** Configures the cluster without starting any node. */
  constructor(
    nodeCount: number,
    { settings = "", clusterId = "local", hasHttp = false }: InProcessClusterOptions = {},
  ) {
    const nodes = formatNodeTables(allocateAddresses(nodeCount, { hasHttp }));
    const toml = `[cluster]\nid = "${clusterId}"\n${settings}\n${nodes}`;
    this.config = parseClusterConfig(toml.replaceAll("{directory}", this.directory), "the test");
  }

  get servers(): { readonly host: string; readonly port: number }[] {
    return this.config.nodes.map(({ host, clientPort }) => ({ host, port: clientPort }));
  }

  address(node: number): NodeAddress {
    const address = this.config.nodes.find(({ id }) => id === node);
    if (address === undefined) throw new RangeError(`unknown node ${node}`);
    return address;
  }

  async start(node: number, options: Partial<StartOptions> = {}): Promise<StartedNode> {
    const dataDirectory = `${this.directory}/${node}`;
    const hooks = { onCapacity: (capacity: Capacity) => this.capacities.push(capacity) };
    const running = await startNode({
      config: this.config,
      node,
      dataDirectory,
      log: this.log.write,
      ...hooks,
      ...options,
    });
    this.#running.set(node, running);
    return running;
  }

  startAll(options: Partial<StartOptions> = {}): Promise<StartedNode[]> {
    return Promise.all(this.config.nodes.map(({ id }) => this.start(id, options)));
  }

  connectInProcess(node: number) {
    return (this.#running.get(node) as RunningNode | undefined)?.connect();
  }

  async stop(node: number): Promise<void> {
    await this.#running.get(node)?.stop();
    this.#running.delete(node);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.keys()].map((node) => this.stop(node)));
    await Deno.remove(this.directory, { recursive: true });
    for (const capacity of this.capacities) await assertBalanced(capacity);
  }
}
