/**
 * Raises the cluster's feature level on the leader (`feature_levels.ts`).
 *
 * @module
 */
import { featureLevel, hasConflictingLevels } from "./feature_levels.ts";
import { isRecentlyActive } from "../replication/followers.ts";
import { checkChangeAllowed } from "./membership.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId } from "../types.ts";

/**
 * Returns the level that a member supports, or undefined if it has yet to respond to this leader. An inactive
 * member counts as 0, because it may come back downgraded.
 */
export function levelAt(state: ServerState, node: NodeId): number | undefined {
  if (node === state.id) return state.options.levels?.length ?? 0;
  const { role } = state;
  return role.name === "leader" && isRecentlyActive(state, role, node) ? role.progress.get(node)?.level : 0;
}

/**
 * Raises the level to the highest that all members support. Like any membership change, it must be the only
 * one pending.
 */
export function maybeRaiseLevel(state: ServerState, leader: Leader): void {
  const { options: { levels = [] }, configuration, rules } = state;
  if (levels.length <= featureLevel(configuration)) return;
  // If this build logged its conflicting names before stopping, no build could apply the whole log.
  if (hasConflictingLevels(configuration, levels)) return;
  if (leader.transfer !== undefined || checkChangeAllowed(state, leader) !== undefined) return;
  const known = configuration.members.map(({ id }) => levelAt(state, id) ?? 0);
  // A removed member still receives entries. It should stop because of its removal, not an unsupported level.
  for (const [node, { dropAtMs, level }] of leader.progress) {
    if (dropAtMs !== undefined && level !== undefined && isRecentlyActive(state, leader, node)) {
      known.push(level);
    }
  }
  const level = Math.min(levels.length, rules.levelToRaise(known));
  if (level > featureLevel(configuration)) state.appendMembership({ levels: levels.slice(0, level) });
}
