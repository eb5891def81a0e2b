/** Log compaction and InstallSnapshot (§7). */
import { assert, assertEquals } from "@std/assert";
import type { InstallSnapshotRequest, InstallSnapshotResponse } from "../../../packraft/mod.ts";
import { type Input, NOTHING_RECOVERED, RaftServer } from "../../../src/raft/mod.ts";
import {
  createLeader,
  ELECTION_MIN_MS,
  HEARTBEAT_MS,
  initialConfiguration,
  TestServer,
} from "../../support/raft/harness.ts";
import {
  appendRequest,
  appendResponse,
  assertOnlyIgnored,
  assertReady,
  command,
  findSent,
  logOf,
  noop,
  termsOf,
} from "../../support/raft/messages.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/snapshots.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];

/** Reports that node 2's snapshot at index 4 has been installed. */
const INSTALLED: Input = {
  kind: "snapshotInstalled",
  from: 2,
  position: { index: 4, term: 2 },
  configuration: initialConfiguration(VOTERS),
};

/** A leader of term 2 whose log is compacted through entry 4. Node 2 is caught up; node 3 is empty. */
function leaderWithSnapshot(): TestServer {
  const leader = createLeader(VOTERS, 2, logOf(1, 1, 1));
  leader.receiveDurably(2, appendResponse({ term: 2, matchIndex: 4 }));
  leader.step({ kind: "snapshotTaken", index: 4 });
  return leader;
}

/** Node 3 rejects the leader's probe because its log is empty. */
function rejectProbe(leader: TestServer) {
  return leader.receive(
    3,
    appendResponse({ term: 2, success: false, prevLogIndex: 3, conflictTerm: 0, conflictIndex: 1 }),
  );
}

function installResponse(fields: Partial<Omit<InstallSnapshotResponse, "type">>): InstallSnapshotResponse {
  return {
    type: "InstallSnapshotResponse",
    term: 2,
    requestTerm: 2,
    lastIncludedIndex: 4,
    nextOffset: 0,
    installed: false,
    readRound: 0,
    ...fields,
  };
}

function installRequest(fields: Partial<Omit<InstallSnapshotRequest, "type">> = {}): InstallSnapshotRequest {
  return {
    type: "InstallSnapshotRequest",
    term: 2,
    lastIncludedIndex: 4,
    lastIncludedTerm: 2,
    totalBytes: 100,
    checksum: 7,
    offset: 0,
    data: new Uint8Array(60),
    ...fields,
  };
}

Deno.test("a compacted log keeps its indexes and the term of its base", () => {
  const leader = leaderWithSnapshot();
  const { log } = leader.view;
  assertEquals(
    [log.base, log.lastIndex, log.termAt(4), log.termAt(3)],
    [{ index: 4, term: 2 }, 4, 2, undefined],
  );
  leader.propose(1);
  assertEquals(leader.view.lastLogIndex, 5);
  assertEquals(log.slice(0, 9).map(({ index }) => index), [5]);
});

Deno.test("compaction retains up to keptLogBytes of entries for slow followers", () => {
  const kept = (keptLogBytes: number) => {
    const leader = createLeader(VOTERS, 2, logOf(1, 1, 1), { keptLogBytes });
    leader.receiveDurably(2, appendResponse({ term: 2, matchIndex: 4 }));
    leader.step({ kind: "snapshotTaken", index: 4 });
    return leader.view.log.base.index;
  };
  assertEquals([kept(0), kept(300), kept(100_000)], [4, 2, 0]);
});

Deno.test("a snapshot at an unapplied or older index is ignored", () => {
  const leader = createLeader(VOTERS, 2, logOf(1, 1, 1));
  leader.step({ kind: "snapshotTaken", index: 4 });
  assertEquals(leader.view.snapshot.index, 0);
  leader.receiveDurably(2, appendResponse({ term: 2, matchIndex: 4 }));
  leader.step({ kind: "snapshotTaken", index: 4 });
  leader.step({ kind: "snapshotTaken", index: 3 });
  assertEquals(leader.view.snapshot, { index: 4, term: 2 });
});

Deno.test("a follower that needs compacted entries is sent the snapshot, one chunk at a time", () => {
  const leader = leaderWithSnapshot();
  const ready = rejectProbe(leader);
  assertEquals(ready.chunksToSend, [{ to: 3, term: 2, index: 4, offset: 0 }]);
  assertEquals(leader.take().chunksToSend, [], "one at a time");
  assertEquals(leader.receive(3, installResponse({ nextOffset: 60 })).chunksToSend, [
    { to: 3, term: 2, index: 4, offset: 60 },
  ]);
  leader.propose(1);
  const installed = leader.receive(3, installResponse({ installed: true }));
  const appends = findSent(installed, "AppendEntriesRequest").filter(({ to }) => to === 3);
  assertEquals(
    appends.map(({ message }) => [message.prevLogIndex, message.prevLogTerm, message.entries.length]),
    [
      [4, 2, 1],
    ],
  );
  assertEquals(leader.view.progress?.get(3)?.matchIndex, 4);
});

Deno.test("heartbeats during a snapshot transfer match any log", () => {
  const leader = leaderWithSnapshot();
  rejectProbe(leader);
  leader.wait(HEARTBEAT_MS);
  const heartbeats = findSent(leader.take(), "AppendEntriesRequest").filter(({ to }) => to === 3);
  assertEquals(
    heartbeats.map(({ message }) => [message.prevLogIndex, message.prevLogTerm, message.entries]),
    [
      [0, 0, []],
    ],
  );
});

Deno.test("an unacknowledged chunk is resent, and the transfer resumes at the follower's offset", () => {
  const leader = leaderWithSnapshot();
  rejectProbe(leader);
  leader.wait(HEARTBEAT_MS);
  assertEquals(leader.take().chunksToSend, []);
  // Node 2 maintains the quorum.
  leader.receive(2, appendResponse({ term: 2, matchIndex: 4 }));
  leader.wait(ELECTION_MIN_MS);
  assertEquals(leader.take().chunksToSend, [{ to: 3, term: 2, index: 4, offset: 0 }]);
  assertEquals(leader.receive(3, installResponse({ nextOffset: 90 })).chunksToSend, [
    { to: 3, term: 2, index: 4, offset: 90 },
  ]);
});

Deno.test("responses for another snapshot or term do not advance a transfer", () => {
  const leader = leaderWithSnapshot();
  rejectProbe(leader);
  for (
    const response of [
      installResponse({ lastIncludedIndex: 3, nextOffset: 50 }),
      installResponse({ lastIncludedIndex: 99, installed: true }),
      installResponse({ requestTerm: 1, installed: true }),
    ]
  ) {
    assertEquals(leader.receive(3, response).chunksToSend, []);
  }
  assertEquals(leader.view.progress?.get(3)?.matchIndex, 0);
  assertEquals(leader.view.progress?.get(3)?.transfer?.offset, 0);
});

Deno.test("compaction retains the entries that follow a snapshot being transferred", () => {
  const leader = leaderWithSnapshot();
  rejectProbe(leader);
  for (let token = 1; token <= 3; token++) leader.propose(token);
  leader.take();
  leader.finishWrite();
  leader.receive(2, appendResponse({ term: 2, matchIndex: 7, prevLogIndex: 4 }));
  leader.settle();
  leader.receive(3, installResponse({ nextOffset: 10 }));
  leader.step({ kind: "snapshotTaken", index: 7 });
  assertEquals([leader.view.snapshot.index, leader.view.log.base.index], [7, 4]);
  const appends = findSent(leader.receive(3, installResponse({ installed: true })), "AppendEntriesRequest");
  assertEquals(appends.map(({ to, message }) => [to, message.prevLogIndex, message.entries.length]), [[
    3,
    4,
    3,
  ]]);
});

Deno.test("a follower acknowledges a chunk once it is stored", () => {
  const server = new TestServer(1, VOTERS);
  const request = installRequest();
  const ready = server.receiveDurably(2, request);
  assertEquals(ready.chunksToStore, [{ from: 2, request }]);
  assertEquals(server.view.leader, 2);
  server.step({ kind: "chunkStored", from: 2, lastIncludedIndex: 4, nextOffset: 60 });
  assertEquals(findSent(server.take(), "InstallSnapshotResponse"), [
    { to: 2, message: installResponse({ nextOffset: 60 }) },
  ]);
});

Deno.test("a follower pauses applying entries while snapshot chunks are arriving", () => {
  const server = new TestServer(1, VOTERS);
  const message = appendRequest({ term: 2, entries: logOf(1, 1), leaderCommit: 2 });
  server.step({ kind: "message", from: 2, message });
  server.step({ kind: "chunkStored", from: 2, lastIncludedIndex: 4, nextOffset: 60 });
  assertEquals(server.take().committed, []);
  server.wait(ELECTION_MIN_MS);
  assertEquals(server.take().committed, logOf(1, 1));
});

Deno.test("an installed snapshot replaces a log that lacks its last entry", () => {
  const server = new TestServer(1, VOTERS, {
    entries: logOf(1, 1),
    hardState: { currentTerm: 1, votedFor: 0 },
  });
  server.receiveDurably(2, installRequest());
  server.step(INSTALLED);
  const { view } = server;
  assertEquals(
    [view.log.base, view.lastLogIndex, view.commitIndex, view.lastApplied],
    [{ index: 4, term: 2 }, 4, 4, 4],
  );
  assertEquals(view.log.durableIndex, 4);
  assertEquals(findSent(server.take(), "InstallSnapshotResponse"), [
    { to: 2, message: installResponse({ installed: true }) },
  ]);
  const next = appendRequest({ term: 2, prevLogIndex: 4, prevLogTerm: 2, entries: [command(5, 2)] });
  assertEquals(server.receive(2, next).persist?.entries, [command(5, 2)]);
});

Deno.test("an installed snapshot preserves a log that contains its last entry", () => {
  const server = new TestServer(1, VOTERS, {
    entries: logOf(1, 1, 1, 2, 2),
    hardState: { currentTerm: 2, votedFor: 0 },
  });
  server.step(INSTALLED);
  assertEquals([server.view.lastLogIndex, server.view.commitIndex], [5, 4]);
  assertEquals(termsOf(server.log), [1, 1, 1, 2, 2]);
});

Deno.test("a write in flight when a snapshot replaces the log does not advance the durable index", () => {
  const server = new TestServer(1, VOTERS, { hardState: { currentTerm: 1, votedFor: 0 } });
  server.receive(2, appendRequest({ term: 1, entries: logOf(1, 1, 1, 1, 1, 1) }));
  server.receive(2, installRequest());
  server.step(INSTALLED);
  const [write] = server.pendingWrites;
  assert(write !== undefined);
  server.step({ kind: "persisted", sequence: write.sequence });
  assertEquals([server.view.lastLogIndex, server.view.log.durableIndex], [4, 4]);
});

Deno.test("an already applied snapshot is acknowledged without being stored", () => {
  const server = new TestServer(1, VOTERS, {
    entries: logOf(1, 1, 1, 1),
    hardState: { currentTerm: 1, votedFor: 0 },
  });
  const heartbeat = appendRequest({ term: 2, prevLogIndex: 4, prevLogTerm: 1, leaderCommit: 4 });
  server.receiveDurably(2, heartbeat);
  const ready = server.receive(2, installRequest({ lastIncludedIndex: 3, lastIncludedTerm: 1 }));
  assertEquals(ready.chunksToStore, []);
  assertEquals(findSent(ready, "InstallSnapshotResponse").map(({ message }) => message.installed), [true]);
});

Deno.test("a chunk from a stale leader is rejected with the current term", () => {
  const server = new TestServer(1, VOTERS, { hardState: { currentTerm: 5, votedFor: 0 } });
  assertReady(server.receive(2, installRequest()), {
    messages: [{ to: 2, message: installResponse({ term: 5 }) }],
  });
});

Deno.test("resent entries that a snapshot covers are skipped", () => {
  const server = new TestServer(1, VOTERS);
  server.receiveDurably(2, installRequest());
  server.step(INSTALLED);
  server.take();
  const late = appendRequest({
    term: 2,
    prevLogIndex: 2,
    prevLogTerm: 1,
    entries: [command(3, 1), noop(4, 2), command(5, 2)],
  });
  const ready = server.receive(2, late);
  assertEquals(ready.persist?.entries, [command(5, 2)]);
  server.step({ kind: "persisted", sequence: ready.persist?.sequence ?? 0 });
  assertEquals(findSent(server.take(), "AppendEntriesResponse").map(({ message }) => message.matchIndex), [
    5,
  ]);
});

Deno.test("a server starts from a snapshot and an overlapping log", () => {
  const options = new TestServer(1, VOTERS).options;
  const server = new RaftServer(options, {
    ...NOTHING_RECOVERED,
    hardState: { currentTerm: 2, votedFor: 0 },
    base: { index: 2, term: 1 },
    snapshot: { index: 4, term: 1 },
    entries: [command(3, 1), command(4, 1), command(5, 2)],
  }, 0);
  const { commitIndex, lastApplied, lastLogIndex, log } = server.view();
  assertEquals([commitIndex, lastApplied, lastLogIndex, log.termAt(5), log.termAt(2)], [4, 4, 5, 2, 1]);
  assertEquals(server.ready().committed, []);
});

Deno.test("a duplicate response triggers no resend, and an unreachable follower gets only one retry", () => {
  const leader = leaderWithSnapshot();
  rejectProbe(leader);
  leader.receive(3, installResponse({ nextOffset: 10 }));
  assertEquals(leader.receive(3, installResponse({ nextOffset: 10 })).chunksToSend, []);
  assertEquals(
    leader.receive(3, installResponse({ nextOffset: 20 })).chunksToSend.map(({ offset }) => offset),
    [20],
  );
  const resent: number[] = [];
  for (let i = 0; i < 20; i++) {
    leader.receive(2, appendResponse({ term: 2, matchIndex: 4 }));
    leader.wait(ELECTION_MIN_MS);
    resent.push(...leader.take().chunksToSend.map(({ offset }) => offset));
  }
  assertEquals(resent, [20], "the follower has not responded since");
});

Deno.test("a response with an earlier offset waits for the retransmission, unless the follower starts over", () => {
  const leader = leaderWithSnapshot();
  rejectProbe(leader);
  const respond = (nextOffset: number) =>
    leader.receive(3, installResponse({ nextOffset })).chunksToSend.map(({ offset }) => offset);
  assertEquals([10, 20, 10, 30, 0, 10, 20, 10].map(respond), [[10], [20], [], [30], [0], [10], [20], []]);
  const resent: number[] = [];
  for (let i = 0; i < 20; i++) {
    leader.receive(2, appendResponse({ term: 2, matchIndex: 4 }));
    leader.wait(ELECTION_MIN_MS);
    resent.push(...leader.take().chunksToSend.map(({ offset }) => offset));
  }
  assertEquals(resent, [10]);
});

Deno.test("a stalled transfer does not block compaction, and switches to the newer snapshot", () => {
  const leader = leaderWithSnapshot();
  rejectProbe(leader);
  for (let i = 0; i < 60; i++) {
    leader.receive(2, appendResponse({ term: 2, matchIndex: leader.view.lastLogIndex }));
    // Node 3 acknowledges heartbeats but no chunks, as if its disk were full or the chunks corrupt.
    leader.receive(3, appendResponse({ term: 2, matchIndex: 0 }));
    leader.wait(ELECTION_MIN_MS);
    leader.settle();
  }
  assertEquals(leader.view.role, "leader");
  leader.propose(1);
  leader.settle();
  leader.receiveDurably(2, appendResponse({ term: 2, matchIndex: 5, prevLogIndex: 4 }));
  leader.step({ kind: "snapshotTaken", index: 5 });
  assertEquals(leader.view.log.base.index, 5);
  leader.take();
  assertEquals(leader.view.progress?.get(3)?.transfer?.index, 5);
});

Deno.test("a snapshot makes the unwritten entries that it covers durable", () => {
  const server = new TestServer(2, VOTERS, {
    entries: logOf(1, 1),
    hardState: { currentTerm: 5, votedFor: 0 },
  });
  // The disk is full, but entries committed by the other nodes are still applied.
  const entries = [command(3, 5), command(4, 5)];
  server.receive(1, appendRequest({ term: 5, prevLogIndex: 2, prevLogTerm: 1, entries, leaderCommit: 4 }));
  server.finishApply();
  assertEquals(server.view.log.durableIndex, 2);
  // Space is freed, a snapshot is written and the log is compacted.
  server.step({ kind: "snapshotTaken", index: 4 });
  assertEquals(server.view.log.base, { index: 4, term: 5 });
  assertEquals(server.view.log.durableIndex, 4);
});

Deno.test("an InstallSnapshot response with an unknown read round is ignored", () => {
  const leader = leaderWithSnapshot();
  rejectProbe(leader);
  const ready = leader.receive(3, installResponse({ installed: true, readRound: 1 }));
  golden("unknown-read-round", assertOnlyIgnored(ready, 3, "InstallSnapshotResponse"));
  assertEquals(leader.view.progress?.get(3)?.matchIndex, 0);
});
