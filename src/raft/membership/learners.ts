/**
 * A new server begins as a learner. It gets everything and counts for nothing. The leader makes it a voter when it has
 * caught up, so the cluster never waits for a server that still has the whole log to load.
 *
 * It must also have made the leader's state of that log. A learner with another state is told so, and stops. A second
 * voter with another state would stop the leader instead (`divergence.ts`).
 *
 * @module
 */
import { memberOf } from "./configurations.ts";
import { appendMembers, whyNotYet } from "./membership.ts";
import type { Progress } from "../replication/progress.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId } from "../types.ts";

/** Makes a learner a voter when it has caught up. Called when it has acknowledged something. */
export function maybePromote(state: ServerState, leader: Leader, node: NodeId, progress: Progress): void {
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
