/**
 * Scenarios for failed address changes: uncommitted ones and wrong addresses.
 *
 * @module
 */
import { addressAt } from "../bootstrap.ts";
import { scenario } from "../dsl/scenario.ts";

export const MOVE_SCENARIOS = [
  scenario("move-that-was-lost", {
    nodes: 3,
    description:
      "a node with an uncommitted address change for a peer still replies to the peer's actual address",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.advance(2_000); // let the nodes persist the commit index
    c.isolate(1);
    c.members.startChange({ kind: "move", id: 2, address: addressAt(2_001) }, { at: 1 });
    c.advance(20);
    c.crash(1);
    c.heal();
    c.elect(2);
    c.put("x", "1", { at: 2 });
    c.restart(1);
    c.crash(3);
    c.put("x", "with nodes 1 and 2");
    c.restart(3);
  }),

  scenario("move-without-a-majority", {
    nodes: 3,
    description: "a member needed for quorum cannot be moved, because a wrong address could not be reverted",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.crash(3);
    c.advance(2_000);
    for (const id of [1, 2]) {
      const change = c.members.startChange({ kind: "move", id, address: addressAt(2_001) }, { at: 1 });
      c.advance(100);
      const { response } = change;
      const isRejected = typeof response === "object" && response.type === "ErrorResponse" &&
        response.reason === "noMajority";
      c.expect(`moving node ${id} is rejected`, isRejected, response);
    }
    c.put("x", "1", { at: 1 });
    c.restart(3);
  }),

  scenario("two-wrong-moves", {
    nodes: 3,
    description: "a moved member counts as reachable only after it responds from its new address",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    const wrong = c.members.startChange({ kind: "move", id: 2, address: addressAt(2_001) }, { at: 1 });
    c.until("node 2 is moved to a wrong address", () => wrong.response !== undefined);
    for (let attempt = 0; attempt < 20; attempt++) {
      c.members.startChange({ kind: "move", id: 3, address: addressAt(3_001) }, { at: 1 });
      c.advance(100);
    }
    c.put("x", "1", { at: 1 });
    c.members.move(2);
  }),

  scenario("leader-moved-wrongly", {
    nodes: 3,
    description: "a moved leader counts a peer as reachable only after a response arrives at its new address",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    const wrong = c.members.startChange({ kind: "move", id: 1, address: addressAt(1_001) }, { at: 1 });
    c.until("node 1 is moved to a wrong address", () => wrong.response !== undefined);
    c.members.startChange({ kind: "deregister", id: 2 }, { at: 1 });
    c.until("another node is the leader", () => c.leader > 1);
    c.put("x", "1", { at: c.leader });
    c.members.move(1);
  }),
];
