/**
 * Membership change scenarios: adding, removing and moving nodes.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { hasEntries } from "./filters.ts";

export const MEMBER_SCENARIOS = [
  scenario("grow-and-shrink", {
    nodes: 3,
    description: "from three members to five and back to three, with a write after each step",
    source: "thesis §4.1",
    settings: { spares: 2 },
  }, (c) => {
    c.elect(1);
    for (const node of [4, 5]) {
      c.members.add(node);
      c.put("x", `with ${node}`);
      c.until(`node ${node} is a voter`, () => c.members.votersOf(c.leader).includes(node));
    }
    for (const node of [2, 3]) {
      c.members.remove(node);
      c.put("x", `without ${node}`);
    }
    c.members.untilVoters(1, [1, 4, 5]);
    c.until("nodes 2 and 3 have left", () => c.members.isRemoved(2) && c.members.isRemoved(3));
    c.crash(1);
    c.elect();
    c.put("x", "by the new ones");
  }),

  scenario("learner-not-in-quorum", {
    nodes: 3,
    description:
      "a learner neither votes nor counts towards a quorum, and is not promoted until it catches up",
    source: "thesis §4.2.1",
    settings: { spares: 1 },
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    // Node 4 receives heartbeats but no entries, so it stays a learner.
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 4);
    c.members.add(4);
    c.advance(500); // node 4 has joined
    c.isolateFrom([2, 3], [1, 4]);
    const write = c.startPut("x", "2", { at: 1 });
    c.advance(3_000);
    c.expect("the write waits for a voter", !write.isDone, write.response);
    c.expect(
      "node 1 has stepped down, because a learner does not count towards its quorum",
      c.role(1) !== "leader",
    );
    c.heal();
    c.elect();
    c.expectEqual("the voter set", c.members.votersOf(c.leader), [1, 2, 3]);
    entries.stop();
    c.members.untilVoters(1, [1, 2, 3, 4]);
  }),

  scenario("learner-by-snapshot", {
    nodes: 3,
    description: "a new member catches up from a snapshot if the log is compacted, and is then promoted",
    source: "Raft §7",
    settings: { spares: 1 },
  }, (c) => {
    c.elect(1);
    for (let i = 0; i < 30; i++) c.put(`k${i % 5}`, `${i}`);
    for (const node of [1, 2, 3]) c.snapshot(node);
    c.members.add(4);
    c.members.untilVoters(1, [1, 2, 3, 4]);
    c.settle();
    c.expectEqual("the state of node 4", c.digest(4), c.digest(1));
  }),

  scenario("dead-member-replaced", {
    nodes: 3,
    description: "after a permanently failed member is replaced, the cluster tolerates another failure",
    source: "drafty",
    settings: { spares: 1 },
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.crash(3);
    c.members.add(4);
    c.members.untilVoters(1, [1, 2, 3, 4]);
    c.members.remove(3);
    c.put("x", "2");
    c.settle();
    c.crash(2);
    c.put("x", "3");
    c.expectEqual("x", c.get("x"), "3");
    c.restart(2);
  }),

  scenario("same-id-with-an-empty-disk", {
    nodes: 4,
    description: "a wiped member can be removed and re-added under the same id while another member is down",
    source: "drafty",
    settings: { spares: 1 },
  }, (c) => {
    c.elect(1);
    c.members.add(5);
    c.members.untilVoters(1, [1, 2, 3, 4, 5]);
    c.crash(3);
    c.wipe(5);
    c.advance(1_000);
    c.members.remove(5);
    c.members.add(5);
    c.members.untilVoters(1, [1, 2, 3, 4, 5]);
    c.put("x", "1");
    c.settle();
    c.expectEqual("the state of node 5", c.digest(5), c.digest(1));
    c.restart(3);
  }),

  scenario("stale-incarnation-ack", {
    nodes: 3,
    description: "acknowledgements from before a disk replacement do not count for the new incarnation",
    source: "drafty",
    settings: { spares: 1 },
  }, (c) => {
    c.elect(1);
    c.members.add(4);
    c.members.untilVoters(1, [1, 2, 3, 4]);
    let heldUpTo = 0;
    const old = c.hold((message, from) => {
      if (from !== 4 || message.type !== "AppendEntriesResponse") return false;
      heldUpTo = Math.max(heldUpTo, message.matchIndex);
      return true;
    });
    c.log("the network starts delaying node 4's acknowledgements");
    for (let i = 0; i < 10; i++) c.put("x", `${i}`);
    c.members.remove(4);
    c.until("node 4 has left", () => c.members.isRemoved(4));
    c.wipe(4);
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 4);
    c.members.add(4);
    c.advance(500); // node 4 has joined with an empty log
    c.log(`node 1 receives acknowledgements up to entry ${heldUpTo}, sent before node 4 lost its disk`);
    old.release();
    c.advance(20);
    c.expectEqual("node 1's matchIndex for node 4", c.view(1)?.progress?.get(4)?.matchIndex, 0);
    c.expectEqual("the voter set", c.members.votersOf(1), [1, 2, 3]);
    entries.stop();
    c.members.untilVoters(1, [1, 2, 3, 4]);
  }),

  scenario("remove-in-partition", {
    nodes: 3,
    description: "a membership change by an isolated leader has no effect",
    source: "redisraft #17, RethinkDB",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.isolate(1);
    const change = c.members.startChange({ kind: "deregister", id: 3 }, { at: 1 });
    c.advance(20);
    c.expectEqual("the voter set on node 1", c.members.votersOf(1), [1, 2]);
    c.elect(2);
    c.put("x", "1", { at: 2 });
    c.expect(
      "the change is not acknowledged",
      change.response === undefined || change.response === "refused" ||
        change.response.type !== "MembersResponse",
      change.response,
    );
    c.heal();
    c.settle();
    for (const node of c.nodes) {
      c.expectEqual(`the voter set on node ${node}`, c.members.votersOf(node), [1, 2, 3]);
    }
  }),

  scenario("two-changes-of-two-leaders", {
    nodes: 4,
    description: "uncommitted membership changes by two competing leaders do not create disjoint quorums",
    source: "Ongaro, raft-dev 2015: bug in single-server membership changes",
  }, (c) => {
    c.elect(1);
    c.settle();
    // Node 1 removes node 2, but the entry is not replicated.
    c.isolate(1);
    c.members.startChange({ kind: "deregister", id: 2 }, { at: 1 });
    c.advance(20);
    c.expectEqual("the voter set on node 1", c.members.votersOf(1), [1, 3, 4]);
    // Node 3 is elected and tries to remove node 1 before node 4 has any entry from the new term.
    const toFour = c.drop((message, from, to) =>
      from === 3 && to === 4 && message.type === "AppendEntriesRequest"
    );
    const others = c.silenceAllBut(3);
    c.until("node 3 leads", () => c.role(3) === "leader");
    others.stop();
    c.advance(20); // node 2 has the term's first entry, one replica short of a quorum
    c.members.startChange({ kind: "deregister", id: 1 }, { at: 3 });
    const lost = c.startPut("y", "by the new leader", { at: 3 });
    c.advance(200);
    // Nodes 1 and 4 form a quorum of node 1's three-voter configuration.
    c.partition([1, 4], [2, 3]);
    const write = c.startPut("x", "by the old leader", { at: 1 });
    c.advance(3_000);
    c.expect("at most one side has a quorum", !(write.isDone && lost.isDone), [
      write.response,
      lost.response,
    ]);
    toFour.stop();
    c.heal();
  }),

  scenario("removed-node-nag", {
    nodes: 4,
    description: "a removed member that keeps campaigning causes no disruption and learns of its removal",
    source: "thesis §4.2.3",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.isolate(4);
    c.members.remove(4);
    c.advance(8_000); // until the leader stops sending removal notices
    const term = c.term(1);
    const dropped = c.drop((_message, _from, to) => to === 4);
    c.heal();
    for (let i = 0; i < 10; i++) {
      c.advance(1_000);
      c.put("x", `${i}`, { at: 1 });
    }
    c.expectEqual("leader and terms", [c.leader, c.term(1), c.term(2), c.term(3)], [1, term, term, term]);
    c.expect("node 4 keeps requesting pre-votes", c.role(4) === "preCandidate", c.role(4));
    dropped.stop();
    c.until("node 4 learns of its removal", () => c.members.isRemoved(4), 5_000);
    c.expectEqual("leader and term", [c.leader, c.term(1)], [1, term]);
  }),

  scenario("removed-not-in-quorum", {
    nodes: 4,
    description: "a node that is unaware of its removal does not count towards a quorum",
    source: "thesis §4.2",
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    // Node 4 receives no entries, so the leader keeps trying to replicate the removal to it.
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 4);
    c.members.remove(4);
    c.isolateFrom([2, 3], [1, 4]);
    c.elect(2);
    c.put("x", "new", { at: 2 });
    const read = c.startGet("x", { at: 1 });
    c.advance(1_000);
    c.expect(
      "node 1 has stepped down, because node 4 does not count towards its quorum",
      c.role(1) !== "leader",
      read.response,
    );
    entries.stop();
    c.heal();
    c.expectEqual("x", c.get("x"), "new");
  }),

  scenario("removed-leader", {
    nodes: 3,
    description: "a removed leader stays until the removal commits, then transfers leadership immediately",
    source: "thesis §4.2.2",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.members.remove(1);
    c.until("another node is the leader", () => c.leader === 2 || c.leader === 3, 100);
    c.until("node 1 has stopped", () => c.members.isRemoved(1), 1_000);
    c.put("x", "1");
    c.expectEqual("the voter set", c.members.votersOf(c.leader), [2, 3]);
  }),

  scenario("last-voter", {
    nodes: 1,
    description:
      "removing the last voter, removing an unknown member and adding an existing member are rejected",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const changes = [
      c.members.startChange({ kind: "deregister", id: 1 }, { at: 1 }),
      c.members.startChange({ kind: "deregister", id: 9 }, { at: 1 }),
      c.members.startChange(
        { kind: "register", id: 1, address: { host: "sim", peerPort: 7, clientPort: 8 } },
        {
          at: 1,
        },
      ),
    ];
    c.advance(1_000);
    for (const { response } of changes) {
      c.expect(
        "the change is rejected",
        typeof response === "object" && response.type === "ErrorResponse" &&
          response.code === "badRequest",
        response,
      );
    }
    c.put("x", "1");
    c.expectEqual("the voter set", c.members.votersOf(1), [1]);
  }),

  scenario("moved-members", {
    nodes: 3,
    description: "writes continue while every member, including the leader, changes its address",
    source: "drafty: identity is not address",
  }, (c) => {
    c.elect(1);
    for (const node of [3, 2, 1]) {
      c.members.move(node);
      // Point the client at the leader, since eventually none of its original addresses is valid.
      c.put("x", `${node} has moved`, { at: c.elect() });
      c.settle();
    }
    c.cutPower(...c.nodes);
    c.restart(...c.nodes);
    c.elect();
    c.expectEqual("x", c.get("x"), "1 has moved");
  }),

  scenario("rejoin-with-unknown-peers", {
    nodes: 3,
    description: "a wiped node rejoins even if all its initial peers have been replaced",
    source: "drafty",
    settings: { spares: 2 },
  }, (c) => {
    c.elect(1);
    for (const node of [4, 5]) {
      c.members.add(node);
      c.until(`node ${node} is a voter`, () => c.members.votersOf(c.leader).includes(node));
    }
    for (const node of [2, 3]) c.members.remove(node);
    c.members.untilVoters(c.leader, [1, 4, 5]);
    c.settle();
    // Node 1 restarts with the initial members 1, 2 and 3. Nodes 2 and 3 are gone, and it does not know 4 and
    // 5.
    c.wipe(1);
    c.restart(1);
    c.elect();
    c.put("x", "1");
    c.settle();
    c.expect("node 1 has rejoined", c.view(1)?.role !== "rejoining");
  }),

  scenario("one-node-upgraded", {
    nodes: 3,
    description: "the feature level is not raised until all members support it",
    source: "drafty: rolling upgrades",
  }, (c) => {
    c.store.upgrade(1, "9.0.0");
    c.elect(1);
    const isRaised = () => c.view(1)?.configuration.levels?.includes("9.0.0") === true;
    for (let ms = 0; ms < 500 && !isRaised(); ms++) c.advance(1);
    if (isRaised()) c.log("node 1 has raised the feature level to 9.0.0, which no other node supports");
    c.put("x", "1", { at: 1 });
    c.settle();
  }),
];
