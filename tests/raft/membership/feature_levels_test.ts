/** What may be in the log while nodes are of different versions (src/raft/membership/feature_levels.ts). */
import { assertEquals } from "@std/assert";
import { TestCluster } from "../cluster.ts";
import type { NodeId, PeerMessage } from "../../../src/raft/mod.ts";
import {
  acknowledge,
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  leaderOf,
  settledLeaderOf,
  TestServer,
} from "../harness.ts";
import { addressOf, deregister, move, register } from "../members.ts";
import { appendResponse, preVoteResponse, rejoinRequest, voteResponse } from "../messages.ts";

const LEVELS = ["0.2.0", "0.3.0"];

/** A cluster with a leader, in which node N knows so many levels as the Nth number says. */
function clusterOf(...known: number[]): TestCluster {
  const cluster = new TestCluster(known.length, (id) => ({ levels: LEVELS.slice(0, known[id - 1]) }));
  cluster.wait(3 * ELECTION_MAX_MS);
  return cluster;
}

function levelsIn(cluster: TestCluster): (number | undefined)[] {
  return cluster.alive.map(({ view }) => view.committedConfiguration.levels?.length);
}

Deno.test("the level is raised as far as all members know it, and every node has it from the log", () => {
  assertEquals(levelsIn(clusterOf(2, 2, 2)), [2, 2, 2]);
  assertEquals(levelsIn(clusterOf(1, 2, 2)), [1, 1, 1]);
  assertEquals(levelsIn(clusterOf(2, 0, 2)), [undefined, undefined, undefined]);
  assertEquals(levelsIn(clusterOf(2)), [2]);
});

Deno.test("the level is not raised while a member is silent: it may come back with the version that it had before", () => {
  const cluster = new TestCluster(3, () => ({ levels: LEVELS }));
  cluster.crash(3);
  cluster.wait(6 * ELECTION_MAX_MS);
  assertEquals(levelsIn(cluster), [undefined, undefined]);
  cluster.restart(3);
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals(levelsIn(cluster), [2, 2, 2]);
});

Deno.test("a leader whose levels have other names than those of its log does not write its own over them", () => {
  const levels = ["2.0"];
  const cluster = new TestCluster(1, () => ({ levels }));
  cluster.wait(3 * ELECTION_MAX_MS);
  levels.splice(0, 1, "2.0.1", "3.0");
  cluster.restart(1);
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals([cluster.leaders, cluster.server(1).view.configuration.levels], [[1], ["2.0"]]);
});

/** A leader that knows more than the log has, and hears from a follower that knows `level`. */
function leaderThatHears(level: number, followers = [2]) {
  const leader = settledLeaderOf([1, ...followers], 1, [], { levels: LEVELS });
  const hear = (matchIndex = leader.view.lastLogIndex) => {
    for (const from of followers) {
      leader.step({ kind: "message", from, level, message: appendResponse({ term: 1, matchIndex }) });
    }
  };
  const beat = (matchIndex?: number) => {
    hear(matchIndex);
    leader.waitForWake();
    leader.settle();
    return leader.view.configuration.levels;
  };
  return { leader, hear, beat };
}

Deno.test("a new leader does not go by what a silent member knew once: it may have gone back to the version before", () => {
  const server = new TestServer(1, [1, 2, 3], { levels: LEVELS });
  const hear = (from: NodeId, message: PeerMessage) => {
    server.step({ kind: "message", from, level: 2, message });
    server.settle();
  };
  hear(3, appendResponse({ term: 0, success: false, matchIndex: 0 }));
  server.waitForWake();
  server.settle();
  hear(2, preVoteResponse(0, 1));
  hear(2, voteResponse(1));
  const acknowledged = () => appendResponse({ term: 1, matchIndex: server.view.lastLogIndex });
  hear(2, acknowledged());
  const beat = () => {
    server.waitForWake();
    server.settle();
    return server.view.configuration.levels;
  };
  assertEquals([server.view.role, beat()], ["leader", undefined]);
  hear(3, acknowledged());
  assertEquals(beat(), LEVELS);
});

for (
  const [what, message] of [
    ["the question of a second process under its id", rejoinRequest({ term: 0, round: 77 })],
    ["a late answer from before it went back", appendResponse({ term: 1, readRound: 0 })],
  ] as const
) {
  Deno.test(`a member that knows less holds the level back, in spite of ${what}`, () => {
    const leader = settledLeaderOf([1, 2], 1, [], { levels: LEVELS });
    leader.step({ kind: "read", token: 1 }); // begins round 1
    leader.settle();
    const answer = appendResponse({ term: 1, matchIndex: leader.view.lastLogIndex, readRound: 1 });
    leader.step({ kind: "message", from: 2, level: 0, message: answer });
    leader.step({ kind: "message", from: 2, level: 2, message });
    leader.waitForWake();
    leader.settle();
    assertEquals(leader.view.configuration.levels, undefined);
    leader.step({ kind: "message", from: 2, level: 2, message: answer });
    leader.waitForWake();
    leader.settle();
    assertEquals(leader.view.configuration.levels, LEVELS);
  });
}

Deno.test("a member that has gone back holds the level back, also if it first answers a piece of a snapshot", () => {
  const leader = leaderOf([1, 2, 3], 1, [], { levels: LEVELS });
  const hear = (from: NodeId, level: number, message: PeerMessage) => {
    leader.step({ kind: "message", from, level, message });
    return leader.settle();
  };
  hear(3, 2, appendResponse({ term: 1, success: false, conflictIndex: 1 }));
  hear(2, 0, appendResponse({ term: 1, matchIndex: 1 }));
  leader.step({ kind: "snapshotTaken", index: 1 });
  assertEquals(leader.settle().chunksToSend.map(({ to }) => to), [3]);
  const piece = { term: 1, requestTerm: 1, lastIncludedIndex: 1, nextOffset: 9, readRound: 0 };
  hear(3, 0, { type: "InstallSnapshotResponse", ...piece, installed: false });
  hear(2, 2, appendResponse({ term: 1, matchIndex: 1 }));
  leader.waitForWake();
  leader.settle();
  assertEquals(leader.view.configuration.levels, undefined);
});

Deno.test("the level is not raised while a change of the members is not committed", () => {
  const { leader, beat } = leaderThatHears(2, [2, 3]);
  const matchIndex = leader.view.lastLogIndex;
  leader.changeMembers(1, move(2, addressOf(5)));
  leader.settle();
  assertEquals(beat(matchIndex), undefined);
  acknowledge(leader, 2);
  assertEquals(beat(), LEVELS);
});

Deno.test("the level is not raised while the leader hands over, but when it has given that up", () => {
  const { leader, beat } = leaderThatHears(2);
  leader.transfer(1, 2);
  const deadlineMs = leader.nowMs + ELECTION_MAX_MS;
  assertEquals(beat(), undefined);
  while (leader.nowMs < deadlineMs) beat();
  assertEquals(beat(), LEVELS);
});

Deno.test("the level is not raised while a new member has not said what it knows", () => {
  const { leader, beat, hear } = leaderThatHears(2);
  leader.changeMembers(1, register(3));
  leader.settle();
  acknowledge(leader, 2);
  assertEquals(beat(), undefined, "nobody knows what node 3 knows");
  leader.changeMembers(2, { kind: "deregister", id: 3 });
  leader.settle();
  acknowledge(leader, 2);
  hear();
  assertEquals(beat(), LEVELS);
});

Deno.test("an old member that is removed learns of that, and is not sent a level that would end it first", () => {
  const cluster = clusterOf(2, 2, 0);
  cluster.elect(1);
  cluster.heartbeat(1);
  cluster.change(1, deregister(3));
  for (let beat = 0; beat < 100 && cluster.eventsOf("removed").length === 0; beat++) {
    cluster.wait(HEARTBEAT_MS);
  }
  assertEquals(cluster.eventsOf("removed").map(([node]) => node), [3]);
  assertEquals(cluster.server(3).view.committedConfiguration.levels, undefined);
  cluster.crash(3);
  cluster.wait(2 * ELECTION_MAX_MS);
  assertEquals(levelsIn(cluster), [2, 2]);
});

Deno.test("a change of the members keeps the level", () => {
  const { leader, beat } = leaderThatHears(1);
  assertEquals(beat(), ["0.2.0"]);
  acknowledge(leader, 2);
  leader.changeMembers(1, register(3));
  leader.settle();
  assertEquals([leader.view.configuration.members.length, leader.view.configuration.levels], [3, ["0.2.0"]]);
});

Deno.test("who has to begin anew and is of an older version is not admitted, and learns which one is needed", () => {
  const cluster = clusterOf(2, 2, 2);
  cluster.crash(3);
  cluster.server(3).wipe();
  Object.assign(cluster.server(3).options, { levels: ["0.2.0"] });
  cluster.restart(3);
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals(cluster.server(3).view.role, "rejoining");
  const [outdated] = cluster.eventsOf("outdatedProgram");
  assertEquals(outdated, [3, { kind: "outdatedProgram", neededVersion: "0.3.0" }]);
  Object.assign(cluster.server(3).options, { levels: LEVELS });
  cluster.restart(3);
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals(cluster.server(3).view.role !== "rejoining", true);
});
