/**
 * Fences off messages from a node's earlier incarnations.
 *
 * A node that loses data rejoins as a new incarnation, recorded in the log (`rejoin.ts`). Its old data
 * directory may reappear, for example if a volume failed to mount once or an operator starts a copy. That
 * data is valid but incomplete, so its votes and acknowledgements must not count. Every quorum includes a
 * server that has the entry and enforces this.
 *
 * The incarnation number is the index of that entry, so it only increases. A lagging server may not know a
 * peer's latest incarnation. It handles that peer's requests but does not count its responses.
 *
 * An earlier incarnation is treated the same way until the entry is known to be committed, because the others
 * may have discarded the entry and elected that incarnation. This is safe even if the entry did commit: a
 * candidate without it is behind a quorum, and a server with it does not campaign as the earlier incarnation
 * (`hasCurrentIncarnations` in `state.ts`).
 *
 * A rollback within one incarnation does not change the number. The leader detects it when the node lacks
 * entries that it has acknowledged.
 *
 * @module
 */
import type { AppendEntriesResponse, IncarnationNotice } from "../../../packraft/mod.ts";
import { createRoleReason } from "../role_reasons.ts";
import { findMember } from "../membership/configurations.ts";
import type { Progress } from "../replication/progress.ts";
import { becomeRejoining } from "./rejoin_role.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId, PeerMessage } from "../types.ts";

/**
 * The message that tells a node of another cluster, or one that may be, which cluster this is. Only its type
 * and its envelope matter: no incarnation is older than 0, so the receiver has nothing to act on.
 */
export const FOREIGN_NODE_NOTICE = {
  type: "IncarnationNotice",
  term: 0,
  incarnation: 0,
  hasLostEntries: false,
} as const;

/**
 * Returns why a message must be ignored because of its sender's incarnation, or undefined. If a committed
 * incarnation has superseded the sender's, it also sends the sender an IncarnationNotice.
 */
export function checkIncarnation(
  state: ServerState,
  from: NodeId,
  incarnation: number | undefined,
  message: PeerMessage,
): string | undefined {
  const known = findMember(state.configuration, from)?.incarnation;
  if (
    incarnation === undefined || known === undefined || state.rules.countsForIncarnation(incarnation, known)
  ) return undefined;
  const committed = findMember(state.committedConfiguration, from)?.incarnation ?? 0;
  // Tell the sender that it is superseded, which makes it rejoin, only if the newer incarnation is committed.
  // An uncommitted entry may still be truncated.
  if (incarnation < committed) notify(state, from, committed, false);
  if (!isCounted(message) && state.rules.acceptsRequestFrom(incarnation, committed, known)) return undefined;
  return incarnation > known
    ? "sender's incarnation is not known yet"
    : `sender's incarnation ${incarnation} was superseded by ${known}`;
}

/**
 * Whether a message is of a kind that counts towards a quorum, and so must come from the sender's known
 * incarnation. All responses are, except a pre-vote's `removed` rejection: a removed server never learns of
 * its peers' later incarnations, but must still accept that rejection from them.
 */
function isCounted(message: PeerMessage): boolean {
  if (message.type === "PreVoteResponse") return message.rejection !== "removed";
  return message.type.endsWith("Response");
}

function notify(state: ServerState, to: NodeId, incarnation: number, hasLostEntries: boolean): void {
  state.outbox.send({
    to,
    message: { type: "IncarnationNotice", term: state.currentTerm, incarnation, hasLostEntries },
  });
}

/** Rejoins if a peer reports that this server is superseded or has lost entries. */
export function handleIncarnationNotice(state: ServerState, from: NodeId, notice: IncarnationNotice): void {
  const { incarnation, hasLostEntries } = notice;
  const isNew = incarnation > state.incarnation || (incarnation === state.incarnation && hasLostEntries);
  if (state.role.name === "rejoining" || !isNew) return;
  // An incarnation that is newer than this node's removal means that the node has been added back.
  if (incarnation > (state.removal?.index ?? Infinity)) state.removal = undefined;
  state.outbox.emit({ kind: "superseded", reportedBy: from, incarnation });
  // Report a duplicate node id (a fatal error) before rejoining. A rejoin would supersede the other process
  // with this id, and could make that process exit too.
  if (incarnation > state.incarnation && state.duplicateIds.isDetected(state.nowMs)) {
    state.outbox.emit({ kind: "duplicateNodeId", reportedBy: from });
  }
  // A notice for this node's current incarnation means that the leader found acknowledged entries missing:
  // the disk was rolled back. Persist that fact, or the disk would look intact after a restart. A newer
  // incarnation needs no such mark, because the replicated log records it.
  if (incarnation === state.incarnation) state.markRolledBack();
  becomeRejoining(state, "damaged", createRoleReason("supersededByPeer", from));
}

/**
 * Starts rejoining if this leaderless voter's own log records a later incarnation of it. Such a voter cannot
 * campaign, so no peer would notify it. It would keep reporting an intact disk, and restored servers would
 * wait for it to become leader.
 */
export function maybeRejoinIfSuperseded(state: ServerState): void {
  const incarnation = findMember(state.configuration, state.id)?.incarnation ?? 0;
  if (state.role.name === "rejoining" || !state.isVoter || incarnation <= state.incarnation) return;
  becomeRejoining(state, "damaged", createRoleReason("supersededByLog", incarnation));
}

/**
 * Detects a follower that lacks an entry that it has acknowledged, and tells it to rejoin. `response` is a
 * rejection and may just be delayed, so the leader concludes that the follower's disk was rolled back only if
 * the rejection recurs in a later heartbeat round.
 */
export function maybeDetectLostEntries(
  state: ServerState,
  leader: Leader,
  from: NodeId,
  progress: Progress,
  response: AppendEntriesResponse,
): void {
  const { conflictTerm, conflictIndex, prevLogIndex, readRound } = response;
  const { suspicion, matchIndex } = progress;
  // The index of an entry that the follower lacks. Either its log has another term at `prevLogIndex`, or its
  // log ends just before `conflictIndex`.
  const missingIndex = conflictTerm > 0 ? prevLogIndex : conflictIndex;
  if (missingIndex > matchIndex) return;
  if (suspicion === undefined || missingIndex > suspicion.matchIndex) {
    // The follower seems to lack an entry that it acknowledged, but this rejection may be a delayed one from
    // before the acknowledgement. Start a new heartbeat round: a rejection in that round proves the loss.
    progress.suspicion = { round: ++leader.reads.round, matchIndex };
    return;
  }
  const member = findMember(state.configuration, from);
  if (readRound < suspicion.round || member === undefined) return;
  state.outbox.emit({ kind: "followerLostEntries", node: from, matchIndex, missingIndex });
  notify(state, from, member.incarnation, true);
  progress.suspicion = undefined;
}

/**
 * Stops suspecting a follower of data loss once it accepts a request that was sent after the suspicion arose.
 * Its earlier rejection was only a delayed message.
 */
export function maybeClearSuspicion(progress: Progress, { readRound }: AppendEntriesResponse): void {
  if (readRound >= (progress.suspicion?.round ?? Infinity)) progress.suspicion = undefined;
}
