/**
 * Write load generators for the recovery benchmark.
 *
 * @module
 */
import type { RpcClient } from "../src/client/mod.ts";
import type { TestCluster } from "../tests/chaos/cluster.ts";

const VALUE = new Uint8Array(256).fill(0x78);
/** A prime stride visits every key once, in scattered order, before repeating. */
const STRIDE = 611_953;
const CLIENTS = 4;
const IN_FLIGHT_PER_CLIENT = 256;
const TIMEOUT_MS = 60_000;

export function formatKey(number: number): string {
  return `key-${`${number}`.padStart(8, "0")}`;
}

function nthKey(count: number, keys: number, isInOrder: boolean): string {
  return formatKey(count * (isInOrder ? 1 : STRIDE) % keys);
}

export interface FillOptions {
  readonly count: number;
  readonly keys: number;
  /** Defaults to scattered order, the harder case for a tree. */
  readonly isInOrder?: boolean;
  /** Stops early after this long. */
  readonly limitMs?: number;
  readonly onProgress?: (written: number) => void;
}

/** Writes at full speed. Resolves to the number of acknowledged writes. */
export async function fill(cluster: TestCluster, options: FillOptions): Promise<number> {
  const { count, keys, isInOrder = false, limitMs = Infinity, onProgress } = options;
  const endMs = performance.now() + limitMs;
  let started = 0;
  let written = 0;
  const clients = Array.from({ length: CLIENTS }, () => cluster.client({ timeoutMs: TIMEOUT_MS }));
  const loop = async (client: RpcClient) => {
    while (started < count && performance.now() < endMs) {
      await client.put(nthKey(started++, keys, isInOrder), VALUE);
      if (++written % 100_000 === 0) onProgress?.(written);
    }
  };
  try {
    await Promise.all(
      clients.flatMap((client) => Array.from({ length: IN_FLIGHT_PER_CLIENT }, () => loop(client))),
    );
  } finally {
    for (const client of clients) client.close();
  }
  return written;
}

export interface Latencies {
  readonly count: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

/** Keeps `inFlight` puts in flight until disposed. */
export class SteadyWrites implements AsyncDisposable {
  readonly #client: RpcClient;
  readonly #keys: number;
  readonly #done: Promise<unknown>;
  #isStopped = false;
  #count = 0;
  #lapStartMs = performance.now();
  #latenciesMs: number[] = [];

  constructor(cluster: TestCluster, keys: number, inFlight: number) {
    this.#client = cluster.client({ timeoutMs: TIMEOUT_MS });
    this.#keys = keys;
    this.#done = Promise.all(Array.from({ length: inFlight }, () => this.#loop()));
    // Avoid an unhandled rejection; disposal rethrows the error.
    this.#done.catch(() => {});
  }

  /** Returns the latencies since the previous call. */
  lap(): Latencies {
    const nowMs = performance.now();
    const seconds = (nowMs - this.#lapStartMs) / 1000;
    const sorted = this.#latenciesMs.sort((a, b) => a - b);
    this.#latenciesMs = [];
    this.#lapStartMs = nowMs;
    const at = (fraction: number) => sorted[Math.max(0, Math.ceil(sorted.length * fraction) - 1)] ?? NaN;
    return {
      count: sorted.length,
      perSecond: sorted.length / seconds,
      p50Ms: at(0.5),
      p99Ms: at(0.99),
      maxMs: at(1),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    try {
      await this.#done;
    } finally {
      this.#client.close();
    }
  }

  async #loop(): Promise<void> {
    while (!this.#isStopped) {
      const startedMs = performance.now();
      await this.#client.put(nthKey(this.#count++, this.#keys, false), VALUE);
      this.#latenciesMs.push(performance.now() - startedMs);
    }
  }
}
