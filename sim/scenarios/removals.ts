/**
 * Scenarios for members that miss their removal or receive a false removal notice.
 *
 * @module
 */
import { initialConfiguration } from "../bootstrap.ts";
import { scenario } from "../dsl/scenario.ts";
import { hasEntries } from "./filters.ts";

export const REMOVAL_SCENARIOS = [
  scenario("learner-missed-removal", {
    nodes: 3,
    description: "a learner that missed its removal learns of it from the voters without disrupting them",
    source: "drafty: seed 1480010563",
    settings: { spares: 1 },
  }, (c) => {
    c.elect(1);
    // Node 4 receives heartbeats but no entries, so it stays a learner.
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 4);
    c.members.add(4);
    c.until("node 4 has joined", () => c.role(4) === "follower");
    const term = c.term(1);
    const appends = c.drop((message, _from, to) => message.type === "AppendEntriesRequest" && to === 4);
    c.advance(3_000);
    c.expectEqual(
      "node 4, which is still a member",
      [c.role(4), c.members.isRemoved(4)],
      ["follower", false],
    );
    c.isolate(4);
    c.members.remove(4);
    c.advance(8_000); // until the leader stops sending removal notices
    for (const fault of [entries, appends]) fault.stop();
    c.heal();
    c.until("node 4 learns of its removal", () => c.members.isRemoved(4), 5_000);
    c.expectEqual("leader and term", [c.leader, c.term(1)], [1, term]);
  }),

  scenario("removed-before-it-caught-up", {
    nodes: 3,
    description: "a voter that may not campaign yet still learns of a removal that it missed",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 3);
    c.wipe(3);
    c.restart(3);
    c.until("node 3 has rejoined", () => (c.view(3)?.incarnation ?? 0) > 0);
    c.advance(100);
    c.crash(3);
    entries.stop();
    c.members.remove(3);
    c.advance(8_000); // until the leader stops sending removal notices
    c.restart(3);
    c.until("node 3 learns of its removal", () => c.members.isRemoved(3), 5_000);
  }),

  scenario("removed-while-peers-rejoin", {
    nodes: 4,
    description: "a node learns of its removal even if all other nodes have rejoined since",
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
    c.until("node 4 learns of its removal", () => c.members.isRemoved(4), 5_000);
  }),

  scenario("false-removal-notice", {
    nodes: 3,
    description: "a new member does not shut down just because a lagging voter does not know it",
    source: "drafty",
    settings: { spares: 1, maxAppendBytes: 60, maxInflightAppends: 1 },
  }, (c) => {
    c.elect(1);
    for (let i = 0; i < 10; i++) c.put("x", `${i}`);
    c.settle();
    // Node 3 receives only heartbeats. Node 4 receives only entries from before it was added.
    const entries = c.drop((message, _from, to) =>
      message.type === "AppendEntriesRequest" && hasEntries(message) &&
      (to === 3 || (to === 4 && message.prevLogIndex > 4))
    );
    c.members.add(4);
    c.advance(1_000);
    c.crash(4);
    c.cutBoth(1, 4);
    c.members.startWith(4, initialConfiguration(3));
    c.advance(5_000);
    c.expect("node 4 runs", c.isUp(4));
    entries.stop();
    c.heal();
    c.members.untilVoters(1, [1, 2, 3, 4]);
  }),
];
