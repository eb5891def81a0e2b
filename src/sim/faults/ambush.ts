/**
 * A fault that waits for its moment: a new leader is cut off when it has just won, or when it has just committed for the
 * first time. The hardest bugs of Raft need several such moments in a row (Figure 8). Each lasts a few milliseconds, so
 * faults that are planned in advance hardly ever meet them.
 *
 * @module
 */
import type { EventQueue, Random } from "../../platform/virtual/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { ReplicaEvent } from "../../replica/mod.ts";
import type { Fault } from "./actions.ts";
import type { Settings } from "../settings.ts";

export interface AmbushWorld {
  readonly queue: EventQueue;
  readonly settings: Pick<Settings, "ambush" | "electionTimeoutMs">;
  readonly nodes: readonly NodeId[];
  force(fault: Fault): void;
}

export class Ambush {
  readonly #world: AmbushWorld;
  readonly #random: Random;
  /** The leader that is cut off when it commits; 0 for none. */
  #awaited: NodeId = 0;
  #count = 0;
  #isOver = false;

  constructor(world: AmbushWorld, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  onEvent(node: NodeId, event: ReplicaEvent): void {
    if (event.kind === "committed" && node === this.#awaited) return this.#cutOff(node);
    if (event.kind !== "role") return;
    if (node === this.#awaited) this.#awaited = 0;
    if (event.to !== "leader" || !this.#random.chance(this.#world.settings.ambush)) return;
    if (this.#random.chance(0.5)) this.#cutOff(node);
    else this.#awaited = node;
  }

  /** All faults end. */
  end(): void {
    this.#isOver = true;
  }

  /** Until the others have had time for an election. What the node has sent in this turn is lost too. */
  #cutOff(node: NodeId): void {
    const { nodes, settings } = this.#world;
    const number = ++this.#count;
    this.#awaited = 0;
    this.#after(0, number, { kind: "partition", groups: [[node], nodes.filter((other) => other !== node)] });
    this.#after(this.#random.between(1, 4) * settings.electionTimeoutMs.max, number, { kind: "heal" });
  }

  /** Does a fault later, unless another ambush has begun by then. */
  #after(delayMs: number, number: number, fault: Fault): void {
    this.#world.queue.after(delayMs, () => {
      if (!this.#isOver && number === this.#count) this.#world.force(fault);
    });
  }
}
