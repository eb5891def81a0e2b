/** Eager commit notifications for followers that have watchers (src/raft/replication/appends.ts). */
import { assertEquals } from "@std/assert";
import type { Ready } from "../../../src/raft/mod.ts";
import { createSettledLeader, HEARTBEAT_MS, type TestServer } from "../../support/raft/harness.ts";
import { appendResponse, findSent } from "../../support/raft/messages.ts";

/** A leader of three; clients watch node 3. */
function watchedLeader(): TestServer {
  const leader = createSettledLeader([1, 2, 3], 2);
  leader.wait(HEARTBEAT_MS); // starts a round
  for (const from of [2, 3]) respond(leader, from, leader.view.lastLogIndex);
  return leader;
}

/** Sends an entry to both followers, and returns its index. */
function write(leader: TestServer): number {
  leader.propose(leader.view.lastLogIndex);
  leader.settle();
  return leader.view.lastLogIndex;
}

function respond(leader: TestServer, from: number, matchIndex: number, isWatched = from === 3): string[] {
  return formatNotifications(leader.receiveDurably(from, appendResponse({ term: 2, matchIndex, isWatched })));
}

function formatNotifications(ready: Ready): string[] {
  return findSent(ready, "AppendEntriesRequest").map(({ to, message: { leaderCommit, readRound } }) =>
    `${leaderCommit} to node ${to}${readRound > 0 ? ", response required" : ""}`
  );
}

Deno.test("only a watched follower gets an immediate commit notification, once and with no response required", () => {
  const leader = watchedLeader();
  const index = write(leader);
  assertEquals(respond(leader, 3, index), [`${index} to node 3`]);
  assertEquals([respond(leader, 2, index), respond(leader, 3, index)], [[], []]);
});

Deno.test("a lagging watched follower is notified once it has acknowledged all entries", () => {
  const leader = watchedLeader();
  const first = write(leader);
  const second = write(leader);
  assertEquals([respond(leader, 2, second), respond(leader, 3, first)], [[], []]);
  assertEquals(respond(leader, 3, second), [`${second} to node 3`]);
});

Deno.test("the commit index piggybacks on pending entries", () => {
  const leader = watchedLeader();
  const index = write(leader);
  leader.propose(99);
  assertEquals(respond(leader, 3, index), [2, 3].map((to) => `${index} to node ${to}, response required`));
});

Deno.test("notifications stop when a follower has no more watchers", () => {
  const leader = watchedLeader();
  assertEquals(respond(leader, 3, write(leader), false), []);
});

Deno.test("a watched follower with a slow disk is notified before it acknowledges", () => {
  const leader = watchedLeader();
  respond(leader, 2, write(leader));
  leader.wait(2 * HEARTBEAT_MS);
  const index = write(leader);
  assertEquals(respond(leader, 2, index), [`${index} to node 3, response required`]);
});
