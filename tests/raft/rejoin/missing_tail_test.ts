/**
 * A server that knows that the end of its log is gone. Its storage calls that "lost"
 * (docs/internals/design/storage.md).
 */
import { assertEquals } from "@std/assert";
import type { Recall } from "../../../src/raft/mod.ts";
import { Forgetful, MOVED, toldOf } from "../forgetful.ts";
import { ELECTION_MAX_MS, membersOf } from "../harness.ts";
import { membersAt } from "../members.ts";
import { logOf, rejoinRequest } from "../messages.ts";

Deno.test("a node that knows that its whole log is gone begins no cluster, and lets no other begin one", () => {
  for (const isNewCluster of [false, true]) {
    const node = new Forgetful("lost", { isNewCluster });
    const answer = () => [2, 3].forEach((from) => node.answer(from, 0, "new"));
    assertEquals(toldOf("rejoinImpossible", node, answer).length, 1);
    assertEquals([node.view.role, node.persisted], ["rejoining", []]);
    const [told] = node.receive(2, rejoinRequest({ term: 0, round: 5 }));
    assertEquals(told?.type === "RejoinResponse" && told.recall, "lost");
    node.beginLife(2, 5, 3);
    assertEquals(node.view.role, "follower");
  }
});

Deno.test("a node alone that lacks the end of its log gives up, unless the cluster has grown and lets it begin anew", () => {
  const options = { ...MOVED, voters: [1] };
  const alone = new Forgetful("lost", options);
  assertEquals(toldOf("rejoinImpossible", alone, () => {}).length, 1);
  assertEquals([alone.view.role, alone.persisted], ["rejoining", []]);

  const grown = new Forgetful("lost", options);
  const configurations = [{ ...membersOf([1, 2, 3]), index: 3, term: 2 }];
  const answer = () => [2, 3].forEach((from) => grown.answer(from, 2, "whole", { configurations }));
  answer();
  assertEquals(toldOf("rejoinImpossible", grown, answer), []);
  grown.beginLife(2, 2, 4, configurations[0]);
  assertEquals(grown.view.role, "follower");
});

Deno.test("a node that lacks the end of its log tells the others that they cannot count on it", () => {
  const node = new Forgetful("lost", MOVED);
  const [told] = node.receive(2, rejoinRequest({ term: 0, round: 5 }));
  assertEquals(told?.type === "RejoinResponse" && told.recall, "lost");
});

Deno.test("it never goes on with its files: it waits for a majority without it, or gives up", () => {
  const cases: readonly (readonly [others: readonly Recall[], without?: readonly number[]])[] = [
    [["whole"], []],
    [["lost"], [2]],
    [["copied", "copied"]],
    [["copied", "lost"], [3]],
    [["whole", "new"], [3]],
    [["lost", "lost"], [2, 3]],
    [["copied", "copied", "lost"], [4]],
    [["copied", "copied", "copied", "lost"]],
    [["copied", "copied", "lost", "lost"], [4, 5]],
  ];
  for (const [others, without] of cases) {
    const voters = [1, ...others.map((_, at) => at + 2)];
    const node = new Forgetful("lost", { ...MOVED, voters });
    const answer = () =>
      others.forEach((recall, at) => {
        const earlier = node.events;
        node.answer(at + 2, 2, recall, { configurations: [membersOf(voters)] });
        node.events.unshift(...earlier);
      });
    const expected = without === undefined ? [] : [{ kind: "rejoinImpossible", recall: "lost", without }];
    assertEquals(toldOf("rejoinImpossible", node, answer), expected, others.join());
    assertEquals([node.view.role, node.persisted], ["rejoining", []]);
  }
});

Deno.test("a lone voter that lacks the end of its log does not go on beside its learner, and names it", () => {
  for (const commitIndex of [0, 4]) {
    const configuration = membersAt(1, 1, [1], [2]);
    const node = new Forgetful("lost", { configuration, entries: logOf(1, 1) });
    node.receive(2, rejoinRequest({ term: 0, round: 5 }));
    node.wait(20 * ELECTION_MAX_MS);
    assertEquals(node.events, [{ kind: "notAlone", recall: "lost", by: [2] }]);
    node.answer(2, 1, "whole", { commitIndex, commitTerm: 1, lastLogIndex: 4, lastLogTerm: 1 });
    node.wait(20 * ELECTION_MAX_MS);
    assertEquals([node.view.role, node.persisted], ["rejoining", []]);
  }
});
