/**
 * Concurrent clients that get, put, delete and scan a few keys and record the history.
 *
 * @module
 */
import { ClientError, OutcomeUnknownError, RpcClient, type ServerAddress } from "../../../src/client/mod.ts";
import type { AcknowledgedWrites } from "../../../sim/checkers/acknowledged_writes.ts";
import type { OperationRecorder } from "../../../sim/linearizability/history.ts";
import { Random } from "../../../sim/platform/random.ts";
import type { Acknowledged } from "../../support/processes/stored_logs.ts";
import { sleep } from "../../support/waiting.ts";
import { readAll } from "../../support/client/raw_reads.ts";

export interface WorkloadOptions {
  readonly servers: readonly ServerAddress[];
  /** Must not have been used before. */
  readonly keys: readonly string[];
  readonly clientCount: number;
  readonly seed: number;
  /** Maximum think time between a client's calls, uniformly distributed. */
  readonly maxThinkTimeMs: number;
  readonly recorder: OperationRecorder;
  /** The workload appends its acknowledged writes to this array. */
  readonly acknowledged: Acknowledged[];
  readonly ackTimes: AcknowledgedWrites;
}

export interface OperationCounts {
  ok: number;
  /** Writes that may have taken effect. */
  unknown: number;
  /** Calls that definitely had no effect. */
  failed: number;
}

/** Short, so that clients issue new calls during a fault instead of waiting it out. */
const TIMEOUT_MS = 2_000;

/** Runs clients until they are stopped. */
export class Workload {
  readonly counts: OperationCounts = { ok: 0, unknown: 0, failed: 0 };
  readonly #options: WorkloadOptions;
  readonly #stop = new AbortController();
  readonly #clients: Promise<void>[];

  constructor(options: WorkloadOptions) {
    this.#options = options;
    this.#clients = Array.from({ length: options.clientCount }, (_, index) => this.#run(index + 1));
    // Avoid an unhandled rejection; stop() rethrows.
    for (const client of this.#clients) client.catch(() => {});
  }

  /** Waits for in-flight calls. Rejects if a client hit an unexpected error. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#clients);
  }

  async #run(number: number): Promise<void> {
    const { servers, seed, maxThinkTimeMs } = this.#options;
    const random = new Random(seed, `client ${number}`);
    using client = new RpcClient({ servers: random.shuffled(servers), timeoutMs: TIMEOUT_MS });
    const session = new ClientSession(client, number, this.#options, random);
    while (!this.#stop.signal.aborted) {
      this.counts[await session.callOnce()]++;
      await sleep(random.between(0, maxThinkTimeMs), this.#stop.signal);
    }
  }
}

const decoder = new TextDecoder();

/** Issues one client's calls and records them in the history. */
class ClientSession {
  readonly #client: RpcClient;
  readonly #number: number;
  readonly #options: WorkloadOptions;
  readonly #random: Random;
  #writes = 0;

  constructor(client: RpcClient, number: number, options: WorkloadOptions, random: Random) {
    this.#client = client;
    this.#number = number;
    this.#options = options;
    this.#random = random;
  }

  /** Makes one random call and returns its outcome. Throws on an unexpected error. */
  async callOnce(): Promise<keyof OperationCounts> {
    const key = this.#random.pick(this.#options.keys);
    const dice = this.#random.next();
    if (dice < 0.4) return await this.#put(key);
    if (dice < 0.5) return await this.#delete(key);
    if (dice < 0.98) return await this.#get(key);
    return await this.#scan();
  }

  #put(key: string): Promise<keyof OperationCounts> {
    const value = `${this.#number}.${++this.#writes}`;
    const { recorder } = this.#options;
    const id = recorder.invoke({ client: this.#number, kind: "put", key, input: value });
    return this.#settle([id], async () => {
      const { index } = await this.#client.put(key, value);
      recorder.complete(id, undefined);
      this.#recordWrite({ kind: "put", key, value, index });
    });
  }

  #delete(key: string): Promise<keyof OperationCounts> {
    const { recorder } = this.#options;
    const id = recorder.invoke({ client: this.#number, kind: "delete", key });
    return this.#settle([id], async () => {
      const { found, index } = await this.#client.delete(key);
      recorder.complete(id, found);
      this.#recordWrite({ kind: "delete", key, value: "", index });
    });
  }

  #recordWrite(write: Acknowledged): void {
    this.#options.ackTimes.record(write.index, performance.now());
    this.#options.acknowledged.push(write);
  }

  #get(key: string): Promise<keyof OperationCounts> {
    const { recorder } = this.#options;
    const id = recorder.invoke({ client: this.#number, kind: "get", key });
    return this.#settle([id], async () => {
      const value = await this.#client.get(key);
      recorder.complete(id, value && decoder.decode(value));
    });
  }

  /** A scan is recorded as one read per key. */
  #scan(): Promise<keyof OperationCounts> {
    const { recorder, keys } = this.#options;
    const ids = keys.map((key) => recorder.invoke({ client: this.#number, kind: "get", key }));
    return this.#settle(ids, async () => {
      const entries = await readAll(this.#client);
      const values = new Map(entries.map(({ key, value }) => [decoder.decode(key), decoder.decode(value)]));
      for (const [at, key] of keys.entries()) {
        const id = ids[at];
        if (id !== undefined) recorder.complete(id, values.get(key));
      }
    });
  }

  /** A write with an unknown outcome stays pending in the history; a call that had no effect is dropped. */
  async #settle(ids: readonly number[], call: () => Promise<void>): Promise<keyof OperationCounts> {
    try {
      await call();
      return "ok";
    } catch (error) {
      if (error instanceof OutcomeUnknownError) return "unknown";
      if (!(error instanceof ClientError) || error.code === "badRequest") throw error;
      for (const id of ids) this.#options.recorder.drop(id);
      return "failed";
    }
  }
}
