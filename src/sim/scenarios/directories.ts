/**
 * Scenarios of data directories that are older than what their nodes have promised, or not theirs at all.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { hasEntries } from "./filters.ts";

export const DIRECTORY_SCENARIOS = [
  scenario("old-directory-back", {
    nodes: 3,
    says: "the directory of an earlier life elects nobody, so what was acknowledged since is not lost",
    source: "a volume that was not mounted for one start",
  }, (c) => {
    c.elect(1);
    c.put("x", "0");
    c.settle();
    c.directories.exchange(3);
    c.restart(3);
    c.until("node 3 has begun anew, with an empty directory", () => c.hasCaughtUp(3));
    c.crash(2);
    c.put("x", "1", { at: 1 });
    c.directories.exchange(3);
    c.crash(1);
    c.restart(2, 3);
    c.advance(3_000);
    c.expectSame("the leader of two nodes that both lack a write", c.leader, 0);
    c.expectSame("the part that node 3 takes", c.role(3), "rejoining");
    c.restart(1);
    c.until("node 3 has everything again", () => c.hasCaughtUp(3));
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("two-directories", {
    nodes: 3,
    says:
      "a node that starts with one directory and the other in turn begins anew each time, and harms nobody",
    source: "two volumes, of which either may be mounted",
  }, (c) => {
    c.elect(1);
    let life = 0;
    for (let round = 0; round < 6; round++) {
      c.put("x", `${round}`);
      c.directories.exchange(3);
      c.restart(3);
      c.until("node 3 has begun anew", () => (c.view(3)?.life ?? 0) > life && c.hasCaughtUp(3));
      life = c.view(3)?.life ?? 0;
      c.expectSame("the leader", c.leader, 1);
    }
    c.crash(2);
    c.put("x", "with node 3");
  }),

  scenario("backup-put-back", {
    nodes: 3,
    says:
      "a node whose files were put back from a copy does not take part before others have told it what it lacks",
    source: "cp -a, tar --overwrite and rsync of a data directory",
  }, (c) => {
    for (const as of ["files", "copies"] as const) {
      c.elect(1);
      c.settle();
      c.directories.backUp(3);
      c.advance(2_000);
      c.crash(2);
      c.put("x", as, { at: 1 });
      c.directories.putBack(3, as);
      c.crash(1);
      c.restart(2, 3);
      c.advance(3_000);
      c.expectSame("the leader of two nodes that both lack a write", c.leader, 0);
      c.restart(1);
      c.until("node 3 has everything again", () => c.hasCaughtUp(3));
      c.expectSame("x", c.get("x"), as);
    }
  }),

  scenario("image-put-back", {
    nodes: 3,
    says: "a follower whose disk was rolled back, which nothing on it shows, is told so by its leader",
    source: "a virtual machine that is set back to a snapshot",
  }, (c) => {
    c.elect(1);
    c.put("x", "0");
    c.settle();
    c.directories.backUp(3);
    for (let i = 1; i <= 5; i++) c.put("x", `${i}`);
    c.settle();
    c.directories.putBack(3, "image");
    c.restart(3);
    c.until("node 3 has begun anew", () => (c.view(3)?.life ?? 0) > 0 && c.hasCaughtUp(3));
    c.expectSame("the leader", c.leader, 1);
    c.crash(1);
    c.expectSame("x", c.get("x"), "5");
  }),

  scenario("image-with-lost-tail", {
    nodes: 3,
    says:
      "an image is noticed too if its log is long enough, because it has entries that were replaced since",
    source: "a virtual machine that is set back to a snapshot",
  }, (c) => {
    c.elect(3);
    c.settle();
    c.isolate(3);
    for (let i = 0; i < 12; i++) c.beginPut(`lost-${i}`, "1", { at: 3 });
    c.elect(1);
    c.advance(1_500);
    c.directories.backUp(3);
    const tailEnd = c.view(3)?.lastLogIndex ?? 0;
    c.heal();
    c.put("x", "1", { at: 1 });
    c.settle();
    c.expect("the image's log is long enough", tailEnd >= (c.view(1)?.lastLogIndex ?? 0), tailEnd);
    c.directories.putBack(3, "image");
    c.restart(3);
    c.until("node 3 has begun anew", () => (c.view(3)?.life ?? 0) > 0 && c.hasCaughtUp(3));
    c.crash(1);
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("told-and-restarted", {
    nodes: 3,
    says:
      "a node that was told that its disk was put back still knows that after a restart, when its leader is dead",
    source: "a virtual machine that is set back to a snapshot",
  }, (c) => {
    c.elect(1);
    c.put("x", "0");
    c.settle();
    c.directories.backUp(3);
    c.crash(2);
    c.put("x", "1", { at: 1 });
    c.directories.putBack(3, "image");
    c.restart(3);
    c.until("node 3 is told", () => c.role(3) === "rejoining");
    c.advance(100);
    c.crash(1);
    c.restart(2, 3);
    c.advance(3_000);
    c.expectSame("the leader of one node that lacks a write, and one that has forgotten it", c.leader, 0);
    c.restart(1);
    c.until("node 3 has everything again", () => c.hasCaughtUp(3));
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("moved-cluster", {
    nodes: 3,
    says: "a cluster whose directories were all copied goes on by itself when all have said what they have",
    source: "a move to other machines; a restored backup",
  }, (c) => {
    for (const isClean of [true, false]) {
      c.elect();
      c.put("x", `${isClean}`);
      c.directories.moveAll({ isClean });
      c.restart(2, 3);
      c.advance(3_000);
      c.expectSame("the leader, while node 1 may know more than the others", c.leader, 0);
      c.restart(1);
      c.expectSame("x", c.get("x"), `${isClean}`);
      c.until("all are back", () => c.nodes.every((node) => c.hasCaughtUp(node)));
    }
    c.crash(c.leader);
    c.put("x", "2");
  }),

  scenario("restored-from-backups", {
    nodes: 3,
    says: "of directories that were copied at different moments, the newest one says what was written",
    source: "backups that are made one after the other, while the cluster serves",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.directories.backUp(3);
    c.crash(2);
    c.put("x", "1", { at: 1 }); // on nodes 1 and 3, and node 1 has not noted yet that it is committed
    c.crash(1);
    c.directories.putBack(3, "copies");
    c.directories.moveAll({ isClean: true });
    c.restart(...c.nodes);
    c.expectSame("x", c.get("x"), "1");
    c.until("all are back", () => c.nodes.every((node) => c.hasCaughtUp(node)));
  }),

  scenario("put-back-before-promotion", {
    nodes: 2,
    settings: { spares: 1 },
    says:
      "files that were put back name a learner: it may be a voter by now, and have writes that nobody else has",
    source: "drafty, seed 1280010252",
  }, (c) => {
    c.elect(1);
    const entries = c.drop((message, _from, to) => to === 3 && message.type === "AppendEntriesRequest");
    c.members.add(3);
    c.until("node 3 has begun, as a learner", () => c.role(3) === "follower");
    c.put("x", "0", { at: 1 });
    c.directories.backUp(1);
    const others = c.drop((message, _from, to) => to === 2 && hasEntries(message));
    c.advance(2_000);
    entries.end();
    c.members.untilVoters(3, [1, 2, 3]);
    c.put("x", "1", { at: 1 });
    c.crash(3);
    c.directories.putBack(1, "copies");
    others.end();
    c.restart(1);
    c.advance(5_000);
    c.expectSame("the leader of two nodes that both lack a write", c.leader, 0);
    c.restart(3);
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("moved-after-removal", {
    nodes: 2,
    says: "the last voter of a moved cluster goes on when the removed leader has told it of the removal",
    source: "docs/operations.md",
  }, (c) => {
    c.elect(1);
    c.put("x", "0");
    c.settle();
    const { lastLogIndex = 0 } = c.view(1) ?? {};
    const news = c.drop((message) =>
      message.type === "TimeoutNowRequest" ||
      (message.type === "AppendEntriesRequest" && message.leaderCommit > lastLogIndex)
    );
    c.members.remove(1);
    c.crash(2);
    c.until("node 1 has ended", () => c.members.isAway(1));
    c.directories.moveAll({ isClean: true });
    news.end();
    c.restart(2);
    c.advance(3_000);
    c.expectSame("the leader, while the removal may not be committed", c.leader, 0);
    c.members.startRemoved(1);
    c.until("node 2 leads", () => c.leader === 2);
    c.expectSame("x", c.get("x"), "0");
  }),

  scenario("vote-before-a-move", {
    nodes: 3,
    says: "copied files are taken up in a term in which nothing can have been promised",
    source: "Protocol-Aware Recovery (FAST 2018): why term and vote are kept twice there",
  }, (c) => {
    // Nodes 2 and 3 stand in one term, as in "one-vote"; node 1 votes for node 2, and node 3 asks it much later.
    const silence = c.drop((message, from, to) =>
      message.type === "PreVoteRequest" && (from === 1 || (from === 2 && to === 3))
    );
    const likely = c.hold((message) => message.type === "PreVoteResponse");
    const other = c.drop((message, from, to) => message.type === "RequestVoteRequest" && from + to === 5);
    const late = c.hold((message, from) => message.type === "RequestVoteRequest" && from === 3);
    c.until("both have asked", () => c.role(2) === "preCandidate" && c.role(3) === "preCandidate");
    c.advance(5);
    likely.release();
    const entries = c.drop(hasEntries);
    c.until("node 1 has voted for node 2", () => c.view(1)?.votedFor === 2);
    c.directories.moveAll({ isClean: true });
    late.close();
    silence.end();
    other.end();
    c.restart(...c.nodes);
    c.until("node 1 takes part", () => c.role(1) === "follower");
    late.release();
    c.advance(5);
    entries.end();
    c.elect();
  }),

  scenario("second-directory", {
    nodes: 3,
    says: "whoever starts a second directory under the id of a node that is alive does not put an end to it",
    source: "a pod that was replaced and goes on",
  }, (c) => {
    c.elect(1);
    c.settle();
    const ask = (times: number) => {
      for (let i = 0; i < times; i++) {
        c.directories.askElsewhere(3, 1, 77);
        c.advance(50);
      }
    };
    ask(40);
    c.expectSame("the life of node 3", [c.view(3)?.life, c.directories.lifeOf(3, { at: 1 })], [0, 0]);
    c.crash(2);
    c.put("x", "with node 3", { at: 1 });
    c.restart(2);
    c.settle();
    c.crash(3);
    ask(20);
    c.expect("when it is gone, the other may begin", c.directories.lifeOf(3, { at: 1 }) > 0);
  }),

  scenario("begun-and-behind", {
    nodes: 3,
    says:
      "a node that has begun anew does not stand before it has that entry: it would count votes of earlier lives",
    source: "drafty",
  }, (c) => {
    c.elect(2);
    c.directories.exchange(3);
    c.restart(3);
    c.until("node 3 has begun anew", () => c.hasCaughtUp(3));
    c.settle();
    c.directories.backUp(1);
    c.directories.exchange(3);
    c.restart(3);
    c.until("node 3 has begun once more", () => c.hasCaughtUp(3));
    c.directories.putBack(1, "copies");
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 1);
    c.restart(1);
    c.until("node 1 has begun anew", () => c.role(1) === "follower");
    c.put("x", "1", { at: 2 });
    c.restart(1); // it has been told who the members are, and forgets it
    c.crash(2);
    c.directories.exchange(3);
    c.restart(3);
    entries.end();
    c.advance(3_000);
    c.expectSame("the leader of two nodes that both lack a write", c.leader, 0);
    c.restart(2);
    c.until("all have everything", () => c.nodes.every((node) => c.hasCaughtUp(node)));
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("another-nodes-directory", {
    nodes: 3,
    says: "a node does not start with the directory of another: two would answer for the promises of one",
    source: "volumes that were exchanged",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.directories.confuse(3, 2);
    c.restart(3);
    c.expect("node 3 refuses to start", !c.isUp(3));
    c.put("x", "2");
    c.directories.confuse(3, 0);
    c.restart(3);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectSame("its life", c.view(3)?.life, 0);
  }),

  scenario("another-clusters-directory", {
    nodes: 5,
    says:
      "a node of another cluster, with a longer log and a higher term, is not heard, nor followed by an empty disk",
    source: "a directory or an address that was taken over from another cluster",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    const stranger = c.directories.replaceByStranger(5);
    c.advance(2_000);
    c.wipe(4);
    c.restart(4);
    c.until("node 4 has everything again", () => c.hasCaughtUp(4));
    c.expectSame("the leader", c.leader, 1);
    c.expect("nobody has taken over the stranger's term", c.nodes.every((node) => c.term(node) < 100));
    c.put("x", "2");
    stranger.goAway();
    c.restart(5);
    c.until("node 5 has caught up", () => c.hasCaughtUp(5));
    c.expectSame("x", c.get("x"), "2");
  }),

  scenario("strangers-one-after-the-other", {
    nodes: 3,
    says: "a stranger who has long gone does not make a majority with the next one",
    source: "a directory or an address that was taken over from another cluster",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    const first = c.directories.replaceByStranger(2);
    c.advance(3_000);
    first.goAway();
    c.restart(2); // a follower, which has nothing to say to node 3
    c.advance(10_000);
    c.isolate(2);
    c.directories.replaceByStranger(1);
    c.advance(3_000);
    c.expect("node 3 does not take itself for the one in the wrong place", c.isUp(3));
    c.heal();
    c.put("x", "2");
  }),

  scenario("new-life-needs-the-others", {
    nodes: 3,
    says:
      "a new life is noted by a majority without the node: what it acknowledges in the old one does not count",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 2);
    const words = c.drop((message, from, to) => message.type !== "RejoinRequest" && from === 3 && to === 1);
    for (let i = 0; i < 20; i++) {
      c.directories.askElsewhere(3, 1, 77);
      c.advance(50);
    }
    const life = c.directories.lifeOf(3, { at: 1 });
    c.expect("node 1 has noted that node 3 begins anew", life > 0);
    words.end();
    c.advance(200);
    c.expect("the word of its old life does not commit that", (c.view(1)?.commitIndex ?? 0) < life);
    entries.end();
    c.until("node 3 has begun anew", () => (c.view(3)?.life ?? 0) > life && c.hasCaughtUp(3));
  }),

  scenario("begins-once", {
    nodes: 3,
    says: "whoever has lost its disk begins when the others have noted it, also if it has begun before",
    source: "etcd: a member with an empty directory under its old id",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.wipe(3);
    c.restart(3);
    c.until("node 3 has begun anew", () => c.hasCaughtUp(3));
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 2);
    c.put("x", "1", { at: 1 });
    c.wipe(3);
    c.restart(3);
    c.advance(1_500);
    c.expectSame("the life of node 3 while node 2 has not noted it", c.view(3)?.life, 0);
    c.crash(1);
    entries.end();
    c.advance(3_000);
    c.expectSame("the leader of two nodes that both lack a write", c.leader, 0);
    c.restart(1);
    c.until("node 3 has everything again", () => c.hasCaughtUp(3));
    c.expectSame("x", c.get("x"), "1");
  }),
];
