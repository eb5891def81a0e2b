/** Learners receive the log but do not count towards any quorum until they catch up and are promoted. */
import { assert, assertEquals } from "@std/assert";
import { RaftCluster } from "../cluster.ts";
import {
  acknowledge,
  createLeader,
  createSettledLeader,
  ELECTION_MAX_MS,
  ELECTION_MIN_MS,
  HEARTBEAT_MS,
  initialConfiguration,
  TestServer,
} from "../../support/raft/harness.ts";
import { addressOf, deregister, formatMemberIds, move, register } from "../members.ts";
import {
  appendRequest,
  appendResponse,
  assertOnlyIgnored,
  assertReady,
  findEvents,
  findSent,
  logOf,
  noop,
  preVoteResponse,
  voteRequest,
  voteResponse,
} from "../../support/raft/messages.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/learners.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const WITH_LEARNERS = { configuration: initialConfiguration(VOTERS, [4, 5]) };

/** A leader of term 2 whose learners have acknowledged nothing yet. */
function leaderWith(learners: readonly number[], entries = logOf(1, 1)): TestServer {
  return createSettledLeader(VOTERS, 2, entries, { configuration: initialConfiguration(VOTERS, learners) });
}

/** Advances time while nodes 2 and 3 acknowledge heartbeats. */
function advanceTime(leader: TestServer, ms: number): void {
  for (let passed = 0; passed < ms; passed += HEARTBEAT_MS) {
    leader.wait(HEARTBEAT_MS);
    leader.settle();
    for (const from of [2, 3]) acknowledge(leader, from);
  }
}

Deno.test("learners do not count towards commits", () => {
  const leader = createSettledLeader(VOTERS, 2, [], WITH_LEARNERS);
  leader.propose(1);
  leader.settle();
  for (const from of [4, 5]) acknowledge(leader, from, 2);
  assertEquals(leader.view.commitIndex, 1);
  acknowledge(leader, 3, 2);
  assertEquals(leader.view.commitIndex, 2);
});

Deno.test("learners do not confirm reads", () => {
  const leader = createSettledLeader(VOTERS, 2, [], WITH_LEARNERS);
  leader.read(70);
  leader.settle();
  for (const from of [4, 5]) acknowledge(leader, from, 0);
  assertEquals(leader.reads, []);
  acknowledge(leader, 2);
  assertEquals(leader.reads, [70]);
});

Deno.test("learners do not count towards CheckQuorum", () => {
  const leader = createSettledLeader(VOTERS, 2, [], WITH_LEARNERS);
  for (let passed = 0; leader.view.role === "leader"; passed += HEARTBEAT_MS) {
    assert(passed < 2 * ELECTION_MAX_MS, "still the leader with only learners responding");
    leader.wait(HEARTBEAT_MS);
    leader.settle();
    for (const from of [4, 5]) acknowledge(leader, from, 0);
  }
});

Deno.test("learners' votes are neither requested nor counted", () => {
  const candidate = new TestServer(1, VOTERS, WITH_LEARNERS);
  candidate.waitForWake();
  assertEquals(candidate.settle().messages.map(({ to }) => to), [2, 3]);
  for (const from of [4, 5]) candidate.receiveDurably(from, preVoteResponse(0, 1));
  assertEquals(candidate.view.role, "preCandidate");
  const ready = candidate.receiveDurably(2, preVoteResponse(0, 1));
  assertEquals(findSent(ready, "RequestVoteRequest").map(({ to }) => to), [2, 3]);
  for (const from of [4, 5]) candidate.receiveDurably(from, voteResponse(1));
  assertEquals(candidate.view.role, "candidate");
  candidate.receiveDurably(3, voteResponse(1));
  assertEquals(candidate.view.role, "leader");
});

Deno.test("a learner never campaigns but grants votes, since it may have missed its own promotion", () => {
  const learner = new TestServer(4, VOTERS, WITH_LEARNERS);
  for (let i = 0; i < 5; i++) {
    learner.waitForWake();
    assertReady(learner.settle(), {});
  }
  assertEquals(learner.view.currentTerm, 0);
  assertEquals(learner.receiveDurably(2, voteRequest(1)).messages, [{ to: 2, message: voteResponse(1) }]);
});

Deno.test("a learner ignores TimeoutNow", () => {
  const learner = new TestServer(4, VOTERS, WITH_LEARNERS);
  learner.receiveDurably(2, appendRequest({ term: 1 }));
  const ready = learner.receiveDurably(2, { type: "TimeoutNowRequest", term: 1 });
  golden("cannot-campaign", assertOnlyIgnored(ready, 2, "TimeoutNowRequest"));
});

Deno.test("a learner that catches up within an election timeout is promoted automatically", () => {
  const leader = leaderWith([4]);
  const ready = acknowledge(leader, 4);
  assertEquals(ready.persist?.entries.map(({ index, kind }) => [index, kind]), [[4, "configuration"]]);
  assertEquals(
    findEvents(ready, "configuration").map(({ configuration }) => formatMemberIds(configuration)),
    [
      "1 2 3 4",
    ],
  );
  // Four voters need a quorum of three.
  acknowledge(leader, 4);
  assertEquals(leader.view.commitIndex, 3);
  acknowledge(leader, 2);
  assertEquals(leader.view.commitIndex, 4);
});

Deno.test("thesis §4.2.1 a catch-up round longer than an election timeout is followed by another", () => {
  const leader = leaderWith([4]);
  advanceTime(leader, ELECTION_MIN_MS + HEARTBEAT_MS);
  leader.propose(1);
  leader.settle();
  acknowledge(leader, 4, 3);
  assertEquals(formatMemberIds(leader.view.configuration), "1 2 3 4?", "the first round took too long");
  advanceTime(leader, ELECTION_MIN_MS / 2);
  acknowledge(leader, 4, 3);
  assertEquals(formatMemberIds(leader.view.configuration), "1 2 3 4?", "the second round is incomplete");
  acknowledge(leader, 4, 4);
  assertEquals(formatMemberIds(leader.view.configuration), "1 2 3 4");
});

Deno.test("a learner that is unreachable or rejects entries is not promoted", () => {
  const leader = leaderWith([4]);
  advanceTime(leader, 3 * ELECTION_MAX_MS);
  const rejection = { success: false, prevLogIndex: 3, conflictIndex: 1 };
  leader.receiveDurably(4, appendResponse({ term: 2, ...rejection }));
  assertEquals(formatMemberIds(leader.view.configuration), "1 2 3 4?");
});

Deno.test("learners are promoted one committed change at a time", () => {
  const leader = leaderWith([4, 5]);
  acknowledge(leader, 4);
  acknowledge(leader, 5);
  assertEquals(formatMemberIds(leader.view.configuration), "1 2 3 4 5?");
  for (const from of [2, 3]) acknowledge(leader, from);
  assertEquals(leader.view.commitIndex, 4);
  acknowledge(leader, 5);
  assertEquals(formatMemberIds(leader.view.configuration), "1 2 3 4 5");
});

Deno.test("no learner is promoted before the leader commits in its term, or during a transfer", () => {
  const fresh = createLeader(VOTERS, 2, logOf(1), { configuration: initialConfiguration(VOTERS, [4]) });
  acknowledge(fresh, 4);
  assertEquals(formatMemberIds(fresh.view.configuration), "1 2 3 4?");

  const leaving = leaderWith([4]);
  leaving.transfer(1, 2);
  acknowledge(leaving, 4);
  assertEquals(formatMemberIds(leaving.view.configuration), "1 2 3 4?");
});

Deno.test("promotion requires an entry from the leader's term, without which the node may be unable to vote", () => {
  const leader = leaderWith([4]); // its no-op is entry 3
  acknowledge(leader, 4, 2);
  assertEquals(formatMemberIds(leader.view.configuration), "1 2 3 4?");
  acknowledge(leader, 4, 3);
  assertEquals(formatMemberIds(leader.view.configuration), "1 2 3 4");
});

Deno.test("truncating a promotion makes the member a learner again", () => {
  const leader = leaderWith([4]);
  acknowledge(leader, 4);
  assertEquals(formatMemberIds(leader.view.configuration), "1 2 3 4");
  leader.receiveDurably(
    3,
    appendRequest({ term: 3, prevLogIndex: 3, prevLogTerm: 2, entries: [noop(4, 3)] }),
  );
  assertEquals(formatMemberIds(leader.view.configuration), "1 2 3 4?");
});

Deno.test("a promoted voter can be elected by the enlarged quorum", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  cluster.heartbeat(1);
  cluster.add(4, { diskState: "empty" });
  cluster.change(1, register(4));
  cluster.wait(11 * HEARTBEAT_MS);
  assertEquals(
    [...cluster.servers.values()].map(({ view }) => formatMemberIds(view.committedConfiguration)),
    [
      "1 2 3 4",
      "1 2 3 4",
      "1 2 3 4",
      "1 2 3 4",
    ],
  );
  cluster.crash(1);
  const four = cluster.elect(4);
  assertEquals(four.view.currentTerm, 2);
  cluster.crash(2);
  cluster.wait(2 * ELECTION_MAX_MS);
  assertEquals(cluster.leaders, [], "two of four are not a quorum");
});

Deno.test("a returning server follows an unknown leader and learns the membership from it", () => {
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
  cluster.elect(5);
  cluster.restart(3);
  const away = cluster.server(3);
  assertEquals(formatMemberIds(away.view.configuration), "1 2 3");
  cluster.wait(ELECTION_MAX_MS);
  assertEquals([away.view.leader, formatMemberIds(away.view.configuration)], [5, "1 3 4 5"]);
});

for (const [who, moved] of [["it", 2], ["its leader", 1]] as const) {
  Deno.test(`a learner is not promoted on a response from before ${who} moved, as the address is unverified`, () => {
    const leader = createLeader([1], 1, [], { configuration: initialConfiguration([1], [2]) });
    leader.changeMembers(1, move(moved, addressOf(7)));
    leader.settle();
    leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 1, readRound: 0 }));
    assertEquals(
      formatMemberIds(leader.view.configuration),
      "1 2?",
      "with two voters the move could not be undone",
    );
    leader.waitForWake();
    leader.settle();
    acknowledge(leader, 2);
    assertEquals(formatMemberIds(leader.view.configuration), "1 2");
  });
}
