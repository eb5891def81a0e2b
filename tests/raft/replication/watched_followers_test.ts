/** When a commit is worth a request of its own (src/raft/replication/appends.ts). */
import { assertEquals } from "@std/assert";
import type { Ready } from "../../../src/raft/mod.ts";
import { HEARTBEAT_MS, settledLeaderOf, type TestServer } from "../harness.ts";
import { appendResponse, sentOf } from "../messages.ts";

/** A leader of three; clients watch node 3. */
function watchedLeader(): TestServer {
  const leader = settledLeaderOf([1, 2, 3], 2);
  leader.wait(HEARTBEAT_MS); // begins a round
  for (const from of [2, 3]) answer(leader, from, leader.view.lastLogIndex);
  return leader;
}

/** Sends an entry to both followers, and returns its index. */
function write(leader: TestServer): number {
  leader.propose(leader.view.lastLogIndex);
  leader.settle();
  return leader.view.lastLogIndex;
}

function answer(leader: TestServer, from: number, matchIndex: number, isWatched = from === 3): string[] {
  return told(leader.receiveDurably(from, appendResponse({ term: 2, matchIndex, isWatched })));
}

function told(ready: Ready): string[] {
  return sentOf(ready, "AppendEntriesRequest").map(({ to, message: { leaderCommit, readRound } }) =>
    `${leaderCommit} to node ${to}${readRound > 0 ? ", to be answered" : ""}`
  );
}

Deno.test("only a watched follower is told of a commit at once; it is told once, and need not answer", () => {
  const leader = watchedLeader();
  const index = write(leader);
  assertEquals(answer(leader, 3, index), [`${index} to node 3`]);
  assertEquals([answer(leader, 2, index), answer(leader, 3, index)], [[], []]);
});

Deno.test("a watched follower that is behind is told when it has answered all entries", () => {
  const leader = watchedLeader();
  const [first, second] = [write(leader), write(leader)];
  assertEquals([answer(leader, 2, second), answer(leader, 3, first)], [[], []]);
  assertEquals(answer(leader, 3, second), [`${second} to node 3`]);
});

Deno.test("entries that leave anyway carry the commit", () => {
  const leader = watchedLeader();
  const index = write(leader);
  leader.propose(99);
  assertEquals(answer(leader, 3, index), [2, 3].map((to) => `${index} to node ${to}, to be answered`));
});

Deno.test("a follower whose watchers have gone costs no more requests", () => {
  const leader = watchedLeader();
  assertEquals(answer(leader, 3, write(leader), false), []);
});
