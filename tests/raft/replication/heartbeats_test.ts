/** Which heartbeats want an answer (src/raft/replication/heartbeats.ts). */
import { assertEquals } from "@std/assert";
import { TestCluster } from "../cluster.ts";
import { acknowledge, ELECTION_MAX_MS, HEARTBEAT_MS, settledLeaderOf, TestServer } from "../harness.ts";
import { appendRequest, logOf, sentOf } from "../messages.ts";

const VOTERS = [1, 2, 3];

/** To each follower, whether the next heartbeat wants an answer. */
function asked(leader: TestServer): boolean[] {
  leader.wait(HEARTBEAT_MS);
  return sentOf(leader.settle(), "AppendEntriesRequest").map(({ message }) => message.readRound > 0);
}

Deno.test("a follower answers a heartbeat that names a round, and no other", () => {
  const server = new TestServer(1, VOTERS, { entries: logOf(1) });
  const heartbeat = appendRequest({ term: 1, prevLogIndex: 1, prevLogTerm: 1 });
  const answers = [0, 3, 0].map((readRound) =>
    sentOf(server.receiveDurably(2, { ...heartbeat, readRound }), "AppendEntriesResponse").length
  );
  assertEquals(answers, [0, 1, 0]);
});

Deno.test("a follower says that a heartbeat does not fit, asked or not", () => {
  const server = new TestServer(1, VOTERS, { entries: logOf(1) });
  const ready = server.receiveDurably(
    2,
    appendRequest({ term: 1, prevLogIndex: 5, prevLogTerm: 1, readRound: 0 }),
  );
  assertEquals(sentOf(ready, "AppendEntriesResponse").map(({ message }) => message.success), [false]);
});

Deno.test("a leader asks who has everything twice in an election timeout, and who is silent each time", () => {
  const leader = settledLeaderOf(VOTERS, 2);
  const rounds: boolean[][] = [];
  for (let passedMs = 0; passedMs < ELECTION_MAX_MS; passedMs += HEARTBEAT_MS) {
    rounds.push(asked(leader));
    if (rounds.at(-1)?.[0]) acknowledge(leader, 2);
  }
  const toNode2 = rounds.map(([first]) => first);
  const toNode3 = rounds.map(([, second]) => second);
  assertEquals(toNode2.filter((isAsked) => isAsked).length, 4, `${toNode2}`);
  assertEquals(toNode3.slice(3), toNode3.slice(3).map(() => true), `${toNode3}`);
});

Deno.test("a leader with a read to serve asks all", () => {
  const leader = settledLeaderOf(VOTERS, 2);
  for (const from of [2, 3]) acknowledge(leader, from);
  assertEquals(asked(leader), [false, false]);
  leader.read(7);
  const sent = sentOf(leader.settle(), "AppendEntriesRequest");
  assertEquals(sent.map(({ message }) => message.readRound > 0), [true, true]);
});

Deno.test("an idle cluster keeps its leader for as long as it likes", () => {
  const cluster = new TestCluster(3);
  cluster.elect(1);
  const { currentTerm } = cluster.server(1).view;
  cluster.wait(50 * ELECTION_MAX_MS);
  assertEquals(cluster.server(1).view.role, "leader");
  assertEquals(cluster.server(1).view.currentTerm, currentTerm);
});
