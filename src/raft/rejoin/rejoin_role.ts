/**
 * The role of a server that may have forgotten something: how it begins, whom the server asks, and how it ends.
 * `rejoin.ts` has the theory, and decides when it ends.
 *
 * @module
 */
import { isNewer, memberOf, votersOf } from "../membership/configurations.ts";
import type { Rejoining } from "../role.ts";
import type { ServerState } from "../state.ts";
import { becomeFollower, setRole } from "../transitions.ts";
import type { Configuration, LogPosition, MemberAddress, NodeId, RaftEvent, Recall } from "../types.ts";

/** Stops taking part, and asks the others. */
export function becomeRejoining(
  state: ServerState,
  recall: Exclude<Recall, "whole">,
  reason: string,
): void {
  // A random number, so that an answer to an earlier life of this server cannot pass for an answer to this one.
  const round = 1 + Math.floor(state.options.random() * (2 ** 48 - 1));
  state.rivals.noteAsked(round);
  setRole(state, {
    name: "rejoining",
    recall,
    round,
    answers: new Map(),
    committed: state.committedConfiguration,
    others: [state.configurations.newest],
    isMixed: false,
    heard: new Set(),
    beganMs: state.nowMs,
    askDueMs: state.nowMs,
    elsewhere: undefined,
    hopelessSinceMs: undefined,
    told: new Map(),
  }, reason);
}

/** The configurations that may be in force: the newest that is known to be committed, and what may follow it. */
export function configurationsInPlay({ committed, others }: Rejoining): readonly Configuration[] {
  return [committed, ...others.filter((other) => isNewer(other, committed))];
}

/** All voters of the configurations that may be in force, without this server. */
export function toBeAsked(state: ServerState, role: Rejoining): NodeId[] {
  const voters = new Set(configurationsInPlay(role).flatMap(votersOf));
  return [...voters].filter((voter) => voter !== state.id).sort((a, b) => a - b);
}

/** The learners that may be voters by now. One that has not begun needs another entry first, which the voters commit. */
export function learnersToAsk(state: ServerState, role: Rejoining): NodeId[] {
  if (role.recall !== "copied") return [];
  const voters = toBeAsked(state, role);
  const begun = configurationsInPlay(role).flatMap(({ members }) => members)
    .filter(({ id, admission }) => admission > 0 && id !== state.id && !voters.includes(id));
  return [...new Set(begun.map(({ id }) => id))];
}

/** The server has listened for an election timeout. Members of whom it knows nothing have spoken to it by now. */
export function hasWaited(state: ServerState, role: Rejoining): boolean {
  return state.nowMs - role.beganMs >= state.options.electionTimeoutMs.max;
}

export function haveAnswered(role: Rejoining, nodes: Iterable<NodeId>): boolean {
  return [...nodes].every((node) => role.answers.has(node));
}

/** Whether a node has a log that it can lead with, once it takes part. This may be the server itself. */
export function remembers(state: ServerState, role: Rejoining, node: NodeId): boolean {
  const recall = node === state.id ? role.recall : role.answers.get(node)?.recall;
  return recall === "whole" || recall === "copied";
}

/** Goes on with what the disk holds, in a term in which this server can have promised nothing. */
export function rejoin(state: ServerState, term: number, reason: string, owedEnd?: LogPosition): void {
  const { role } = state;
  state.enterTerm(term, owedEnd);
  state.waitsInDebt = 0;
  if (role.name === "rejoining" && isNewer(role.committed, state.configurations.newest)) {
    state.advanceConfiguration(role.committed);
  }
  becomeFollower(state, term, 0, reason);
  state.outbox.tell({ kind: "rejoined", term });
  // A lone voter has nobody to wait for.
  if (state.isVoter && state.voters.length === 1) state.electionDeadlineMs = state.nowMs;
}

/** The server asks many times a second, but a person wants to know only once who is missing. */
export function tellOnce(state: ServerState, role: Rejoining, event: RaftEvent): void {
  const text = JSON.stringify(event);
  if (text !== role.told.get(event.kind)) state.outbox.tell(event);
  role.told.set(event.kind, text);
}

/** Where the others have said that a node is. A server that has forgotten things believes that before its own log. */
export function toldAddressOf(role: Rejoining, node: NodeId): MemberAddress | undefined {
  return configurationsInPlay(role).map((one) => memberOf(one, node)).findLast((member) =>
    member !== undefined
  );
}
