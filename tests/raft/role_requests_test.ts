/** Role changes requested by an operator. */
import { assertEquals } from "@std/assert";
import type { RequestedRole } from "../../src/raft/mod.ts";
import { RaftCluster } from "./cluster.ts";
import {
  createSettledLeader,
  ELECTION_MAX_MS,
  initialConfiguration,
  TestServer,
} from "../support/raft/harness.ts";
import { appendRequest, findEvents, findSent } from "../support/raft/messages.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/role_requests.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function requestRole(cluster: RaftCluster, node: number, role: RequestedRole): void {
  cluster.server(node).step({ kind: "newState", role });
  cluster.run();
}

/** A cluster of three that node 1 leads. */
function createCluster(): RaftCluster {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  cluster.commit(1, 1);
  return cluster;
}

Deno.test("thesis §3.10 requesting the leader role triggers a leadership transfer", () => {
  const cluster = createCluster();
  requestRole(cluster, 2, "leader");
  assertEquals(cluster.leaders, [2]);
  assertEquals(cluster.delivered.get("LeadershipRequest"), 1);
  assertEquals(cluster.delivered.get("TimeoutNowRequest"), 1);
});

Deno.test("thesis §9.6 requesting the candidate role does not depose a live leader", () => {
  const cluster = createCluster();
  const term = cluster.server(1).view.currentTerm;
  requestRole(cluster, 3, "candidate");
  assertEquals(cluster.server(3).view.role, "preCandidate");
  cluster.heartbeat(1);
  assertEquals(cluster.leaders, [1]);
  assertEquals(cluster.alive.map(({ view }) => view.currentTerm), [term, term, term]);
});

Deno.test("requesting the follower role makes a leader step down within its term", () => {
  const cluster = createCluster();
  const { currentTerm, votedFor } = cluster.server(1).view;
  requestRole(cluster, 1, "follower");
  assertEquals(cluster.leaders, []);
  const { view } = cluster.server(1);
  assertEquals([view.role, view.currentTerm, view.votedFor], ["follower", currentTerm, votedFor]);
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals(cluster.leaders.length, 1);
});

Deno.test("requesting the candidate role makes a leader step down first", () => {
  const leader = createSettledLeader([1, 2, 3], 2, []);
  leader.step({ kind: "newState", role: "candidate" });
  const ready = leader.settle();
  assertEquals(findEvents(ready, "role").map(({ from, to }) => [from, to]), [
    ["leader", "follower"],
    ["follower", "preCandidate"],
  ]);
});

Deno.test("a request for the current role or a disallowed one is rejected without side effects", () => {
  const rejectionReasons = (server: TestServer, role: RequestedRole) => {
    server.step({ kind: "newState", role });
    const ready = server.settle();
    assertEquals([ready.messages, ready.persist], [[], undefined]);
    return findEvents(ready, "roleChangeRejected").map(({ reason }) => reason);
  };
  const leader = createSettledLeader([1, 2, 3], 2, []);
  golden("already-leader", rejectionReasons(leader, "leader"));
  const learner = new TestServer(3, [1, 2], { configuration: initialConfiguration([1, 2], [3]) });
  golden("already-follower", rejectionReasons(learner, "follower"));
  golden("non-voter", rejectionReasons(learner, "candidate"));
  learner.receiveDurably(1, appendRequest({ term: 1 }));
  golden("non-voter", rejectionReasons(learner, "leader"));
  const lost = new TestServer(1, [1, 2, 3], { diskState: "damaged" });
  lost.settle();
  golden("rejoining", rejectionReasons(lost, "leader"));
});

Deno.test("LeadershipRequest is ignored unless a voter sends it to the leader of that term", () => {
  const leader = createSettledLeader([1, 2, 3], 2, [], {
    configuration: initialConfiguration([1, 2, 3], [4]),
  });
  const term = leader.view.currentTerm;
  const ignoredBy = (server: TestServer, from: number, requestTerm: number) => {
    const ready = server.receiveDurably(from, { type: "LeadershipRequest", term: requestTerm });
    assertEquals(findSent(ready, "TimeoutNowRequest"), []);
    return findEvents(ready, "ignored").map(({ reason }) => reason);
  };
  golden("not-leader", ignoredBy(leader, 2, term - 1));
  golden("learner", ignoredBy(leader, 4, term));
  const follower = new TestServer(1, [1, 2, 3]);
  golden("not-leader", ignoredBy(follower, 2, 1));
});
