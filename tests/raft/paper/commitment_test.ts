import { assert, assertEquals } from "@std/assert";
import { RaftCluster } from "../cluster.ts";
import { createLeader } from "../../support/raft/harness.ts";
import {
  appendRequest,
  appendResponse,
  assertReady,
  findSent,
  logOf,
  noop,
  termsOf,
} from "../../support/raft/messages.ts";

const FIVE = [1, 2, 3, 4, 5];

Deno.test("§5.4.2 a leader does not commit entries from earlier terms by counting replicas", () => {
  const leader = createLeader(FIVE, 4, logOf(1, 2));
  for (const from of [2, 3, 4, 5]) {
    const ready = leader.receiveDurably(from, appendResponse({ term: 4, matchIndex: 2, prevLogIndex: 1 }));
    assertEquals([leader.view.commitIndex, ready.committed], [0, []]);
  }
});

Deno.test("§5.4.2 committing an entry from the current term commits all preceding entries", () => {
  const leader = createLeader(FIVE, 4, logOf(1, 2));
  leader.receiveDurably(2, appendResponse({ term: 4, matchIndex: 3 }));
  assertEquals(leader.view.commitIndex, 0);
  assertReady(leader.receiveDurably(3, appendResponse({ term: 4, matchIndex: 3 })), {
    committed: [...logOf(1, 2), noop(3, 4)],
    events: [{ kind: "committed", upTo: 3 }],
  });
});

Deno.test("§5.4.2 the commit index is the highest index replicated on a majority", () => {
  const leader = createLeader(FIVE, 1);
  for (let token = 1; token <= 9; token++) leader.propose(token);
  leader.settle();
  const commits = [10, 4, 7, 9].map((matchIndex, at) => {
    leader.receiveDurably(at + 2, appendResponse({ term: 1, matchIndex }));
    return leader.view.commitIndex;
  });
  assertEquals(commits, [0, 4, 7, 9], "the median of five, including the leader's 10");
});

/**
 * Figure 8 up to (c). (a) S1 replicated entry 2 of term 2 to S2. (b) S5 won term 3 with votes from S3 and S4,
 * and appended a different entry 2. (c) S1 has won term 4 and has not replicated anything in it yet.
 */
function figure8(): RaftCluster {
  const cluster = new RaftCluster(5, (id) => ({
    entries: id === 1 || id === 2 ? logOf(1, 2) : id === 5 ? logOf(1, 3) : logOf(1),
    hardState: { currentTerm: id >= 3 ? 3 : 2, votedFor: id === 1 || id === 2 ? 1 : 5 },
  }));
  cluster.crash(5);
  cluster.partition([1, 2, 3]);
  // Elect S1 with votes from S2 and S3, dropping its AppendEntries.
  for (const id of [2, 3]) cluster.server(id).wait(200);
  const s1 = cluster.server(1);
  s1.waitForWake();
  for (let rounds = 0; s1.view.role !== "leader"; rounds++) {
    assert(rounds < 20, "S1 is not elected");
    // The first attempt only reveals that S3 is already in term 3.
    if (s1.view.role === "follower" && s1.view.currentTerm === 3) s1.waitForWake();
    for (const server of cluster.alive) cluster.send(server.id, server.settle().messages);
    const packets = cluster.packets;
    cluster.packets = [];
    for (const packet of packets) {
      if (packet.message.type !== "AppendEntriesRequest") cluster.deliver(packet);
    }
  }
  assertEquals(s1.view.currentTerm, 4);
  assertEquals(cluster.leaders, [1]);
  return cluster;
}

/** Replicates S1's entries up to `upTo`, and no further, to one server. */
function replicate(cluster: RaftCluster, to: number, upTo: number): void {
  const s1 = cluster.server(1);
  const ready = cluster.server(to).receiveDurably(
    1,
    appendRequest({
      term: s1.view.currentTerm,
      prevLogIndex: 1,
      prevLogTerm: 1,
      leaderCommit: s1.view.commitIndex,
      entries: s1.view.log.slice(1, upTo),
    }),
  );
  for (const { message } of findSent(ready, "AppendEntriesResponse")) s1.receiveDurably(to, message);
}

Deno.test("§5.4.2 Figure 8 (d): an old entry on a majority may be overwritten, so it was not committed", () => {
  const cluster = figure8();
  replicate(cluster, 3, 2);
  const [s1, s2, s3] = [1, 2, 3].map((id) => cluster.server(id));
  assertEquals([s1, s2, s3].map((server) => server?.disk.entries[1]?.term), [2, 2, 2], "a majority has it");
  assertEquals(s1?.view.commitIndex, 0, "it must not be committed");
  assertEquals(s1?.applied, []);

  // S1 crashes; S5 is elected by S2, S3 and S4, whose logs end with terms 2, 2 and 1: its own ends with 3.
  cluster.crash(1);
  cluster.heal();
  cluster.restart(5);
  for (let tries = 0; tries < 5 && cluster.leaders.length === 0; tries++) {
    for (const id of [2, 3, 4]) {
      const server = cluster.server(id);
      server.wait(Math.max(0, server.nextWakeMs() - 1 - server.nowMs));
    }
    cluster.server(5).waitForWake();
    cluster.run();
  }
  assertEquals(cluster.leaders, [5]);
  cluster.heartbeat(5);
  const term = cluster.server(5).view.currentTerm;
  for (const id of [2, 3, 4, 5]) {
    assertEquals(termsOf(cluster.server(id).disk.entries), [1, 3, term], `S${id}`);
    assertEquals(cluster.server(id).view.commitIndex, 3, `S${id}`);
  }
});

Deno.test("§5.4.2 Figure 8 (e): S5 cannot win once an entry from S1's term is on a majority", () => {
  const cluster = figure8();
  replicate(cluster, 2, 3);
  replicate(cluster, 3, 3);
  const s1 = cluster.server(1);
  assertEquals(s1.view.commitIndex, 3);
  assertEquals(termsOf(s1.applied), [1, 2, 4]);

  cluster.crash(1);
  cluster.heal();
  cluster.restart(5);
  for (let tries = 0; tries < 5; tries++) {
    for (const id of [2, 3, 4]) {
      const server = cluster.server(id);
      server.wait(Math.max(0, server.nextWakeMs() - 1 - server.nowMs));
    }
    cluster.server(5).waitForWake();
    cluster.run();
    assertEquals(cluster.leaders, [], "S5 has S4's vote at most");
  }
  cluster.elect(2);
  cluster.heartbeat(2);
  for (const id of [2, 3, 4, 5]) {
    assertEquals(termsOf(cluster.server(id).disk.entries).slice(0, 3), [1, 2, 4], `S${id}`);
  }
});

Deno.test("§5.4.3 servers apply the same entries at the same indexes, in order, each once", () => {
  const cluster = new RaftCluster(5);
  cluster.elect(1);
  for (let token = 1; token <= 5; token++) cluster.commit(1, token);
  cluster.crash(1);
  cluster.elect(4);
  for (let token = 6; token <= 9; token++) cluster.commit(4, token);
  cluster.heartbeat(4);
  for (const server of cluster.alive) {
    assertEquals(server.applied.map((entry) => entry.index), Array.from({ length: 11 }, (_, at) => at + 1));
    assertEquals(server.applied, cluster.server(4).applied);
  }
});
