/** Raising the feature level in a mixed-version cluster. */
import { assertEquals } from "@std/assert";
import { RaftCluster } from "../cluster.ts";
import type { NodeId, PeerMessage } from "../../../src/raft/mod.ts";
import {
  acknowledge,
  createLeader,
  createSettledLeader,
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  TestServer,
} from "../../support/raft/harness.ts";
import { addressOf, deregister, move, register } from "../members.ts";
import { appendResponse, preVoteResponse, rejoinRequest, voteResponse } from "../../support/raft/messages.ts";

const LEVELS = ["0.2.0", "0.3.0"];

/** A cluster with a leader. The Nth argument is the level that node N supports. */
function clusterOf(...known: number[]): RaftCluster {
  const cluster = new RaftCluster(known.length, (id) => ({ levels: LEVELS.slice(0, known[id - 1]) }));
  cluster.wait(3 * ELECTION_MAX_MS);
  return cluster;
}

function levelsIn(cluster: RaftCluster): (number | undefined)[] {
  return cluster.alive.map(({ view }) => view.committedConfiguration.levels?.length);
}

Deno.test("the level rises to the highest that all members support, and is replicated", () => {
  assertEquals(levelsIn(clusterOf(2, 2, 2)), [2, 2, 2]);
  assertEquals(levelsIn(clusterOf(1, 2, 2)), [1, 1, 1]);
  assertEquals(levelsIn(clusterOf(2, 0, 2)), [undefined, undefined, undefined]);
  assertEquals(levelsIn(clusterOf(2)), [2]);
});

Deno.test("the level is not raised while a member is down, since it may return on an old version", () => {
  const cluster = new RaftCluster(3, () => ({ levels: LEVELS }));
  cluster.crash(3);
  cluster.wait(6 * ELECTION_MAX_MS);
  assertEquals(levelsIn(cluster), [undefined, undefined]);
  cluster.restart(3);
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals(levelsIn(cluster), [2, 2, 2]);
});

Deno.test("a leader does not overwrite level names in the log that differ from its own", () => {
  const levels = ["2.0"];
  const cluster = new RaftCluster(1, () => ({ levels }));
  cluster.wait(3 * ELECTION_MAX_MS);
  levels.splice(0, 1, "2.0.1", "3.0");
  cluster.restart(1);
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals([cluster.leaders, cluster.server(1).view.configuration.levels], [[1], ["2.0"]]);
});

/** A leader that supports all levels but has not logged any, with followers that report `level`. */
function leaderWithFollowersAt(level: number, followers = [2]) {
  const leader = createSettledLeader([1, ...followers], 1, [], { levels: LEVELS });
  const deliver = (matchIndex = leader.view.lastLogIndex) => {
    for (const from of followers) {
      leader.step({ kind: "message", from, level, message: appendResponse({ term: 1, matchIndex }) });
    }
  };
  const beat = (matchIndex?: number) => {
    deliver(matchIndex);
    leader.waitForWake();
    leader.settle();
    return leader.view.configuration.levels;
  };
  return { leader, deliver, beat };
}

Deno.test("a new leader ignores levels reported before its election, since the member may have downgraded", () => {
  const server = new TestServer(1, [1, 2, 3], { levels: LEVELS });
  const deliver = (from: NodeId, message: PeerMessage) => {
    server.step({ kind: "message", from, level: 2, message });
    server.settle();
  };
  deliver(3, appendResponse({ term: 0, success: false, matchIndex: 0 }));
  server.waitForWake();
  server.settle();
  deliver(2, preVoteResponse(0, 1));
  deliver(2, voteResponse(1));
  const acknowledged = () => appendResponse({ term: 1, matchIndex: server.view.lastLogIndex });
  deliver(2, acknowledged());
  const beat = () => {
    server.waitForWake();
    server.settle();
    return server.view.configuration.levels;
  };
  assertEquals([server.view.role, beat()], ["leader", undefined]);
  deliver(3, acknowledged());
  assertEquals(beat(), LEVELS);
});

for (
  const [what, message] of [
    ["a rejoin request from a duplicate process", rejoinRequest({ term: 0, round: 77 })],
    ["a delayed response from before its downgrade", appendResponse({ term: 1, readRound: 0 })],
  ] as const
) {
  Deno.test(`an outdated member blocks the level despite ${what}`, () => {
    const leader = createSettledLeader([1, 2], 1, [], { levels: LEVELS });
    leader.step({ kind: "read", token: 1 }); // starts round 1
    leader.settle();
    const response = appendResponse({ term: 1, matchIndex: leader.view.lastLogIndex, readRound: 1 });
    leader.step({ kind: "message", from: 2, level: 0, message: response });
    leader.step({ kind: "message", from: 2, level: 2, message });
    leader.waitForWake();
    leader.settle();
    assertEquals(leader.view.configuration.levels, undefined);
    leader.step({ kind: "message", from: 2, level: 2, message: response });
    leader.waitForWake();
    leader.settle();
    assertEquals(leader.view.configuration.levels, LEVELS);
  });
}

Deno.test("a downgrade first reported in an InstallSnapshot response blocks the level", () => {
  const leader = createLeader([1, 2, 3], 1, [], { levels: LEVELS });
  const deliver = (from: NodeId, level: number, message: PeerMessage) => {
    leader.step({ kind: "message", from, level, message });
    return leader.settle();
  };
  deliver(3, 2, appendResponse({ term: 1, success: false, conflictIndex: 1 }));
  deliver(2, 0, appendResponse({ term: 1, matchIndex: 1 }));
  leader.step({ kind: "snapshotTaken", index: 1 });
  assertEquals(leader.settle().chunksToSend.map(({ to }) => to), [3]);
  const chunk = { term: 1, requestTerm: 1, lastIncludedIndex: 1, nextOffset: 9, readRound: 0 };
  deliver(3, 0, { type: "InstallSnapshotResponse", ...chunk, installed: false });
  deliver(2, 2, appendResponse({ term: 1, matchIndex: 1 }));
  leader.waitForWake();
  leader.settle();
  assertEquals(leader.view.configuration.levels, undefined);
});

Deno.test("the level is not raised while a membership change is uncommitted", () => {
  const { leader, beat } = leaderWithFollowersAt(2, [2, 3]);
  const matchIndex = leader.view.lastLogIndex;
  leader.changeMembers(1, move(2, addressOf(5)));
  leader.settle();
  assertEquals(beat(matchIndex), undefined);
  acknowledge(leader, 2);
  assertEquals(beat(), LEVELS);
});

Deno.test("the level is not raised until a leadership transfer has timed out", () => {
  const { leader, beat } = leaderWithFollowersAt(2);
  leader.transfer(1, 2);
  const deadlineMs = leader.nowMs + ELECTION_MAX_MS;
  assertEquals(beat(), undefined);
  while (leader.nowMs < deadlineMs) beat();
  assertEquals(beat(), LEVELS);
});

Deno.test("the level is not raised until a new member has reported its level", () => {
  const { leader, beat, deliver } = leaderWithFollowersAt(2);
  leader.changeMembers(1, register(3));
  leader.settle();
  acknowledge(leader, 2);
  assertEquals(beat(), undefined, "node 3's level is unknown");
  leader.changeMembers(2, { kind: "deregister", id: 3 });
  leader.settle();
  acknowledge(leader, 2);
  deliver();
  assertEquals(beat(), LEVELS);
});

Deno.test("an outdated member learns of its removal before it receives a level that would stop it", () => {
  const cluster = clusterOf(2, 2, 0);
  cluster.elect(1);
  cluster.heartbeat(1);
  cluster.change(1, deregister(3));
  for (let beat = 0; beat < 100 && cluster.findEvents("removed").length === 0; beat++) {
    cluster.wait(HEARTBEAT_MS);
  }
  assertEquals(cluster.findEvents("removed").map(([node]) => node), [3]);
  assertEquals(cluster.server(3).view.committedConfiguration.levels, undefined);
  cluster.crash(3);
  cluster.wait(2 * ELECTION_MAX_MS);
  assertEquals(levelsIn(cluster), [2, 2]);
});

Deno.test("a membership change preserves the level", () => {
  const { leader, beat } = leaderWithFollowersAt(1);
  assertEquals(beat(), ["0.2.0"]);
  acknowledge(leader, 2);
  leader.changeMembers(1, register(3));
  leader.settle();
  assertEquals([leader.view.configuration.members.length, leader.view.configuration.levels], [3, ["0.2.0"]]);
});

Deno.test("an outdated node cannot rejoin, and reports the required version", () => {
  const cluster = clusterOf(2, 2, 2);
  cluster.crash(3);
  cluster.server(3).wipe();
  Object.assign(cluster.server(3).options, { levels: ["0.2.0"] });
  cluster.restart(3);
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals(cluster.server(3).view.role, "rejoining");
  const [outdated] = cluster.findEvents("upgradeRequired");
  assertEquals(outdated, [3, { kind: "upgradeRequired", neededVersion: "0.3.0" }]);
  Object.assign(cluster.server(3).options, { levels: LEVELS });
  cluster.restart(3);
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals(cluster.server(3).view.role !== "rejoining", true);
});

Deno.test("a new cluster logs the level that all founders support with its uid, before any command", () => {
  const firstLevels = (...known: number[]) => {
    const cluster = new RaftCluster(known.length, (id) => ({
      levels: LEVELS.slice(0, known[id - 1]),
      diskState: "empty",
      generateClusterUid: () => "0".repeat(32),
    }));
    cluster.wait(3 * ELECTION_MAX_MS);
    const { index, levels } = cluster.server(1).view.committedConfiguration;
    return [index, levels];
  };
  assertEquals(firstLevels(2), [2, LEVELS]);
  assertEquals(firstLevels(2, 1, 2), [2, LEVELS.slice(0, 1)]);
  assertEquals(firstLevels(2, 2, 0), [2, undefined]);
});

Deno.test("a leader raises the level only once it has applied the log that it inherited", () => {
  const leader = createLeader([1, 2], 1, [], { levels: LEVELS });
  const beat = () => {
    leader.take();
    while (leader.pendingWrites.length > 0) leader.finishWrite();
    leader.step({ kind: "message", from: 2, level: 2, message: appendResponse({ term: 1, matchIndex: 1 }) });
    leader.take();
    leader.wait(HEARTBEAT_MS);
    return [leader.view.commitIndex, leader.view.configuration.levels];
  };
  assertEquals(beat(), [1, undefined]);
  leader.finishApply();
  assertEquals(beat(), [1, LEVELS]);
});
