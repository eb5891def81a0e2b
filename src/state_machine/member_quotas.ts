/**
 * The members' storage quotas as recorded in the log. A write is checked against these, never against a
 * node's own setting, so every node reaches the same verdict, also when it replays the log with a different
 * setting.
 *
 * @module
 */
import type { Member, MemberQuota } from "../../packraft/mod.ts";

export class MemberQuotas {
  readonly #byNode = new Map<number, number>();
  #effectiveBytes = Infinity;

  /** The smallest quota among the voters; `Infinity` until one is recorded. */
  get effectiveBytes(): number {
    return this.#effectiveBytes;
  }

  get(node: number): number | undefined {
    return this.#byNode.get(node);
  }

  /** Sorted by node, so that equal states produce equal snapshots. */
  list(): MemberQuota[] {
    return [...this.#byNode].sort(([a], [b]) => a - b).map(([node, quotaBytes]) => ({ node, quotaBytes }));
  }

  /**
   * Records `changes` and forgets the nodes that are not among `members`.
   *
   * @param members undefined before the log's first configuration. The entry before that configuration has
   * the first leader's quota, which is kept and takes effect once the members are known.
   */
  update(members: readonly Member[] | undefined, changes: readonly MemberQuota[] = []): void {
    for (const { node, quotaBytes } of changes) this.#byNode.set(node, quotaBytes);
    if (members === undefined) return;
    for (const node of this.#byNode.keys()) {
      if (!members.some(({ id }) => id === node)) this.#byNode.delete(node);
    }
    this.#effectiveBytes = findSmallestQuota(members, (node) => this.get(node));
  }
}

/** Ignores learners, and voters whose quota is unknown. */
export function findSmallestQuota(
  members: readonly Member[],
  getQuota: (node: number) => number | undefined,
): number {
  let smallestBytes = Infinity;
  for (const { id, role } of members) {
    if (role === "voter") smallestBytes = Math.min(smallestBytes, getQuota(id) ?? Infinity);
  }
  return smallestBytes;
}
