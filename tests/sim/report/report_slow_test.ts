/** The human-readable report of a failing run. */
import { assert, assertEquals } from "@std/assert";
import { formatFault } from "../../../sim/faults/actions.ts";
import { type Failure, type RunResult, runSeed } from "../../../sim/run.ts";
import { formatReport, formatTrace } from "../../../sim/report/report.ts";
import { groupLines } from "../../../sim/report/line_groups.ts";
import type { TraceKind, TraceLine } from "../../../sim/report/trace.ts";
import { LENIENT_VOTERS, shrunkFailure, SMALL_QUORUM } from "../test_mutants.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/report_slow.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const FAILURE: Failure = {
  invariant: "election-safety",
  detail: "node 1 and node 2 both lead term 3",
  atMs: 99_000,
};

Deno.test("formatReport() describes a failing run from its start to the violation", async () => {
  const { result: small } = await shrunkFailure(SMALL_QUORUM);
  assert(small.failure !== undefined);
  const report = formatReport(small, small.failure);
  golden("small-quorum", report.map((line) => line.replace(/^ +(\d+\.\d+ s +)?/, "")));
});

Deno.test("formatReport() lists every fault of the shrunk plan, in order", async () => {
  const { result: small } = await shrunkFailure(LENIENT_VOTERS);
  assert(small.failure !== undefined && small.plan.length > 0);
  const report = formatReport(small, small.failure);
  // Simultaneous identical faults on several nodes share one line.
  const faults = small.plan.map(({ atMs, fault }): TraceLine => ({
    atMs,
    kind: "fault",
    text: formatFault(fault),
  }));
  const positions = formatTrace(groupLines(faults)).map((line) => report.indexOf(line));
  assert(positions.every((position) => position >= 0), `${positions}`);
  assertEquals(positions, [...positions].sort((a, b) => a - b));
});

Deno.test("formatReport() omits redundant heartbeats, including lost ones", () => {
  const heartbeat = "node 1 to node 2: heartbeat in term 1, after entry 4 of term 1; commit index 4";
  const response = "node 2 to node 1: append accepted in term 1: log matches up to entry 4";
  const reported = reportLines(
    ["message", heartbeat],
    ["message", response],
    ["message", `${heartbeat}; read round 2`],
    ["lost", `lost: ${heartbeat}; read round 2`],
    ["message", response],
    ["message", heartbeat.replace("index 4", "index 5")],
  );
  assertEquals(reported, [heartbeat, response, heartbeat.replace("index 4", "index 5")]);
});

Deno.test("formatReport() includes client lines only for client-visible violations", () => {
  const request = ["client", 'client 1 to node 1: put "k" = "v" (sequence 1)'] as const;
  const other = ["client", 'client 1 to node 1: get "l"'] as const;
  assertEquals(reportLines(request, other), []);
  const detail = 'the operations on key "k" are not linearizable';
  assertEquals(reportLinesFor({ invariant: "linearizability", detail, atMs: 5 }, request, other), [
    request[1],
  ]);
});

Deno.test("formatReport() stops at the inconsistent response", () => {
  const detail = 'the operations on key "k" are not linearizable\nFirst inconsistent response:\n' +
    '  client 2 got "old" (called at step 5, returned at step 6)';
  const response = ["client", 'node 1 to client 2: the value is "old" (request: get "k")'] as const;
  const later = ["client", 'node 1 to client 3: the value is "new" (request: get "k")'] as const;
  assertEquals(reportLinesFor({ invariant: "linearizability", detail, atMs: 9 }, response, later), [
    response[1],
  ]);
});

Deno.test("formatReport() shortens a long trace to the faults and last lines, and counts the omitted ones", () => {
  const lines = Array.from({ length: 500 }, (_, i) => ["message", `node 1 to node 2: word ${i}`] as const);
  const fault = ["fault", "node 3 is killed"] as const;
  const reported = reportLines(fault, ...lines);
  assertEquals(reported[0], fault[1]);
  assertEquals(reported.slice(-4, -1), lines.slice(-3).map(([, text]) => text));
  golden("lines-omitted", reported.slice(-1));
  assertEquals(reported.length, 19);
});

Deno.test("formatReport() sorts by time and does not repeat a fault as a lifecycle event", () => {
  const result = resultWith([
    { atMs: 2, kind: "message", text: "node 1 to node 2: later" },
    { atMs: 1, kind: "fault", text: "node 3 is killed" },
    { atMs: 1, kind: "lifecycle", text: "node 3 is killed" },
  ]);
  const report = formatReport(result, FAILURE);
  assertEquals(report.slice(0, 2), ["   0.001 s  node 3 is killed", "   0.002 s  node 1 to node 2: later"]);
  golden("violated-invariant", report.at(-1) ?? "");
});

Deno.test("formatReport() groups identical lines of several nodes", () => {
  const reported = reportLines(
    ["lifecycle", "node 1 starts with no entries in term 0"],
    ["lifecycle", "node 2 starts with no entries in term 0"],
    ["message", "node 1 to node 2: vote request for term 1"],
    ["message", "node 1 to node 3: vote request for term 1"],
    ["message", "node 2 to node 1: vote granted for term 1"],
    ["message", "node 3 to node 1: vote granted for term 1"],
  );
  golden("grouped", reported);
});

Deno.test("formatReport() does not group lines across an intervening action of one of their nodes", () => {
  const lines = [
    ["lifecycle", "node 2 is killed"],
    ["message", "node 1 to node 3: append entry 5 in term 1"],
    ["lifecycle", "node 1 is killed"],
  ] as const;
  assertEquals(reportLines(...lines), lines.map(([, text]) => text));
});

Deno.test("formatReport() pluralizes disks and line counts correctly", () => {
  const starts = [1, 4].map((node) =>
    ["lifecycle", `node ${node} starts with no entries in term 0; its disk is empty`] as const
  );
  golden("plural", reportLines(...starts));
  const lines = Array.from({ length: 19 }, (_, i) => ["message", `node 1 to node 2: word ${i}`] as const);
  golden("one-line-omitted", String(reportLines(...lines).at(-1)));
});

Deno.test("formatTrace() prefixes each line with its time in seconds", () => {
  assertEquals(formatTrace([{ atMs: 1_234.5, kind: "note", text: "it rains" }]), [
    "   1.234 s  it rains",
  ]);
});

const template = await runSeed({ seed: 1, override: { safetyMs: 500, nodes: 1, clients: 1 } });

function resultWith(lines: readonly TraceLine[]): RunResult {
  return { ...template, lines };
}

/** The report's trace lines, without timestamps or the closing violation. */
function reportLinesFor(failure: Failure, ...lines: readonly (readonly [TraceKind, string])[]): string[] {
  const result = resultWith(lines.map(([kind, text], i) => ({ atMs: i, kind, text })));
  const endLines = failure.detail.split("\n").length + 1;
  return formatReport(result, failure).slice(0, -endLines).map((line) =>
    line.replace(/^ +(\d+\.\d+ s +)?/, "")
  );
}

function reportLines(...lines: readonly (readonly [TraceKind, string])[]): string[] {
  return reportLinesFor(FAILURE, ...lines);
}
