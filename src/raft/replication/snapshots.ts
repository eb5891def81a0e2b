/**
 * Log compaction and snapshot transfer (section 7).
 *
 * The replica does the I/O: it reads the chunks in `Ready.chunksToSend`, and stores and then reports those in
 * `Ready.chunksToStore`. Each response carries the follower's offset, so a transfer resumes after a lost or
 * duplicated message, or under a new leader with the same snapshot.
 *
 * During a transfer the follower still gets heartbeats, with prevLogIndex 0 so that they match any log.
 *
 * @module
 */
import type { InstallSnapshotRequest, InstallSnapshotResponse } from "../../../packraft/mod.ts";
import { createRoleReason } from "../role_reasons.ts";
import { maybeFreshen } from "../time/staleness.ts";
import { abortSearch } from "../integrity/divergence.ts";
import { recordContact } from "./followers.ts";
import {
  becomeProbe,
  becomeSnapshot,
  maybeAdvance,
  type Progress,
  type SnapshotTransfer,
} from "./progress.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import { becomeFollower, recordLeaderContact } from "../transitions.ts";
import type { Configuration, LogPosition, NodeId } from "../types.ts";

/**
 * Compacts the log after a snapshot at `index` becomes durable, retaining some entries for slow followers.
 */
export function handleSnapshotTaken(state: ServerState, index: number): void {
  const term = state.log.termAt(index);
  if (term === undefined || index > state.lastApplied || index <= state.snapshot.index) return;
  state.snapshot = { index, term };
  // Entries that the snapshot covers are now durable, even if a full disk still blocks writing them to the
  // log.
  state.log.markDurable(index);
  state.log.compact(Math.min(
    state.log.findCompactionIndex(state.options.keptLogBytes, index),
    oldestTransfer(state),
  ));
  state.configurations.compact(state.log.base.index);
}

/** Compacts unreadable entries that the snapshot covers, so that followers get the snapshot instead. */
export function handleEntriesUnreadable(state: ServerState, upTo: number): void {
  if (upTo > state.applyingIndex) state.pauseApplying(state.options.heartbeatMs);
  state.log.compact(Math.min(upTo, state.snapshot.index));
  state.configurations.compact(state.log.base.index);
}

/**
 * Returns the index after which entries should stay on disk, for a snapshot transfer or a slightly lagging
 * follower.
 */
export function retainAfter(state: ServerState): number {
  const { role, log, options } = state;
  if (role.name !== "leader") return Infinity;
  const lagging = [...role.progress.values()].map(({ matchIndex }) => matchIndex).filter((index) =>
    index < log.loadedAfter && index >= log.findCompactionIndex(options.keptLogBytes, state.lastApplied)
  );
  return Math.min(...lagging, oldestTransfer(state));
}

/**
 * Returns the lowest index of any snapshot that is being sent to a follower, ignoring stalled transfers, or
 * Infinity if there is none. That follower will need the entries after this index.
 */
function oldestTransfer(state: ServerState): number {
  if (state.role.name !== "leader") return Infinity;
  const indexes = [...state.role.progress.values()].map(({ transfer }) =>
    transfer === undefined || isStalled(state, transfer) ? Infinity : transfer.index
  );
  return Math.min(...indexes, Infinity);
}

/**
 * Whether a snapshot transfer has made no progress for too long. A stalled transfer no longer holds back
 * compaction.
 */
function isStalled(state: ServerState, transfer: SnapshotTransfer): boolean {
  return state.nowMs - transfer.progressMs > STALLED_AFTER_TIMEOUTS * state.electionTimeout.maxMs;
}

/**
 * After this many election timeouts without progress, a snapshot transfer counts as stalled and no longer
 * holds back compaction. The value tolerates a slow link while bounding log growth.
 */
const STALLED_AFTER_TIMEOUTS = 20;
/** The maximum retransmission timeout for a chunk, in election timeouts. */
const LONGEST_WAIT_TIMEOUTS = 10;

// --------------------------------------------------------------------------------------- the leader

/** Sends the next chunk to each follower that needs compacted entries. */
export function flushSnapshots(state: ServerState): void {
  if (state.role.name !== "leader") return;
  for (const [to, progress] of state.role.progress) {
    maybeStartTransfer(state, to, progress);
    const { transfer } = progress;
    if (transfer === undefined || transfer.sentMs !== undefined) continue;
    transfer.sentMs = state.nowMs;
    const { index, offset } = transfer;
    state.outbox.sendChunk({ to, term: state.currentTerm, index, offset });
  }
}

function maybeStartTransfer(state: ServerState, to: NodeId, progress: Progress): void {
  if (!state.rules.needsSnapshot(progress.nextIndex, state.log.base.index)) return;
  // Keep the current transfer as long as the log still has the entries that follow its snapshot. Otherwise,
  // or if the transfer has stalled and a newer snapshot exists, start over with the newest snapshot.
  const { transfer } = progress;
  const isUseful = transfer !== undefined && transfer.index >= state.log.base.index &&
    (transfer.index === state.snapshot.index || !isStalled(state, transfer));
  if (isUseful) return;
  becomeSnapshot(
    progress,
    state.snapshot.index,
    state.nowMs,
    state.options.electionTimeoutMs.min + progress.roundTripMs,
  );
  state.outbox.emit({ kind: "sendingSnapshot", to, index: state.snapshot.index });
}

/**
 * Marks the snapshot transfer to `to` as stalled after a chunk could not be read, so that a newer snapshot
 * replaces it immediately. Otherwise the follower, and any writes that need it for a quorum, would wait for
 * many election timeouts.
 */
export function handleChunkUnreadable(state: ServerState, to: NodeId): void {
  const transfer = state.role.name === "leader" ? state.role.progress.get(to)?.transfer : undefined;
  if (transfer !== undefined) transfer.progressMs = -Infinity;
}

/** Schedules timed-out chunks for retransmission. Called on each heartbeat. */
export function resendChunks(state: ServerState, leader: Leader): void {
  const longestMs = LONGEST_WAIT_TIMEOUTS * state.options.electionTimeoutMs.max;
  for (const { transfer, lastContactMs } of leader.progress.values()) {
    if (transfer?.sentMs === undefined || state.nowMs - transfer.sentMs < transfer.waitMs) continue;
    // Don't resend to a follower that has been silent since the chunk was sent. It is probably down or
    // unreachable, and will respond to a heartbeat when it is back.
    if (lastContactMs < transfer.sentMs) continue;
    transfer.sentMs = undefined;
    transfer.waitMs = Math.min(transfer.waitMs * 2, longestMs);
  }
}

export function handleInstallSnapshotResponse(
  state: ServerState,
  from: NodeId,
  response: InstallSnapshotResponse,
): void {
  if (state.role.name !== "leader" || !state.rules.countsForTerm(response.requestTerm, state.currentTerm)) {
    return;
  }
  const progress = state.role.progress.get(from);
  if (
    progress === undefined || !state.rules.isFromCurrentIncarnation(response.readRound, progress.sinceRound)
  ) return;
  const neverSent = response.lastIncludedIndex > state.snapshot.index
    ? "snapshot that was never sent"
    : response.readRound > state.role.reads.round
    ? "round that was never started"
    : undefined;
  if (neverSent !== undefined) {
    state.outbox.emitIgnored(from, response.type, "unsolicited", `refers to a ${neverSent}`);
    return;
  }
  recordContact(state, progress);
  // Lower the follower's recorded feature level if it has been downgraded. Never raise the level here,
  // because this response may be a delayed one from before a downgrade.
  if (progress.level !== undefined) progress.level = Math.min(progress.level, state.levels.get(from) ?? 0);
  const { transfer } = progress;
  if (response.installed) {
    maybeAdvance(progress, response.lastIncludedIndex);
    if (transfer !== undefined && transfer.index <= progress.matchIndex) {
      abortSearch(progress.comparison);
      becomeProbe(progress, progress.matchIndex + 1);
    }
  } else if (transfer?.index === response.lastIncludedIndex) {
    updateOffset(state, transfer, response.nextOffset);
  }
}

function updateOffset(state: ServerState, transfer: SnapshotTransfer, offset: number): void {
  if (offset === transfer.offset && transfer.sentMs !== undefined) {
    // A duplicate response: the requested chunk is already in flight. Resending would perpetuate the
    // duplicates and saturate a slow link.
    transfer.sentMs = state.nowMs;
    return;
  }
  if (offset > 0 && offset < transfer.offset && transfer.sentMs !== undefined) {
    // Record the lower offset, but send no chunk yet. This is probably a delayed response, since a follower
    // that starts over asks for offset 0, and answering each of those would multiply the duplicates with
    // every round trip. If the response is current after all, the next retransmission starts at this offset.
    transfer.offset = offset;
    return;
  }
  if (offset > transfer.offset) {
    // Base the retransmission timeout on how long this chunk took. With a shorter timeout, a slow link would
    // carry every chunk twice.
    const { min, max } = state.options.electionTimeoutMs;
    const chunkMs = state.nowMs - (transfer.sentMs ?? state.nowMs);
    transfer.waitMs = Math.min(Math.max(min + 2 * chunkMs, transfer.waitMs / 2), LONGEST_WAIT_TIMEOUTS * max);
  }
  if (offset > transfer.highestOffset) {
    transfer.highestOffset = offset;
    transfer.progressMs = state.nowMs;
  }
  transfer.offset = offset;
  transfer.sentMs = undefined;
}

// ------------------------------------------------------------------------------------- the follower

/**
 * Handles a snapshot chunk from the leader (Figure 13). The chunk is passed to the replica to store, unless
 * this server has already applied the snapshot's entries. The request's term is at most currentTerm.
 */
export function handleInstallSnapshotRequest(
  state: ServerState,
  from: NodeId,
  request: InstallSnapshotRequest,
): void {
  if (request.term < state.currentTerm) {
    return respond(state, from, request.term, request.lastIncludedIndex, 0, false);
  }
  if (state.role.name === "leader") {
    const reason = "two leaders in one term";
    return state.outbox.emitIgnored(from, request.type, "twoLeaders", reason);
  }
  if (state.rules.yieldsToLeader(state.role.name)) {
    becomeFollower(state, request.term, from, createRoleReason("leaderFound", from, request.term));
  }
  recordLeaderContact(state, from);
  if (request.lastIncludedIndex <= state.lastApplied) {
    // Report the snapshot as installed, because this server has already applied its entries. They are
    // committed, so they match the leader's.
    return respond(state, from, request.term, request.lastIncludedIndex, request.totalBytes, true);
  }
  state.outbox.storeChunk({ from, request });
}

/** Acknowledges a chunk that was stored, or made redundant by entries applied in the meantime. */
export function handleChunkStored(
  state: ServerState,
  from: NodeId,
  lastIncludedIndex: number,
  nextOffset: number,
): void {
  const isApplied = lastIncludedIndex <= state.lastApplied;
  // Stop applying entries while receiving a snapshot that will replace the whole log. Applying a backlog
  // slows the transfer severalfold, and the leader may need this follower to commit writes.
  if (lastIncludedIndex > state.log.lastIndex && nextOffset > 0) {
    state.pauseApplying(state.options.electionTimeoutMs.min);
  }
  respond(state, from, state.currentTerm, lastIncludedIndex, nextOffset, isApplied);
}

/**
 * Updates the log and the commit and applied indexes for a snapshot received from `from`, and acknowledges
 * it. Called once the snapshot is durable and the state machine has been restored from it.
 */
export function handleSnapshotInstalled(
  state: ServerState,
  from: NodeId,
  position: LogPosition,
  configuration: Configuration,
): void {
  if (position.index <= state.lastApplied) return;
  state.installSnapshot(position, configuration);
  state.appliesFromMs = -Infinity;
  maybeFreshen(state);
  state.outbox.emit({ kind: "snapshotInstalled", from, index: position.index });
  respond(state, from, state.currentTerm, position.index, 0, true);
}

function respond(
  state: ServerState,
  to: NodeId,
  requestTerm: number,
  lastIncludedIndex: number,
  nextOffset: number,
  installed: boolean,
): void {
  state.outbox.sendAfterPersist({
    to,
    message: {
      type: "InstallSnapshotResponse",
      term: state.currentTerm,
      requestTerm,
      lastIncludedIndex,
      nextOffset,
      installed,
      readRound: state.leaderRound,
    },
  });
}
