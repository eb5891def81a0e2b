/**
 * Who voted for whom in which term, across all restarts. In a new life a node may vote again, for what it has forgotten
 * must do no harm any more. If it does harm, two leaders of one term show it.
 *
 * @module
 */
import type { HardState, NodeId } from "../../raft/mod.ts";
import { Violation } from "./violation.ts";

export class VoteBook {
  /** By node and life, then by term. */
  readonly #votes = new Map<string, Map<number, NodeId>>();

  /** Throws if `node` has voted for a node other than `votedFor` in this term and life; 0 is no vote. */
  check(node: NodeId, { currentTerm, votedFor, life = 0 }: HardState): void {
    if (votedFor === 0) return;
    const page = `${node}/${life}`;
    let votes = this.#votes.get(page);
    if (votes === undefined) this.#votes.set(page, votes = new Map());
    const before = votes.get(currentTerm);
    if (before === undefined) {
      votes.set(currentTerm, votedFor);
    } else if (before !== votedFor) {
      throw new Violation(
        "one-vote-per-term",
        `node ${node} voted for node ${before} and for node ${votedFor} in term ${currentTerm}`,
      );
    }
  }
}
