/**
 * Scenarios of options that are meant for one start: `--new-cluster` and `--rejoin`.
 *
 * @module
 */
import { beginningOf } from "../bootstrap.ts";
import { scenario } from "../dsl/scenario.ts";
import type { Stage } from "../dsl/context.ts";
import { hasEntries } from "./filters.ts";

/** Nodes 1 and 3 acknowledge a write that node 2 lacks. Then node 1 dies, and node 3 loses its disk and hears nobody. */
function forgetWriteAndBegin(c: Stage): void {
  c.isolate(2);
  c.put("x", "1");
  c.crash(1);
  c.directories.leaveFlag(3, "isNewCluster");
  c.wipe(3);
  c.restart(3);
  c.until("node 3 has begun", () => c.role(3) === "preCandidate");
}

export const FLAG_SCENARIOS = [
  scenario("flags-left", {
    nodes: 3,
    says:
      "--new-cluster and --rejoin, left in a unit file for every start, make nobody forget what the others know",
    source: "a unit file that was written for the first start",
  }, (c) => {
    for (const node of c.nodes) c.directories.leaveFlag(node, "isNewCluster");
    c.elect(1);
    c.put("x", "0");
    c.cutPower(...c.nodes);
    c.restart(...c.nodes);
    c.expectSame("x after a restart of all", c.get("x"), "0");
    c.elect(1);
    c.settle();
    c.crash(3);
    c.put("x", "1", { at: 1 });
    c.wipe(2);
    c.crash(1);
    c.restart(2, 3);
    c.advance(3_000);
    c.expectSame("the leader of one node that lacks a write, and one that has forgotten it", c.leader, 0);
    c.restart(1);
    c.until("node 2 has everything again", () => c.hasCaughtUp(2));
    c.expectSame("x", c.get("x"), "1");

    c.directories.leaveFlag(2, "isRejoining");
    for (let round = 0; round < 3; round++) {
      c.restart(2);
      c.until("node 2 is back", () => c.hasCaughtUp(2));
      c.put("x", `${round}`);
    }
  }),

  scenario("vouched-for-and-restarted", {
    nodes: 3,
    says: "a node that lost its disk, and began alone by --new-cluster, elects nobody after a restart either",
    source: "a unit file that was written for the first start",
  }, (c) => {
    c.elect(1);
    c.settle();
    forgetWriteAndBegin(c);
    // The first restart comes before it has heard of the past, and the second after that.
    for (let round = 0; round < 2; round++) {
      c.restart(3);
      c.heal();
      c.advance(3_000);
      c.expectSame("the leader of one node that lacks a write, and one that has forgotten it", c.leader, 0);
    }
    c.restart(1);
    c.until("node 3 has everything again", () => c.hasCaughtUp(3));
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("vouched-for-and-late-vote", {
    nodes: 3,
    says:
      "a late request of the first election does not make a node that lost its disk take the past for the beginning",
    source: "a unit file that was written for the first start",
  }, (c) => {
    const late = c.hold(({ type }, from, to) => type === "RequestVoteRequest" && from === 1 && to === 3);
    c.elect(1);
    c.settle();
    forgetWriteAndBegin(c);
    late.release();
    c.advance(50);
    c.heal();
    c.advance(3_000);
    c.restart(1);
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("vouched-for-and-asked", {
    nodes: 3,
    says:
      "a node that began alone by --new-cluster learns of the past also from one that only asks to begin anew",
    source: "a unit file that was written for the first start",
  }, (c) => {
    const appends = c.drop(({ type }, _, to) => type === "AppendEntriesRequest" && to === 2);
    c.elect(1);
    c.isolate(2);
    appends.end();
    c.put("x", "1", { at: 1 });
    c.advance(1_500);
    c.directories.backUp(1);
    c.crash(1);
    c.advance(100); // node 3 is not to hear its last words
    c.directories.leaveFlag(3, "isNewCluster");
    c.wipe(3);
    c.restart(3);
    c.until("node 3 has begun", () => c.role(3) === "preCandidate");
    c.directories.putBack(1, "copies");
    c.restart(1);
    c.advance(1_000);
    c.heal();
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("backups-of-the-beginning", {
    nodes: 3,
    says:
      "backups make a cluster again, though two are from when their nodes had begun alone by --new-cluster",
    source: "drafty",
    settings: { hasBegun: false },
  }, (c) => {
    c.crash(...c.nodes);
    for (const node of [2, 3]) {
      c.advance(100); // nobody is to hear of the others
      c.directories.leaveFlag(node, "isNewCluster");
      c.restart(node);
      c.until(`node ${node} has begun`, () => c.role(node) === "preCandidate");
      c.directories.backUp(node);
      c.crash(node);
    }
    c.restart(...c.nodes);
    c.elect(1);
    c.put("x", "1");
    c.advance(1_500);
    c.directories.backUp(1);
    for (const node of c.nodes) c.directories.putBack(node, "copies");
    c.restart(...c.nodes);
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("first-append-missed", {
    nodes: 3,
    says: "two of three that began by --new-cluster go on, though one has missed the first entries",
    source: "drafty",
    settings: { hasBegun: false },
  }, (c) => {
    c.crash(...c.nodes);
    c.advance(100); // nobody is to hear of node 3
    const entries = c.drop(hasEntries);
    for (const node of [1, 2]) {
      c.directories.leaveFlag(node, "isNewCluster");
      c.restart(node);
    }
    c.until("one of the two leads", () => c.leader !== 0);
    c.advance(200); // heartbeats speak of the entries
    c.restart(1, 2);
    entries.end();
    // An election that fails ends the term in which the one has voted for the other.
    const votes = c.drop(({ type }) => type === "RequestVoteRequest");
    c.until("a request for a vote is lost", () => votes.count > 0);
    votes.end();
    c.put("x", "1");
    c.restart(3);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
  }),

  scenario("founder-starts-anew", {
    nodes: 1,
    says:
      "the first node of a cluster that has grown founds no second one, though it is told that all is new",
    source: "drafty",
    settings: { spares: 2 },
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    for (const node of [2, 3]) {
      c.members.add(node);
      c.until(`node ${node} votes`, () => c.members.votersOf(1).includes(node));
    }
    c.settle();
    c.directories.leaveFlag(1, "isNewCluster");
    c.wipe(1);
    c.advance(2_000);
    c.members.startWith(1, beginningOf(1));
    c.until("node 1 follows", () => c.role(1) === "follower" && c.hasCaughtUp(1));
    c.expectSame("x", c.get("x", { at: 1 }), "old");
  }),
];
