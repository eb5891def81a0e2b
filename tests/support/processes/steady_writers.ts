/**
 * A background write load for tests that restart or reconfigure a cluster.
 *
 * @module
 */
import type { RpcClient } from "../../../src/client/mod.ts";
import type { NodeCluster } from "./cluster.ts";
import type { Acknowledged } from "./stored_logs.ts";
import { sleep } from "../waiting.ts";

const RETRY_DELAY_MS = 300;

/** Runs put loops, each on its own key, until stopped. */
export class SteadyWriters implements AsyncDisposable {
  /** In acknowledgement order. */
  readonly acknowledged: Acknowledged[] = [];
  /** One message per failed write. Must stay empty. */
  readonly failures: string[] = [];

  readonly #clients: readonly RpcClient[];
  readonly #loops: Promise<unknown>;
  #isStopped = false;
  #slowestMs = 0;

  constructor(cluster: NodeCluster, clientCount: number, inFlightPerClient = 1) {
    this.#clients = Array.from({ length: clientCount }, () => cluster.client());
    this.#loops = Promise.all(
      this.#clients.flatMap((client, at) =>
        Array.from({ length: inFlightPerClient }, (_, loop) => this.#run(client, `writer-${at}-${loop}`))
      ),
    );
  }

  /** The highest latency of an acknowledged write. */
  slowestMs(): number {
    return this.#slowestMs;
  }

  /** The last acknowledged value of each key. */
  lastValues(): Map<string, string> {
    return new Map(this.acknowledged.map(({ key, value }) => [key, value]));
  }

  /** Waits for the writes in flight. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#loops;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    for (const client of this.#clients) client.close();
  }

  async #run(client: RpcClient, key: string): Promise<void> {
    for (let count = 0; !this.#isStopped; count++) {
      const startedMs = performance.now();
      const value = `${count}`;
      try {
        const { index } = await client.put(key, value);
        this.#slowestMs = Math.max(this.#slowestMs, performance.now() - startedMs);
        this.acknowledged.push({ kind: "put", key, value, index });
      } catch (error) {
        const tookMs = Math.round(performance.now() - startedMs);
        this.failures.push(`${key} = ${value} failed after ${tookMs} ms: ${error}`);
        await sleep(RETRY_DELAY_MS);
      }
    }
  }
}
