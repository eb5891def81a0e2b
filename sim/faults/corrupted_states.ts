/**
 * Simulates in-memory state corruption by altering a node's state hashes from some index on. Its data stays
 * correct, so the other checkers still apply. So do its files, so a restart repairs it.
 *
 * @module
 */
import type { PeerMessage } from "../../packraft/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import type { DivergedError } from "../../src/replica/mod.ts";
import { Violation } from "../checkers/violation.ts";

export class CorruptedStates {
  /** For each corrupted node, the last index at which its state was correct. */
  readonly #correctUpTo = new Map<NodeId, number>();
  #wasAnyCorrupted = false;

  has(node: NodeId): boolean {
    return this.#correctUpTo.has(node);
  }

  /** Corrupts a node's state from the next entry on. */
  corrupt(node: NodeId, lastApplied: number): void {
    if (!this.has(node)) this.#correctUpTo.set(node, lastApplied);
    this.#wasAnyCorrupted = true;
  }

  /** The node rebuilt its state from disk or from the leader's snapshot. */
  repair(node: NodeId): void {
    this.#correctUpTo.delete(node);
  }

  /**
   * Alters the hashes in a message that `node` sends or receives. Altering an incoming hash is equivalent to
   * altering the local hash it is compared with. Each node is corrupted differently.
   */
  asSeenBy(node: NodeId, message: PeerMessage): PeerMessage {
    if (message.type === "AppendEntriesResponse" && this.#isCorruptedAt(node, message.hashIndex)) {
      return { ...message, stateHash: (message.stateHash ^ node) >>> 0 };
    }
    if (message.type === "AppendEntriesRequest" && this.#isCorruptedAt(node, message.divergesAt)) {
      return { ...message, wrongHash: (message.wrongHash ^ node) >>> 0 };
    }
    return message;
  }

  /**
   * A node may stop as diverged only if it is corrupted. A leader may stop over a dispute if any node was.
   */
  checkStop(node: NodeId, { code, index }: DivergedError): void {
    if (code === "disputed" && !this.#wasAnyCorrupted) {
      throw new Violation(
        "no-false-divergence",
        `node ${node} stopped over a hash dispute, but all states are equal`,
      );
    }
    if (code === "diverged" && !this.#isCorruptedAt(node, index)) {
      throw new Violation(
        "no-false-divergence",
        `node ${node} stopped as diverged at entry ${index}, but its state is correct there`,
      );
    }
  }

  #isCorruptedAt(node: NodeId, index: number): boolean {
    return index > (this.#correctUpTo.get(node) ?? Infinity);
  }
}
