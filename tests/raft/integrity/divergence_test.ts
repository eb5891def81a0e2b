/** State machines that differ are found (src/raft/integrity/divergence.ts). */
import { assert, assertEquals, assertLessOrEqual } from "@std/assert";
import type { NodeId } from "../../../src/raft/mod.ts";
import { StateHashes } from "../../../src/raft/integrity/state_hashes.ts";
import { TestCluster } from "../cluster.ts";
import { ELECTION_MAX_MS, HEARTBEAT_MS, membersOf, settledLeaderOf, TestServer } from "../harness.ts";
import { register, shown } from "../members.ts";
import { appendRequest, appendResponse, eventsOf, logOf, sentOf } from "../messages.ts";

/** The hash of a sound state after an entry, and that of one that has gone wrong. */
function sound(index: number): number {
  return 1_000 + index;
}

function wrongFrom(first: number, by = 1): (index: number) => number {
  return (index) => index < first ? sound(index) : sound(index) + by * 1_000_000;
}

/** A cluster led by node 1, with `count` commands applied everywhere; `wrong` has those whose state is wrong. */
function clusterWith(
  size: number,
  count: number,
  wrong: Record<NodeId, (index: number) => number>,
): TestCluster {
  const cluster = new TestCluster(size, (id) => ({ hashAfter: wrong[id] ?? sound }));
  cluster.elect(1);
  for (let token = 1; token <= count; token++) cluster.commit(1, token);
  assertEquals(cluster.eventsOf("diverged"), []);
  return cluster;
}

/** Who was said to have diverged, by whom and since when: `[by, node, index]`. */
function verdicts(cluster: TestCluster): [NodeId, NodeId, number][] {
  return cluster.eventsOf("diverged").map(([by, { node, index }]) => [by, node, index]);
}

function beat(cluster: TestCluster, times: number): void {
  for (let i = 0; i < times; i++) cluster.heartbeat(1);
}

Deno.test("states that are equal are compared at every heartbeat, and nobody is said to differ", () => {
  const cluster = clusterWith(3, 20, {});
  beat(cluster, 20);
  assertEquals(verdicts(cluster), []);
  const states = [...cluster.server(1).view.progress?.values() ?? []].map(({ comparison }) =>
    comparison.agreesUpTo
  );
  assertEquals(states, [21, 21]);
});

for (const first of [1, 2, 13, 63, 64, 65]) {
  Deno.test(`a follower whose state is wrong from entry ${first} of 65 on is found in a few heartbeats, and told the entry`, () => {
    const cluster = clusterWith(3, 64, { 3: wrongFrom(first) });
    let beats = 0;
    while (verdicts(cluster).length < 2) {
      assertLessOrEqual(++beats, 12, "it takes no more heartbeats than halving 65 entries does, and some");
      beat(cluster, 1);
    }
    // One that went on instead of ending would be found again.
    const [leaders, own] = verdicts(cluster);
    assertEquals([leaders, own], [[1, 3, first], [3, 3, first]], "the leader knows it, and the follower");
  });
}

Deno.test("a follower whose state goes wrong later on is found while writes go on", () => {
  const cluster = clusterWith(3, 10, { 2: wrongFrom(30) });
  for (let token = 100; token < 140; token++) {
    cluster.commit(1, token);
    beat(cluster, 1);
  }
  const [by, node, index] = verdicts(cluster)[0] ?? [];
  assertEquals([by, node, index], [1, 2, 30]);
});

Deno.test("of five two may be wrong, each from an entry of its own", () => {
  const cluster = clusterWith(5, 30, { 2: wrongFrom(7), 5: wrongFrom(20, 2) });
  beat(cluster, 12);
  const own = verdicts(cluster).filter(([by, node]) => by === node);
  assertEquals(own.filter(([by], at) => own.findIndex(([other]) => other === by) === at).sort(), [
    [2, 2, 7],
    [5, 5, 20],
  ]);
});

Deno.test("if the majority differs from the leader, it is the leader that is wrong, and nobody else is told so", () => {
  const cluster = clusterWith(3, 30, { 1: wrongFrom(9) });
  let beats = 0;
  while (verdicts(cluster).length === 0) {
    assertLessOrEqual(++beats, 12);
    beat(cluster, 1);
  }
  assertEquals([...new Set(verdicts(cluster).map(String))], ["1,1,9"]);
  assertEquals(cluster.eventsOf("disputed"), []);
  assertEquals(cluster.server(1).view.part.name, "leader", "to stop is for whoever runs it");
});

Deno.test("a leader against whom a majority stands does not wait for a voter that answers and shows no state", () => {
  const cluster = new TestCluster(5, (id) => ({ hashAfter: id === 5 ? undefined : wrongFrom(9, id) }));
  cluster.elect(1);
  for (let token = 1; token <= 30; token++) cluster.commit(1, token);
  beat(cluster, 15);
  assertEquals(cluster.eventsOf("disputed")[0], [1, { kind: "disputed", by: [2, 3, 4], index: 9 }]);
});

for (const third of [wrongFrom(9, 2), wrongFrom(20)]) {
  Deno.test(`three states that all differ are no majority against the leader (${third(9)})`, () => {
    const cluster = clusterWith(3, 30, { 1: wrongFrom(9, 3), 2: wrongFrom(9), 3: third });
    beat(cluster, 15);
    assertEquals(verdicts(cluster), []);
    assertEquals(cluster.eventsOf("disputed")[0], [1, { kind: "disputed", by: [2, 3], index: 9 }]);
  });
}

for (
  const [size, wrong] of [[2, [2]], [2, [1]], [4, [3, 4]], [4, [1, 2]]] as const
) {
  Deno.test(`${size / 2} against ${size / 2} is no majority: whoever is wrong, nobody is told so, and the leader says that it is disputed (${wrong})`, () => {
    const cluster = clusterWith(size, 30, Object.fromEntries(wrong.map((id) => [id, wrongFrom(9)])));
    beat(cluster, 15);
    assertEquals(verdicts(cluster), []);
    const disputes = cluster.eventsOf("disputed");
    const others = size === 2 ? [2] : [3, 4];
    assertEquals(disputes[0], [1, { kind: "disputed", by: others, index: 9 }]);
  });
}

Deno.test("a leader that was wrong makes its state anew when it starts again, and the dispute is over", () => {
  const hashes: Record<NodeId, (index: number) => number> = { 1: wrongFrom(9), 2: sound };
  const cluster = new TestCluster(2, (id) => ({ hashAfter: (index) => hashes[id]?.(index) ?? 0 }));
  cluster.elect(1);
  for (let token = 1; token <= 30; token++) cluster.commit(1, token);
  beat(cluster, 15);
  const before = cluster.eventsOf("disputed").length;
  assert(before > 0);
  hashes[1] = sound;
  cluster.restart(1);
  cluster.elect(1);
  beat(cluster, 30);
  assertEquals([cluster.eventsOf("disputed").length, verdicts(cluster)], [before, []]);
});

for (const moreCount of [0, 5]) {
  Deno.test(`a follower that agreed, and makes another state of the same log when it starts, is told the entry (${moreCount} writes meanwhile)`, () => {
    const hashes: Record<NodeId, (index: number) => number> = { 1: sound, 2: sound, 3: sound };
    const cluster = new TestCluster(3, (id) => ({ hashAfter: (index) => hashes[id]?.(index) ?? 0 }));
    cluster.elect(1);
    for (let token = 1; token <= 30; token++) cluster.commit(1, token);
    beat(cluster, 5);
    cluster.crash(3);
    for (let token = 100; token < 100 + moreCount; token++) cluster.commit(1, token);
    beat(cluster, 3);
    hashes[3] = wrongFrom(9);
    cluster.restart(3);
    beat(cluster, 20);
    assertEquals(verdicts(cluster).slice(0, 2), [[1, 3, 9], [3, 3, 9]]);
  });
}

Deno.test("a third that does not answer leaves it open who is wrong; when it is back, it is known", () => {
  const cluster = clusterWith(3, 30, { 2: wrongFrom(9) });
  cluster.crash(3);
  beat(cluster, 11);
  assertEquals(verdicts(cluster), []);
  cluster.restart(3);
  beat(cluster, 12);
  assertEquals(verdicts(cluster).slice(0, 2), [[1, 2, 9], [2, 2, 9]]);
});

Deno.test("a third that stays away cannot say who is wrong: the leader does not serve on a state that may be", () => {
  const cluster = clusterWith(3, 30, { 2: wrongFrom(9) });
  cluster.crash(3);
  cluster.wait(9 * ELECTION_MAX_MS);
  assertEquals(cluster.eventsOf("disputed"), [], "it may be starting again");
  cluster.wait(2 * ELECTION_MAX_MS);
  assertEquals(cluster.eventsOf("disputed")[0], [1, { kind: "disputed", by: [2], index: 9 }]);
  assertEquals(verdicts(cluster), []);
});

/** A leader that writes at each heartbeat. Node 2 shows `stateOfTwo`, unless it is away; node 3 has its log and its state as far as it says. */
class Dispute {
  stateOfTwo = wrongFrom(9);
  isTwoAway = false;
  readonly #leader = settledLeaderOf([1, 2, 3], 2, logOf(1, 1, 1, 1), { hashAfter: sound });

  /** The first verdict within `forMs`, as the kind of event and the node that is called wrong. */
  verdict(forMs: number, third: (lastLogIndex: number) => { matchIndex: number; applied: number }): string {
    const leader = this.#leader;
    for (let passedMs = 0; passedMs < forMs; passedMs += HEARTBEAT_MS) {
      leader.propose(leader.view.lastLogIndex);
      leader.wait(HEARTBEAT_MS);
      for (const { to, message } of sentOf(leader.settle(), "AppendEntriesRequest")) {
        if (to === 2 && this.isTwoAway) continue;
        const last = leader.view.lastLogIndex;
        const { matchIndex, applied } = to === 3 ? third(last) : { matchIndex: last, applied: last };
        const hashIndex = message.hashIndex <= applied ? message.hashIndex : 0;
        const stateHash = (to === 3 ? sound : this.stateOfTwo)(hashIndex);
        const ready = leader.receiveDurably(
          to,
          appendResponse({ term: 2, matchIndex, hashIndex, stateHash }),
        );
        if (eventsOf(ready, "disputed").length > 0) return "disputed";
        for (const { node } of eventsOf(ready, "diverged")) return `node ${node}`;
      }
    }
    return "none";
  }
}

const FULL_DISK = () => ({ matchIndex: 5, applied: 5 });

Deno.test("a third that answers and never gets the entry is not waited for longer than a silent one", () => {
  const dispute = new Dispute();
  assertEquals(dispute.verdict(9 * ELECTION_MAX_MS, FULL_DISK), "none");
  assertEquals(dispute.verdict(3 * ELECTION_MAX_MS, FULL_DISK), "disputed");
});

Deno.test("a third that has the entry is waited for, and is asked about it though it lags", () => {
  const dispute = new Dispute();
  assertEquals(dispute.verdict(15 * ELECTION_MAX_MS, (last) => ({ matchIndex: last, applied: 5 })), "none");
  assertEquals(
    dispute.verdict(ELECTION_MAX_MS, (last) => ({ matchIndex: last, applied: last - 20 })),
    "node 2",
  );
});

Deno.test("a third that has the entry and never shows a hash is given up too", () => {
  const dispute = new Dispute();
  assertEquals(
    dispute.verdict(62 * ELECTION_MAX_MS, (last) => ({ matchIndex: last, applied: 5 })),
    "disputed",
  );
});

Deno.test("the time for which the other side of a dispute was away does not count against a witness", () => {
  const dispute = new Dispute();
  const lagging = (last: number) => ({ matchIndex: last, applied: 5 });
  assertEquals(dispute.verdict(5 * ELECTION_MAX_MS, lagging), "none");
  dispute.isTwoAway = true;
  assertEquals(dispute.verdict(60 * ELECTION_MAX_MS, lagging), "none");
  dispute.isTwoAway = false;
  assertEquals(dispute.verdict(55 * ELECTION_MAX_MS, lagging), "none");
  assertEquals(dispute.verdict(7 * ELECTION_MAX_MS, lagging), "disputed");
});

Deno.test("the wait for a witness begins anew with each dispute", () => {
  const dispute = new Dispute();
  assertEquals(dispute.verdict(8 * ELECTION_MAX_MS, FULL_DISK), "none");
  dispute.stateOfTwo = sound;
  assertEquals(dispute.verdict(ELECTION_MAX_MS, FULL_DISK), "none");
  dispute.stateOfTwo = wrongFrom(9);
  assertEquals(dispute.verdict(8 * ELECTION_MAX_MS, FULL_DISK), "none");
});

/** Lets followers answer the leader's questions, each from its own state, until `about` is told that it is wrong. */
function answerUntilTold(
  leader: TestServer,
  states: Record<NodeId, (index: number) => number>,
  about: NodeId,
): { asked: number[]; told: number; accused: NodeId[] } {
  const asked: number[] = [];
  const accused: NodeId[] = [];
  const matchIndex = leader.view.lastLogIndex;
  for (let beats = 0; beats < 12; beats++) {
    leader.wait(HEARTBEAT_MS);
    for (
      const { to, message: { hashIndex, divergesAt } } of sentOf(leader.settle(), "AppendEntriesRequest")
    ) {
      if (to === about && divergesAt > 0) return { asked, told: divergesAt, accused };
      if (to === about) asked.push(hashIndex);
      const stateHash = hashIndex > 0 ? states[to]?.(hashIndex) ?? 0 : 0;
      const answer = appendResponse({ term: 2, matchIndex, prevLogIndex: matchIndex, hashIndex, stateHash });
      accused.push(...eventsOf(leader.receiveDurably(to, answer), "diverged").map(({ node }) => node));
    }
  }
  return { asked, told: 0, accused };
}

Deno.test("learners are compared too, and their word counts for nothing", () => {
  const configuration = membersOf([1, 2], [3, 4, 5]);
  const leader = settledLeaderOf([1, 2], 2, logOf(1, 1, 1, 1), { configuration, hashAfter: sound });
  const states = { 2: sound, 3: wrongFrom(2), 4: wrongFrom(3), 5: wrongFrom(1) };
  const { told, accused } = answerUntilTold(leader, states, 4);
  assertEquals([told, accused.includes(1), accused.includes(4)], [3, false, true]);
});

/** A cluster of one, and a second node that has just been registered. */
function growingCluster(hashAfter: ((index: number) => number) | undefined): TestCluster {
  const cluster = clusterWith(1, 20, {});
  cluster.add(2, { recall: "new", hashAfter });
  cluster.change(1, register(2));
  return cluster;
}

Deno.test("a learner with another state is told so and gets no vote: as a voter it would stop the leader", () => {
  const cluster = growingCluster(wrongFrom(7));
  cluster.wait(5 * ELECTION_MAX_MS);
  assertEquals(verdicts(cluster).slice(0, 2), [[1, 2, 7], [2, 2, 7]]);
  assertEquals([cluster.eventsOf("disputed"), shown(cluster.server(1).view.configuration)], [[], "1 2?"]);
});

Deno.test("a learner with the same state votes after a few heartbeats; one that has not shown its state never does", () => {
  const [same, silent] = [growingCluster(sound), growingCluster(undefined)];
  const membersAfter = (waitMs: number) =>
    [same, silent].map((cluster) => {
      cluster.wait(waitMs);
      return shown(cluster.server(1).view.configuration);
    });
  assertEquals(membersAfter(10 * HEARTBEAT_MS), ["1 2", "1 2?"]);
  assertEquals(membersAfter(50 * ELECTION_MAX_MS), ["1 2", "1 2?"]);
});

Deno.test("the search halves what is left, and asks only for the entry that decides again", () => {
  const log = logOf(...Array.from({ length: 99 }, () => 1));
  const leader = settledLeaderOf([1, 2, 3], 2, log, { hashAfter: sound });
  const { asked, told } = answerUntilTold(leader, { 2: wrongFrom(38), 3: sound }, 2);
  assertEquals(told, 38);
  const questions = asked.filter((index) => index > 0);
  assertEquals(questions.slice(0, 3), [100, 50, 25]);
  assertEquals(questions.filter((index, at) => questions.indexOf(index) !== at), [38]);
  assertLessOrEqual(questions.length, 8);
});

Deno.test("a follower is told once that it is wrong: one that comes back with the right state is accused no more", () => {
  const leader = settledLeaderOf([1, 2, 3], 2, logOf(1, 1, 1, 1), { hashAfter: sound });
  assertEquals(answerUntilTold(leader, { 2: wrongFrom(3), 3: sound }, 2).told, 3);
  const { told, accused } = answerUntilTold(leader, { 2: sound, 3: sound }, 2);
  assertEquals([told, accused], [0, []]);
});

/** A leader with 60 entries. Node 3 differs at the last, and then starts again from a snapshot that stands for it. */
function afterSnapshotInSearch(stateOfThree: (index: number) => number) {
  const log = logOf(...Array.from({ length: 59 }, () => 1));
  const leader = settledLeaderOf([1, 2, 3], 2, log, { hashAfter: sound });
  const verdicts: [NodeId, number][] = [];
  const answer = (from: NodeId, hashIndex: number, stateHash: number) => {
    const matchIndex = leader.view.lastLogIndex;
    const response = appendResponse({ term: 2, matchIndex, prevLogIndex: matchIndex, hashIndex, stateHash });
    for (const { node, index } of eventsOf(leader.receiveDurably(from, response), "diverged")) {
      verdicts.push([node, index]);
    }
  };
  answer(3, 60, wrongFrom(9)(60));
  for (let beats = 0; beats < 400 && verdicts.length === 0; beats++) {
    leader.propose(100 + beats);
    leader.wait(HEARTBEAT_MS);
    for (const { to, message: { hashIndex } } of sentOf(leader.settle(), "AppendEntriesRequest")) {
      if (to === 2) answer(2, hashIndex, sound(hashIndex));
      else answer(3, hashIndex > 60 ? hashIndex : 0, stateOfThree(hashIndex));
    }
  }
  return { verdicts, differsAt: leader.view.progress?.get(3)?.comparison.differsAt };
}

Deno.test("a search for a hash that the follower no longer has begins anew: it is found wrong, or counts as sound", () => {
  assertEquals(afterSnapshotInSearch(wrongFrom(9)).verdicts, [[3, 61]]);
  assertEquals(afterSnapshotInSearch(sound), { verdicts: [], differsAt: 0 });
});

Deno.test("a difference that is older than all hashes is found while writes push the oldest out", () => {
  const hashes: Record<NodeId, (index: number) => number> = { 1: sound, 2: sound, 3: sound };
  const cluster = new TestCluster(3, (id) => ({ hashAfter: (index) => hashes[id]?.(index) ?? 0 }));
  const leader = cluster.elect(1);
  let token = 0;
  const write = (length: number) => {
    const proposals = Array.from({ length }, () => ({ token: ++token, data: new Uint8Array(1) }));
    leader.step({ kind: "propose", proposals });
    cluster.run();
  };
  while (token < 70_000) write(5_000);
  beat(cluster, 5);
  hashes[3] = wrongFrom(9);
  cluster.restart(3);
  for (let beats = 0; beats < 40 && verdicts(cluster).length === 0; beats++) {
    write(20);
    beat(cluster, 1);
  }
  assertEquals(verdicts(cluster)[0]?.slice(0, 2), [1, 3]);
});

Deno.test("a follower that cannot tell of old entries is asked for a while, and then the first that it can tell of counts", () => {
  const cluster = clusterWith(3, 40, { 3: wrongFrom(9) });
  // Its state was restored from a snapshot that was wrong already: it knows the hashes after 30 only.
  const known = new StateHashes();
  for (let index = 31; index <= 41; index++) known.note(index, wrongFrom(9)(index));
  const leader = cluster.server(1);
  const answer = (from: NodeId, hash: { hashIndex: number; stateHash: number }) =>
    leader.receiveDurably(from, appendResponse({ term: 1, matchIndex: 41, prevLogIndex: 41, ...hash }));
  let told = 0;
  for (let beats = 0; beats < 60 && told === 0; beats++) {
    leader.wait(HEARTBEAT_MS);
    const [toThree] = sentOf(leader.settle(), "AppendEntriesRequest").filter(({ to }) => to === 3);
    assert(toThree !== undefined);
    const { hashIndex, divergesAt } = toThree.message;
    told = divergesAt;
    const stateHash = known.at(hashIndex);
    answer(2, { hashIndex: 41, stateHash: sound(41) });
    answer(3, stateHash === undefined ? { hashIndex: 0, stateHash: 0 } : { hashIndex, stateHash });
  }
  assertEquals(told, 31);
});

Deno.test("one wrong answer accuses nobody: it may have been damaged on its way", () => {
  const leader = settledLeaderOf([1, 2, 3], 2, logOf(1, 1, 1, 1), { hashAfter: sound });
  const damaged = new Set([2, 3]);
  const once = (id: NodeId) => (index: number) => damaged.delete(id) ? 7 : sound(index);
  const { told, accused } = answerUntilTold(leader, { 2: once(2), 3: once(3) }, 2);
  assertEquals([told, accused, damaged.size], [0, [], 0]);
});

Deno.test("a follower that is told that it has diverged says so each time, whatever the leader sends", () => {
  const server = new TestServer(2, [1, 2, 3], { entries: logOf(1), hashAfter: () => 7 });
  const heartbeat = { term: 1, prevLogIndex: 1, prevLogTerm: 1, leaderCommit: 1 };
  const request = appendRequest({ ...heartbeat, divergesAt: 1, wrongHash: 7 });
  assertEquals(eventsOf(server.receiveDurably(1, request), "diverged"), [], "it has applied nothing yet");
  const ofAnotherState = appendRequest({ ...heartbeat, divergesAt: 1, wrongHash: 8 });
  assertEquals(eventsOf(server.receiveDurably(1, ofAnotherState), "diverged"), []);
  for (let i = 0; i < 2; i++) {
    assertEquals(eventsOf(server.receiveDurably(1, request), "diverged"), [{
      kind: "diverged",
      node: 2,
      index: 1,
    }]);
  }
});

Deno.test("a server tells the hash after an entry only if it has applied it, and only as long as it remembers it", () => {
  const server = new TestServer(2, [1, 2, 3], { entries: logOf(1, 1, 1), hashAfter: sound });
  const ask = (hashIndex: number, leaderCommit = 2) => {
    const request = appendRequest({ term: 1, prevLogIndex: 3, prevLogTerm: 1, leaderCommit, hashIndex });
    const [answer] = sentOf(server.receiveDurably(1, request), "AppendEntriesResponse");
    return [answer?.message.hashIndex, answer?.message.stateHash];
  };
  ask(0);
  assertEquals([0, 1, 2, 3, 9].map((index) => ask(index)), [
    [0, 0],
    [1, sound(1)],
    [2, sound(2)],
    [0, 0],
    [0, 0],
  ]);
});

// ------------------------------------------------------------------------------------------- hashes

Deno.test("StateHashes remembers one hash for each of the last entries, and forgets the oldest", () => {
  const hashes = new StateHashes();
  const count = 200_000;
  for (let index = 1; index <= count; index++) hashes.note(index, index);
  const oldest = hashes.after + 1;
  assertEquals(count - hashes.after, 65_536);
  assertEquals([0, oldest - 1, oldest, count, count + 1].map((index) => hashes.at(index)), [
    undefined,
    undefined,
    oldest,
    count,
    undefined,
  ]);
});

Deno.test("StateHashes keeps all of them while it grows", () => {
  const hashes = new StateHashes();
  for (let index = 1; index <= 5_000; index++) {
    hashes.note(index, index * 3);
    if (index % 97 === 0) {
      assertEquals([hashes.at(1), hashes.at(index), hashes.at(index >> 1)], [3, index * 3, (index >> 1) * 3]);
    }
  }
});

Deno.test("StateHashes begins anew where a snapshot leaves a gap, and takes hashes of all 32 bits", () => {
  const hashes = new StateHashes();
  hashes.note(1, 1);
  hashes.note(500, 2 ** 32 - 1);
  hashes.note(501, 0);
  assertEquals([1, 499, 500, 501].map((index) => hashes.at(index)), [undefined, undefined, 2 ** 32 - 1, 0]);
  assertEquals(hashes.after, 499);
});
