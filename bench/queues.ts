/**
 * Compares queue throughput and enqueue-to-handler latency with `Deno.openKv(file)`: `deno task bench:queues`.
 *
 * @module
 */
import { openKv } from "../src/client/public.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";

const MESSAGES = 3_200;
const PRODUCERS = 64;
const LATENCY_SAMPLES = 200;

async function measure(kv: Deno.Kv) {
  let onMessage = () => {};
  const listening = kv.listenQueue(() => onMessage());
  /** Resolves to the time until the last message reaches the handler. */
  const deliver = async (count: number, producers: number) => {
    const { promise, resolve } = Promise.withResolvers<number>();
    const startMs = performance.now();
    let remaining = count;
    onMessage = () => --remaining === 0 && resolve(performance.now() - startMs);
    await Promise.all(Array.from({ length: producers }, async () => {
      for (let id = 0; id < count / producers; id++) await kv.enqueue({ id, text: "x".repeat(100) });
    }));
    return await promise;
  };
  await deliver(5 * PRODUCERS, PRODUCERS); // warm-up
  const totalMs = await deliver(MESSAGES, PRODUCERS);
  const latenciesMs = new Float64Array(LATENCY_SAMPLES);
  for (const i of latenciesMs.keys()) latenciesMs[i] = await deliver(1, 1);
  latenciesMs.sort();
  kv.close();
  await listening;
  const quantile = (q: number) => Number(latenciesMs[Math.floor(q * LATENCY_SAMPLES)]?.toFixed(2));
  return {
    "messages/s": Math.round(MESSAGES / totalMs * 1_000),
    "p50 ms": quantile(0.5),
    "p99 ms": quantile(0.99),
  };
}

const results: Record<string, unknown> = {};
for (const nodeCount of [1, 3]) {
  await using cluster = await TestCluster.start({ nodeCount });
  results["Deno.openKv(file)"] ??= await measure(await Deno.openKv(`${cluster.directory}/deno.sqlite`));
  results[`drafty, ${nodeCount}-node`] = await measure(await openKv({ servers: cluster.servers }));
}
console.table(results);
