/** Rejoining a cluster whose membership has changed. */
import { assertEquals } from "@std/assert";
import type { Configuration, DiskState } from "../../../src/raft/mod.ts";
import { RaftCluster } from "../cluster.ts";
import { RejoinFixture, withIncarnation } from "./fixture.ts";
import {
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  initialConfiguration,
  TestServer,
} from "../../support/raft/harness.ts";
import { configurationAt, configurationEntry, deregister, formatMemberIds, register } from "../members.ts";
import {
  appendRequest,
  findSent,
  logOf,
  noop,
  rejoinRequest,
  rejoinResponse,
  voteRequest,
} from "../../support/raft/messages.ts";

Deno.test("a rejoin response carries the committed and the latest configuration, with addresses", () => {
  const server = new TestServer(1, [1, 2, 3], {
    entries: [noop(1, 1), configurationEntry(2, 1, [1, 2, 3], [4]), configurationEntry(3, 1, [1, 2, 3, 4])],
    hardState: { currentTerm: 1, votedFor: 0 },
  });
  const request = appendRequest({ term: 1, prevLogIndex: 3, prevLogTerm: 1, leaderCommit: 2 });
  server.receiveDurably(2, request);
  const responses = () =>
    findSent(server.receiveDurably(9, rejoinRequest({ term: 0, round: 5 })), "RejoinResponse")
      .map(({ message }) => message.configurations);
  assertEquals(responses(), [[configurationAt(2, 1, [1, 2, 3], [4]), configurationAt(3, 1, [1, 2, 3, 4])]]);
  server.receiveDurably(2, { ...request, leaderCommit: 3 });
  assertEquals(responses(), [[configurationAt(3, 1, [1, 2, 3, 4])]]);
});

/** Delivers a response from an intact node in term 4. */
function reportConfigurations(node: RejoinFixture, from: number, ...configurations: Configuration[]): void {
  node.respond(from, 4, "intact", { configurations });
}

Deno.test("polls only the voters of the latest reported configuration", () => {
  const node = new RejoinFixture("damaged");
  assertEquals(node.pollPeers(), [2, 3]);
  reportConfigurations(node, 2, configurationAt(5, 2, [1, 2, 4]));
  assertEquals(node.pollPeers(), [2, 4]);
  node.admit(4, 6, 8, configurationAt(5, 2, [1, 2, 4]));
  assertEquals([node.view.role, node.view.currentTerm], ["follower", 6]);
  assertEquals(
    node.view.configuration,
    withIncarnation(configurationAt(5, 2, [1, 2, 4]), 8),
    "the configuration is active",
  );
});

Deno.test("discards a foreign cluster's configuration on admission", () => {
  const node = new RejoinFixture("empty");
  reportConfigurations(node, 3, { ...configurationAt(499, 1_000, [1, 2, 3]), clusterUid: "foreign" });
  node.admit(2, 4, 8, configurationAt(8, 4, [1, 2, 3]));
  assertEquals(node.view.configuration, withIncarnation(configurationAt(8, 4, [1, 2, 3]), 8));
});

Deno.test("neither resumes nor gives up while nodes of two clusters respond", () => {
  const node = new RejoinFixture("damaged");
  const other = { ...configurationAt(499, 1_000, [1, 2]), clusterUid: "foreign" };
  const own = { ...configurationAt(8, 4, [1, 2, 3]), clusterUid: "own" };
  for (let i = 0; i < 5; i++) {
    node.respond(2, 4, "empty", { configurations: [own] });
    node.respond(3, 4, "empty", { configurations: [other] });
    node.wait(ELECTION_MAX_MS);
    assertEquals(node.events.filter(({ kind }) => kind === "rejoinImpossible"), []);
  }
  assertEquals(node.view.role, "rejoining");
});

Deno.test("follows the chain of reported configurations to the latest", () => {
  const node = new RejoinFixture("damaged");
  reportConfigurations(node, 3, configurationAt(5, 2, [1, 3, 4]));
  reportConfigurations(node, 4, configurationAt(8, 3, [1, 4, 5]));
  assertEquals(node.pollPeers(), [4, 5]);
});

Deno.test("ignores older configurations, including a higher index from an earlier term", () => {
  const node = new RejoinFixture("damaged", { configuration: configurationAt(5, 2, [1, 2, 3]) });
  reportConfigurations(node, 2, configurationAt(3, 1, [1, 2, 9]));
  reportConfigurations(node, 2, configurationAt(9, 1, [1, 2, 9]));
  assertEquals(node.pollPeers(), [2, 3]);
});

Deno.test("also polls the members of an uncommitted configuration, which may be the active one", () => {
  const node = new RejoinFixture("restored");
  node.wait(ELECTION_MAX_MS);
  const reported = [initialConfiguration([1, 2, 3]), configurationAt(5, 2, [1, 2, 3, 4])];
  for (const from of [2, 3]) node.respond(from, 4, "restored", { configurations: reported });
  assertEquals([node.view.role, node.pollPeers()], ["rejoining", [2, 3, 4]]);
  node.respond(4, 4, "restored", { configurations: reported });
  assertEquals(
    [node.view.role, formatMemberIds(node.view.configuration)],
    ["follower", "1 2 3"],
    "only the log can activate it",
  );
});

Deno.test("a restored cluster waits for a removed member until the removal is known to be committed", () => {
  const before = initialConfiguration([1, 2, 3, 4]);
  const removal = configurationAt(5, 2, [1, 2, 3]);
  const restore = (configurations: (typeof removal)[]) => {
    const node = new RejoinFixture("restored", { configuration: before });
    node.wait(ELECTION_MAX_MS);
    for (const from of [2, 3]) node.respond(from, 4, "restored", { configurations });
    return node;
  };
  assertEquals(restore([removal]).view.role, "follower");

  const node = restore([before, removal]);
  assertEquals(node.view.role, "rejoining");
  node.respond(4, 4, "restored", { configurations: [before] });
  assertEquals(node.view.role, "follower");
});

/** Collects notRegistered events while the given peers report members 2, 3 and 4. */
function collectNotRegistered(node: RejoinFixture, responders: readonly number[]): unknown[] {
  const reported: unknown[] = [];
  for (let rounds = 0; rounds < 10; rounds++) {
    node.wait(HEARTBEAT_MS);
    for (const from of responders) {
      reportConfigurations(node, from, configurationAt(5, 2, [2, 3, 4]));
      reported.push(...node.events.filter(({ kind }) => kind === "notRegistered"));
    }
  }
  assertEquals(node.view.role, "rejoining");
  return reported;
}

Deno.test("an unregistered node reports that once, even if some members are down", () => {
  const event = { kind: "notRegistered", members: [2, 3, 4] };
  assertEquals(collectNotRegistered(new RejoinFixture("empty"), [2, 3, 4]), [event]);
  assertEquals(collectNotRegistered(new RejoinFixture("empty"), [2, 3]), [event]);
});

Deno.test("an unregistered node waits, and joins once it is registered", () => {
  const node = new RejoinFixture("empty");
  for (const from of [2, 3, 4]) reportConfigurations(node, from, configurationAt(5, 2, [2, 3, 4]));
  assertEquals(node.view.role, "rejoining");
  node.admit(3, 4, 10, configurationAt(9, 2, [2, 3, 4], [1]));
  const { role, configuration, votedFor } = node.view;
  assertEquals([role, formatMemberIds(configuration), votedFor], ["follower", "1? 2 3 4", 3]);
});

Deno.test("a restored node that has since been removed does not resume as a voter", () => {
  const node = new RejoinFixture("restored", { entries: logOf(1, 1) });
  node.wait(ELECTION_MAX_MS);
  node.respond(2, 4, "restored", { configurations: [configurationAt(5, 2, [2, 3])] });
  node.respond(3, 4, "restored");
  node.wait(10 * ELECTION_MAX_MS);
  assertEquals(node.view.role, "rejoining");
  assertEquals(node.receive(2, voteRequest(9, 9, 9)), []);
});

Deno.test("polls unknown senders, which may be new members", () => {
  const node = new RejoinFixture("damaged");
  node.receive(7, appendRequest({ term: 4, entries: [noop(1, 4)] }));
  assertEquals(node.pollPeers(), [2, 3, 7]);
  reportConfigurations(node, 7, configurationAt(6, 3, [1, 7, 8]));
  assertEquals(node.pollPeers(), [7, 8]);
});

Deno.test("uses a peer's most recently reported address", () => {
  const moved = configurationAt(5, 2, [1, 2, 3]);
  const members = moved.members.map((member) => member.id === 2 ? { ...member, host: "new" } : member);
  const node = new RejoinFixture("damaged");
  assertEquals(node.server.addressOf(2)?.host, "127.0.0.1");
  reportConfigurations(node, 3, { ...moved, members });
  assertEquals([node.server.addressOf(2)?.host, node.server.addressOf(9)], ["new", undefined]);
});

Deno.test("a wiped server rejoins after the membership changed while it was down", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  cluster.heartbeat(1);
  cluster.crash(3);
  for (const id of [4, 5]) {
    cluster.add(id, { diskState: "empty" });
    cluster.change(1, register(id));
    cluster.wait(10 * HEARTBEAT_MS);
  }
  cluster.change(1, deregister(2));
  cluster.crash(2);
  cluster.wait(ELECTION_MAX_MS);
  assertEquals(formatMemberIds(cluster.server(1).view.committedConfiguration), "1 3 4 5");
  // The wiped node 3 is configured with peers 1 and 2 only, and discovers the rest through node 1.
  cluster.wipe(3);
  cluster.wait(4 * ELECTION_MAX_MS);
  const back = cluster.server(3).view;
  assertEquals([back.role === "rejoining", formatMemberIds(back.configuration)], [false, "1 3 4 5"]);
});

Deno.test("a restored cluster does not count on the vote of a superseded incarnation", () => {
  const node = new RejoinFixture("restored", { entries: logOf(1, 1) });
  node.wait(ELECTION_MAX_MS);
  const configuration = configurationAt(2, 1, [1, 2, 3]);
  const members = configuration.members.map((member) =>
    member.id === 3 ? { ...member, incarnation: 2 } : member
  );
  const end = { lastLogIndex: 2, lastLogTerm: 1 };
  node.respond(2, 1, "intact", {
    ...end,
    configurations: [initialConfiguration([1, 2, 3]), { ...configuration, members }],
  });
  const { round } = node;
  node.server.step({
    kind: "message",
    from: 3,
    incarnation: 0,
    message: rejoinResponse({ term: 1, round, diskState: "intact", ...end }),
  });
  node.take();
  assertEquals(node.view.role, "follower", "by node 2's log, nodes 2 and 3 are not a quorum");
});

/**
 * A restored sole voter with two entries, whose admitted learner contacts it and sends the given response.
 */
function restoreWithLearner(
  diskState: DiskState,
  fields: Parameters<RejoinFixture["respond"]>[3],
): RejoinFixture {
  const { members, ...rest } = configurationAt(1, 1, [1], [2]);
  const configuration = {
    ...rest,
    members: members.map((member) => member.id === 2 ? { ...member, admission: 77 } : member),
  };
  const node = new RejoinFixture("restored", { configuration, entries: logOf(1, 1) });
  node.receive(2, rejoinRequest({ term: 0, round: 5 }));
  node.wait(20 * ELECTION_MAX_MS);
  assertEquals(node.events.map(({ kind }) => kind), ["rejoinWaiting"], "its learner is not an unknown peer");
  assertEquals([node.pollPeers(), node.view.role], [[2], "rejoining"]);
  node.respond(2, 1, diskState, fields);
  return node;
}

Deno.test("a restored sole voter resumes once its learner responds, unless the learner is ahead", () => {
  for (const diskState of ["restored", "damaged", "empty"] as const) {
    assertEquals(restoreWithLearner(diskState, {}).view.role, "follower", diskState);
  }
  const behind = restoreWithLearner("restored", {
    commitIndex: 4,
    commitTerm: 1,
    lastLogIndex: 4,
    lastLogTerm: 1,
  });
  assertEquals([behind.view.role, behind.events], ["rejoining", [{ kind: "restoreOutdated", by: [2] }]]);
});
