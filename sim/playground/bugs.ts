/**
 * Six of the simulator's mutants, each with a script that plays until the harm is visible. The same script
 * without the bug shows the rule at work.
 *
 * @module
 */
import { DELAY_MS, type Lesson, type LessonContext } from "./context.ts";
import { FIGURE_8 } from "./tour.ts";

function doubleVote(c: LessonContext, hasBug: boolean): void {
  c.perform("cut 1 3");
  c.advance(100);
  c.perform("timeout 1");
  c.advance(DELAY_MS / 2);
  c.perform("timeout 3");
  c.explain(
    "Nodes 1 and 3 cannot reach each other, and both are candidates in term 1. Node 2 has the deciding vote.",
    () => [1, 3].every((node) => c.role(node) === "candidate" && c.term(node) === 1),
  );
  c.explain(
    "Node 2 votes for node 1. The request from node 3 is about to arrive.",
    () => c.view(2)?.votedFor === 1,
  );
  c.advance(1.6 * DELAY_MS);
  c.explain(
    hasBug
      ? "Node 2 voted for node 3 as well. Term 1 has two leaders, which could put different writes at the same position in the log."
      : "Node 2 rejected node 3, because it had already voted. Term 1 has one leader.",
    () => c.role(1) === "leader" && c.role(3) === (hasBug ? "leader" : "candidate") && c.term(3) === 1,
  );
}

function staleCandidate(c: LessonContext, hasBug: boolean): void {
  c.prepare(3);
  c.perform("partition 3");
  const write = c.startPut("x", "new", { at: 1 });
  c.until("the write commits", () => c.x(1) === "new");
  c.crash(1);
  c.explain(
    "Node 1 committed x=new together with node 2, acknowledged it and crashed. Node 3 missed the entry, and its timer will expire first.",
    () => write.isDone && c.terms(3).length < c.terms(2).length,
  );
  c.advance(400);
  c.heal();
  c.perform("timeout 3");
  const winner = hasBug ? 3 : 2;
  c.explain(
    hasBug
      ? "Node 2 voted without comparing logs, so node 3 leads without the committed entry. Watch the log of node 2."
      : "Node 2 rejected node 3, whose log is behind, and won the election itself.",
    () => c.role(winner) === "leader",
  );
  const read = c.startGet("x", { at: winner });
  c.explain(
    hasBug
      ? "The entry was overwritten, and the client reads x=old. An acknowledged write is lost."
      : "The client reads x=new. The write survived.",
    () => read.value === (hasBug ? "old" : "new"),
  );
}

function minorityCommit(c: LessonContext, hasBug: boolean): void {
  c.prepare(2);
  c.perform("partition 1");
  const write = c.startPut("x", "new", { at: 1 });
  c.explain(
    "The leader is cut off from both followers when the client sends it x=new.",
    () => c.role(1) === "leader",
  );
  c.advance(3 * DELAY_MS);
  c.explain(
    hasBug
      ? "Node 1 committed and acknowledged the write, although it has the only copy."
      : "Node 1 has the only copy, so it neither commits nor acknowledges the write.",
    () => write.isDone === hasBug && c.terms(1).length > c.terms(2).length,
  );
  c.until("node 2 leads", () => c.leader === 2);
  const read = c.startGet("x", { at: 2 });
  c.explain(
    `The client reads x=old from the new leader. ${
      hasBug ? "An acknowledged write is lost." : "That is correct, since x=new was never acknowledged."
    }`,
    () => read.value === "old" && write.isDone === hasBug,
  );
}

function uncheckedAppend(c: LessonContext, hasBug: boolean): void {
  c.prepare(2);
  const index = c.terms(1).length + 1;
  c.perform("partition 1");
  c.startPut("x", "lost", { at: 1 });
  c.until("node 2 leads", () => c.leader === 2 && c.hasCaughtUp(3));
  c.perform("lead 3");
  c.explain(
    `Node 1 appended x=lost as entry ${index} while it was cut off. The others committed a different entry ${index}. The partition is about to heal.`,
    () => c.leader === 3 && c.hasCaughtUp(2) && c.terms(1)[index - 1] === 1 && c.terms(3)[index - 1] === 2,
  );
  c.heal();
  c.explain(
    hasBug
      ? `Node 1 accepted new entries without checking that the one before them matches the leader's. It kept its own entry ${index} and applied it. The copies now disagree: it has x=lost and the others have x=old.`
      : `Node 1 rejected the new entries, because the one before them did not match the leader's. The leader went back and replaced entry ${index}.`,
    () => c.hasCaughtUp(1) && c.x(1) === (hasBug ? "lost" : "old") && c.x(3) === "old",
  );
}

function staleRead(c: LessonContext, hasBug: boolean): void {
  c.prepare(2);
  c.perform("partition 1");
  c.perform("pause 1");
  c.advance(300);
  c.explain(
    "The leader is cut off and paused, as during a virtual machine migration.",
    () => c.role(1) === "leader",
  );
  c.until("node 2 leads", () => c.leader === 2);
  const write = c.startPut("x", "new", { at: 2 });
  c.explain(
    "Node 2 took over and acknowledged x=new. Node 1 will resume, still acting as leader, and receive a read.",
    () => write.isDone && c.role(1) === "leader",
  );
  c.perform("resume 1");
  const read = c.startGet("x", { at: 1 });
  c.explain(
    hasBug
      ? "Node 1 served the read from its own state. The client got x=old after x=new was acknowledged."
      : "Node 1 could not confirm its leadership with a majority. It stepped down and failed the read instead of returning an outdated value.",
    () => read.response !== undefined && read.value === (hasBug ? "old" : undefined),
  );
}

/** The lessons that each demonstrate a bug. Each has the name of the mutant that it injects. */
export const BUGS: readonly Lesson[] = [
  {
    name: "votes-twice",
    harm: "election-safety",
    title: "Double vote",
    section: "§5.2",
    rule: "A node votes for at most one candidate per term.",
    nodes: 3,
    needs: ["votes"],
    run: doubleVote,
  },
  {
    name: "commits-on-one",
    harm: "linearizability",
    title: "Minority commit",
    section: "§5.3",
    rule: "An entry is committed only once a majority has stored it.",
    nodes: 3,
    run: minorityCommit,
  },
  {
    name: "no-consistency-check",
    harm: "state-machine-safety",
    title: "Unchecked append",
    section: "§5.3",
    rule: "A follower accepts entries only if its entry just before them matches the leader's log.",
    nodes: 3,
    run: uncheckedAppend,
  },
  {
    name: "vote-ignores-log",
    harm: "linearizability",
    title: "Stale candidate",
    section: "§5.4.1",
    rule: "A node votes only for a candidate whose log is at least as up to date as its own.",
    nodes: 3,
    run: staleCandidate,
  },
  {
    ...FIGURE_8,
    name: "commits-old-terms",
    harm: "state-machine-safety",
    title: "Old-term commit",
    rule: "A leader commits by counting copies only for entries of its current term.",
  },
  {
    name: "reads-without-quorum",
    harm: "linearizability",
    title: "Stale read",
    section: "§8",
    rule: "A leader confirms its leadership with a majority before it serves a read.",
    nodes: 3,
    run: staleRead,
  },
];
