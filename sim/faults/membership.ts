/**
 * Injects membership changes and limits how much of the cluster may be damaged.
 *
 * A cluster cannot elect a leader once a majority has lost state. Before damaging a disk or removing a
 * member, the simulator therefore checks that every configuration possibly in use keeps an intact majority,
 * both with and without its learners.
 *
 * @module
 */
import type { Configuration, NodeId } from "../../src/raft/mod.ts";
import { addressAt } from "../bootstrap.ts";
import type { Fault } from "./actions.ts";
import type { Host } from "../host.ts";
import type { Operator } from "./operator.ts";
import type { Random } from "../platform/mod.ts";
import type { DiskIntegrity } from "../checkers/disk_integrity.ts";

export type MembershipFault = Extract<
  Fault,
  { readonly kind: "addMember" | "removeMember" | "moveMember" | "transfer" }
>;

export function isMembershipFault(fault: Fault): fault is MembershipFault {
  return ["addMember", "removeMember", "moveMember", "transfer"].includes(fault.kind);
}

export interface MembershipWorld {
  readonly hosts: readonly Host[];
  /** Configurations that some node may be using: the latest committed one, then any later ones. */
  activeConfigurations(): readonly Configuration[];
  readonly diskIntegrity: DiskIntegrity;
  host(node: NodeId): Host;
  /** Whether anything was ever committed. */
  readonly isBootstrapped: boolean;
}

/** Probability that a re-added node comes back with an empty disk, which registration makes safe. */
const WIPE_PROBABILITY = 0.5;

export class Membership {
  readonly #world: MembershipWorld;
  readonly #operator: Operator;
  readonly #random: Random;
  /** A node whose new address the others may not know yet. */
  #moving: NodeId = 0;
  /** The removed nodes that `maybeStartRemoved` has already restarted. A second attempt would not help. */
  readonly #restarted = new Set<NodeId>();

  constructor(world: MembershipWorld, operator: Operator, random: Random) {
    this.#world = world;
    this.#operator = operator;
    this.#random = random;
  }

  /** The node that is unreachable until its address update completes; 0 for none. */
  get moving(): NodeId {
    return this.#moving;
  }

  /** Whether every configuration keeps an intact majority when the nodes in `without` are excluded. */
  hasIntactMajority(without: readonly NodeId[]): boolean {
    const intact = this.#world.diskIntegrity.intact.filter((node) =>
      !without.includes(node) && node !== this.#moving
    );
    return isMajority(intact, this.#world.activeConfigurations());
  }

  /** Whether a change is in progress, so the resulting configuration is unknown. */
  get isChanging(): boolean {
    return this.#operator.isBusy;
  }

  /**
   * Applies a fault if the operator is idle and the cluster can tolerate the fault. Returns whether the fault
   * was applied.
   */
  apply(fault: MembershipFault): boolean {
    // There is no leader before bootstrap.
    if (this.#operator.isBusy || !this.#world.isBootstrapped) return false;
    if (fault.kind === "transfer") {
      this.#operator.transfer(fault.node);
      return true;
    }
    const [committed] = this.#world.activeConfigurations();
    const isMember = committed?.members.some(({ id }) => id === fault.node) ?? false;
    const { intact, mayNeedAdmission } = this.#world.diskIntegrity;
    if (committed?.members.every(({ id }) => intact.includes(id)) !== true) return false;
    switch (fault.kind) {
      case "addMember":
        if (isMember) return false;
        this.#add(fault.node);
        return true;
      case "removeMember":
        // A node that has yet to store the cluster uid may need admission, and then cannot help commit this.
        if (!isMember || !this.hasIntactMajority([fault.node, ...mayNeedAdmission])) return false;
        this.#operator.change({ kind: "deregister", id: fault.node }, () => {});
        return true;
      case "moveMember":
        // A node that has not bootstrapped needs responses from all others and cannot help commit the new
        // address.
        if (!isMember || !this.hasIntactMajority([fault.node, ...mayNeedAdmission])) return false;
        this.#move(fault.node);
        return true;
    }
  }

  /**
   * Restarts a moving node at its old address if quorum was lost during the move, as
   * `docs/operating/membership.md` advises, because the address update needs a leader. Returns whether a node
   * was moved back.
   */
  maybeMoveBack(): boolean {
    if (this.#moving === 0 || this.hasIntactMajority([])) return false;
    const host = this.#world.host(this.#moving);
    this.#operator.giveUp();
    host.moveTo(host.port - 1);
    host.start();
    return true;
  }

  /**
   * Starts any removed node that the cluster is waiting for, with its old directory, as
   * `docs/operating/membership.md` advises. A cluster that restarts from copied directories waits for a
   * removed node while no member knows that the removal is committed. Returns whether a node was started.
   */
  maybeStartRemoved(): boolean {
    const views = this.#world.hosts.flatMap((host) => host.view() ?? []);
    const isAwaited = (node: NodeId) =>
      views.some(({ roleState }) =>
        roleState.name === "rejoining" && roleState.diskState === "restored" && !roleState.responses.has(node)
      );
    const [committed] = this.#world.activeConfigurations();
    const isIn = (one: Configuration | undefined, node: NodeId) => one?.members.some(({ id }) => id === node);
    const awaited = this.#world.hosts.filter(({ id, isUp }) =>
      !isUp && !isIn(committed, id) && !this.#restarted.has(id) && isAwaited(id) &&
      views.every(({ committedConfiguration }) => isIn(committedConfiguration, id))
    );
    for (const host of awaited) {
      this.#restarted.add(host.id);
      host.heal();
    }
    return awaited.length > 0;
  }

  #add(node: NodeId): void {
    const host = this.#world.host(node);
    const isEmpty = host.hasDisk && !host.isUp && this.#random.chance(WIPE_PROBABILITY);
    if (isEmpty) host.wipe();
    const address = addressAt(host.port);
    this.#operator.change({ kind: "register", id: node, address }, (outcome) => {
      // Start the node even if the outcome is unknown: if it is not registered, it waits.
      if (outcome === "unknown") return host.join(undefined);
      // An earlier attempt succeeded but its response was lost. The real client also treats this as success.
      if (outcome.type === "ErrorResponse" && outcome.reason === "alreadyMember") {
        return host.join(undefined);
      }
      if (outcome.type !== "MembersResponse") return;
      this.#world.diskIntegrity.markIntact(node);
      host.join(outcome);
    });
  }

  /** Moves a node to a new address and retries the membership update until it succeeds. */
  #move(node: NodeId): void {
    const host = this.#world.host(node);
    host.moveTo(host.port + 1);
    this.#moving = node;
    this.#operator.change(
      { kind: "move", id: node, address: addressAt(host.port) },
      () => this.#moving = 0,
      Infinity,
    );
  }
}

/**
 * Whether `nodes` form a majority in every configuration, both before and after its learners are promoted.
 */
export function isMajority(nodes: readonly NodeId[], configurations: readonly Configuration[]): boolean {
  return configurations.every(({ members }) =>
    [members.filter(({ role }) => role === "voter"), members].every((each) =>
      each.filter(({ id }) => nodes.includes(id)).length > each.length / 2
    )
  );
}
