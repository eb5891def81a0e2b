/** Latency histograms: quantile estimates and the Prometheus text format. */
import { assertEquals } from "@std/assert";
import { bucketsSince, Histogram, quantileMs } from "../../../src/observability/metrics/histogram.ts";
import { formatMetrics } from "../../../src/observability/metrics/mod.ts";

Deno.test("a quantile estimate lies within its sample's bucket", () => {
  const histogram = new Histogram();
  assertEquals(quantileMs(histogram.buckets, 0.5), undefined);
  histogram.add(0.3, 98);
  histogram.add(7);
  histogram.add(60_000);
  assertEquals([0.98, 0.99, 1].map((quantile) => quantileMs(histogram.buckets, quantile)), [0.5, 10, 10_000]);
  const before = [...histogram.buckets];
  histogram.add(1.5, 2);
  assertEquals(quantileMs(bucketsSince(before, histogram.buckets), 0.5), 1.5);
});

Deno.test("the text format has cumulative buckets in seconds and escaped label values", () => {
  const histogram = new Histogram();
  histogram.add(0.05, 3);
  histogram.add(20_000);
  const text = formatMetrics([
    { name: "a_seconds", help: "A.", type: "histogram", samples: [{ histogram }] },
    { name: "b_total", help: "B.", type: "counter", samples: [{ labels: { why: 'a "\\\n' }, value: 2 }] },
  ]);
  const lines = text.split("\n");
  assertEquals(lines.slice(0, 3), [
    "# HELP a_seconds A.",
    "# TYPE a_seconds histogram",
    'a_seconds_bucket{le="0.0001"} 3',
  ]);
  assertEquals(lines.slice(-7), [
    'a_seconds_bucket{le="+Inf"} 4',
    "a_seconds_sum 20.00015",
    "a_seconds_count 4",
    "# HELP b_total B.",
    "# TYPE b_total counter",
    'b_total{why="a \\"\\\\\\n"} 2',
    "",
  ]);
});
