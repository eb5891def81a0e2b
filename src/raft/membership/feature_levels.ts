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
import type { ServerState } from "../state.ts";
import type { Configuration, NodeId } from "../types.ts";

export function featureLevel({ levels }: Pick<Configuration, "levels">): number {
  return levels?.length ?? 0;
}

/**
 * Whether the log and this build name the same level differently. The node stops when it applies that entry.
 */
export function hasConflictingLevels(
  { levels }: Pick<Configuration, "levels">,
  known: readonly string[],
): boolean {
  return levels?.some((name, at) => name !== (known[at] ?? name)) ?? false;
}

/** A node that has not advertised a level is assumed to be at level 0. */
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
