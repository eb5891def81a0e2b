/**
 * Role transitions (Figure 4). Each replaces the entire role state and emits the reason.
 *
 * @module
 */
import { findFoundingLevels } from "./membership/feature_levels.ts";
import { newReadings } from "./time/clock_readings.ts";
import { newProgress } from "./replication/progress.ts";
import { openElection, type Role } from "./role.ts";
import { newFollower, type ServerState } from "./state.ts";
import { recordLeadershipEnd, recordWorkingLeader, takeFirstTimestamp } from "./time/timestamps.ts";
import type { NodeId } from "./types.ts";
import type { RoleReason } from "./role_reasons.ts";

/** Becomes a follower in `term`, which must be at least currentTerm. `leader` is 0 if unknown. */
export function becomeFollower(state: ServerState, term: number, leader: NodeId, reason: RoleReason): void {
  if (term > state.currentTerm) state.setHardState(term, state.rules.votedForInNewTerm(state.votedFor));
  const wasFollower = state.role.name === "follower";
  setRole(state, newFollower(), reason);
  // Don't reset a follower's election timer just because the term changed. Otherwise candidates that cannot
  // win could keep one that can from ever campaigning. Section 5.2 resets the timer only on contact with the
  // leader, or on granting a vote.
  if (!wasFollower) state.resetElectionTimer();
  if (leader !== 0) recordLeaderContact(state, leader);
}

/** Records a message from the leader of currentTerm. No-op unless this server is a follower. */
export function recordLeaderContact(state: ServerState, leader: NodeId): void {
  if (state.role.name !== "follower") return;
  if (state.role.leader !== leader) state.outbox.emit({ kind: "leader", term: state.currentTerm, leader });
  state.role.leader = leader;
  state.hasYielded = false;
  completeTransfers(state, leader);
  state.role.lastContactMs = state.leaderSeenMs = state.nowMs;
  recordWorkingLeader(state);
  state.announcedMs = state.nowMs;
  state.role.hasWaited = false;
  state.resetElectionTimer();
}

/** Starts a pre-vote without incrementing the term (thesis, 9.6). */
export function becomePreCandidate(state: ServerState, reason: RoleReason): void {
  setRole(state, {
    name: "preCandidate",
    election: openElection(state.role),
    granted: [state.id],
    rejected: new Map(),
  }, reason);
  state.resetElectionTimer();
  state.requestPreVotes(state.currentTerm + 1);
}

/** Starts an election in the next term (section 5.2). */
export function becomeCandidate(state: ServerState, reason: RoleReason, isTransfer = false): void {
  state.setHardState(state.currentTerm + 1, state.rules.voteOfCandidate(state.id));
  setRole(state, { name: "candidate", granted: [], rejected: new Map() }, reason);
  state.resetElectionTimer();
  const term = state.currentTerm;
  for (const to of state.voters) {
    if (to === state.id) continue;
    // Persist first: a candidate that lost its own vote in a crash could vote again in this term.
    state.outbox.sendAfterPersist({
      to,
      message: { type: "RequestVoteRequest", term, ...state.logEnd, isTransfer },
    });
  }
  // The candidate sends its own vote to itself as a message, so that this vote also counts only once it is
  // durable.
  state.outbox.sendAfterPersist({
    to: state.id,
    message: {
      type: "RequestVoteResponse",
      term,
      requestTerm: term,
      voteGranted: true,
      rejection: "none",
      configurationIndex: 0,
      candidateIncarnation: state.incarnation,
    },
  });
}

/** Becomes leader and appends a no-op, which commits the entries of earlier terms (section 8). */
export function becomeLeader(state: ServerState, reason: RoleReason): void {
  const lastIndex = state.log.lastIndex;
  const progress = new Map(state.others.map(({ id }) => [id, newProgress(lastIndex, state.nowMs)]));
  setRole(state, {
    name: "leader",
    progress,
    termStartIndex: lastIndex + 1,
    heartbeatDueMs: state.nowMs + state.options.heartbeatMs,
    quorumDelayMs: 0,
    lastRequestMs: -Infinity,
    reads: { waiting: [], round: 0, rounds: [], confirmed: [] },
    commitWait: { currentMs: 0, previousMs: 0 },
    readings: newReadings(),
    transfer: undefined,
    digestIndex: 0,
    nextDigestIndex: 0,
  }, reason);
  completeTransfers(state, state.id);
  state.outbox.emit({ kind: "leader", term: state.currentTerm, leader: state.id });
  appendNoop(state, takeFirstTimestamp(state));
  maybeAssignClusterUid(state);
}

export function appendNoop(state: ServerState, headers: { readonly headers?: Uint8Array }): void {
  const index = state.log.lastIndex + 1;
  state.appendEntry({ index, term: state.currentTerm, kind: "noop", ...headers, data: new Uint8Array() });
}

/**
 * Generates the cluster uid and appends it in a configuration entry, if the cluster has none yet. The entry
 * changes no members, so the new leader need not first commit an entry in its term. Once the entry commits,
 * every later leader has the uid. The same entry sets the cluster's first feature level.
 */
function maybeAssignClusterUid(state: ServerState): void {
  const { generateClusterUid } = state.options;
  if (state.configuration.clusterUid !== "" || generateClusterUid === undefined) return;
  state.appendMembership({ clusterUid: generateClusterUid(), ...findFoundingLevels(state) });
}

export function setRole(state: ServerState, role: Role, reason: RoleReason): void {
  const from = state.role.name;
  rejectReads(state, role.name);
  if (state.role.name === "leader" && role.name !== "leader") {
    state.transferTokens.push(...state.role.transfer?.tokens ?? []);
    recordLeadershipEnd(state, state.role);
  }
  state.role = role;
  if (from !== role.name) {
    state.outbox.emit({ kind: "role", from, to: role.name, term: state.currentTerm, reason });
  }
}

/** Fails all pending reads, because a role change invalidates their leadership confirmation. */
function rejectReads(state: ServerState, next: Role["name"]): void {
  const { role } = state;
  if (role.name === "follower") {
    const { waiting, inFlight, confirmed } = role.reads;
    for (
      const token of [
        ...waiting,
        ...inFlight.flatMap(({ tokens }) => tokens),
        ...confirmed.map((read) => read.token),
      ]
    ) {
      state.outbox.reject({ token, reason: "notLeader" });
    }
  }
  if (role.name !== "leader" || next === "leader") return;
  const { waiting, rounds, confirmed } = role.reads;
  for (const read of [...waiting, ...rounds.flatMap(({ reads }) => reads), ...confirmed]) {
    // Reads without a token are followers' ReadIndexRequests. They need no rejection, because followers retry
    // them.
    if ("token" in read) state.outbox.reject({ token: read.token, reason: "leadershipLost" });
  }
}

/** Resolves pending transfer requests with the new leader. */
function completeTransfers(state: ServerState, leader: NodeId): void {
  for (const token of state.transferTokens) state.outbox.transferred({ token, leader });
  state.transferTokens = [];
}
