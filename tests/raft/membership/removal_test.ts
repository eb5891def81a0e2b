/** Removal of the leader, a follower or an offline member. */
import { assert, assertEquals } from "@std/assert";
import type { Entry } from "../../../packraft/mod.ts";
import { createRoleReason } from "../../../src/raft/role_reasons.ts";
import { RaftCluster } from "../cluster.ts";
import {
  acknowledge,
  createSettledLeader,
  ELECTION_MAX_MS,
  ELECTION_MIN_MS,
  HEARTBEAT_MS,
  initialConfiguration,
  TestServer,
} from "../../support/raft/harness.ts";
import { configurationEntry, deregister, formatMemberIds, register } from "../members.ts";
import {
  appendRequest,
  appendResponse,
  command,
  findEvents,
  findSent,
  logOf,
  noop,
  preVoteRequest,
  preVoteResponse,
  voteRequest,
  voteResponse,
} from "../../support/raft/messages.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/removal.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const GRACE_PERIOD_MS = 10 * ELECTION_MAX_MS;

/** A three-node leader in term 2 that has proposed removing `id` in entry 2. */
function leaderRemoving(id: number): TestServer {
  const leader = createSettledLeader(VOTERS, 2);
  leader.changeMembers(1, deregister(id));
  leader.settle();
  return leader;
}

/** A PreVote rejection stating that the candidate was removed as of `configurationIndex`. */
function removedAt(configurationIndex: number) {
  return { ...preVoteResponse(0, 1, "removed"), configurationIndex };
}

// ------------------------------------------------------------------------------- removing the leader

Deno.test("thesis §4.2.2 a leader removing itself leads until the commit, without counting itself", () => {
  const leader = leaderRemoving(1);
  assertEquals([formatMemberIds(leader.view.configuration), leader.view.role], ["2 3", "leader"]);
  acknowledge(leader, 2);
  assertEquals(
    [leader.view.commitIndex, leader.view.role],
    [1, "leader"],
    "1 of 2: the leader's copy does not count",
  );
  acknowledge(leader, 3);
  assertEquals([leader.view.commitIndex, leader.view.role], [2, "follower"]);
});

Deno.test("a leader removing itself does not count itself for reads", () => {
  const leader = leaderRemoving(1);
  leader.read(70);
  leader.settle();
  acknowledge(leader, 2, 1);
  assertEquals(leader.reads, []);
  acknowledge(leader, 3, 1);
  assertEquals(leader.reads, [70]);
});

Deno.test("a leader removing itself accepts commands, but does not count itself for CheckQuorum", () => {
  const leader = leaderRemoving(1);
  leader.propose(5);
  assertEquals(leader.settle().accepted, [{ token: 5, index: 3, term: 2 }]);
  for (let passed = 0; passed <= ELECTION_MAX_MS; passed += HEARTBEAT_MS) {
    acknowledge(leader, 2, 1);
    leader.wait(HEARTBEAT_MS);
    leader.settle();
  }
  assertEquals(leader.view.role, "follower", "node 2 alone is not a quorum");
});

Deno.test("a removed leader steps down, broadcasts the commit and sends TimeoutNow to the best follower", () => {
  const leader = leaderRemoving(1);
  leader.propose(5);
  leader.settle();
  acknowledge(leader, 3, 2);
  const ready = acknowledge(leader, 2, 3);
  assertEquals(findEvents(ready, "role").map(({ to, reason }) => [to, reason]), [[
    "follower",
    createRoleReason("removed", 2),
  ]]);
  assertEquals(findEvents(ready, "removed"), [{ kind: "removed", index: 2 }]);
  assertEquals(findSent(ready, "TimeoutNowRequest"), [{
    to: 2,
    message: { type: "TimeoutNowRequest", term: 2 },
  }]);
  const commits = findSent(ready, "AppendEntriesRequest").map((
    { to, message },
  ) => [to, message.leaderCommit]);
  assertEquals(commits, [[2, 2], [3, 2]]);
  leader.wait(10 * ELECTION_MAX_MS);
  assertEquals([leader.settle().messages, leader.view.role], [[], "follower"]);
});

Deno.test("a leader that removes itself is replaced without waiting for an election timeout", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  cluster.heartbeat(1);
  cluster.change(1, deregister(1));
  const [next] = cluster.leaders;
  assert(next === 2 || next === 3);
  cluster.commit(next, 1);
  assertEquals(cluster.server(next).view.commitIndex, 4); // two no-ops, the removal, the command
  assertEquals(formatMemberIds(cluster.server(next).view.committedConfiguration), "2 3");
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals(
    [cluster.leaders, cluster.server(next).view.currentTerm],
    [[next], 2],
    "the removed node causes no election",
  );
});

Deno.test("thesis §4.2.2 a server whose removal is uncommitted may have to win an election", () => {
  const cluster = new RaftCluster(2);
  const leader = cluster.elect(1);
  cluster.heartbeat(1);
  leader.changeMembers(1, deregister(1));
  leader.settle(); // drop its messages
  cluster.restart(1);
  cluster.wait(10 * ELECTION_MAX_MS);
  assertEquals(cluster.leaders.length, 1, "node 2 needs the vote of node 1, whose log is longer");
});

// ------------------------------------------------------------------------------- removing a follower

Deno.test("a removed follower receives its removal entry and reports it after a grace period", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  cluster.heartbeat(1);
  const leader = cluster.server(1);
  leader.changeMembers(1, deregister(3));
  cluster.run();
  assertEquals(leader.view.commitIndex, 2);
  cluster.heartbeat(1);
  assertEquals(cluster.findEvents("removed"), [], "the next entry may register it again");
  cluster.wait(2 * ELECTION_MIN_MS);
  assertEquals(cluster.findEvents("removed"), [[3, { kind: "removed", index: 2 }]], "once");
});

Deno.test("a follower stops counting towards quorums as soon as its removal is appended", () => {
  const leader = leaderRemoving(3);
  acknowledge(leader, 3);
  assertEquals(leader.view.commitIndex, 1);
  leader.read(70);
  leader.settle();
  acknowledge(leader, 3);
  assertEquals(leader.reads, []);
  acknowledge(leader, 2);
  assertEquals([leader.view.commitIndex, leader.reads], [2, [70]]);
});

Deno.test("replication to a removed follower stops after a grace period", () => {
  const leader = leaderRemoving(3);
  const toNode3 = () => {
    leader.wait(HEARTBEAT_MS);
    const ready = leader.settle();
    acknowledge(leader, 2);
    return findSent(ready, "AppendEntriesRequest").filter(({ to }) => to === 3).length;
  };
  let replicatedMs = 0;
  while (toNode3() > 0) {
    replicatedMs += HEARTBEAT_MS;
    assert(replicatedMs <= GRACE_PERIOD_MS + 2 * HEARTBEAT_MS, "replication never stops");
  }
  assert(replicatedMs >= GRACE_PERIOD_MS - HEARTBEAT_MS, `replication stopped after only ${replicatedMs} ms`);
  assertEquals(leader.view.progress?.has(3), false);
});

Deno.test("a re-registered follower's earlier acknowledgements are ignored", () => {
  const leader = leaderRemoving(3);
  acknowledge(leader, 3);
  acknowledge(leader, 2);
  const late = appendResponse({ term: 2, matchIndex: 2, prevLogIndex: 2 });
  leader.changeMembers(2, register(3));
  leader.settle();
  leader.receiveDurably(3, late);
  assertEquals(
    [leader.view.progress?.get(3)?.matchIndex, formatMemberIds(leader.view.configuration)],
    [0, "1 2 3?"],
  );
  // Responses to later requests count.
  leader.wait(HEARTBEAT_MS);
  leader.settle();
  acknowledge(leader, 3, 2);
  assertEquals(leader.view.progress?.get(3)?.matchIndex, 2);
});

Deno.test("a re-registered follower's earlier InstallSnapshot responses are ignored", () => {
  const leader = leaderRemoving(3);
  acknowledge(leader, 2);
  leader.step({ kind: "snapshotTaken", index: 2 });
  leader.changeMembers(2, register(3));
  leader.settle();
  leader.receiveDurably(3, {
    type: "InstallSnapshotResponse",
    term: 2,
    requestTerm: 2,
    lastIncludedIndex: 2,
    nextOffset: 0,
    installed: true,
    readRound: 0,
  });
  assertEquals(leader.view.progress?.get(3)?.matchIndex, 0, "the response predates the registration");
});

Deno.test("a follower that is catching up ignores the removal of its earlier incarnation", () => {
  const entries = [
    command(1, 1),
    configurationEntry(2, 1, [1, 2, 3]),
    command(3, 1),
    configurationEntry(4, 1, [1, 2, 3], [4]),
  ];
  const learner = new TestServer(4, [1, 2, 3, 4]);
  const first = appendRequest({ term: 2, entries: entries.slice(0, 3), leaderCommit: 4 });
  assertEquals(findEvents(learner.receiveDurably(1, first), "removed"), []);
  assertEquals(formatMemberIds(learner.view.configuration), "1 2 3");
  const second = appendRequest({
    term: 2,
    prevLogIndex: 3,
    prevLogTerm: 1,
    entries: entries.slice(3),
    leaderCommit: 4,
  });
  assertEquals(findEvents(learner.receiveDurably(1, second), "removed"), []);
  assertEquals(formatMemberIds(learner.view.committedConfiguration), "1 2 3 4?");
});

Deno.test("a follower ignores an old removal even if a new leader's commit index lags", () => {
  const entries = [command(1, 1), configurationEntry(2, 1, [1, 2, 3]), command(3, 1)];
  const reregistered = new TestServer(4, [1, 2, 3, 4]);
  const request = appendRequest({ term: 2, entries, leaderCommit: 3 });
  assertEquals(
    findEvents(reregistered.receiveDurably(1, request), "removed"),
    [],
    "entry 4 may register it again",
  );

  const joining = new TestServer(4, [1, 2, 3]);
  const first = appendRequest({ term: 2, entries: logOf(1), leaderCommit: 0 });
  assertEquals(
    findEvents(joining.receiveDurably(1, first), "removed"),
    [],
    "its registration has not arrived yet",
  );
});

// ------------------------------------------------------------------------ removing an offline member

/** Node 1, a follower of node 2, which has committed node 4's removal in entry 3. */
function voterWithRemoval(...later: Entry[]): TestServer {
  const entries = [noop(1, 1), command(2, 1), configurationEntry(3, 1, VOTERS), ...later];
  const voter = new TestServer(1, [1, 2, 3, 4], { entries, hardState: { currentTerm: 1, votedFor: 2 } });
  const prevLogIndex = entries.length;
  voter.receiveDurably(2, appendRequest({ term: 1, prevLogIndex, prevLogTerm: 1, leaderCommit: 3 }));
  return voter;
}

/** The rejection reasons that `voter` returns for a PreVote from node 4. */
function preVoteFromNode4(voter: TestServer): string[] {
  return findSent(voter.receiveDurably(4, preVoteRequest(2, 2, 1)), "PreVoteResponse")
    .map(({ message }) => message.rejection);
}

Deno.test("a removed candidate is rejected with the removal's index, ahead of any other reason", () => {
  const voter = voterWithRemoval();
  const rejections = [preVoteRequest(2, 2, 1), voteRequest(2, 2, 1)].map((request) => {
    const ready = voter.receiveDurably(4, request);
    const [response] = ready.messages;
    assert(response?.message.type === "PreVoteResponse" || response?.message.type === "RequestVoteResponse");
    assertEquals(findEvents(ready, "voteRejected").map(({ to, reason }) => [to, reason]), [[4, "removed"]]);
    return [response.message.rejection, response.message.configurationIndex];
  });
  assertEquals(rejections, [["removed", 3], ["removed", 3]]);
});

Deno.test("a candidate is not rejected as removed if it is a member or its removal is uncommitted", () => {
  const entries = [noop(1, 1), configurationEntry(2, 1, VOTERS)];
  const unsure = new TestServer(1, [1, 2, 3, 4], { entries, hardState: { currentTerm: 1, votedFor: 2 } });
  const cases = [[unsure, 4], [voterWithRemoval(), 3]] as const;
  assertEquals(
    cases.map(([voter, from]) =>
      findSent(voter.receiveDurably(from, preVoteRequest(2, 1, 1)), "PreVoteResponse")
        .map(({ message }) => message.rejection)
    ),
    [["logBehind"], ["leaderAlive"]],
  );
});

Deno.test("a voter does not report a removal that is followed by a re-registration, committed or not", () => {
  assertEquals(preVoteFromNode4(voterWithRemoval()), ["removed"]);
  assertEquals(preVoteFromNode4(voterWithRemoval(configurationEntry(4, 1, VOTERS, [4]))), ["leaderAlive"]);
});

Deno.test("a leaderless voter does not report a removal, since the next leader may hold a re-registration", () => {
  const voter = voterWithRemoval();
  voter.wait(ELECTION_MIN_MS + 1);
  assertEquals(preVoteFromNode4(voter), ["logBehind"]);
  // The same applies until the new leader has committed an entry in its term.
  const heartbeat = appendRequest({ term: 2, prevLogIndex: 3, prevLogTerm: 1, leaderCommit: 3 });
  voter.receiveDurably(3, heartbeat);
  assertEquals(preVoteFromNode4(voter), ["leaderAlive"]);
  voter.receiveDurably(3, { ...heartbeat, entries: [noop(4, 2)], leaderCommit: 4 });
  assertEquals(preVoteFromNode4(voter), ["removed"]);
});

Deno.test("a member restarted with its old log does not exit while its re-registration is uncommitted", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  cluster.heartbeat(1);
  cluster.crash(3);
  cluster.change(1, deregister(3));
  cluster.heartbeat(1);
  const leader = cluster.server(1);
  leader.changeMembers(2, register(3));
  leader.settle(); // drop its messages
  cluster.crash(1);
  cluster.restart(3);
  cluster.wait(5 * ELECTION_MAX_MS); // node 2 has only the removal, and no quorum
  assertEquals([cluster.findEvents("removed"), cluster.leaders], [[], []]);
  cluster.restart(1);
  cluster.wait(5 * ELECTION_MAX_MS);
  assertEquals([cluster.findEvents("removed"), cluster.leaders], [[], [1]]);
  assertEquals(formatMemberIds(leader.view.committedConfiguration), "1 2 3");
});

Deno.test("a member does not exit between receiving its removal and its re-registration", () => {
  const reregistered = new TestServer(4, [1, 2, 3, 4]);
  const removal = appendRequest({ term: 1, entries: [configurationEntry(1, 1, VOTERS)], leaderCommit: 1 });
  const events = findEvents(reregistered.receiveDurably(1, removal), "removed");
  const entries = [configurationEntry(2, 1, VOTERS, [4])];
  const next = appendRequest({ term: 1, prevLogIndex: 1, prevLogTerm: 1, entries, leaderCommit: 1 });
  events.push(...findEvents(reregistered.receiveDurably(1, next), "removed"));
  reregistered.wait(2 * ELECTION_MAX_MS);
  assertEquals([...events, ...findEvents(reregistered.settle(), "removed")], []);
});

Deno.test("a paused member does not exit on queued heartbeats that precede its re-registration", () => {
  const reregistered = new TestServer(4, [1, 2, 3, 4]);
  const removal = appendRequest({ term: 1, entries: [configurationEntry(1, 1, VOTERS)], leaderCommit: 1 });
  const events = findEvents(reregistered.receiveDurably(1, removal), "removed");
  reregistered.wait(10 * ELECTION_MAX_MS);
  const heartbeat = appendRequest({ term: 1, prevLogIndex: 1, prevLogTerm: 1, leaderCommit: 1 });
  for (let copy = 0; copy < 3; copy++) {
    events.push(...findEvents(reregistered.receiveDurably(1, heartbeat), "removed"));
  }
  reregistered.receiveDurably(1, { ...heartbeat, entries: [configurationEntry(2, 1, VOTERS, [4])] });
  reregistered.wait(10 * ELECTION_MAX_MS);
  assertEquals([...events, ...findEvents(reregistered.settle(), "removed")], []);
});

Deno.test("a removed candidate learns of its removal from the first rejection and stops campaigning", () => {
  const removed = new TestServer(4, [1, 2, 3, 4]);
  removed.waitForWake();
  removed.settle();
  const ready = removed.receiveDurably(1, removedAt(7));
  assertEquals(findEvents(ready, "removed"), []);
  golden("removal-notice", findEvents(ready, "role").map(({ to, reason }) => `${to}: ${reason.text}`));
  removed.waitForWake();
  assertEquals(removed.settle().messages, []);
  removed.waitForWake();
  const later = removed.settle();
  assertEquals(
    findEvents(later, "removed"),
    [{ kind: "removed", index: 7 }],
    "no leader contacted it during the grace period",
  );
  assertEquals([later.messages, removed.view.currentTerm], [[], 0]);
});

Deno.test("a server that missed the commit of its removal learns of it by campaigning", () => {
  const entries = [noop(1, 1), configurationEntry(2, 1, VOTERS)];
  const removed = new TestServer(4, [1, 2, 3, 4], { entries, hardState: { currentTerm: 1, votedFor: 1 } });
  removed.waitForWake();
  assertEquals(findSent(removed.settle(), "PreVoteRequest").map(({ to }) => to), VOTERS);
  removed.receiveDurably(2, preVoteResponse(1, 2));
  assertEquals(removed.view.role, "preCandidate", "1 of 3: its own vote does not count");
  removed.receiveDurably(1, { ...preVoteResponse(1, 2, "removed"), configurationIndex: 2 });
  for (let timeouts = 0; timeouts < 2; timeouts++) removed.wait(ELECTION_MAX_MS);
  const ready = removed.settle();
  assertEquals(findEvents(ready, "removed"), [{ kind: "removed", index: 2 }]);
  assertEquals(ready.messages, [], "it stops campaigning");
});

Deno.test("a re-registered member reports its second removal too", () => {
  const server = new TestServer(4, [1, 2, 3, 4]);
  const removals = [[1, 2], [3, 4]].flatMap(([first = 0, second = 0]) => {
    const entries = [configurationEntry(first, 1, VOTERS, [4]), configurationEntry(second, 1, VOTERS)];
    const prev = { prevLogIndex: first - 1, prevLogTerm: first === 1 ? 0 : 1 };
    server.receiveDurably(1, appendRequest({ term: 1, ...prev, entries, leaderCommit: second }));
    for (let timeouts = 0; timeouts < 2; timeouts++) server.wait(server.view.electionTimeoutMs);
    return findEvents(server.settle(), "removed");
  });
  assertEquals(removals.map(({ index }) => index), [2, 4]);
});

Deno.test("a candidate ignores a removal reported by a voter whose configuration is not newer", () => {
  const joined = new TestServer(4, VOTERS, { entries: [noop(1, 1), configurationEntry(2, 1, [1, 2, 3, 4])] });
  joined.waitForWake();
  joined.settle();
  for (const index of [0, 1, 2]) {
    const ready = joined.receiveDurably(1, removedAt(index));
    assertEquals([findEvents(ready, "removed"), joined.view.role], [[], "preCandidate"]);
  }
  for (const from of [2, 3]) joined.receiveDurably(from, preVoteResponse(0, 1));
  assertEquals(joined.view.role, "candidate");
  joined.receiveDurably(1, { ...voteResponse(1, "removed"), configurationIndex: 2 });
  assertEquals(joined.view.role, "candidate");
});

Deno.test("a server removed while offline learns of it on restart and causes no election", () => {
  const cluster = new RaftCluster(4);
  cluster.elect(1);
  cluster.heartbeat(1);
  cluster.crash(4);
  cluster.change(1, deregister(4));
  cluster.wait(GRACE_PERIOD_MS + HEARTBEAT_MS);
  const before = cluster.server(1).view.currentTerm;
  cluster.restart(4);
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals(cluster.findEvents("removed"), [[4, { kind: "removed", index: 2 }]]);
  assertEquals([cluster.leaders, cluster.server(1).view.currentTerm], [[1], before]);
});

Deno.test("votes from removed and unregistered nodes do not count", () => {
  const entries = [noop(1, 1), configurationEntry(2, 1, VOTERS)];
  const candidate = new TestServer(1, [1, 2, 3, 4], { entries, hardState: { currentTerm: 1, votedFor: 2 } });
  candidate.waitForWake();
  assertEquals(candidate.settle().messages.map(({ to }) => to), [2, 3]);
  for (const from of [4, 5]) candidate.receiveDurably(from, preVoteResponse(1, 2));
  assertEquals(candidate.view.role, "preCandidate");
});

Deno.test("a cluster can shrink to a single node", () => {
  const cluster = new RaftCluster(3);
  const leader = cluster.elect(1);
  cluster.heartbeat(1);
  for (const id of [2, 3]) cluster.change(1, deregister(id));
  cluster.crash(2);
  cluster.crash(3);
  cluster.wait(2 * ELECTION_MAX_MS);
  cluster.commit(1, 1);
  assertEquals([leader.view.role, leader.view.commitIndex], ["leader", 4]);
  cluster.restart(1);
  cluster.wait(ELECTION_MAX_MS);
  assertEquals(leader.view.role, "leader");
  assertEquals(initialConfiguration([1]).members, leader.view.configuration.members);
});
