/** Detection of diverged state machines by comparing digests. */
import { assert, assertEquals, assertLessOrEqual } from "@std/assert";
import type { NodeId } from "../../../src/raft/mod.ts";
import { Digests } from "../../../src/raft/integrity/digests.ts";
import { RaftCluster } from "../cluster.ts";
import {
  createSettledLeader,
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  initialConfiguration,
  TestServer,
} from "../../support/raft/harness.ts";
import { formatMemberIds, register } from "../members.ts";
import { appendRequest, appendResponse, findEvents, findSent, logOf } from "../../support/raft/messages.ts";
import { slowTest } from "../../support/slow.ts";

function correctHash(index: number): number {
  return 1_000 + index;
}

function divergedFrom(first: number, by = 1): (index: number) => number {
  return (index) => index < first ? correctHash(index) : correctHash(index) + by * 1_000_000;
}

/**
 * A cluster led by node 1, with `count` commands committed. `wrong` overrides the hashes of diverged nodes.
 */
function clusterWith(
  size: number,
  count: number,
  wrong: Record<NodeId, (index: number) => number>,
): RaftCluster {
  const cluster = new RaftCluster(size, (id) => ({ hashAfter: wrong[id] ?? correctHash }));
  cluster.elect(1);
  for (let token = 1; token <= count; token++) cluster.commit(1, token);
  assertEquals(cluster.findEvents("diverged"), []);
  return cluster;
}

/** Divergence events as `[reporter, diverged node, first diverged index]`. */
function divergences(cluster: RaftCluster): [NodeId, NodeId, number][] {
  return cluster.findEvents("diverged").map(([by, { node, index }]) => [by, node, index]);
}

function sendHeartbeats(cluster: RaftCluster, times: number): void {
  for (let i = 0; i < times; i++) cluster.heartbeat(1);
}

Deno.test("equal states are compared on heartbeats and never reported as diverged", () => {
  const cluster = clusterWith(3, 20, {});
  sendHeartbeats(cluster, 20);
  assertEquals(divergences(cluster), []);
  const states = [...cluster.server(1).view.progress?.values() ?? []].map(({ comparison }) =>
    comparison.agreesUpTo
  );
  assertEquals(states, [21, 21]);
});

for (const first of [1, 2, 13, 63, 64, 65]) {
  Deno.test(`a follower that diverges at entry ${first} of 65 is notified of that index within a few heartbeats`, () => {
    const cluster = clusterWith(3, 64, { 3: divergedFrom(first) });
    let beats = 0;
    while (divergences(cluster).length < 2) {
      assertLessOrEqual(++beats, 12, "too many heartbeats for a binary search over 65 entries");
      sendHeartbeats(cluster, 1);
    }
    // Test servers do not exit on divergence, so further reports may follow.
    const [leaderReport, own] = divergences(cluster);
    assertEquals(
      [leaderReport, own],
      [[1, 3, first], [3, 3, first]],
      "both the leader and the follower report it",
    );
  });
}

Deno.test("divergence is detected during continuous writes", () => {
  const cluster = clusterWith(3, 10, { 2: divergedFrom(30) });
  for (let token = 100; token < 140; token++) {
    cluster.commit(1, token);
    sendHeartbeats(cluster, 1);
  }
  const [by, node, index] = divergences(cluster)[0] ?? [];
  assertEquals([by, node, index], [1, 2, 30]);
});

Deno.test("two of five nodes can diverge at different indexes", () => {
  const cluster = clusterWith(5, 30, { 2: divergedFrom(7), 5: divergedFrom(20, 2) });
  sendHeartbeats(cluster, 12);
  const own = divergences(cluster).filter(([by, node]) => by === node);
  assertEquals(own.filter(([by], at) => own.findIndex(([other]) => other === by) === at).sort(), [
    [2, 2, 7],
    [5, 5, 20],
  ]);
});

Deno.test("a leader that differs from the majority reports only itself as diverged", () => {
  const cluster = clusterWith(3, 30, { 1: divergedFrom(9) });
  let beats = 0;
  while (divergences(cluster).length === 0) {
    assertLessOrEqual(++beats, 12);
    sendHeartbeats(cluster, 1);
  }
  assertEquals([...new Set(divergences(cluster).map(String))], ["1,1,9"]);
  assertEquals(cluster.findEvents("disputed"), []);
  assertEquals(cluster.server(1).view.roleState.name, "leader", "stopping the node is the caller's job");
});

Deno.test("a leader that differs from a majority does not wait for a voter that reports no hash", () => {
  const cluster = new RaftCluster(5, (id) => ({ hashAfter: id === 5 ? undefined : divergedFrom(9, id) }));
  cluster.elect(1);
  for (let token = 1; token <= 30; token++) cluster.commit(1, token);
  sendHeartbeats(cluster, 15);
  assertEquals(cluster.findEvents("disputed")[0], [1, { kind: "disputed", by: [2, 3, 4], index: 9 }]);
});

for (const third of [divergedFrom(9, 2), divergedFrom(20)]) {
  Deno.test(`three different states are disputed, and no node is blamed (${third(9)})`, () => {
    const cluster = clusterWith(3, 30, { 1: divergedFrom(9, 3), 2: divergedFrom(9), 3: third });
    sendHeartbeats(cluster, 15);
    assertEquals(divergences(cluster), []);
    assertEquals(cluster.findEvents("disputed")[0], [1, { kind: "disputed", by: [2, 3], index: 9 }]);
  });
}

for (
  const [size, wrong] of [[2, [2]], [2, [1]], [4, [3, 4]], [4, [1, 2]]] as const
) {
  Deno.test(`an even split of ${size} nodes is disputed, and no node is blamed (diverged: ${wrong})`, () => {
    const cluster = clusterWith(size, 30, Object.fromEntries(wrong.map((id) => [id, divergedFrom(9)])));
    sendHeartbeats(cluster, 15);
    assertEquals(divergences(cluster), []);
    const disputes = cluster.findEvents("disputed");
    const others = size === 2 ? [2] : [3, 4];
    assertEquals(disputes[0], [1, { kind: "disputed", by: others, index: 9 }]);
  });
}

Deno.test("a dispute is resolved when the diverged leader restarts and rebuilds its state", () => {
  const hashes: Record<NodeId, (index: number) => number> = { 1: divergedFrom(9), 2: correctHash };
  const cluster = new RaftCluster(2, (id) => ({ hashAfter: (index) => hashes[id]?.(index) ?? 0 }));
  cluster.elect(1);
  for (let token = 1; token <= 30; token++) cluster.commit(1, token);
  sendHeartbeats(cluster, 15);
  const before = cluster.findEvents("disputed").length;
  assert(before > 0);
  hashes[1] = correctHash;
  cluster.restart(1);
  cluster.elect(1);
  sendHeartbeats(cluster, 30);
  assertEquals([cluster.findEvents("disputed").length, divergences(cluster)], [before, []]);
});

for (const moreCount of [0, 5]) {
  Deno.test(`detects a follower that diverges during log replay (${moreCount} writes while it was down)`, () => {
    const hashes: Record<NodeId, (index: number) => number> = {
      1: correctHash,
      2: correctHash,
      3: correctHash,
    };
    const cluster = new RaftCluster(3, (id) => ({ hashAfter: (index) => hashes[id]?.(index) ?? 0 }));
    cluster.elect(1);
    for (let token = 1; token <= 30; token++) cluster.commit(1, token);
    sendHeartbeats(cluster, 5);
    cluster.crash(3);
    for (let token = 100; token < 100 + moreCount; token++) cluster.commit(1, token);
    sendHeartbeats(cluster, 3);
    hashes[3] = divergedFrom(9);
    cluster.restart(3);
    sendHeartbeats(cluster, 20);
    assertEquals(divergences(cluster).slice(0, 2), [[1, 3, 9], [3, 3, 9]]);
  });
}

Deno.test("a mismatch stays undecided until the tiebreaker comes back", () => {
  const cluster = clusterWith(3, 30, { 2: divergedFrom(9) });
  cluster.crash(3);
  sendHeartbeats(cluster, 11);
  assertEquals(divergences(cluster), []);
  cluster.restart(3);
  sendHeartbeats(cluster, 12);
  assertEquals(divergences(cluster).slice(0, 2), [[1, 2, 9], [2, 2, 9]]);
});

Deno.test("the leader reports a dispute if the tiebreaker stays down", () => {
  const cluster = clusterWith(3, 30, { 2: divergedFrom(9) });
  cluster.crash(3);
  cluster.wait(9 * ELECTION_MAX_MS);
  assertEquals(cluster.findEvents("disputed"), [], "the tiebreaker may be restarting");
  cluster.wait(2 * ELECTION_MAX_MS);
  assertEquals(cluster.findEvents("disputed")[0], [1, { kind: "disputed", by: [2], index: 9 }]);
  assertEquals(divergences(cluster), []);
});

/** A leader that writes on every heartbeat. Node 2 has diverged, and node 3 is the tiebreaker. */
class Dispute {
  node2Hash = divergedFrom(9);
  isNode2Down = false;
  readonly #leader = createSettledLeader([1, 2, 3], 2, logOf(1, 1, 1, 1), { hashAfter: correctHash });

  /** Returns the first result within `forMs`: "disputed", the diverged node, or "none". */
  run(forMs: number, third: (lastLogIndex: number) => { matchIndex: number; applied: number }): string {
    const leader = this.#leader;
    for (let passedMs = 0; passedMs < forMs; passedMs += HEARTBEAT_MS) {
      leader.propose(leader.view.lastLogIndex);
      leader.wait(HEARTBEAT_MS);
      for (const { to, message } of findSent(leader.settle(), "AppendEntriesRequest")) {
        if (to === 2 && this.isNode2Down) continue;
        const last = leader.view.lastLogIndex;
        const { matchIndex, applied } = to === 3 ? third(last) : { matchIndex: last, applied: last };
        const digestIndex = message.digestIndex <= applied ? message.digestIndex : 0;
        const digest = (to === 3 ? correctHash : this.node2Hash)(digestIndex);
        const ready = leader.receiveDurably(
          to,
          appendResponse({ term: 2, matchIndex, digestIndex, digest }),
        );
        if (findEvents(ready, "disputed").length > 0) return "disputed";
        for (const { node } of findEvents(ready, "diverged")) return `node ${node}`;
      }
    }
    return "none";
  }
}

const FULL_DISK = () => ({ matchIndex: 5, applied: 5 });

Deno.test("a tiebreaker that responds but never stores the entry times out like an unreachable one", () => {
  const dispute = new Dispute();
  assertEquals(dispute.run(9 * ELECTION_MAX_MS, FULL_DISK), "none");
  assertEquals(dispute.run(3 * ELECTION_MAX_MS, FULL_DISK), "disputed");
});

Deno.test("the leader waits for a tiebreaker that has stored the entry but lags in applying it", () => {
  const dispute = new Dispute();
  assertEquals(dispute.run(15 * ELECTION_MAX_MS, (last) => ({ matchIndex: last, applied: 5 })), "none");
  assertEquals(
    dispute.run(ELECTION_MAX_MS, (last) => ({ matchIndex: last, applied: last - 20 })),
    "node 2",
  );
});

Deno.test("a tiebreaker that has the entry but never reports a hash eventually times out", () => {
  const dispute = new Dispute();
  assertEquals(
    dispute.run(62 * ELECTION_MAX_MS, (last) => ({ matchIndex: last, applied: 5 })),
    "disputed",
  );
});

Deno.test("time during which the mismatching follower is down does not count against the tiebreaker", () => {
  const dispute = new Dispute();
  const lagging = (last: number) => ({ matchIndex: last, applied: 5 });
  assertEquals(dispute.run(5 * ELECTION_MAX_MS, lagging), "none");
  dispute.isNode2Down = true;
  assertEquals(dispute.run(60 * ELECTION_MAX_MS, lagging), "none");
  dispute.isNode2Down = false;
  assertEquals(dispute.run(55 * ELECTION_MAX_MS, lagging), "none");
  assertEquals(dispute.run(7 * ELECTION_MAX_MS, lagging), "disputed");
});

Deno.test("the tiebreaker timeout restarts with each mismatch", () => {
  const dispute = new Dispute();
  assertEquals(dispute.run(8 * ELECTION_MAX_MS, FULL_DISK), "none");
  dispute.node2Hash = correctHash;
  assertEquals(dispute.run(ELECTION_MAX_MS, FULL_DISK), "none");
  dispute.node2Hash = divergedFrom(9);
  assertEquals(dispute.run(8 * ELECTION_MAX_MS, FULL_DISK), "none");
});

/**
 * Responds to hash queries from `states` until `about` is notified of divergence, for at most 12 heartbeats.
 */
function respondUntilNotified(
  leader: TestServer,
  states: Record<NodeId, (index: number) => number>,
  about: NodeId,
): { queried: number[]; notifiedIndex: number; reported: NodeId[] } {
  const queried: number[] = [];
  const reported: NodeId[] = [];
  const matchIndex = leader.view.lastLogIndex;
  for (let beats = 0; beats < 12; beats++) {
    leader.wait(HEARTBEAT_MS);
    for (
      const { to, message: { digestIndex, divergesAt } } of findSent(leader.settle(), "AppendEntriesRequest")
    ) {
      if (to === about && divergesAt > 0) return { queried, notifiedIndex: divergesAt, reported };
      if (to === about) queried.push(digestIndex);
      const digest = digestIndex > 0 ? states[to]?.(digestIndex) ?? 0 : 0;
      const response = appendResponse({
        term: 2,
        matchIndex,
        prevLogIndex: matchIndex,
        digestIndex,
        digest,
      });
      reported.push(...findEvents(leader.receiveDurably(to, response), "diverged").map(({ node }) => node));
    }
  }
  return { queried, notifiedIndex: 0, reported };
}

Deno.test("learners are checked for divergence, but their hashes do not count towards a majority", () => {
  const configuration = initialConfiguration([1, 2], [3, 4, 5]);
  const leader = createSettledLeader([1, 2], 2, logOf(1, 1, 1, 1), { configuration, hashAfter: correctHash });
  const states = { 2: correctHash, 3: divergedFrom(2), 4: divergedFrom(3), 5: divergedFrom(1) };
  const { notifiedIndex, reported } = respondUntilNotified(leader, states, 4);
  assertEquals([notifiedIndex, reported.includes(1), reported.includes(4)], [3, false, true]);
});

/** A cluster of one, and a second node that has just been registered. */
function growingCluster(hashAfter: ((index: number) => number) | undefined): RaftCluster {
  const cluster = clusterWith(1, 20, {});
  cluster.add(2, { diskState: "empty", hashAfter });
  cluster.change(1, register(2));
  return cluster;
}

Deno.test("a diverged learner is notified and not promoted, since as a voter it would stop the leader", () => {
  const cluster = growingCluster(divergedFrom(7));
  cluster.wait(5 * ELECTION_MAX_MS);
  assertEquals(divergences(cluster).slice(0, 2), [[1, 2, 7], [2, 2, 7]]);
  assertEquals(
    [cluster.findEvents("disputed"), formatMemberIds(cluster.server(1).view.configuration)],
    [[], "1 2?"],
  );
});

Deno.test("a learner is promoted only after reporting a matching digest", () => {
  const same = growingCluster(correctHash);
  const silent = growingCluster(undefined);
  const membersAfter = (waitMs: number) =>
    [same, silent].map((cluster) => {
      cluster.wait(waitMs);
      return formatMemberIds(cluster.server(1).view.configuration);
    });
  assertEquals(membersAfter(10 * HEARTBEAT_MS), ["1 2", "1 2?"]);
  assertEquals(membersAfter(50 * ELECTION_MAX_MS), ["1 2", "1 2?"]);
});

Deno.test("the search bisects, and queries only the first diverged index twice", () => {
  const log = logOf(...Array.from({ length: 99 }, () => 1));
  const leader = createSettledLeader([1, 2, 3], 2, log, { hashAfter: correctHash });
  const { queried, notifiedIndex } = respondUntilNotified(leader, { 2: divergedFrom(38), 3: correctHash }, 2);
  assertEquals(notifiedIndex, 38);
  const queries = queried.filter((index) => index > 0);
  assertEquals(queries.slice(0, 3), [100, 50, 25]);
  assertEquals(queries.filter((index, at) => queries.indexOf(index) !== at), [38]);
  assertLessOrEqual(queries.length, 8);
});

Deno.test("a diverged follower that returns with the correct state is not reported again", () => {
  const leader = createSettledLeader([1, 2, 3], 2, logOf(1, 1, 1, 1), { hashAfter: correctHash });
  assertEquals(respondUntilNotified(leader, { 2: divergedFrom(3), 3: correctHash }, 2).notifiedIndex, 3);
  const { notifiedIndex, reported } = respondUntilNotified(leader, { 2: correctHash, 3: correctHash }, 2);
  assertEquals([notifiedIndex, reported], [0, []]);
});

/** A leader with 60 entries. Node 3 mismatches at entry 60, then restarts from a snapshot that covers it. */
function afterSnapshotInSearch(node3Hash: (index: number) => number) {
  const log = logOf(...Array.from({ length: 59 }, () => 1));
  const leader = createSettledLeader([1, 2, 3], 2, log, { hashAfter: correctHash });
  const divergences: [NodeId, number][] = [];
  const respond = (from: NodeId, digestIndex: number, digest: number) => {
    const matchIndex = leader.view.lastLogIndex;
    const response = appendResponse({ term: 2, matchIndex, prevLogIndex: matchIndex, digestIndex, digest });
    for (const { node, index } of findEvents(leader.receiveDurably(from, response), "diverged")) {
      divergences.push([node, index]);
    }
  };
  respond(3, 60, divergedFrom(9)(60));
  for (let beats = 0; beats < 400 && divergences.length === 0; beats++) {
    leader.propose(100 + beats);
    leader.wait(HEARTBEAT_MS);
    for (const { to, message: { digestIndex } } of findSent(leader.settle(), "AppendEntriesRequest")) {
      if (to === 2) respond(2, digestIndex, correctHash(digestIndex));
      else respond(3, digestIndex > 60 ? digestIndex : 0, node3Hash(digestIndex));
    }
  }
  return { divergences, differsAt: leader.view.progress?.get(3)?.comparison.differsAt };
}

Deno.test("the search restarts if the follower no longer has the queried hash", () => {
  assertEquals(afterSnapshotInSearch(divergedFrom(9)).divergences, [[3, 61]]);
  assertEquals(afterSnapshotInSearch(correctHash), { divergences: [], differsAt: 0 });
});

slowTest("divergence older than all retained hashes is detected while writes evict them", () => {
  const hashes: Record<NodeId, (index: number) => number> = {
    1: correctHash,
    2: correctHash,
    3: correctHash,
  };
  const cluster = new RaftCluster(3, (id) => ({ hashAfter: (index) => hashes[id]?.(index) ?? 0 }));
  const leader = cluster.elect(1);
  let token = 0;
  const write = (length: number) => {
    const proposals = Array.from({ length }, () => ({ token: ++token, data: new Uint8Array(1) }));
    leader.step({ kind: "propose", proposals });
    cluster.run();
  };
  while (token < 70_000) write(5_000);
  sendHeartbeats(cluster, 5);
  hashes[3] = divergedFrom(9);
  cluster.restart(3);
  for (let beats = 0; beats < 40 && divergences(cluster).length === 0; beats++) {
    write(20);
    sendHeartbeats(cluster, 1);
  }
  assertEquals(divergences(cluster)[0]?.slice(0, 2), [1, 3]);
});

Deno.test("if a follower lacks old hashes, its oldest available mismatch is eventually reported", () => {
  const cluster = clusterWith(3, 40, { 3: divergedFrom(9) });
  // Node 3 restored an already diverged snapshot, so it has hashes only from entry 31.
  const known = new Digests();
  for (let index = 31; index <= 41; index++) known.record(index, divergedFrom(9)(index));
  const leader = cluster.server(1);
  const respond = (from: NodeId, hash: { digestIndex: number; digest: number }) =>
    leader.receiveDurably(from, appendResponse({ term: 1, matchIndex: 41, prevLogIndex: 41, ...hash }));
  let notifiedIndex = 0;
  for (let beats = 0; beats < 60 && notifiedIndex === 0; beats++) {
    leader.wait(HEARTBEAT_MS);
    const [toNode3] = findSent(leader.settle(), "AppendEntriesRequest").filter(({ to }) => to === 3);
    assert(toNode3 !== undefined);
    const { digestIndex, divergesAt } = toNode3.message;
    notifiedIndex = divergesAt;
    const digest = known.at(digestIndex);
    respond(2, { digestIndex: 41, digest: correctHash(41) });
    respond(3, digest === undefined ? { digestIndex: 0, digest: 0 } : { digestIndex, digest });
  }
  assertEquals(notifiedIndex, 31);
});

Deno.test("a single mismatching hash is not divergence, since the message may be corrupt", () => {
  const leader = createSettledLeader([1, 2, 3], 2, logOf(1, 1, 1, 1), { hashAfter: correctHash });
  const damaged = new Set([2, 3]);
  const once = (id: NodeId) => (index: number) => damaged.delete(id) ? 7 : correctHash(index);
  const { notifiedIndex, reported } = respondUntilNotified(leader, { 2: once(2), 3: once(3) }, 2);
  assertEquals([notifiedIndex, reported, damaged.size], [0, [], 0]);
});

Deno.test("a follower reports every divergence notice that matches its own hash", () => {
  const server = new TestServer(2, [1, 2, 3], { entries: logOf(1), hashAfter: () => 7 });
  const heartbeat = { term: 1, prevLogIndex: 1, prevLogTerm: 1, leaderCommit: 1 };
  const request = appendRequest({ ...heartbeat, divergesAt: 1, wrongDigest: 7 });
  assertEquals(findEvents(server.receiveDurably(1, request), "diverged"), [], "it has applied nothing yet");
  const ofAnotherState = appendRequest({ ...heartbeat, divergesAt: 1, wrongDigest: 8 });
  assertEquals(findEvents(server.receiveDurably(1, ofAnotherState), "diverged"), []);
  for (let i = 0; i < 2; i++) {
    assertEquals(findEvents(server.receiveDurably(1, request), "diverged"), [{
      kind: "diverged",
      node: 2,
      index: 1,
    }]);
  }
});

Deno.test("a server reports hashes only for applied entries", () => {
  const server = new TestServer(2, [1, 2, 3], { entries: logOf(1, 1, 1), hashAfter: correctHash });
  const queryHash = (digestIndex: number, leaderCommit = 2) => {
    const request = appendRequest({ term: 1, prevLogIndex: 3, prevLogTerm: 1, leaderCommit, digestIndex });
    const [response] = findSent(server.receiveDurably(1, request), "AppendEntriesResponse");
    return [response?.message.digestIndex, response?.message.digest];
  };
  queryHash(0);
  assertEquals([0, 1, 2, 3, 9].map((index) => queryHash(index)), [
    [0, 0],
    [1, correctHash(1)],
    [2, correctHash(2)],
    [0, 0],
    [0, 0],
  ]);
});

// -------------------------------------------------------------------------------------------- hashes

Deno.test("Digests retains the latest 65,536 hashes", () => {
  const hashes = new Digests();
  const count = 200_000;
  for (let index = 1; index <= count; index++) hashes.record(index, index);
  const oldest = hashes.after + 1;
  assertEquals(count - hashes.after, 65_536);
  assertEquals([0, oldest - 1, oldest, count, count + 1].map((index) => hashes.at(index)), [
    undefined,
    undefined,
    oldest,
    count,
    undefined,
  ]);
});

Deno.test("Digests loses no hash as its buffer grows", () => {
  const hashes = new Digests();
  for (let index = 1; index <= 5_000; index++) {
    hashes.record(index, index * 3);
    if (index % 97 === 0) {
      assertEquals([hashes.at(1), hashes.at(index), hashes.at(index >> 1)], [3, index * 3, (index >> 1) * 3]);
    }
  }
});

Deno.test("Digests resets at a snapshot gap and stores full 32-bit hashes", () => {
  const hashes = new Digests();
  hashes.record(1, 1);
  hashes.record(500, 2 ** 32 - 1);
  hashes.record(501, 0);
  assertEquals([1, 499, 500, 501].map((index) => hashes.at(index)), [undefined, undefined, 2 ** 32 - 1, 0]);
  assertEquals(hashes.after, 499);
});

Deno.test("the matches that a search finds at older indexes do not vouch for a diverged follower", () => {
  const cluster = clusterWith(3, 64, { 3: divergedFrom(60) });
  const getComparison = (node: NodeId) => cluster.server(1).view.progress!.get(node)!.comparison;
  sendHeartbeats(cluster, 3);
  for (let beats = 0; beats < 12; beats++) {
    assertEquals(getComparison(3).matchedClockMs, 0);
    sendHeartbeats(cluster, 1);
  }
  assertEquals(getComparison(2).matchedClockMs, cluster.server(2).view.clockMs);
});

Deno.test("only a match that covers the entries of earlier terms vouches for a follower", () => {
  const leader = createSettledLeader([1, 2, 3], 2, logOf(1, 1), { hashAfter: correctHash });
  const matchAt = (digestIndex: number) => {
    const digest = correctHash(digestIndex);
    leader.receiveDurably(2, appendResponse({ term: 2, matchIndex: 3, digestIndex, digest, clockMs: 77 }));
    return leader.view.progress!.get(2)!.comparison.matchedClockMs;
  };
  assertEquals([matchAt(1), matchAt(3)], [0, 77]);
});
