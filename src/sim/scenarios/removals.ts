/**
 * Scenarios of members that have missed their removal, or are wrongly told of one.
 *
 * @module
 */
import { beginningOf } from "../bootstrap.ts";
import { scenario } from "../dsl/scenario.ts";
import { hasEntries } from "./filters.ts";

export const DEPARTURE_SCENARIOS = [
  scenario("removed-learner-asks", {
    nodes: 3,
    says: "a learner that has missed its removal asks the voters, disturbs nobody, and is told",
    source: "drafty: seed 1480010563",
    settings: { spares: 1 },
  }, (c) => {
    c.elect(1);
    // It hears the leader and is sent no entries, so it stays a learner.
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 4);
    c.members.add(4);
    c.until("node 4 has begun", () => c.role(4) === "follower");
    const term = c.term(1);
    const unled = c.drop((message, _from, to) => message.type === "AppendEntriesRequest" && to === 4);
    c.advance(3_000);
    c.expectSame("node 4, which is still a member", [c.role(4), c.members.isAway(4)], ["follower", false]);
    c.isolate(4);
    c.members.remove(4);
    c.advance(8_000); // longer than anyone goes on telling it
    for (const fault of [entries, unled]) fault.end();
    c.heal();
    c.until("node 4 is told that it was removed", () => c.members.isAway(4), 5_000);
    c.expectSame("leader and term", [c.leader, c.term(1)], [1, term]);
  }),

  scenario("removed-before-it-caught-up", {
    nodes: 3,
    says: "a voter that may not stand yet, and has missed its removal, is told",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 3);
    c.wipe(3);
    c.restart(3);
    c.until("node 3 has begun anew", () => (c.view(3)?.life ?? 0) > 0);
    c.advance(100);
    c.crash(3);
    entries.end();
    c.members.remove(3);
    c.advance(8_000); // longer than anyone goes on telling it
    c.restart(3);
    c.until("node 3 is told that it was removed", () => c.members.isAway(3), 5_000);
  }),

  scenario("removed-among-new-lives", {
    nodes: 4,
    says: "a node that was removed is told, though all others have begun new lives since",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.crash(4);
    c.members.remove(4);
    for (const node of [3, 2, 1]) {
      c.wipe(node);
      c.restart(node);
      c.advance(5_000);
      c.settle();
    }
    c.restart(4);
    c.until("node 4 is told that it was removed", () => c.members.isAway(4), 5_000);
  }),

  scenario("removed-before-it-came", {
    nodes: 3,
    says: "a new member does not end because a voter that lags has not heard of it",
    source: "drafty",
    settings: { spares: 1, maxAppendBytes: 60, maxInflightAppends: 1 },
  }, (c) => {
    c.elect(1);
    for (let i = 0; i < 10; i++) c.put("x", `${i}`);
    c.settle();
    // Node 3 hears its leader and gets no entries. Node 4 gets only the first ones, which do not name it.
    const entries = c.drop((message, _from, to) =>
      message.type === "AppendEntriesRequest" && hasEntries(message) &&
      (to === 3 || (to === 4 && message.prevLogIndex > 4))
    );
    c.members.add(4);
    c.advance(1_000);
    c.crash(4);
    c.cutBoth(1, 4);
    c.members.startWith(4, beginningOf(3));
    c.advance(5_000);
    c.expect("node 4 runs", c.isUp(4));
    entries.end();
    c.heal();
    c.members.untilVoters(1, [1, 2, 3, 4]);
  }),
];
