/**
 * Log replication (section 5.3) and commitment (5.3, 5.4.2): what a follower does with entries, and a leader with the
 * answers. Sending them is in `appends.ts`.
 *
 * @module
 */
import type { AppendEntriesRequest, AppendEntriesResponse } from "../../../packraft/mod.ts";
import { compareStates, hashAnswer, noteDivergence } from "../integrity/divergence.ts";
import { LAST_NUMBER } from "../integrity/range_checks.ts";
import { lastIndexAfter } from "../log/entry_span.ts";
import { memberOf } from "../membership/configurations.ts";
import { appendMembers, whyNotYet } from "../membership/membership.ts";
import { maybeLeave, maybeNoteRemoved } from "../membership/removal.ts";
import { maybeNoteForgetful } from "../rejoin/incarnations.ts";
import type { Leader } from "../role.ts";
import { formatRoleReason } from "../role_reasons.ts";
import type { ServerState } from "../state.ts";
import { noteCurrent, noteReading, ownClockMs } from "../time/staleness.ts";
import { takeStamp } from "../time/timestamps.ts";
import { appendNoop, becomeFollower, noteLeader } from "../transitions.ts";
import type { Entry, NodeId, Proposal, RaftEvent } from "../types.ts";
import { maybeNoteMoves, noteHeard } from "./followers.ts";
import { NO_ROUND } from "./heartbeats.ts";
import { becomeProbe, maybeAdvance, type Progress } from "./progress.ts";

/** For how many election timeouts a leader must contradict a committed entry to prove that it means it. */
const CONTRADICTED_TIMEOUTS = 10;

// --------------------------------------------------------------------------------------- the leader

/** Appends clients' commands to the leader's log; any other server refuses them. */
export function handlePropose(state: ServerState, proposals: readonly Proposal[]): void {
  let isFirst = true;
  for (const { token, count, data } of proposals) {
    if (state.role.name !== "leader") {
      state.outbox.refuse({ token, reason: "notLeader" });
      continue;
    }
    if (state.role.transfer !== undefined) {
      state.outbox.refuse({ token, reason: "handingOver" });
      continue;
    }
    if (state.log.lastIndex > LAST_NUMBER - (count ?? 1)) {
      const detail =
        "the log has come to the last entry that there is: read the data, and write it into a new cluster";
      state.outbox.refuse({ token, reason: "failedPrecondition", code: "logAtEnd", detail });
      continue;
    }
    const index = state.log.lastIndex + 1;
    const term = state.currentTerm;
    const headers = isFirst ? takeStamp(state).headers : undefined;
    isFirst = false;
    state.appendEntry(entryOf(index, term, count, headers, data));
    state.outbox.accept({ token, index, term });
  }
}

/** Field by field: spreading one object into another costs several times as much. */
function entryOf(
  index: number,
  term: number,
  count: number | undefined,
  headers: Uint8Array | undefined,
  data: Uint8Array,
): Entry {
  const kind = "command";
  if (count === undefined) {
    return headers === undefined ? { index, term, kind, data } : { index, term, kind, headers, data };
  }
  return headers === undefined
    ? { index, term, kind, count, data }
    : { index, term, kind, count, headers, data };
}

/** Something is due in the state machine, which knows the time only from the log. */
export function handleLogTime(state: ServerState): void {
  if (state.role.name !== "leader" || state.role.transfer !== undefined || state.isAtEnd()) return;
  appendNoop(state, takeStamp(state));
}

/**
 * Steps down when no quorum has been heard from: another leader serves the clients better (thesis, 6.2). Silence counts
 * from the question. An idle leader seldom asks: if silence counted from the last answer, a short stall could depose
 * it.
 */
export function checkQuorum(state: ServerState, leader: Leader): void {
  const since = state.nowMs - state.options.electionTimeoutMs.max;
  let heard = state.isVoter ? 1 : 0;
  for (const [node, { heardMs, askedMs }] of leader.progress) {
    if (Math.max(heardMs, askedMs) >= since && state.isCounted(node)) heard++;
  }
  if (heard < state.quorum) {
    becomeFollower(
      state,
      state.currentTerm,
      0,
      formatRoleReason("quorumLost", heard, state.voters.length),
    );
  }
}

export function handleAppendEntriesResponse(
  state: ServerState,
  from: NodeId,
  response: AppendEntriesResponse,
): void {
  if (state.role.name !== "leader" || !state.rules.countsForTerm(response.requestTerm, state.currentTerm)) {
    return;
  }
  const progress = state.role.progress.get(from);
  if (progress === undefined) return;
  if (Math.max(response.matchIndex, response.prevLogIndex) > state.log.lastIndex) {
    state.outbox.tellIgnored(from, "AppendEntriesResponse", "answers entries that were never sent");
    return;
  }
  if (response.readRound > state.role.reads.round) {
    state.outbox.tellIgnored(from, "AppendEntriesResponse", "answers a round that was never begun");
    return;
  }
  if (!state.rules.isOfThisLife(response.readRound, progress.sinceRound)) return;
  noteHeard(state, progress);
  if (response.readRound >= progress.readRound) progress.level = state.levels.get(from);
  progress.readRound = Math.max(progress.readRound, response.readRound);
  if (response.hashIndex > 0) progress.keptUpMs = state.nowMs;
  progress.isWatched = response.isWatched;
  noteReading(state.role, progress.readings, response.clockMs);
  compareStates(state, state.role, from, response);
  if (state.rules.acknowledges(response.success)) {
    if (response.readRound >= (progress.doubt?.round ?? Infinity)) progress.doubt = undefined;
    if (maybeAdvance(progress, response.matchIndex)) maybeCommit(state);
    if (state.role.name === "leader") maybePromote(state, state.role, from, progress);
  } else {
    maybeNoteForgetful(state, state.role, from, progress, response);
    maybeBackUp(state, progress, response);
  }
}

/** Commits what a quorum has (section 5.3), if it is of this term (5.4.2). */
export function maybeCommit(state: ServerState): void {
  if (state.role.name !== "leader") return;
  const { role: { progress }, log } = state;
  const matchIndexes = state.voters.map((voter) =>
    voter === state.id
      ? state.rules.ownMatchIndex(log.durableIndex, log.lastIndex)
      : progress.get(voter)?.matchIndex ?? 0
  );
  const index = state.rules.quorumIndex(matchIndexes, state.quorum);
  if (!state.rules.mayCommit(state.log.termAt(index) ?? 0, state.currentTerm)) return;
  const before = state.committedConfiguration;
  advanceCommit(state, index);
  maybeNoteMoves(state, state.role, before);
  maybeLeave(state);
}

/**
 * Tries further back after a refusal, unless the refusal answers a request that is no longer the newest. The leader
 * never goes back behind what the follower has acknowledged. A follower that refuses such entries has lost them from
 * its disk (`incarnations.ts`): if the leader sent them again at once, the follower would refuse at once, without end.
 */
function maybeBackUp(state: ServerState, progress: Progress, response: AppendEntriesResponse): void {
  if (response.prevLogIndex <= progress.matchIndex || progress.mode === "snapshot") return;
  if (progress.mode === "probe" && response.prevLogIndex !== progress.nextIndex - 1) return;
  const lastIndexOfTerm = state.log.lastIndexOfTerm(response.conflictTerm, response.prevLogIndex);
  const nextIndex = state.rules.nextIndexAfter(response, lastIndexOfTerm);
  becomeProbe(progress, state.log.beginningOf(nextIndex)); // a batch is sent whole
}

// ------------------------------------------------------------------------------------- the follower

/** Takes entries from a leader, or says where they stop fitting. The term is currentTerm or past. */
export function handleAppendEntriesRequest(
  state: ServerState,
  from: NodeId,
  request: AppendEntriesRequest,
): void {
  if (request.term < state.currentTerm) {
    reject(state, from, request, "staleTerm");
    return;
  }
  if (state.role.name === "leader") {
    state.outbox.tellIgnored(from, request.type, "two leaders in one term");
    return;
  }
  if (state.rules.yieldsToLeader(state.role.name)) {
    becomeFollower(state, request.term, from, formatRoleReason("leaderFound", from, request.term));
  }
  noteLeader(state, from);
  // This keeps the newest round, not the highest: otherwise the server would repeat one damaged number for ever.
  if (request.readRound !== NO_ROUND) state.heardRound = request.readRound;

  const ownTerm = state.log.termAt(request.prevLogIndex);
  // What a snapshot stands for is committed, and so the same in every leader's log.
  const isCompacted = request.prevLogIndex < state.log.base.index;
  if (!isCompacted && !state.rules.prevMatches(ownTerm, request.prevLogTerm)) {
    reject(state, from, request, ownTerm === undefined ? "logTooShort" : "termConflict");
    return;
  }
  if (!appendNew(state, from, request.entries)) return;
  const matchIndex = state.rules.matchIndexAfter(
    request.prevLogIndex,
    countOf(request.entries),
    state.log.lastIndex,
  );
  advanceCommit(state, state.rules.followerCommitIndex(request.leaderCommit, matchIndex));
  maybeNoteRemoved(state, request.leaderCommit);
  noteDivergence(state, request);
  noteCurrent(state, request.currentAtMs, request.leaderCommit);
  if (request.entries.length === 0 && request.readRound === NO_ROUND) return;
  // A request without entries only asks whether this server follows. It gets its answer whatever the disk does.
  const isPromise = request.entries.length > 0;
  const { hashIndex, stateHash } = hashAnswer(state, request.hashIndex);
  const message = {
    type: "AppendEntriesResponse",
    term: state.currentTerm,
    requestTerm: request.term,
    success: true,
    matchIndex: isPromise ? matchIndex : Math.min(matchIndex, state.log.durableIndex),
    prevLogIndex: request.prevLogIndex,
    conflictTerm: 0,
    conflictIndex: 0,
    readRound: request.readRound,
    hashIndex,
    stateHash,
    clockMs: ownClockMs(state),
    isWatched: state.isWatched,
  } as const;
  if (isPromise) state.outbox.promise({ to: from, message });
  else state.outbox.promiseTerm({ to: from, message });
}

/**
 * Appends the entries that the log does not have yet, after removing what conflicts with them (Figure 2, AppendEntries,
 * steps 3 and 4). Returns false, and changes nothing, if that would remove a committed entry: then the sender is wrong.
 */
function appendNew(state: ServerState, from: NodeId, entries: readonly Entry[]): boolean {
  const firstNew = entries.findIndex((entry) => {
    if (entry.index <= state.log.base.index) return false;
    const ownTerm = state.log.termAt(entry.index);
    return ownTerm === undefined || state.rules.conflicts(ownTerm, entry.term);
  });
  const first = firstNew < 0 ? undefined : entries[firstNew]; // looking up place -1 is very slow
  if (first === undefined) return true;
  if (state.log.beginningOf(first.index) !== first.index) {
    state.outbox.tellIgnored(
      from,
      "AppendEntriesRequest",
      `would part the batch that has entry ${first.index}`,
    );
    return false;
  }
  if (first.index <= state.commitIndex) {
    state.outbox.tellIgnored(from, "AppendEntriesRequest", `contradicts the committed entry ${first.index}`);
    noteContradiction(state, from, first.index);
    return false;
  }
  if (first.index <= state.log.lastIndex) {
    const lastLogIndex = state.log.lastIndex;
    state.truncateAfter(first.index - 1);
    state.outbox.tell({ kind: "truncated", after: first.index - 1, lastLogIndex });
  }
  for (const entry of entries.slice(firstNew)) state.appendEntry(entry);
  state.clocks.stampedMs = state.clocks.ranMs;
  return true;
}

/**
 * A single contradiction may be a message that the sender's memory has damaged. If the leader goes on, the other
 * servers have another past: they were started from older files, which lack what is committed here. Without this report
 * the server would wait for them for ever.
 */
function noteContradiction(state: ServerState, leader: NodeId, index: number): void {
  if (state.role.name !== "follower") return;
  const { role: { contradiction: last }, nowMs } = state;
  const limitMs = CONTRADICTED_TIMEOUTS * state.options.electionTimeoutMs.max;
  const sinceMs = last?.index === index && nowMs - last.saidMs < limitMs ? last.sinceMs : nowMs;
  state.role.contradiction = { index, sinceMs, saidMs: nowMs };
  if (nowMs - sinceMs < limitMs) return;
  state.outbox.tell({ kind: "contradicted", leader, index });
  state.role.contradiction = undefined;
}

function reject(
  state: ServerState,
  from: NodeId,
  request: AppendEntriesRequest,
  reason: Extract<RaftEvent, { kind: "entriesRejected" }>["reason"],
): void {
  const { prevLogIndex, term } = request;
  state.outbox.tell({ kind: "entriesRejected", from, term, prevLogIndex, reason });
  const isConflict = reason === "termConflict";
  // Where the logs differ is no promise about entries: a full disk must not keep the leader from finding it out.
  state.outbox.promiseTerm({
    to: from,
    message: {
      type: "AppendEntriesResponse",
      term: state.currentTerm,
      requestTerm: term,
      success: false,
      matchIndex: 0,
      prevLogIndex,
      conflictTerm: isConflict ? state.log.termAt(prevLogIndex) ?? 0 : 0,
      conflictIndex: isConflict ? state.log.firstIndexOfTermAt(prevLogIndex) : state.log.lastIndex + 1,
      readRound: reason === "staleTerm" ? 0 : request.readRound,
      hashIndex: 0,
      stateHash: 0,
      clockMs: ownClockMs(state),
      isWatched: state.isWatched,
    },
  });
}

/** How many indexes these entries take. */
function countOf(entries: readonly Entry[]): number {
  const [first] = entries;
  return first === undefined ? 0 : lastIndexAfter(first, entries) - first.index + 1;
}

// --------------------------------------------------------------------------------------------- both

function advanceCommit(state: ServerState, index: number): void {
  const upTo = state.log.endUpTo(Math.min(index, state.log.lastIndex));
  if (upTo <= state.commitIndex) return;
  state.commitIndex = upTo;
  state.outbox.tell({ kind: "committed", upTo });
}

/**
 * A new server begins as a learner. It gets everything and counts for nothing. The leader makes it a voter when it has
 * caught up, so the cluster never waits for a server that still has the whole log to load.
 *
 * It must also have made the leader's state of that log. A learner with another state is told so, and stops. A second
 * voter with another state would stop the leader instead (`divergence.ts`).
 *
 * Makes a learner a voter when it has caught up. Called when it has acknowledged something.
 */
function maybePromote(state: ServerState, leader: Leader, node: NodeId, progress: Progress): void {
  const member = memberOf(state.configuration, node);
  // A member that has begun under this leader gets its vote when it has an entry of the leader's term. A voter that
  // cannot vote makes majorities larger and helps with none.
  if (member?.role !== "learner" || progress.matchIndex < leader.termStartIndex) return;
  const { matchIndex, catchUp: { upTo, beganMs } } = progress;
  const passMs = state.nowMs - beganMs;
  if (matchIndex >= upTo) progress.catchUp = { upTo: state.log.lastIndex, beganMs: state.nowMs };
  if (!state.rules.isCaughtUp(matchIndex, upTo, passMs, state.options.electionTimeoutMs.min)) return;
  const { agreesUpTo, differsAt, toldAt } = progress.comparison;
  if (differsAt > 0 || toldAt > 0 || !state.rules.trustsState(agreesUpTo, member.life)) return;
  // Its address, or the leader's, may be wrong since a move. With such a voter there may be no majority to correct it.
  if (progress.readRound < progress.movedRound) return;
  if (leader.transfer !== undefined || whyNotYet(state, leader) !== undefined) return;
  const { members } = state.configuration;
  appendMembers(
    state,
    leader,
    members.map((each) => each.id === node ? { ...each, role: "voter" } : each),
  );
}
