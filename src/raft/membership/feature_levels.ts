/**
 * What a cluster may have in its log, while its nodes are of different versions.
 *
 * A later version brings commands that an earlier version does not understand. A node of the earlier version would skip
 * them, differ from the others from then on, and be told that its state is wrong. So the log says which
 * versions' features it may hold: the **feature level**, a part of the configuration. Each node says with every message
 * which levels it knows. When all members know the next level, the leader puts it into the log, and only then does it
 * accept such commands. Until then any node can go back to the version before. Afterwards a node of that version stops,
 * and says which version it needs.
 *
 * @module
 */
import type { ServerState } from "../state.ts";
import type { Configuration, NodeId } from "../types.ts";

/** Which level a configuration has. */
export function levelOf({ levels }: Pick<Configuration, "levels">): number {
  return levels?.length ?? 0;
}

/** Whether the log and a program have other names for one level. That program ends when it applies the entry. */
export function hasOtherLevels({ levels }: Pick<Configuration, "levels">, known: readonly string[]): boolean {
  return levels?.some((name, at) => name !== (known[at] ?? name)) ?? false;
}

/** Whether a node knows all that may be in the log. One that has not said what it knows is of the first version. */
export function knowsLevels(state: ServerState, node: NodeId): boolean {
  return (state.levels.get(node) ?? 0) >= levelOf(state.configuration);
}

/**
 * Whether others say that the cluster is at a level that this server does not know. Then it cannot belong to the
 * cluster.
 */
export function isOutdated(
  { options: { levels = [] }, outbox }: ServerState,
  [committed]: readonly Configuration[],
): boolean {
  const neededVersion = committed?.levels?.at(-1);
  if (committed === undefined || neededVersion === undefined || levelOf(committed) <= levels.length) {
    return false;
  }
  outbox.tell({ kind: "outdatedProgram", neededVersion });
  return true;
}
