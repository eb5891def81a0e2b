/**
 * The members of a simulated cluster over time: what the operator changes, and how much of the cluster may be damaged.
 *
 * Nobody can lead a cluster of which a majority has lost its recall, and the nodes are not to blame for that. So before
 * the simulator damages a disk or removes a member, it makes sure that every configuration that any node may believe in
 * keeps a majority of sound voters, its learners counted as if they were voters already.
 *
 * @module
 */
import type { Configuration, NodeId } from "../../raft/mod.ts";
import { addressAt } from "../bootstrap.ts";
import type { Fault } from "./actions.ts";
import type { Machine } from "../host.ts";
import type { Operator } from "./operator.ts";
import type { Random } from "../../platform/virtual/mod.ts";
import type { Soundness } from "../checkers/disk_integrity.ts";

export type MembershipFault = Extract<
  Fault,
  { readonly kind: "addMember" | "removeMember" | "moveMember" | "transfer" }
>;

export function isMembershipFault(fault: Fault): fault is MembershipFault {
  return ["addMember", "removeMember", "moveMember", "transfer"].includes(fault.kind);
}

export interface MembershipWorld {
  readonly machines: readonly Machine[];
  /** Configurations that a node may believe in: the newest committed one first, and what is in any log after it. */
  configurationsInPlay(): readonly Configuration[];
  readonly soundness: Soundness;
  machine(node: NodeId): Machine;
  /** Whether anything was ever committed. */
  readonly hasBegun: boolean;
}

/** A lost disk under a fresh registration is as good as none: half of the nodes that come back have one. */
const COMES_BACK_EMPTY = 0.5;

export class Membership {
  readonly #world: MembershipWorld;
  readonly #operator: Operator;
  readonly #random: Random;
  /** A node whose new address the others may not know yet. */
  #moving: NodeId = 0;
  /** Removed nodes that were started once more. A second start would help no more than the first. */
  readonly #calledBack = new Set<NodeId>();

  constructor(world: MembershipWorld, operator: Operator, random: Random) {
    this.#world = world;
    this.#operator = operator;
    this.#random = random;
  }

  /** Nodes that cannot be reached before the operator has finished. */
  get moving(): NodeId {
    return this.#moving;
  }

  /** Whether all voters, and learners that may become voters, leave a sound majority if `without` is not counted. */
  isSound(without: readonly NodeId[]): boolean {
    const sound = this.#world.soundness.sound.filter((node) =>
      !without.includes(node) && node !== this.#moving
    );
    return isMajority(sound, this.#world.configurationsInPlay());
  }

  /** Whether a change is under way, and it is not known yet which configurations will come of it. */
  get isChanging(): boolean {
    return this.#operator.isBusy;
  }

  /** Does a fault, if the operator has a hand free and the cluster can bear it. Returns whether it was done. */
  apply(fault: MembershipFault): boolean {
    // There is nobody to ask before the cluster has begun.
    if (this.#operator.isBusy || !this.#world.hasBegun) return false;
    if (fault.kind === "transfer") {
      this.#operator.transfer(fault.node);
      return true;
    }
    const [committed] = this.#world.configurationsInPlay();
    const isMember = committed?.members.some(({ id }) => id === fault.node) ?? false;
    const { sound, notBegun } = this.#world.soundness;
    if (committed?.members.every(({ id }) => sound.includes(id)) !== true) return false;
    switch (fault.kind) {
      case "addMember":
        if (isMember) return false;
        this.#add(fault.node);
        return true;
      case "removeMember":
        if (!isMember || !this.isSound([fault.node])) return false;
        this.#operator.change({ kind: "deregister", id: fault.node }, () => {});
        return true;
      case "moveMember":
        // A node that has not begun needs an answer from all others, and is no help in telling them where this one is.
        if (!isMember || !this.isSound([fault.node, ...notBegun])) return false;
        this.#move(fault.node);
        return true;
    }
  }

  /**
   * A move needs a leader. If the others have lost their majority since it began, the operator does what
   * `docs/operations.md` says: starts the node at its old address again. Returns whether that was the case.
   */
  maybeMoveBack(): boolean {
    if (this.#moving === 0 || this.isSound([])) return false;
    const machine = this.#world.machine(this.#moving);
    this.#operator.giveUp();
    machine.moveTo(machine.port - 1);
    machine.start();
    return true;
  }

  /**
   * A moved cluster waits for a removed node as long as no member knows that the removal is committed. The operator
   * does what `docs/operations.md` says: starts that node with the directory that it had. Returns whether there was one.
   */
  maybeStartRemoved(): boolean {
    const views = this.#world.machines.flatMap((machine) => machine.view() ?? []);
    const isAwaited = (node: NodeId) =>
      views.some(({ part }) =>
        part.name === "rejoining" && part.recall === "copied" && !part.answers.has(node)
      );
    const [committed] = this.#world.configurationsInPlay();
    const isIn = (one: Configuration | undefined, node: NodeId) => one?.members.some(({ id }) => id === node);
    const awaited = this.#world.machines.filter(({ id, isUp }) =>
      !isUp && !isIn(committed, id) && !this.#calledBack.has(id) && isAwaited(id) &&
      views.every(({ committedConfiguration }) => isIn(committedConfiguration, id))
    );
    for (const machine of awaited) {
      this.#calledBack.add(machine.id);
      machine.recoverFully();
    }
    return awaited.length > 0;
  }

  #add(node: NodeId): void {
    const machine = this.#world.machine(node);
    const isEmpty = machine.hasDisk && !machine.isUp && this.#random.chance(COMES_BACK_EMPTY);
    if (isEmpty) machine.wipe();
    const address = addressAt(machine.port);
    this.#operator.change({ kind: "register", id: node, address }, (outcome) => {
      // Also if nobody knows whether it was registered: it finds out by itself, and waits.
      if (outcome === "unknown") return machine.join(undefined);
      // An earlier attempt has succeeded, and its answer was lost. The real client takes that for success too.
      if (outcome.type === "ErrorResponse" && outcome.reason === "alreadyMember") {
        return machine.join(undefined);
      }
      if (outcome.type !== "MembersResponse") return;
      this.#world.soundness.forgive(node);
      machine.join(outcome);
    });
  }

  /** Another address: the process ends, starts there, and the others are told. The operator asks until it is done. */
  #move(node: NodeId): void {
    const machine = this.#world.machine(node);
    machine.moveTo(machine.port + 1);
    this.#moving = node;
    this.#operator.change(
      { kind: "move", id: node, address: addressAt(machine.port) },
      () => this.#moving = 0,
      Infinity,
    );
  }
}

/** Whether nodes are a majority of all configurations: of the voters, and also once its learners have become voters. */
export function isMajority(nodes: readonly NodeId[], configurations: readonly Configuration[]): boolean {
  return configurations.every(({ members }) =>
    [members.filter(({ role }) => role === "voter"), members].every((each) =>
      each.filter(({ id }) => nodes.includes(id)).length > each.length / 2
    )
  );
}
