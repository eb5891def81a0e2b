/**
 * Retains the events and request rates that nodes have reported, which a node itself loses when it stops.
 *
 * @module
 */
import { MAX_EVENTS, MAX_MEMBERS, MAX_RATE_REPORTS } from "../../../packraft/mod.ts";
import type { NodeReport } from "../explain/cluster_reports.ts";

export type NodeActivity = Pick<NodeReport, "node" | "events" | "rates">;

export class ActivityBuffer {
  /** The retained activity by node id, with the least recently reported node first. */
  readonly #nodes = new Map<number, NodeActivity>();

  /** Adds the reports, and returns the activity of all nodes seen so far. */
  merge(reports: readonly NodeActivity[]): NodeActivity[] {
    for (const { node, events, rates } of reports) {
      const known = this.#nodes.get(node);
      this.#nodes.delete(node);
      this.#nodes.set(node, {
        node,
        events: prependOlder(known?.events, events).slice(-MAX_EVENTS),
        rates: prependOlder(known?.rates, rates).slice(-MAX_RATE_REPORTS),
      });
    }
    for (const oldest of this.#nodes.keys()) if (this.#nodes.size > MAX_MEMBERS) this.#nodes.delete(oldest);
    return [...this.#nodes.values()];
  }
}

function prependOlder<T extends { readonly wallMs: number }>(
  known: readonly T[] = [],
  latest: readonly T[],
): T[] {
  const startMs = Math.min(...latest.map(({ wallMs }) => wallMs));
  return [...known.filter(({ wallMs }) => wallMs < startMs), ...latest];
}
