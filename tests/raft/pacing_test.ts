/** When batches overlap (src/raft/pacing.ts). `tests/replica/requests/pacing_test.ts` covers writes. */
import { assertEquals } from "@std/assert";
import { MAX_OPEN_BATCHES, nextBatchMs } from "../../src/raft/mod.ts";
import {
  acknowledge,
  createSettledLeader,
  ELECTION_MIN_MS,
  initialConfiguration,
  seededRandom,
  TestServer,
} from "../support/raft/harness.ts";
import { appendRequest, appendResponse, findSent } from "../support/raft/messages.ts";

const VOTERS = [1, 2, 3];
/** After this long, even a follower that is up to date must respond to a heartbeat. */
const POLL_MS = ELECTION_MIN_MS / 2;

/** One heartbeat, to which each listed follower responds after its delay. */
function heartbeat(leader: TestServer, delaysMs: Readonly<Record<number, number>>): void {
  leader.wait(POLL_MS);
  leader.settle();
  let elapsedMs = 0;
  for (const [node, delayMs] of Object.entries(delaysMs).sort(([, a], [, b]) => a - b)) {
    leader.wait(delayMs - elapsedMs);
    elapsedMs = delayMs;
    acknowledge(leader, Number(node));
  }
}

/** A leader that has measured these round trips while idle. */
function measure(delaysMs: Readonly<Record<number, number>>, leader = createSettledLeader(VOTERS, 2)) {
  for (let count = 0; count < 20; count++) heartbeat(leader, delaysMs);
  return leader;
}

function quorumDelayMs({ view: { roleState } }: TestServer): number | undefined {
  return roleState.name === "leader" ? roleState.quorumDelayMs : undefined;
}

function countOpenRounds({ view: { roleState } }: TestServer): number | undefined {
  return roleState.name === "leader" ? roleState.reads.rounds.length : undefined;
}

function readEvery(leader: TestServer, intervalMs: number, count: number): void {
  for (let token = 1; token <= count; token++) {
    leader.read(token);
    leader.take();
    leader.wait(intervalMs);
  }
}

Deno.test("on a fast network, reads wait for the open round however long it takes", () => {
  const leader = measure({ 2: 1, 3: 1 });
  readEvery(leader, 5, 10);
  assertEquals(countOpenRounds(leader), 1);
});

Deno.test("on a slow network, rounds overlap up to a limit, and one response confirms all up to its own", () => {
  const leader = measure({ 2: 24, 3: 24 });
  readEvery(leader, 2, MAX_OPEN_BATCHES + 5);
  assertEquals(countOpenRounds(leader), MAX_OPEN_BATCHES);
  const { roleState } = leader.view;
  const readRound = roleState.name === "leader" ? roleState.reads.rounds[2]?.round : undefined;
  const response = appendResponse({ term: 2, matchIndex: 1, prevLogIndex: 1, readRound });
  assertEquals(leader.receive(2, response).reads, [1, 2, 3]);
});

Deno.test("a longer round trip spaces batches further apart, so that the limit is not reached early", () => {
  const spacingsMs = [4, 24, 120].map((delayMs) => nextBatchMs([{ startedMs: 0 }], 1, delayMs));
  assertEquals(spacingsMs, [2, 2, 10]);
});

Deno.test("a round that overlaps another has the commit index of its own start", () => {
  const leader = measure({ 2: 24, 3: 24, 4: 24, 5: 24 }, createSettledLeader([1, 2, 3, 4, 5], 2));
  leader.receive(2, { type: "ReadIndexRequest", term: 2, round: 8 });
  leader.propose(1);
  leader.settle();
  for (const node of [3, 4]) leader.receive(node, appendResponse({ term: 2, matchIndex: 2, readRound: 0 }));
  leader.wait(2);
  leader.receive(2, { type: "ReadIndexRequest", term: 2, round: 9 });
  acknowledge(leader, 3);
  const responses = findSent(acknowledge(leader, 4), "ReadIndexResponse");
  assertEquals(responses.map(({ message }) => [message.round, message.readIndex]), [[8, 1], [9, 2]]);
});

Deno.test("a deposed leader rejects the reads of every open round", () => {
  const leader = measure({ 2: 24, 3: 24 });
  readEvery(leader, 2, 3);
  assertEquals(countOpenRounds(leader), 3);
  const { rejected } = leader.receive(3, appendRequest({ term: 3 }));
  assertEquals(rejected.map(({ token }) => token), [1, 2, 3]);
});

Deno.test("a read that just missed a round gets the next one without any other input", () => {
  const leader = measure({ 2: 24, 3: 24 });
  heartbeat(leader, {});
  readEvery(leader, 0.5, 2);
  assertEquals([countOpenRounds(leader), leader.nextWakeMs() - leader.nowMs], [1, 1]);
  leader.waitForWake();
  leader.take();
  assertEquals(countOpenRounds(leader), 2);
});

Deno.test("the delay is that of the nearest quorum that responds", () => {
  const leader = measure({ 2: 1, 3: 24 });
  assertEquals(quorumDelayMs(leader), 1);
  assertEquals(quorumDelayMs(measure({ 3: 24 }, leader)), 24);
});

Deno.test("a learner does not count towards the delay to a quorum", () => {
  const leader = createSettledLeader(VOTERS, 2, [], { configuration: initialConfiguration(VOTERS, [4]) });
  for (let count = 0; count < 5; count++) {
    heartbeat(leader, {});
    acknowledge(leader, 4, 0); // immediately, but without the entries that would get it promoted
    leader.wait(24);
    for (const node of [2, 3]) acknowledge(leader, node);
  }
  assertEquals(quorumDelayMs(leader), 24);
});

Deno.test("the delay stays known while old samples expire", () => {
  const leader = measure({ 2: 24, 3: 24 });
  for (let count = 0; count < 20; count++) {
    heartbeat(leader, { 2: 24, 3: 24 });
    assertEquals(quorumDelayMs(leader), 24);
  }
});

Deno.test("a late response to an earlier heartbeat does not make a slow network look fast", () => {
  const leader = measure({ 2: 24, 3: 24 });
  readEvery(leader, 1, 1);
  leader.receive(2, appendResponse({ term: 2, matchIndex: 1, prevLogIndex: 1, readRound: 1 }));
  heartbeat(leader, {});
  assertEquals(quorumDelayMs(leader), 24);
});

Deno.test("a load that lasts does not make a fast network look slow, but a slower route does", () => {
  const loads: ((leader: TestServer) => void)[] = [
    (leader) => leader.read(1),
    (leader) => leader.propose(1),
    (leader) => leader.receive(2, { type: "ReadIndexRequest", term: 2, round: 1 }),
  ];
  for (const load of loads) {
    const leader = measure({ 2: 1, 3: 1 });
    for (let count = 0; count < 20; count++) {
      leader.wait(POLL_MS);
      load(leader);
      leader.settle();
      leader.wait(10);
      for (const node of [2, 3]) acknowledge(leader, node);
    }
    assertEquals(quorumDelayMs(leader), 1);
    assertEquals(quorumDelayMs(measure({ 2: 10, 3: 10 }, leader)), 10);
  }
});

Deno.test("a leader's stall does not make a slow network look fast", () => {
  const leader = measure({ 2: 24, 3: 24 });
  readEvery(leader, 0, 1);
  leader.step({ kind: "time", nowMs: leader.nowMs += 60, stalledMs: 59 });
  acknowledge(leader, 2);
  heartbeat(leader, {});
  assertEquals(quorumDelayMs(leader), 24);
});

Deno.test("a follower learns the delay of its own link, and that of a round if it needs one", () => {
  const cases = [[VOTERS, 24], [[1, 2, 3, 4, 5], 24 + 10]] as const;
  for (const [voters, expectedMs] of cases) {
    const delaysMs = voters.length === 3 ? { 2: 24, 3: 1 } : { 2: 24, 3: 1, 4: 10, 5: 24 };
    const leader = measure(delaysMs as Record<number, number>, createSettledLeader(voters, 2));
    const readies = [leader.receive(2, { type: "ReadIndexRequest", term: 2, round: 9 })];
    for (const node of voters.slice(2)) readies.push(acknowledge(leader, node));
    const responses = readies.flatMap((ready) => findSent(ready, "ReadIndexResponse"));
    assertEquals(responses.map(({ message }) => message.networkDelayMs), [expectedMs]);
  }
});

Deno.test("a follower overlaps its ReadIndex requests only if the leader reports a slow network", () => {
  for (const [networkDelayMs, expectedCount] of [[1, 1], [24, 2]] as const) {
    const follower = new TestServer(2, VOTERS, { random: seededRandom(7) });
    follower.receiveDurably(1, appendRequest({ term: 2 }));
    const read = (token: number) => {
      follower.readAny(token);
      return findSent(follower.take(), "ReadIndexRequest").map(({ message }) => message.round);
    };
    const [round = 0] = read(1);
    const fields = { term: 2, requestTerm: 2, round, confirmed: true, readIndex: 0, networkDelayMs };
    follower.receive(1, { type: "ReadIndexResponse", ...fields });
    const rounds = [...read(2), ...read(3)];
    assertEquals(rounds.length, 1);
    follower.wait(Math.min(50, follower.nextWakeMs() - follower.nowMs));
    rounds.push(...findSent(follower.take(), "ReadIndexRequest").map(({ message }) => message.round));
    assertEquals(new Set(rounds).size, expectedCount);
    assertEquals(follower.nowMs, expectedCount === 2 ? 2 : 50);
  }
});

Deno.test("on a slow link, a watched follower hears of a commit although later entries are in flight", () => {
  for (const [delayMs, expectedCount] of [[1, 0], [24, 1]] as const) {
    const leader = measure({ 2: delayMs, 3: delayMs });
    for (const token of [1, 2]) {
      leader.propose(token);
      leader.settle();
    }
    const ready = leader.receive(2, appendResponse({ term: 2, matchIndex: 2, isWatched: true }));
    assertEquals(findSent(ready, "AppendEntriesRequest").length, expectedCount);
  }
});

Deno.test("a watched follower that has stopped responding gets no message just for a commit", () => {
  const leader = measure({ 2: 24, 3: 24 });
  leader.receive(2, appendResponse({ term: 2, matchIndex: 1, isWatched: true }));
  for (let count = 0; count < 2; count++) heartbeat(leader, { 3: 24 });
  leader.propose(1);
  leader.settle();
  const ready = acknowledge(leader, 3);
  assertEquals([leader.view.commitIndex, findSent(ready, "AppendEntriesRequest")], [2, []]);
});
