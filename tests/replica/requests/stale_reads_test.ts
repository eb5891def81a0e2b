/** Stale reads and their reported age, follower reads, and stopping on divergence. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { type ClientResponse, FEATURE_LEVELS } from "../../../packraft/mod.ts";
import { encodeCommand } from "../../../src/kv/mod.ts";
import type { Entry } from "../../../src/raft/mod.ts";
import { DivergedError } from "../../../src/replica/mod.ts";
import { Fixture } from "../../support/replica/fixture.ts";
import { acknowledgement, appendRequest } from "../../support/replica/options.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/stale_reads.golden" with { type: "text" };
import { splitEntry } from "../../../src/kv/engine/entry_store.ts";
import { encodeQuery } from "../../../src/calls/mod.ts";

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const encoder = new TextEncoder();

function putEntry(index: number, value: string): Entry {
  const session = { clientId: new Uint8Array(16), sequence: index, acknowledgedUpTo: 0 };
  const entry = { key: encoder.encode("k"), value: encoder.encode(value) };
  return { index, term: 1, kind: "command", data: encodeCommand({ kind: "put", ...session, ...entry }) };
}

/** Node 1 follows node 2, and has applied the first of two entries. */
function follower(): Fixture {
  const fixture = new Fixture(VOTERS);
  fixture.receive(
    2,
    appendRequest({ term: 1, entries: [putEntry(1, "old"), putEntry(2, "new")], leaderCommit: 1 }),
  );
  return fixture;
}

/** Delivers a heartbeat from node 2 that echoes node 1's latest clock reading. */
function receiveHeartbeat(fixture: Fixture, leaderCommit: number): void {
  const response = fixture.sent.findLast(({ message }) => message.type === "AppendEntriesResponse")?.message;
  const currentAtMs = response?.type === "AppendEntriesResponse" ? response.clockMs : 0;
  fixture.receive(2, appendRequest({ term: 1, prevLogIndex: 2, prevLogTerm: 1, leaderCommit, currentAtMs }));
}

function summarize(response: ClientResponse | undefined): unknown[] {
  assert(response?.type === "GetResponse");
  const { found, value, appliedIndex, isAgeKnown, ageMs } = response;
  return [found ? new TextDecoder().decode(value) : undefined, appliedIndex, isAgeKnown ? ageMs : "unknown"];
}

Deno.test("a stale read returns applied state immediately, aged from the last echoed clock reading", () => {
  const fixture = follower();
  assertEquals(
    summarize(fixture.get("r1", "stale")),
    ["old", 1, "unknown"],
    "no reading has been echoed yet",
  );
  fixture.wait(30);
  receiveHeartbeat(fixture, 1);
  assertEquals(summarize(fixture.get("r2", "stale")), ["old", 1, 30]);
  fixture.wait(5);
  assertEquals(summarize(fixture.get("r3", "stale")), ["old", 1, 35], "no heartbeat has arrived since");
  receiveHeartbeat(fixture, 2);
  assertEquals(summarize(fixture.get("r4", "stale")), ["new", 2, 5]);
});

Deno.test("a delayed heartbeat does not understate the age", () => {
  const fixture = follower();
  fixture.wait(30);
  receiveHeartbeat(fixture, 1);
  // The heartbeat sits in a queue for two seconds.
  fixture.wait(2_000);
  receiveHeartbeat(fixture, 1);
  assertEquals(summarize(fixture.get("r1", "stale")), ["old", 1, 2_000]);
  fixture.wait(1);
  receiveHeartbeat(fixture, 2);
  assertEquals(summarize(fixture.get("r2", "stale")), ["new", 2, 1]);
});

Deno.test("the age is rounded up to whole milliseconds", () => {
  const fixture = follower();
  fixture.wait(30);
  receiveHeartbeat(fixture, 1);
  fixture.wait(0.25);
  assertEquals(summarize(fixture.get("r1", "stale")), ["old", 1, 31]);
});

Deno.test("the age is unknown on a node that has never caught up", () => {
  const fixture = new Fixture(VOTERS);
  assertEquals(summarize(fixture.get("r1", "stale")), [undefined, 0, "unknown"]);
  fixture.receive(2, appendRequest({ term: 1, entries: [putEntry(1, "old")], leaderCommit: 9 }));
  fixture.wait(30);
  assertEquals(summarize(fixture.get("r2", "stale")), ["old", 1, "unknown"]);
});

Deno.test("the age is known once the node reaches the commit index sent with an echo", () => {
  const fixture = new Fixture(VOTERS);
  fixture.receive(2, appendRequest({ term: 1, entries: [putEntry(1, "old")], leaderCommit: 1 }));
  const next = { term: 1, prevLogIndex: 1, prevLogTerm: 1 };
  fixture.receive(2, appendRequest({ ...next, leaderCommit: 2, currentAtMs: 1_000 }));
  fixture.wait(30);
  assertEquals(summarize(fixture.get("r1", "stale")), ["old", 1, "unknown"], "entry 2 is missing");
  const entries = [putEntry(2, "new")];
  fixture.receive(2, appendRequest({ ...next, entries, leaderCommit: 5, currentAtMs: 1_030 }));
  assertEquals(summarize(fixture.get("r2", "stale")), ["new", 2, 30]);
});

Deno.test("a leader's age is measured from the last heartbeat that a quorum acknowledged", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  assertEquals(summarize(fixture.get("r1", "stale")), [undefined, 1, "unknown"]);
  fixture.wait(10);
  fixture.wait(2);
  fixture.acknowledge(1);
  fixture.wait(1);
  assertEquals(summarize(fixture.get("r2", "stale")), [undefined, 1, 3]);
  fixture.wait(2_000);
  assertEquals(summarize(fixture.get("r3", "stale")), [undefined, 1, 2_003], "there may be a new leader");
});

Deno.test("a single node is always current", () => {
  const fixture = new Fixture([1]);
  fixture.wait(1);
  fixture.wait(500);
  const lastIndex = FEATURE_LEVELS.length === 0 ? 1 : 2; // the level takes an entry
  assertEquals(summarize(fixture.get("r1", "stale")), [undefined, lastIndex, 0]);
});

Deno.test("a stale QueryRequest reports the applied index and age", () => {
  const fixture = follower();
  receiveHeartbeat(fixture, 1);
  fixture.wait(7);
  const response = fixture.sendRequest("all", {
    type: "QueryRequest",
    mode: "stale",
    query: encodeQuery("data", {}),
  });
  assert(response?.type === "QueryResponse");
  assertEquals(
    [response.results.length, response.appliedIndex, response.isAgeKnown, response.ageMs],
    [1, 1, true, 7],
  );
});

Deno.test("a lazy QueryResponse reports the applied index at the time it is read", () => {
  const fixture = follower();
  fixture.isReaderSlow = true;
  fixture.replica.request("all", { type: "QueryRequest", mode: "stale", query: encodeQuery("data", {}) });
  receiveHeartbeat(fixture, 2);
  const [response] = [...fixture.unconsumed[0] ?? []];
  assert(response?.type === "QueryResponse");
  const [entry] = response.results.map(splitEntry);
  assertEquals([new TextDecoder().decode(entry?.value), response.appliedIndex], ["new", 2]);
});

Deno.test("a follower serves mode any once it has applied the leader's read index", () => {
  const fixture = follower();
  assertEquals(fixture.get("r1", "any"), undefined);
  const sent = fixture.sent.at(-1);
  assert(sent?.to === 2 && sent.message.type === "ReadIndexRequest");
  const { round } = sent.message;
  fixture.receive(2, {
    type: "ReadIndexResponse",
    networkDelayMs: 0,
    term: 1,
    requestTerm: 1,
    round,
    confirmed: true,
    readIndex: 2,
  });
  assertEquals(fixture.outcome("r1"), "none");
  receiveHeartbeat(fixture, 2);
  assertEquals(summarize(fixture.responses.get("r1")?.[0]), ["new", 2, 0]);
});

Deno.test("an unconfirmed follower read is redirected, or fails if there is no leader", () => {
  const fixture = follower();
  fixture.get("r1", "any");
  const sent = fixture.sent.at(-1);
  assert(sent?.message.type === "ReadIndexRequest");
  const { round } = sent.message;
  fixture.receive(2, {
    type: "ReadIndexResponse",
    networkDelayMs: 0,
    term: 1,
    requestTerm: 1,
    round,
    confirmed: false,
    readIndex: 0,
  });
  assertEquals(fixture.responses.get("r1"), [
    { type: "RedirectResponse", leader: 2, host: "host2", clientPort: 9002 },
  ]);
  const alone = new Fixture(VOTERS);
  alone.get("r2", "any");
  assertEquals(alone.outcome("r2"), "noLeader notDone");
});

// ---------------------------------------------------------------------------------------- divergence

Deno.test("a diverged follower throws DivergedError before any further output", () => {
  const fixture = follower();
  const heartbeat = { term: 1, prevLogIndex: 2, prevLogTerm: 1 };
  fixture.receive(2, appendRequest({ ...heartbeat, leaderCommit: 1, digestIndex: 1 }));
  const ack = fixture.sent.at(-1)?.message;
  assert(ack?.type === "AppendEntriesResponse" && ack.digestIndex === 1);
  fixture.effects.length = 0;
  fixture.sent.length = 0;
  fixture.replica.request("r1", { type: "GetRequest", key: encoder.encode("k"), mode: "any" });
  fixture.put("w1", 7);
  fixture.replica.receive(
    2,
    appendRequest({ ...heartbeat, leaderCommit: 2, divergesAt: 1, wrongDigest: ack.digest }),
  );
  const error = assertThrows(() => fixture.replica.flush(), DivergedError);
  golden("diverged", error.message);
  assertEquals([error.code, error.index, fixture.effects], ["diverged", 1, []]);
});

Deno.test("a leader that differs from the majority throws DivergedError and serves no more reads", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  fixture.put("w1", 1);
  fixture.replica.flush();
  fixture.acknowledge(2);
  let thrown: unknown;
  for (let beats = 0; beats < 12 && thrown === undefined; beats++) {
    fixture.wait(10);
    const sent = fixture.sent.flatMap(({ to, message }) =>
      message.type === "AppendEntriesRequest" ? [{ to, digestIndex: message.digestIndex }] : []
    );
    fixture.sent.length = 0;
    fixture.replica.request(`r${beats}`, { type: "GetRequest", key: encoder.encode("k"), mode: "leader" });
    for (const { to, digestIndex } of sent) {
      fixture.replica.receive(
        to,
        acknowledgement(1, 2, { digestIndex, digest: digestIndex === 0 ? 0 : 12345 }),
      );
    }
    fixture.effects.length = 0;
    try {
      fixture.replica.flush();
    } catch (error) {
      thrown = error;
    }
  }
  assert(thrown instanceof DivergedError);
  assertEquals(fixture.effects, []);
});

Deno.test("the leader of a disputed two-node cluster stops without recommending a destructive fix", () => {
  const fixture = new Fixture([1, 2]);
  fixture.leadSettled();
  let thrown: unknown;
  for (let beats = 0; beats < 12 && thrown === undefined; beats++) {
    fixture.wait(10);
    const sent = fixture.sent.flatMap(({ message }) =>
      message.type === "AppendEntriesRequest" ? [message.digestIndex] : []
    );
    fixture.sent.length = 0;
    for (const digestIndex of sent) {
      const digest = digestIndex === 0 ? 0 : 12345;
      fixture.replica.receive(2, acknowledgement(1, 1, { digestIndex, digest }));
    }
    try {
      fixture.replica.flush();
    } catch (error) {
      thrown = error;
    }
  }
  assert(thrown instanceof DivergedError);
  assertEquals(thrown.fault, "machine");
  golden("disputed", thrown.message);
  assert(!/empty|delete|remove|--rejoin|--new-cluster/.test(thrown.message), thrown.message);
});

/** Relays messages between the leader and `other`, which acts as node 2, until both are idle. */
function exchange(leader: Fixture, other: Fixture): void {
  let requests = leader.sent.splice(0);
  while (requests.length > 0) {
    const responses = requests.flatMap(({ to, message }) => to === 2 ? other.receive(2, message) : []);
    requests = [];
    for (const message of responses) {
      leader.receive(2, message);
      requests.push(...leader.sent.splice(0));
    }
  }
}

Deno.test("a follower that applies the same writes is never reported as diverged", () => {
  const leader = new Fixture(VOTERS);
  const other = new Fixture(VOTERS);
  leader.lead();
  for (let sequence = 1; sequence <= 20; sequence++) {
    leader.put(`w${sequence}`, sequence, `v${sequence}`);
    leader.replica.flush();
    exchange(leader, other);
    leader.wait(10);
    exchange(leader, other);
  }
  // Only some heartbeats require a response.
  for (let beats = 0; beats < 5; beats++) {
    leader.wait(10);
    exchange(leader, other);
  }
  const agreed = leader.replica.view().progress?.get(2)?.comparison.agreesUpTo ?? 0;
  assert(agreed >= 20, `their states were compared up to entry ${agreed}`);
  assertEquals([...leader.events, ...other.events].filter(({ kind }) => kind === "diverged"), []);
});
