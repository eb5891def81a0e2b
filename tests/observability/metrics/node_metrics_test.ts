/** Metrics derived from event loop iterations and replica events. */
import { assertEquals } from "@std/assert";
import type { ClientRequest, ClientResponse } from "../../../packraft/mod.ts";
import { createRejection } from "../../../src/service/requests/mod.ts";
import { createRoleReason, type RoleReason } from "../../../src/raft/role_reasons.ts";
import { quantileMs } from "../../../src/observability/metrics/histogram.ts";
import { NodeMetrics } from "../../../src/observability/metrics/mod.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/node_metrics.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const IDLE = { role: "follower", lastLogIndex: 0, commitIndex: 0 };
const WRITE = { type: "SubmitRequest" } as ClientRequest;
const SUCCESS = { type: "SubmitResponse" } as ClientResponse;
const NO_LEADER = createRejection("noLeader", "no leader");

/** Node metrics with a manual clock. */
class Fixture {
  nowMs = 0;
  readonly metrics = new NodeMetrics({
    now: () => this.nowMs,
    wallNow: () => 1_000_000 + this.nowMs,
  });

  /** Records an iteration that takes 1 ms. */
  iterate(startMs: number, role: string, lastLogIndex: number, commitIndex: number): void {
    this.nowMs = startMs + 1;
    this.metrics.onAdvance(startMs);
    this.metrics.onFlushed({ role, lastLogIndex, commitIndex });
  }

  /** Records writes that arrive together, and get these responses after `durationMs`. */
  write(durationMs: number, responses: readonly ClientResponse[]): void {
    this.metrics.onAdvance(this.nowMs);
    const requesters = responses.map(() => ({ timed: undefined }));
    for (const requester of requesters) this.metrics.onRequest(requester, WRITE);
    this.nowMs += durationMs;
    for (const [at, requester] of requesters.entries()) this.metrics.onResponse(requester, [responses[at]!]);
    this.metrics.onFlushed(IDLE);
  }
}

Deno.test("commit latency is measured from each entry's batch to the iteration that commits it", () => {
  const fixture = new Fixture();
  fixture.iterate(0, "leader", 3, 0);
  fixture.iterate(10, "leader", 4, 2);
  fixture.iterate(15, "leader", 4, 3);
  fixture.iterate(110, "leader", 4, 4);
  const { commits } = fixture.metrics;
  assertEquals([commits.sumMs, commits.buckets.reduce((sum, count) => sum + count)], [3 * 15 + 100, 4]);
  // Entries that are pending when leadership is lost are not timed.
  fixture.iterate(120, "leader", 5, 4);
  fixture.iterate(130, "follower", 5, 4);
  fixture.iterate(140, "leader", 5, 5);
  assertEquals(commits.sumMs, 145);
});

Deno.test("a leaderless gap runs from the last leader contact to the next leader; startup is not a gap", () => {
  const fixture = new Fixture();
  fixture.metrics.onEvent({ kind: "leader", term: 1, leader: 2 });
  fixture.metrics.onAdvance(500);
  fixture.metrics.onMessage({ type: "AppendEntriesRequest" });
  fixture.nowMs = 1_700;
  fixture.metrics.onEvent({ kind: "leader", term: 2, leader: 3 });
  assertEquals(fixture.metrics.recent.gaps, [{ endMs: 1_001_700, durationMs: 1_200, leader: 3, term: 2 }]);
  assertEquals(fixture.metrics.leaderChanges, 2);
});

Deno.test("an election is counted once, with a reason label that has no node id", () => {
  const { metrics } = new Fixture();
  const changeRole = (
    from: "follower" | "preCandidate",
    to: "preCandidate" | "candidate",
    reason: RoleReason,
  ) => metrics.onEvent({ kind: "role", from, to, term: 3, reason });
  changeRole("follower", "preCandidate", createRoleReason("electionTimeout"));
  changeRole("preCandidate", "candidate", createRoleReason("preVoteWon", 2, 3));
  changeRole("follower", "candidate", createRoleReason("transfer", 12));
  golden("election-reasons", [...metrics.elections].map((entry) => entry.join(": ")));
});

Deno.test("keeps the last ten minutes in five-second intervals", () => {
  const fixture = new Fixture();
  for (let second = 0; second <= 700; second++) {
    fixture.metrics.latencies.write.add(3, 10);
    fixture.iterate(second * 1_000, "follower", 0, 0);
  }
  const { intervals } = fixture.metrics.recent;
  assertEquals(intervals.length, 120);
  const { writes, reads, writeP50Ms, readP50Ms } = intervals.at(-1) ?? {};
  assertEquals(
    { writes, reads, writeP50Ms, readP50Ms },
    {
      writes: 50,
      reads: 0,
      writeP50Ms: quantileMs(fixture.metrics.latencies.write.buckets, 0.5),
      readP50Ms: null,
    },
  );
});

Deno.test("requests that are served immediately all count, although they arrive together", () => {
  const { metrics } = new Fixture();
  for (let sent = 0; sent < 3; sent++) {
    const requester = { timed: undefined };
    metrics.onRequest(requester, { type: "QueryRequest", mode: "stale", query: Uint8Array.of(1) });
    metrics.onResponse(requester, []);
  }
  metrics.onFlushed(IDLE);
  assertEquals(metrics.latencies.read.buckets.reduce((sum, count) => sum + count), 3);
});

Deno.test("each of the requests that arrive together counts by its own outcome", () => {
  const fixture = new Fixture();
  const redirect = { type: "RedirectResponse" } as ClientResponse;
  fixture.write(10, [SUCCESS, NO_LEADER, NO_LEADER, redirect]);
  fixture.write(20, [NO_LEADER, SUCCESS, SUCCESS]);
  const { latencies: { write }, failures, requestsFailed } = fixture.metrics;
  assertEquals([write.count, write.sumMs], [3, 50]);
  assertEquals([failures.count, failures.sumMs], [3, 40]);
  assertEquals([...requestsFailed], [["noLeader", 3]]);
});

Deno.test("only the puts of a batch that took effect count as writes", () => {
  const fixture = new Fixture();
  fixture.write(10, [{ type: "PutManyResponse", indexes: [7, 0, 9, 0, 0] }]);
  assertEquals(fixture.metrics.latencies.write.count, 2);
});

Deno.test("an outage shows no writes, and many quick failures do not hide a slow one", () => {
  const fixture = new Fixture();
  fixture.iterate(0, "follower", 0, 0);
  fixture.write(500, Array(1_000).fill(NO_LEADER));
  fixture.write(4_500, [NO_LEADER]);
  const { writes, writeP50Ms, failures, slowFailures } = fixture.metrics.recent.intervals.at(-1) ?? {};
  assertEquals(
    { writes, writeP50Ms, failures, slowFailures },
    { writes: 0, writeP50Ms: null, failures: 1_001, slowFailures: 1 },
  );
});
