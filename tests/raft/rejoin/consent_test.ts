/** A server waits for an operator before it bootstraps or resumes from a copy. */
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { SKIPPED_TERMS } from "../../../src/raft/mod.ts";
import { ELECTION_MAX_MS, HEARTBEAT_MS, initialConfiguration } from "../../support/raft/harness.ts";
import { collectEvents, POPULATED_DISK, RejoinFixture, withIncarnation } from "./fixture.ts";

const GATED = { gatedActions: ["bootstrap", "resume"] } as const;

function consent(node: RejoinFixture, id = node.view.question?.id): void {
  assert(id !== undefined, "the server has no question");
  node.server.step({ kind: "consent", id });
  node.wait(0);
}

function startEmpty(): RejoinFixture {
  const node = new RejoinFixture("empty", GATED);
  for (const peer of [2, 3]) node.respond(peer, 0, "empty");
  return node;
}

/** Node 2 has a copy whose log ends at `lastLogIndex`, and node 3 one that is as short as node 1's. */
function reportCopies(node: RejoinFixture, lastLogIndex = 5): void {
  node.respond(2, 2, "restored", { lastLogIndex, lastLogTerm: 2 });
  node.respond(3, 2, "restored", { lastLogIndex: 2, lastLogTerm: 2 });
}

function startOnCopy(): RejoinFixture {
  const node = new RejoinFixture("restored", { ...POPULATED_DISK, ...GATED });
  node.wait(ELECTION_MAX_MS);
  reportCopies(node);
  return node;
}

Deno.test("empty servers ask once, persist nothing, and bootstrap on consent", () => {
  const node = startEmpty();
  assertEquals(node.events, [{ kind: "awaitingConsent", action: "bootstrap", index: 0 }]);
  assertEquals(collectEvents("awaitingConsent", node, () => node.respond(2, 0, "empty")), []);
  consent(node, node.view.question!.id + 1);
  assertEquals([node.view.role, node.persisted], ["rejoining", []]);
  consent(node);
  assertEquals([node.view.role, node.view.question], ["follower", undefined]);
});

Deno.test("a forced bootstrap needs consent too", () => {
  const node = new RejoinFixture("empty", { ...GATED, isNewCluster: true });
  node.wait(ELECTION_MAX_MS);
  assertEquals(node.view.question?.action, "bootstrap");
  consent(node);
  assertEquals(node.view.role, "follower");
});

Deno.test("the question to bootstrap outlasts a peer's bootstrap, but not a peer with data", () => {
  const node = startEmpty();
  const { question } = node.view;
  node.respond(2, 0, "intact");
  assertEquals(node.view.question, question);
  node.respond(3, 4, "intact");
  assertEquals(node.view.question, undefined);
  consent(node, question?.id);
  assertEquals(node.view.role, "rejoining");
});

Deno.test("after consent, a copy resumes only on fresh responses, in which a peer may have resumed", () => {
  const node = startOnCopy();
  assertEquals(node.view.question?.logEnd, { index: 5, term: 2 });
  consent(node);
  node.wait(HEARTBEAT_MS);
  assertEquals(node.view.role, "rejoining");
  node.respond(2, 3, "intact", { lastLogIndex: 5, lastLogTerm: 2 });
  node.respond(3, 2, "restored", { lastLogIndex: 2, lastLogTerm: 2 });
  assertEquals([node.view.role, node.view.currentTerm], ["follower", 2 + SKIPPED_TERMS]);
});

Deno.test("consent to resume does not cover another log", () => {
  const node = startOnCopy();
  const { id } = node.view.question!;
  consent(node);
  reportCopies(node, 4);
  assertNotEquals(node.view.question?.id, id);
  consent(node, id);
  reportCopies(node, 4);
  assertEquals(node.view.question?.logEnd.index, 4);
});

Deno.test("a resumed server that rejoins because no leader is elected does not ask again", () => {
  const node = startOnCopy();
  consent(node);
  reportCopies(node);
  while (node.view.role !== "rejoining") node.wait(ELECTION_MAX_MS);
  node.wait(ELECTION_MAX_MS);
  reportCopies(node);
  assertEquals(node.view.role, "follower");
});

Deno.test("a copy asks nothing beside an intact quorum, or as the only voter", () => {
  const node = startOnCopy();
  for (const peer of [2, 3]) node.respond(peer, 2, "intact", { lastLogIndex: 5, lastLogTerm: 2 });
  assertEquals([node.view.role, node.view.question], ["rejoining", undefined]);
  const alone = new RejoinFixture("restored", { ...POPULATED_DISK, ...GATED, voters: [1] });
  alone.wait(ELECTION_MAX_MS);
  assertEquals(alone.view.role, "leader");
});

Deno.test("a server that cannot rejoin reports that it was readmitted on another directory", () => {
  const node = new RejoinFixture("damaged", POPULATED_DISK);
  const configurations = [withIncarnation({ ...initialConfiguration([1, 2, 3]), index: 9, term: 2 }, 9)];
  const events = collectEvents("rejoinImpossible", node, () => {
    node.respond(2, 2, "intact", { configurations });
    node.respond(3, 0, "empty");
  });
  assertEquals(events, [{
    kind: "rejoinImpossible",
    diskState: "damaged",
    without: [3],
    isSuperseded: true,
  }]);
});
