/** A server that may have forgotten something (src/raft/rejoin/rejoin.ts). */
import { assertEquals } from "@std/assert";
import type { Entry, PeerMessage } from "../../../src/raft/mod.ts";
import { Forgetful, MOVED, toldOf, withLife } from "../forgetful.ts";
import { ELECTION_MAX_MS, HEARTBEAT_MS, membersOf, TestServer } from "../harness.ts";
import {
  appendRequest,
  logOf,
  noop,
  preVoteRequest,
  rejoinRequest,
  rejoinResponse,
  sentOf,
  voteRequest,
} from "../messages.ts";

const VOTERS = [1, 2, 3];

Deno.test("each question repeats the last answer of the node that it goes to, so a leader sees that it is new", () => {
  const node = new Forgetful("lost");
  node.answer(2, 4, "whole", { readRound: 8 });
  node.answer(2, 5, "whole", { readRound: 3 });
  const { round } = node;
  node.wait(HEARTBEAT_MS);
  assertEquals(node.sent, [
    { to: 2, message: rejoinRequest({ term: 0, round, answerTerm: 5, readRound: 3 }) },
    { to: 3, message: rejoinRequest({ term: 0, round }) },
  ]);
});

Deno.test("a node that may have forgotten something takes part in nothing, and asks the others", () => {
  for (const recall of ["new", "lost", "copied"] as const) {
    const node = new Forgetful(recall, { entries: recall === "new" ? [] : logOf(1) });
    assertEquals(node.view.role, "rejoining");
    assertEquals(node.wait(ELECTION_MAX_MS * 3).map(({ type }) => type), ["RejoinRequest", "RejoinRequest"]);
    for (
      const message of [voteRequest(9), preVoteRequest(9), appendRequest({ term: 9, entries: [noop(1, 9)] })]
    ) {
      assertEquals(node.receive(2, message), []);
    }
    node.answer(2, 4);
    node.answer(3, 4);
    assertEquals([node.view.role, node.view.currentTerm], ["rejoining", 0], "a leader has to let it begin");
    assertEquals(node.persisted, []);
  }
});

Deno.test("it begins a new life in the leader's term as one that has voted for that leader, and that is durable", () => {
  const node = new Forgetful("lost", { entries: logOf(1, 2), hardState: { currentTerm: 2, votedFor: 3 } });
  node.beginLife(3, 5, 17);
  assertEquals([node.view.role, node.view.currentTerm, node.view.votedFor], ["follower", 5, 3]);
  assertEquals(node.persisted, [{
    sequence: 1,
    hardState: { currentTerm: 5, votedFor: 3, life: 17 },
    entries: [],
  }]);
  const [refused] = node.receive(2, voteRequest(5, 9, 4));
  assertEquals(refused?.type === "RequestVoteResponse" && refused.refusal, "alreadyVoted");
});

Deno.test("a term that its disk knows of is not gone back from, and nobody gets its vote there", () => {
  const node = new Forgetful("lost", { hardState: { currentTerm: 9, votedFor: 0 } });
  node.beginLife(3, 5, 17);
  assertEquals([node.view.currentTerm, node.view.votedFor], [9, 1]);
  const [refused] = node.receive(2, voteRequest(9, 9, 8));
  assertEquals(refused?.type === "RequestVoteResponse" && refused.refusal, "alreadyVoted");
});

Deno.test("an answer to another question, that it may begin or not, says nothing to this one", () => {
  const node = new Forgetful("lost");
  const configurations = [withLife(membersOf([1, 2, 3]), 3)];
  for (const round of [0, 1, node.round - 1, node.round + 1]) {
    node.receive(2, rejoinResponse({ term: 5, round, isAdmitted: true, life: 3, configurations }));
  }
  assertEquals(node.view.role, "rejoining");
});

Deno.test("it does not begin a life that the members in the same answer do not give it, and takes the next answer", () => {
  const node = new Forgetful("lost");
  const configurations = [withLife(membersOf([1, 2, 3]), 3)];
  node.answer(2, 5, "whole", { isAdmitted: true, life: 2 ** 20 + 3, configurations });
  assertEquals([node.view.role, node.persisted], ["rejoining", []]);
  node.beginLife(2, 5, 3);
  assertEquals([node.view.role, node.view.life], ["follower", 3]);
});

// ----------------------------------------------------------------------------------- a new cluster

Deno.test("a new cluster begins when all its nodes have said that they are new", () => {
  const node = new Forgetful("new");
  node.answer(2, 0, "new");
  node.wait(10 * ELECTION_MAX_MS);
  assertEquals(node.view.role, "rejoining");
  node.answer(3, 0, "new");
  assertEquals([node.view.role, node.view.currentTerm], ["follower", 0]);
  assertEquals(node.persisted.map(({ hardState }) => hardState), [{ currentTerm: 0, votedFor: 0 }]);
});

Deno.test("a node that has begun and promised nothing yet does not keep the others from beginning", () => {
  const node = new Forgetful("new");
  node.answer(2, 0, "whole");
  node.answer(3, 0, "new");
  assertEquals([node.view.role, node.view.currentTerm], ["follower", 0]);
});

Deno.test("a damaged node in term 0 is no proof that the cluster is new", () => {
  const node = new Forgetful("new");
  node.answer(2, 0, "new");
  node.answer(3, 0, "lost");
  assertEquals(node.view.role, "rejoining");
});

Deno.test("an operator stands for those who are silent, if nobody has told of a past within an election timeout", () => {
  const node = new Forgetful("new", { isNewCluster: true });
  node.answer(2, 0, "new");
  node.wait(ELECTION_MAX_MS - 1);
  assertEquals(node.view.role, "rejoining");
  node.wait(HEARTBEAT_MS);
  assertEquals([node.view.role, node.view.currentTerm], ["follower", 0]);
});

Deno.test("an operator who says that the cluster is new is not believed if somebody remembers a past", () => {
  const node = new Forgetful("new", { isNewCluster: true });
  node.answer(2, 4);
  node.wait(10 * ELECTION_MAX_MS);
  assertEquals(node.view.role, "rejoining");
  node.beginLife(2, 4, 9);
  assertEquals([node.view.role, node.view.life], ["follower", 9]);
});

Deno.test("one that began because it was told that the cluster is new goes back when it hears of a past", () => {
  const begun = () => {
    const node = new Forgetful("new", { isNewCluster: true });
    for (let passedMs = 0; passedMs <= ELECTION_MAX_MS; passedMs += HEARTBEAT_MS) node.wait(HEARTBEAT_MS);
    assertEquals(node.view.role !== "rejoining", true);
    return node;
  };
  for (
    const message of [
      preVoteRequest(4, 9, 3),
      voteRequest(4, 9, 3),
      appendRequest({ term: 4, prevLogIndex: 9, prevLogTerm: 3 }),
      appendRequest({ term: 4, leaderCommit: 9, entries: [noop(1, 4)] }),
    ]
  ) {
    const node = begun();
    assertEquals(node.receive(2, message), []);
    assertEquals([node.view.role, node.view.lastLogIndex, node.view.votedFor], ["rejoining", 0, 0]);
  }
  // The first leader of a new cluster has none.
  const node = begun();
  node.receive(2, voteRequest(1));
  node.receive(2, appendRequest({ term: 1, entries: [noop(1, 1)] }));
  node.receive(2, appendRequest({ term: 1, prevLogIndex: 1, prevLogTerm: 1, leaderCommit: 1 }));
  assertEquals([node.view.role, node.view.commitIndex], ["follower", 1]);
});

Deno.test("a node is vouched for, on its disk too, only if it began without the answers of all", () => {
  const hardStateWith = (answering: number[]) => {
    const node = new Forgetful("new", { isNewCluster: true });
    for (const other of answering) node.answer(other, 0, "new");
    node.wait(ELECTION_MAX_MS);
    return node.persisted.at(-1)?.hardState;
  };
  assertEquals(hardStateWith([2]), {
    currentTerm: 0,
    votedFor: 0,
    doubt: { kind: "vouchedFor", firstVoteTerm: 0 },
  });
  assertEquals(hardStateWith([2, 3]), { currentTerm: 0, votedFor: 0 });
});

Deno.test("after a restart, a node that is vouched for doubts entries from before its first vote, and commits", () => {
  const roleAfter = (firstVoteTerm: number, message: PeerMessage, entries: Entry[] = []) => {
    const doubt = { kind: "vouchedFor", firstVoteTerm } as const;
    const node = new Forgetful("whole", { hardState: { currentTerm: 3, votedFor: 0, doubt }, entries });
    node.receive(2, message);
    return node.view.role;
  };
  const heartbeat = appendRequest({ term: 3, prevLogIndex: 2, prevLogTerm: 2 });
  for (const message of [preVoteRequest(4, 2, 2), heartbeat]) {
    assertEquals([0, 2, 3].map((term) => roleAfter(term, message)), ["rejoining", "follower", "rejoining"]);
    assertEquals(roleAfter(0, message, [noop(1, 2)]), "follower", "with an entry it has taken part");
  }
  assertEquals(roleAfter(2, { ...heartbeat, leaderCommit: 2 }), "rejoining");
});

Deno.test("a node that has doubted the operator's word does not begin again, though all others are new by now", () => {
  const doubt = { kind: "vouchedFor", firstVoteTerm: 0 } as const;
  const node = new Forgetful("whole", {
    hardState: { currentTerm: 2, votedFor: 0, doubt },
    isNewCluster: true,
  });
  node.receive(2, preVoteRequest(3, 2, 1));
  for (const other of [2, 3]) node.answer(other, 0, "new");
  assertEquals(node.view.role, "rejoining");
  assertEquals(node.view.currentTerm, 2);
});

Deno.test("a node alone is new when nobody has spoken to it for an election timeout, and does not come back from damage", () => {
  const alone = new Forgetful("new", { voters: [1] });
  alone.take();
  alone.wait(1);
  assertEquals(alone.view.role, "rejoining", "it may have members by now that it has forgotten");
  alone.wait(2 * ELECTION_MAX_MS);
  alone.wait(1);
  assertEquals(alone.view.role, "leader");

  const damaged = new Forgetful("lost", { voters: [1], entries: logOf(1) });
  assertEquals(toldOf("rejoinImpossible", damaged, () => {}), [
    { kind: "rejoinImpossible", recall: "lost", without: [] },
  ]);
  assertEquals(damaged.view.role, "rejoining");
});

Deno.test("a node alone that is spoken to has members that it has forgotten: it does not begin anew", () => {
  const node = new Forgetful("new", { voters: [1] });
  node.take();
  node.receive(2, appendRequest({ term: 4, entries: [noop(1, 4)] }));
  node.wait(3 * ELECTION_MAX_MS);
  assertEquals([node.view.role, node.view.currentTerm], ["rejoining", 0]);
  assertEquals(node.asks(), [2]);
});

Deno.test("a node alone that waits because it is spoken to says once who speaks", () => {
  for (const recall of ["new", "lost", "copied"] as const) {
    const node = new Forgetful(recall, { voters: [1] });
    node.receive(2, rejoinRequest({ term: 4, round: 7 }));
    const told = toldOf("notAlone", node, () => node.answer(2, 4, "lost"));
    assertEquals([node.view.role, told], ["rejoining", [{ kind: "notAlone", recall, by: [2] }]]);
  }
});

Deno.test("a node alone does not tell of a node that has just spoken, and may still answer", () => {
  const node = new Forgetful("new", { voters: [1] });
  node.receive(2, rejoinRequest({ term: 4, round: 7 }));
  node.wait(ELECTION_MAX_MS);
  assertEquals([node.view.role, node.events], ["rejoining", []]);
});

// ---------------------------------------------------------------------------------- a moved cluster

Deno.test("a cluster whose directories were all copied goes on, in a term in which nothing can have been promised", () => {
  const node = new Forgetful("copied", MOVED);
  node.wait(ELECTION_MAX_MS);
  node.answer(2, 4, "copied", { commitIndex: 2, commitTerm: 2 });
  assertEquals(node.view.role, "rejoining", "node 3 may know better");
  node.answer(3, 3, "copied");
  assertEquals([node.view.role, node.view.currentTerm, node.view.votedFor], ["follower", 5, 0]);
  assertEquals([node.view.lastLogIndex, node.view.commitIndex, node.view.life], [2, 1, 0]);
});

Deno.test("a node alone whose directory was copied goes on: there is nobody to whom it has promised anything", () => {
  const node = new Forgetful("copied", { ...MOVED, voters: [1] });
  node.wait(ELECTION_MAX_MS);
  node.wait(HEARTBEAT_MS);
  assertEquals([node.view.role, node.view.lastLogIndex], ["leader", 3]);
});

Deno.test("one that has less than others leaves it to them to lead, and votes for nobody who has less either", () => {
  const node = new Forgetful("copied", MOVED);
  node.wait(ELECTION_MAX_MS);
  node.answer(2, 4, "copied", { commitIndex: 3, commitTerm: 2, lastLogIndex: 4, lastLogTerm: 2 });
  node.answer(3, 4, "copied");
  const owedEnd = { index: 4, term: 2 };
  assertEquals(node.persisted.at(-1)?.hardState, { currentTerm: 5, votedFor: 0, owedEnd });
  node.wait(3 * ELECTION_MAX_MS);
  assertEquals([node.view.role, node.sent], ["follower", []], "it does not stand");
  const refusalOf = (lastLogIndex: number, lastLogTerm: number) => {
    const [answer] = node.receive(3, voteRequest(node.view.currentTerm + 1, lastLogIndex, lastLogTerm));
    return answer?.type === "RequestVoteResponse" ? answer.refusal : answer;
  };
  assertEquals([refusalOf(2, 2), refusalOf(3, 2), refusalOf(9, 1)], ["logBehind", "logBehind", "logBehind"]);
  assertEquals(refusalOf(4, 2), "none");
});

Deno.test("if those who have more do not come to lead, it asks the others once more", () => {
  const node = new Forgetful("copied", MOVED);
  node.wait(ELECTION_MAX_MS);
  for (const from of [2, 3]) node.answer(from, 4, "copied", { lastLogIndex: 4, lastLogTerm: 2 });
  assertEquals(node.view.role, "follower");
  for (let passedMs = 0; passedMs < 11 * ELECTION_MAX_MS; passedMs += HEARTBEAT_MS) node.wait(HEARTBEAT_MS);
  assertEquals([node.view.role, node.asks()], ["rejoining", [2, 3]]);
});

Deno.test("one that lacks what nobody has who may lead does not take its files for what they are", () => {
  const node = new Forgetful("copied", MOVED);
  const told = toldOf("outdated", node, () => {
    node.answer(2, 4, "lost", { commitIndex: 3, commitTerm: 2, lastLogIndex: 3, lastLogTerm: 2 });
    node.answer(3, 4, "copied");
  });
  assertEquals([node.view.role, told], ["rejoining", [{ kind: "outdated", by: [2] }]]);
});

Deno.test("the directory of an earlier life goes on in the newest one that the others know of", () => {
  const node = new Forgetful("copied", MOVED);
  node.wait(ELECTION_MAX_MS);
  node.answer(2, 4, "copied", { life: 7, lastLogIndex: 9, lastLogTerm: 2 });
  node.answer(3, 4, "copied");
  assertEquals([node.view.role, node.view.life], ["follower", 7]);
});

Deno.test("members who came after the files were saved are asked when they speak, and not waited for without end", () => {
  const node = new Forgetful("copied", MOVED);
  const answer = () => {
    for (const from of [2, 3]) node.answer(from, 4, "copied");
  };
  node.receive(4, rejoinRequest({ term: 2, round: 5 }));
  assertEquals(node.asks(), [2, 3, 4]);
  node.wait(ELECTION_MAX_MS);
  answer();
  assertEquals(node.view.role, "rejoining", "node 4 may know of other members");
  node.wait(10 * ELECTION_MAX_MS);
  assertEquals(node.view.role, "follower");
});

Deno.test("while a majority remembers everything, files that were copied count for nothing by themselves", () => {
  const node = new Forgetful("copied", MOVED);
  for (const from of [2, 3]) node.answer(from, 4);
  node.wait(10 * ELECTION_MAX_MS);
  assertEquals(node.view.role, "rejoining");
  node.beginLife(2, 4, 9);
  assertEquals([node.view.role, node.view.life, node.view.lastLogIndex], ["follower", 9, 2]);
});

// -------------------------------------------------------------------------------------- no way back

Deno.test("where too few remember anything it says so, but not before that has been so for a while", () => {
  const node = new Forgetful("lost");
  node.answer(2, 4);
  node.answer(3, 0, "new");
  assertEquals(node.events, [], "node 3 may have come back since it said so");
  const told = toldOf("rejoinImpossible", node, () => {
    node.answer(2, 4);
    node.answer(3, 0, "new");
  });
  assertEquals(told, [{ kind: "rejoinImpossible", recall: "lost", without: [3] }]);
});

Deno.test("whoever is asked answers with its term when that is durable, and changes nothing", () => {
  const server = new TestServer(1, VOTERS);
  server.step({ kind: "message", from: 2, message: appendRequest({ term: 3 }) });
  const request = rejoinRequest({ term: 99, round: 5 });
  assertEquals(sentOf(server.receive(3, request), "RejoinResponse"), []);
  server.finishWrite();
  const [answer] = sentOf(server.take(), "RejoinResponse");
  assertEquals(answer?.message, rejoinResponse({ term: 3, round: 5, configurations: [membersOf(VOTERS)] }));
  assertEquals(server.view.currentTerm, 3);
});

Deno.test("an answer that is old does not make it give up: who gave it may remember everything by now", () => {
  const node = new Forgetful("lost", { entries: logOf(1, 1) });
  node.answer(3, 4, "lost");
  const told = toldOf("rejoinImpossible", node, () => node.answer(2, 4, "whole"));
  assertEquals(told, []);
  assertEquals(node.view.role, "rejoining");
});

Deno.test("a node runs elsewhere if questions of another take its place again and again, but not for its own or for registrations", () => {
  const endsOf = (admissionOf: (turn: number, ownRounds: number[]) => number, livesMs = 0) => {
    const node = new Forgetful("lost");
    const ownRounds: number[] = [];
    return [1, 2, 3, 4].map((turn) => {
      const { round } = node;
      ownRounds.push(round);
      const [life, admission] = [10 * turn, admissionOf(turn, ownRounds)];
      const members = membersOf(VOTERS).members.map((one) =>
        one.id === 1 ? { ...one, life, admission } : one
      );
      const configurations = [{ ...membersOf(VOTERS), index: life, term: 4, members }];
      node.receive(2, rejoinResponse({ term: 4, round, configurations }));
      node.beginLife(2, 4, life + 1);
      node.wait(livesMs);
      node.receive(2, { type: "LifeNotice", term: 4, life: life + 10, hasForgotten: false });
      return node.events.some(({ kind }) => kind === "runsElsewhere");
    });
  };
  const never = [false, false, false, false];
  assertEquals(endsOf((turn) => turn), [false, false, true, true]);
  assertEquals(endsOf((turn) => turn, 500 * ELECTION_MAX_MS), never, "long ago");
  assertEquals(endsOf(() => 7), never, "one question, which came again and again");
  assertEquals(endsOf((turn, own) => own[turn - 2] ?? 0), never, "its own questions, which came late");
  assertEquals(endsOf(() => 0), never, "registrations");
});

Deno.test("a node runs elsewhere if one leader says so for long, and not if two say so for a moment", () => {
  const node = new Forgetful("lost");
  const isEndedBy = (leader: number, term: number) => {
    node.wait(11 * ELECTION_MAX_MS);
    node.receive(leader, rejoinResponse({ term, round: node.round, isElsewhere: true }));
    return node.events.some(({ kind }) => kind === "runsElsewhere");
  };
  assertEquals([isEndedBy(2, 4), isEndedBy(3, 5), isEndedBy(3, 5)], [false, false, true]);
});

// Seed 2470002435: a clogged link brought answers of node 2 from before the cluster began.
Deno.test("a node does not give up while a leader answers it, whatever late answers of others say", () => {
  const node = new Forgetful("new");
  const toldWith = (readRound: number) =>
    toldOf("rejoinImpossible", node, () => {
      node.answer(2, 0, "new");
      node.answer(3, 1, "whole", { readRound, lastLogIndex: 2, lastLogTerm: 1 });
    });
  node.take();
  assertEquals(toldWith(7), []);
  assertEquals(toldWith(0), [{ kind: "rejoinImpossible", recall: "new", without: [2] }]);
});
