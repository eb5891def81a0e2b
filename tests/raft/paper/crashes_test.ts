import { assert, assertEquals, assertGreaterOrEqual, assertLessOrEqual } from "@std/assert";
import { RaftCluster } from "../cluster.ts";
import {
  ELECTION_MAX_MS,
  ELECTION_MIN_MS,
  HEARTBEAT_MS,
  seededRandom,
  TestServer,
} from "../../support/raft/harness.ts";
import {
  appendRequest,
  assertReady,
  command,
  findSent,
  logOf,
  voteRequest,
} from "../../support/raft/messages.ts";

const VOTERS = [1, 2, 3];

Deno.test("§5.5 AppendEntries is idempotent", () => {
  const server = new TestServer(1, VOTERS);
  const request = appendRequest({ term: 1, leaderCommit: 1, entries: [command(1, 1), command(2, 1)] });
  const first = server.receiveDurably(2, request);
  const diskBefore = structuredClone(server.disk);
  assertReady(server.receiveDurably(2, request), {
    messages: findSent(first, "AppendEntriesResponse"),
  });
  assertEquals(server.disk, diskBefore);
  assertEquals(server.applied.length, 1);
});

Deno.test("§5.5 the leader retries until a crashed follower responds", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  cluster.crash(3);
  cluster.commit(1, 1);
  cluster.heartbeat(1);
  cluster.restart(3);
  assertEquals(cluster.server(3).log.length, 1, "its log is unchanged");
  cluster.heartbeat(1);
  assertEquals(cluster.server(3).log, cluster.server(1).log);
});

Deno.test("§5.5 a server that crashes after campaigning restarts as a follower and can win again", () => {
  const cluster = new RaftCluster(3);
  cluster.server(1).waitForWake();
  cluster.run();
  assertEquals(cluster.leaders, [1]);
  const term = cluster.server(1).view.currentTerm;
  cluster.restart(1);
  assertEquals(cluster.server(1).view.role, "follower");
  cluster.elect(1);
  assertEquals(cluster.server(1).view.currentTerm, term + 1);
});

Deno.test("§5.5 a follower that crashed between writing and responding acknowledges the retry", () => {
  const server = new TestServer(1, VOTERS);
  const request = appendRequest({ term: 1, entries: [command(1, 1)] });
  assertEquals(server.receive(2, request).messages, []);
  server.restart(1);
  const ready = server.receiveDurably(2, request);
  assertEquals(ready.persist, undefined, "it is on the disk already");
  assertEquals(findSent(ready, "AppendEntriesResponse").map(({ message }) => message.matchIndex), [1]);
});

Deno.test("§5.5 without a persisted commit index, nothing is applied at startup", () => {
  const server = new TestServer(1, VOTERS, {
    entries: logOf(1, 1, 2),
    hardState: { currentTerm: 2, votedFor: 2 },
  });
  server.wait(1);
  assertReady(server.settle(), {});
  assertEquals([server.view.commitIndex, server.view.lastApplied], [0, 0]);
});

Deno.test("§5.5 committed entries survive a crash of all servers", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  for (let token = 1; token <= 5; token++) cluster.commit(1, token);
  const committed = cluster.server(1).applied;
  for (const id of VOTERS) cluster.crash(id);
  cluster.packets = [];
  for (const id of VOTERS) cluster.restart(id);
  cluster.wait(2 * ELECTION_MAX_MS);
  assertEquals(cluster.leaders.length, 1);
  for (const server of cluster.alive) assertEquals(server.applied.slice(0, 6), committed);
});

Deno.test("§5.5 a crash in the middle of a batch keeps a prefix of it, and the leader fills in the rest", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  for (let token = 1; token <= 5; token++) cluster.server(1).propose(token);
  cluster.send(1, cluster.server(1).take().messages);
  for (const packet of cluster.packets.splice(0)) cluster.deliver(packet);
  cluster.server(3).take();
  cluster.restart(3, 0, 2);
  assertEquals(cluster.server(3).log.length, 3, "the no-op and two of five");
  cluster.run();
  cluster.heartbeat(1);
  assertEquals(cluster.server(3).log, cluster.server(1).log);
  assertEquals(cluster.server(1).view.commitIndex, 6);
});

Deno.test("§5.6 leadership is stable while nothing fails", () => {
  const cluster = new RaftCluster(5);
  cluster.elect(2);
  cluster.wait(20 * ELECTION_MAX_MS);
  assertEquals(cluster.leaders, [2]);
  assertEquals(cluster.alive.map((server) => server.view.currentTerm), [1, 1, 1, 1, 1]);
});

Deno.test("§5.6 a leader sends each follower one heartbeat per interval", () => {
  const cluster = new RaftCluster(3);
  const leader = cluster.elect(1);
  for (let beats = 0; beats < 3; beats++) {
    assertEquals(leader.nextWakeMs() - leader.nowMs, HEARTBEAT_MS);
    leader.wait(HEARTBEAT_MS - 1);
    assertReady(leader.settle(), {});
    leader.wait(1);
    assertEquals(findSent(leader.take(), "AppendEntriesRequest").map(({ to }) => to), [2, 3]);
    for (const from of [2, 3]) {
      const response = cluster.server(from).receiveDurably(1, appendRequest({ term: 1 }));
      for (const { message } of response.messages) leader.receiveDurably(from, message);
    }
  }
});

Deno.test("§5.6 a crashed leader is replaced within two election timeouts", () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = seededRandom(seed);
    const cluster = new RaftCluster(3, () => ({ random }));
    cluster.elect(1);
    cluster.heartbeat(1);
    cluster.crash(1);
    let waitedMs = 0;
    for (; cluster.leaders.length === 0; waitedMs += 5) {
      assert(waitedMs < 2 * ELECTION_MAX_MS, `seed ${seed}: no leader`);
      cluster.wait(5);
    }
    assertGreaterOrEqual(waitedMs, ELECTION_MIN_MS - 5);
    assertLessOrEqual(waitedMs, 2 * ELECTION_MAX_MS);
  }
});

Deno.test("§5.6 a backward clock step does not extend a timeout", () => {
  const server = new TestServer(1, VOTERS);
  server.wait(200);
  server.nowMs = -5000;
  server.wait(0);
  assertEquals(server.nextWakeMs(), -5000 + 70);
  server.wait(69);
  assertEquals(server.view.role, "follower");
  server.wait(1);
  assertEquals(server.view.role, "preCandidate");
});

Deno.test("§5.5 a voter that crashed before its vote was durable has not voted", () => {
  const server = new TestServer(1, VOTERS);
  assertEquals(server.receive(2, voteRequest(1)).messages, []);
  server.restart();
  assertEquals(server.disk.hardState, { currentTerm: 0, votedFor: 0 });
  const ready = server.receiveDurably(3, voteRequest(1));
  assertEquals(findSent(ready, "RequestVoteResponse").map(({ message }) => message.voteGranted), [true]);
});
