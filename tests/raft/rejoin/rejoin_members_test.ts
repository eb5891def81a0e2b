/** Coming back with a lost recall to a cluster whose members have changed since (src/raft/rejoin/rejoin.ts). */
import { assertEquals } from "@std/assert";
import type { Configuration, Recall } from "../../../src/raft/mod.ts";
import { TestCluster } from "../cluster.ts";
import { Forgetful, withLife } from "../forgetful.ts";
import { ELECTION_MAX_MS, HEARTBEAT_MS, membersOf, TestServer } from "../harness.ts";
import { deregister, membersAt, membersEntry, register, shown } from "../members.ts";
import {
  appendRequest,
  logOf,
  noop,
  rejoinRequest,
  rejoinResponse,
  sentOf,
  voteRequest,
} from "../messages.ts";

Deno.test("whoever answers says who the members are, committed and not, with the address of each", () => {
  const server = new TestServer(1, [1, 2, 3], {
    entries: [noop(1, 1), membersEntry(2, 1, [1, 2, 3], [4]), membersEntry(3, 1, [1, 2, 3, 4])],
    hardState: { currentTerm: 1, votedFor: 0 },
  });
  const request = appendRequest({ term: 1, prevLogIndex: 3, prevLogTerm: 1, leaderCommit: 2 });
  server.receiveDurably(2, request);
  const answers = () =>
    sentOf(server.receiveDurably(9, rejoinRequest({ term: 0, round: 5 })), "RejoinResponse")
      .map(({ message }) => message.configurations);
  assertEquals(answers(), [[membersAt(2, 1, [1, 2, 3], [4]), membersAt(3, 1, [1, 2, 3, 4])]]);
  server.receiveDurably(2, { ...request, leaderCommit: 3 });
  assertEquals(answers(), [[membersAt(3, 1, [1, 2, 3, 4])]]);
});

/** `from` answers that it is whole, in term 4, and knows these configurations. */
function tells(node: Forgetful, from: number, ...configurations: Configuration[]): void {
  node.answer(from, 4, "whole", { configurations });
}

Deno.test("it asks the voters of the newest configuration that it is told of, and no other", () => {
  const node = new Forgetful("lost");
  assertEquals(node.asks(), [2, 3]);
  tells(node, 2, membersAt(5, 2, [1, 2, 4]));
  assertEquals(node.asks(), [2, 4]);
  node.beginLife(4, 6, 8, membersAt(5, 2, [1, 2, 4]));
  assertEquals([node.view.role, node.view.currentTerm], ["follower", 6]);
  assertEquals(node.view.configuration, withLife(membersAt(5, 2, [1, 2, 4]), 8), "and it is in force");
});

Deno.test("what a node of another cluster told it is not in force when a leader lets it begin", () => {
  const node = new Forgetful("new");
  tells(node, 3, { ...membersAt(499, 1_000, [1, 2, 3]), clusterUid: "of another cluster" });
  node.beginLife(2, 4, 8, membersAt(8, 4, [1, 2, 3]));
  assertEquals(node.view.configuration, withLife(membersAt(8, 4, [1, 2, 3]), 8));
});

Deno.test("as long as nodes of two clusters answer, it neither goes on by itself nor gives up", () => {
  const node = new Forgetful("lost");
  const other = { ...membersAt(499, 1_000, [1, 2]), clusterUid: "of another cluster" };
  const own = { ...membersAt(8, 4, [1, 2, 3]), clusterUid: "its own" };
  for (let i = 0; i < 5; i++) {
    node.answer(2, 4, "new", { configurations: [own] });
    node.answer(3, 4, "new", { configurations: [other] });
    node.wait(ELECTION_MAX_MS);
    assertEquals(node.events.filter(({ kind }) => kind === "rejoinImpossible"), []);
  }
  assertEquals(node.view.role, "rejoining");
});

Deno.test("it goes from each configuration to the next, until nobody knows of a newer one", () => {
  const node = new Forgetful("lost");
  tells(node, 3, membersAt(5, 2, [1, 3, 4]));
  tells(node, 4, membersAt(8, 3, [1, 4, 5]));
  assertEquals(node.asks(), [4, 5]);
});

Deno.test("an older configuration, or an older one of a later index in an earlier term, takes nothing back", () => {
  const node = new Forgetful("lost", { configuration: membersAt(5, 2, [1, 2, 3]) });
  tells(node, 2, membersAt(3, 1, [1, 2, 9]));
  tells(node, 2, membersAt(9, 1, [1, 2, 9]));
  assertEquals(node.asks(), [2, 3]);
});

Deno.test("a configuration that may not be committed is asked too: it may be the one in force", () => {
  const node = new Forgetful("copied");
  node.wait(ELECTION_MAX_MS);
  const told = [membersOf([1, 2, 3]), membersAt(5, 2, [1, 2, 3, 4])];
  for (const from of [2, 3]) node.answer(from, 4, "copied", { configurations: told });
  assertEquals([node.view.role, node.asks()], ["rejoining", [2, 3, 4]]);
  node.answer(4, 4, "copied", { configurations: told });
  assertEquals([node.view.role, shown(node.view.configuration)], ["follower", "1 2 3"], "the log will tell");
});

/** What it tells of not being registered, while those of 2, 3 and 4 that answer do so for a while. */
function toldWhileNotRegistered(node: Forgetful, answering: readonly number[]): unknown[] {
  const told: unknown[] = [];
  for (let rounds = 0; rounds < 10; rounds++) {
    node.wait(HEARTBEAT_MS);
    for (const from of answering) {
      tells(node, from, membersAt(5, 2, [2, 3, 4]));
      told.push(...node.events.filter(({ kind }) => kind === "notRegistered"));
    }
  }
  assertEquals(node.view.role, "rejoining");
  return told;
}

Deno.test("one that is no member says so once, also while others are silent", () => {
  const event = { kind: "notRegistered", members: [2, 3, 4] };
  assertEquals(toldWhileNotRegistered(new Forgetful("new"), [2, 3, 4]), [event]);
  assertEquals(toldWhileNotRegistered(new Forgetful("new"), [2, 3]), [event]);
});

Deno.test("one that is no member waits, and goes on when it is registered", () => {
  const node = new Forgetful("new");
  for (const from of [2, 3, 4]) tells(node, from, membersAt(5, 2, [2, 3, 4]));
  assertEquals(node.view.role, "rejoining");
  node.beginLife(3, 4, 10, membersAt(9, 2, [2, 3, 4], [1]));
  const { role, configuration, votedFor } = node.view;
  assertEquals([role, shown(configuration), votedFor], ["follower", "1? 2 3 4", 3]);
});

Deno.test("one that was removed while its recall was lost does not come back as a voter of the old members", () => {
  const node = new Forgetful("copied", { entries: logOf(1, 1) });
  node.wait(ELECTION_MAX_MS);
  node.answer(2, 4, "copied", { configurations: [membersAt(5, 2, [2, 3])] });
  node.answer(3, 4, "copied");
  node.wait(10 * ELECTION_MAX_MS);
  assertEquals(node.view.role, "rejoining");
  assertEquals(node.receive(2, voteRequest(9, 9, 9)), []);
});

Deno.test("who speaks to it without having been asked is asked: it may be a member of which it never heard", () => {
  const node = new Forgetful("lost");
  node.receive(7, appendRequest({ term: 4, entries: [noop(1, 4)] }));
  assertEquals(node.asks(), [2, 3, 7]);
  tells(node, 7, membersAt(6, 3, [1, 7, 8]));
  assertEquals(node.asks(), [7, 8]);
});

Deno.test("it answers to where it was told last that they are", () => {
  const moved = membersAt(5, 2, [1, 2, 3]);
  const members = moved.members.map((member) => member.id === 2 ? { ...member, host: "new" } : member);
  const node = new Forgetful("lost");
  assertEquals(node.server.addressOf(2)?.host, "127.0.0.1");
  tells(node, 3, { ...moved, members });
  assertEquals([node.server.addressOf(2)?.host, node.server.addressOf(9)], ["new", undefined]);
});

Deno.test("a server that comes back after all others were replaced finds them, and votes when it has what they have", () => {
  const cluster = new TestCluster(3);
  cluster.elect(1);
  cluster.heartbeat(1);
  cluster.crash(3);
  for (const id of [4, 5]) {
    cluster.add(id, { recall: "new" });
    cluster.change(1, register(id));
    cluster.wait(10 * HEARTBEAT_MS);
  }
  cluster.change(1, deregister(2));
  cluster.crash(2);
  cluster.wait(ELECTION_MAX_MS);
  assertEquals(shown(cluster.server(1).view.committedConfiguration), "1 3 4 5");
  // Node 3 knows of 1 and 2 only, and its disk is gone. Node 1 tells it of the others.
  cluster.wipe(3);
  cluster.wait(4 * ELECTION_MAX_MS);
  const back = cluster.server(3).view;
  assertEquals([back.role === "rejoining", shown(back.configuration)], [false, "1 3 4 5"]);
});

Deno.test("a moved cluster does not wait for the vote of a life that a log says is over", () => {
  const node = new Forgetful("copied", { entries: logOf(1, 1) });
  node.wait(ELECTION_MAX_MS);
  const begun = membersAt(2, 1, [1, 2, 3]);
  const members = begun.members.map((member) => member.id === 3 ? { ...member, life: 2 } : member);
  const end = { lastLogIndex: 2, lastLogTerm: 1 };
  node.answer(2, 1, "whole", { ...end, configurations: [membersOf([1, 2, 3]), { ...begun, members }] });
  const { round } = node;
  node.server.step({
    kind: "message",
    from: 3,
    life: 0,
    message: rejoinResponse({ term: 1, round, recall: "whole", ...end }),
  });
  node.take();
  assertEquals(node.view.role, "follower", "for nodes 2 and 3 are no majority by the log of node 2");
});

/** The only voter, with copied files of two entries. Its learner has begun, speaks, and answers like this. */
function besideLearner(
  recall: Recall,
  fields: Parameters<Forgetful["answer"]>[3],
): Forgetful {
  const { members, ...rest } = membersAt(1, 1, [1], [2]);
  const configuration = {
    ...rest,
    members: members.map((one) => one.id === 2 ? { ...one, admission: 77 } : one),
  };
  const node = new Forgetful("copied", { configuration, entries: logOf(1, 1) });
  node.receive(2, rejoinRequest({ term: 0, round: 5 }));
  node.wait(20 * ELECTION_MAX_MS);
  assertEquals(node.events.map(({ kind }) => kind), ["rejoinAsks"], "its own learner is no stranger");
  assertEquals([node.asks(), node.view.role], [[2], "rejoining"]);
  node.answer(2, 1, recall, fields);
  return node;
}

Deno.test("a lone voter with copied files goes on when its learner has answered, unless that one has more", () => {
  for (const recall of ["copied", "lost", "new"] as const) {
    assertEquals(besideLearner(recall, {}).view.role, "follower", recall);
  }
  const behind = besideLearner("copied", { commitIndex: 4, commitTerm: 1, lastLogIndex: 4, lastLogTerm: 1 });
  assertEquals([behind.view.role, behind.events], ["rejoining", [{ kind: "outdated", by: [2] }]]);
});
