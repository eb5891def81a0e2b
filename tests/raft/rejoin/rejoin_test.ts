/** Startup with an empty, damaged or restored disk. */
import { assertEquals } from "@std/assert";
import type { Entry, PeerMessage } from "../../../src/raft/mod.ts";
import { collectEvents, POPULATED_DISK, RejoinFixture, withIncarnation } from "./fixture.ts";
import {
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  initialConfiguration,
  TestServer,
} from "../../support/raft/harness.ts";
import {
  appendRequest,
  findSent,
  logOf,
  noop,
  preVoteRequest,
  rejoinRequest,
  rejoinResponse,
  voteRequest,
} from "../../support/raft/messages.ts";

const VOTERS = [1, 2, 3];

Deno.test("each rejoin request echoes the recipient's last response to prove that it is fresh", () => {
  const node = new RejoinFixture("damaged");
  node.respond(2, 4, "intact", { readRound: 8 });
  node.respond(2, 5, "intact", { readRound: 3 });
  const { round } = node;
  node.wait(HEARTBEAT_MS);
  assertEquals(node.sent, [
    { to: 2, message: rejoinRequest({ term: 0, round, responseTerm: 5, readRound: 3 }) },
    { to: 3, message: rejoinRequest({ term: 0, round }) },
  ]);
});

Deno.test("a rejoining node polls its peers and neither votes nor accepts entries", () => {
  for (const diskState of ["empty", "damaged", "restored"] as const) {
    const node = new RejoinFixture(diskState, { entries: diskState === "empty" ? [] : logOf(1) });
    assertEquals(node.view.role, "rejoining");
    assertEquals(node.wait(ELECTION_MAX_MS * 3).map(({ type }) => type), ["RejoinRequest", "RejoinRequest"]);
    for (
      const message of [voteRequest(9), preVoteRequest(9), appendRequest({ term: 9, entries: [noop(1, 9)] })]
    ) {
      assertEquals(node.receive(2, message), []);
    }
    node.respond(2, 4);
    node.respond(3, 4);
    assertEquals([node.view.role, node.view.currentTerm], ["rejoining", 0], "only a leader can admit it");
    assertEquals(node.persisted, []);
  }
});

Deno.test("an admitted node persists its incarnation, the leader's term and a vote for that leader", () => {
  const node = new RejoinFixture("damaged", {
    entries: logOf(1, 2),
    hardState: { currentTerm: 2, votedFor: 3 },
  });
  node.admit(3, 5, 17);
  assertEquals([node.view.role, node.view.currentTerm, node.view.votedFor], ["follower", 5, 3]);
  assertEquals(node.persisted, [{
    sequence: 1,
    hardState: { currentTerm: 5, votedFor: 3, incarnation: 17 },
    entries: [],
  }]);
  const [response] = node.receive(2, voteRequest(5, 9, 4));
  assertEquals(response?.type === "RequestVoteResponse" && response.rejection, "alreadyVoted");
});

Deno.test("an admitted node keeps a higher term from its disk and grants no vote in it", () => {
  const node = new RejoinFixture("damaged", { hardState: { currentTerm: 9, votedFor: 0 } });
  node.admit(3, 5, 17);
  assertEquals([node.view.currentTerm, node.view.votedFor], [9, 1]);
  const [response] = node.receive(2, voteRequest(9, 9, 8));
  assertEquals(response?.type === "RequestVoteResponse" && response.rejection, "alreadyVoted");
});

Deno.test("an admitted node does not campaign with an older entry that has its incarnation number", () => {
  for (const [term, role] of [[1, "follower"], [2, "preCandidate"]] as const) {
    const node = new RejoinFixture("intact", {
      entries: logOf(1, term),
      configuration: { ...withIncarnation(initialConfiguration([1, 2, 3]), 2), index: 2, term },
      hardState: { currentTerm: 2, votedFor: 3, incarnation: 2, admissionTerm: 2 },
    });
    node.wait(ELECTION_MAX_MS);
    assertEquals(node.view.role, role);
  }
});

Deno.test("a response to a different rejoin request is ignored", () => {
  const node = new RejoinFixture("damaged");
  const configurations = [withIncarnation(initialConfiguration([1, 2, 3]), 3)];
  for (const round of [0, 1, node.round - 1, node.round + 1]) {
    node.receive(2, rejoinResponse({ term: 5, round, isAdmitted: true, incarnation: 3, configurations }));
  }
  assertEquals(node.view.role, "rejoining");
});

Deno.test("an admission whose incarnation contradicts its configuration is ignored", () => {
  const node = new RejoinFixture("damaged");
  const configurations = [withIncarnation(initialConfiguration([1, 2, 3]), 3)];
  node.respond(2, 5, "intact", { isAdmitted: true, incarnation: 2 ** 20 + 3, configurations });
  assertEquals([node.view.role, node.persisted], ["rejoining", []]);
  node.admit(2, 5, 3);
  assertEquals([node.view.role, node.view.incarnation], ["follower", 3]);
});

// ----------------------------------------------------------------------------------------- bootstrap

Deno.test("a cluster bootstraps once all nodes report an empty disk", () => {
  const node = new RejoinFixture("empty");
  node.respond(2, 0, "empty");
  node.wait(10 * ELECTION_MAX_MS);
  assertEquals(node.view.role, "rejoining");
  node.respond(3, 0, "empty");
  assertEquals([node.view.role, node.view.currentTerm], ["follower", 0]);
  assertEquals(node.persisted.map(({ hardState }) => hardState), [{ currentTerm: 0, votedFor: 0 }]);
});

Deno.test("a bootstrapped node still in term 0 does not block the others from bootstrapping", () => {
  const node = new RejoinFixture("empty");
  node.respond(2, 0, "intact");
  node.respond(3, 0, "empty");
  assertEquals([node.view.role, node.view.currentTerm], ["follower", 0]);
});

Deno.test("a damaged node in term 0 blocks the bootstrap", () => {
  const node = new RejoinFixture("empty");
  node.respond(2, 0, "empty");
  node.respond(3, 0, "damaged");
  assertEquals(node.view.role, "rejoining");
});

Deno.test("a forced bootstrap proceeds without unreachable peers after an election timeout", () => {
  const node = new RejoinFixture("empty", { isNewCluster: true });
  node.respond(2, 0, "empty");
  node.wait(ELECTION_MAX_MS - 1);
  assertEquals(node.view.role, "rejoining");
  node.wait(HEARTBEAT_MS);
  assertEquals([node.view.role, node.view.currentTerm], ["follower", 0]);
});

Deno.test("a forced bootstrap does not proceed if a peer reports existing state", () => {
  const node = new RejoinFixture("empty", { isNewCluster: true });
  node.respond(2, 4);
  node.wait(10 * ELECTION_MAX_MS);
  assertEquals(node.view.role, "rejoining");
  node.admit(2, 4, 9);
  assertEquals([node.view.role, node.view.incarnation], ["follower", 9]);
});

Deno.test("a force-bootstrapped node rejoins when it discovers an existing cluster", () => {
  const forceBootstrap = () => {
    const node = new RejoinFixture("empty", { isNewCluster: true });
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
    const node = forceBootstrap();
    assertEquals(node.receive(2, message), []);
    assertEquals([node.view.role, node.view.lastLogIndex, node.view.votedFor], ["rejoining", 0, 0]);
  }
  // A new cluster's first leader does not trigger this.
  const node = forceBootstrap();
  node.receive(2, voteRequest(1));
  node.receive(2, appendRequest({ term: 1, entries: [noop(1, 1)] }));
  node.receive(2, appendRequest({ term: 1, prevLogIndex: 1, prevLogTerm: 1, leaderCommit: 1 }));
  assertEquals([node.view.role, node.view.commitIndex], ["follower", 1]);
});

Deno.test("a bootstrap is persisted as forced only if some peer did not respond", () => {
  const hardStateWith = (responders: number[]) => {
    const node = new RejoinFixture("empty", { isNewCluster: true });
    for (const other of responders) node.respond(other, 0, "empty");
    node.wait(ELECTION_MAX_MS);
    return node.persisted.at(-1)?.hardState;
  };
  assertEquals(hardStateWith([2]), {
    currentTerm: 0,
    votedFor: 0,
    suspicion: { kind: "forcedBootstrap", firstVoteTerm: 0 },
  });
  assertEquals(hardStateWith([2, 3]), { currentTerm: 0, votedFor: 0 });
});

Deno.test("a restarted force-bootstrapped node rejoins on seeing commits, or entries older than its first vote", () => {
  const roleAfter = (firstVoteTerm: number, message: PeerMessage, entries: Entry[] = []) => {
    const suspicion = { kind: "forcedBootstrap", firstVoteTerm } as const;
    const node = new RejoinFixture("intact", {
      hardState: { currentTerm: 3, votedFor: 0, suspicion },
      entries,
    });
    node.receive(2, message);
    return node.view.role;
  };
  const heartbeat = appendRequest({ term: 3, prevLogIndex: 2, prevLogTerm: 2 });
  for (const message of [preVoteRequest(4, 2, 2), heartbeat]) {
    assertEquals([0, 2, 3].map((term) => roleAfter(term, message)), ["rejoining", "follower", "rejoining"]);
    assertEquals(roleAfter(0, message, [noop(1, 2)]), "follower", "a node with entries is exempt");
  }
  assertEquals(roleAfter(2, { ...heartbeat, leaderCommit: 2 }), "rejoining");
});

Deno.test("a node that abandoned a forced bootstrap does not repeat it, even if all peers are now empty", () => {
  const suspicion = { kind: "forcedBootstrap", firstVoteTerm: 0 } as const;
  const node = new RejoinFixture("intact", {
    hardState: { currentTerm: 2, votedFor: 0, suspicion },
    isNewCluster: true,
  });
  node.receive(2, preVoteRequest(3, 2, 1));
  for (const other of [2, 3]) node.respond(other, 0, "empty");
  assertEquals(node.view.role, "rejoining");
  assertEquals(node.view.currentTerm, 2);
});

Deno.test("a single node bootstraps after an election timeout without contact, but not if it is damaged", () => {
  const alone = new RejoinFixture("empty", { voters: [1] });
  alone.take();
  alone.wait(1);
  assertEquals(alone.view.role, "rejoining", "the cluster may have grown before the disk was lost");
  alone.wait(2 * ELECTION_MAX_MS);
  alone.wait(1);
  assertEquals(alone.view.role, "leader");

  const damaged = new RejoinFixture("damaged", { voters: [1], entries: logOf(1) });
  assertEquals(collectEvents("rejoinImpossible", damaged, () => {}), [
    { kind: "rejoinImpossible", diskState: "damaged", without: [] },
  ]);
  assertEquals(damaged.view.role, "rejoining");
});

Deno.test("a single node does not bootstrap if an unknown peer contacts it", () => {
  const node = new RejoinFixture("empty", { voters: [1] });
  node.take();
  node.receive(2, appendRequest({ term: 4, entries: [noop(1, 4)] }));
  node.wait(3 * ELECTION_MAX_MS);
  assertEquals([node.view.role, node.view.currentTerm], ["rejoining", 0]);
  assertEquals(node.pollPeers(), [2]);
});

Deno.test("a single node blocked by unknown peers reports them once", () => {
  for (const diskState of ["empty", "damaged", "restored"] as const) {
    const node = new RejoinFixture(diskState, { voters: [1] });
    node.receive(2, rejoinRequest({ term: 4, round: 7 }));
    const events = collectEvents("unknownPeers", node, () => node.respond(2, 4, "damaged"));
    assertEquals([node.view.role, events], ["rejoining", [{ kind: "unknownPeers", diskState, by: [2] }]]);
  }
});

Deno.test("a single node gives an unknown peer time to respond before reporting it", () => {
  const node = new RejoinFixture("empty", { voters: [1] });
  node.receive(2, rejoinRequest({ term: 4, round: 7 }));
  node.wait(ELECTION_MAX_MS);
  assertEquals([node.view.role, node.events], ["rejoining", []]);
});

// ---------------------------------------------------------------------------------- restored cluster

Deno.test("a fully restored cluster resumes in an unused term", () => {
  const node = new RejoinFixture("restored", POPULATED_DISK);
  node.wait(ELECTION_MAX_MS);
  node.respond(2, 4, "restored", { commitIndex: 2, commitTerm: 2 });
  assertEquals(node.view.role, "rejoining", "node 3 may be ahead");
  node.respond(3, 3, "restored");
  assertEquals([node.view.role, node.view.currentTerm, node.view.votedFor], ["follower", 5, 0]);
  assertEquals([node.view.lastLogIndex, node.view.commitIndex, node.view.incarnation], [2, 1, 0]);
});

Deno.test("a restored single node resumes on its own", () => {
  const node = new RejoinFixture("restored", { ...POPULATED_DISK, voters: [1] });
  node.wait(ELECTION_MAX_MS);
  node.wait(HEARTBEAT_MS);
  assertEquals([node.view.role, node.view.lastLogIndex], ["leader", 3]);
});

Deno.test("a lagging restored node neither campaigns nor votes for another lagging node", () => {
  const node = new RejoinFixture("restored", POPULATED_DISK);
  node.wait(ELECTION_MAX_MS);
  node.respond(2, 4, "restored", { commitIndex: 3, commitTerm: 2, lastLogIndex: 4, lastLogTerm: 2 });
  node.respond(3, 4, "restored");
  const requiredLogEnd = { index: 4, term: 2 };
  assertEquals(node.persisted.at(-1)?.hardState, { currentTerm: 5, votedFor: 0, requiredLogEnd });
  node.wait(3 * ELECTION_MAX_MS);
  assertEquals([node.view.role, node.sent], ["follower", []], "it does not campaign");
  const requestVote = (lastLogIndex: number, lastLogTerm: number) => {
    const [response] = node.receive(3, voteRequest(node.view.currentTerm + 1, lastLogIndex, lastLogTerm));
    return response?.type === "RequestVoteResponse" ? response.rejection : response;
  };
  assertEquals(
    [requestVote(2, 2), requestVote(3, 2), requestVote(9, 1)],
    ["logBehind", "logBehind", "logBehind"],
  );
  assertEquals(requestVote(4, 2), "none");
});

Deno.test("a lagging restored node polls its peers again if no leader is elected", () => {
  const node = new RejoinFixture("restored", POPULATED_DISK);
  node.wait(ELECTION_MAX_MS);
  for (const from of [2, 3]) node.respond(from, 4, "restored", { lastLogIndex: 4, lastLogTerm: 2 });
  assertEquals(node.view.role, "follower");
  for (let passedMs = 0; passedMs < 11 * ELECTION_MAX_MS; passedMs += HEARTBEAT_MS) node.wait(HEARTBEAT_MS);
  assertEquals([node.view.role, node.pollPeers()], ["rejoining", [2, 3]]);
});

Deno.test("a restored node does not resume if only an unelectable peer has the committed entries", () => {
  const node = new RejoinFixture("restored", POPULATED_DISK);
  const events = collectEvents("restoreOutdated", node, () => {
    node.respond(2, 4, "damaged", { commitIndex: 3, commitTerm: 2, lastLogIndex: 3, lastLogTerm: 2 });
    node.respond(3, 4, "restored");
  });
  assertEquals([node.view.role, events], ["rejoining", [{ kind: "restoreOutdated", by: [2] }]]);
});

Deno.test("a restored node adopts the latest incarnation that its peers report for it", () => {
  const node = new RejoinFixture("restored", POPULATED_DISK);
  node.wait(ELECTION_MAX_MS);
  node.respond(2, 4, "restored", { incarnation: 7, lastLogIndex: 9, lastLogTerm: 2 });
  node.respond(3, 4, "restored");
  assertEquals([node.view.role, node.view.incarnation], ["follower", 7]);
});

Deno.test("a restored node polls members added after its backup, with a timeout", () => {
  const node = new RejoinFixture("restored", POPULATED_DISK);
  const respond = () => {
    for (const from of [2, 3]) node.respond(from, 4, "restored");
  };
  node.receive(4, rejoinRequest({ term: 2, round: 5 }));
  assertEquals(node.pollPeers(), [2, 3, 4]);
  node.wait(ELECTION_MAX_MS);
  respond();
  assertEquals(node.view.role, "rejoining", "node 4 may know of other members");
  node.wait(10 * ELECTION_MAX_MS);
  assertEquals(node.view.role, "follower");
});

Deno.test("a restored node needs admission if a quorum of its peers is intact", () => {
  const node = new RejoinFixture("restored", POPULATED_DISK);
  for (const from of [2, 3]) node.respond(from, 4);
  node.wait(10 * ELECTION_MAX_MS);
  assertEquals(node.view.role, "rejoining");
  node.admit(2, 4, 9);
  assertEquals([node.view.role, node.view.incarnation, node.view.lastLogIndex], ["follower", 9, 2]);
});

// ------------------------------------------------------------------------------ unrecoverable states

Deno.test("rejoin is reported as impossible only after too few disks have been intact for a while", () => {
  const node = new RejoinFixture("damaged");
  node.respond(2, 4);
  node.respond(3, 0, "empty");
  assertEquals(node.events, [], "node 3 may have rejoined since");
  const events = collectEvents("rejoinImpossible", node, () => {
    node.respond(2, 4);
    node.respond(3, 0, "empty");
  });
  assertEquals(events, [{ kind: "rejoinImpossible", diskState: "damaged", without: [3] }]);
});

Deno.test("a rejoin response waits until the responder's term is durable, and leaves that term unchanged", () => {
  const server = new TestServer(1, VOTERS);
  server.step({ kind: "message", from: 2, message: appendRequest({ term: 3 }) });
  const request = rejoinRequest({ term: 99, round: 5 });
  assertEquals(findSent(server.receive(3, request), "RejoinResponse"), []);
  server.finishWrite();
  const [response] = findSent(server.take(), "RejoinResponse");
  assertEquals(
    response?.message,
    rejoinResponse({ term: 3, round: 5, configurations: [initialConfiguration(VOTERS)] }),
  );
  assertEquals(server.view.currentTerm, 3);
});

Deno.test("a node does not give up based on an old response, since that peer may have recovered", () => {
  const node = new RejoinFixture("damaged", { entries: logOf(1, 1) });
  node.respond(3, 4, "damaged");
  const events = collectEvents("rejoinImpossible", node, () => node.respond(2, 4, "intact"));
  assertEquals(events, []);
  assertEquals(node.view.role, "rejoining");
});

Deno.test("a node does not give up on a silent peer because of two responses that were delayed", () => {
  for (const gapMs of [0, 2 * ELECTION_MAX_MS]) {
    const node = new RejoinFixture("damaged", { entries: logOf(1, 1) });
    const respond = () => node.respond(2, 4, "intact");
    node.respond(3, 4, "damaged");
    respond();
    node.wait(gapMs);
    respond();
    node.respond(3, 4, "damaged");
    const gaveUp = node.events.some(({ kind }) => kind === "rejoinImpossible");
    assertEquals(gaveUp, false, `${gapMs} ms apart`);
    assertEquals(collectEvents("rejoinImpossible", node, respond), [], `${gapMs} ms apart`);
  }
});

Deno.test("a node reports a duplicate id only if another process's requests repeatedly supersede it", () => {
  const detectDuplicates = (admissionOf: (attempt: number, ownRounds: number[]) => number, uptimeMs = 0) => {
    const node = new RejoinFixture("damaged");
    const ownRounds: number[] = [];
    return [1, 2, 3, 4].map((attempt) => {
      const { round } = node;
      ownRounds.push(round);
      const incarnation = 10 * attempt;
      const admission = admissionOf(attempt, ownRounds);
      const members = initialConfiguration(VOTERS).members.map((member) =>
        member.id === 1 ? { ...member, incarnation, admission } : member
      );
      const configurations = [{ ...initialConfiguration(VOTERS), index: incarnation, term: 4, members }];
      node.receive(2, rejoinResponse({ term: 4, round, configurations }));
      node.admit(2, 4, incarnation + 1);
      node.wait(uptimeMs);
      node.receive(2, {
        type: "IncarnationNotice",
        term: 4,
        incarnation: incarnation + 10,
        hasLostEntries: false,
      });
      return node.events.some(({ kind }) => kind === "duplicateNodeId");
    });
  };
  const never = [false, false, false, false];
  assertEquals(detectDuplicates((attempt) => attempt), [false, false, true, true]);
  assertEquals(detectDuplicates((attempt) => attempt, 500 * ELECTION_MAX_MS), never, "long ago");
  assertEquals(detectDuplicates(() => 7), never, "a single repeated request");
  assertEquals(detectDuplicates((attempt, own) => own[attempt - 2] ?? 0), never, "its own delayed requests");
  assertEquals(detectDuplicates(() => 0), never, "registrations");
});

Deno.test("a node reports a duplicate id only if the same leader keeps flagging it", () => {
  const node = new RejoinFixture("damaged");
  const isFlaggedBy = (leader: number, term: number) => {
    node.wait(11 * ELECTION_MAX_MS);
    node.receive(leader, rejoinResponse({ term, round: node.round, isDuplicate: true }));
    return node.events.some(({ kind }) => kind === "duplicateNodeId");
  };
  assertEquals([isFlaggedBy(2, 4), isFlaggedBy(3, 5), isFlaggedBy(3, 5)], [false, false, true]);
});

// Seed 2470002435: a congested link delivered node 2's responses from before the bootstrap.
Deno.test("delayed responses do not make a node give up while a leader is responding", () => {
  const node = new RejoinFixture("empty");
  const eventsWith = (readRound: number) =>
    collectEvents("rejoinImpossible", node, () => {
      node.respond(2, 0, "empty");
      node.respond(3, 1, "intact", { readRound, lastLogIndex: 2, lastLogTerm: 1 });
    });
  node.take();
  assertEquals(eventsWith(7), []);
  assertEquals(eventsWith(0), [{ kind: "rejoinImpossible", diskState: "empty", without: [2] }]);
});
