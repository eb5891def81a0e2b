/** What a node keeps of what it has seen, for a picture of the cluster (src/observability/log/activity.ts). */
import { assertEquals } from "@std/assert";
import { MAX_EVENTS, MAX_MEMBERS } from "../../../packraft/mod.ts";
import { Sightings } from "../../../src/observability/log/activity.ts";
import type { ReplicaEvent } from "../../../src/replica/mod.ts";
import { appendRequest, command, voteRequest } from "../../raft/messages.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/activity.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function elected(term: number): ReplicaEvent {
  return { kind: "role", from: "candidate", to: "leader", term, reason: "2 of 3 votes" };
}

Deno.test("messages are counted by what they are about, for each node that they go to", () => {
  let nowMs = 1_000;
  const sightings = new Sightings({ now: () => nowMs, wallNow: () => 0 });
  sightings.sent(2, appendRequest({ term: 1 }), true);
  sightings.sent(2, appendRequest({ term: 1, entries: [command(1, 1)] }), false);
  sightings.sent(3, voteRequest(2), false);
  nowMs = 1_300;
  sightings.received(2, appendRequest({ term: 1 }));
  nowMs = 1_500;
  const nothing = { heartbeats: 0, entries: 0, elections: 0, snapshots: 0, others: 0 };
  const { traffic, ...rest } = sightings.report();
  assertEquals(traffic, [
    { id: 2, ...nothing, heartbeats: 1, entries: 1, silentMs: 200 },
    { id: 3, ...nothing, elections: 1, silentMs: 500 },
  ]);
  assertEquals(rest, { paces: [], events: [] });
});

Deno.test("who comes to lead says for how long nobody did", () => {
  let nowMs = 0;
  const sightings = new Sightings({ now: () => nowMs, wallNow: () => 1_700_000_000_000 + nowMs });
  sightings.happened(elected(1)); // the first leader follows nobody
  sightings.received(2, appendRequest({ term: 2 }));
  nowMs = 231;
  sightings.received(3, voteRequest(3)); // it is no leader that says so
  sightings.happened(elected(3));
  assertEquals(sightings.report().events.map(({ leaderlessMs }) => leaderlessMs), [0, 231]);
});

Deno.test("the newest events are kept, and none that comes with every write", () => {
  const sightings = new Sightings({ now: () => 0, wallNow: () => 5 });
  for (let term = 1; term <= MAX_EVENTS + 3; term++) {
    sightings.happened(elected(term));
    sightings.happened({ kind: "committed", upTo: term });
  }
  const { events } = sightings.report();
  assertEquals(events.length, MAX_EVENTS);
  golden("elected", String(events[0]?.text));
});

Deno.test("a long sentence is cut between two characters, so that it can be sent", () => {
  const sightings = new Sightings({ now: () => 0, wallNow: () => 5 });
  sightings.happened({ kind: "writeObstacle", obstacle: "noSpace", detail: "č".repeat(500) });
  const [event] = sightings.report().events;
  assertEquals(event?.text.endsWith("čč"), true);
  assertEquals(new TextEncoder().encode(event?.text).length <= 256, true);
});

Deno.test("whoever claims to be a node takes the place of the one that was heard of first", () => {
  const sightings = new Sightings({ now: () => 0, wallNow: () => 5 });
  for (let node = 1; node <= MAX_MEMBERS + 4; node++) sightings.received(node, appendRequest({ term: 1 }));
  const { traffic } = sightings.report();
  assertEquals([traffic.length, traffic[0]?.id], [MAX_MEMBERS, 5]);
});

Deno.test("the time for which a node led itself is no time without a leader", () => {
  let nowMs = 0;
  const sightings = new Sightings({ now: () => nowMs, wallNow: () => nowMs });
  sightings.received(2, appendRequest({ term: 1 }));
  sightings.happened(elected(2));
  nowMs = 20_000;
  sightings.happened({
    kind: "role",
    from: "leader",
    to: "follower",
    term: 2,
    reason: "it hears no majority",
  });
  nowMs = 21_800;
  sightings.happened(elected(3));
  assertEquals(sightings.report().events.at(-1)?.leaderlessMs, 1_800);
});
