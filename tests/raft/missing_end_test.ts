/** A server that knows that the end of its log is gone (src/raft/moved_cluster.ts). */
import { assertEquals } from "@std/assert";
import type { Recall } from "../../src/raft/mod.ts";
import { Forgetful, MOVED, toldOf } from "./forgetful.ts";
import { membersOf } from "./harness.ts";
import { rejoinRequest } from "./messages.ts";

Deno.test("a node that knows that its whole log is gone begins no cluster, and lets no other begin one", () => {
  for (const isNewCluster of [false, true]) {
    const node = new Forgetful("new", { lacksEnd: true, isNewCluster });
    const answer = () => [2, 3].forEach((from) => node.answer(from, 0, "new"));
    assertEquals(toldOf("rejoinImpossible", node, answer).length, 1);
    assertEquals([node.view.role, node.persisted], ["rejoining", []]);
    const [told] = node.receive(2, rejoinRequest({ term: 0, round: 5 }));
    assertEquals(told?.type === "RejoinResponse" && told.recall, "lost");
    node.beginLife(2, 5, 3);
    assertEquals(node.view.role, "follower");
  }
});

Deno.test("a node alone that lacks the end of its log gives up, unless it hears that the cluster has grown", () => {
  const options = { ...MOVED, voters: [1], lacksEnd: true };
  const alone = new Forgetful("copied", options);
  assertEquals(toldOf("rejoinImpossible", alone, () => {}).length, 1);
  assertEquals([alone.view.role, alone.persisted], ["rejoining", []]);

  const grown = new Forgetful("copied", options);
  const configurations = [{ ...membersOf([1, 2]), index: 3, term: 2 }];
  const answer = () => grown.answer(2, 2, "whole", { configurations, lastLogIndex: 3, lastLogTerm: 2 });
  answer();
  assertEquals(toldOf("rejoinImpossible", grown, answer), []);
  assertEquals(grown.view.role, "follower");
});

Deno.test("a node that lacks the end of its log tells the others that they cannot count on it", () => {
  const node = new Forgetful("copied", { ...MOVED, lacksEnd: true });
  const [told] = node.receive(2, rejoinRequest({ term: 0, round: 5 }));
  assertEquals(told?.type === "RejoinResponse" && told.recall, "lost");
});

Deno.test("it goes on with its files only if each majority has another node that remembers", () => {
  const cases: readonly (readonly [others: readonly Recall[], without?: readonly number[]])[] = [
    [["copied"]],
    [["lost"], [2]],
    [["copied", "copied"]],
    [["copied", "lost"], [3]],
    [["whole", "new"], [3]],
    [["lost", "lost"], [2, 3]],
    [["copied", "copied", "lost"]],
    [["copied", "copied", "copied", "lost"]],
    [["copied", "copied", "lost", "lost"], [4, 5]],
  ];
  for (const [others, without] of cases) {
    const voters = [1, ...others.map((_, at) => at + 2)];
    const node = new Forgetful("copied", { ...MOVED, voters, lacksEnd: true });
    const answer = () =>
      others.forEach((recall, at) => {
        if (node.view.role !== "rejoining") return;
        const earlier = node.events;
        node.answer(at + 2, 2, recall, { configurations: [membersOf(voters)] });
        node.events.unshift(...earlier);
      });
    const told = toldOf("rejoinImpossible", node, answer);
    const expected: unknown[] = without === undefined
      ? [[], "follower"]
      : [[{ kind: "rejoinImpossible", recall: "copied", without }], "rejoining"];
    assertEquals([told, node.view.role], expected, others.join());
  }
});
