import { assert, assertEquals } from "@std/assert";
import { createLeader, HEARTBEAT_MS, TestServer } from "../support/raft/harness.ts";
import {
  appendRequest,
  appendResponse,
  assertReady,
  command,
  findSent,
  isEmptyReady,
  logOf,
  noop,
  preVoteRequest,
  preVoteResponse,
  termsOf,
  toEach,
  voteRequest,
  voteResponse,
} from "../support/raft/messages.ts";

const VOTERS = [1, 2, 3];

Deno.test("a vote is not sent until it is durable", () => {
  const server = new TestServer(1, VOTERS);
  assertReady(server.receive(2, voteRequest(1)), {
    persist: { sequence: 1, hardState: { currentTerm: 1, votedFor: 2 }, entries: [] },
  });
  server.wait(100);
  assert(isEmptyReady(server.take()));
  server.finishWrite();
  assertReady(server.take(), { messages: toEach([2], voteResponse(1)) });
});

Deno.test("an acknowledgement is not sent until the entries are durable", () => {
  const server = new TestServer(1, VOTERS);
  const entries = [noop(1, 1), command(2, 1)];
  const ready = server.receive(2, appendRequest({ term: 1, entries }));
  assertEquals(ready.messages, []);
  assertEquals(ready.persist, { sequence: 1, hardState: { currentTerm: 1, votedFor: 0 }, entries });
  server.finishWrite();
  assertReady(server.take(), { messages: toEach([2], appendResponse({ term: 1, matchIndex: 2 })) });
});

Deno.test("a candidate neither requests votes nor counts its own until its own vote is durable", () => {
  for (const voters of [[1, 2, 3], [1, 2]]) {
    const server = new TestServer(1, voters);
    server.waitForWake();
    server.take();
    const ready = server.receive(2, preVoteResponse(0, 1));
    assertEquals(ready.messages, []);
    assertEquals(ready.persist?.hardState, { currentTerm: 1, votedFor: 1 });
    // A forged response, since no request was sent yet. Without the candidate's own vote it is not a quorum.
    server.receive(2, voteResponse(1));
    assertEquals(server.view.role, "candidate");
    server.finishWrite();
    assertEquals(server.view.role, "leader");
  }
});

Deno.test("a rejection carrying a new term is not sent until the term is durable", () => {
  const server = new TestServer(1, VOTERS, { entries: logOf(1), hardState: { currentTerm: 1, votedFor: 0 } });
  const ready = server.receive(2, appendRequest({ term: 5, prevLogIndex: 9, prevLogTerm: 4 }));
  assertEquals([ready.messages, ready.persist?.hardState], [[], { currentTerm: 5, votedFor: 0 }]);
  server.finishWrite();
  assertEquals(findSent(server.take(), "AppendEntriesResponse").map(({ message }) => message.success), [
    false,
  ]);
});

Deno.test("a response that depends on no write is sent immediately", () => {
  const server = new TestServer(1, VOTERS, { entries: logOf(1), hardState: { currentTerm: 1, votedFor: 3 } });
  assertEquals(server.receive(2, voteRequest(1, 9, 1)).messages.length, 1);
  assertEquals(
    server.receive(2, appendRequest({ term: 1, prevLogIndex: 1, prevLogTerm: 1 })).messages.length,
    1,
  );
});

Deno.test("a leader replicates in parallel with its disk write, and counts its own copy once durable", () => {
  const leader = createLeader(VOTERS, 1);
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 1 }));
  leader.propose(7);
  const ready = leader.take();
  assertEquals(findSent(ready, "AppendEntriesRequest").map(({ message }) => message.entries.length), [1]);
  assertReady(leader.receive(2, appendResponse({ term: 1, matchIndex: 2, prevLogIndex: 1 })), {});
  assertEquals(leader.view.commitIndex, 1, "durable only on node 2");
  leader.finishWrite();
  assertReady(leader.take(), {
    committed: leader.log.slice(1),
    events: [{ kind: "committed", upTo: 2 }],
  });
});

Deno.test("two followers can commit an entry that is not yet durable on the leader", () => {
  const leader = createLeader(VOTERS, 1);
  for (const from of [2, 3]) leader.receiveDurably(from, appendResponse({ term: 1, matchIndex: 1 }));
  leader.propose(7);
  leader.take();
  for (const from of [2, 3]) {
    leader.receive(from, appendResponse({ term: 1, matchIndex: 2, prevLogIndex: 1 }));
  }
  assertEquals([leader.view.commitIndex, leader.applied.length, leader.view.log.durableIndex], [2, 2, 1]);
  leader.finishWrite();
  assertReady(leader.take(), {});
});

Deno.test("a follower applies a committed entry immediately, but acknowledges it only once durable", () => {
  const server = new TestServer(1, VOTERS);
  const ready = server.receive(2, appendRequest({ term: 1, entries: [noop(1, 1)], leaderCommit: 1 }));
  assertEquals([ready.committed, ready.messages], [[noop(1, 1)], []]);
  server.finishWrite();
  assertEquals(findSent(server.take(), "AppendEntriesResponse").length, 1);
});

Deno.test("a single node commits an entry only once it is durable", () => {
  const alone = createLeader([1], 1);
  assertEquals(alone.view.commitIndex, 1);
  alone.propose(7);
  assertEquals([alone.take().committed, alone.view.commitIndex], [[], 1]);
  alone.finishWrite();
  assertEquals([alone.take().committed.length, alone.view.commitIndex], [1, 2]);
});

Deno.test("each completed write releases only the messages that depend on it, in order", () => {
  const server = new TestServer(1, VOTERS);
  for (let index = 1; index <= 3; index++) {
    const prev = { prevLogIndex: index - 1, prevLogTerm: index === 1 ? 0 : 1 };
    server.receive(2, appendRequest({ term: 1, ...prev, entries: [command(index, 1)] }));
  }
  assertEquals(server.pendingWrites.map(({ sequence }) => sequence), [1, 2, 3]);
  const acknowledged = [1, 2, 3].map(() => {
    server.finishWrite();
    return findSent(server.take(), "AppendEntriesResponse").map(({ message }) => message.matchIndex);
  });
  assertEquals(acknowledged, [[1], [2], [3]]);
});

Deno.test("one fsync may cover several writes: completing the last completes them all", () => {
  const server = new TestServer(1, VOTERS);
  server.receive(2, appendRequest({ term: 1, entries: [command(1, 1)] }));
  server.receive(2, appendRequest({ term: 1, prevLogIndex: 1, prevLogTerm: 1, entries: [command(2, 1)] }));
  server.step({ kind: "persisted", sequence: 2 });
  assertEquals(
    findSent(server.take(), "AppendEntriesResponse").map(({ message }) => message.matchIndex),
    [2],
  );
  assertEquals(server.view.log.durableIndex, 2);
});

Deno.test("duplicate, late or unknown write completions release no messages", () => {
  const server = new TestServer(1, VOTERS);
  server.receive(2, appendRequest({ term: 1, entries: [command(1, 1)] }));
  server.step({ kind: "persisted", sequence: 1 });
  assertEquals(server.take().messages.length, 1);
  server.step({ kind: "message", from: 2, message: voteRequest(2, 9, 9) }); // rejected: leaderAlive
  server.step({
    kind: "message",
    from: 2,
    message: appendRequest({ term: 1, prevLogIndex: 1, prevLogTerm: 1, entries: [command(2, 1)] }),
  });
  // Write 2 has not been issued yet, so no completion can refer to it.
  for (const sequence of [1, 0, 2, 99]) server.step({ kind: "persisted", sequence });
  const ready = server.take();
  assertEquals(ready.persist?.sequence, 2);
  assertEquals([findSent(ready, "AppendEntriesResponse"), server.view.log.durableIndex], [[], 1]);
  server.step({ kind: "persisted", sequence: 1 });
  assert(isEmptyReady(server.take()));
  server.step({ kind: "persisted", sequence: 2 });
  assertEquals(findSent(server.take(), "AppendEntriesResponse").map(({ message }) => message.matchIndex), [
    2,
  ]);
});

Deno.test("entries replaced before their write is issued are never written", () => {
  const server = new TestServer(1, VOTERS, { entries: logOf(1), hardState: { currentTerm: 2, votedFor: 0 } });
  const prev = { prevLogIndex: 1, prevLogTerm: 1 };
  server.step({
    kind: "message",
    from: 2,
    message: appendRequest({ term: 2, ...prev, entries: [command(2, 2), command(3, 2)] }),
  });
  server.step({
    kind: "message",
    from: 3,
    message: appendRequest({ term: 3, ...prev, entries: [command(2, 3)] }),
  });
  const { persist } = server.take();
  assertEquals(persist?.entries, [command(2, 3)]);
  server.finishWrite();
  assertEquals(server.disk.entries, [command(1, 1), command(2, 3)]);
});

Deno.test("a write truncated while in flight makes only its surviving prefix durable", () => {
  const server = new TestServer(1, VOTERS, { hardState: { currentTerm: 1, votedFor: 0 } });
  server.receive(2, appendRequest({ term: 1, entries: logOf(1, 1, 1) }));
  server.receive(3, appendRequest({ term: 2, prevLogIndex: 1, prevLogTerm: 1, entries: [command(2, 2)] }));
  assertEquals(server.pendingWrites.map(({ entries }) => termsOf(entries)), [[1, 1, 1], [2]]);
  server.finishWrite();
  assertEquals(server.view.log.durableIndex, 1, "the new entry 2 is not on disk yet");
  server.take();
  server.finishWrite();
  assertEquals([server.view.log.durableIndex, termsOf(server.disk.entries)], [2, [1, 2]]);
});

Deno.test("entries that replace durable ones are not durable until written", () => {
  const server = new TestServer(1, VOTERS, {
    entries: logOf(1, 1, 1),
    hardState: { currentTerm: 1, votedFor: 0 },
  });
  const request = appendRequest({
    term: 2,
    prevLogIndex: 1,
    prevLogTerm: 1,
    entries: [command(2, 2), command(3, 2)],
    leaderCommit: 3,
  });
  assertEquals(server.receive(2, request).messages, []);
  assertEquals([server.view.commitIndex, server.view.log.durableIndex], [3, 1]);
  server.finishWrite();
  assertEquals(server.view.log.durableIndex, 3);
});

Deno.test("an earlier write does not make entries durable that were since truncated and re-appended", () => {
  // While node 2's term 1 entries are being written, node 3 replaces them in term 2 and node 2 restores them
  // in term 3. The second write will truncate what the first one wrote.
  const server = new TestServer(1, VOTERS, { hardState: { currentTerm: 1, votedFor: 0 } });
  server.receive(2, appendRequest({ term: 1, entries: logOf(1, 1, 1) }));
  server.receive(3, appendRequest({ term: 2, prevLogIndex: 1, prevLogTerm: 1, entries: [command(2, 2)] }));
  server.receive(2, appendRequest({ term: 3, entries: logOf(1, 1, 1) }));
  server.finishWrite();
  assertEquals(server.view.log.durableIndex, 1, "a crash after the second write would leave 1 and 2@2");
  server.take();
  server.finishWrite();
  assertEquals(server.view.log.durableIndex, 1);
  server.finishWrite();
  assertEquals([server.view.log.durableIndex, termsOf(server.disk.entries)], [3, [1, 1, 1]]);
});

Deno.test("a leader with a stalled disk keeps sending heartbeats and commits through its followers", () => {
  const leader = createLeader(VOTERS, 1);
  leader.propose(7);
  leader.take();
  leader.wait(HEARTBEAT_MS);
  assertEquals(findSent(leader.take(), "AppendEntriesRequest").map(({ to }) => to), [2, 3]);
  for (const from of [2, 3]) {
    leader.receive(from, appendResponse({ term: 1, matchIndex: 2, prevLogIndex: 1 }));
  }
  leader.take();
  assertEquals([leader.view.commitIndex, leader.applied.length], [2, 2]);
});

Deno.test("a PreVote response is not sent until the term it carries is durable", () => {
  const server = new TestServer(1, VOTERS);
  server.receive(2, voteResponse(5, "alreadyVoted", 1));
  assertEquals(server.receive(3, preVoteRequest(6)).messages, []);
  server.finishWrite();
  assertReady(server.take(), { messages: toEach([3], preVoteResponse(5, 6)) });
});

Deno.test("an out-of-order write completion does not lower the durable index", () => {
  const server = new TestServer(1, VOTERS);
  server.receive(2, appendRequest({ term: 1, entries: [noop(1, 1)] }));
  server.receive(2, appendRequest({ term: 1, prevLogIndex: 1, prevLogTerm: 1, entries: [command(2, 1)] }));
  server.finishWrite();
  server.finishWrite();
  server.take();
  server.step({ kind: "persisted", sequence: 1 });
  assertEquals(server.view.log.durableIndex, 2);
  assertReady(server.receive(2, appendRequest({ term: 1, prevLogIndex: 2, prevLogTerm: 1 })), {
    messages: toEach([2], appendResponse({ term: 1, matchIndex: 2, prevLogIndex: 2, readRound: 1 })),
  });
});
