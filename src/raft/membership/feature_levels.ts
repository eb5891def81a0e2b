/**
 * Feature levels restrict the log's contents in a mixed-version cluster.
 *
 * An older node would skip commands that it does not recognize, and diverge. The configuration therefore
 * includes a **feature level**, and every message advertises the level its sender supports. Once all members
 * support the next level, the leader logs it, and only then accepts its commands. Until then, any node can be
 * downgraded. Afterwards, an older node stops and reports the version it needs.
 *
 * @module
 */
import { isRecentlyActive } from "../replication/followers.ts";
import { checkChangeAllowed } from "./membership.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { Configuration, NodeId } from "../types.ts";

export function featureLevel({ levels }: Pick<Configuration, "levels">): number {
  return levels?.length ?? 0;
}

/**
 * Whether a configuration and this build (`known`) have different names for the same feature level. The node
 * stops when it applies such a configuration entry.
 */
export function hasConflictingLevels(
  { levels }: Pick<Configuration, "levels">,
  known: readonly string[],
): boolean {
  return levels?.some((name, at) => name !== (known[at] ?? name)) ?? false;
}

/**
 * Whether `node` supports the cluster's current feature level. A node that has not advertised a level is
 * assumed to be at level 0.
 */
export function supportsClusterLevel(state: ServerState, node: NodeId): boolean {
  return (state.levels.get(node) ?? 0) >= featureLevel(state.configuration);
}

/**
 * Whether a peer reports a committed level that this build does not support. If so, emits `upgradeRequired`.
 */
export function isOutdated(
  { options: { levels = [] }, outbox }: ServerState,
  [committed]: readonly Configuration[],
): boolean {
  const neededVersion = committed?.levels?.at(-1);
  if (committed === undefined || neededVersion === undefined || featureLevel(committed) <= levels.length) {
    return false;
  }
  outbox.emit({ kind: "upgradeRequired", neededVersion });
  return true;
}

/**
 * On the leader, returns the feature level that a member supports, or undefined if the member has yet to
 * respond. An inactive member counts as 0, because it may come back downgraded.
 */
export function levelAt(state: ServerState, node: NodeId): number | undefined {
  if (node === state.id) return state.options.levels?.length ?? 0;
  const { role } = state;
  return role.name === "leader" && isRecentlyActive(state, role, node) ? role.progress.get(node)?.level : 0;
}

/**
 * The feature levels with which a new cluster starts: those that all founders advertised as they
 * bootstrapped. Otherwise the cluster's first commands would race with `maybeRaiseLevel`, and could have
 * their old effects.
 */
export function findFoundingLevels(state: ServerState): Pick<Configuration, "levels"> {
  const { options: { levels = [] }, others, rules } = state;
  const level = rules.levelToRaise([levels.length, ...others.map(({ id }) => state.levels.get(id) ?? 0)]);
  return level > featureLevel(state.configuration) ? { levels: levels.slice(0, level) } : {};
}

/**
 * Raises the cluster's feature level to the highest that all members support. This appends a configuration
 * entry, so it waits until no other membership change is pending.
 */
export function maybeRaiseLevel(state: ServerState, leader: Leader): void {
  const { options: { levels = [] }, configuration, rules } = state;
  if (levels.length <= featureLevel(configuration)) return;
  // Each level has a name. Don't raise the level if this build and the log have different names for an
  // existing one: the new entry would list this build's names, and then no build could apply the whole log.
  if (hasConflictingLevels(configuration, levels)) return;
  // Apply the inherited log first. If this build cannot, the build that wrote it must still be able to open
  // it.
  if (state.lastApplied < leader.termStartIndex) return;
  if (leader.transfer !== undefined || checkChangeAllowed(state, leader) !== undefined) return;
  const known = configuration.members.map(({ id }) => levelAt(state, id) ?? 0);
  // Also wait for removed members that still receive entries. Such a node should stop because it was removed,
  // not because it received a level that it does not support.
  for (const [node, { dropAtMs, level }] of leader.progress) {
    if (dropAtMs !== undefined && level !== undefined && isRecentlyActive(state, leader, node)) {
      known.push(level);
    }
  }
  const level = Math.min(levels.length, rules.levelToRaise(known));
  if (level > featureLevel(configuration)) state.appendMembership({ levels: levels.slice(0, level) });
}
