/**
 * A closed-loop load generator: each loop sends its next request when the previous one completes.
 *
 * Time between requests leaves the cluster idle, so the loops avoid allocation: they share one value,
 * overwrite their key's digits in place, and record latencies in a histogram.
 *
 * @module
 */
import {
  type Client,
  ClientError,
  type ClientOptions,
  createClient,
  type ServerAddress,
} from "../../../../client/mod.ts";
import { LatencyHistogram } from "./latencies.ts";

/** The kinds of request that a benchmark can send. "mixed" alternates between a put and a get. */
export const LOAD_OPERATIONS = ["put", "get", "mixed"] as const;
export type LoadOperation = typeof LOAD_OPERATIONS[number];

/** The maximum number of in-flight writes per client. Additional writes queue in the client. */
export const WRITES_PER_CLIENT = 1_024;
/**
 * The concurrency at which several connections are used. A client batches pending requests into one socket
 * write, so spreading 16 or 64 requests over four connections costs a third of the throughput. With hundreds
 * on one connection, the client and the node would alternate instead of working in parallel.
 */
const MULTI_CONNECTION_THRESHOLD = 128;
const CONNECTIONS = 4;
const PRELOADS_PER_CLIENT = 64;
const TIMEOUT_MS = 10_000;
const TICK_MS = 100;
/** The prefix of all benchmark keys, which avoids collisions with application keys. */
const KEY_PREFIX = "bench-";
const KEY_DIGITS = 8;
export const MAX_KEYS = 10 ** KEY_DIGITS;
const ZERO = "0".charCodeAt(0);

export function defaultConnections(inflight: number): number {
  const preferred = inflight < MULTI_CONNECTION_THRESHOLD ? 1 : CONNECTIONS;
  return Math.max(preferred, minConnections(inflight));
}

/**
 * The fewest connections that can carry `inflight` concurrent writes. With fewer, writes would queue in the
 * clients instead of reaching the cluster.
 */
export function minConnections(inflight: number): number {
  return Math.ceil(inflight / WRITES_PER_CLIENT);
}

/**
 * The clients that generate a benchmark's load. They are ordinary clients, as applications use them. Each has
 * one connection, or opens one per request with `oneShot`.
 */
export class LoadClients implements Disposable {
  readonly all: readonly Client[];

  constructor(
    servers: readonly ServerAddress[],
    count: number,
    oneShot = false,
    credentials: Pick<ClientOptions, "token" | "platform" | "insecure"> = {},
  ) {
    this.all = Array.from(
      { length: count },
      () => createClient({ ...credentials, servers, timeoutMs: TIMEOUT_MS, oneShot }),
    );
  }

  [Symbol.dispose](): void {
    for (const client of this.all) void client.close();
  }
}

/** A benchmark key, such as `bench-00000042`, whose number can be changed in place. */
class Key {
  readonly bytes = new TextEncoder().encode(KEY_PREFIX + "0".repeat(KEY_DIGITS));

  set(number: number): void {
    let rest = number;
    for (let i = this.bytes.length - 1; i >= KEY_PREFIX.length; i--) {
      const next = Math.floor(rest / 10);
      this.bytes[i] = ZERO + rest - next * 10;
      rest = next;
    }
  }
}

export function benchKey(number: number): Uint8Array {
  const key = new Key();
  key.set(number);
  return key.bytes;
}

export function benchValue(sizeBytes: number): Uint8Array {
  return new Uint8Array(sizeBytes).fill("x".charCodeAt(0));
}

export interface LoadOptions {
  readonly operation: LoadOperation;
  /** The number of concurrent requests. */
  readonly inflight: number;
  /** Duration of the measurement, excluding the warm-up. */
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly keys: number;
  readonly value: Uint8Array;
  /** Called periodically with the number of successful requests, including the warm-up. */
  readonly onTick?: (completed: number, elapsedMs: number) => void;
}

export interface LoadResult {
  readonly operation: LoadOperation;
  readonly inflight: number;
  /** Successful requests per second during the measurement. */
  readonly perSecond: number;
  /** The latencies of the successful requests that started during the measurement, after the warm-up. */
  readonly latencies: LatencyHistogram;
  readonly errors: number;
  readonly firstError: string | undefined;
}

/**
 * Runs one workload, with a warm-up, and measures its throughput and latency. Failed requests are counted and
 * do not stop the run.
 */
export async function runLoad({ all }: LoadClients, options: LoadOptions): Promise<LoadResult> {
  const { operation, inflight, seconds, warmUpSeconds, keys, value, onTick } = options;
  const latencies = new LatencyHistogram();
  let completed = 0;
  let measured = 0;
  let errors = 0;
  let firstError: string | undefined;
  const startMs = performance.now();
  const fromMs = startMs + warmUpSeconds * 1_000;
  const endMs = fromMs + seconds * 1_000;

  async function loop(client: Client, number: number): Promise<void> {
    const key = new Key();
    let isPut = operation === "put" || (operation === "mixed" && number % 2 === 0);
    for (let startedMs = performance.now(); startedMs < endMs;) {
      key.set(Math.floor(Math.random() * keys));
      let succeeded = true;
      try {
        if (isPut) await client.put(key.bytes, value);
        else await client.get(key.bytes);
      } catch (error) {
        succeeded = false;
        // Only a ClientError counts as a failed request. Any other error is a bug.
        if (!(error instanceof ClientError)) throw error;
        if (startedMs >= fromMs) {
          errors++;
          firstError ??= error.detail;
        }
      }
      const nowMs = performance.now();
      if (succeeded) {
        completed++;
        if (nowMs >= fromMs && nowMs <= endMs) measured++;
        if (startedMs >= fromMs) latencies.add(nowMs - startedMs);
      }
      if (operation === "mixed") isPut = !isPut;
      startedMs = nowMs;
    }
  }

  const ticks = onTick && setInterval(() => onTick(completed, performance.now() - startMs), TICK_MS);
  try {
    await Promise.all(Array.from({ length: inflight }, (_, number) => {
      const client = all[number % all.length];
      if (client === undefined) throw new RangeError("at least one client is required");
      return loop(client, number);
    }));
  } finally {
    clearInterval(ticks);
  }
  return { operation, inflight, perSecond: measured / seconds, latencies, errors, firstError };
}

/** Writes each key once. Rejects as soon as a write fails. */
export async function preload(
  { all }: LoadClients,
  keys: number,
  value: Uint8Array,
  onTick?: (written: number) => void,
): Promise<void> {
  let started = 0;
  let written = 0;
  let isDone = false;
  const ticks = onTick && setInterval(() => onTick(written), TICK_MS);
  const loop = async (client: Client) => {
    const key = new Key();
    while (started < keys && !isDone) {
      key.set(started++);
      await client.put(key.bytes, value);
      written++;
    }
  };
  try {
    const loops = all.flatMap((client) => Array.from({ length: PRELOADS_PER_CLIENT }, () => loop(client)));
    await Promise.all(loops);
  } finally {
    isDone = true;
    clearInterval(ticks);
  }
}
