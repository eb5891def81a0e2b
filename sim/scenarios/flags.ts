/**
 * Scenarios for the flags meant for a single start: `--new-cluster` and `--rejoin`.
 *
 * @module
 */
import { initialConfiguration } from "../bootstrap.ts";
import { scenario } from "../dsl/scenario.ts";
import type { ScenarioContext } from "../dsl/context.ts";
import { hasEntries } from "./filters.ts";

/**
 * Nodes 1 and 3 commit a write that node 2 lacks. Node 1 crashes, and node 3 is wiped and bootstraps alone.
 */
function loseWriteAndBootstrap(c: ScenarioContext): void {
  c.isolate(2);
  c.put("x", "1");
  c.crash(1);
  c.directories.leaveFlag(3, "newCluster");
  c.wipe(3);
  c.restart(3);
  c.until("node 3 has bootstrapped", () => c.role(3) === "preCandidate");
}

export const FLAG_SCENARIOS = [
  scenario("flags-left", {
    nodes: 3,
    description: "leaving --new-cluster or --rejoin in a unit file loses no data",
    source: "a unit file that was written for the first start",
  }, (c) => {
    for (const node of c.nodes) c.directories.leaveFlag(node, "newCluster");
    c.elect(1);
    c.put("x", "0");
    c.cutPower(...c.nodes);
    c.restart(...c.nodes);
    c.expectEqual("x after a full restart", c.get("x"), "0");
    c.elect(1);
    c.settle();
    c.crash(3);
    c.put("x", "1", { at: 1 });
    c.wipe(2);
    c.crash(1);
    c.restart(2, 3);
    c.advance(3_000);
    c.expectEqual("the leader while one node lacks a write and the other has lost it", c.leader, 0);
    c.restart(1);
    c.until("node 2 has caught up", () => c.hasCaughtUp(2));
    c.expectEqual("x", c.get("x"), "1");

    c.directories.leaveFlag(2, "rejoin");
    for (let round = 0; round < 3; round++) {
      c.restart(2);
      c.until("node 2 has rejoined", () => c.hasCaughtUp(2));
      c.put("x", `${round}`);
    }
  }),

  scenario("forced-bootstrap-restart", {
    nodes: 3,
    description:
      "a wiped node that bootstrapped alone with --new-cluster elects no leader, even after a restart",
    source: "a unit file that was written for the first start",
  }, (c) => {
    c.elect(1);
    c.settle();
    loseWriteAndBootstrap(c);
    // Restart once before and once after it learns of the existing cluster.
    for (let round = 0; round < 2; round++) {
      c.restart(3);
      c.heal();
      c.advance(3_000);
      c.expectEqual("the leader while one node lacks a write and the other has lost it", c.leader, 0);
    }
    c.restart(1);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("forced-bootstrap-late-vote", {
    nodes: 3,
    description:
      "a delayed vote request from the first election does not convince a wiped node that the cluster is new",
    source: "a unit file that was written for the first start",
  }, (c) => {
    const late = c.hold(({ type }, from, to) => type === "RequestVoteRequest" && from === 1 && to === 3);
    c.elect(1);
    c.settle();
    loseWriteAndBootstrap(c);
    late.release();
    c.advance(50);
    c.heal();
    c.advance(3_000);
    c.restart(1);
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("forced-bootstrap-rejoin-request", {
    nodes: 3,
    description:
      "a node that bootstrapped alone with --new-cluster detects the existing cluster from a rejoin request",
    source: "a unit file that was written for the first start",
  }, (c) => {
    const appends = c.drop(({ type }, _, to) => type === "AppendEntriesRequest" && to === 2);
    c.elect(1);
    c.isolate(2);
    appends.stop();
    c.put("x", "1", { at: 1 });
    c.advance(1_500);
    c.directories.backUp(1);
    c.crash(1);
    c.advance(100); // drain node 1's in-flight messages
    c.directories.leaveFlag(3, "newCluster");
    c.wipe(3);
    c.restart(3);
    c.until("node 3 has bootstrapped", () => c.role(3) === "preCandidate");
    c.directories.restore(1, "copies");
    c.restart(1);
    c.advance(1_000);
    c.heal();
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("backups-from-bootstrap", {
    nodes: 3,
    description: "a cluster can be restored even if two backups date from just after a forced bootstrap",
    source: "drafty",
    settings: { isBootstrapped: false },
  }, (c) => {
    c.crash(...c.nodes);
    for (const node of [2, 3]) {
      c.advance(100); // drain in-flight messages so that each node starts alone
      c.directories.leaveFlag(node, "newCluster");
      c.restart(node);
      c.until(`node ${node} has bootstrapped`, () => c.role(node) === "preCandidate");
      c.directories.backUp(node);
      c.crash(node);
    }
    c.restart(...c.nodes);
    c.elect(1);
    c.put("x", "1");
    c.advance(1_500);
    c.directories.backUp(1);
    for (const node of c.nodes) c.directories.restore(node, "copies");
    c.restart(...c.nodes);
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("first-append-missed", {
    nodes: 3,
    description:
      "two of three nodes started with --new-cluster make progress even if one missed the first entries",
    source: "drafty",
    settings: { isBootstrapped: false },
  }, (c) => {
    c.crash(...c.nodes);
    c.advance(100); // drain node 3's in-flight messages
    const entries = c.drop(hasEntries);
    for (const node of [1, 2]) {
      c.directories.leaveFlag(node, "newCluster");
      c.restart(node);
    }
    c.until("one of the two is the leader", () => c.leader !== 0);
    c.advance(200); // heartbeats refer to the dropped entries
    c.restart(1, 2);
    entries.stop();
    // A failed election moves both nodes past the term of the first vote.
    const votes = c.drop(({ type }) => type === "RequestVoteRequest");
    c.until("a vote request is lost", () => votes.count > 0);
    votes.stop();
    c.put("x", "1");
    c.restart(3);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
  }),

  scenario("wiped-first-node", {
    nodes: 1,
    description:
      "the wiped first node of a grown cluster does not bootstrap a second cluster, despite --new-cluster",
    source: "drafty",
    settings: { spares: 2 },
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    for (const node of [2, 3]) {
      c.members.add(node);
      c.until(`node ${node} is a voter`, () => c.members.votersOf(1).includes(node));
    }
    c.settle();
    c.directories.leaveFlag(1, "newCluster");
    c.wipe(1);
    c.advance(2_000);
    c.members.startWith(1, initialConfiguration(1));
    c.until("node 1 follows", () => c.role(1) === "follower" && c.hasCaughtUp(1));
    c.expectEqual("x", c.get("x", { at: 1 }), "old");
  }),
];
