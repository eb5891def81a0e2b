/**
 * What a run was about, in a page of sentences: the faults, who voted for whom, what was written where, and the end. A
 * trace holds thousands of lines. A story keeps those without which the end would surprise: first those that speak of
 * the same term, entry or key as the promise that was broken, then what changed the cluster.
 *
 * @module
 */
import { type InvariantName, INVARIANTS } from "../checkers/invariants.ts";
import type { Failure, RunResult } from "../run.ts";
import { groupedLines } from "./line_groups.ts";
import type { TraceKind, TraceLine } from "./trace.ts";

/** So many lines before the end fit on a screen. Only the faults of a plan make a story longer. */
const MAX_LINES = 18;
/** The most lines of the explanation at the end. For what clients saw, they show the answer that does not fit. */
const MAX_DETAIL_LINES = 3;
/** A story with fewer lines than this also tells what it would otherwise leave out. */
const FEW_LINES = 8;
/** The last lines before the end stay, whatever they are about: one of them is the deed. */
const LAST_LINES = 3;

/** Promises to clients: where one is broken, what the clients said matters. */
const CLIENT_PROMISES: ReadonlySet<InvariantName> = new Set<InvariantName>([
  "linearizability",
  "sessions-apply-once",
  "acknowledged-is-committed",
  "expectation",
]);

/** Promises that are judged when all is over: the last lines before that have nothing to do with it. */
const IS_JUDGED_LATER: ReadonlySet<InvariantName> = new Set<InvariantName>(["durability", "determinism"]);

/** Decides which lines stay when there are too many: the greater the weight, the likelier. */
const WEIGHTS: Readonly<Record<TraceKind, number>> = {
  note: 0,
  message: 1,
  lost: 1,
  commit: 2,
  client: 4,
  role: 2,
  log: 6,
  life: 6,
  fault: 7,
  deed: 100,
};

/** What a scenario is to show, and where that is stated. */
export interface Lesson {
  readonly says: string;
  readonly source: string;
}

/**
 * The story of `result`, which was recorded: one line per entry. Without a failure it ends where the run does. Where a
 * scenario did not go as expected, `lesson` is what is broken.
 */
export function storyOf(result: RunResult, failure: Failure | undefined, lesson?: Lesson): string[] {
  const { lines, leftOut } = tellingLines(result, failure);
  const lesser = leftOut === 1 ? "1 lesser line is" : `${leftOut} lesser lines are`;
  const note = leftOut === 0 ? [] : [`            (${lesser} left out)`];
  // A failure has the time at which its turn began; a message of that turn leaves later.
  const atMs = Math.max(failure?.atMs ?? 0, lines.at(-1)?.atMs ?? 0);
  const end = failure === undefined ? [] : sentencesOfEnd({ ...failure, atMs }, lesson);
  return [...lines.map(sentenceOfLine), ...note, ...end];
}

/** The lines of a trace that matter for its end, and how many others there were. */
export function tellingLines(
  result: RunResult,
  failure: Failure | undefined,
): { readonly lines: readonly TraceLine[]; readonly leftOut: number } {
  const lines = groupedLines(upToTheCulprit(eventful(result.lines, failure), failure));
  const kept = chosen(lines, failure, result.plan.length > 0);
  return { lines: kept, leftOut: lines.length - kept.length };
}

/** Every line of the trace, with its time. */
export function sentencesOfTrace(lines: readonly TraceLine[]): string[] {
  return lines.map((line) => sentenceOfLine(line));
}

/** An invariant as the paper calls it, where it has a name there. */
export function titleOf(invariant: InvariantName): string {
  const promise = INVARIANTS[invariant];
  return "title" in promise ? promise.title : `"${invariant}"`;
}

/** The end of a story: what was seen, and which promise that breaks. */
export function sentencesOfEnd({ invariant, detail, atMs }: Failure, lesson?: Lesson): string[] {
  const promise = invariant === "expectation" ? lesson : undefined;
  const { says, source } = promise ?? INVARIANTS[invariant];
  const shown = detail.split("\n").slice(0, MAX_DETAIL_LINES);
  return [
    ...shown.map((line, i) => i === 0 ? `${seconds(atMs)}  ${line}` : `            ${line}`),
    `This breaks ${titleOf(invariant)}: ${says} (${source}).`,
  ];
}

/** Leaves out lines that repeat or do not concern the end. */
function eventful(lines: readonly TraceLine[], failure: Failure | undefined): TraceLine[] {
  const withClients = failure === undefined || CLIENT_PROMISES.has(failure.invariant);
  const key = failure?.invariant === "linearizability" ? keyOf(failure.detail) : undefined;
  const lastSaid = new Map<string, string>();
  let repeated = "";
  let previous = "";
  // A message is noted when it is decided, at the time at which it leaves, after the disk.
  const inOrder = [...lines].sort((a, b) => a.atMs - b.atMs || Number(isVictory(b)) - Number(isVictory(a)));
  return inOrder.filter(({ atMs, kind, text }) => {
    const stamped = `${atMs} ${text}`;
    if (stamped === previous) return false; // the fault, and the node that it befell
    previous = stamped;
    switch (kind) {
      case "message": {
        // A heartbeat says nothing new, nor does its answer; the number of its round does not count.
        const news = text.replace(/; read round \d+$/, "");
        const link = news.slice(0, news.indexOf(":") + 2 + WORDS_OF_KIND);
        if (lastSaid.get(link) === news) {
          repeated = text;
          return false;
        }
        lastSaid.set(link, news);
        return true;
      }
      case "lost":
        return repeated === "" || !text.endsWith(repeated);
      case "client":
        return withClients && (key === undefined || text.includes(key));
      case "note":
        return false; // refusals and the like, which the messages tell too
      default:
        return true;
    }
  });
}

/** A node reports that it leads at the end of the turn, when it has sent its first entries. A story tells it before. */
function isVictory({ kind, text }: TraceLine): boolean {
  return kind === "role" && /candidate to leader .*: (?!1 of 1)/.test(text);
}

/** Leaves out the lines after the answer that does not fit, where the failure names one. */
function upToTheCulprit(lines: TraceLine[], failure: Failure | undefined): TraceLine[] {
  const [, client, value] = /does not fit:\n *client (\d+) got (".*?"|nothing)/.exec(failure?.detail ?? "") ??
    [];
  if (failure?.invariant !== "linearizability" || value === undefined) return lines;
  const answer = `to client ${client}: ${value === "nothing" ? "no such key (" : `the value is ${value} `}`;
  const culprit = lines.findLastIndex(({ kind, text }) => kind === "client" && text.includes(answer));
  return culprit < 0 ? lines : lines.slice(0, culprit + 1);
}

/** This many letters after "node 1 to node 2: " tell a heartbeat from a vote. */
const WORDS_OF_KIND = 6;

/** The key that a linearizability failure is about, as requests write it. */
function keyOf(detail: string): string | undefined {
  return /on key ("(?:[^"\\]|\\.)*")/.exec(detail)?.[1];
}

/** The weightiest `MAX_LINES`, and beyond them each fault of a plan: the failure may need them all. */
function chosen(
  lines: readonly TraceLine[],
  failure: Failure | undefined,
  isEachFaultNeeded: boolean,
): TraceLine[] {
  const lastCount = failure === undefined || IS_JUDGED_LATER.has(failure.invariant) ? 0 : LAST_LINES;
  const weightOf = weigher(failure, isEachFaultNeeded);
  const weights = lines.map(weightOf);
  let telling = [...lines.keys()].filter((i) => (weights[i] ?? 0) > 0);
  if (telling.length < FEW_LINES) telling = [...lines.keys()].slice(-FEW_LINES);
  for (const i of telling.slice(telling.length - lastCount)) weights[i] = Infinity;
  const kept = telling.sort((a, b) => (weights[b] ?? 0) - (weights[a] ?? 0) || b - a)
    .filter((i, rank) => rank < MAX_LINES || (isEachFaultNeeded && lines[i]?.kind === "fault"))
    .sort((a, b) => a - b);
  return kept.flatMap((i) => lines[i] ?? []);
}

/** How much a line matters for this end. */
function weigher(failure: Failure | undefined, isEachFaultNeeded: boolean): (line: TraceLine) => number {
  const detail = failure?.detail ?? "";
  const [, term] = /\bterm (\d+)/.exec(detail) ?? [];
  const [, entry] = /\bentr(?:y|ies) (\d+)/.exec(detail) ?? [];
  const isAboutVotes = /\bvote|\bstands for|\blead/.test(detail);
  /** How often something of the kind was said: the tenth attempt tells less than the first. */
  const counts = new Map<string, number>();
  let isCommitTold = false;
  return ({ kind, text }) => {
    if (kind === "deed") return WEIGHTS.deed;
    // Nodes ask who could win before each election, and what follows is the answer; heartbeats say that nothing
    // happens.
    if (/would (not )?(you )?vote|to preCandidate|preCandidate to follower|still lead/.test(text)) return 0;
    // Where a client asked in vain it asks again.
    if (/ask the leader|noLeader|leadershipLost/.test(text)) return 0.5;
    let weight = WEIGHTS[kind];
    if (/ to leader /.test(text)) weight += 4;
    if (isAboutVotes && /\bvote\b/.test(text)) weight += 2;
    if (isAboutVotes && term !== undefined && new RegExp(`term ${term}\\b`).test(text)) weight += 2;
    if (entry !== undefined && mentionsEntry(text, Number(entry))) weight += 3;
    if (kind === "fault" && isEachFaultNeeded) return weight;
    // A later loss is measured by the first commit of the entry, however many others came before.
    if (kind === "commit" && !isCommitTold && mentionsEntry(text, Number(entry))) {
      isCommitTold = true;
      return weight + 3;
    }
    const manner = text.replace(/\d+/g, "#");
    const count = (counts.get(manner) ?? 0) + 1;
    counts.set(manner, count);
    return Math.max(0.5, weight - Math.max(0, count - 2));
  };
}

/** "append entries 3 to 5", "committed up to entry 4", "written at entry 4". */
function mentionsEntry(text: string, entry: number): boolean {
  const [, from, to = from] = /(?:append|removes) entr(?:y|ies) (\d+)(?: to (\d+))?/.exec(text) ?? [];
  if (from !== undefined) return Number(from) <= entry && entry <= Number(to);
  return new RegExp(`(?:committed up to|written at|deleted at) entry ${entry}\\b`).test(text);
}

function sentenceOfLine({ atMs, text }: TraceLine): string {
  return `${seconds(atMs)}  ${text}`;
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(3).padStart(8)} s`;
}
