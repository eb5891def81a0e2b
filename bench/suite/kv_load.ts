/**
 * A load generator for the Deno KV API. Works with anything that `Deno.openKv` can open.
 *
 * @module
 */
import { LatencyHistogram } from "../../src/cli/commands/bench/load/mod.ts";

/** "atomic" is a check, a sum and a set. "list" reads 100 entries starting at a random key. */
type KvOperation = "get" | "set" | "atomic" | "list";

const LIST_LENGTH = 100;
const KEYS_PER_ATOMIC = 500;
/** Deno KV limits an atomic operation to 819,200 B. The remainder is reserved for keys. */
const VALUE_BYTES_PER_ATOMIC = 700_000;

export interface KvLoad {
  readonly operation: KvOperation;
  /** The number of concurrent calls. */
  readonly inflight: number;
  readonly seconds: number;
  readonly keys: number;
  readonly value: Uint8Array;
}

export interface KvLoadResult {
  readonly perSecond: number;
  readonly latencies: LatencyHistogram;
}

/** Writes each key once. */
export async function fillKv(kv: Deno.Kv, { keys, value }: Pick<KvLoad, "keys" | "value">): Promise<void> {
  const batchSize = Math.min(KEYS_PER_ATOMIC, Math.floor(VALUE_BYTES_PER_ATOMIC / value.length));
  for (let from = 0; from < keys; from += batchSize) {
    const atomic = kv.atomic();
    for (let key = from; key < Math.min(from + batchSize, keys); key++) {
      atomic.set(["bench", key], value);
    }
    await atomic.commit();
  }
}

/** Warms up for half of `seconds`, then measures for `seconds`. */
export async function runKvLoad(
  kv: Deno.Kv,
  { operation, inflight, seconds, keys, value }: KvLoad,
): Promise<KvLoadResult> {
  const latencies = new LatencyHistogram();
  const fromMs = performance.now() + seconds * 500;
  const endMs = fromMs + seconds * 1_000;
  const calls: Readonly<Record<KvOperation, (key: number) => Promise<unknown>>> = {
    get: (key) => kv.get(["bench", key]),
    set: (key) => kv.set(["bench", key], value),
    atomic: (key) =>
      kv.atomic().check({ key: ["bench", "none"], versionstamp: null }).sum(["bench-sum", key], 1n)
        .set(["bench", key], value).commit(),
    list: (key) =>
      Array.fromAsync(kv.list({ prefix: ["bench"], start: ["bench", key] }, { limit: LIST_LENGTH })),
  };
  const call = calls[operation];
  const loop = async () => {
    for (let startedMs = performance.now(); startedMs < endMs;) {
      await call(Math.floor(Math.random() * keys));
      const nowMs = performance.now();
      if (nowMs >= fromMs && nowMs <= endMs) latencies.add(nowMs - startedMs);
      startedMs = nowMs;
    }
  };
  await Promise.all(Array.from({ length: inflight }, loop));
  return { perSecond: latencies.count / seconds, latencies };
}
