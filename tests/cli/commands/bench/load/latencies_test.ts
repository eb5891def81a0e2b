import { assert, assertEquals } from "@std/assert";
import fc from "../../../../support/fast_check.ts";
import { LatencyHistogram, lowerMedian } from "../../../../../src/cli/commands/bench/load/mod.ts";

const latency = fc.double({ min: 0.002, max: 60_000, noNaN: true });

function createHistogram(latenciesMs: readonly number[]): LatencyHistogram {
  const histogram = new LatencyHistogram();
  for (const ms of latenciesMs) histogram.add(ms);
  return histogram;
}

Deno.test("LatencyHistogram.percentileMs() is within 0.5% of the exact percentile", async () => {
  await fc.assert(fc.property(
    fc.array(latency, { minLength: 1, maxLength: 300 }),
    fc.constantFrom(0.01, 0.5, 0.9, 0.99, 1),
    (latenciesMs, fraction) => {
      const sorted = [...latenciesMs].sort((a, b) => a - b);
      const exact = sorted[Math.max(1, Math.ceil(sorted.length * fraction)) - 1] ?? NaN;
      const measured = createHistogram(latenciesMs).percentileMs(fraction);
      assert(Math.abs(measured - exact) <= exact * 0.005, `got ${measured}, expected ${exact}`);
    },
  ));
});

Deno.test("LatencyHistogram tracks the exact count, minimum and maximum", async () => {
  await fc.assert(fc.property(fc.array(latency, { minLength: 1, maxLength: 100 }), (latenciesMs) => {
    const histogram = createHistogram(latenciesMs);
    assertEquals(
      [histogram.count, histogram.minMs, histogram.maxMs, histogram.percentileMs(1)],
      [latenciesMs.length, Math.min(...latenciesMs), Math.max(...latenciesMs), Math.max(...latenciesMs)],
    );
  }));
});

Deno.test("LatencyHistogram.countsFrom() counts each sample in exactly one range", async () => {
  await fc.assert(fc.property(
    fc.array(latency, { maxLength: 100 }),
    fc.uniqueArray(latency, { minLength: 1, maxLength: 10 }),
    (latenciesMs, bounds) => {
      const counts = createHistogram(latenciesMs).countsFrom([...bounds].sort((a, b) => a - b));
      assertEquals(counts.reduce((sum, count) => sum + count, 0), latenciesMs.length);
    },
  ));
  assertEquals(createHistogram([0.5, 1.2, 1.4, 2.5, 9]).countsFrom([1, 2, 3]), [3, 1, 1]);
});

Deno.test("LatencyHistogram accepts samples outside its bucket range", () => {
  const histogram = createHistogram([0, 1e-9, 1e12]);
  assertEquals([histogram.count, histogram.minMs, histogram.maxMs], [3, 0, 1e12]);
  assertEquals(histogram.percentileMs(1), 1e12);
  assert(histogram.percentileMs(0.5) < 0.002);
});

Deno.test("an empty LatencyHistogram reports NaN", () => {
  const histogram = new LatencyHistogram();
  assertEquals(
    [histogram.count, histogram.minMs, histogram.maxMs, histogram.percentileMs(0.5)],
    [0, NaN, NaN, NaN],
  );
});

Deno.test("lowerMedian() handles odd, even and empty inputs", () => {
  assertEquals(lowerMedian([3, 1, 2]), 2);
  assertEquals(lowerMedian([4, 1, 3, 2]), 2);
  assertEquals(lowerMedian([]), NaN);
});
