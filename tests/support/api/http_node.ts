/**
 * In-process nodes with HTTP ports.
 *
 * @module
 */
import type { RecordedLog } from "../recorded_log.ts";
import { InProcessCluster, type StartOptions } from "../in_process_cluster.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../waiting.ts";

export interface TextResponse {
  readonly status: number;
  readonly text: string;
}

export class HttpCluster extends InProcessCluster {
  constructor(nodeCount: number, settings = "", clusterId = "local") {
    super(nodeCount, { settings, clusterId, hasHttp: true });
  }

  override start(node: number, options: Partial<StartOptions> = {}) {
    return super.start(node, { newCluster: true, ...options });
  }

  /** Call it before stopping a node: one that missed the bootstrap cannot vote until a leader has admitted it. */
  async untilReady(): Promise<void> {
    for (const { id } of this.config.nodes) {
      const isReady = async () => (await this.get(id, "/readyz")).status === 200;
      await eventually(`node ${id} to be ready`, WAIT_TIMEOUT_MS, isReady);
    }
  }

  async get(node: number, path: string): Promise<TextResponse> {
    const response = await this.fetch(node, path);
    return { status: response.status, text: await response.text() };
  }

  fetch(node: number, path: string, options: RequestInit = {}): Promise<Response> {
    const { host, httpPort } = this.address(node);
    return fetch(`http://${host}:${httpPort}${path}`, options);
  }
}

/** Node 1 of a cluster; the others never start. */
export class HttpNode implements AsyncDisposable {
  readonly #cluster: HttpCluster;

  private constructor(cluster: HttpCluster) {
    this.#cluster = cluster;
  }

  static async start(nodeCount = 1, options: Partial<StartOptions> = {}): Promise<HttpNode> {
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
