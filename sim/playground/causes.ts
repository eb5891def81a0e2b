/**
 * Traces a violation to the wrong decision that caused it, by replaying the lesson with later decisions
 * corrected. A run of the simulator is too long to replay so often.
 *
 * @module
 */
import { recordLesson } from "./record.ts";
import type { Frame, Trace, Violation } from "./recording.ts";

/** How much later a violation may come in a replay with correct rules, which wait for more replies. */
const VIOLATION_DELAY_MS = 2_000;
/** The part of a violation's text that says what was harmed, by invariant. */
const SUBJECTS: Readonly<Record<string, RegExp>> = {
  "election-safety": /term \d+/,
  "log-matching": /entry \d+ of term \d+/,
  "leader-completeness": /entry \d+ of term \d+/,
  "committed-on-quorum": /entry \d+ of term \d+/,
  // The term is that of whichever entry took the place of the first.
  "state-machine-safety": /entry \d+/,
};

/**
 * Finds the cause of a violation, and what another bug had broken before it.
 * @param fragment the link of a lesson, in which a bug has made a wrong decision before `violation`
 */
export function traceViolation(fragment: string, violation: Violation): Trace {
  const { frames, violations } = recordLesson(linkUpTo(fragment, violation), violation.atMs);
  const frameAt = (ms: number) => frames.findLast(({ atMs }) => atMs <= ms);
  const findDecisions = ({ atMs }: Violation) =>
    frames.filter((frame) => frame.atMs <= atMs && frame.events.some(({ kind }) => kind === "bug"));
  const cause = findCause(fragment, violation, findDecisions(violation));
  const trace = { violation, causeMs: cause?.atMs ?? 0 };

  // Each candidate costs replays, so take only an invariant's first violation under each bug. A leader that
  // lacks a committed entry goes first, since a lost write explains the most. Otherwise the latest does.
  const past = violations.filter(({ atMs }) => atMs < violation.atMs);
  const groups = Map.groupBy(past, ({ invariant, atMs }) => `${invariant} ${frameAt(atMs)?.bug}`);
  const candidates = [...groups.values()].flatMap((group) => group.slice(0, 1)).reverse()
    .sort((a, b) => Number(isLoss(b)) - Number(isLoss(a)));
  for (const candidate of candidates) {
    // Only the bug is wanted, so it is enough to try the last decision before each change of bug.
    const decisions = findDecisions(candidate).filter(({ bug }, at, all) => bug !== all[at + 1]?.bug);
    const bug = findCause(fragment, candidate, decisions)?.bug;
    if (bug === undefined || bug === cause?.bug) continue;
    const lostWrite = findLostWrite(candidate, frameAt(candidate.atMs));
    return { ...trace, earlier: { violation: candidate, bug, lostWrite } };
  }
  return trace;
}

/**
 * Returns the step of a violation's cause: the wrong decision after which the violation happens even if every
 * later decision is correct. A binary search replays the run to find it, since the latest wrong decision may
 * be harmless, or belong to another bug.
 *
 * @param decisions the steps with a wrong decision up to the violation, in order
 */
function findCause(fragment: string, violation: Violation, decisions: readonly Frame[]): Frame | undefined {
  const link = linkUpTo(fragment, violation);
  const isInevitable = (bugEndMs?: number) =>
    recordLesson(link, violation.atMs + VIOLATION_DELAY_MS, { bugEndMs }).violations
      .some((each) => identify(each) === identify(violation));
  let last = decisions.length - 1;
  for (let first = 0; first < last;) {
    const middle = (first + last) >>> 1;
    if (isInevitable(decisions[middle]?.atMs)) last = middle;
    else first = middle + 1;
  }
  return decisions[last];
}

/** Returns a lesson's link without the commands that follow a violation. */
function linkUpTo(fragment: string, { atMs }: Violation): URLSearchParams {
  const link = new URLSearchParams(fragment);
  for (const command of link.getAll("do")) if (parseInt(command) > atMs) link.delete("do", command);
  return link;
}

/**
 * Returns what a violation has in common with its counterpart in a replay: the invariant, and the entry or
 * term that it concerns. The rest of its text may name the winner of an election that went differently.
 */
function identify({ invariant, text }: Violation): string {
  return `${invariant} ${SUBJECTS[invariant]?.exec(text)?.[0] ?? text}`;
}

function isLoss({ invariant }: Violation): boolean {
  return invariant === "leader-completeness";
}

/** Returns the write, such as "x=2", that a violation says a leader lacks, if a log in `frame` shows it. */
function findLostWrite(violation: Violation, frame: Frame | undefined): string | undefined {
  if (!isLoss(violation)) return undefined;
  return frame?.nodes.flatMap(({ log }) => log).find(({ index, term, writeId }) =>
    writeId !== undefined && identify(violation).endsWith(`entry ${index} of term ${term}`)
  )?.label;
}
