/**
 * Scenarios for the follower reads that need no round of heartbeats (`src/raft/follower_reads.ts`), and for the batches
 * that overlap on a slow network (`src/raft/pacing.ts`).
 *
 * @module
 */
import type { NodeId } from "../../src/raft/mod.ts";
import type { ScenarioContext } from "../dsl/context.ts";
import { scenario } from "../dsl/scenario.ts";
import { hasEntries, isHeartbeat } from "../scenarios/filters.ts";
import type { SingleRequest } from "../workload/single_requests.ts";
import { PRODUCTION_TIMEOUTS } from "./runs.ts";

const ROUND_TRIP_MS = 40;
/** A clock rate so slow that the node's timeouts do not expire during a scenario. */
const SLOW_CLOCK_RATE = 0.001;

/** Cuts off a minority that includes node 1, which leads. The others elect a new leader and overwrite "x". */
function deposeUnnoticed(c: ScenarioContext, minority: readonly NodeId[]): void {
  const majority = c.nodes.filter((node) => !minority.includes(node));
  for (const node of minority) c.setClockRate(node, SLOW_CLOCK_RATE);
  c.isolateFrom(minority, majority);
  c.until("the others elect a leader", () => majority.includes(c.leader));
  const write = c.startPut("x", "new", { at: c.leader });
  c.until("the new leader commits a write", () => write.isDone);
  c.expectEqual("the role of node 1", c.role(1), "leader");
}

function expectNoStaleRead(c: ScenarioContext, read: SingleRequest): void {
  c.advance(100);
  c.expect("the read is not served", !read.isDone, read.value);
}

/** Starts a request every 7 ms, and returns how many round trips the slowest took. */
function measureBusy(c: ScenarioContext, start: () => SingleRequest): number {
  const pending = new Map<SingleRequest, number>();
  let slowestMs = 0;
  for (let elapsedMs = 0; elapsedMs < 200 || pending.size > 0; elapsedMs++) {
    if (elapsedMs < 200 && elapsedMs % 7 === 0) pending.set(start(), c.nowMs);
    c.advance(1);
    for (const [request, startMs] of pending) {
      slowestMs = Math.max(slowestMs, c.nowMs - startMs);
      if (request.isDone) pending.delete(request);
    }
    if (slowestMs > 10 * ROUND_TRIP_MS) break;
  }
  return slowestMs / ROUND_TRIP_MS;
}

export const FOLLOWER_READ_SCENARIOS = [
  scenario("three-zones", {
    nodes: 3,
    description:
      "with 40 ms between the nodes, a busy cluster serves each read and write in about one round trip",
    source: "tikv/raft-rs#427",
    settings: { ...PRODUCTION_TIMEOUTS, syncMs: 0.3, maxInflightAppends: 32 },
  }, (c) => {
    c.network({ minDelayMs: 0.1, meanDelayMs: 0.01 });
    for (const node of c.nodes) c.slow.link(node, ROUND_TRIP_MS);
    c.elect(1);
    c.put("x", "old", { at: 1 });
    c.advance(1_000);
    const first = c.requests.get("x", 2, "any"); // its response tells node 2 how slow the network is
    c.until("the first read completes", () => first.isDone);
    let count = 0;
    const loads = {
      "a write": () => c.startPut(`y${++count}`, "new", { at: 1 }),
      "a read at the leader": () => c.startGet("x", { at: 1 }),
      "a read at a follower": () => c.requests.get("x", 2, "any"),
    };
    for (const [name, start] of Object.entries(loads)) {
      const roundTrips = measureBusy(c, start);
      c.expect(`${name} takes at most 1.25 round trips`, roundTrips <= 1.25, roundTrips);
    }
  }),

  scenario("two-of-five-read", {
    nodes: 5,
    description: "a deposed leader and one follower are no quorum of five, so they serve no read",
    source: "thesis §6.4",
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    c.settle();
    deposeUnnoticed(c, [1, 2]);
    expectNoStaleRead(c, c.requests.get("x", 2, "any"));
  }),

  scenario("learner-of-deposed-leader", {
    nodes: 3,
    description: "a learner's ReadIndex request does not confirm its leader, because a learner does not vote",
    source: "thesis §6.4",
    settings: { spares: 1 },
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    // A learner is not promoted until it has returned a digest.
    c.rewrite((message, from) =>
      from === 4 && message.type === "AppendEntriesResponse" ? { ...message, digestIndex: 0 } : undefined
    );
    c.members.add(4);
    c.until("node 4 follows node 1", () => c.view(4)?.leader === 1);
    c.settle();
    c.expectEqual("the voters", c.members.votersOf(1), [1, 2, 3]);
    deposeUnnoticed(c, [1, 4]);
    expectNoStaleRead(c, c.requests.get("x", 4, "any"));
  }),

  scenario("new-leader-read-index", {
    nodes: 3,
    description: "a new leader gives a follower no read index before an entry of its own term is committed",
    source: "Raft §8",
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    c.settle();
    const updates = c.drop(isHeartbeat); // heartbeats would carry the commit index
    c.put("x", "new", { at: 1 });
    c.crash(1);
    updates.stop();
    const ownEntry = c.drop((message, from) => from === 2 && hasEntries(message));
    c.elect(2);
    const read = c.requests.get("x", 3, "any");
    expectNoStaleRead(c, read);
    ownEntry.stop();
    c.until("the read completes", () => read.isDone);
    c.expectEqual("the value read", read.value, "new");
  }),

  scenario("late-read-index-request", {
    nodes: 3,
    description: "a follower's delayed ReadIndex request confirms none of the leader's own reads",
    source: "thesis §6.4",
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    c.settle();
    const request = c.hold(({ type }) => type === "ReadIndexRequest");
    c.requests.get("x", 2, "any");
    c.until("the request is on its way", () => request.count === 1);
    deposeUnnoticed(c, [1]);
    c.drop((message, _from, to) => to === 1 && message.type !== "ReadIndexRequest");
    c.heal();
    const read = c.startGet("x", { at: 1 });
    c.advance(20);
    request.release();
    expectNoStaleRead(c, read);
  }),
];
