/** What clients got, out of the intervals of all nodes (src/diagnostics/overview/overview_builder.ts). */
import { assertEquals } from "@std/assert";
import type { PaceReport } from "../../../packraft/mod.ts";
import { pacesOf } from "../../../src/diagnostics/overview/overview_builder.ts";

const NOW_MS = 1_700_000_000_000;

function pace(agoMs: number, fields: Partial<PaceReport>): PaceReport {
  const nothing = { reads: 0, writes: 0, readP50Us: 0, readP99Us: 0, writeP50Us: 0, writeP99Us: 0 };
  return { wallMs: NOW_MS - agoMs, lastedMs: 5_000, ...nothing, ...fields };
}

Deno.test("the work of all nodes is added, and its latency is that of the one that did most", () => {
  const paces = pacesOf([
    [pace(5_000, { writes: 100 }), pace(0, { writes: 300, writeP50Us: 900, writeP99Us: 4_000 })],
    [pace(0, { reads: 50, writes: 1, writeP50Us: 70_000, readP50Us: 300 })],
  ], NOW_MS + 3_000);
  assertEquals(paces.length, 60);
  assertEquals(paces.at(-1), {
    wallMs: NOW_MS,
    readsPerSecond: 5,
    writesPerSecond: 40.1,
    writeP50Ms: 0.9,
    writeP99Ms: 4,
    readP50Ms: 0.3,
    readP99Ms: 0,
  });
  assertEquals(paces.at(-2)?.writesPerSecond, 0);
});

Deno.test("a long interval, as a quiet node has them, counts in each step that it touches", () => {
  const paces = pacesOf([[pace(0, { lastedMs: 20_000, reads: 200 })]], NOW_MS);
  assertEquals(paces.slice(-3).map(({ readsPerSecond }) => readsPerSecond), [0, 10, 10]);
});
