/**
 * Scenarios for data directories that are stale, restored from a backup, or belong to another node or
 * cluster.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { hasEntries } from "./filters.ts";

export const DIRECTORY_SCENARIOS = [
  scenario("stale-directory-remounted", {
    nodes: 3,
    description:
      "a previous incarnation's directory cannot help elect a leader, so no acknowledged write is lost",
    source: "a volume that was not mounted for one start",
  }, (c) => {
    c.elect(1);
    c.put("x", "0");
    c.settle();
    c.directories.swap(3);
    c.restart(3);
    c.until("node 3 has rejoined with an empty directory", () => c.hasCaughtUp(3));
    c.crash(2);
    c.put("x", "1", { at: 1 });
    c.directories.swap(3);
    c.crash(1);
    c.restart(2, 3);
    c.advance(3_000);
    c.expectEqual("the leader while both running nodes lack a write", c.leader, 0);
    c.expectEqual("the role of node 3", c.role(3), "rejoining");
    c.restart(1);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("two-directories", {
    nodes: 3,
    description:
      "a node that alternates between two directories rejoins each time without disrupting the cluster",
    source: "two volumes, either of which may be mounted",
  }, (c) => {
    c.elect(1);
    let incarnation = 0;
    for (let round = 0; round < 6; round++) {
      c.put("x", `${round}`);
      c.directories.swap(3);
      c.restart(3);
      c.until("node 3 has rejoined", () => (c.view(3)?.incarnation ?? 0) > incarnation && c.hasCaughtUp(3));
      incarnation = c.view(3)?.incarnation ?? 0;
      c.expectEqual("the leader", c.leader, 1);
    }
    c.crash(2);
    c.put("x", "with node 3");
  }),

  scenario("backup-restored", {
    nodes: 3,
    description: "a node restored from a file backup does not vote until it has resynced",
    source: "cp -a, tar --overwrite and rsync of a data directory",
  }, (c) => {
    for (const as of ["files", "copies"] as const) {
      c.elect(1);
      c.settle();
      c.directories.backUp(3);
      c.advance(2_000);
      c.crash(2);
      c.put("x", as, { at: 1 });
      if (as === "files") c.advance(5_000); // a crash sooner may leave no trace of the write
      c.directories.restore(3, as);
      c.crash(1);
      c.restart(2, 3);
      c.advance(3_000);
      c.expectEqual("the leader while both running nodes lack a write", c.leader, 0);
      c.restart(1);
      c.until("node 3 has caught up", () => c.hasCaughtUp(3));
      c.expectEqual("x", c.get("x"), as);
    }
  }),

  scenario("log-end-zeroed", {
    nodes: 3,
    description: "a node whose log lost its durable end does not take that for a torn write",
    source: "a disk that returns zeros for its last sectors",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.crash(2);
    c.put("x", "1", { at: 1 });
    c.advance(5_000);
    c.directories.zeroLogEnd(3);
    c.crash(1);
    c.restart(2, 3);
    c.advance(3_000);
    c.expectEqual("the leader while both running nodes lack a write", c.leader, 0);
    c.restart(1);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("disk-image-restored", {
    nodes: 3,
    description: "the leader detects a follower's disk rollback that leaves no local trace",
    source: "a VM reverted to a snapshot",
  }, (c) => {
    c.elect(1);
    c.put("x", "0");
    c.settle();
    c.directories.backUp(3);
    for (let i = 1; i <= 5; i++) c.put("x", `${i}`);
    c.settle();
    c.directories.restore(3, "image");
    c.restart(3);
    c.until("node 3 has rejoined", () => (c.view(3)?.incarnation ?? 0) > 0 && c.hasCaughtUp(3));
    c.expectEqual("the leader", c.leader, 1);
    c.crash(1);
    c.expectEqual("x", c.get("x"), "5");
  }),

  scenario("image-with-lost-tail", {
    nodes: 3,
    description: "a rollback is detected even if since-truncated entries make the restored log long enough",
    source: "a VM reverted to a snapshot",
  }, (c) => {
    c.elect(3);
    c.settle();
    c.isolate(3);
    c.appendPuts("lost", Array.from({ length: 12 }, (_, i) => `${i}`), { at: 3 });
    c.elect(1);
    c.advance(1_500);
    c.directories.backUp(3);
    const tailEnd = c.view(3)?.lastLogIndex ?? 0;
    c.heal();
    c.put("x", "1", { at: 1 });
    c.settle();
    c.expect("the image's log is long enough", tailEnd >= (c.view(1)?.lastLogIndex ?? 0), tailEnd);
    c.directories.restore(3, "image");
    c.restart(3);
    c.until("node 3 has rejoined", () => (c.view(3)?.incarnation ?? 0) > 0 && c.hasCaughtUp(3));
    c.crash(1);
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("restart-after-rollback", {
    nodes: 3,
    description: "a node remembers a detected rollback across a restart, even if the leader is down",
    source: "a VM reverted to a snapshot",
  }, (c) => {
    c.elect(1);
    c.put("x", "0");
    c.settle();
    c.directories.backUp(3);
    c.crash(2);
    c.put("x", "1", { at: 1 });
    c.directories.restore(3, "image");
    c.restart(3);
    c.until("node 3 learns of the rollback", () => c.role(3) === "rejoining");
    c.advance(100);
    c.crash(1);
    c.restart(2, 3);
    c.advance(3_000);
    c.expectEqual("the leader while one node lacks a write and the other has lost it", c.leader, 0);
    c.restart(1);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("moved-cluster", {
    nodes: 3,
    description: "a cluster whose directories were all copied resumes once every node has reported its log",
    source: "a migration to new hosts; a restored backup",
  }, (c) => {
    for (const isClean of [true, false]) {
      c.elect();
      c.put("x", `${isClean}`);
      c.directories.moveAll({ isClean });
      c.restart(2, 3);
      c.advance(3_000);
      c.expectEqual("the leader while node 1, which may have the newest log, is down", c.leader, 0);
      c.restart(1);
      c.expectEqual("x", c.get("x"), `${isClean}`);
      c.until("all nodes have caught up", () => c.nodes.every((node) => c.hasCaughtUp(node)));
    }
    c.crash(c.leader);
    c.put("x", "2");
  }),

  scenario("restored-from-backups", {
    nodes: 3,
    description: "when backups were taken at different times, the newest log wins",
    source: "backups of a live cluster, taken one node at a time",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.directories.backUp(3);
    c.crash(2);
    c.put("x", "1", { at: 1 }); // on nodes 1 and 3; node 1 has not persisted the commit index yet
    c.crash(1);
    c.directories.restore(3, "copies");
    c.directories.moveAll({ isClean: true });
    c.restart(...c.nodes);
    c.expectEqual("x", c.get("x"), "1");
    c.until("all nodes have caught up", () => c.nodes.every((node) => c.hasCaughtUp(node)));
  }),

  scenario("backup-predates-promotion", {
    nodes: 2,
    settings: { spares: 1 },
    description:
      "a restored node waits for a learner, which may since have been promoted and hold unique writes",
    source: "drafty, seed 1280010252",
  }, (c) => {
    c.elect(1);
    const entries = c.drop((message, _from, to) => to === 3 && message.type === "AppendEntriesRequest");
    c.members.add(3);
    c.until("node 3 has joined as a learner", () => c.role(3) === "follower");
    c.put("x", "0", { at: 1 });
    c.directories.backUp(1);
    const others = c.drop((message, _from, to) => to === 2 && hasEntries(message));
    c.advance(2_000);
    entries.stop();
    c.members.untilVoters(3, [1, 2, 3]);
    c.put("x", "1", { at: 1 });
    c.crash(3);
    c.directories.restore(1, "copies");
    others.stop();
    c.restart(1);
    c.advance(5_000);
    c.expectEqual("the leader while both running nodes lack a write", c.leader, 0);
    c.restart(3);
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("moved-after-removal", {
    nodes: 2,
    description: "the last voter of a migrated cluster resumes once the removed leader confirms the removal",
    source: "docs/concepts/guarantees.md#exception-a-cluster-moved-right-after-a-removal",
  }, (c) => {
    c.elect(1);
    c.put("x", "0");
    c.settle();
    const { lastLogIndex = 0 } = c.view(1) ?? {};
    const updates = c.drop((message) =>
      message.type === "TimeoutNowRequest" ||
      (message.type === "AppendEntriesRequest" && message.leaderCommit > lastLogIndex)
    );
    c.members.remove(1);
    c.crash(2);
    c.until("node 1 has stopped", () => c.members.isRemoved(1));
    c.directories.moveAll({ isClean: true });
    updates.stop();
    c.restart(2);
    c.advance(3_000);
    c.expectEqual("the leader while the removal may be uncommitted", c.leader, 0);
    c.members.startRemoved(1);
    c.until("node 2 leads", () => c.leader === 2);
    c.expectEqual("x", c.get("x"), "0");
  }),

  scenario("vote-before-a-move", {
    nodes: 3,
    description: "a node with copied files resumes in a term in which it cannot have voted",
    source: "Protocol-Aware Recovery (FAST 2018): why it stores term and vote twice",
  }, (c) => {
    // Nodes 2 and 3 campaign in the same term, as in "one-vote". Node 1 votes for 2; the request from 3 is
    // delayed.
    const preVotes = c.drop((message, from, to) =>
      message.type === "PreVoteRequest" && (from === 1 || (from === 2 && to === 3))
    );
    const preVoteResponses = c.hold((message) => message.type === "PreVoteResponse");
    const other = c.drop((message, from, to) => message.type === "RequestVoteRequest" && from + to === 5);
    const late = c.hold((message, from) => message.type === "RequestVoteRequest" && from === 3);
    c.until(
      "both nodes have requested pre-votes",
      () => c.role(2) === "preCandidate" && c.role(3) === "preCandidate",
    );
    c.advance(5);
    preVoteResponses.release();
    const entries = c.drop(hasEntries);
    c.until("node 1 has voted for node 2", () => c.view(1)?.votedFor === 2);
    c.directories.moveAll({ isClean: true });
    late.close();
    preVotes.stop();
    other.stop();
    c.restart(...c.nodes);
    c.until("all nodes have rejoined", () => c.nodes.every((node) => c.role(node) === "follower"));
    late.release();
    c.advance(5);
    entries.stop();
    c.elect();
  }),

  scenario("second-directory", {
    nodes: 3,
    description: "a second process with a duplicate node id does not fence off the live node",
    source: "a replaced pod that keeps running",
  }, (c) => {
    c.elect(1);
    c.settle();
    const requestRejoin = (times: number) => {
      for (let i = 0; i < times; i++) {
        c.directories.rejoinFromDuplicate(3, 1, 77);
        c.advance(50);
      }
    };
    requestRejoin(40);
    c.expectEqual(
      "the incarnation of node 3",
      [c.view(3)?.incarnation, c.directories.incarnationOf(3, { at: 1 })],
      [0, 0],
    );
    c.crash(2);
    c.put("x", "with node 3", { at: 1 });
    c.restart(2);
    c.settle();
    c.crash(3);
    requestRejoin(20);
    c.expect(
      "the duplicate may rejoin once the original is down",
      c.directories.incarnationOf(3, { at: 1 }) > 0,
    );
  }),

  scenario("rejoined-but-lagging", {
    nodes: 3,
    description:
      "a node does not campaign until it has its rejoin entry, or it could count stale incarnations' votes",
    source: "drafty",
  }, (c) => {
    c.elect(2);
    c.directories.swap(3);
    c.restart(3);
    c.until("node 3 has rejoined", () => c.hasCaughtUp(3));
    c.settle();
    c.directories.backUp(1);
    c.directories.swap(3);
    c.restart(3);
    c.until("node 3 has rejoined again", () => c.hasCaughtUp(3));
    c.directories.restore(1, "copies");
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 1);
    c.restart(1);
    c.until("node 1 has rejoined", () => c.role(1) === "follower");
    c.put("x", "1", { at: 2 });
    c.restart(1); // loses the membership that it learned while rejoining
    c.crash(2);
    c.directories.swap(3);
    c.restart(3);
    entries.stop();
    c.advance(3_000);
    c.expectEqual("the leader while both running nodes lack a write", c.leader, 0);
    c.restart(2);
    c.until("all nodes have caught up", () => c.nodes.every((node) => c.hasCaughtUp(node)));
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("another-nodes-directory", {
    nodes: 3,
    description: "a node does not start with another node's directory, which would duplicate its hard state",
    source: "swapped volumes",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.directories.useDirectoryOf(3, 2);
    c.restart(3);
    c.expect("node 3 fails to start", !c.isUp(3));
    c.put("x", "2");
    c.directories.useDirectoryOf(3, 0);
    c.restart(3);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectEqual("the incarnation of node 3", c.view(3)?.incarnation, 0);
  }),

  scenario("another-clusters-directory", {
    nodes: 5,
    description:
      "another cluster's node with a longer log and a higher term is ignored, even by a wiped node",
    source: "a directory or address reused from another cluster",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    const foreignNode = c.directories.replaceWithForeignNode(5);
    c.advance(2_000);
    c.wipe(4);
    c.restart(4);
    c.until("node 4 has everything again", () => c.hasCaughtUp(4));
    c.expectEqual("the leader", c.leader, 1);
    c.expect("no node has adopted the foreign node's term", c.nodes.every((node) => c.term(node) < 100));
    c.put("x", "2");
    foreignNode.stop();
    c.restart(5);
    c.until("node 5 has caught up", () => c.hasCaughtUp(5));
    c.expectEqual("x", c.get("x"), "2");
  }),

  scenario("successive-foreign-nodes", {
    nodes: 3,
    description: "foreign nodes seen at different times do not add up to a foreign majority",
    source: "a directory or address reused from another cluster",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    const first = c.directories.replaceWithForeignNode(2);
    c.advance(3_000);
    first.stop();
    c.restart(2); // a follower, so it sends nothing to node 3
    c.advance(10_000);
    c.isolate(2);
    c.directories.replaceWithForeignNode(1);
    c.advance(3_000);
    c.expect("node 3 does not conclude that it is in the wrong cluster", c.isUp(3));
    c.heal();
    c.put("x", "2");
  }),

  scenario("rejoin-needs-quorum", {
    nodes: 3,
    description:
      "a rejoin entry needs a quorum of other nodes: the old incarnation's acknowledgement does not count",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 2);
    const fromOldIncarnation = c.drop((message, from, to) =>
      message.type !== "RejoinRequest" && from === 3 && to === 1
    );
    for (let i = 0; i < 20; i++) {
      c.directories.rejoinFromDuplicate(3, 1, 77);
      c.advance(50);
    }
    const incarnation = c.directories.incarnationOf(3, { at: 1 });
    c.expect("node 1 has appended the rejoin entry for node 3", incarnation > 0);
    fromOldIncarnation.stop();
    c.advance(200);
    c.expect(
      "the old incarnation's acknowledgement does not commit the entry",
      (c.view(1)?.commitIndex ?? 0) < incarnation,
    );
    entries.stop();
    c.until("node 3 has rejoined", () => (c.view(3)?.incarnation ?? 0) > incarnation && c.hasCaughtUp(3));
  }),

  scenario("wiped-twice", {
    nodes: 3,
    description: "a wiped node waits for its rejoin entry to commit, even if it has rejoined before",
    source: "etcd: a member with an empty directory under its old id",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.wipe(3);
    c.restart(3);
    c.until("node 3 has rejoined", () => c.hasCaughtUp(3));
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 2);
    c.put("x", "1", { at: 1 });
    c.wipe(3);
    c.restart(3);
    c.advance(1_500);
    c.expectEqual("the incarnation of node 3 while node 2 lacks the rejoin entry", c.view(3)?.incarnation, 0);
    c.crash(1);
    entries.stop();
    c.advance(3_000);
    c.expectEqual("the leader while both running nodes lack a write", c.leader, 0);
    c.restart(1);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x"), "1");
  }),
];
