/**
 * Loads a database through Deno's own client of Deno KV. The loops are like those for a cluster (`load.ts`). They work
 * with whatever `Deno.openKv` opens, drafty or a file.
 *
 * @module
 */
import { LatencyHistogram } from "./latencies.ts";

/** An "atomic" is a check, a sum and a set. A "list" reads 100 pairs from a random key on. */
export const KV_WORKS = ["get", "set", "atomic", "list"] as const;
export type KvWork = typeof KV_WORKS[number];

const LIST_LENGTH = 100;
const PAIRS_IN_ATOMIC = 500;
/** Deno KV takes 819,200 B in one atomic operation. The rest is for the keys. */
const VALUE_BYTES_IN_ATOMIC = 700_000;

export interface KvLoad {
  readonly work: KvWork;
  /** How many calls are always under way. */
  readonly inflight: number;
  readonly seconds: number;
  readonly keys: number;
  readonly value: Uint8Array;
}

export interface KvFigures {
  readonly perSecond: number;
  readonly latencies: LatencyHistogram;
}

/** Writes each key once. */
export async function fillKv(kv: Deno.Kv, { keys, value }: Pick<KvLoad, "keys" | "value">): Promise<void> {
  const atOnce = Math.min(PAIRS_IN_ATOMIC, Math.floor(VALUE_BYTES_IN_ATOMIC / value.length));
  for (let from = 0; from < keys; from += atOnce) {
    const atomic = kv.atomic();
    for (let key = from; key < Math.min(from + atOnce, keys); key++) {
      atomic.set(["bench", key], value);
    }
    await atomic.commit();
  }
}

/** Warms up for half of the time, and then measures. */
export async function runKvLoad(
  kv: Deno.Kv,
  { work, inflight, seconds, keys, value }: KvLoad,
): Promise<KvFigures> {
  const latencies = new LatencyHistogram();
  const fromMs = performance.now() + seconds * 500;
  const endMs = fromMs + seconds * 1_000;
  const calls: Readonly<Record<KvWork, (key: number) => Promise<unknown>>> = {
    get: (key) => kv.get(["bench", key]),
    set: (key) => kv.set(["bench", key], value),
    atomic: (key) =>
      kv.atomic().check({ key: ["bench", "none"], versionstamp: null }).sum(["bench-sum", key], 1n)
        .set(["bench", key], value).commit(),
    list: (key) =>
      Array.fromAsync(kv.list({ prefix: ["bench"], start: ["bench", key] }, { limit: LIST_LENGTH })),
  };
  const call = calls[work];
  const loop = async () => {
    for (let beganMs = performance.now(); beganMs < endMs;) {
      await call(Math.floor(Math.random() * keys));
      const nowMs = performance.now();
      if (beganMs >= fromMs && nowMs <= endMs) latencies.add(nowMs - beganMs);
      beganMs = nowMs;
    }
  };
  await Promise.all(Array.from({ length: inflight }, loop));
  return { perSecond: latencies.count / seconds, latencies };
}
