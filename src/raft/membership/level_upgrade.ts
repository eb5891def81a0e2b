/**
 * How a leader raises the feature level of its cluster (`feature_levels.ts`).
 *
 * @module
 */
import { hasOtherLevels, levelOf } from "./feature_levels.ts";
import { isHeard } from "../replication/followers.ts";
import { whyNotYet } from "./membership.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId } from "../types.ts";

/**
 * How many levels a leader can count on at a member. That one has to have said so just now: a silent member may come
 * back with the version that it had before. Undefined if it has had no time yet to answer this leader.
 */
export function levelAt(state: ServerState, node: NodeId): number | undefined {
  if (node === state.id) return state.options.levels?.length ?? 0;
  const { role } = state;
  return role.name === "leader" && isHeard(state, role, node) ? role.progress.get(node)?.level : 0;
}

/** Raises the level as far as all members know it. Only one change of the membership may be under way, and this is one. */
export function maybeRaiseLevel(state: ServerState, leader: Leader): void {
  const { options: { levels = [] }, configuration, rules } = state;
  if (levels.length <= levelOf(configuration)) return;
  // If this program logged its own names before it ends, no program would fit the log.
  if (hasOtherLevels(configuration, levels)) return;
  if (leader.transfer !== undefined || whyNotYet(state, leader) !== undefined) return;
  const known = configuration.members.map(({ id }) => levelAt(state, id) ?? 0);
  // One that has left is still sent entries. It must end because it was removed, not because it is too old for these.
  for (const [node, { leavesMs, level }] of leader.progress) {
    if (leavesMs !== undefined && level !== undefined && isHeard(state, leader, node)) known.push(level);
  }
  const level = Math.min(levels.length, rules.levelToRaise(known));
  if (level > levelOf(configuration)) state.appendMembership({ levels: levels.slice(0, level) });
}
