/**
 * The load of the benchmarks: a number of loops, each of which sends its next request when it has the answer to the
 * last.
 *
 * While a loop prepares its next request, the cluster waits. So the loops do almost nothing in between: the value is
 * made once, each loop overwrites the digits of one key, and latencies are counted in place.
 *
 * @module
 */
import { ClientError, type ClientOptions, RpcClient, type ServerAddress } from "../../../../client/mod.ts";
import { LatencyHistogram } from "./latencies.ts";

/**
 * How far a load catches up after a delay. So a late timer loses nothing, and a cluster that has stalled is not
 * flooded.
 */
const CATCH_UP_MS = 100;

/** "mixed" alternates between a put and a get. */
export const WORKS = ["put", "get", "mixed"] as const;
export type Work = typeof WORKS[number];

/** The greatest number of writes that one client has under way. Further writes would wait in the client. */
export const WRITES_PER_CLIENT = 1_024;
/**
 * With at least this many requests under way, a load uses several connections. A client sends all that it has in one
 * write. With 16 or 64 requests over four connections, the same requests come in four times as many pieces, which costs
 * a third of the throughput. With hundreds over one connection, client and node would wait for each other in turn.
 */
const FEW_IN_FLIGHT = 128;
const CONNECTIONS = 4;
const PRELOADS_PER_CLIENT = 64;
const TIMEOUT_MS = 10_000;
const TICK_MS = 100;
/** A prefix that no other program uses for its keys. */
const KEY_PREFIX = "bench-";
const KEY_DIGITS = 8;
/** How many different keys there can be. */
export const MAX_KEYS = 10 ** KEY_DIGITS;
const ZERO = "0".charCodeAt(0);

/** The default number of connections. */
export function connectionsFor(inflight: number): number {
  const usual = inflight < FEW_IN_FLIGHT ? 1 : CONNECTIONS;
  return Math.max(usual, leastConnectionsFor(inflight));
}

/** With fewer connections, writes would wait in the clients and not in the cluster. */
export function leastConnectionsFor(inflight: number): number {
  return Math.ceil(inflight / WRITES_PER_CLIENT);
}

/** The clients of a load. Each has one connection, or with `oneShot` a new one for each request. */
export class LoadClients implements Disposable {
  readonly all: readonly RpcClient[];

  /** @param more says who the clients are, to a cluster that wants to know */
  constructor(
    servers: readonly ServerAddress[],
    count: number,
    oneShot = false,
    more: Pick<ClientOptions, "token" | "platform" | "insecure"> = {},
  ) {
    this.all = Array.from(
      { length: count },
      () => new RpcClient({ ...more, servers, timeoutMs: TIMEOUT_MS, oneShot }),
    );
  }

  [Symbol.dispose](): void {
    for (const client of this.all) client.close();
  }
}

/** A key whose number can be changed in place. */
class Key {
  readonly bytes = new TextEncoder().encode(KEY_PREFIX + "0".repeat(KEY_DIGITS));

  set(number: number): void {
    let rest = number;
    for (let at = this.bytes.length - 1; at >= KEY_PREFIX.length; at--) {
      const next = Math.floor(rest / 10);
      this.bytes[at] = ZERO + rest - next * 10;
      rest = next;
    }
  }
}

/** The benchmark key with this number. */
export function benchKey(number: number): Uint8Array {
  const key = new Key();
  key.set(number);
  return key.bytes;
}

/** A value of this size. */
export function benchValue(sizeBytes: number): Uint8Array {
  return new Uint8Array(sizeBytes).fill("x".charCodeAt(0));
}

export interface LoadOptions {
  readonly work: Work;
  /** How many requests are always under way. */
  readonly inflight: number;
  /** How long to measure. The time to warm up comes before that. */
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly keys: number;
  readonly value: Uint8Array;
  /** The limit for the requests that all loops together begin in a second. By default there is none. */
  readonly mostPerSecond?: number;
  /** Called now and then with the number of answers since the start, including those of the warm-up. */
  readonly onTick?: (answered: number, elapsedMs: number) => void;
}

export interface LoadFigures {
  readonly work: Work;
  readonly inflight: number;
  /** The answers in each second of the measured time. */
  readonly perSecond: number;
  /** The latencies of the requests that began in the measured time. */
  readonly latencies: LatencyHistogram;
  readonly errors: number;
  /** The message of the first error. */
  readonly firstError: string | undefined;
}

/** Loads the cluster. Failed requests are counted, and the load continues. */
export async function runLoad({ all }: LoadClients, options: LoadOptions): Promise<LoadFigures> {
  const { work, inflight, seconds, warmUpSeconds, keys, value, mostPerSecond, onTick } = options;
  const latencies = new LatencyHistogram();
  const pace = mostPerSecond === undefined ? undefined : new Pace(mostPerSecond, performance.now());
  let [answered, answeredWithin, errors] = [0, 0, 0];
  let firstError: string | undefined;
  const startMs = performance.now();
  const fromMs = startMs + warmUpSeconds * 1_000;
  const endMs = fromMs + seconds * 1_000;

  async function loop(client: RpcClient, number: number): Promise<void> {
    const key = new Key();
    let isPut = work === "put" || (work === "mixed" && number % 2 === 0);
    for (let beganMs = performance.now(); beganMs < endMs;) {
      key.set(Math.floor(Math.random() * keys));
      let isAnswered = true;
      try {
        if (isPut) await client.put(key.bytes, value);
        else await client.get(key.bytes);
      } catch (error) {
        isAnswered = false;
        // Any other error is a bug of this program, so it must not be counted as a failed request.
        if (!(error instanceof ClientError)) throw error;
        if (beganMs >= fromMs) {
          errors++;
          firstError ??= error.message;
        }
      }
      const nowMs = performance.now();
      if (isAnswered) {
        answered++;
        if (nowMs >= fromMs && nowMs <= endMs) answeredWithin++;
        if (beganMs >= fromMs) latencies.add(nowMs - beganMs);
      }
      if (work === "mixed") isPut = !isPut;
      beganMs = nowMs;
      const waitMs = pace?.waitMs(nowMs) ?? 0;
      if (waitMs > 0) {
        await new Promise((resolve) => setTimeout(resolve, waitMs));
        beganMs = performance.now();
      }
    }
  }

  const ticks = onTick && setInterval(() => onTick(answered, performance.now() - startMs), TICK_MS);
  try {
    await Promise.all(Array.from({ length: inflight }, (_, number) => {
      const client = all[number % all.length];
      if (client === undefined) throw new RangeError("a load needs a client");
      return loop(client, number);
    }));
  } finally {
    clearInterval(ticks);
  }
  return { work, inflight, perSecond: answeredWithin / seconds, latencies, errors, firstError };
}

/** Writes each key once. Rejects as soon as a write fails. */
export async function preload(
  { all }: LoadClients,
  keys: number,
  value: Uint8Array,
  onTick?: (written: number) => void,
): Promise<void> {
  let [begun, written] = [0, 0];
  let isOver = false;
  const ticks = onTick && setInterval(() => onTick(written), TICK_MS);
  const loop = async (client: RpcClient) => {
    const key = new Key();
    while (begun < keys && !isOver) {
      key.set(begun++);
      await client.put(key.bytes, value);
      written++;
    }
  };
  try {
    const loops = all.flatMap((client) => Array.from({ length: PRELOADS_PER_CLIENT }, () => loop(client)));
    await Promise.all(loops);
  } finally {
    isOver = true;
    clearInterval(ticks);
  }
}

/** Makes a load begin a steady number of requests a second, as long as the cluster keeps up. */
export class Pace {
  readonly #everyMs: number;
  #nextMs: number;

  constructor(perSecond: number, nowMs: number) {
    this.#everyMs = 1_000 / perSecond;
    this.#nextMs = nowMs;
  }

  /** Takes the next turn. Returns how long to wait for it, in ms. */
  waitMs(nowMs: number): number {
    const turnMs = Math.max(this.#nextMs, nowMs - CATCH_UP_MS);
    this.#nextMs = turnMs + this.#everyMs;
    return Math.max(0, turnMs - nowMs);
  }
}
