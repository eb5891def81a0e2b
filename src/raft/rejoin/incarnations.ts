/**
 * Which life of a node a message comes from.
 *
 * A node that has forgotten something begins a new life, and the log says with which entry (`rejoin.ts`). Its old
 * directory may come back: a volume was not mounted for one start, a disk was thought lost, somebody started a copy.
 * What that directory remembers is true but not complete, so its votes and acknowledgements must not count. Every
 * server that has the entry knows that, and any majority has such a server.
 *
 * The index of the entry is the number of the life, so a later life has a greater number. A server whose log is behind
 * may not know the newest life of another. It does what that node asks, and does not count what it answers.
 *
 * It treats an earlier life in the same way while the entry is not known to be committed. The others may have dropped
 * that entry, and elected the very life that it was to end: this server must follow it, or vote for it. That cannot
 * harm an entry that is committed after all. A candidate without the entry has less than a majority has, and a server
 * that has the entry does not stand in the earlier life (`knowsLives` in `state.ts`).
 *
 * A directory can also be put back to an earlier state within a life: then the number does not show it. The leader
 * notices it if it has counted acknowledgements of entries that the node no longer has.
 *
 * @module
 */
import type { AppendEntriesResponse, LifeNotice } from "../../../packraft/mod.ts";
import { formatRoleReason } from "../role_reasons.ts";
import { memberOf } from "../membership/configurations.ts";
import type { Progress } from "../replication/progress.ts";
import { becomeRejoining } from "./rejoin_role.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId, PeerMessage } from "../types.ts";

/**
 * Why this server does not take a message of `life` of `from`, or undefined if it does. A node that has forgotten
 * something is told so.
 */
export function whyOfAnotherLife(
  state: ServerState,
  from: NodeId,
  life: number | undefined,
  message: PeerMessage,
): string | undefined {
  const known = memberOf(state.configuration, from)?.life;
  if (life === undefined || known === undefined || state.rules.countsForLife(life, known)) return undefined;
  const committed = memberOf(state.committedConfiguration, from)?.life ?? 0;
  // The log may still lose an entry that is not committed: such an entry is no reason to forget anything.
  if (life < committed) notify(state, from, committed, false);
  if (!isCounted(message) && state.rules.mayAsk(life, committed, known)) return undefined;
  return life > known
    ? "is of a life that is not known here yet"
    : `is of life ${life}, and that node has begun anew with entry ${known}`;
}

/**
 * Only answers are counted; requests are simply carried out. Nor does a server count the word that it was removed.
 * It never hears of the lives that began later, and must believe them all the same.
 */
function isCounted(message: PeerMessage): boolean {
  if (message.type === "PreVoteResponse") return message.refusal !== "removed";
  return message.type.endsWith("Response");
}

function notify(state: ServerState, to: NodeId, life: number, hasForgotten: boolean): void {
  state.outbox.send({ to, message: { type: "LifeNotice", term: state.currentTerm, life, hasForgotten } });
}

/** Another server knows that this one has forgotten something. */
export function handleLifeNotice(state: ServerState, from: NodeId, notice: LifeNotice): void {
  const { life, hasForgotten } = notice;
  const isNews = life > state.life || (life === state.life && hasForgotten);
  if (state.role.name === "rejoining" || !isNews) return;
  if (life > (state.removal?.index ?? Infinity)) state.removal = undefined; // it was registered again
  state.outbox.tell({ kind: "superseded", saidBy: from, life });
  // Before it asks again: its question would end the life of the other, and that one might give up too.
  if (life > state.life && state.rivals.isProven(state.nowMs)) {
    state.outbox.tell({ kind: "runsElsewhere", saidBy: from });
  }
  // A later life stands in the logs of the others. But only this leader knows that a disk was put back, and it may die.
  if (life === state.life) state.notePutBack();
  becomeRejoining(state, "lost", formatRoleReason("supersededByPeer", from));
}

/**
 * A voter without a leader, whose own log has a later life of it. It may not stand, so it asks nothing that would make
 * another tell it. Yet it would go on calling itself whole, and servers with copied files would wait for it to lead.
 */
export function maybeEndLife(state: ServerState): void {
  const life = memberOf(state.configuration, state.id)?.life ?? 0;
  if (state.role.name === "rejoining" || !state.isVoter || life <= state.life) return;
  becomeRejoining(state, "lost", formatRoleReason("supersededByLog", life));
}

/**
 * A follower says that it lacks an entry that it has acknowledged. This may be an old answer, so the leader asks once
 * more, in a later round. If the follower says it again, its disk was put back to an earlier state.
 */
export function maybeNoteForgetful(
  state: ServerState,
  leader: Leader,
  from: NodeId,
  progress: Progress,
  response: AppendEntriesResponse,
): void {
  const { conflictTerm, conflictIndex, prevLogIndex, readRound } = response;
  const { doubt, matchIndex } = progress;
  // Its log ends too early, or it has an entry again that this leader had replaced.
  const lackedIndex = conflictTerm > 0 ? prevLogIndex : conflictIndex;
  if (lackedIndex > matchIndex) return;
  if (doubt === undefined || lackedIndex > doubt.matchIndex) {
    // The next heartbeat begins the round, and carries it.
    progress.doubt = { round: ++leader.reads.round, matchIndex };
    return;
  }
  const member = memberOf(state.configuration, from);
  if (readRound < doubt.round || member === undefined) return;
  state.outbox.tell({ kind: "forgetful", node: from, matchIndex, lackedIndex });
  notify(state, from, member.life, true);
  progress.doubt = undefined;
}
