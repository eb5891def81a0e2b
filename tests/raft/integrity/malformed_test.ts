import { assert, assertEquals } from "@std/assert";
import type { PeerMessage } from "../../../src/raft/mod.ts";
import { createLeader, ELECTION_MAX_MS, HEARTBEAT_MS, TestServer } from "../../support/raft/harness.ts";
import {
  appendRequest,
  appendResponse,
  assertOnlyIgnored,
  assertReady,
  command,
  findEvents,
  logOf,
  noop,
  preVoteRequest,
  preVoteResponse,
  voteRequest,
  voteResponse,
} from "../../support/raft/messages.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/malformed.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const HUGE = Number.MAX_SAFE_INTEGER;
/** Large, but within the range checks (see `range_checks_test.ts`). */
const LARGE = 2 ** 47;

/** An idle node 1 in each role, in term 4, with log terms 1, 2, 2 (plus the no-op on the leader). */
function serversInAllRoles(): TestServer[] {
  const options = { entries: logOf(1, 2, 2), hardState: { currentTerm: 3, votedFor: 0 } };
  const follower = new TestServer(1, VOTERS, options);
  follower.receiveDurably(
    2,
    appendRequest({ term: 4, prevLogIndex: 3, prevLogTerm: 2, leaderCommit: 2 }),
  );
  const preCandidate = new TestServer(1, VOTERS, { ...options, hardState: { currentTerm: 4, votedFor: 3 } });
  preCandidate.waitForWake();
  preCandidate.settle();
  const candidate = new TestServer(1, VOTERS, options);
  candidate.waitForWake();
  candidate.receiveDurably(2, preVoteResponse(3, 4));
  const servers = [follower, preCandidate, candidate, createLeader(VOTERS, 4, logOf(1, 2, 2))];
  assertEquals(servers.map(({ view }) => view.role), ["follower", "preCandidate", "candidate", "leader"]);
  assertEquals(servers.map(({ view }) => view.currentTerm), [4, 4, 4, 4]);
  return servers;
}

function hasLeader({ view }: TestServer): boolean {
  return view.leader !== 0;
}

/** A deep copy of the server's observable state. */
function stateOf(server: TestServer) {
  const { log, progress, ...view } = server.view;
  return structuredClone({
    ...view,
    progress,
    durableIndex: log.durableIndex,
    log: server.log,
    disk: server.disk,
    wake: server.nextWakeMs(),
  });
}

function assertIgnored(server: TestServer, from: number, message: PeerMessage, name: string): void {
  const before = stateOf(server);
  const ready = server.receiveDurably(from, message);
  golden(name, assertOnlyIgnored(ready, from, message.type));
  assertEquals(stateOf(server), before);
}

const MALFORMED: { readonly message: PeerMessage; readonly name: string }[] = [
  {
    message: appendRequest({ term: 9, prevLogIndex: 3, prevLogTerm: 2, entries: [command(5, 9)] }),
    name: "gap-before-entries",
  },
  {
    message: appendRequest({
      term: 9,
      prevLogIndex: 3,
      prevLogTerm: 2,
      entries: [command(4, 9), command(4, 9)],
    }),
    name: "repeated-index",
  },
  {
    message: appendRequest({
      term: 9,
      prevLogIndex: 3,
      prevLogTerm: 2,
      entries: [command(4, 5), command(6, 5)],
    }),
    name: "gap-between-entries",
  },
  {
    message: appendRequest({
      term: 9,
      prevLogIndex: 3,
      prevLogTerm: 2,
      entries: [command(4, 5), command(5, 4)],
    }),
    name: "decreasing-term",
  },
  {
    message: appendRequest({ term: 9, prevLogIndex: 3, prevLogTerm: 2, entries: [command(4, 1)] }),
    name: "term-below-previous",
  },
  {
    message: appendRequest({ term: 9, prevLogIndex: 0, entries: [command(1, 0)] }),
    name: "entry-term-zero",
  },
  {
    message: appendRequest({ term: 9, prevLogIndex: 3, prevLogTerm: 2, entries: [command(4, 10)] }),
    name: "entry-term-too-high",
  },
  {
    message: appendRequest({ term: 9, prevLogIndex: 3, prevLogTerm: 10 }),
    name: "previous-term-too-high",
  },
  { message: appendRequest({ term: 0 }), name: "leader-term-zero" },
  { message: voteRequest(0, 9, 9), name: "candidate-term-zero" },
  { message: preVoteRequest(0, 9, 9), name: "candidate-term-zero" },
  {
    message: voteRequest(9, 3, 10),
    name: "log-term-too-high",
  },
  {
    message: preVoteRequest(9, 3, 10),
    name: "log-term-too-high",
  },
];

for (const { message, name } of MALFORMED) {
  Deno.test(`a malformed ${message.type} changes nothing in any role: ${name}`, () => {
    for (const server of serversInAllRoles()) assertIgnored(server, 2, message, name);
  });
}

/** Messages that would have an effect if a member sent them. */
const WELL_FORMED: PeerMessage[] = [
  appendRequest({ term: 9, entries: [noop(1, 9)] }),
  appendRequest({ term: 4, prevLogIndex: 3, prevLogTerm: 2, leaderCommit: 3 }),
  appendResponse({ term: 9, success: false }),
  appendResponse({ term: 4, matchIndex: 4, prevLogIndex: 3 }),
  voteRequest(9, 9, 8),
  voteResponse(9),
  voteResponse(4),
  preVoteRequest(9, 9, 8),
  preVoteResponse(4, 5),
];

const isVote = ({ type }: PeerMessage) => type === "PreVoteRequest" || type === "RequestVoteRequest";

Deno.test("messages from non-members are ignored while there is a leader", () => {
  for (const message of WELL_FORMED.filter((message) => !isVote(message))) {
    for (const from of [4, HUGE]) {
      for (const server of serversInAllRoles().filter(hasLeader)) {
        assertIgnored(server, from, message, "non-member");
      }
    }
  }
});

Deno.test("a non-member candidate is rejected with leaderAlive unless its removal is certain", () => {
  for (const message of WELL_FORMED.filter(isVote)) {
    for (const server of serversInAllRoles().filter(hasLeader)) {
      const before = stateOf(server);
      const [response] = server.receiveDurably(4, message).messages;
      assert(
        response?.message.type === "PreVoteResponse" || response?.message.type === "RequestVoteResponse",
      );
      assertEquals(
        [response.to, response.message.voteGranted, response.message.rejection],
        [4, false, "leaderAlive"],
      );
      assertEquals(stateOf(server), before);
    }
  }
});

Deno.test("a leaderless server follows and votes for unknown nodes, which may be new members", () => {
  const [, preCandidate] = serversInAllRoles();
  preCandidate?.receiveDurably(4, appendRequest({ term: 9, entries: [noop(1, 9)] }));
  assertEquals([preCandidate?.view.leader, preCandidate?.view.currentTerm], [4, 9]);
  const [, , candidate] = serversInAllRoles();
  const ready = candidate?.receiveDurably(4, voteRequest(9, 9, 8));
  assertEquals(ready?.messages, [{ to: 4, message: voteResponse(9) }]);
});

Deno.test("responses from non-members are not counted in any role", () => {
  const responses = [
    preVoteResponse(4, 5),
    voteResponse(4),
    appendResponse({ term: 4, matchIndex: 4, prevLogIndex: 3 }),
  ];
  for (const server of serversInAllRoles()) {
    const { role, commitIndex } = server.view;
    for (const response of responses) for (const from of [4, 5, 6]) server.receiveDurably(from, response);
    assertEquals([server.view.role, server.view.commitIndex], [role, commitIndex]);
  }
});

Deno.test("messages with the node's own id are ignored, so its vote cannot count before it is durable", () => {
  for (const message of WELL_FORMED) {
    for (const server of serversInAllRoles()) {
      assertIgnored(server, 1, message, "own-id");
    }
  }
  const alone = new TestServer(1, [1]);
  alone.waitForWake();
  alone.take();
  alone.receive(1, voteResponse(1));
  assertEquals(alone.view.role, "candidate", "its own vote is not durable yet");
});

Deno.test("responses to entries that were never sent are ignored", () => {
  const leader = createLeader(VOTERS, 4, logOf(1, 2, 2));
  assertIgnored(leader, 2, appendResponse({ term: 4, matchIndex: 5 }), "unsent-entries");
  assertIgnored(leader, 2, appendResponse({ term: 4, matchIndex: LARGE }), "unsent-entries");
  const rejection = { term: 4, success: false, conflictIndex: LARGE };
  assertIgnored(leader, 2, appendResponse({ ...rejection, prevLogIndex: 5 }), "unsent-entries");
  assertIgnored(leader, 2, appendResponse({ ...rejection, prevLogIndex: LARGE }), "unsent-entries");
});

Deno.test("a response with an unknown read round is ignored, since it would confirm future reads", () => {
  const leader = createLeader(VOTERS, 4);
  leader.receiveDurably(2, appendResponse({ term: 4, matchIndex: 1 }));
  assertIgnored(
    leader,
    2,
    appendResponse({ term: 4, matchIndex: 1, readRound: 1 }),
    "unknown-read-round",
  );
});

Deno.test("a bogus conflict hint only causes a retry within the leader's log", () => {
  for (const conflictTerm of [0, 1, 2, 3, LARGE]) {
    for (const conflictIndex of [0, 1, 3, LARGE]) {
      const leader = createLeader(VOTERS, 4, logOf(1, 2, 2));
      const rejection = { term: 4, success: false, prevLogIndex: 3, conflictTerm, conflictIndex };
      const ready = leader.receiveDurably(2, appendResponse(rejection));
      const [sent] = ready.messages;
      assert(sent?.message.type === "AppendEntriesRequest");
      const { prevLogIndex, prevLogTerm, entries } = sent.message;
      assert(prevLogIndex >= 0 && prevLogIndex < 3);
      assertEquals(prevLogTerm, leader.view.log.termAt(prevLogIndex));
      assertEquals(entries, leader.log.slice(prevLogIndex));
    }
  }
});

Deno.test("a request that conflicts with a committed entry is ignored", () => {
  const [follower] = serversInAllRoles();
  assert(follower !== undefined);
  const before = follower.log;
  const ready = follower.receiveDurably(
    2,
    appendRequest({ term: 4, prevLogIndex: 1, prevLogTerm: 1, entries: [command(2, 3)] }),
  );
  golden("conflicts-with-committed", assertOnlyIgnored(ready, 2, "AppendEntriesRequest"));
  assertEquals(follower.log, before);
});

Deno.test("a leader that persistently conflicts with a committed entry is reported", () => {
  const [follower] = serversInAllRoles();
  assert(follower !== undefined);
  const request = appendRequest({ term: 4, prevLogIndex: 1, prevLogTerm: 1, entries: [command(2, 3)] });
  const deliverConflict = () => findEvents(follower.receiveDurably(2, request), "contradicted");
  for (let passedMs = 0; passedMs < 10 * ELECTION_MAX_MS; passedMs += HEARTBEAT_MS) {
    assertEquals(deliverConflict(), [], `after ${passedMs} ms`);
    follower.wait(HEARTBEAT_MS);
  }
  assertEquals(deliverConflict(), [{ kind: "contradicted", leader: 2, index: 2 }]);
});

Deno.test("two widely spaced conflicts with a committed entry are treated as corrupt messages", () => {
  const [follower] = serversInAllRoles();
  assert(follower !== undefined);
  const request = appendRequest({ term: 4, prevLogIndex: 1, prevLogTerm: 1, entries: [command(2, 3)] });
  follower.receiveDurably(2, request);
  for (let passedMs = 0; passedMs <= 10 * ELECTION_MAX_MS; passedMs += HEARTBEAT_MS) {
    follower.wait(HEARTBEAT_MS);
    follower.receiveDurably(2, appendRequest({ term: 4, prevLogIndex: 2, prevLogTerm: 2 }));
  }
  assertEquals(findEvents(follower.receiveDurably(2, request), "contradicted"), []);
});

Deno.test("a leader ignores and reports another leader in its own term", () => {
  const leader = createLeader(VOTERS, 4, logOf(1, 2, 2));
  assertIgnored(
    leader,
    2,
    appendRequest({ term: 4, entries: [noop(1, 4)] }),
    "two-leaders",
  );
});

Deno.test("a leaderCommit beyond the log is clamped, and a prevLogIndex beyond it is rejected", () => {
  const server = new TestServer(1, VOTERS, {
    entries: logOf(1, 2),
    hardState: { currentTerm: 2, votedFor: 0 },
  });
  server.receiveDurably(2, appendRequest({ term: 2, prevLogIndex: 2, prevLogTerm: 2, leaderCommit: LARGE }));
  assertEquals([server.view.commitIndex, server.applied.length], [2, 2]);
  const ready = server.receiveDurably(2, appendRequest({ term: 2, prevLogIndex: LARGE, prevLogTerm: 2 }));
  assertEquals(findEvents(ready, "entriesRejected").map(({ reason }) => reason), ["logTooShort"]);
  assertEquals(server.log, logOf(1, 2));
});

Deno.test("a non-member votes and follows, but never campaigns", () => {
  const nonMember = new TestServer(4, VOTERS);
  for (let timeouts = 0; timeouts < 3; timeouts++) {
    nonMember.waitForWake();
    assertReady(nonMember.settle(), {});
  }
  assertEquals([nonMember.view.role, nonMember.view.currentTerm], ["follower", 0]);
  assertEquals(nonMember.receiveDurably(2, voteRequest(1)).messages, [{ to: 2, message: voteResponse(1) }]);
  nonMember.receiveDurably(2, appendRequest({ term: 1, entries: [noop(1, 1)], leaderCommit: 1 }));
  assertEquals([nonMember.view.leader, nonMember.view.commitIndex], [2, 1]);
});

Deno.test("completions of writes and applies that were never issued are ignored", () => {
  for (const server of serversInAllRoles()) {
    const before = stateOf(server);
    server.step({ kind: "applied", upTo: HUGE });
    server.step({ kind: "applied", upTo: -1 });
    server.step({ kind: "persisted", sequence: HUGE });
    server.step({ kind: "persisted", sequence: -1 });
    assertReady(server.settle(), {});
    assertEquals(stateOf(server), before);
  }
});
