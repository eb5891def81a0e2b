/**
 * An event-triggered fault: isolates a new leader right after its election or its first commit. The hardest
 * Raft bugs (Figure 8) need several such failures in a row. Each window lasts a few milliseconds, so
 * scheduled faults rarely hit it.
 *
 * @module
 */
import type { EventQueue, Random } from "../platform/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import type { ReplicaEvent } from "../../src/replica/mod.ts";
import type { Fault } from "./actions.ts";
import type { Settings } from "../settings.ts";

export interface LeaderIsolationWorld {
  readonly queue: EventQueue;
  readonly settings: Pick<Settings, "leaderIsolation" | "electionTimeoutMs">;
  readonly nodes: readonly NodeId[];
  force(fault: Fault): void;
}

export class LeaderIsolation {
  readonly #world: LeaderIsolationWorld;
  readonly #random: Random;
  /** The leader to isolate on its next commit; 0 for none. */
  #awaited: NodeId = 0;
  #count = 0;
  #isStopped = false;

  constructor(world: LeaderIsolationWorld, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  onEvent(node: NodeId, event: ReplicaEvent): void {
    if (event.kind === "committed" && node === this.#awaited) return this.#isolate(node);
    if (event.kind !== "role") return;
    if (node === this.#awaited) this.#awaited = 0;
    if (event.to !== "leader" || !this.#random.chance(this.#world.settings.leaderIsolation)) return;
    if (this.#random.chance(0.5)) this.#isolate(node);
    else this.#awaited = node;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Isolates a node long enough for an election. Messages it sent in this iteration are lost too. */
  #isolate(node: NodeId): void {
    const { nodes, settings } = this.#world;
    const number = ++this.#count;
    this.#awaited = 0;
    this.#after(0, number, { kind: "partition", groups: [[node], nodes.filter((other) => other !== node)] });
    this.#after(this.#random.between(1, 4) * settings.electionTimeoutMs.max, number, { kind: "heal" });
  }

  /**
   * Schedules a fault for the isolation with the sequence number `number`. The fault is skipped if a later
   * isolation has started by then.
   */
  #after(delayMs: number, number: number, fault: Fault): void {
    this.#world.queue.after(delayMs, () => {
      if (!this.#isStopped && number === this.#count) this.#world.force(fault);
    });
  }
}
