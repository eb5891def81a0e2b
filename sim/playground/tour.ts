/**
 * The sandbox and the guided tour. Every caption comes with the condition that makes it true.
 *
 * @module
 */
import { FIGURE_7_LOGS } from "../mod.ts";
import { DELAY_MS, type Lesson, type LessonContext, SLOW_SYNC_MS } from "./context.ts";
import { reviewCrash, reviewDrop, reviewMinority, reviewSlowLeader } from "./reviews.ts";

export const SANDBOX: Lesson = {
  name: "sandbox",
  title: "Sandbox",
  nodes: 5,
  needs: ["Partition", "Bug", "Client"],
  run(c) {
    c.clear();
    c.advance(400);
    c.explain(
      "Raft keeps copies of data in agreement while nodes and links fail. These are real drafty nodes on a simulated network: once they have a leader, press “Isolate the leader”. Crash is under “All controls”. New to Raft? Start with the tour.",
      () => c.nodes.some((node) => c.isUp(node)),
    );
  },
};

const FIVE = [1, 2, 3, 4, 5];

/** What node 1, as the leader, knows of a follower. */
function progress(c: LessonContext, node: number) {
  return c.view(1)?.progress?.get(node);
}

function whyRaft(c: LessonContext): void {
  const allHave = (value: string) => [1, 2, 3].every((node) => c.x(node) === value);
  c.prepare(2);
  c.explain(
    "Data on one server is out of reach when that server fails, so these three servers, called nodes, each keep a copy: x=old. The problem is to keep the copies in agreement while nodes crash and messages get lost.",
    () => allHave("old"),
  );
  c.explain(
    "Each node also keeps a log: a numbered list of changes. The first two entries are Raft's own. “no-op” is an empty entry that marks a new leader, the node in charge. “config” lists the nodes of the cluster. Entry 3 is the write that set x.",
    () => allHave("old") && c.terms(1).length === 3,
  );
  c.startPut("x", "cat", { at: 1 });
  c.advance(DELAY_MS / 2);
  c.startPut("x", "dog", { at: 1 });
  c.explain(
    "Clients send two writes: x=cat and x=dog. If one copy applied x=cat last and another x=dog, they would disagree from then on. Agreeing on one order, despite failures, is called consensus.",
    () => allHave("old"),
  );
  c.explain(
    "The leader decides the order. It adds each write to its log, which the others, its followers, copy. The same writes in the same order give the same result: x=dog everywhere. But what if the leader fails?",
    () => allHave("dog"),
  );
  c.crash(1);
  c.explain(
    "The leader, node 1, has crashed. The others notice only that its messages stop. The ring around each is a timer that those messages kept resetting. Watch the rings run out.",
    () => !c.isUp(1) && [2, 3].every((node) => c.role(node) === "follower"),
  );
  c.explain(
    "The timer of node 2 ran out first, so it has started an election. It votes for itself and asks the others for their votes.",
    () => c.role(2) === "candidate",
  );
  c.explain(
    "Node 3 voted for it, and two votes out of three are enough. Node 2 is the leader of term 2: its period in charge. Did the data survive? Next, a client reads x.",
    () => c.leader === 2 && c.term(2) === 2 && c.view(3)?.votedFor === 2,
  );
  const read = c.startGet("x", { at: 2 });
  c.explain(
    "The client still reads x=dog. As long as a majority (more than half) can communicate, the cluster acts like one server that does not fail.",
    () => read.value === "dog" && c.term(2) === 2,
  );
}

function election(c: LessonContext): void {
  c.advance(300);
  c.explain(
    "Every node starts as a follower. The ring around it is its election timer, set to a random length. If that runs out with no message from a leader, the node tries to become one. Node 1 has the shortest.",
    () => FIVE.every((node) => c.role(node) === "follower"),
  );
  c.explain(
    "Node 1 timed out. It first checks whether the others would vote for it. This pre-vote is only a poll, so a node that cannot win disrupts nothing.",
    () => c.role(1) === "preCandidate" && c.term(1) === 0,
  );
  c.explain(
    "A majority agreed. Node 1 becomes a candidate: it votes for itself and asks the others for their votes (RequestVote). Every election starts a new numbered period, here term 1. Click a message to look inside, or to drop it.",
    () => c.role(1) === "candidate" && c.term(1) === 1,
  );
  c.explain(
    "Each node has one vote per term. It writes that vote to disk, resets its timer and replies.",
    () => FIVE.every((node) => c.view(node)?.votedFor === 1),
  );
  c.explain(
    "Three votes out of five are enough: node 1 is the leader. Like every new leader, it adds an empty entry (“no-op”) to its log. As the first one, it also adds the list of nodes (“config”).",
    () => c.role(1) === "leader" && c.terms(1).length === 2,
  );
  c.advance(250);
  c.explain(
    "The leader keeps sending small messages, called heartbeats. They reset the followers' timers, so there is no further election. Your turn: crash node 1.",
    () => FIVE.every((node) => c.view(node)?.leader === 1 && c.term(node) === 1),
  );
}

function replication(c: LessonContext): void {
  c.prepare(2);
  c.crash(4, 5);
  const index = c.terms(1).length + 1;
  const write = c.startPut("x", "new", { at: 1 });
  c.explain("Two of the five nodes are down. The client sends x=new to the leader.", () => c.leader === 1);
  c.explain(
    `The leader adds the write to its log as entry ${index} and sends it to the followers (AppendEntries). The entry is dashed because it is not committed yet: it could still be lost.`,
    () => c.terms(1).length === index && c.commitIndex(1) < index,
  );
  c.explain(
    "Nodes 2 and 3 write the entry to disk and acknowledge it: they reply that they have it. No node has applied it to its data, so all still show x=old.",
    () => [1, 2, 3].every((node) => c.terms(node).length === index && c.x(node) === "old"),
  );
  c.explain(
    `The green line shows how much each follower has confirmed (matchIndex). Three copies of entry ${index} are a majority, so the leader commits it, which makes it permanent. It sets x=new and responds to the client.`,
    () =>
      [2, 3].every((node) => progress(c, node)?.matchIndex === index) && c.commitIndex(1) === index &&
      c.x(1) === "new",
  );
  c.explain(
    "The followers learn of the commit from the next heartbeat, and apply the entry too. Next, nodes 4 and 5 restart.",
    () => write.isDone && c.x(2) === "new" && c.x(3) === "new",
  );
  c.restart(4, 5);
  c.explain(
    "The leader retried until both had caught up. Your turn: crash three followers and put another value.",
    () => FIVE.every((node) => c.x(node) === "new"),
  );
}

function slowDisk(c: LessonContext): void {
  c.prepare(2);
  const index = c.terms(1).length + 1;
  c.perform("slow-disk 3");
  const first = c.startPut("x", "1", { at: 1 });
  c.explain(
    `A node acknowledges an entry only once it is safely on disk (fsync), so that a power cut cannot erase it. On node 3, that now takes ${SLOW_SYNC_MS} ms. Entry ${index} is striped while it is not yet on disk.`,
    () => c.terms(3).length === index && !c.isDurable(3) && c.isDurable(2),
  );
  c.explain(
    "The client already has its response, because nodes 1 and 2 are a majority. One slow disk delays no write. Next, the disk of node 2 slows down too.",
    () => first.isDone && !c.isDurable(3),
  );
  c.settle();
  c.perform("slow-disk 2");
  const second = c.startPut("x", "2", { at: 1 });
  c.advance(SLOW_SYNC_MS);
  c.explain(
    `Both followers have entry ${
      index + 1
    }, so the marker for what to send next (▲) has moved on. But they cannot confirm it (the green line) until it is on disk, so the client waits.`,
    () =>
      !second.isDone &&
      [2, 3].every((node) =>
        progress(c, node)?.matchIndex === index && progress(c, node)?.nextIndex === index + 2
      ),
  );
  c.explain(
    "The write took as long as the fastest majority. Heartbeats do not wait for the disk, so there was no election. Your turn: make only the leader's disk slow, and put a value.",
    () => second.isDone && c.leader === 1 && c.term(1) === 1,
  );
}

function retry(c: LessonContext): void {
  c.prepare(2);
  const index = c.terms(1).length + 1;
  const write = c.startPut("x", "cat", { at: 1 });
  c.explain(
    `The leader has committed x=cat as entry ${index}. Its reply to the client is about to be dropped.`,
    () => c.x(1) === "cat" && c.findMessage("Put reply") !== undefined,
  );
  c.advance(DELAY_MS / 2);
  c.perform(`drop ${c.findMessage("Put reply")?.id}`);
  const other = c.startPut("x", "dog", { at: 1 });
  c.explain(
    "The client cannot tell whether its request or the reply was lost, so it must retry. Meanwhile, another client has written x=dog.",
    () => other.isDone && !write.isDone,
  );
  c.retry(write, { at: 1 });
  c.explain(
    `The leader appends the retry like any other write, so x=cat is in the log twice. Will entry ${
      index + 2
    } undo x=dog?`,
    () => c.terms(1).length === index + 2,
  );
  c.explain(
    `No, it is still x=dog. Every node recognized the retry and skipped it, and the client got the saved result of entry ${index}. Your turn: put a value, click a message and drop it.`,
    () => write.isDone && [1, 2, 3].every((node) => c.hasCaughtUp(node) && c.x(node) === "dog"),
  );
}

function splitVote(c: LessonContext): void {
  for (const command of ["cut 1 3", "slow 1 4", "slow 2 3"]) c.perform(command);
  c.advance(100);
  for (const node of [1, 3]) c.perform(`timeout ${node}`);
  const areBoth = (role: string) => c.role(1) === role && c.role(3) === role;
  c.explain(
    "Nodes 1 and 3 time out together and cannot reach each other. Each has one fast link and one slow one.",
    () => areBoth("preCandidate"),
  );
  c.explain(
    "A pre-vote is not binding, so both passed it. Now there are two candidates in term 1.",
    () => areBoth("candidate") && c.term(3) === 1,
  );
  c.explain(
    "Votes are first come, first served: node 2 votes for node 1, and node 4 for node 3.",
    () => c.view(2)?.votedFor === 1 && c.view(4)?.votedFor === 3,
  );
  c.advance(8 * DELAY_MS);
  c.explain(
    "Each candidate has two votes and needs three, so term 1 has no leader. But their new timeouts differ. The links are about to recover.",
    () => areBoth("candidate"),
  );
  c.heal();
  c.explain(
    "Node 1 timed out first and won term 2. Random timeouts make a second split vote unlikely.",
    () => c.leader === 1 && c.term(1) === 2,
  );
}

function partition(c: LessonContext): void {
  c.prepare(4);
  c.perform("partition 1 2");
  const index = c.terms(1).length + 1;
  const lost = c.startPut("x", "lost", { at: 1 });
  c.explain(
    "The network has split in two, which is called a partition. The leader can reach only node 2. The client, which can reach every node, sends it x=lost.",
    () => c.role(1) === "leader",
  );
  c.advance(4 * DELAY_MS);
  c.explain(
    `Entry ${index} is on two of five nodes, so the leader cannot commit it and the client waits. On the other side, the timers are running out.`,
    () => c.terms(2).length === index && c.commitIndex(1) < index && !lost.isDone,
  );
  c.explain(
    "The majority elects node 4. There are two leaders, but in different terms, and only one of them can commit.",
    () => c.role(1) === "leader" && c.role(4) === "leader" && c.term(4) > c.term(1),
  );
  const kept = c.startPut("x", "new", { at: 4 });
  c.explain(
    "Node 4 has committed x=new. Node 1 has given up leading, because it cannot reach a majority (a quorum). Watch its log when the partition heals.",
    () => kept.isDone && c.role(1) !== "leader",
  );
  c.heal();
  c.explain(
    "Nodes 1 and 2 replaced x=lost with the new leader's entries. That is safe, because the client never got an OK for that write.",
    () => !lost.isDone && FIVE.every((node) => c.x(node) === "new" && c.terms(node)[index - 1] === c.term(4)),
  );
}

function logRepair(c: LessonContext): void {
  c.directories.writeLogs(FIGURE_7_LOGS, 7);
  c.advance(400);
  const matches = (node: number) => c.terms(node).join() === c.terms(1).join();
  c.explain(
    "These are the logs of Figure 7 in the Raft paper, after a series of crashes. Compared with node 1, the others lack entries, have extra ones, or both.",
    () => c.nodes.filter(matches).length === 1,
  );
  c.explain(
    "Node 1 wins term 8, although nodes 4 and 5 have newer logs and reject it. It sends each follower entry 11 (▲), with a condition: accept this only if your entry 10 is from term 6, like mine.",
    () =>
      progress(c, 2)?.nextIndex === 11 && c.role(1) === "leader" && c.term(1) === 8 &&
      c.view(4)?.votedFor === 0 && c.view(5)?.votedFor === 0,
  );
  c.explain(
    "Nodes 4 and 5 have that entry, so they replace what follows it. The others fail this consistency check, and the leader will retry further back.",
    () => c.nodes.filter(matches).join() === "1,4,5",
  );
  c.explain(
    "Each rejection moved the next entry to send (▲, nextIndex) back. That is only a guess, whereas the green line (matchIndex) is what a node has confirmed. So far, only nodes 4 and 5 have confirmed anything.",
    () =>
      [2, 3, 6, 7].every((node) => (progress(c, node)?.nextIndex ?? 11) < 11) &&
      c.nodes.filter((node) => progress(c, node)?.matchIndex).join() === "4,5",
  );
  c.explain(
    "The leader found where each log agrees with its own and overwrote the rest. It never removed an entry from its own log.",
    () => c.nodes.every((node) => matches(node) && c.hasCaughtUp(node)),
  );
}

/**
 * The lesson for Figure 8 of the Raft paper. With `hasBug`, it also shows the bug that the figure warns of.
 * It sends one entry per request, so that a new leader's no-op is replicated separately from older entries.
 */
export const FIGURE_8: Lesson = {
  name: "figure-8",
  title: "Figure 8",
  section: "§5.4.2",
  nodes: 5,
  code: ["mayCommit", "isUpToDate"],
  settings: { maxAppendBytes: 1, maxInflightAppends: 1 },
  run(c, hasBug) {
    c.prepare(5);
    const index = c.terms(1).length + 1;
    const termAt = (node: number) => c.terms(node)[index - 1];
    c.perform("partition 1 2");
    c.startPut("x", "new", { at: 1 });
    c.explain(
      `Is an entry safe once a majority has it? (a) Node 1 has copied entry ${index} only to node 2, and is about to crash.`,
      () => termAt(2) === 1 && termAt(3) === undefined,
    );
    c.crash(1);
    c.until("node 5 leads", () => c.role(5) === "leader");
    c.perform("partition 5");
    c.explain(
      `(b) Nodes 3 and 4 elect node 5. It appends a different entry ${index}, in term 2, and will crash before sending it.`,
      () => termAt(5) === 2,
    );
    c.crash(5);
    c.restart(1);
    c.campaign(1);
    c.explain(
      `(c) Node 1 leads again and has copied its old entry ${index} to a majority. ` +
        (hasBug
          ? "With the bug, it commits the entry and applies x=new."
          : "It does not commit it, because no entry of its current term is on a majority yet."),
      () => progress(c, 3)?.matchIndex === index && c.x(1) === (hasBug ? "new" : "old"),
    );
    c.perform("partition 1");
    c.restart(5);
    c.campaign(5);
    c.explain(
      "(d) Node 1 is cut off and node 5 returns. Its last entry is from term 2, which beats term 1, so nodes 3 and 4 elect it.",
      () => c.role(5) === "leader" && c.terms(3).at(-1) === 1,
    );
    c.explain(
      `Node 5 has overwritten entry ${index}, although a majority had it. ` +
        (hasBug
          ? "A committed entry is lost: node 1 has x=new and all others have x=old."
          : "No node had applied it. This is why a leader counts copies only for entries of its own term."),
      () =>
        [2, 3, 4].every((node) => termAt(node) === 2 && c.hasCaughtUp(node) && c.x(node) === "old") &&
        c.x(1) === (hasBug ? "new" : "old"),
    );
  },
};

export const TOUR: readonly Lesson[] = [
  {
    name: "why-raft",
    title: "Why Raft?",
    section: "§2",
    nodes: 3,
    code: ["quorum", "mayVoteFor"],
    run: whyRaft,
  },
  {
    name: "election",
    title: "Election",
    section: "§5.2",
    nodes: 5,
    needs: ["votes", "Node"],
    code: ["resetElectionTimer", "voteOfCandidate", "mayVoteFor", "quorum"],
    run: election,
    review: reviewCrash,
  },
  {
    name: "replication",
    title: "Replication",
    section: "§5.3",
    nodes: 5,
    needs: ["indexes", "Node", "Client"],
    code: ["quorumIndex", "followerCommitIndex"],
    run: replication,
    review: reviewMinority,
  },
  {
    name: "slow-disk",
    title: "Slow disk",
    section: "§5.3",
    nodes: 3,
    needs: ["indexes", "Disk", "Client"],
    code: ["sendAfterPersist", "ownMatchIndex"],
    run: slowDisk,
    review: reviewSlowLeader,
  },
  {
    name: "split-vote",
    title: "Split vote",
    section: "§5.2",
    nodes: 4,
    needs: ["votes"],
    code: ["mayVoteFor", "resetElectionTimer"],
    run: splitVote,
  },
  {
    name: "partition",
    title: "Partition",
    section: "§5.1 to §5.3",
    nodes: 5,
    code: ["quorum", "adoptsTerm", "conflicts"],
    run: partition,
  },
  {
    name: "log-repair",
    title: "Log repair",
    section: "§5.3",
    nodes: 7,
    needs: ["indexes"],
    code: ["prevMatches", "nextIndexAfter", "conflicts"],
    run: logRepair,
  },
  FIGURE_8,
  {
    name: "retry",
    title: "Retry",
    section: "§8",
    nodes: 3,
    needs: ["Client"],
    code: ["once"],
    run: retry,
    review: reviewDrop,
  },
];
