import { assert, assertEquals } from "@std/assert";
import type { PeerMessage } from "../../../src/raft/mod.ts";
import { ELECTION_MAX_MS, HEARTBEAT_MS, leaderOf, TestServer } from "../harness.ts";
import {
  appendRequest,
  appendResponse,
  assertOnlyIgnored,
  assertReady,
  command,
  eventsOf,
  logOf,
  noop,
  preVoteRequest,
  preVoteResponse,
  voteRequest,
  voteResponse,
} from "../messages.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/malformed.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const HUGE = Number.MAX_SAFE_INTEGER;
/** As large as a number may be without being taken for absurd (`range_checks_test.ts`). */
const LARGE = 2 ** 47;

/** Node 1 in term 4 with a log of terms 1, 2 and 2 (and a leader's no-op), in every role, with nothing under way. */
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
  const servers = [follower, preCandidate, candidate, leaderOf(VOTERS, 4, logOf(1, 2, 2))];
  assertEquals(servers.map(({ view }) => view.role), ["follower", "preCandidate", "candidate", "leader"]);
  assertEquals(servers.map(({ view }) => view.currentTerm), [4, 4, 4, 4]);
  return servers;
}

function hasLeader({ view }: TestServer): boolean {
  return view.leader !== 0;
}

/** All that can be seen of a server. */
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

/** Messages that would change something if they came from a peer. */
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

Deno.test("a message of a node that is not a member changes nothing while a leader is alive, and gets no answer", () => {
  for (const message of WELL_FORMED.filter((message) => !isVote(message))) {
    for (const from of [4, HUGE]) {
      for (const server of serversInAllRoles().filter(hasLeader)) {
        assertIgnored(server, from, message, "non-member");
      }
    }
  }
});

Deno.test("a candidate that is not a member changes nothing while a leader is alive, and nobody who is unsure tells it that it was removed", () => {
  for (const message of WELL_FORMED.filter(isVote)) {
    for (const server of serversInAllRoles().filter(hasLeader)) {
      const before = stateOf(server);
      const [answer] = server.receiveDurably(4, message).messages;
      assert(answer?.message.type === "PreVoteResponse" || answer?.message.type === "RequestVoteResponse");
      assertEquals([answer.to, answer.message.voteGranted, answer.message.refusal], [
        4,
        false,
        "leaderAlive",
      ]);
      assertEquals(stateOf(server), before);
    }
  }
});

Deno.test("without a leader, a server follows and votes for a node of which it has not heard: it may have joined meanwhile", () => {
  const [, preCandidate] = serversInAllRoles();
  preCandidate?.receiveDurably(4, appendRequest({ term: 9, entries: [noop(1, 9)] }));
  assertEquals([preCandidate?.view.leader, preCandidate?.view.currentTerm], [4, 9]);
  const [, , candidate] = serversInAllRoles();
  const ready = candidate?.receiveDurably(4, voteRequest(9, 9, 8));
  assertEquals(ready?.messages, [{ to: 4, message: voteResponse(9) }]);
});

Deno.test("answers of a node that is not a member count for nothing in any role", () => {
  const answers = [
    preVoteResponse(4, 5),
    voteResponse(4),
    appendResponse({ term: 4, matchIndex: 4, prevLogIndex: 3 }),
  ];
  for (const server of serversInAllRoles()) {
    const { role, commitIndex } = server.view;
    for (const answer of answers) for (const from of [4, 5, 6]) server.receiveDurably(from, answer);
    assertEquals([server.view.role, server.view.commitIndex], [role, commitIndex]);
  }
});

Deno.test("a message that claims to come from the node itself changes nothing: it would vote before its disk has", () => {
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

Deno.test("an acknowledgement of what was never sent is ignored", () => {
  const leader = leaderOf(VOTERS, 4, logOf(1, 2, 2));
  assertIgnored(leader, 2, appendResponse({ term: 4, matchIndex: 5 }), "unsent-entries");
  assertIgnored(leader, 2, appendResponse({ term: 4, matchIndex: LARGE }), "unsent-entries");
  const refusal = { term: 4, success: false, conflictIndex: LARGE };
  assertIgnored(leader, 2, appendResponse({ ...refusal, prevLogIndex: 5 }), "unsent-entries");
  assertIgnored(leader, 2, appendResponse({ ...refusal, prevLogIndex: LARGE }), "unsent-entries");
});

Deno.test("an answer to a round that was never begun is ignored: it would confirm the rounds to come", () => {
  const leader = leaderOf(VOTERS, 4);
  leader.receiveDurably(2, appendResponse({ term: 4, matchIndex: 1 }));
  assertIgnored(
    leader,
    2,
    appendResponse({ term: 4, matchIndex: 1, readRound: 1 }),
    "unknown-read-round",
  );
});

Deno.test("a refusal with an absurd hint only makes the leader try again within its log", () => {
  for (const conflictTerm of [0, 1, 2, 3, LARGE]) {
    for (const conflictIndex of [0, 1, 3, LARGE]) {
      const leader = leaderOf(VOTERS, 4, logOf(1, 2, 2));
      const refusal = { term: 4, success: false, prevLogIndex: 3, conflictTerm, conflictIndex };
      const ready = leader.receiveDurably(2, appendResponse(refusal));
      const [sent] = ready.messages;
      assert(sent?.message.type === "AppendEntriesRequest");
      const { prevLogIndex, prevLogTerm, entries } = sent.message;
      assert(prevLogIndex >= 0 && prevLogIndex < 3);
      assertEquals(prevLogTerm, leader.view.log.termAt(prevLogIndex));
      assertEquals(entries, leader.log.slice(prevLogIndex));
    }
  }
});

Deno.test("a request that contradicts a committed entry changes no entry and gets no acknowledgement", () => {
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

Deno.test("a leader that goes on contradicting a committed entry has another past, and that is told", () => {
  const [follower] = serversInAllRoles();
  assert(follower !== undefined);
  const request = appendRequest({ term: 4, prevLogIndex: 1, prevLogTerm: 1, entries: [command(2, 3)] });
  const told = () => eventsOf(follower.receiveDurably(2, request), "contradicted");
  for (let passedMs = 0; passedMs < 10 * ELECTION_MAX_MS; passedMs += HEARTBEAT_MS) {
    assertEquals(told(), [], `after ${passedMs} ms`);
    follower.wait(HEARTBEAT_MS);
  }
  assertEquals(told(), [{ kind: "contradicted", leader: 2, index: 2 }]);
});

Deno.test("two contradictions with a long time between them are two damaged messages", () => {
  const [follower] = serversInAllRoles();
  assert(follower !== undefined);
  const request = appendRequest({ term: 4, prevLogIndex: 1, prevLogTerm: 1, entries: [command(2, 3)] });
  follower.receiveDurably(2, request);
  for (let passedMs = 0; passedMs <= 10 * ELECTION_MAX_MS; passedMs += HEARTBEAT_MS) {
    follower.wait(HEARTBEAT_MS);
    follower.receiveDurably(2, appendRequest({ term: 4, prevLogIndex: 2, prevLogTerm: 2 }));
  }
  assertEquals(eventsOf(follower.receiveDurably(2, request), "contradicted"), []);
});

Deno.test("a leader that meets another leader of its own term keeps its log and says so", () => {
  const leader = leaderOf(VOTERS, 4, logOf(1, 2, 2));
  assertIgnored(
    leader,
    2,
    appendRequest({ term: 4, entries: [noop(1, 4)] }),
    "two-leaders",
  );
});

Deno.test("a commit beyond the log commits what was verified, and a prevLogIndex beyond it is refused", () => {
  const server = new TestServer(1, VOTERS, {
    entries: logOf(1, 2),
    hardState: { currentTerm: 2, votedFor: 0 },
  });
  server.receiveDurably(2, appendRequest({ term: 2, prevLogIndex: 2, prevLogTerm: 2, leaderCommit: LARGE }));
  assertEquals([server.view.commitIndex, server.applied.length], [2, 2]);
  const ready = server.receiveDurably(2, appendRequest({ term: 2, prevLogIndex: LARGE, prevLogTerm: 2 }));
  assertEquals(eventsOf(ready, "entriesRejected").map(({ reason }) => reason), ["logTooShort"]);
  assertEquals(server.log, logOf(1, 2));
});

Deno.test("a node that is not a member may be started: it votes, follows, and never stands", () => {
  const stranger = new TestServer(4, VOTERS);
  for (let timeouts = 0; timeouts < 3; timeouts++) {
    stranger.waitForWake();
    assertReady(stranger.settle(), {});
  }
  assertEquals([stranger.view.role, stranger.view.currentTerm], ["follower", 0]);
  assertEquals(stranger.receiveDurably(2, voteRequest(1)).messages, [{ to: 2, message: voteResponse(1) }]);
  stranger.receiveDurably(2, appendRequest({ term: 1, entries: [noop(1, 1)], leaderCommit: 1 }));
  assertEquals([stranger.view.leader, stranger.view.commitIndex], [2, 1]);
});

Deno.test("news of applies and writes that were never handed out change nothing", () => {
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
