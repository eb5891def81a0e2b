/**
 * Tracks which nodes still have all the state they acknowledged. The nodes have no access to this
 * information.
 *
 * A cluster cannot elect a leader once a majority has lost state, and that is not a bug. The simulator
 * therefore damages a disk only if an intact majority remains. A damaged node needs that majority to rejoin,
 * and counts as intact again once its new incarnation participates.
 *
 * @module
 */
import { decodeMembership } from "../../packraft/mod.ts";
import { type Configuration, isNewer, type NodeId } from "../../src/raft/mod.ts";
import type { Checker } from "./checker.ts";
import type { Host } from "../host.ts";

export interface DiskIntegrityWorld {
  readonly nodes: readonly NodeId[];
  readonly checker: Checker;
  host(node: NodeId): Host;
  activeConfigurations(): readonly Configuration[];
}

/** Conditions for a damaged node to count as intact again. */
interface RecoveryTarget {
  /** The index that the damaged node's log must reach again. */
  readonly lastIndex: number;
  /**
   * The node counts as damaged at least until this simulated time. Until then, a leader's `IncarnationNotice`
   * that the node has lost entries may still be in flight, and would force it to rejoin.
   */
  readonly untilMs: number;
}

const NO_TARGET: RecoveryTarget = { lastIndex: 0, untilMs: 0 };

export class DiskIntegrity {
  readonly #world: DiskIntegrityWorld;
  readonly #nowMs: () => number;
  readonly #damaged = new Map<NodeId, RecoveryTarget>();

  constructor(world: DiskIntegrityWorld, nowMs: () => number) {
    this.#world = world;
    this.#nowMs = nowMs;
  }

  /** Nodes that have all their acknowledged state, or will recover it on restart. */
  get intact(): NodeId[] {
    this.#refresh();
    const { checker } = this.#world;
    return this.#world.nodes.filter((node) => {
      const { status, flags } = this.#world.host(node);
      // The cluster bootstrapped without this node, so it must rejoin as if it had lost its disk.
      const isLate = checker.committedUpTo > 0 && this.needsRejoin(node);
      return !this.#damaged.has(node) && !isLate && !flags.rejoin &&
        (status === "up" || status === "down");
    });
  }

  /**
   * Nodes that may yet have to rejoin, because their log is empty or lacks a cluster uid that is committed or
   * may become so.
   */
  get mayNeedAdmission(): NodeId[] {
    const { nodes, checker } = this.#world;
    return nodes.filter((node) => checker.diskOf(node).durable.length === 0 || this.lacksUid(node));
  }

  /** Whether a node's log lacks a cluster uid that is committed or may become so. */
  lacksUid(node: NodeId): boolean {
    const { checker } = this.#world;
    const uids = checker.clusterUid === ""
      ? checker.activeConfigurations().map(({ clusterUid }) => clusterUid)
      : [checker.clusterUid];
    return uids.some((uid) => this.#needsAdmission(node, uid));
  }

  /**
   * Whether its disk state forces the node to rejoin, at the latest when it learns of an existing cluster.
   */
  needsRejoin(node: NodeId): boolean {
    const { checker } = this.#world;
    const { isBlank, hardState, durable } = checker.diskOf(node);
    const suspicion = hardState.suspicion?.kind;
    return isBlank || suspicion === "rolledBack" ||
      (suspicion === "forcedBootstrap" && durable.length === 0) ||
      this.#needsAdmission(node, checker.clusterUid);
  }

  /**
   * Whether the node must rejoin once a peer shows `clusterUid` as committed
   * (`src/raft/rejoin/bootstrap.ts`).
   */
  #needsAdmission(node: NodeId, clusterUid: string): boolean {
    const { hardState: { incarnation = 0, requiredLogEnd }, durable } = this.#world.checker.diskOf(node);
    if (clusterUid === "") return false;
    const first = durable.find(({ kind }) => kind === "configuration");
    if (first === undefined) return incarnation === 0 && requiredLogEnd === undefined;
    return decodeMembership(first.data).clusterUid !== clusterUid;
  }

  /** Whether a node has durably recorded its cluster uid. */
  knowsCluster(node: NodeId): boolean {
    const { replica } = this.#world.host(node);
    const view = replica?.view();
    return view !== undefined && replica?.clusterUid !== "" &&
      view.log.durableIndex >= view.committedConfiguration.index;
  }

  /** Records that a node may have lost state. */
  markDamaged(node: NodeId, target = NO_TARGET): void {
    this.#damaged.set(node, target);
  }

  /**
   * Stops counting a node as damaged. Called when the node is registered as a member: it joins as a new
   * incarnation, and counts toward no quorum until it has joined.
   */
  markIntact(node: NodeId): void {
    this.#damaged.delete(node);
  }

  #refresh(): void {
    const configurations = this.#world.activeConfigurations();
    for (const node of this.#world.nodes) {
      const isSuperseded = (ownIncarnation: number) =>
        configurations.some(({ members }) =>
          members.some(({ id, incarnation }) => id === node && incarnation > ownIncarnation)
        );
      // An intact node can be superseded too, if a rejoin request from its first start arrives late while it
      // is unreachable.
      const { incarnation = 0 } = this.#world.checker.diskOf(node).hardState;
      if (isSuperseded(incarnation) && !this.#damaged.has(node)) this.markDamaged(node);
      const view = this.#world.host(node).view();
      if (view === undefined || view.role === "rejoining") continue;
      const { hardState: { requiredLogEnd, currentTerm } } = this.#world.checker.diskOf(node);
      // The rejoin is not durable yet (the disk may be full), so a crash would restart it.
      if (currentTerm < view.currentTerm) continue;
      const end = { index: view.lastLogIndex, term: view.log.termAt(view.lastLogIndex) ?? 0 };
      // It is not yet allowed to campaign.
      if (end.index < view.incarnation || (requiredLogEnd !== undefined && isNewer(requiredLogEnd, end))) {
        continue;
      }
      const target = this.#damaged.get(node);
      if (target === undefined || target.untilMs > this.#nowMs() || target.lastIndex > view.lastLogIndex) {
        continue;
      }
      // A stale directory participates until it learns of the later incarnation.
      if (!isSuperseded(view.incarnation)) this.#damaged.delete(node);
    }
  }
}
