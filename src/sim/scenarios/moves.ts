/**
 * Scenarios of moves that go wrong: one that was never committed, and addresses at which nobody listens.
 *
 * @module
 */
import { addressAt } from "../bootstrap.ts";
import { scenario } from "../dsl/scenario.ts";

export const MOVE_SCENARIOS = [
  scenario("move-that-was-lost", {
    nodes: 3,
    says: "a node whose log moves another in vain still answers that one where it is",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.advance(2_000); // the disks know what is committed
    c.isolate(1);
    c.members.begin({ kind: "move", id: 2, address: addressAt(2_001) }, { at: 1 });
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
    says: "a member that the majority needs is not moved: nobody could take a wrong address back",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.crash(3);
    c.advance(2_000);
    for (const id of [1, 2]) {
      const wish = c.members.begin({ kind: "move", id, address: addressAt(2_001) }, { at: 1 });
      c.advance(100);
      const { answer } = wish;
      const isRefused = typeof answer === "object" && answer.type === "ErrorResponse" &&
        answer.reason === "noMajority";
      c.expect(`the move of node ${id} is refused`, isRefused, answer);
    }
    c.put("x", "1", { at: 1 });
    c.restart(3);
  }),

  scenario("two-wrong-moves", {
    nodes: 3,
    says: "a member that was moved counts as answering only when it has answered at its new address",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    const wrong = c.members.begin({ kind: "move", id: 2, address: addressAt(2_001) }, { at: 1 });
    c.until("node 2 is moved to where it is not", () => wrong.answer !== undefined);
    for (let attempt = 0; attempt < 20; attempt++) {
      c.members.begin({ kind: "move", id: 3, address: addressAt(3_001) }, { at: 1 });
      c.advance(100);
    }
    c.put("x", "1", { at: 1 });
    c.members.move(2);
  }),

  scenario("leader-moved-wrongly", {
    nodes: 3,
    says: "a leader that was moved counts nobody as answering before an answer has come to its new address",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    const wrong = c.members.begin({ kind: "move", id: 1, address: addressAt(1_001) }, { at: 1 });
    c.until("node 1 is moved to where it is not", () => wrong.answer !== undefined);
    c.members.begin({ kind: "deregister", id: 2 }, { at: 1 });
    c.until("another node leads", () => c.leader > 1);
    c.put("x", "1", { at: c.leader });
    c.members.move(1);
  }),
];
