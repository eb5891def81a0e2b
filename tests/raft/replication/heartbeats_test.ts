/** Which heartbeats require a response. */
import { assertEquals } from "@std/assert";
import { RaftCluster } from "../cluster.ts";
import {
  acknowledge,
  createSettledLeader,
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  TestServer,
} from "../../support/raft/harness.ts";
import { appendRequest, findSent, logOf } from "../../support/raft/messages.ts";

const VOTERS = [1, 2, 3];

/** Whether the next heartbeat requires a response, per follower. */
function pollsOnNextHeartbeat(leader: TestServer): boolean[] {
  leader.wait(HEARTBEAT_MS);
  return findSent(leader.settle(), "AppendEntriesRequest").map(({ message }) => message.readRound > 0);
}

Deno.test("a follower acknowledges only heartbeats with a nonzero round", () => {
  const server = new TestServer(1, VOTERS, { entries: logOf(1) });
  const heartbeat = appendRequest({ term: 1, prevLogIndex: 1, prevLogTerm: 1 });
  const responses = [0, 3, 0].map((readRound) =>
    findSent(server.receiveDurably(2, { ...heartbeat, readRound }), "AppendEntriesResponse").length
  );
  assertEquals(responses, [0, 1, 0]);
});

Deno.test("a follower rejects a mismatching heartbeat even if no response was requested", () => {
  const server = new TestServer(1, VOTERS, { entries: logOf(1) });
  const ready = server.receiveDurably(
    2,
    appendRequest({ term: 1, prevLogIndex: 5, prevLogTerm: 1, readRound: 0 }),
  );
  assertEquals(findSent(ready, "AppendEntriesResponse").map(({ message }) => message.success), [false]);
});

Deno.test("a leader polls a caught-up follower twice per election timeout, and an unresponsive one always", () => {
  const leader = createSettledLeader(VOTERS, 2);
  const rounds: boolean[][] = [];
  for (let passedMs = 0; passedMs < ELECTION_MAX_MS; passedMs += HEARTBEAT_MS) {
    rounds.push(pollsOnNextHeartbeat(leader));
    if (rounds.at(-1)?.[0]) acknowledge(leader, 2);
  }
  const toNode2 = rounds.map(([first]) => first);
  const toNode3 = rounds.map(([, second]) => second);
  assertEquals(toNode2.filter((isPolled) => isPolled).length, 4, `${toNode2}`);
  assertEquals(toNode3.slice(3), toNode3.slice(3).map(() => true), `${toNode3}`);
});

Deno.test("a pending read makes the leader poll all followers", () => {
  const leader = createSettledLeader(VOTERS, 2);
  for (const from of [2, 3]) acknowledge(leader, from);
  assertEquals(pollsOnNextHeartbeat(leader), [false, false]);
  leader.read(7);
  const sent = findSent(leader.settle(), "AppendEntriesRequest");
  assertEquals(sent.map(({ message }) => message.readRound > 0), [true, true]);
});

Deno.test("an idle cluster keeps its leader", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  const { currentTerm } = cluster.server(1).view;
  cluster.wait(50 * ELECTION_MAX_MS);
  assertEquals(cluster.server(1).view.role, "leader");
  assertEquals(cluster.server(1).view.currentTerm, currentTerm);
});
