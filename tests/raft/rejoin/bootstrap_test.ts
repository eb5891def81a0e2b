/** How the cluster uid keeps a server from bootstrapping by mistake, or from voting if it has. */
import { assertEquals } from "@std/assert";
import { encodeMembership } from "../../../packraft/mod.ts";
import {
  type Configuration,
  type Entry,
  FOREIGN_NODE_NOTICE,
  type HardState,
} from "../../../src/raft/mod.ts";
import { ELECTION_MAX_MS, initialConfiguration } from "../../support/raft/harness.ts";
import {
  appendRequest,
  command,
  noop,
  preVoteRequest,
  preVoteResponse,
  rejoinRequest,
  voteRequest,
  voteResponse,
} from "../../support/raft/messages.ts";
import { collectEvents, RejoinFixture } from "./fixture.ts";

const UID = "ab".repeat(16);
const OTHER_UID = "cd".repeat(16);
const REFUSED_EVENT = { kind: "bootstrapRefused", clusterUid: UID };
const TERM_ONE: HardState = { currentTerm: 1, votedFor: 0 };

/** The configuration in which the first leader has logged `clusterUid`. */
function firstConfiguration(clusterUid: string): Configuration {
  return { ...initialConfiguration([1, 2, 3]), index: 2, term: 1, clusterUid };
}

/** The first leader's entries. Those of any two clusters have the same indexes and terms. */
function firstEntries(clusterUid: string): Entry[] {
  const data = encodeMembership(firstConfiguration(clusterUid));
  return [noop(1, 1), { index: 2, term: 1, kind: "configuration", data }];
}

function respondEmpty(node: RejoinFixture, ...peers: number[]): void {
  for (const peer of peers) if (node.view.role === "rejoining") node.respond(peer, 0, "empty");
}

// ------------------------------------------------------------------------------ refusing to bootstrap

for (const isNewCluster of [false, true]) {
  const starts: Record<string, () => RejoinFixture> = {
    "has an expected uid": () => new RejoinFixture("empty", { isNewCluster, expectedUid: UID }),
    "has heard of a uid": () => {
      const node = new RejoinFixture("empty", { isNewCluster });
      node.receive(2, preVoteRequest(2, 9, 1), UID);
      return node;
    },
    "was given a uid to join": () =>
      new RejoinFixture("empty", { isNewCluster, configuration: firstConfiguration(UID) }),
  };
  for (const [cause, start] of Object.entries(starts)) {
    const forced = isNewCluster ? "forced " : "";
    Deno.test(`a server that ${cause} refuses a ${forced}bootstrap once every voter has responded`, () => {
      const node = start();
      assertEquals(collectEvents("bootstrapRefused", node, () => respondEmpty(node, 2)), []);
      assertEquals(collectEvents("bootstrapRefused", node, () => respondEmpty(node, 3)), [REFUSED_EVENT]);
      assertEquals([node.view.role, node.persisted], ["rejoining", []]);
    });
  }
}

Deno.test("a sole voter with an expected uid refuses to bootstrap after the usual wait", () => {
  const node = new RejoinFixture("empty", { voters: [1], expectedUid: UID });
  node.pollPeers();
  assertEquals(node.events.filter(({ kind }) => kind === "bootstrapRefused"), []);
  assertEquals(collectEvents("bootstrapRefused", node, () => {}), [REFUSED_EVENT]);
});

Deno.test("a founder that is late for the first commit waits for admission instead of refusing", () => {
  const node = new RejoinFixture("empty");
  respondEmpty(node, 2);
  node.receive(2, appendRequest({ term: 1, leaderCommit: 2 }), UID);
  // This response was sent before node 3 bootstrapped.
  assertEquals(collectEvents("bootstrapRefused", node, () => respondEmpty(node, 3)), []);
  node.admit(2, 1, 3, firstConfiguration(UID));
  assertEquals(node.view.role, "follower");
});

// ------------------------------------------------------------------------------ provisional bootstrap

Deno.test("a server without a commit rejoins only if a peer shows a uid that its log lacks", () => {
  const cases = [
    ["an empty log", { entries: [] }, "rejoining"],
    ["only the first entry", { entries: [noop(1, 1)], commitIndex: 1 }, "rejoining"],
    ["another uid", { entries: firstEntries(OTHER_UID) }, "rejoining"],
    ["the uid only from a join", { entries: [], configuration: firstConfiguration(UID) }, "rejoining"],
    ["the uid", { entries: firstEntries(UID) }, "follower"],
    ["an admission", { hardState: { ...TERM_ONE, incarnation: 3 } }, "follower"],
    ["restored files", { hardState: { ...TERM_ONE, requiredLogEnd: { index: 9, term: 1 } } }, "follower"],
    [
      "an admission and another uid",
      { entries: firstEntries(OTHER_UID), hardState: { ...TERM_ONE, incarnation: 3 } },
      "rejoining",
    ],
    [
      "restored files and another uid",
      { entries: firstEntries(OTHER_UID), hardState: { ...TERM_ONE, requiredLogEnd: { index: 9, term: 1 } } },
      "rejoining",
    ],
  ] as const;
  for (const [has, disk, role] of cases) {
    const node = new RejoinFixture("intact", { hardState: TERM_ONE, ...disk });
    node.receive(3, rejoinRequest({ term: 1, round: 1 }));
    assertEquals(node.view.role, "follower", `${has}, before a peer shows a uid`);
    const sent = node.receive(2, voteRequest(2, 9, 1), UID);
    assertEquals(node.view.role, role, has);
    const hasVoted = sent.some((message) => message.type === "RequestVoteResponse" && message.voteGranted);
    assertEquals(hasVoted, role === "follower", has);
  }
});

Deno.test("an admitted server replaces another cluster's entries that have the leader's index and term", () => {
  for (const foreign of [[noop(1, 1)], [...firstEntries(OTHER_UID), command(3, 1, "foreign")]]) {
    const node = new RejoinFixture("intact", { hardState: TERM_ONE, entries: foreign });
    const entries = [...firstEntries(UID), command(3, 1, "ours")];
    node.receive(2, appendRequest({ term: 1, entries }), UID);
    assertEquals([node.view.role, node.view.lastLogIndex], ["rejoining", foreign.length]);
    node.admit(2, 1, 4, { ...firstConfiguration(UID), index: 4 });
    node.receive(2, appendRequest({ term: 1, entries }), UID);
    assertEquals(node.persisted.flatMap(({ entries }) => entries), entries);
  }
});

Deno.test("an admitted server keeps uncommitted entries of its own cluster", () => {
  const node = new RejoinFixture("damaged", { hardState: TERM_ONE, entries: firstEntries(UID) });
  node.admit(2, 1, 4, { ...firstConfiguration(UID), index: 4 });
  assertEquals([node.view.role, node.view.lastLogIndex], ["follower", 2]);
});

// ---------------------------------------------------------------------------- a leader without a uid

Deno.test("a server with a committed uid accepts entries only from a leader that shows it", () => {
  const entries = [...firstEntries(UID), command(3, 1, "acknowledged")];
  const node = new RejoinFixture("intact", { hardState: TERM_ONE, entries, commitIndex: 2 });
  // A leader of another cluster could send the same request.
  const request = appendRequest({ term: 2, prevLogIndex: 2, prevLogTerm: 1, entries: [noop(3, 2)] });
  assertEquals(node.receive(2, request, "").map(({ type }) => type), ["IncarnationNotice"]);
  assertEquals([node.view.currentTerm, node.view.log.termAt(3)], [1, 1]);
  node.receive(2, request, UID);
  assertEquals([node.view.currentTerm, node.view.log.termAt(3)], [2, 2]);
});

Deno.test("a leader that knows of no commit shows a peer's uid if its log has it, and otherwise rejoins", () => {
  for (const [ownUid, role, shownUid] of [[UID, "leader", UID], [OTHER_UID, "rejoining", ""]] as const) {
    const node = new RejoinFixture("intact", { hardState: TERM_ONE, entries: firstEntries(ownUid) });
    node.wait(ELECTION_MAX_MS);
    node.receive(3, preVoteResponse(1, 2), "");
    node.receive(3, voteResponse(2), "");
    assertEquals([node.view.role, node.view.committedConfiguration.clusterUid], ["leader", ""]);
    node.receive(2, FOREIGN_NODE_NOTICE, UID);
    assertEquals([node.view.role, node.view.committedConfiguration.clusterUid], [role, shownUid]);
  }
});

Deno.test("a follower of a new cluster reports no change of configuration when its leader shows the uid", () => {
  const node = new RejoinFixture("intact", { hardState: TERM_ONE, entries: firstEntries(UID) });
  node.receive(2, appendRequest({ term: 1, prevLogIndex: 2, prevLogTerm: 1, leaderCommit: 2 }), UID);
  assertEquals(node.view.committedConfiguration.clusterUid, UID);
  assertEquals(node.events.filter(({ kind }) => kind === "configuration"), []);
});
