/**
 * Condenses a trace of thousands of lines into a one-screen report. It prefers lines that mention the same
 * term, entry or key as the violation, then lines that change the cluster's state.
 *
 * @module
 */
import { type InvariantName, INVARIANTS } from "../checkers/invariants.ts";
import type { Failure, RunResult } from "../run.ts";
import { groupLines } from "./line_groups.ts";
import type { TraceKind, TraceLine } from "./trace.ts";

/**
 * The most trace lines in a report, so that it fits on one screen. Only the faults of the run's plan can make
 * a report longer.
 */
const MAX_LINES = 18;
/**
 * The most lines of a violation's detail that a report shows. That is enough for a linearizability violation
 * to include the inconsistent response.
 */
const MAX_DETAIL_LINES = 3;
/**
 * If fewer trace lines than this are relevant, the report shows this many of the last lines instead, relevant
 * or not.
 */
const MIN_LINES = 8;
/**
 * How many of the last relevant lines before a violation are kept whatever their weight, since one of them
 * triggered it. This does not apply to the invariants in `CHECKED_AFTER_RUN`.
 */
const LAST_LINES = 3;

/** Invariants whose reports include client traffic. */
const CLIENT_INVARIANTS: ReadonlySet<InvariantName> = new Set<InvariantName>([
  "linearizability",
  "sessions-apply-once",
  "call-order",
  "acknowledged-is-committed",
  "lease-safety",
  "mutual-exclusion",
  "expectation",
]);

/** Invariants checked after the run, so the last trace lines are unrelated to the violation. */
const CHECKED_AFTER_RUN: ReadonlySet<InvariantName> = new Set<InvariantName>(["durability", "determinism"]);

/**
 * The base weight of each kind of trace line. When a report has too many lines, those with higher weights are
 * kept.
 */
const WEIGHTS: Readonly<Record<TraceKind, number>> = {
  note: 0,
  message: 1,
  lost: 1,
  commit: 2,
  client: 4,
  role: 2,
  log: 6,
  lifecycle: 6,
  fault: 7,
  highlight: 100,
};

/** The property that a scenario tests, and its source. */
interface TestedProperty {
  readonly description: string;
  readonly source: string;
}

/**
 * Formats the report of a recorded run. If a scenario's expectation failed, `property` is reported as
 * violated.
 */
export function formatReport(
  result: RunResult,
  failure: Failure | undefined,
  property?: TestedProperty,
): string[] {
  const { lines, omittedCount } = selectLines(result, failure);
  const omitted = omittedCount === 1 ? "1 minor line" : `${omittedCount} minor lines`;
  const note = omittedCount === 0 ? [] : [`            (${omitted} omitted)`];
  // A failure is stamped with the start of its iteration, but that iteration's messages are sent later.
  const atMs = Math.max(failure?.atMs ?? 0, lines.at(-1)?.atMs ?? 0);
  const end = failure === undefined ? [] : formatViolation({ ...failure, atMs }, property);
  return [...lines.map(formatLine), ...note, ...end];
}

/** Selects the trace lines relevant to the outcome and counts the rest. */
function selectLines(
  result: RunResult,
  failure: Failure | undefined,
): { readonly lines: readonly TraceLine[]; readonly omittedCount: number } {
  const lines = groupLines(truncateAtBadResponse(dropNoise(result.lines, failure), failure));
  const kept = topLines(lines, failure, result.plan.length > 0);
  return { lines: kept, omittedCount: lines.length - kept.length };
}

/** Every line of the trace, with its time. */
export function formatTrace(lines: readonly TraceLine[]): string[] {
  return lines.map((line) => formatLine(line));
}

/** The paper's name for an invariant, or else its quoted id. */
export function invariantTitle(invariant: InvariantName): string {
  const definition = INVARIANTS[invariant];
  return "title" in definition ? definition.title : `"${invariant}"`;
}

/** Formats the end of a report: what was observed and which invariant it violates. */
function formatViolation({ invariant, detail, atMs }: Failure, property?: TestedProperty): string[] {
  const definition = invariant === "expectation" ? property : undefined;
  const { description, source } = definition ?? INVARIANTS[invariant];
  const shown = detail.split("\n").slice(0, MAX_DETAIL_LINES);
  return [
    ...shown.map((line, i) => i === 0 ? `${seconds(atMs)}  ${line}` : `            ${line}`),
    `This violates ${invariantTitle(invariant)}: ${description} (${source}).`,
  ];
}

/** Drops repeated and irrelevant lines. */
function dropNoise(lines: readonly TraceLine[], failure: Failure | undefined): TraceLine[] {
  const withClients = failure === undefined || CLIENT_INVARIANTS.has(failure.invariant);
  const key = failure?.invariant === "linearizability" ? parseKey(failure.detail) : undefined;
  const lastSent = new Map<string, string>();
  let repeated = "";
  let previous = "";
  // Messages are recorded when created but stamped with their send time, after any fsync.
  const inOrder = [...lines].sort((a, b) =>
    a.atMs - b.atMs || Number(isElectionWin(b)) - Number(isElectionWin(a))
  );
  return inOrder.filter(({ atMs, kind, text }) => {
    const stamped = `${atMs} ${text}`;
    if (stamped === previous) return false; // logged by both the fault and the host
    previous = stamped;
    switch (kind) {
      case "message": {
        // Drop repeated heartbeats and their responses, ignoring the read round.
        const content = text.replace(/; read round \d+$/, "");
        const link = LINK_AND_KIND.exec(content)?.[0] ?? content;
        if (lastSent.get(link) === content) {
          repeated = text;
          return false;
        }
        lastSent.set(link, content);
        return true;
      }
      case "lost":
        return repeated === "" || !text.endsWith(repeated);
      case "client":
        return withClients && (key === undefined || text.includes(key));
      case "note":
        return false; // rejections and the like, which the messages already show
      default:
        return true;
    }
  });
}

/**
 * Whether the line shows a node winning an election. A new leader emits its role change after sending its
 * first entries, but the report shows the role change first.
 */
function isElectionWin({ event }: TraceLine): boolean {
  return event?.kind === "role" && event.reason.code === "elected";
}

/** Drops the lines after the inconsistent response, if the failure identifies one. */
function truncateAtBadResponse(lines: TraceLine[], failure: Failure | undefined): TraceLine[] {
  const [, client, value] =
    /inconsistent(?: response)?:\n *client (\d+) got (".*?"|nothing)/.exec(failure?.detail ?? "") ??
      [];
  if (failure?.invariant !== "linearizability" || value === undefined) return lines;
  const response = `to client ${client}: ${value === "nothing" ? "no such key (" : `the value is ${value} `}`;
  const index = lines.findLastIndex(({ kind, text }) => kind === "client" && text.includes(response));
  return index < 0 ? lines : lines.slice(0, index + 1);
}

/** Matches "node 1 to node 2: " and the kind of message. Accepted and rejected appends are one kind. */
const LINK_AND_KIND = /^[^:]*: (?:append|\S+ \S+)/;

/** The key of a linearizability failure, quoted as in trace lines. */
function parseKey(detail: string): string | undefined {
  return /on key ("(?:[^"\\]|\\.)*")/.exec(detail)?.[1];
}

/** The `MAX_LINES` highest-weighted lines, plus every planned fault, since the failure may need them all. */
function topLines(
  lines: readonly TraceLine[],
  failure: Failure | undefined,
  isEachFaultNeeded: boolean,
): TraceLine[] {
  const lastCount = failure === undefined || CHECKED_AFTER_RUN.has(failure.invariant) ? 0 : LAST_LINES;
  const weightOf = createScorer(failure, isEachFaultNeeded);
  const weights = lines.map(weightOf);
  let relevant = [...lines.keys()].filter((i) => (weights[i] ?? 0) > 0);
  if (relevant.length < MIN_LINES) relevant = [...lines.keys()].slice(-MIN_LINES);
  for (const i of relevant.slice(relevant.length - lastCount)) weights[i] = Infinity;
  const kept = relevant.sort((a, b) => (weights[b] ?? 0) - (weights[a] ?? 0) || b - a)
    .filter((i, rank) => rank < MAX_LINES || (isEachFaultNeeded && lines[i]?.kind === "fault"))
    .sort((a, b) => a - b);
  return kept.flatMap((i) => lines[i] ?? []);
}

/** Returns a function that scores a line's relevance to the failure. */
function createScorer(failure: Failure | undefined, isEachFaultNeeded: boolean): (line: TraceLine) => number {
  const detail = failure?.detail ?? "";
  const [, term] = /\bterm (\d+)/.exec(detail) ?? [];
  const [, entry] = /\bentr(?:y|ies) (\d+)/.exec(detail) ?? [];
  const isAboutVotes = /\bvote|\bcampaigns|\blead/.test(detail);
  /** Occurrences of each line template. Repetitions score lower. */
  const counts = new Map<string, number>();
  let hasSeenCommit = false;
  return (line) => {
    const { kind, text, event } = line;
    if (kind === "highlight") return WEIGHTS.highlight;
    if (isRoutine(line)) return 0;
    if (isRetried(line)) return 0.5;
    let weight = WEIGHTS[kind];
    if (event?.kind === "role" && event.to === "leader") weight += 4;
    if (isAboutVotes && /(?<!pre-)\bvoted?\b/.test(text)) weight += 2;
    if (isAboutVotes && term !== undefined && new RegExp(`term ${term}\\b`).test(text)) weight += 2;
    if (entry !== undefined && mentionsEntry(text, Number(entry))) weight += 3;
    if (kind === "fault" && isEachFaultNeeded) return weight;
    // Boost the entry's first commit, which shows why losing it later is a violation.
    if (kind === "commit" && !hasSeenCommit && mentionsEntry(text, Number(entry))) {
      hasSeenCommit = true;
      return weight + 3;
    }
    const template = text.replace(/\d+/g, "#");
    const count = (counts.get(template) ?? 0) + 1;
    counts.set(template, count);
    return Math.max(0.5, weight - Math.max(0, count - 2));
  };
}

/**
 * Whether the line is about a pre-vote or a heartbeat. Reports normally leave these out, because pre-votes
 * precede every election and heartbeats carry no information.
 */
function isRoutine({ lostMessage, message = lostMessage, event }: TraceLine): boolean {
  if (event?.kind === "role") {
    return event.to === "preCandidate" || (event.from === "preCandidate" && event.to === "follower");
  }
  if (message?.type === "AppendEntriesRequest") return message.entries.length === 0;
  return message?.type === "PreVoteRequest" || message?.type === "PreVoteResponse";
}

/** Whether the line is a response that only makes the client look for the leader. */
function isRetried({ response }: TraceLine): boolean {
  if (response?.type !== "ErrorResponse") return response?.type === "RedirectResponse";
  return response.code === "noLeader" || response.code === "leadershipLost";
}

/**
 * Whether a trace line refers to the entry with this index, as in "append entries 3 to 5", "committed up to
 * entry 4" or "written at entry 4".
 */
function mentionsEntry(text: string, entry: number): boolean {
  const [, from, to = from] = /(?:append|truncated) entr(?:y|ies) (\d+)(?: to (\d+))?/.exec(text) ?? [];
  if (from !== undefined) return Number(from) <= entry && entry <= Number(to);
  return new RegExp(`(?:committed up to|written at|deleted at) entry ${entry}\\b`).test(text);
}

function formatLine({ atMs, text }: TraceLine): string {
  return `${seconds(atMs)}  ${text}`;
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(3).padStart(8)} s`;
}
