/**
 * Transitions into and out of the `rejoining` role, and its shared helpers. `rejoin.ts` describes the
 * protocol.
 *
 * @module
 */
import { findMember, isNewer, voterIds } from "../membership/configurations.ts";
import type { Rejoining } from "../role.ts";
import type { ServerState } from "../state.ts";
import { becomeFollower, setRole } from "../transitions.ts";
import type { Configuration, DiskState, LogPosition, MemberAddress, NodeId, RaftEvent } from "../types.ts";
import type { RoleReason } from "../role_reasons.ts";

/** Stops participating in Raft and starts a rejoin attempt. */
export function becomeRejoining(
  state: ServerState,
  diskState: Exclude<DiskState, "intact">,
  reason: RoleReason,
): void {
  // `round` is a random nonce, so that responses to earlier rejoin attempts cannot be mistaken for current
  // ones.
  const round = createNonce(state);
  state.duplicateIds.recordRequest(round);
  state.outbox.dropDeferred();
  setRole(state, {
    name: "rejoining",
    diskState,
    round,
    responses: new Map(),
    committed: state.committedConfiguration,
    others: [state.configurations.newest],
    isMixed: false,
    heardUid: state.committedConfiguration.clusterUid,
    contactedBy: new Set(),
    startedMs: state.nowMs,
    retryDueMs: state.nowMs,
    duplicate: undefined,
    noQuorumSinceMs: undefined,
    question: undefined,
    isAwaitingConsent: false,
    emitted: new Map(),
  }, reason);
}

/** Returns a random positive integer below 2^48. */
export function createNonce(state: ServerState): number {
  return 1 + Math.floor(state.options.random() * (2 ** 48 - 1));
}

/** The configurations that may be in effect: the latest known to be committed, and any newer ones. */
export function possibleConfigurations({ committed, others }: Rejoining): readonly Configuration[] {
  return [committed, ...others.filter((other) => isNewer(other, committed))];
}

/** The other voters of all possible configurations. */
export function votersToQuery(state: ServerState, role: Rejoining): NodeId[] {
  const voters = new Set(possibleConfigurations(role).flatMap(voterIds));
  return [...voters].filter((voter) => voter !== state.id).sort((a, b) => a - b);
}

/**
 * Returns the learners that a restored server must also hear from, because they may have become voters since
 * its files were written. A learner that has not joined yet (`admission` is 0) is skipped: joining takes a
 * committed entry, which the voters would report.
 */
export function learnersToQuery(state: ServerState, role: Rejoining): NodeId[] {
  if (role.diskState !== "restored") return [];
  const voters = votersToQuery(state, role);
  const joined = possibleConfigurations(role).flatMap(({ members }) => members)
    .filter(({ id, admission }) => admission > 0 && id !== state.id && !voters.includes(id));
  return [...new Set(joined.map(({ id }) => id))];
}

/**
 * Whether a configured election timeout has passed since this rejoin attempt started. By then, any members
 * that this server does not know of would have made contact, however long their own timeouts are
 * (`announcementDueMs`).
 */
export function hasWaited(state: ServerState, role: Rejoining): boolean {
  return state.nowMs - role.startedMs >= state.options.electionTimeoutMs.max;
}

export function haveResponded(role: Rejoining, nodes: Iterable<NodeId>): boolean {
  return [...nodes].every((node) => role.responses.has(node));
}

/** Whether `node`, which may be this server, has a log with which it could become leader. */
export function hasUsableLog(state: ServerState, role: Rejoining, node: NodeId): boolean {
  const diskState = node === state.id ? role.diskState : role.responses.get(node)?.diskState;
  return diskState === "intact" || diskState === "restored";
}

/**
 * Leaves the `rejoining` role without a leader's admission, and resumes as a follower from the data on disk.
 * `term` must be one in which this server cannot have voted.
 */
export function rejoin(
  state: ServerState,
  term: number,
  reason: RoleReason,
  requiredLogEnd?: LogPosition,
): void {
  const { role } = state;
  state.enterTerm(term, requiredLogEnd);
  state.timeoutsWhileBehind = 0;
  if (role.name === "rejoining" && isNewer(role.committed, state.configurations.newest)) {
    state.advanceConfiguration(role.committed);
  }
  becomeFollower(state, term, 0, reason);
  state.outbox.emit({ kind: "rejoined", term });
  // A single voter can campaign immediately.
  if (state.isVoter && state.voters.length === 1) state.electionDeadlineMs = state.nowMs;
}

/**
 * Emits `event` unless it equals the last event of its kind in this rejoin attempt. Requests are retried many
 * times per second, and each retry would repeat the event.
 */
export function emitOnce(state: ServerState, role: Rejoining, event: RaftEvent): void {
  const text = JSON.stringify(event);
  if (text !== role.emitted.get(event.kind)) state.outbox.emit(event);
  role.emitted.set(event.kind, text);
}

/** Returns a node's address as reported by peers. While rejoining, it takes precedence over the local log. */
export function findReportedAddress(role: Rejoining, node: NodeId): MemberAddress | undefined {
  return possibleConfigurations(role).map((one) => findMember(one, node)).findLast((member) =>
    member !== undefined
  );
}
