/**
 * In-process nodes with HTTP ports.
 *
 * @module
 */
import { type ClusterConfig, parseClusterConfig } from "../../src/config/mod.ts";
import { startNode, type StartNodeOptions } from "../../src/server/mod.ts";
import type { RunningNode } from "../../src/node/mod.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { RecordedLog } from "../node/recorded_log.ts";

const HOST = "127.0.0.1";

export interface TextResponse {
  readonly status: number;
  readonly text: string;
}

export class HttpCluster implements AsyncDisposable {
  readonly config: ClusterConfig;
  /** Shared by all nodes. */
  readonly log = new RecordedLog();
  readonly #directory = Deno.makeTempDirSync({ prefix: "drafty-http-" });
  readonly #running = new Map<number, RunningNode>();

  /** @param settings extra TOML, inserted at the end of the `[cluster]` table */
  constructor(nodeCount: number, settings = "") {
    const ports = freePorts(HOST, 3 * nodeCount);
    const nodes = Array.from({ length: nodeCount }, (_, at) => {
      const [peer, client, http] = ports.slice(3 * at);
      return `[[nodes]]\nid = ${at + 1}\nhost = "${HOST}"\n` +
        `peer_port = ${peer}\nclient_port = ${client}\nhttp_port = ${http}\n`;
    });
    this.config = parseClusterConfig(`[cluster]\nid = "local"\n${settings}\n${nodes.join("")}`, "the test");
  }

  get servers(): { readonly host: string; readonly port: number }[] {
    return this.config.nodes.map(({ host, clientPort }) => ({ host, port: clientPort }));
  }

  async start(node: number, options: Partial<StartNodeOptions> = {}): Promise<void> {
    const running = await startNode({
      config: this.config,
      node,
      dataDirectory: `${this.#directory}/${node}`,
      newCluster: true,
      log: this.log.write,
      ...options,
    });
    this.#running.set(node, running);
  }

  connectInProcess(node: number) {
    return this.#running.get(node)?.connect();
  }

  async stop(node: number): Promise<void> {
    await this.#running.get(node)?.stop();
    this.#running.delete(node);
  }

  async get(node: number, path: string): Promise<TextResponse> {
    const response = await this.fetch(node, path);
    return { status: response.status, text: await response.text() };
  }

  fetch(node: number, path: string, options: RequestInit = {}): Promise<Response> {
    const port = this.config.nodes.find(({ id }) => id === node)?.httpPort;
    return fetch(`http://${HOST}:${port}${path}`, options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.keys()].map((node) => this.stop(node)));
    await Deno.remove(this.#directory, { recursive: true });
  }
}

/** Node 1 of a cluster; the others never start. */
export class HttpNode implements AsyncDisposable {
  readonly #cluster: HttpCluster;

  private constructor(cluster: HttpCluster) {
    this.#cluster = cluster;
  }

  static async start(nodeCount = 1, options: Partial<StartNodeOptions> = {}): Promise<HttpNode> {
    const cluster = new HttpCluster(nodeCount);
    await cluster.start(1, options);
    return new HttpNode(cluster);
  }

  get log(): RecordedLog {
    return this.#cluster.log;
  }

  get clientPort(): number {
    return this.#cluster.config.nodes[0]?.clientPort ?? 0;
  }

  get(path: string): Promise<TextResponse> {
    return this.#cluster.get(1, path);
  }

  fetch(path: string, options?: RequestInit): Promise<Response> {
    return this.#cluster.fetch(1, path, options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cluster[Symbol.asyncDispose]();
  }
}
