import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { isMet, type Measurement, type Part } from "../../bench/suite/measurements.ts";
import {
  formatMarkdown,
  resultFileName,
  type SuiteResults,
  summarizePart,
} from "../../bench/suite/results.ts";

const PART: Part = { name: "load", description: "puts", run: () => Promise.resolve([]) };

function createResults(parts: SuiteResults["parts"]): SuiteResults {
  return {
    date: "2026-01-02T03:04:05.000Z",
    host: { system: "linux", cpu: "a processor", cores: 2, memoryMb: 8_000, deno: "2.9.6" },
    seconds: 3,
    rounds: 3,
    entries: 1_000_000,
    loadAverage: [0.1, 2],
    parts,
  };
}

Deno.test("summarizePart() compares the median of the rounds with the goal", () => {
  const rounds = [5, 1, 3].map((value): Measurement[] => [
    { name: "p50", value, unit: "ms", goal: { atMost: 4 } },
    { name: "ratio", value, unit: "×", goal: { atLeast: 4 } },
    { name: "max", value, unit: "ms" },
  ]);
  assertEquals(summarizePart(PART, rounds, undefined), {
    name: "load",
    description: "puts",
    results: [
      { name: "p50", unit: "ms", median: 3, runs: [5, 1, 3], goal: { atMost: 4 }, isMet: true },
      { name: "ratio", unit: "×", median: 3, runs: [5, 1, 3], goal: { atLeast: 4 }, isMet: false },
      { name: "max", unit: "ms", median: 3, runs: [5, 1, 3] },
    ],
  });
});

Deno.test("isMet() treats a missing measurement as a missed goal", () => {
  assertEquals([isMet(NaN, { atMost: 1 }), isMet(NaN, undefined)], [false, undefined]);
  assertEquals([isMet(1, { atMost: 1 }), isMet(1, { atLeast: 1 })], [true, true]);
});

Deno.test("formatMarkdown() lists goals first and groups workloads with the same metrics", () => {
  const measurements = ["put", "get"].flatMap((work): Measurement[] => [
    { name: `${work}: throughput`, value: 12_345.6, unit: "/s" },
    { name: `${work}: p50`, value: 1.234, unit: "ms", goal: { atMost: 2 } },
  ]);
  const alone: Measurement = { name: "alone", value: 0.0123, unit: "ms" };
  const text = formatMarkdown(createResults([summarizePart(PART, [[...measurements, alone]], undefined)]));
  assert(text.indexOf("## Goals") < text.indexOf("## load: puts"));
  assertStringIncludes(
    text,
    "| put: p50 | 1.23 ms | ≤ 2 ms | met |\n| get: p50 | 1.23 ms | ≤ 2 ms | met |\n",
  );
  assertStringIncludes(text, "|  | throughput | p50 |\n| --- | --- | --- |\n| put | 12,346 /s | 1.23 ms |\n");
  assertStringIncludes(text, "| alone | 0.012 ms |  |\n");
});

Deno.test("formatMarkdown() reports why a part was skipped", () => {
  const text = formatMarkdown(createResults([summarizePart(PART, [], "skipped: go is not installed")]));
  assertStringIncludes(text, "## load: puts\n\n_skipped: go is not installed_\n");
});

Deno.test("resultFileName() sorts chronologically", () => {
  assertEquals(resultFileName(new Date("2026-01-02T03:04:05Z")), "2026-01-02-0304.json");
});
