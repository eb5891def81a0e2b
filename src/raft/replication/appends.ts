/**
 * What a leader sends: entries, and heartbeats.
 *
 * A leader does not send at once when it is told something. It notes it, and {@linkcode flushAppends} sends each
 * follower what it lacks when the replica asks what is to be done. So everything that arrived together travels
 * together.
 *
 * @module
 */
import { currentAtMs } from "../time/staleness.ts";
import { hashIndexFor, moveHashIndex, noteVerdictSent } from "../integrity/divergence.ts";
import { followMembers } from "./followers.ts";
import { NO_ROUND, wantsAnswer } from "./heartbeats.ts";
import { maySendEntries, noteSent, type Progress } from "./progress.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId } from "../types.ts";

/** The most entries in one request; the wire allows no more. */
const MAX_ENTRIES = 16_384;
/** The most that are read from the disk for one. That takes about 2 ms. */
const MAX_UNLOADED_ENTRIES = 1_024;
/**
 * With this many requests under way, the leader reads one more from the disk in each turn. Reading a whole window at
 * once would hold up everything else; and with a small window a distant follower would never catch up.
 */
const UNLOADED_AT_ONCE = 2;

/** Sends every follower what it lacks, as far as its window allows. */
export function flushAppends(state: ServerState): void {
  if (state.role.name !== "leader") return;
  for (const [to, progress] of state.role.progress) {
    while (hasEntriesToSend(state, progress)) sendAppend(state, state.role, to, progress);
    if (awaitsCommit(state, progress)) sendAppend(state, state.role, to, progress);
  }
}

/** Sends every follower a request now, empty if there is nothing to send: it says that this leader lives. */
export function broadcastHeartbeat(state: ServerState, leader: Leader): void {
  leader.heartbeatDueMs = state.nowMs + state.options.heartbeatMs;
  leader.reads.round++;
  moveHashIndex(state, leader);
  followMembers(state, leader);
  for (const [to, progress] of leader.progress) sendAppend(state, leader, to, progress);
}

/** Whether the follower lacks entries, and its window has room for them. */
function hasEntriesToSend({ log, options, nowMs }: ServerState, progress: Progress): boolean {
  if (progress.nextIndex > log.lastIndex || !maySendEntries(progress, options)) return false;
  return progress.nextIndex > log.loadedAfter || progress.inflight.length < UNLOADED_AT_ONCE ||
    progress.unloadedSentMs < nowMs;
}

/**
 * Whether a commit is worth a request of its own. A follower learns of it with the next entries or heartbeat anyway,
 * but its watchers should not wait for those. While entries are under way the leader waits for their answer: so a busy
 * one sends nothing more, and a dead follower gets nothing more.
 */
function awaitsCommit({ commitIndex }: ServerState, progress: Progress): boolean {
  return progress.isWatched && progress.sentCommitIndex < commitIndex && progress.mode === "replicate" &&
    progress.inflight.length === 0;
}

/** Sends a request with the next entries, or an empty one if there are none to send. */
function sendAppend(state: ServerState, leader: Leader, to: NodeId, progress: Progress): void {
  // A follower that is sent a snapshot must hear that the leader lives: it gets a request that fits every log.
  const fits = progress.mode !== "snapshot" &&
    !state.rules.needsSnapshot(progress.nextIndex, state.log.base.index);
  const prevLogIndex = fits ? state.rules.prevLogIndexFor(progress.nextIndex) : 0;
  const maxEntries = progress.nextIndex > state.log.loadedAfter ? MAX_ENTRIES : MAX_UNLOADED_ENTRIES;
  const span = fits && hasEntriesToSend(state, progress)
    ? state.log.spanOfBytes(progress.nextIndex, state.options.maxAppendBytes, maxEntries)
    : undefined;
  const entries = span === undefined ? [] : state.log.slice(progress.nextIndex - 1, span.upTo);
  const isAsking = span !== undefined || wantsAnswer(state, leader, to, progress);
  if (isAsking && progress.askedMs < progress.heardMs) progress.askedMs = state.nowMs;
  const { divergesAt, otherHash } = progress.comparison;
  const message = {
    type: "AppendEntriesRequest",
    term: state.currentTerm,
    prevLogIndex,
    prevLogTerm: state.log.termAt(prevLogIndex) ?? 0,
    leaderCommit: state.commitIndex,
    readRound: isAsking ? leader.reads.round : NO_ROUND,
    hashIndex: hashIndexFor(leader, progress.comparison),
    divergesAt,
    wrongHash: divergesAt === 0 ? 0 : otherHash,
    currentAtMs: currentAtMs(state, leader, to, progress.readings),
    entries,
  } as const;
  const isUnloaded = span !== undefined && entries.length === 0;
  state.outbox.send(isUnloaded ? { to, message, unloadedUpTo: span.upTo } : { to, message });
  if (isUnloaded) progress.unloadedSentMs = state.nowMs;
  progress.sentCommitIndex = state.commitIndex;
  noteVerdictSent(progress.comparison);
  if (span !== undefined) noteSent(progress, span.upTo, span.bytes);
}
