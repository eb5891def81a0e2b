/**
 * A client that goes on with its work while strangers trouble a node.
 *
 * @module
 */
import { LatencyHistogram } from "../src/cli/commands/bench/load/mod.ts";
import { sleep } from "../tests/chaos/waiting.ts";

/** Does something again and again. The returned function ends that, and says how it went. */
export function repeat(everyMs: number, work: () => Promise<unknown>): () => Promise<string> {
  const latencies = new LatencyHistogram();
  let isOver = false;
  let failures = 0;
  const running = (async () => {
    while (!isOver) {
      const begunMs = performance.now();
      await work().then(() => latencies.add(performance.now() - begunMs), () => failures++);
      await sleep(everyMs);
    }
  })();
  return async () => {
    isOver = true;
    await running;
    const [p50, p99, max] = [0.5, 0.99, 1].map((share) => latencies.percentileMs(share).toFixed(1));
    return `${latencies.count} done, ${failures} failed; p50 ${p50} ms, p99 ${p99} ms, longest ${max} ms`;
  };
}
