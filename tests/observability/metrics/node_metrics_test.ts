/** What a node makes of its turns and events. */
import { assertEquals } from "@std/assert";
import { formatRoleReason } from "../../../src/raft/role_reasons.ts";
import { quantileMs } from "../../../src/observability/metrics/histogram.ts";
import { NodeMetrics } from "../../../src/observability/metrics/mod.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/node_metrics.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** A node whose clock stands where the test puts it. */
class Fixture {
  nowMs = 0;
  readonly counts: [string, number][] = [["PutRequest", 0], ["QueryRequest", 0], ["PingRequest", 7]];
  readonly metrics = new NodeMetrics({
    now: () => this.nowMs,
    wallNow: () => 1_000_000 + this.nowMs,
    requestCounts: () => this.counts,
  });

  /** A turn that began at `beganMs` and took a millisecond. */
  turn(beganMs: number, role: string, lastLogIndex: number, commitIndex: number): void {
    this.nowMs = beganMs + 1;
    this.metrics.turned(beganMs, this.nowMs, { role, lastLogIndex, commitIndex });
  }
}

Deno.test("entries are committed when a later turn says so, each with the time of its own batch", () => {
  const fixture = new Fixture();
  fixture.turn(0, "leader", 3, 0);
  fixture.turn(10, "leader", 4, 2);
  fixture.turn(15, "leader", 4, 3);
  fixture.turn(110, "leader", 4, 4);
  const { commits } = fixture.metrics;
  assertEquals([commits.sumMs, commits.buckets.reduce((sum, count) => sum + count)], [3 * 15 + 100, 4]);
  // What another leader commits is not this node's to time.
  fixture.turn(120, "leader", 5, 4);
  fixture.turn(130, "follower", 5, 4);
  fixture.turn(140, "leader", 5, 5);
  assertEquals(commits.sumMs, 145);
});

Deno.test("a gap lasts from the last word of a leader to the first of the next; the first leader ends none", () => {
  const fixture = new Fixture();
  fixture.metrics.tell({ kind: "leader", term: 1, leader: 2 });
  fixture.metrics.heardLeader(500);
  fixture.nowMs = 1_700;
  fixture.metrics.tell({ kind: "leader", term: 2, leader: 3 });
  assertEquals(fixture.metrics.recent.gaps, [{ endedMs: 1_001_700, lastedMs: 1_200, leader: 3, term: 2 }]);
  assertEquals(fixture.metrics.leaderChanges, 2);
});

Deno.test("an election counts once, by a reason that names no node", () => {
  const { metrics } = new Fixture();
  const goes = (from: "follower" | "preCandidate", to: "preCandidate" | "candidate", reason: string) =>
    metrics.tell({ kind: "role", from, to, term: 3, reason });
  goes("follower", "preCandidate", formatRoleReason("electionTimeout"));
  goes("preCandidate", "candidate", "2 of 3 likely");
  goes("follower", "candidate", formatRoleReason("transfer", 12));
  golden("election-reasons", [...metrics.elections].map((entry) => entry.join(": ")));
});

Deno.test("the last ten minutes are kept in intervals of five seconds", () => {
  const fixture = new Fixture();
  for (let second = 0; second <= 700; second++) {
    fixture.counts[0] = ["PutRequest", 10 * second];
    fixture.counts[1] = ["QueryRequest", second];
    fixture.metrics.answers.write.add(3);
    fixture.turn(second * 1_000, "follower", 0, 0);
  }
  const { intervals } = fixture.metrics.recent;
  assertEquals(intervals.length, 120);
  const { writes, reads, writeP50Ms, readP50Ms } = intervals.at(-1) ?? {};
  assertEquals({ writes, reads, writeP50Ms, readP50Ms }, {
    writes: 50,
    reads: 5,
    writeP50Ms: quantileMs(fixture.metrics.answers.write.buckets, 0.5),
    readP50Ms: null,
  });
});
