/** A command is rejected until every member supports its feature level. */
import { assertEquals, assertMatch } from "@std/assert";
import { type ClientResponse, encodeMembership } from "../../packraft/mod.ts";
import { ReplicatedState, type StateMachine } from "../../src/state_machine/mod.ts";
import { Replica } from "../../src/replica/mod.ts";
import { appendRequest } from "../support/raft/messages.ts";
import { createStubStorage } from "../support/replica/stub_storage.ts";
import { acknowledgement, advanceTime, createRaftOptions, votesFor } from "../support/replica/options.ts";
import { goldenFile } from "../support/golden.ts";
import { INSTANT_DISK } from "../support/storage/blocking.ts";
import expected from "./testdata/feature_levels.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** A command's first byte is its required level. */
const LEVELLED: StateMachine = {
  name: "levelled",
  sizeBytes: 0,
  digest: 0,
  requiredLevel: ([level = 0]) => level,
  apply: (command) => command.slice(),
  query: () => [],
  snapshot: () => [],
  restore: () => {},
};

/** Node 1, running a build that supports level 1. */
function levelledReplica(voters = [1, 2]) {
  const responses: ClientResponse[] = [];
  const store = new ReplicatedState(LEVELLED);
  store.levels = ["0.2.0"];
  const replica = new Replica<string>(
    {
      raft: createRaftOptions(voters),
      storage: createStubStorage({ append: () => {}, sync: () => {} }),
      store,
      clusterId: "drafty",
      maxPendingRequests: 10,
      maxUncommittedBatches: 2,
      snapshotAfterBytes: 1_000_000,
      snapshotChunkBytes: 1_000,
    },
    {
      ...INSTANT_DISK,
      send: () => {},
      respond: (_requester, sent) => responses.push(...sent),
      emit: () => {},
    },
    0,
  );
  let sequence = 0;
  const submit = (level: number) => {
    const session = { clientId: new Uint8Array(16), sequence: ++sequence, acknowledgedUpTo: 0 };
    replica.request("client", { type: "SubmitRequest", ...session, command: Uint8Array.of(level) });
    replica.flush();
    replica.receive(2, acknowledgement(1, replica.view().lastLogIndex));
    replica.flush();
    const response = responses.pop();
    return response?.type === "ErrorResponse" ? `${response.code}: ${response.message}` : response?.type;
  };
  /** Node 2 acknowledges the whole log and reports its supported level. */
  const reportLevel = (level: number) => {
    replica.receive(2, acknowledgement(1, replica.view().lastLogIndex), { level });
    replica.flush();
  };

  return { replica, responses, submit, reportLevel };
}

Deno.test("a command above the cluster's level is rejected with the required version", () => {
  const { replica, submit, reportLevel } = levelledReplica();
  advanceTime(replica, 0, 200);
  for (const vote of votesFor(1)) replica.receive(2, vote, { level: 0 });
  replica.flush();
  reportLevel(0);
  assertEquals(submit(0), "SubmitResponse");
  golden("outdated-node-2", `${submit(1)}`);
  golden("outdated-warning", replica.status().warnings ?? []);
  reportLevel(1);
  advanceTime(replica, 200, 230);
  reportLevel(1);
  assertEquals([submit(0), submit(1)], ["SubmitResponse", "SubmitResponse"]);
  golden("undeclared-level", `${submit(2)}`);
});

Deno.test("a command that all members support is rejected as busy until the level is raised", () => {
  const { replica, submit, reportLevel } = levelledReplica();
  advanceTime(replica, 0, 200);
  for (const vote of votesFor(1)) replica.receive(2, vote, { level: 1 });
  replica.flush();
  assertMatch(`${submit(1)}`, /^busy: /, "node 2 has not responded to this leader yet");
  reportLevel(1);
  assertMatch(`${submit(1)}`, /^busy: /, "the next heartbeat raises the level");
  advanceTime(replica, 200, 230);
  reportLevel(1);
  assertEquals(submit(1), "SubmitResponse");
});

Deno.test("an upgraded but unreachable member is reported as blocking the level", () => {
  const { replica, submit } = levelledReplica([1, 2, 3]);
  advanceTime(replica, 0, 200);
  for (const vote of votesFor(1)) replica.receive(2, vote);
  replica.flush();
  replica.receive(3, acknowledgement(1, 1), { level: 1 });
  for (let ms = 200; ms < 400; ms += 10) {
    advanceTime(replica, ms, ms + 10);
    replica.receive(2, acknowledgement(1, 1), { level: ms < 350 ? 0 : 1 });
  }
  golden("outdated-node-3", `${submit(1)}`);
});

Deno.test("a leader rejects commands of a level whose name differs from the one in its log", () => {
  const { replica, submit, reportLevel } = levelledReplica();
  advanceTime(replica, 0, 200);
  for (const vote of votesFor(1)) replica.receive(2, vote);
  replica.flush();
  reportLevel(1);
  advanceTime(replica, 200, 230);
  reportLevel(1);
  assertEquals(submit(1), "SubmitResponse");
  // Simulates a different build that became leader before replaying the level's entry.
  replica.store.levels = ["0.3.0"];
  assertEquals(submit(0), "SubmitResponse");
  assertMatch(`${submit(1)}`, /^busy: /);
});

Deno.test("a command that arrives just before an election win does not bypass the level check", () => {
  const { replica, responses } = levelledReplica();
  advanceTime(replica, 0, 200);
  const session = { clientId: new Uint8Array(16), sequence: 1, acknowledgedUpTo: 0 };
  for (const vote of votesFor(1)) {
    replica.flush();
    if (vote.type === "RequestVoteResponse") {
      replica.request("client", { type: "SubmitRequest", ...session, command: Uint8Array.of(1) });
    }
    replica.receive(2, vote, { level: 0 });
  }
  replica.flush();
  assertEquals([replica.view().role, replica.view().lastLogIndex], ["leader", 1]);
  assertEquals(responses.map((response) => response.type === "ErrorResponse" && response.code), ["noLeader"]);
});

/** A new leader that inherited `levels` in an entry not yet known to be committed. */
function leaderInheriting(levels: readonly string[]) {
  const parts = levelledReplica();
  const { replica } = parts;
  const data = encodeMembership({ ...replica.view().configuration, levels });
  replica.receive(
    2,
    appendRequest({ term: 1, entries: [{ index: 1, term: 1, kind: "configuration", data }] }),
  );
  replica.flush();
  advanceTime(replica, 0, 400);
  for (const vote of votesFor(2)) replica.receive(2, vote);
  replica.flush();
  assertEquals(replica.view().role, "leader");
  return parts;
}

for (
  const [leader, levels, level] of [
    ["a new leader", ["0.2.0"], 1],
    ["a leader that is too old for its log", ["0.2.0", "0.3.0"], 2],
  ] as const
) {
  Deno.test(`${leader} rejects a command of an uncommitted level as retryable`, () => {
    const { replica, submit } = leaderInheriting(levels);
    const { lastLogIndex } = replica.view();
    golden("level-uncommitted", `${submit(level)}`);
    assertEquals(replica.view().lastLogIndex, lastLogIndex);
  });
}
