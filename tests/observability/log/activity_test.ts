/** The traffic counts and recent events that a node keeps for the cluster overview. */
import { assertEquals } from "@std/assert";
import { MAX_EVENTS, MAX_MEMBERS } from "../../../packraft/mod.ts";
import { ActivityTracker } from "../../../src/observability/log/activity.ts";
import type { ReplicaEvent } from "../../../src/replica/mod.ts";
import { appendRequest, command, voteRequest } from "../../support/raft/messages.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/activity.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function elected(term: number): ReplicaEvent {
  return {
    kind: "role",
    from: "candidate",
    to: "leader",
    term,
    reason: { code: "elected", text: "2 of 3 votes" },
  };
}

Deno.test("counts messages by category and peer", () => {
  let nowMs = 1_000;
  const activity = new ActivityTracker({ now: () => nowMs, wallNow: () => 0 });
  activity.sent(2, appendRequest({ term: 1 }), true);
  activity.sent(2, appendRequest({ term: 1, entries: [command(1, 1)] }), false);
  activity.sent(3, voteRequest(2), false);
  nowMs = 1_300;
  activity.received(2, appendRequest({ term: 1 }));
  nowMs = 1_500;
  const zeroCounts = { heartbeats: 0, entries: 0, elections: 0, snapshots: 0, others: 0 };
  const { traffic } = activity.report();
  assertEquals(traffic, [
    { id: 2, ...zeroCounts, heartbeats: 1, entries: 1, sinceContactMs: 200 },
    { id: 3, ...zeroCounts, elections: 1, sinceContactMs: 500 },
  ]);
});

Deno.test("a new leader reports how long the cluster was leaderless", () => {
  let nowMs = 0;
  const activity = new ActivityTracker({ now: () => nowMs, wallNow: () => 1_700_000_000_000 + nowMs });
  activity.recordEvent(elected(1)); // the first leader has no predecessor
  activity.received(2, appendRequest({ term: 2 }));
  nowMs = 231;
  activity.received(3, voteRequest(3)); // does not count as leader contact
  activity.recordEvent(elected(3));
  assertEquals(activity.report().events.map(({ leaderlessMs }) => leaderlessMs), [0, 231]);
});

Deno.test("keeps the latest events and skips per-write ones", () => {
  const activity = new ActivityTracker({ now: () => 0, wallNow: () => 5 });
  for (let term = 1; term <= MAX_EVENTS + 3; term++) {
    activity.recordEvent(elected(term));
    activity.recordEvent({ kind: "committed", upTo: term });
  }
  const { events } = activity.report();
  assertEquals(events.length, MAX_EVENTS);
  golden("elected", String(events[0]?.text));
});

Deno.test("truncates long event text at a character boundary, and marks the cut", () => {
  const activity = new ActivityTracker({ now: () => 0, wallNow: () => 5 });
  activity.recordEvent({ kind: "writeBlock", writeBlock: "noSpace", detail: "č".repeat(500) });
  const [event] = activity.report().events;
  assertEquals(event?.text.endsWith("čč..."), true);
  assertEquals(new TextEncoder().encode(event?.text).length <= 256, true);
});

Deno.test("evicts the oldest peer when the traffic table is full", () => {
  const activity = new ActivityTracker({ now: () => 0, wallNow: () => 5 });
  for (let node = 1; node <= MAX_MEMBERS + 4; node++) activity.received(node, appendRequest({ term: 1 }));
  const { traffic } = activity.report();
  assertEquals([traffic.length, traffic[0]?.id], [MAX_MEMBERS, 5]);
});

Deno.test("a node's own tenure does not count as leaderless time", () => {
  let nowMs = 0;
  const activity = new ActivityTracker({ now: () => nowMs, wallNow: () => nowMs });
  activity.received(2, appendRequest({ term: 1 }));
  activity.recordEvent(elected(2));
  nowMs = 20_000;
  activity.recordEvent({
    kind: "role",
    from: "leader",
    to: "follower",
    term: 2,
    reason: { code: "quorumLost", text: "quorum lost" },
  });
  nowMs = 21_800;
  activity.recordEvent(elected(3));
  assertEquals(activity.report().events.at(-1)?.leaderlessMs, 1_800);
});

Deno.test("records once when a peer stops responding and when it returns, but not after this node's own stall", () => {
  let nowMs = 0;
  const activity = new ActivityTracker({ now: () => nowMs, wallNow: () => nowMs });
  activity.received(2, voteRequest(2));
  activity.sent(2, appendRequest({ term: 1 }), true);
  for (nowMs = 10_000; nowMs < 20_000; nowMs += 100) activity.sent(2, appendRequest({ term: 1 }), true);
  for (const _ of [1, 2]) activity.received(2, voteRequest(2));
  assertEquals(activity.report().events.map(({ kind, peer, wallMs }) => [kind, peer, wallMs]), [
    ["peerDown", 2, 10_000],
    ["peerUp", 2, 20_000],
  ]);
});
