/** A command that some member would not understand is refused until all of them do. */
import { assertEquals, assertMatch } from "@std/assert";
import { type ClientResponse, encodeMembership } from "../../packraft/mod.ts";
import { ReplicatedState, type StateMachine } from "../../src/state_machine/mod.ts";
import { Replica } from "../../src/replica/mod.ts";
import { appendRequest } from "../raft/messages.ts";
import { forgetfulStorage } from "./memory_storage.ts";
import { acknowledgement, passTime, raftOptionsOf, votesFor } from "./options.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/feature_levels.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** What its commands begin with is the level that they need. */
const LEVELLED: StateMachine = {
  name: "levelled",
  sizeBytes: 0,
  digest: 0,
  levelOf: ([level = 0]) => level,
  apply: (command) => command.slice(),
  query: () => [],
  capture: () => [],
  restore: () => {},
};

/** Node 1 of two, or of these voters, whose program knows one level. */
function levelledReplica(voters = [1, 2]) {
  const answers: ClientResponse[] = [];
  const store = new ReplicatedState(LEVELLED);
  store.levels = ["0.2.0"];
  const replica = new Replica<string>(
    {
      raft: raftOptionsOf(voters),
      storage: forgetfulStorage({ append: () => {}, sync: () => {} }),
      store,
      clusterId: "drafty",
      maxPendingRequests: 10,
      maxUncommittedBatches: 2,
      snapshotAfterBytes: 1_000_000,
      snapshotChunkBytes: 1_000,
    },
    { send: () => {}, respond: (_asker, responses) => answers.push(...responses), tell: () => {} },
    0,
  );
  let sequence = 0;
  const submit = (level: number) => {
    const session = { clientId: new Uint8Array(16), sequence: ++sequence, answeredUpTo: 0 };
    replica.request("client", { type: "SubmitRequest", ...session, command: Uint8Array.of(level) });
    replica.flush();
    replica.receive(2, acknowledgement(1, replica.view().lastLogIndex));
    replica.flush();
    const answer = answers.pop();
    return answer?.type === "ErrorResponse" ? `${answer.code}: ${answer.message}` : answer?.type;
  };
  /** Node 2 says what it knows, and has all of the log. */
  const hear = (level: number) => {
    replica.receive(2, acknowledgement(1, replica.view().lastLogIndex), { level });
    replica.flush();
  };

  return { replica, answers, submit, hear };
}

Deno.test("a command above the cluster's level is refused, with the version that all members need", () => {
  const { replica, submit, hear } = levelledReplica();
  passTime(replica, 0, 200);
  for (const vote of votesFor(1)) replica.receive(2, vote, { level: 0 });
  replica.flush();
  hear(0);
  assertEquals(submit(0), "SubmitResponse");
  golden("outdated-node-2", `${submit(1)}`);
  golden("outdated-warning", replica.status().warnings ?? []);
  hear(1);
  passTime(replica, 200, 230);
  hear(1);
  assertEquals([submit(0), submit(1)], ["SubmitResponse", "SubmitResponse"]);
  golden("undeclared-level", `${submit(2)}`);
});

Deno.test("a command whose level all members know has only to wait until the leader has raised it", () => {
  const { replica, submit, hear } = levelledReplica();
  passTime(replica, 0, 200);
  for (const vote of votesFor(1)) replica.receive(2, vote, { level: 1 });
  replica.flush();
  assertMatch(`${submit(1)}`, /^busy: /, "node 2 has not answered this leader yet");
  hear(1);
  assertMatch(`${submit(1)}`, /^busy: /, "the next heartbeat raises the level");
  passTime(replica, 200, 230);
  hear(1);
  assertEquals(submit(1), "SubmitResponse");
});

Deno.test("a member that knew the level and has gone silent is named as the one that holds it back", () => {
  const { replica, submit } = levelledReplica([1, 2, 3]);
  passTime(replica, 0, 200);
  for (const vote of votesFor(1)) replica.receive(2, vote);
  replica.flush();
  replica.receive(3, acknowledgement(1, 1), { level: 1 });
  for (let ms = 200; ms < 400; ms += 10) {
    passTime(replica, ms, ms + 10);
    replica.receive(2, acknowledgement(1, 1), { level: ms < 350 ? 0 : 1 });
  }
  golden("outdated-node-3", `${submit(1)}`);
});

Deno.test("a leader that has another name for the level of its log logs no command of that level", () => {
  const { replica, submit, hear } = levelledReplica();
  passTime(replica, 0, 200);
  for (const vote of votesFor(1)) replica.receive(2, vote);
  replica.flush();
  hear(1);
  passTime(replica, 200, 230);
  hear(1);
  assertEquals(submit(1), "SubmitResponse");
  // As a build that leads while it still repeats the entries before that of the level.
  replica.store.levels = ["0.3.0"];
  assertEquals(submit(0), "SubmitResponse");
  assertMatch(`${submit(1)}`, /^busy: /);
});

Deno.test("a command that comes just before the node wins its election does not slip into the log", () => {
  const { replica, answers } = levelledReplica();
  passTime(replica, 0, 200);
  const session = { clientId: new Uint8Array(16), sequence: 1, answeredUpTo: 0 };
  for (const vote of votesFor(1)) {
    replica.flush();
    if (vote.type === "RequestVoteResponse") {
      replica.request("client", { type: "SubmitRequest", ...session, command: Uint8Array.of(1) });
    }
    replica.receive(2, vote, { level: 0 });
  }
  replica.flush();
  assertEquals([replica.view().role, replica.view().lastLogIndex], ["leader", 1]);
  assertEquals(answers.map((answer) => answer.type === "ErrorResponse" && answer.code), ["noLeader"]);
});

/** A leader that has these levels from the leader before it, and does not know yet that they are committed. */
function heirOf(levels: readonly string[]) {
  const parts = levelledReplica();
  const { replica } = parts;
  const data = encodeMembership({ ...replica.view().configuration, levels });
  replica.receive(
    2,
    appendRequest({ term: 1, entries: [{ index: 1, term: 1, kind: "configuration", data }] }),
  );
  replica.flush();
  passTime(replica, 0, 400);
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
  Deno.test(`${leader} logs no command of a level that is not committed, and has the client ask again`, () => {
    const { replica, submit } = heirOf(levels);
    const { lastLogIndex } = replica.view();
    golden("level-uncommitted", `${submit(level)}`);
    assertEquals(replica.view().lastLogIndex, lastLogIndex);
  });
}
