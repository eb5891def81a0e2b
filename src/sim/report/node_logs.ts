/**
 * The logs of all nodes at one moment, as Figure 7 of the paper draws them.
 *
 * @module
 */
import type { NodeId } from "../../raft/mod.ts";
import type { World } from "../world.ts";

export interface NodeLog {
  readonly node: NodeId;
  /** Whether the node runs. If it does not, the other fields are empty. */
  readonly isUp: boolean;
  /** A snapshot stands for all entries up to this one. */
  readonly snapshotUpTo: number;
  /** The terms of the entries after it. */
  readonly terms: readonly number[];
  readonly commitIndex: number;
}

export function logsOf(world: World): NodeLog[] {
  return world.nodes.map((node) => {
    const view = world.machine(node).view();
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
