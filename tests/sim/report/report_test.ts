/**
 * A failing run told in sentences.
 */
import { assert, assertEquals } from "@std/assert";
import { sentenceOfFault } from "../../../src/sim/faults/actions.ts";
import { columnsOf } from "../../../src/sim/report/columns.ts";
import { type Failure, type RunResult, runSeed } from "../../../src/sim/run.ts";
import { sentencesOfTrace, storyOf } from "../../../src/sim/report/report.ts";
import { groupedLines } from "../../../src/sim/report/line_groups.ts";
import type { TraceKind, TraceLine } from "../../../src/sim/report/trace.ts";
import { LENIENT_VOTERS, SMALL_QUORUM, smallFailure } from "../broken_cores.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/report.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const FAILURE: Failure = {
  invariant: "election-safety",
  detail: "node 1 and node 2 both lead term 3",
  atMs: 99_000,
};

Deno.test("storyOf() tells what a broken core did, from the start to the broken promise", () => {
  const { result: small } = smallFailure(SMALL_QUORUM);
  assert(small.failure !== undefined);
  const story = storyOf(small, small.failure);
  golden("small-quorum", story.map((line) => line.replace(/^ +(\d+\.\d+ s +)?/, "")));
});

Deno.test("storyOf() names every fault that the failure takes, in their order", () => {
  const { result: small } = smallFailure(LENIENT_VOTERS);
  assert(small.failure !== undefined && small.plan.length > 0);
  const story = storyOf(small, small.failure);
  // The same fault of several nodes at one moment is one line.
  const faults = small.plan.map(({ atMs, fault }): TraceLine => ({
    atMs,
    kind: "fault",
    text: sentenceOfFault(fault),
  }));
  const places = sentencesOfTrace(groupedLines(faults)).map((sentence) => story.indexOf(sentence));
  assert(places.every((place) => place >= 0), `${places}`);
  assertEquals(places, [...places].sort((a, b) => a - b));
});

Deno.test("storyOf() leaves out heartbeats that say nothing new, and what was lost of them", () => {
  const heartbeat = "node 1 to node 2: I still lead in term 1, after entry 4 of term 1; committed up to 4";
  const answer = "node 2 to node 1: I have your log of term 1 up to entry 4";
  const told = toldBefore(
    ["message", heartbeat],
    ["message", answer],
    ["message", `${heartbeat}; read round 2`],
    ["lost", `lost: ${heartbeat}; read round 2`],
    ["message", answer],
    ["message", heartbeat.replace("up to 4", "up to 5")],
  );
  assertEquals(told, [heartbeat, answer, heartbeat.replace("up to 4", "up to 5")]);
});

Deno.test("storyOf() tells of clients only where a promise to them is broken", () => {
  const request = ["client", 'client 1 to node 1: put "k" = "v" (write 1 of this client)'] as const;
  const other = ["client", 'client 1 to node 1: get "l"'] as const;
  assertEquals(toldBefore(request, other), []);
  const detail = 'no order of the operations on key "k" explains what the clients saw';
  assertEquals(toldOf({ invariant: "linearizability", detail, atMs: 5 }, request, other), [request[1]]);
});

Deno.test("storyOf() ends with the answer that does not fit, and not with what came after", () => {
  const detail =
    'no order of the operations on key "k" explains what the clients saw\nThis answer does not fit:\n' +
    '  client 2 got "old" (called at step 5, answered at step 6)';
  const answer = ["client", 'node 1 to client 2: the value is "old" (asked to get "k")'] as const;
  const later = ["client", 'node 1 to client 3: the value is "new" (asked to get "k")'] as const;
  assertEquals(toldOf({ invariant: "linearizability", detail, atMs: 9 }, answer, later), [answer[1]]);
});

Deno.test("storyOf() keeps the last lines and the faults when there is too much, and says how much that was", () => {
  const lines = Array.from({ length: 500 }, (_, i) => ["message", `node 1 to node 2: word ${i}`] as const);
  const fault = ["fault", "node 3 is killed"] as const;
  const told = toldBefore(fault, ...lines);
  assertEquals(told[0], fault[1]);
  assertEquals(told.slice(-4, -1), lines.slice(-3).map(([, text]) => text));
  golden("lines-omitted", told.slice(-1));
  assertEquals(told.length, 19);
});

Deno.test("storyOf() tells in the order of time, and once what a fault did to a node", () => {
  const result = resultWith([
    { atMs: 2, kind: "message", text: "node 1 to node 2: later" },
    { atMs: 1, kind: "fault", text: "node 3 is killed" },
    { atMs: 1, kind: "life", text: "node 3 is killed" },
  ]);
  const story = storyOf(result, FAILURE);
  assertEquals(story.slice(0, 2), ["   0.001 s  node 3 is killed", "   0.002 s  node 1 to node 2: later"]);
  golden("violated-invariant", story.at(-1) ?? "");
});

Deno.test("storyOf() says once what several nodes are told, or say, at the same time", () => {
  const told = toldBefore(
    ["life", "node 1 starts with no entries in term 0"],
    ["life", "node 2 starts with no entries in term 0"],
    ["message", "node 1 to node 2: vote for me in term 1"],
    ["message", "node 1 to node 3: vote for me in term 1"],
    ["message", "node 2 to node 1: you have my vote for term 1"],
    ["message", "node 3 to node 1: you have my vote for term 1"],
  );
  golden("grouped", told);
});

Deno.test("storyOf() joins no lines across what one of their nodes did between them", () => {
  const lines = [
    ["life", "node 2 is killed"],
    ["message", "node 1 to node 3: append entry 5 in term 1"],
    ["life", "node 1 is killed"],
  ] as const;
  assertEquals(toldBefore(...lines), lines.map(([, text]) => text));
});

Deno.test("storyOf() speaks of several disks in the plural, and of one line in the singular", () => {
  const starts = [1, 4].map((node) => ["life", `node ${node} starts anew; its disk is empty`] as const);
  golden("plural", toldBefore(...starts));
  const lines = Array.from({ length: 19 }, (_, i) => ["message", `node 1 to node 2: word ${i}`] as const);
  golden("one-line-omitted", String(toldBefore(...lines).at(-1)));
});

Deno.test("columnsOf() puts what a node does into its column, and its log under it", () => {
  const logs = [
    { node: 1, isUp: true, snapshotUpTo: 0, terms: [1, 1, 2], commitIndex: 2 },
    { node: 2, isUp: false, snapshotUpTo: 0, terms: [], commitIndex: 0 },
    { node: 3, isUp: true, snapshotUpTo: 4, terms: [2], commitIndex: 4 },
  ];
  const result = {
    ...resultWith([
      { atMs: 1, kind: "life", text: "node 2 is killed" },
      { atMs: 2, kind: "message", text: "node 3 to node 1: you have my vote for term 2" },
      { atMs: 2, kind: "role", text: "node 1 goes from candidate to leader in term 2: 2 of 3 votes" },
      { atMs: 3, kind: "fault", text: "all links are mended" },
    ]),
    logs,
  };
  golden("columns", columnsOf(result, undefined, 82).map((line) => line.trimEnd()).slice(0, -1));
});

Deno.test("sentencesOfTrace() gives every line with its time in seconds", () => {
  assertEquals(sentencesOfTrace([{ atMs: 1_234.5, kind: "note", text: "it rains" }]), [
    "   1.234 s  it rains",
  ]);
});

const template = runSeed({ seed: 1, override: { safetyMs: 500, nodes: 1, clients: 1 } });

function resultWith(lines: readonly TraceLine[]): RunResult {
  return { ...template, lines };
}

/** The sentences between the head and the end, without their times. */
function toldOf(failure: Failure, ...lines: readonly (readonly [TraceKind, string])[]): string[] {
  const result = resultWith(lines.map(([kind, text], i) => ({ atMs: i, kind, text })));
  const endLines = failure.detail.split("\n").length + 1;
  return storyOf(result, failure).slice(0, -endLines).map((line) => line.replace(/^ +(\d+\.\d+ s +)?/, ""));
}

function toldBefore(...lines: readonly (readonly [TraceKind, string])[]): string[] {
  return toldOf(FAILURE, ...lines);
}
