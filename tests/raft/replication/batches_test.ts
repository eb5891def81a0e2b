/** A batch is one entry that holds several commands. It spans one index per command and is never split. */
import { assert, assertEquals } from "@std/assert";
import { ByteArena } from "../../../packraft/mod.ts";
import { BatchWriter } from "../../../packraft/messages/batches.ts";
import type { Entry } from "../../../src/raft/mod.ts";
import { RaftCluster } from "../cluster.ts";
import { TestServer } from "../../support/raft/harness.ts";
import { appendRequest, appendResponse, command, findEvents, findSent } from "../../support/raft/messages.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/batches.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function batch(index: number, term: number, count: number): Entry {
  return { ...command(index, term), count, data: new Uint8Array(count * 5) };
}

function propose(server: TestServer, token: number, count: number): void {
  server.step({ kind: "propose", proposals: [{ token, count, data: new Uint8Array(count * 5) }] });
}

Deno.test("a batch spans one index per command on every server", () => {
  const cluster = new RaftCluster(3);
  const leader = cluster.elect(1);
  cluster.heartbeat(1);
  propose(leader, 7, 4);
  leader.propose(8);
  const ready = leader.settle();
  assertEquals(ready.accepted, [{ token: 7, index: 2, term: 1 }, { token: 8, index: 6, term: 1 }]);
  cluster.send(1, ready.messages);
  cluster.run();
  cluster.heartbeat(1);
  for (const id of [1, 2, 3]) {
    const { view, applied } = cluster.server(id);
    assertEquals([view.lastLogIndex, view.commitIndex, view.lastApplied], [6, 6, 6]);
    assertEquals(applied.map(({ index, count }) => [index, count]), [[1, undefined], [2, 4], [6, undefined]]);
    assertEquals([2, 5, 6, 7].map((index) => view.log.termAt(index)), [1, 1, 1, undefined]);
  }
});

Deno.test("a follower acknowledges a batch's last index and ignores duplicates", () => {
  const follower = new TestServer(2, [1, 2, 3]);
  const entries = [batch(1, 1, 3), batch(4, 1, 2)];
  for (let time = 0; time < 2; time++) {
    const ready = follower.receiveDurably(1, appendRequest({ term: 1, entries, leaderCommit: 3 }));
    assertEquals(findSent(ready, "AppendEntriesResponse")[0]?.message.matchIndex, 5);
    assertEquals([follower.log, follower.view.lastApplied], [entries, 3]);
  }
});

Deno.test("a request that would split a batch is ignored", () => {
  const follower = new TestServer(2, [1, 2, 3], { entries: [batch(1, 1, 4)] });
  const splitting = appendRequest({ term: 2, prevLogIndex: 2, prevLogTerm: 1, entries: [command(3, 2)] });
  const ready = follower.receiveDurably(1, splitting);
  golden("split-batch", String(findEvents(ready, "ignored")[0]?.reason));
  assertEquals(follower.log, [batch(1, 1, 4)]);
});

Deno.test("a corrupt acknowledgement cannot commit part of a batch", () => {
  const cluster = new RaftCluster(3);
  const leader = cluster.elect(1);
  cluster.heartbeat(1);
  propose(leader, 1, 4);
  leader.settle();
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 3 }));
  assertEquals(leader.view.commitIndex, 1);
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 5 }));
  assertEquals(leader.view.commitIndex, 5);
});

Deno.test("a conflict hint inside a batch resends the whole batch", () => {
  const cluster = new RaftCluster(3);
  const leader = cluster.elect(1);
  cluster.heartbeat(1);
  propose(leader, 1, 6);
  leader.settle();
  const rejection = { success: false, prevLogIndex: 7, conflictIndex: 4 };
  const ready = leader.receiveDurably(3, appendResponse({ term: 1, ...rejection }));
  const [sent] = findSent(ready, "AppendEntriesRequest").filter(({ to }) => to === 3);
  assertEquals([sent?.message.prevLogIndex, sent?.message.entries[0]?.index], [1, 2]);
});

Deno.test("a batch that claims more commands than bytes is ignored", () => {
  const follower = new TestServer(2, [1, 2, 3]);
  const entries = [{ ...batch(1, 1, 3), count: 60_000 }];
  const ready = follower.receiveDurably(1, appendRequest({ term: 1, entries }));
  golden("impossible-count", String(findEvents(ready, "ignored")[0]?.reason));
});

Deno.test("BatchWriter omits the length prefix of a single command and gives each entry its own memory", () => {
  const writer = new BatchWriter();
  const arena = new ByteArena();
  writer.begin().u8(1);
  writer.begin().u8(2); // discards the unfinished command
  assertEquals(writer.end(), 1);
  const first = writer.take(arena);
  assertEquals(first, { data: Uint8Array.of(2) });
  writer.begin().u8(3);
  writer.end();
  assertEquals(writer.take(arena), { data: Uint8Array.of(3) });
  assert(first.data[0] === 2);
});
