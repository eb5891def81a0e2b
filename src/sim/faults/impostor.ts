/**
 * A node of another cluster takes the place of a node of this one: somebody has started it with the wrong directory, or
 * another cluster has got its address. It has the same id, the same members at the same addresses, a longer log and a
 * higher term, so that it would win every election. The uid that its cluster was born with tells it apart.
 *
 * The checker does not look at it: nothing is promised of that cluster here.
 *
 * @module
 */
import { Store } from "../../kv/mod.ts";
import type { Entry, NodeId } from "../../raft/mod.ts";
import { beginningOf, MEMBERSHIP_CODEC } from "../bootstrap.ts";
import { Checker } from "../checkers/checker.ts";
import { type EventQueue, LocalClock, Random, type Streams, WallClock } from "../../platform/virtual/mod.ts";
import { Machine } from "../host.ts";
import type { MachineWorld } from "../host_world.ts";
import type { Settings } from "../settings.ts";

const ITS_UID = "0123456789abcdef0123456789abcdef";
const ITS_TERM = 1_000;
const ITS_ENTRIES = 500;

/** Lets everything pass. */
class Blind extends Checker {
  override onStart(): void {}
  override onDurable(): void {}
  override onSnapshot(): void {}
  override onInstalled(): void {}
  override onSend(): void {}
  override onApplied(): void {}
  override onLeader(): void {}
  override onTruncated(): void {}
  override afterStep(): void {}
}

export interface ImpostorWorld {
  readonly queue: EventQueue;
  readonly streams: Streams;
  readonly settings: Settings;
  readonly nodes: readonly NodeId[];
  machine(node: NodeId): Machine;
  tell(node: NodeId, kind: number, text: () => string): void;
}

export class Impostor {
  readonly #machine: Machine;

  constructor(node: NodeId, { queue, streams, settings, nodes, tell }: ImpostorWorld, random: Random) {
    const itsWorld: MachineWorld = {
      queue,
      streams,
      settings: { ...settings, hasBegun: true },
      checker: new Blind(nodes, beginningOf(settings.nodes)),
      mutant: undefined,
      isForeign: true,
      onMessage: () => {},
      onRequest: () => {},
      onAnswer: () => {},
      tell: (id, kind, text) => tell(id, kind, () => `(of another cluster) ${text()}`),
      onEvent: () => {},
    };
    const wall = new WallClock(queue, new Random(node, "wall clock of another cluster"), false);
    this.#machine = new Machine(node, itsWorld, random, random, new LocalClock(queue, wall));
    this.#machine.hasDisk = true;
    this.#writeHistory(node, settings.nodes);
    this.#machine.join(undefined);
  }

  end(): void {
    this.#machine.kill();
  }

  #writeHistory(node: NodeId, nodeCount: number): void {
    const { members } = beginningOf(nodeCount);
    const data = MEMBERSHIP_CODEC.encode({ clusterUid: ITS_UID, hasAddresses: false, members });
    const entries = Array.from({ length: ITS_ENTRIES }, (_, i): Entry => {
      const entry = { index: i + 1, term: ITS_TERM } as const;
      return i === ITS_ENTRIES - 2 // newer than any that this cluster has
        ? { ...entry, kind: "configuration", data }
        : { ...entry, kind: "noop", data: new Uint8Array() };
    });
    const directory = this.#machine.open(new Store());
    const hardState = { currentTerm: ITS_TERM, votedFor: node };
    directory.append({ sequence: 1, hardState, entries });
    // A batch can only mark earlier batches as committed.
    directory.append({ sequence: 2, hardState: undefined, entries: [], commitIndex: ITS_ENTRIES });
    directory.sync();
    this.#machine.disk.killProcess();
  }
}
