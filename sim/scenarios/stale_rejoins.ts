/**
 * Scenarios for rejoin requests that are stale because the node has its original directory back.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import type { ScenarioContext } from "../dsl/context.ts";
import { hasEntries } from "./filters.ts";

/**
 * Node 1 appends a rejoin entry for node 3 and crashes before replicating it. Node 3 gets its directory back.
 * Returns the index of that entry, which follows the uncommitted `writes`.
 */
function appendUncommittedRejoin(c: ScenarioContext, writes: readonly string[] = []): number {
  c.elect(1);
  c.put("x", "1");
  c.settle();
  c.crash(3);
  c.advance(700);
  const entries = c.drop(hasEntries);
  if (writes.length > 0) c.appendPuts("y", writes, { at: 1 });
  c.directories.swap(3);
  c.restart(3);
  c.until(
    "node 1 has appended the rejoin entry for node 3",
    () => c.directories.incarnationOf(3, { at: 1 }) > 0,
  );
  c.advance(10);
  const index = c.directories.incarnationOf(3, { at: 1 });
  c.crash(1);
  entries.stop();
  c.directories.swap(3);
  c.restart(3);
  return index;
}

const FAULTS: readonly ((c: ScenarioContext) => void)[] = [
  (c) => {
    c.directories.swap(3);
    c.restart(3);
  },
  (c) => {
    c.directories.swap(3);
    c.advance(700); // so that the leader considers the previous incarnation dead
    c.restart(3);
  },
  (c) => c.restart(c.random.pick(c.nodes)),
  (c) => c.crash(c.random.pick(c.nodes)),
  (c) => c.isolate(c.leader || 1),
  (c) => c.heal(),
];

export const STALE_REJOIN_SCENARIOS = [
  scenario("delayed-rejoin-request", {
    nodes: 3,
    description:
      "a delayed rejoin request does not fence off an intact node, which another node may need to rejoin",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    // Node 3 starts once without its volume. Hold the requests that it sends after the first response.
    const holdRequests = (isWanted: () => boolean) =>
      c.hold((message, from, to) =>
        message.type === "RejoinRequest" && message.responseTerm > 0 && from === 3 && to === 1 && isWanted()
      );
    // A leader needs two requests: the first only starts its quorum check.
    let isFirst = true;
    const first = holdRequests(() => isFirst);
    const requests = holdRequests(() => !isFirst);
    c.directories.swap(3);
    c.restart(3);
    c.until("the first request is held", () => first.count > 0);
    isFirst = false;
    c.until("node 3 has sent another request", () => requests.count > 0);
    c.directories.swap(3);
    c.restart(3);
    c.put("x", "2");
    c.settle();
    c.advance(200);
    c.pause(3, 1_500);
    c.advance(700);
    first.release();
    c.advance(300);
    c.wipe(2);
    requests.release();
    c.advance(5);
    c.expectEqual("the incarnation of node 3", c.directories.incarnationOf(3, { at: 1 }), 0);
    c.restart(2);
    c.until("node 2 has rejoined", () => c.hasCaughtUp(2));
    c.expectEqual("x", c.get("x"), "2");
  }),

  scenario("volume-missing-once", {
    nodes: 3,
    description:
      "a start without the volume does not cost a node its vote while the leader has no quorum without it",
    source: "a volume that was not mounted for one start",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.crash(3);
    c.advance(700);
    c.directories.swap(3);
    c.restart(3);
    c.crash(2);
    c.advance(1_500);
    c.directories.swap(3);
    c.restart(3);
    c.elect();
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("uncommitted-rejoin", {
    nodes: 3,
    description:
      "a node with an uncommitted rejoin entry for a peer still follows the peer's old incarnation",
    source: "a volume that was not mounted for one start",
  }, (c) => {
    appendUncommittedRejoin(c);
    c.elect(3);
    c.restart(1);
    c.until("node 1 has caught up", () => c.hasCaughtUp(1), 5_000);
    c.expectEqual("the leader and its incarnation on node 1", [
      c.leader,
      c.directories.incarnationOf(3, { at: 1 }),
    ], [
      3,
      0,
    ]);
  }),

  scenario("uncommitted-rejoin-vote", {
    nodes: 3,
    description:
      "a node with an uncommitted rejoin entry for a peer votes for the old incarnation if its log is newer",
    source: "a volume that was not mounted for one start",
  }, (c) => {
    appendUncommittedRejoin(c);
    c.elect(2);
    c.put("x", "2");
    c.settle();
    c.crash(2);
    c.restart(1);
    c.expectEqual("the leader", c.elect(), 3);
    c.expectEqual("x", c.get("x"), "2");
  }),

  scenario("stale-incarnation-longest-log", {
    nodes: 3,
    description:
      "restored nodes do not wait for a stale incarnation to become leader, even if it has the longest log",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.directories.backUp(1);
    // Entries meant for node 3's new incarnation reach the old one.
    const entries = c.hold((message, _from, to) => hasEntries(message) && to === 3);
    c.directories.swap(3);
    c.restart(3);
    c.until("node 3 has rejoined", () => (c.view(3)?.incarnation ?? 0) > 0);
    const others = c.drop((message, _from, to) => hasEntries(message) && to === 2);
    c.startPut("y", "1", { at: 1 });
    c.advance(120);
    c.directories.swap(3);
    c.restart(3);
    const notices = c.drop((message) => message.type === "IncarnationNotice");
    entries.release();
    c.advance(20);
    const ends = [2, 3].map((node) => c.view(node)?.lastLogIndex ?? 0);
    c.expect(
      "the old incarnation has a longer log than node 2",
      c.view(3)?.incarnation === 0 && ends[1] === (ends[0] ?? 0) + 1,
      ends,
    );
    c.directories.backUp(2);
    for (const node of [1, 2]) c.directories.restore(node, "copies");
    others.stop();
    notices.stop();
    c.restart(1, 2);
    c.elect();
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("vote-for-other-incarnation", {
    nodes: 3,
    description: "a superseded directory does not win an election with delayed votes for its successor",
    source: "a counterexample of the rejoin specification",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.directories.swap(3);
    c.restart(3);
    c.until("node 3 has rejoined", () => c.hasCaughtUp(3));
    c.put("x", "2");
    c.settle();
    const others = c.silenceAllBut(3);
    const preVotes = c.hold((message, from) =>
      message.type === "PreVoteResponse" && message.voteGranted && from === 2
    );
    const votes = c.hold((message) => message.type === "RequestVoteResponse" && message.voteGranted);
    c.until("a pre-vote and a vote for node 3 are held", () => preVotes.count > 0 && votes.count > 0);
    const requests = c.drop((_message, from) => from === 3);
    c.directories.swap(3);
    c.restart(3);
    c.until("the old directory requests pre-votes", () => c.role(3) === "preCandidate");
    preVotes.release();
    c.until("the old directory campaigns", () => c.role(3) === "candidate");
    votes.release();
    c.advance(100);
    c.expect("the old directory does not lead", c.role(3) !== "leader");
    others.stop();
    requests.stop();
    c.until("node 3 has rejoined again", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x"), "2");
  }),

  scenario("incarnation-number-reused", {
    nodes: 3,
    description: "a rejoined node does not elect an old log that has another rejoin entry at the same index",
    source: "a counterexample of the rejoin specification",
  }, (c) => {
    const index = appendUncommittedRejoin(c, ["1", "2", "3", "4", "5"]);
    c.elect(2);
    c.directories.swap(1);
    c.restart(1);
    c.until("node 1 has rejoined", () => c.hasCaughtUp(1));
    while ((c.view(2)?.lastLogIndex ?? index) < index - 1) c.put("x", "2");
    c.settle();
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 3);
    c.wipe(3);
    c.restart(3);
    c.until("node 3 has rejoined", () => c.role(3) === "follower");
    c.advance(100);
    c.isolate(2);
    c.restart(3); // loses the membership that it learned while rejoining
    c.directories.swap(1);
    c.restart(1);
    c.expectEqual(
      "the incarnation of node 3, on itself and in node 1's old log",
      [c.view(3)?.incarnation, c.directories.incarnationOf(3, { at: 1 })],
      [index, index],
    );
    entries.stop();
    c.advance(3_000);
    c.expectEqual("the leader while both connected nodes lack a write", c.leader, 0);
    c.heal();
    c.until("all nodes have caught up", () => c.nodes.every((node) => c.hasCaughtUp(node)));
    c.expectEqual("x", c.get("x"), "2");
  }),

  scenario("flapping-volume", {
    nodes: 3,
    description: "a node alternates between two directories amid restarts and lost appends",
    source: "drafty",
  }, (c) => {
    c.elect();
    c.settle(); // a node without the cluster uid would have to rejoin too
    for (let round = 1; round <= 8; round++) {
      const loses = c.random.pick(c.nodes);
      const entries = c.drop((message, _from, to) => hasEntries(message) && to === loses);
      for (let step = 0; step < 8; step++) {
        c.random.pick(FAULTS)(c);
        if (c.leader !== 0) c.startPut("y", `${round}.${step}`, { at: c.leader });
        c.advance(c.random.pick([5, 60, 700, 1_000]));
      }
      entries.stop();
      c.heal();
      c.restart(...c.nodes.filter((node) => !c.isUp(node)));
      c.put("x", `${round}`);
      c.settle();
    }
  }),
];
