/**
 * Simulates in-memory state corruption by altering a node's digests at some indexes. Its data stays
 * correct, so the other checkers still apply. So do its files, so a restart repairs it.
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
  /** Includes repaired ones, because a message about them may still be in flight. */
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
   * A node may stop as diverged only if it is corrupted. A leader may stop over a dispute if any node was.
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

  /** A leader may report a past difference only if one of the two nodes was corrupted in that range. */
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
