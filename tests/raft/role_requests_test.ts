/** What a person can have a server do about its role (src/raft/server.ts). */
import { assertEquals } from "@std/assert";
import type { WishedRole } from "../../src/raft/mod.ts";
import { TestCluster } from "./cluster.ts";
import { ELECTION_MAX_MS, membersOf, settledLeaderOf, TestServer } from "./harness.ts";
import { appendRequest, eventsOf, sentOf } from "./messages.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/role_requests.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function wish(cluster: TestCluster, node: number, role: WishedRole): void {
  cluster.server(node).step({ kind: "newState", role });
  cluster.run();
}

/** A cluster of three that node 1 leads. */
function ledByOne(): TestCluster {
  const cluster = new TestCluster(3);
  cluster.elect(1);
  cluster.commit(1, 1);
  return cluster;
}

Deno.test("thesis §3.10: a follower that is to lead asks its leader, which hands over", () => {
  const cluster = ledByOne();
  wish(cluster, 2, "leader");
  assertEquals(cluster.leaders, [2]);
  assertEquals(cluster.delivered.get("LeadershipRequest"), 1);
  assertEquals(cluster.delivered.get("TimeoutNowRequest"), 1);
});

Deno.test("thesis §9.6: a follower that is to stand is refused while a leader is alive, and deposes nobody", () => {
  const cluster = ledByOne();
  const term = cluster.server(1).view.currentTerm;
  wish(cluster, 3, "candidate");
  assertEquals(cluster.server(3).view.role, "preCandidate");
  cluster.heartbeat(1);
  assertEquals(cluster.leaders, [1]);
  assertEquals(cluster.alive.map(({ view }) => view.currentTerm), [term, term, term]);
});

Deno.test("a leader that is to follow steps down in its term, and somebody is elected after a timeout", () => {
  const cluster = ledByOne();
  const { currentTerm, votedFor } = cluster.server(1).view;
  wish(cluster, 1, "follower");
  assertEquals(cluster.leaders, []);
  const { view } = cluster.server(1);
  assertEquals([view.role, view.currentTerm, view.votedFor], ["follower", currentTerm, votedFor]);
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals(cluster.leaders.length, 1);
});

Deno.test("a leader that is to stand gives its place up first", () => {
  const leader = settledLeaderOf([1, 2, 3], 2, []);
  leader.step({ kind: "newState", role: "candidate" });
  const ready = leader.settle();
  assertEquals(eventsOf(ready, "role").map(({ from, to }) => [from, to]), [
    ["leader", "follower"],
    ["follower", "preCandidate"],
  ]);
});

Deno.test("who has the role already, or may not have it, says so and does nothing", () => {
  const refusalOf = (server: TestServer, role: WishedRole) => {
    server.step({ kind: "newState", role });
    const ready = server.settle();
    assertEquals([ready.messages, ready.persist], [[], undefined]);
    return eventsOf(ready, "wishRefused").map(({ reason }) => reason);
  };
  const leader = settledLeaderOf([1, 2, 3], 2, []);
  golden("already-leader", refusalOf(leader, "leader"));
  const learner = new TestServer(3, [1, 2], { configuration: membersOf([1, 2], [3]) });
  golden("already-follower", refusalOf(learner, "follower"));
  golden("non-voter", refusalOf(learner, "candidate"));
  learner.receiveDurably(1, appendRequest({ term: 1 }));
  golden("non-voter", refusalOf(learner, "leader"));
  const lost = new TestServer(1, [1, 2, 3], { recall: "lost" });
  lost.settle();
  golden("rejoining", refusalOf(lost, "leader"));
});

Deno.test("only the leader of that term hands over, and only to a voter that it hears", () => {
  const leader = settledLeaderOf([1, 2, 3], 2, [], { configuration: membersOf([1, 2, 3], [4]) });
  const term = leader.view.currentTerm;
  const ignoredBy = (server: TestServer, from: number, requestTerm: number) => {
    const ready = server.receiveDurably(from, { type: "LeadershipRequest", term: requestTerm });
    assertEquals(sentOf(ready, "TimeoutNowRequest"), []);
    return eventsOf(ready, "ignored").map(({ reason }) => reason);
  };
  golden("not-leader", ignoredBy(leader, 2, term - 1));
  golden("learner", ignoredBy(leader, 4, term));
  const follower = new TestServer(1, [1, 2, 3]);
  golden("not-leader", ignoredBy(follower, 2, 1));
});
