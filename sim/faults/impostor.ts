/**
 * A node of another cluster at a member's address, as after a directory mix-up or address reuse. It has the
 * same id and membership, a longer log and a higher term, so it would win any election. Only its cluster uid
 * distinguishes it.
 *
 * No invariants are checked for the foreign cluster.
 *
 * @module
 */
import { Store } from "../../src/kv/mod.ts";
import type { Entry, NodeId } from "../../src/raft/mod.ts";
import { initialConfiguration, MEMBERSHIP_CODEC } from "../bootstrap.ts";
import { Checker } from "../checkers/checker.ts";
import { type EventQueue, LocalClock, Random, type Streams, WallClock } from "../platform/mod.ts";
import { Host } from "../host.ts";
import type { HostWorld } from "../host_world.ts";
import type { Settings } from "../settings.ts";
import { runSync } from "../../src/storage/mod.ts";

const FOREIGN_UID = "0123456789abcdef0123456789abcdef";
const FOREIGN_TERM = 1_000;
const FOREIGN_ENTRY_COUNT = 500;

class NoopChecker extends Checker {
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
  host(node: NodeId): Host;
  traceHost(node: NodeId, kind: number, text: () => string): void;
}

export class Impostor {
  readonly #host: Host;

  constructor(node: NodeId, { queue, streams, settings, nodes, traceHost }: ImpostorWorld, random: Random) {
    const foreignWorld: HostWorld = {
      queue,
      streams,
      settings: { ...settings, isBootstrapped: true },
      checker: new NoopChecker(nodes, initialConfiguration(settings.nodes)),
      mutant: undefined,
      isForeign: true,
      onMessage: () => {},
      onRequest: () => {},
      onResponse: () => {},
      traceHost: (id, kind, text) => traceHost(id, kind, () => `(foreign) ${text()}`),
      onEvent: () => {},
      onInstallStep: () => {},
      onUnfinishedRecord: () => {},
      countFault: () => {},
    };
    const wall = new WallClock(queue, new Random(node, "wall clock of another cluster"), false);
    this.#host = new Host(node, foreignWorld, random, random, new LocalClock(queue, wall));
    this.#host.hasDisk = true;
    this.#writePriorState(node, settings.nodes);
    this.#host.join(undefined);
  }

  stop(): void {
    this.#host.kill();
  }

  #writePriorState(node: NodeId, nodeCount: number): void {
    const { members } = initialConfiguration(nodeCount);
    const data = MEMBERSHIP_CODEC.encode({ clusterUid: FOREIGN_UID, hasAddresses: false, members });
    const entries = Array.from({ length: FOREIGN_ENTRY_COUNT }, (_, i): Entry => {
      const entry = { index: i + 1, term: FOREIGN_TERM } as const;
      return i === FOREIGN_ENTRY_COUNT - 2 // newer than any configuration of the real cluster
        ? { ...entry, kind: "configuration", data }
        : { ...entry, kind: "noop", data: new Uint8Array() };
    });
    const directory = this.#host.open(new Store());
    const hardState = { currentTerm: FOREIGN_TERM, votedFor: node };
    runSync(directory.append({ sequence: 1, hardState, entries }));
    // A batch can only mark earlier batches as committed.
    runSync(
      directory.append({ sequence: 2, hardState: undefined, entries: [], commitIndex: FOREIGN_ENTRY_COUNT }),
    );
    runSync(directory.sync());
    this.#host.disk.killProcess();
  }
}
