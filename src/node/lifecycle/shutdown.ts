/**
 * The ways in which a node ends: because somebody stops it, because it was removed from its cluster, or because it
 * cannot go on. It ends once, whichever comes first.
 *
 * @module
 */
import type { ReplicaEvent } from "../../replica/mod.ts";
import { RemovedError } from "../errors.ts";
import { endOf } from "./fatal_errors.ts";
import type { NodeEnd, NodeOptions } from "../node_options.ts";
import type { NodeParts } from "../dependencies.ts";

/** How long a node that stops waits for another leader. An election that is asked for takes some milliseconds. */
const HAND_OVER_MS = 1_000;
/** How long a removed node still answers. In this time it sends the messages that tell the others of the removal. */
const LEAVE_AFTER_MS = 200;
/** How long a node that stops waits for its answers to leave. */
const STOP_GRACE_MS = 500;

/** The steps of an end, in their order. A node that fails leaves out the first two. */
export interface EndSteps {
  /** Lets another node lead. Calls `ended` when one does, or when that did not come about. */
  handOver(ended: () => void): void;
  /** Answers the requests that wait. */
  stopReplica(): void;
  /** Gives up the snapshots that are being taken, sent or received. A replica that has stopped has none. */
  abortSnapshots(): void;
  /** Stops receiving and sending. Answers that are on their way have `graceMs` to leave. */
  disconnect(graceMs: number, disconnected: () => void): void;
  closeDirectory(): void;
}

export class NodeEnding {
  readonly #options: Pick<NodeOptions, "node" | "dataDirectory">;
  readonly #parts: Pick<NodeParts, "platform" | "ended">;
  readonly #steps: EndSteps;
  /** The entry that removed this node, while it still runs. */
  #leaving: { readonly index: number; readonly cancel: () => void } | undefined;
  #isStopping = false;
  #hasEnded = false;

  constructor(options: NodeOptions, parts: NodeParts, steps: EndSteps) {
    this.#options = options;
    this.#parts = parts;
    this.#steps = steps;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /**
   * Stops the node cleanly. It makes another node the leader, so that nobody waits for an election timeout; it answers
   * what it can, and seals the log.
   */
  stop(): void {
    if (this.#isStopping || this.#hasEnded) return;
    this.#isStopping = true;
    const { platform } = this.#parts;
    const end = () => this.#stopWith({ reason: "stopped" });
    const cancelLimit = platform.after(HAND_OVER_MS, end);
    this.#steps.handOver(() => {
      cancelLimit();
      platform.soon(end);
    });
  }

  /** Stops at once and makes no more promises, because the node no longer knows what its disk holds. */
  fail(error: unknown): void {
    if (this.#begin()) this.#failWith(error);
  }

  /** The same after the present turn, so that the others may hear of it first. */
  failSoon(error: Error): void {
    this.#parts.platform.soon(() => this.fail(error));
  }

  /** Releases the data directory. */
  letGo(): void {
    try {
      this.#steps.closeDirectory();
    } catch {
      // Whatever was still to be written is written again after the next start.
    }
  }

  /** Leaves when the node was removed, and stays if it is registered again before it has gone. */
  followMembership(event: ReplicaEvent): void {
    const { node, dataDirectory } = this.#options;
    if (this.#leaving === undefined) {
      if (event.kind !== "removed") return;
      // First it may still send the others the messages that tell them so.
      const end = endOf(new RemovedError(node, event.index, dataDirectory));
      const cancel = this.#parts.platform.after(LEAVE_AFTER_MS, () => this.#stopWith(end));
      this.#leaving = { index: event.index, cancel };
      return;
    }
    const isMember = event.kind === "configuration"
      ? event.configuration.members.some(({ id }) => id === node)
      : event.kind === "superseded" && event.life > this.#leaving.index;
    if (!isMember) return;
    this.#leaving.cancel();
    this.#leaving = undefined;
  }

  #stopWith(end: NodeEnd): void {
    if (!this.#begin()) return;
    const { ended } = this.#parts;
    try {
      this.#steps.stopReplica();
    } catch (error) {
      return this.#failWith(error);
    }
    this.#steps.disconnect(STOP_GRACE_MS, () => {
      try {
        this.#steps.closeDirectory();
      } catch (error) {
        return ended(endOf(error), error);
      }
      ended(end);
    });
  }

  #failWith(error: unknown): void {
    try {
      this.#steps.abortSnapshots();
    } catch {
      // The first error is the one to tell. The next start removes unfinished files.
    }
    this.letGo(); // a log that has failed is not sealed
    this.#steps.disconnect(0, () => this.#parts.ended(endOf(error), error));
  }

  /** Returns false if another end has begun already. */
  #begin(): boolean {
    if (this.#hasEnded) return false;
    this.#hasEnded = true;
    this.#leaving?.cancel();
    return true;
  }
}
