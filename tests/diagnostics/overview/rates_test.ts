/** Tests the aggregation of per-node rates into cluster load samples. */
import { assertEquals } from "@std/assert";
import type { RateReport } from "../../../packraft/mod.ts";
import { buildLoadSamples } from "../../../src/diagnostics/overview/overview_builder.ts";

const NOW_MS = 1_700_000_000_000;

function rate(agoMs: number, fields: Partial<RateReport>): RateReport {
  const zeros = { reads: 0, writes: 0, readP50Us: 0, readP99Us: 0, writeP50Us: 0, writeP99Us: 0 };
  return { wallMs: NOW_MS - agoMs, durationMs: 5_000, ...zeros, failures: 0, slowFailures: 0, ...fields };
}

Deno.test("throughput is summed over nodes, and latency comes from the busiest node", () => {
  const samples = buildLoadSamples([
    [
      rate(5_000, { writes: 100, failures: 20 }),
      rate(0, { writes: 300, writeP50Us: 900, writeP99Us: 4_000 }),
    ],
    [rate(0, { reads: 50, writes: 1, writeP50Us: 70_000, readP50Us: 300, failures: 10, slowFailures: 5 })],
  ], NOW_MS + 3_000);
  assertEquals(samples.length, 1, "there are no samples from before the nodes started");
  assertEquals(samples.at(-1), {
    wallMs: NOW_MS,
    readsPerSecond: 5,
    writesPerSecond: 40.1,
    failuresPerSecond: 3,
    slowFailuresPerSecond: 0.5,
    writeP50Ms: 0.9,
    writeP99Ms: 4,
    readP50Ms: 0.3,
    readP99Ms: null,
  });
});

Deno.test("an idle node's long interval is spread over every sample it overlaps", () => {
  const samples = buildLoadSamples([[rate(0, { durationMs: 25_000, reads: 250 })]], NOW_MS);
  assertEquals(samples.map(({ readsPerSecond }) => readsPerSecond), [10, 10, 10]);
});
