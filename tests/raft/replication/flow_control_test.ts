import { assert, assertEquals, assertLessOrEqual } from "@std/assert";
import type { Ready } from "../../../src/raft/mod.ts";
import { type Packet, RaftCluster } from "../cluster.ts";
import { acknowledge, createLeader, HEARTBEAT_MS, type TestServer } from "../../support/raft/harness.ts";
import { appendResponse, assertReady, findSent, logOf } from "../../support/raft/messages.ts";

const VOTERS = [1, 2, 3];

/** A leader in term 1 with follower 2 in `replicate` mode. */
function leaderInPipeline(options: Parameters<typeof createLeader>[3] = {}): TestServer {
  const leader = createLeader(VOTERS, 1, [], options);
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 1 }));
  assertEquals(progressOf(leader).mode, "replicate");
  return leader;
}

function progressOf(leader: TestServer) {
  const progress = leader.view.progress?.get(2);
  assert(progress !== undefined);
  return progress;
}

/** The requests to node 2, as [prevLogIndex, entry count]. */
function toNode2(ready: Ready): [number, number][] {
  return findSent(ready, "AppendEntriesRequest").filter(({ to }) => to === 2)
    .map(({ message }) => [message.prevLogIndex, message.entries.length]);
}

/** Proposes `count` commands, one per `Ready`, and returns the requests to node 2. */
function proposeEach(leader: TestServer, count: number): [number, number][] {
  return Array.from({ length: count }, (_, at) => {
    leader.propose(at + 1);
    return toNode2(leader.settle());
  }).flat();
}

/** A two-node cluster in term 1, with `count` single-command requests not yet delivered. */
function clusterWithPipeline(count: number): { cluster: RaftCluster; requests: Packet[] } {
  const cluster = new RaftCluster(2);
  const leader = cluster.elect(1);
  for (let token = 1; token <= count; token++) {
    leader.propose(token);
    cluster.send(1, leader.settle().messages);
  }
  const requests = cluster.packets;
  cluster.packets = [];
  assertEquals(requests.length, count);
  return { cluster, requests };
}

function assertLogsMatch(cluster: RaftCluster): void {
  const [first, ...others] = [...cluster.servers.values()];
  for (const other of others) assertEquals(other.log, first?.log);
}

Deno.test("in replicate mode a leader pipelines requests, sending each entry once", () => {
  assertEquals(proposeEach(leaderInPipeline(), 4), [[1, 1], [2, 1], [3, 1], [4, 1]]);
});

Deno.test("in probe mode a leader sends one request at a time until the logs match", () => {
  const leader = createLeader(VOTERS, 2, logOf(1, 1, 1));
  assertEquals(proposeEach(leader, 3), []);
  assertEquals(
    toNode2(leader.receiveDurably(2, appendResponse({ term: 2, matchIndex: 4, prevLogIndex: 3 }))),
    [[
      4,
      3,
    ]],
  );
});

Deno.test("the window limits requests in flight, and queued entries are batched when it opens", () => {
  const leader = leaderInPipeline({ maxInflightAppends: 3 });
  assertEquals(proposeEach(leader, 10), [[1, 1], [2, 1], [3, 1]]);
  assertEquals(progressOf(leader).inflight.map(({ lastIndex }) => lastIndex), [2, 3, 4]);
  const ready = leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 2, prevLogIndex: 1 }));
  assertEquals(toNode2(ready), [[4, 7]]);
});

Deno.test("acknowledgements are cumulative, and a duplicate frees no window slot", () => {
  const leader = leaderInPipeline({ maxInflightAppends: 3 });
  proposeEach(leader, 3);
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 4, prevLogIndex: 3 }));
  assertEquals(progressOf(leader).inflight, []);
  proposeEach(leader, 3);
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 4, prevLogIndex: 3 }));
  assertEquals(progressOf(leader).inflight.map(({ lastIndex }) => lastIndex), [5, 6, 7]);
});

Deno.test("empty heartbeats continue while the window is full", () => {
  const leader = leaderInPipeline({ maxInflightAppends: 2 });
  proposeEach(leader, 5);
  leader.wait(HEARTBEAT_MS);
  assertEquals(toNode2(leader.settle()), [[3, 0]]);
});

Deno.test("requests are limited in bytes, and an oversized entry is sent alone", () => {
  const leader = leaderInPipeline({ maxAppendBytes: 100 });
  leader.step({
    kind: "propose",
    proposals: [40, 40, 40, 500, 10, 90, 1].map((size, token) => ({ token, data: new Uint8Array(size) })),
  });
  assertEquals(toNode2(leader.settle()), [[1, 2], [3, 1], [4, 1], [5, 2], [7, 1]]);
});

for (const lost of [0, 2, 4]) {
  Deno.test(`entries are resent if pipelined request ${lost + 1} of 5 is lost`, () => {
    const { cluster, requests } = clusterWithPipeline(5);
    for (const [at, packet] of requests.entries()) if (at !== lost) cluster.deliver(packet);
    cluster.run();
    if (lost === 4) {
      assertEquals(cluster.server(2).log.length, 5, "no later request has revealed the loss");
      cluster.heartbeat(1);
    }
    assertLogsMatch(cluster);
    assertEquals(cluster.server(1).view.commitIndex, 6);
  });
}

Deno.test("the next heartbeat detects the loss of a whole pipeline", () => {
  const { cluster } = clusterWithPipeline(16);
  cluster.heartbeat(1);
  assertLogsMatch(cluster);
  assertEquals(cluster.server(1).view.commitIndex, 17);
});

Deno.test("a heartbeat response makes up for lost acknowledgements", () => {
  const { cluster, requests } = clusterWithPipeline(16);
  for (const packet of requests) cluster.deliver(packet);
  cluster.server(2).settle();
  assertEquals(cluster.server(1).view.commitIndex, 1);
  const before = cluster.delivered.get("AppendEntriesRequest") ?? 0;
  cluster.heartbeat(1);
  assertEquals(cluster.server(1).view.commitIndex, 17);
  assertEquals((cluster.delivered.get("AppendEntriesRequest") ?? 0) - before, 1, "nothing was sent twice");
});

Deno.test("a pipeline delivered in reverse converges within a few messages", () => {
  const { cluster, requests } = clusterWithPipeline(10);
  const before = cluster.delivered.get("AppendEntriesRequest") ?? 0;
  for (const packet of requests.toReversed()) cluster.deliver(packet);
  cluster.run();
  cluster.heartbeat(1);
  assertLogsMatch(cluster);
  const sentAgain = (cluster.delivered.get("AppendEntriesRequest") ?? 0) - before - requests.length;
  assertLessOrEqual(sentAgain, 5);
});

Deno.test("late rejections from an abandoned pipeline are ignored", () => {
  const leader = leaderInPipeline();
  proposeEach(leader, 6);
  const rejection = (prevLogIndex: number) =>
    appendResponse({ term: 1, success: false, prevLogIndex, conflictIndex: 3 });
  assertEquals(toNode2(leader.receiveDurably(2, rejection(3))), [[2, 5]]);
  for (const prevLogIndex of [4, 5, 6]) {
    assertEquals(toNode2(leader.receiveDurably(2, rejection(prevLogIndex))), []);
  }
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 7, prevLogIndex: 2 }));
  assertReady(leader.receiveDurably(2, rejection(3)), {});
  assertEquals([progressOf(leader).mode, progressOf(leader).nextIndex], ["replicate", 8]);
});

Deno.test("a conflict hint never rewinds replication past matchIndex", () => {
  const leader = leaderInPipeline();
  proposeEach(leader, 6);
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 4, prevLogIndex: 3 }));
  const rejection = appendResponse({ term: 1, success: false, prevLogIndex: 5, conflictIndex: 1 });
  assertEquals(toNode2(leader.receiveDurably(2, rejection)), [[4, 3]]);
});

Deno.test("a leader resumes after its own last entry of the hinted term", () => {
  // The follower has four entries of term 4 from index 4 on, the leader two.
  const leader = createLeader(VOTERS, 6, logOf(1, 1, 1, 4, 4, 5, 5));
  const rejection = { success: false, prevLogIndex: 7, conflictTerm: 4, conflictIndex: 4 };
  assertEquals(toNode2(leader.receiveDurably(2, appendResponse({ term: 6, ...rejection }))), [[5, 3]]);
});

Deno.test("a follower that loses its unsynced tail in a crash receives it again", () => {
  const { cluster, requests } = clusterWithPipeline(5);
  for (const packet of requests) cluster.deliver(packet);
  cluster.server(2).take();
  cluster.restart(2, 0, 2);
  assertEquals(cluster.server(2).log.length, 3);
  cluster.heartbeat(1);
  assertLogsMatch(cluster);
  assertEquals(cluster.server(1).view.commitIndex, 6);
});

Deno.test("an unreachable follower gets one probe, then only empty heartbeats", () => {
  const leader = createLeader(VOTERS, 2, logOf(1, 1, 1));
  leader.receiveDurably(3, appendResponse({ term: 2, matchIndex: 4, prevLogIndex: 3 }));
  for (let beats = 0; beats < 5; beats++) {
    leader.propose(beats);
    leader.read(beats);
    leader.wait(HEARTBEAT_MS);
    for (const [, entries] of toNode2(leader.settle())) assertEquals(entries, 0);
    acknowledge(leader, 3);
  }
  assertEquals(leader.reads.length, 5);
  // One heartbeat response is enough to resume replication.
  assertEquals(
    toNode2(leader.receiveDurably(2, appendResponse({ term: 2, matchIndex: 3, prevLogIndex: 3 }))),
    [[
      3,
      6,
    ]],
  );
});

Deno.test("a follower that lost acknowledged entries does not cause a tight retry loop", () => {
  const leader = leaderInPipeline();
  proposeEach(leader, 4);
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 5, prevLogIndex: 4 }));
  const lost = (prevLogIndex: number) =>
    appendResponse({ term: 1, success: false, prevLogIndex, conflictIndex: 1 });
  leader.wait(HEARTBEAT_MS);
  assertEquals(toNode2(leader.settle()), [[5, 0]]);
  assertEquals(toNode2(leader.receiveDurably(2, lost(5))), []);
  let sent = 0;
  for (let beats = 0; beats < 10; beats++) {
    leader.propose(9);
    leader.wait(HEARTBEAT_MS);
    const requests = toNode2(leader.settle());
    for (const [prevLogIndex] of requests) {
      assertLessOrEqual(++sent, 40, "requests and rejections are looping");
      requests.push(...toNode2(leader.receiveDurably(2, lost(prevLogIndex))));
    }
    leader.receiveDurably(3, appendResponse({ term: 1 }));
  }
  assertEquals(progressOf(leader).matchIndex, 5, "matchIndex never decreases");
});

for (
  const { dataBytes, maxAppendBytes, requests } of [
    { dataBytes: 100, maxAppendBytes: 1 << 20, requests: 2 },
    { dataBytes: 100, maxAppendBytes: 1 << 16, requests: 17 },
  ]
) {
  Deno.test(`catching up on 10,000 entries of ${dataBytes} B takes ${requests} requests of up to ${maxAppendBytes} B`, () => {
    const cluster = new RaftCluster(3, () => ({ maxAppendBytes }));
    const leader = cluster.elect(1);
    cluster.crash(3);
    const data = new Uint8Array(dataBytes);
    leader.step({
      kind: "propose",
      proposals: Array.from({ length: 10_000 }, (_, token) => ({ token, data })),
    });
    cluster.run();
    assertEquals(leader.view.commitIndex, 10_001);
    cluster.restart(3);
    let received = 0;
    leader.wait(HEARTBEAT_MS);
    for (let rounds = 0; cluster.server(3).view.lastLogIndex < 10_001; rounds++) {
      assert(rounds < 20, "no progress");
      for (const server of cluster.alive) cluster.send(server.id, server.settle().messages);
      const packets = cluster.packets;
      cluster.packets = [];
      for (const packet of packets) {
        if (packet.to === 3) received++;
        cluster.deliver(packet);
      }
    }
    assertEquals(received, requests);
    assertLogsMatch(cluster);
  });
}

Deno.test("a follower with a stalled disk receives at most one window, then catches up", () => {
  const cluster = new RaftCluster(3, () => ({ maxInflightAppends: 4 }));
  const leader = cluster.elect(1);
  let toStalled = 0;
  for (let token = 1; token <= 50; token++) {
    leader.propose(token);
    for (let rounds = 0; rounds < 3; rounds++) {
      for (const id of [1, 2]) cluster.send(id, cluster.server(id).settle().messages);
      cluster.send(3, cluster.server(3).take().messages); // its writes never complete
      const packets = cluster.packets;
      cluster.packets = [];
      for (const packet of packets) {
        if (packet.to === 3) toStalled++;
        cluster.deliver(packet);
      }
    }
  }
  assertEquals(leader.view.commitIndex, 51);
  assertEquals(toStalled, 4);
  cluster.run();
  assertLogsMatch(cluster);
});

Deno.test("a request never exceeds the wire limit on entry count", () => {
  const leader = leaderInPipeline();
  const data = new Uint8Array();
  const proposals = Array.from({ length: 20_000 }, (_, token) => ({ token, data }));
  leader.step({ kind: "propose", proposals });
  assertEquals(toNode2(leader.take()), [[1, 16_384], [16_385, 3_616]]);
});

Deno.test("one iteration reads at most 2,048 small entries from disk per follower", () => {
  const leader = createLeader(VOTERS, 1, [], { loadedLogBytes: 0 });
  const proposals = Array.from({ length: 5_000 }, (_, token) => ({ token, data: new Uint8Array() }));
  leader.step({ kind: "propose", proposals });
  leader.settle();
  leader.receiveDurably(3, appendResponse({ term: 1, matchIndex: 5_001 }));
  leader.wait(1); // unloads the entries from memory
  const { messages } = leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 1 }));
  assertEquals(messages.map(({ unloadedUpTo }) => unloadedUpTo), [1_025, 2_049]);
});

Deno.test("a delayed acknowledgement does not lower matchIndex or nextIndex", () => {
  const leader = leaderInPipeline();
  proposeEach(leader, 4);
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 5, prevLogIndex: 4 }));
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 2, prevLogIndex: 1 }));
  assertEquals([progressOf(leader).matchIndex, progressOf(leader).nextIndex], [5, 6]);
});

/** Proposes `count` commands of 30 B, one per `Ready`, and returns the number of requests to node 2. */
function sendThirtyBytes(leader: TestServer, count: number): number {
  let sent = 0;
  for (let token = 0; token < count; token++) {
    leader.step({ kind: "propose", proposals: [{ token, data: new Uint8Array(30) }] });
    sent += toNode2(leader.settle()).length;
  }
  return sent;
}

Deno.test("the window limits bytes in flight, overshooting by at most one request", () => {
  const leader = leaderInPipeline({ maxInflightBytes: 100 });
  assertEquals([sendThirtyBytes(leader, 10), progressOf(leader).inflightBytes], [4, 120]);
  // A cumulative acknowledgement opens the window, and the queued entries are sent as one request.
  const some = leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 3, prevLogIndex: 1 }));
  assertEquals([toNode2(some), progressOf(leader).inflightBytes], [[[5, 6]], 240]);
  const more = leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 11, prevLogIndex: 5 }));
  assertEquals([toNode2(more), progressOf(leader).inflightBytes], [[], 0]);
  assertEquals(sendThirtyBytes(leader, 1), 1);
});

Deno.test("an entry larger than the window is sent alone and blocks the next until acknowledged", () => {
  const leader = leaderInPipeline({ maxInflightBytes: 100, maxAppendBytes: 50 });
  const proposals = [500, 1, 500].map((size, token) => ({ token, data: new Uint8Array(size) }));
  leader.step({ kind: "propose", proposals });
  assertEquals(toNode2(leader.settle()), [[1, 1]]);
  const next = leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 2, prevLogIndex: 1 }));
  assertEquals(toNode2(next), [[2, 1], [3, 1]]);
});

Deno.test("returning to probe mode resets the bytes in flight", () => {
  const leader = leaderInPipeline({ maxInflightBytes: 100 });
  sendThirtyBytes(leader, 10);
  const rejection = appendResponse({ term: 1, success: false, prevLogIndex: 3, conflictIndex: 2 });
  assertEquals(toNode2(leader.receiveDurably(2, rejection)), [[1, 10]]);
  assertEquals([progressOf(leader).mode, progressOf(leader).inflightBytes], ["probe", 0]);
});

Deno.test("windows are per follower, so a slow one does not throttle the others", () => {
  const leader = leaderInPipeline({ maxInflightBytes: 100 });
  leader.receiveDurably(3, appendResponse({ term: 1, matchIndex: 1 }));
  let toTwo = 0;
  let toThree = 0;
  for (let token = 0; token < 20; token++) {
    leader.step({ kind: "propose", proposals: [{ token, data: new Uint8Array(30) }] });
    const ready = leader.settle();
    toTwo += toNode2(ready).length;
    toThree += findSent(ready, "AppendEntriesRequest").filter(({ to }) => to === 3).length;
    leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: token + 2, prevLogIndex: token + 1 }));
  }
  assertEquals([toTwo, toThree, leader.view.commitIndex], [20, 4, 21]);
});
