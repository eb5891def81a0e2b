/**
 * Which nodes remember all that they ever promised: the simulator's own account, of which no node knows anything.
 *
 * Nobody can lead a cluster of which a majority has lost its recall, and the nodes are not to blame for that. So
 * nothing is done to a disk unless a sound majority is left. A node that has forgotten something needs that majority to
 * begin a new life, and is sound again when it takes part in it.
 *
 * @module
 */
import { type Configuration, isNewer, type NodeId } from "../../raft/mod.ts";
import type { Checker } from "./checker.ts";
import type { Machine } from "../host.ts";

export interface SoundnessWorld {
  readonly nodes: readonly NodeId[];
  readonly checker: Checker;
  machine(node: NodeId): Machine;
  configurationsInPlay(): readonly Configuration[];
}

/** What a node has to show before it is taken for sound again. */
interface Gap {
  /** The last entry that it had. */
  readonly lastIndex: number;
  /** Until when somebody may still tell it that it has forgotten something. */
  readonly untilMs: number;
}

const NOTHING_TO_SHOW: Gap = { lastIndex: 0, untilMs: 0 };

export class Soundness {
  readonly #world: SoundnessWorld;
  readonly #nowMs: () => number;
  readonly #forgetful = new Map<NodeId, Gap>();

  constructor(world: SoundnessWorld, nowMs: () => number) {
    this.#world = world;
    this.#nowMs = nowMs;
  }

  /** Nodes that have, or are sure to find on their disks, all that they ever promised. */
  get sound(): NodeId[] {
    this.#look();
    const { checker } = this.#world;
    return this.#world.nodes.filter((node) => {
      const { condition, flags } = this.#world.machine(node);
      // The others have begun without it: it needs their help as if it had forgotten everything.
      const isLate = checker.committedUpTo > 0 && this.isOutside(node);
      return !this.#forgetful.has(node) && !isLate && !flags.isRejoining &&
        (condition === "up" || condition === "down");
    });
  }

  /** Nodes that hold nothing by which they could tell that the cluster has a past. */
  get notBegun(): NodeId[] {
    return this.#world.nodes.filter((node) => this.#world.checker.diskOf(node).durable.length === 0);
  }

  /** Whether its disk makes a node ask the others, at the latest when it hears of a past. */
  isOutside(node: NodeId): boolean {
    const { isBlank, hardState, durable } = this.#world.checker.diskOf(node);
    const doubt = hardState.doubt?.kind;
    return isBlank || doubt === "putBack" || (doubt === "vouchedFor" && durable.length === 0);
  }

  /** Whether a node knows which cluster is its own, and will not forget it. */
  knowsCluster(node: NodeId): boolean {
    const { replica } = this.#world.machine(node);
    const view = replica?.view();
    return view !== undefined && replica?.clusterUid !== "" &&
      view.log.durableIndex >= view.committedConfiguration.index;
  }

  /** A node has forgotten something, or may have. */
  forgets(node: NodeId, gap = NOTHING_TO_SHOW): void {
    this.#forgetful.set(node, gap);
  }

  /** A node was registered: it begins a new life, and counts for nobody before. */
  forgive(node: NodeId): void {
    this.#forgetful.delete(node);
  }

  #look(): void {
    const inPlay = this.#world.configurationsInPlay();
    for (const node of this.#world.nodes) {
      const isSuperseded = (ownLife: number) =>
        inPlay.some(({ members }) => members.some(({ id, life }) => id === node && life > ownLife));
      // This can hit a node that is whole: a question from its first start came seconds late, while it was silent.
      const { life = 0 } = this.#world.checker.diskOf(node).hardState;
      if (isSuperseded(life) && !this.#forgetful.has(node)) this.forgets(node);
      const view = this.#world.machine(node).view();
      if (view === undefined || view.role === "rejoining") continue;
      const { hardState: { owedEnd, currentTerm } } = this.#world.checker.diskOf(node);
      // Its disk does not say yet that it takes part, for example because it is full. After a crash it would ask again.
      if (currentTerm < view.currentTerm) continue;
      const end = { index: view.lastLogIndex, term: view.log.termAt(view.lastLogIndex) ?? 0 };
      // It may not stand yet.
      if (end.index < view.life || (owedEnd !== undefined && isNewer(owedEnd, end))) continue;
      const gap = this.#forgetful.get(node);
      if (gap === undefined || gap.untilMs > this.#nowMs() || gap.lastIndex > view.lastLogIndex) continue;
      // An earlier directory takes part until it is told that there was a later one.
      if (!isSuperseded(view.life)) this.#forgetful.delete(node);
    }
  }
}
