/**
 * Collects all nodes' logs for display in the style of the paper's Figure 7.
 *
 * @module
 */
import type { NodeId } from "../../src/raft/mod.ts";
import type { World } from "../world.ts";

export interface NodeLog {
  readonly node: NodeId;
  /** If false, the other fields are empty. */
  readonly isUp: boolean;
  /** Last index covered by the snapshot. */
  readonly snapshotUpTo: number;
  /** Terms of the entries after the snapshot. */
  readonly terms: readonly number[];
  readonly commitIndex: number;
}

export function collectLogs(world: World): NodeLog[] {
  return world.nodes.map((node) => {
    const view = world.host(node).view();
    if (view === undefined) return { node, isUp: false, snapshotUpTo: 0, terms: [], commitIndex: 0 };
    const { log, snapshot, commitIndex } = view;
    const first = log.lastIndex === 0 ? 0 : snapshot.index;
    return {
      node,
      isUp: true,
      snapshotUpTo: snapshot.index,
      terms: Array.from({ length: log.lastIndex - first }, (_, i) => log.termAt(first + i + 1) ?? 0),
      commitIndex,
    };
  });
}
