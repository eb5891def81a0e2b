/**
 * Records the members' storage quotas in the log. Followers advertise theirs in responses, and the leader
 * adds those that the log lacks to the headers of its next entry. An unreachable member keeps its recorded
 * quota.
 *
 * @module
 */
import { decodeQuota, encodeMemberQuotas, type MemberQuota } from "../../packraft/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import { findSmallestQuota, type ReplicatedState } from "../state_machine/mod.ts";

export class QuotaRecorder {
  readonly #store: ReplicatedState;
  readonly #own: { readonly node: NodeId; readonly quotaBytes: number | undefined };
  readonly #advertised = new Map<NodeId, number>();

  constructor(store: ReplicatedState, node: NodeId, quotaBytes: number | undefined) {
    this.#store = store;
    this.#own = { node, quotaBytes };
  }

  /**
   * Records the storage quota that a peer advertises. Called with the envelope headers of each message that
   * this node receives as the leader.
   */
  observe(from: NodeId, headers: Uint8Array | undefined): void {
    const quotaBytes = headers && decodeQuota(headers);
    if (quotaBytes !== undefined) this.#advertised.set(from, quotaBytes);
  }

  /**
   * Forgets the quotas that peers have advertised. Called when the role changes, because in a later term they
   * could overwrite newer ones.
   */
  reset(): void {
    this.#advertised.clear();
  }

  /** Whether the effective quota is out of date, which is worth an entry of its own in an idle cluster. */
  get isEntryDue(): boolean {
    const { configuration, quotas } = this.#store;
    return findSmallestQuota(configuration?.members ?? [], this.#getLatest) !== quotas.effectiveBytes;
  }

  /** Entry headers with the quotas that differ from the applied ones, if any do. */
  encodeChanges(): Uint8Array | undefined {
    const changes: MemberQuota[] = [];
    // No configuration has been applied yet when a cluster's first entry is written, so that entry records
    // only the leader's quota.
    const nodes = this.#store.configuration?.members.map(({ id }) => id) ?? [this.#own.node];
    for (const node of nodes) {
      const quotaBytes = this.#getLatest(node);
      if (quotaBytes !== undefined && quotaBytes !== this.#store.quotas.get(node)) {
        changes.push({ node, quotaBytes });
      }
    }
    return changes.length === 0 ? undefined : encodeMemberQuotas(changes);
  }

  readonly #getLatest = (node: NodeId): number | undefined =>
    (node === this.#own.node ? this.#own.quotaBytes : this.#advertised.get(node)) ??
      this.#store.quotas.get(node);
}
