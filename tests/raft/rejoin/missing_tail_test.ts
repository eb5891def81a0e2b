/**
 * A server that has lost the tail of its log, which storage reports as "damaged"
 * (docs/internals/design/storage.md).
 */
import { assertEquals } from "@std/assert";
import type { DiskState } from "../../../src/raft/mod.ts";
import { collectEvents, POPULATED_DISK, RejoinFixture } from "./fixture.ts";
import { ELECTION_MAX_MS, initialConfiguration } from "../../support/raft/harness.ts";
import { configurationAt } from "../members.ts";
import { logOf, rejoinRequest } from "../../support/raft/messages.ts";

Deno.test("a node that lost its whole log neither bootstraps a cluster nor lets its peers do so", () => {
  for (const isNewCluster of [false, true]) {
    const node = new RejoinFixture("damaged", { isNewCluster });
    const respond = () => [2, 3].forEach((from) => node.respond(from, 0, "empty"));
    assertEquals(collectEvents("rejoinImpossible", node, respond).length, 1);
    assertEquals([node.view.role, node.persisted], ["rejoining", []]);
    const [response] = node.receive(2, rejoinRequest({ term: 0, round: 5 }));
    assertEquals(response?.type === "RejoinResponse" && response.diskState, "damaged");
    node.admit(2, 5, 3);
    assertEquals(node.view.role, "follower");
  }
});

Deno.test("a single node with a missing tail gives up, unless the cluster has grown and admits it", () => {
  const options = { ...POPULATED_DISK, voters: [1] };
  const alone = new RejoinFixture("damaged", options);
  assertEquals(collectEvents("rejoinImpossible", alone, () => {}).length, 1);
  assertEquals([alone.view.role, alone.persisted], ["rejoining", []]);

  const grown = new RejoinFixture("damaged", options);
  const configurations = [{ ...initialConfiguration([1, 2, 3]), index: 3, term: 2 }];
  const respond = () => [2, 3].forEach((from) => grown.respond(from, 2, "intact", { configurations }));
  respond();
  assertEquals(collectEvents("rejoinImpossible", grown, respond), []);
  grown.admit(2, 2, 4, configurations[0]);
  assertEquals(grown.view.role, "follower");
});

Deno.test("a node with a missing tail reports its disk as damaged", () => {
  const node = new RejoinFixture("damaged", POPULATED_DISK);
  const [response] = node.receive(2, rejoinRequest({ term: 0, round: 5 }));
  assertEquals(response?.type === "RejoinResponse" && response.diskState, "damaged");
});

Deno.test("a node with a missing tail never resumes from its files: it waits for a quorum of peers or gives up", () => {
  const cases: readonly (readonly [others: readonly DiskState[], without?: readonly number[]])[] = [
    [["intact"], []],
    [["damaged"], [2]],
    [["restored", "restored"]],
    [["restored", "damaged"], [3]],
    [["intact", "empty"], [3]],
    [["damaged", "damaged"], [2, 3]],
    [["restored", "restored", "damaged"], [4]],
    [["restored", "restored", "restored", "damaged"]],
    [["restored", "restored", "damaged", "damaged"], [4, 5]],
  ];
  for (const [others, without] of cases) {
    const voters = [1, ...others.map((_, at) => at + 2)];
    const node = new RejoinFixture("damaged", { ...POPULATED_DISK, voters });
    const respond = () =>
      others.forEach((diskState, at) => {
        const earlier = node.events;
        node.respond(at + 2, 2, diskState, { configurations: [initialConfiguration(voters)] });
        node.events.unshift(...earlier);
      });
    const expected = without === undefined
      ? []
      : [{ kind: "rejoinImpossible", diskState: "damaged", without }];
    assertEquals(collectEvents("rejoinImpossible", node, respond), expected, others.join());
    assertEquals([node.view.role, node.persisted], ["rejoining", []]);
  }
});

Deno.test("a sole voter with a missing tail reports its learner and does not resume", () => {
  for (const commitIndex of [0, 4]) {
    const configuration = configurationAt(1, 1, [1], [2]);
    const node = new RejoinFixture("damaged", { configuration, entries: logOf(1, 1) });
    node.receive(2, rejoinRequest({ term: 0, round: 5 }));
    node.wait(20 * ELECTION_MAX_MS);
    assertEquals(node.events, [{ kind: "unknownPeers", diskState: "damaged", by: [2] }]);
    node.respond(2, 1, "intact", { commitIndex, commitTerm: 1, lastLogIndex: 4, lastLogTerm: 1 });
    node.wait(20 * ELECTION_MAX_MS);
    assertEquals([node.view.role, node.persisted], ["rejoining", []]);
  }
});
