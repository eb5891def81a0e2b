/**
 * Protocol bugs of drafty's two ancestors, the Python drafty and Chelsea Troy's Raft, that no other Raft test covers.
 * The numbers are those in the mutants' origins (`sim/mutants`).
 *
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { RaftCluster } from "./cluster.ts";
import { createLeader, ELECTION_MAX_MS, HEARTBEAT_MS, TestServer } from "../support/raft/harness.ts";
import {
  appendRequest,
  appendResponse,
  command,
  findSent,
  logOf,
  noop,
  preVoteResponse,
  termsOf,
  toEach,
  voteRequest,
  voteResponse,
} from "../support/raft/messages.ts";

const VOTERS = [1, 2, 3];

Deno.test("drafty #4: a failed reply never commits (an ancestor counted replies without reading them)", () => {
  const leader = createLeader(VOTERS, 1);
  for (const from of [2, 3, 2, 3]) {
    leader.receiveDurably(from, appendResponse({ term: 1, success: false, matchIndex: 1, conflictIndex: 1 }));
  }
  assertEquals(leader.view.commitIndex, 0);
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 1 }));
  assertEquals(leader.view.commitIndex, 1);
});

Deno.test("drafty #6: entries on disk are not assumed to be committed after a restart", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  cluster.partition([1], [2, 3]);
  cluster.commit(1, 7, "never committed");
  assertEquals(cluster.server(1).disk.entries.length, 2, "the leader's disk has it");
  cluster.restart(1);
  // The persisted commit index covers only the no-op.
  assertEquals([cluster.server(1).view.commitIndex, termsOf(cluster.server(1).settle().committed)], [1, [1]]);
  cluster.elect(2);
  cluster.heal();
  cluster.heartbeat(2);
  cluster.heartbeat(2);
  assertEquals(
    termsOf(cluster.server(1).applied),
    [1, 2],
    "term 2's no-op replaced the entry",
  );
  assertEquals(cluster.server(1).log, cluster.server(2).log);
});

Deno.test("drafty #8: a leader or candidate responds to the request that made it step down", () => {
  const request = appendRequest({ term: 9, entries: [noop(1, 9)] });
  const leader = createLeader(VOTERS, 4);
  assertEquals(findSent(leader.receiveDurably(2, request), "AppendEntriesResponse").map(({ to }) => to), [2]);

  const candidate = new TestServer(1, VOTERS, { hardState: { currentTerm: 3, votedFor: 0 } });
  candidate.waitForWake();
  candidate.receiveDurably(2, preVoteResponse(3, 4));
  const response = candidate.receiveDurably(2, voteRequest(9));
  assertEquals(response.messages, toEach([2], voteResponse(9)));
});

Deno.test("drafty #8: every role responds to a request with a stale term", () => {
  const candidate = new TestServer(1, VOTERS, { hardState: { currentTerm: 3, votedFor: 0 } });
  candidate.waitForWake();
  candidate.receiveDurably(2, preVoteResponse(3, 4));
  const follower = new TestServer(1, VOTERS, { hardState: { currentTerm: 4, votedFor: 0 } });
  for (const server of [createLeader(VOTERS, 4), candidate, follower]) {
    const role = server.view.role;
    const append = server.receiveDurably(2, appendRequest({ term: 3 }));
    assertEquals(
      findSent(append, "AppendEntriesResponse").map(({ message }) => [message.term, message.success]),
      [[4, false]],
      role,
    );
    const vote = server.receiveDurably(3, voteRequest(3));
    assertEquals(vote.messages, toEach([3], voteResponse(4, "staleTerm", 3)), role);
  }
});

Deno.test("drafty #10: a truncated entry is never reported as committed", () => {
  const cluster = new RaftCluster(3);
  const old = cluster.elect(1);
  cluster.partition([1], [2, 3]);
  old.propose(7, "lost");
  const ready = old.settle();
  assertEquals(ready.accepted, [{ token: 7, index: 2, term: 1 }]);
  cluster.elect(2);
  cluster.commit(2, 8, "kept");
  cluster.heal();
  cluster.heartbeat(2);
  cluster.heartbeat(2);
  // Index 2 committed with another term, which shows the proposer that its entry was lost.
  assertEquals(old.applied.map(({ index, term }) => [index, term]), [[1, 1], [2, 2], [3, 2]]);
  assert(old.applied.every(({ data }) => new TextDecoder().decode(data) !== "lost"));
});

Deno.test("drafty #12: nextIndex never backs up past the start of the log", () => {
  const leader = createLeader(VOTERS, 2, logOf(1, 1, 1));
  for (let times = 0; times < 10; times++) {
    for (const prevLogIndex of [3, 2, 1, 0]) {
      const ready = leader.receiveDurably(
        2,
        appendResponse({ term: 2, success: false, prevLogIndex, conflictTerm: 0, conflictIndex: 0 }),
      );
      for (const { message } of findSent(ready, "AppendEntriesRequest")) assert(message.prevLogIndex >= 0);
    }
    leader.wait(HEARTBEAT_MS);
    leader.settle();
    leader.receiveDurably(3, appendResponse({ term: 2 }));
  }
  assertEquals(leader.view.progress?.get(2)?.nextIndex, 1);
});

Deno.test("drafty #13: a follower acknowledges what it has verified, not the length of its log", () => {
  const server = new TestServer(1, VOTERS, {
    entries: logOf(1, 2, 2, 2),
    hardState: { currentTerm: 3, votedFor: 0 },
  });
  const matched = [
    appendRequest({ term: 3, prevLogIndex: 1, prevLogTerm: 1 }),
    appendRequest({ term: 3, entries: [command(1, 1)] }),
    appendRequest({ term: 3 }),
  ].map((request) =>
    findSent(server.receiveDurably(2, request), "AppendEntriesResponse").map(({ message }) =>
      message.matchIndex
    )
  );
  assertEquals(matched, [[1], [1], [0]]);
});

Deno.test("drafty #17: votes are counted per voter, not per reply", () => {
  const candidate = new TestServer(1, [1, 2, 3, 4, 5]);
  candidate.waitForWake();
  for (const from of [2, 2, 2]) candidate.receiveDurably(from, preVoteResponse(0, 1));
  assertEquals(candidate.view.role, "preCandidate");
  candidate.receiveDurably(3, preVoteResponse(0, 1));
  for (let copies = 0; copies < 4; copies++) candidate.receiveDurably(2, voteResponse(1));
  assertEquals(candidate.view.role, "candidate");
});

Deno.test("drafty #17: a new term clears the known leader and is persisted", () => {
  const server = new TestServer(1, VOTERS);
  server.receiveDurably(2, appendRequest({ term: 1 }));
  assertEquals(server.view.leader, 2);
  server.receiveDurably(3, preVoteResponse(5, 2, "staleTerm"));
  assertEquals([server.view.leader, server.disk.hardState.currentTerm], [0, 5]);
  const leader = createLeader(VOTERS, 2);
  leader.receiveDurably(3, appendResponse({ term: 5, requestTerm: 2, success: false }));
  assertEquals([leader.view.leader, leader.disk.hardState.currentTerm], [0, 5]);
});

Deno.test("drafty #17: 0 is a valid proposal token", () => {
  const leader = createLeader(VOTERS, 1);
  leader.propose(0);
  assertEquals(leader.take().accepted, [{ token: 0, index: 2, term: 1 }]);
});

Deno.test("chelseatroy #23: a non-voter does not campaign, and its votes and acknowledgements do not count", () => {
  const nonMember = new TestServer(9, VOTERS);
  nonMember.wait(10 * ELECTION_MAX_MS);
  assertEquals(nonMember.settle().messages, []);
  const leader = createLeader(VOTERS, 1);
  for (const from of [8, 9]) leader.receiveDurably(from, appendResponse({ term: 1, matchIndex: 1 }));
  assertEquals(leader.view.commitIndex, 0);
  const candidate = new TestServer(1, VOTERS);
  candidate.waitForWake();
  for (const from of [8, 9]) candidate.receiveDurably(from, preVoteResponse(0, 1));
  assertEquals(candidate.view.role, "preCandidate");
});
