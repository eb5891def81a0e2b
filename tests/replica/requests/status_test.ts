/** The status response on which `explain` is based. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { type ClientResponseOf, encodePacket, type VoteRejection } from "../../../packraft/mod.ts";
import { createRoleReason } from "../../../src/raft/role_reasons.ts";
import { REJOIN_REASONS } from "../../../src/raft/rejoin/rejoin.ts";
import { buildStatus } from "../../../src/replica/requests/status.ts";
import { NO_HOST } from "../../../src/replica/requests/responses.ts";
import { Fixture } from "../../support/replica/fixture.ts";
import {
  acknowledgement,
  appendRequest,
  createConfiguration,
  createRaftOptions,
} from "../../support/replica/options.ts";

const VOTERS = [1, 2, 3];
const CONTEXT = {
  store: new Fixture(VOTERS).replica.store,
  clusterId: "drafty",
  host: NO_HOST,
  timings: { configuredTimeoutMs: 270, diskLatencyMs: 0, diskWaitMs: 0 },
  roleSinceMs: 0,
  writeBlock: "none" as const,
  warnings: [],
  oldestWrite: { index: 0, sinceMs: 0 },
  waitingWrites: 0,
  isNewCluster: false,
  hasResumed: false,
};

function fetchStatus(fixture: Fixture): ClientResponseOf<"StatusResponse"> {
  const luid = `explain at ${fixture.nowMs} ${fixture.responses.size}`;
  const response = fixture.sendRequest(luid, { type: "StatusRequest", includeActivity: false });
  assert(response?.type === "StatusResponse");
  return response;
}

Deno.test("a freshly started node reports its initial state and no leader", () => {
  assertEquals(fetchStatus(new Fixture(VOTERS)), {
    type: "StatusResponse",
    node: 1,
    role: "follower",
    roleReasonCode: "started",
    roleReason: createRoleReason("started").text,
    roleMs: 0,
    term: 0,
    leader: 0,
    sinceLeaderContactMs: 0,
    lastLogIndex: 0,
    durableIndex: 0,
    commitIndex: 0,
    lastApplied: 0,
    writeBlock: "none",
    configuration: createConfiguration(VOTERS),
    isConfigurationCommitted: true,
    oldestWriteIndex: 0,
    oldestWriteMs: 0,
    waitingWrites: 0,
    readsUnconfirmed: 0,
    readsUnapplied: 0,
    followers: [],
    transferTo: 0,
    votes: [],
    electionTimeoutMs: createRaftOptions(VOTERS).electionTimeoutMs.max,
    configuredTimeoutMs: createRaftOptions(VOTERS).electionTimeoutMs.max,
    diskLatencyMs: 0,
    diskWaitMs: 0,
    pauseMs: 0,
    isOutOfSync: false,
    clockMs: 1_000,
    clusterId: "drafty",
    clusterUid: createConfiguration(VOTERS).clusterUid,
    version: NO_HOST.version,
    uptimeMs: 0,
    freeBytes: 0,
    keyCount: 0,
    dataBytes: 0,
    snapshotIndex: 0,
    firstLogIndex: 1,
    isAgeKnown: false,
    ageMs: 0,
    traffic: [],
    rates: [],
    events: [],
    numbers: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12].map((id) => ({ id, value: 0 })),
  });
});

Deno.test("no rejoin reason is long enough to be truncated", () => {
  for (const roleReason of Object.values(REJOIN_REASONS)) {
    const status = buildStatus(new Fixture(VOTERS).replica.view(), { ...CONTEXT, roleReason });
    assertEquals(status.roleReason, roleReason.text);
    assertEquals(status.roleReasonCode, roleReason.code);
  }
});

Deno.test("a long role reason is truncated to fit the message", () => {
  const message = buildStatus(new Fixture(VOTERS).replica.view(), {
    ...CONTEXT,
    roleReason: { code: "started", text: "🦕".repeat(500) },
  });
  assertMatch(message.roleReason, /^🦕+…$/u);
  encodePacket({ family: "response", envelope: { transactionId: "t" }, message });
});

Deno.test("a follower reports its leader and the time since last contact", () => {
  const fixture = new Fixture(VOTERS);
  fixture.receive(3, appendRequest({ term: 4 }));
  fixture.wait(20);
  const { role, leader, term, sinceLeaderContactMs, roleMs } = fetchStatus(fixture);
  assertEquals([role, leader, term, sinceLeaderContactMs, roleMs], ["follower", 3, 4, 20, 20]);
});

Deno.test("a candidate reports each voter's response and rejection reason", () => {
  const fixture = new Fixture([1, 2, 3, 4]);
  fixture.wait(200);
  const respond = (from: number, rejection: VoteRejection) =>
    fixture.receive(from, {
      type: "PreVoteResponse",
      term: 0,
      requestTerm: 1,
      voteGranted: rejection === "none",
      rejection,
      configurationIndex: 0,
    });
  respond(2, "none");
  respond(3, "logBehind");
  const { role, roleReasonCode, leader, votes } = fetchStatus(fixture);
  assertEquals([role, roleReasonCode, leader], ["preCandidate", "electionTimeout", 0]);
  assertEquals(votes, [
    { id: 2, result: "granted", rejection: "none" },
    { id: 3, result: "rejected", rejection: "logBehind" },
    { id: 4, result: "none", rejection: "none" },
  ]);
});

Deno.test("a leader reports its election, and each follower's progress and last contact", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  fixture.wait(10);
  fixture.receive(2, acknowledgement(1, 1));
  fixture.wait(20);
  const { role, roleReasonCode, roleMs, leader, followers } = fetchStatus(fixture);
  assertEquals([role, roleReasonCode, roleMs, leader], ["leader", "elected", 30, 1]);
  assertEquals(followers, [
    {
      id: 2,
      role: "voter",
      mode: "replicate",
      matchIndex: 1,
      sinceContactMs: 20,
      roundTripMs: 0,
      ackMs: 0,
      stateDiffers: false,
      hadMismatch: false,
      matchedClockMs: 0,
      isWallClockKnown: false,
      wallAheadMs: 0,
      wallBehindMs: 0,
    },
    {
      id: 3,
      role: "voter",
      mode: "probe",
      matchIndex: 0,
      sinceContactMs: 30,
      roundTripMs: 0,
      ackMs: 0,
      stateDiffers: false,
      hadMismatch: false,
      matchedClockMs: 0,
      isWallClockKnown: false,
      wallAheadMs: 0,
      wallBehindMs: 0,
    },
  ]);
});

Deno.test("a leader reports the oldest pending write and the number pending", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  for (const [sequence, waitMs] of [[1, 15], [2, 5]] as const) {
    fixture.put(`w${sequence}`, sequence);
    fixture.replica.flush();
    fixture.wait(waitMs);
  }
  const waiting = fetchStatus(fixture);
  assertEquals([waiting.oldestWriteIndex, waiting.oldestWriteMs, waiting.waitingWrites], [2, 20, 2]);
  assertEquals([waiting.lastLogIndex, waiting.durableIndex, waiting.commitIndex], [3, 3, 1]);
  fixture.acknowledge(2);
  const after = fetchStatus(fixture);
  assertEquals([after.oldestWriteIndex, after.oldestWriteMs, after.waitingWrites], [3, 5, 1]);
  fixture.acknowledge(3);
  assertEquals([fetchStatus(fixture).oldestWriteIndex, fetchStatus(fixture).waitingWrites], [0, 0]);
});

Deno.test("leaders and followers count unconfirmed and unapplied reads", () => {
  const leader = new Fixture(VOTERS);
  leader.leadSettled();
  leader.get("r1");
  leader.get("r2");
  assertEquals([fetchStatus(leader).readsUnconfirmed, fetchStatus(leader).readsUnapplied], [2, 0]);
  leader.acknowledge(1);
  leader.acknowledge(1);
  assertEquals(fetchStatus(leader).readsUnconfirmed, 0);

  const follower = new Fixture(VOTERS);
  follower.receive(2, appendRequest({ term: 1 }));
  follower.get("r1", "any");
  const sent = follower.sent.at(-1);
  assert(sent?.message.type === "ReadIndexRequest");
  const { round } = sent.message;
  assertEquals([fetchStatus(follower).readsUnconfirmed, fetchStatus(follower).readsUnapplied], [1, 0]);
  const confirmed = {
    type: "ReadIndexResponse",
    networkDelayMs: 0,
    term: 1,
    requestTerm: 1,
    confirmed: true,
    readIndex: 5,
  } as const;
  follower.receive(2, { ...confirmed, round });
  assertEquals([fetchStatus(follower).readsUnconfirmed, fetchStatus(follower).readsUnapplied], [0, 1]);
});

Deno.test("reports an uncommitted configuration and a transfer in progress", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  const address = { host: "host4", peerPort: 8004, clientPort: 9004 };
  fixture.sendRequest("add", { type: "ChangeMembersRequest", change: "register", id: 4, ...address });
  const changing = fetchStatus(fixture);
  assertEquals([changing.isConfigurationCommitted, changing.configuration.index], [false, 2]);
  assertEquals(changing.followers.map(({ id, role }) => `${id} ${role}`), [
    "2 voter",
    "3 voter",
    "4 learner",
  ]);
  fixture.acknowledge(2);
  assertEquals(fetchStatus(fixture).isConfigurationCommitted, true);
  fixture.sendRequest("go", { type: "TransferRequest", to: 3 });
  assertEquals(fetchStatus(fixture).transferTo, 3);
});

Deno.test("the status is available while a node is overloaded or stopping", () => {
  const fixture = new Fixture(VOTERS, 0);
  fixture.lead();
  assertEquals(fetchStatus(fixture).role, "leader");
  fixture.replica.stop();
  assertEquals(fetchStatus(fixture).role, "leader");
});

Deno.test("an earlier stall does not skew role and write durations", () => {
  const fixture = new Fixture(VOTERS);
  fixture.replica.flush();
  fixture.stall(6_000);
  fixture.leadSettled();
  fixture.put("w", 1);
  fixture.replica.flush();
  fixture.wait(20);
  const { roleMs, oldestWriteMs } = fetchStatus(fixture);
  assertEquals([roleMs, oldestWriteMs], [20, 20]);
});

Deno.test("a leader warns of a difference that has ended", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  const hashes = { digestIndex: 1, digest: fixture.replica.store.digest, chainAfter: 0, chainHash: 7 };
  fixture.wait(50); // starts another heartbeat round
  for (const readRound of [1, 2]) fixture.receive(2, acknowledgement(1, 1, { ...hashes, readRound }));
  const { followers: [follower], warnings } = fetchStatus(fixture);
  assertEquals([follower?.stateDiffers, follower?.hadMismatch], [false, true]);
  assertMatch(warnings?.join() ?? "", /differed from that of node 2/);
});

Deno.test("a leader reports a follower's matching state, and a mismatch before it knows who is wrong", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  const { digest } = fixture.replica.store;
  const reportHash = (digest: number) => {
    fixture.receive(2, acknowledgement(1, 1, { digestIndex: 1, digest, clockMs: 77 }));
    const { stateDiffers, matchedClockMs } = fetchStatus(fixture).followers[0]!;
    return { stateDiffers, matchedClockMs };
  };
  assertEquals(reportHash(digest), { stateDiffers: false, matchedClockMs: 77 });
  assertEquals(reportHash(digest + 1), { stateDiffers: true, matchedClockMs: 0 });
});
