/**
 * Simulates in-memory state corruption by altering a node's digests at some indexes. The node's data stays
 * correct, so the other checkers still apply. Its files stay correct too, so a restart repairs the
 * corruption.
 *
 * @module
 */
import type { NodeId } from "../../src/raft/mod.ts";
import type { DivergedError } from "../../src/replica/mod.ts";
import { Violation } from "../checkers/violation.ts";

/** The state is wrong at the indexes in (`after`, `upTo`]. */
interface Corruption {
  readonly after: number;
  readonly upTo: number;
}

export class CorruptedStates {
  /** The corruption of each node's current process. */
  readonly #current = new Map<NodeId, Corruption>();
  /**
   * Every corruption of the run. Repaired ones are included, because a message about them may still be in
   * flight.
   */
  readonly #all: ({ readonly node: NodeId } & Corruption)[] = [];

  has(node: NodeId): boolean {
    return this.#current.has(node);
  }

  /**
   * Corrupts a node's state from the next entry on.
   *
   * @param entryCount ends the corruption after this many entries, as when a wrong value is overwritten
   */
  corrupt(node: NodeId, lastApplied: number, entryCount = Infinity): void {
    if (this.has(node)) return;
    const corruption = { node, after: lastApplied, upTo: lastApplied + entryCount };
    this.#current.set(node, corruption);
    this.#all.push(corruption);
  }

  /** The node rebuilt its state from disk or from the leader's snapshot. */
  repair(node: NodeId): void {
    this.#current.delete(node);
  }

  /** The digest that `node` computes at `index`. Each node is corrupted differently. */
  alterDigest(node: NodeId, index: number, digest: number): number {
    return this.#isCorruptedAt(node, index) ? (digest ^ node) >>> 0 : digest;
  }

  /**
   * Throws if a node stopped as "diverged" or "disputed" although no injected corruption justifies it. A node
   * may stop as diverged only if its own state is corrupted at that index. A leader may stop over a hash
   * dispute if any node was ever corrupted.
   */
  checkStop(node: NodeId, { code, index }: DivergedError): void {
    if (code === "disputed" && this.#all.length === 0) {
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

  /**
   * Checks a leader's report that a follower's state differed from its own in a past range of indexes. Throws
   * unless one of the two nodes was corrupted in that range.
   */
  checkPastDifference(leader: NodeId, follower: NodeId, { after, upTo }: Corruption): void {
    const isJustified = this.#all.some((corruption) =>
      [leader, follower].includes(corruption.node) && corruption.after < upTo && corruption.upTo > after
    );
    if (isJustified) return;
    throw new Violation(
      "no-false-divergence",
      `node ${leader} reported that node ${follower} differed after entry ${after}, but their states were equal`,
    );
  }

  #isCorruptedAt(node: NodeId, index: number): boolean {
    const corruption = this.#current.get(node);
    return corruption !== undefined && index > corruption.after && index <= corruption.upTo;
  }
}
