/**
 * The nodes whose states have gone wrong in memory. Other nodes can tell: the hashes of such a node differ from some
 * entry on. Its pairs stay right, so that the judges of answers go on. Its files stay right too, so a start mends it.
 *
 * @module
 */
import type { PeerMessage } from "../../../packraft/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { DivergedError } from "../../replica/mod.ts";
import { Violation } from "../checkers/violation.ts";

export class WrongStates {
  /** For each node that is wrong now, the last entry after which it was right. */
  readonly #rightUpTo = new Map<NodeId, number>();
  #wasAnyWrong = false;

  has(node: NodeId): boolean {
    return this.#rightUpTo.has(node);
  }

  /** The state of a node is wrong from the next entry on. */
  spoil(node: NodeId, lastApplied: number): void {
    if (!this.has(node)) this.#rightUpTo.set(node, lastApplied);
    this.#wasAnyWrong = true;
  }

  /** A node has made its state anew, from its files or from the snapshot of another. */
  mend(node: NodeId): void {
    this.#rightUpTo.delete(node);
  }

  /**
   * A message as a node sends it, or takes it in. To change the hashes that come to a wrong node is the same as to
   * change those with which it compares them. Each node is wrong in its own way.
   */
  asSeenBy(node: NodeId, message: PeerMessage): PeerMessage {
    if (message.type === "AppendEntriesResponse" && this.#isWrongAt(node, message.hashIndex)) {
      return { ...message, stateHash: (message.stateHash ^ node) >>> 0 };
    }
    if (message.type === "AppendEntriesRequest" && this.#isWrongAt(node, message.divergesAt)) {
      return { ...message, wrongHash: (message.wrongHash ^ node) >>> 0 };
    }
    return message;
  }

  /** A node may say that its state is wrong only if that is so. Any leader may stop in a dispute, if there is one. */
  checkStop(node: NodeId, { code, index }: DivergedError): void {
    if (code === "disputed" && !this.#wasAnyWrong) {
      throw new Violation("only-the-wrong-stop", `node ${node} stops in a dispute, and all states are equal`);
    }
    if (code === "diverged" && !this.#isWrongAt(node, index)) {
      throw new Violation(
        "only-the-wrong-stop",
        `node ${node} stops because its state is wrong since entry ${index}, and it is right there`,
      );
    }
  }

  #isWrongAt(node: NodeId, index: number): boolean {
    return index > (this.#rightUpTo.get(node) ?? Infinity);
  }
}
