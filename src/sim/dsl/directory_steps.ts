/**
 * The steps of a scenario that have to do with data directories: what people do to them.
 *
 * @module
 */
import { encodePacket, FEATURE_LEVELS } from "../../../packraft/mod.ts";
import { Store } from "../../kv/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { DATA_PATH } from "../host.ts";
import type { World } from "../world.ts";

export class StageDirectories {
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** Copies the directory of a node that runs. */
  backUp(node: NodeId): void {
    this.#world.force({ kind: "backUp", node });
  }

  /** Flips a bit in the middle of a node's oldest segment, or its snapshot. The node runs on, and knows nothing of it. */
  rot(node: NodeId, kind: "log" | "snapshot" = "log"): void {
    const { disk } = this.#world.machine(node);
    const path = disk.paths().find((name) => name.includes(`/${kind}-`)) ?? "";
    disk.flipBit(path, (disk.durableBytes(path)?.length ?? 0) >>> 1);
  }

  /** From now on the disk of a node holds no more than this. */
  limit(node: NodeId, capacityBytes: number): void {
    this.#world.machine(node).disk.capacityBytes = capacityBytes;
  }

  /** The disk of a node is full as soon as it has the snapshot of a leader. */
  fillAfterSnapshot(node: NodeId): void {
    const { disk, trouble } = this.#world.machine(node);
    const { beforeOperation } = disk;
    disk.beforeOperation = (operation, path) => {
      beforeOperation?.(operation, path);
      if (operation !== "rename" || !path.includes(".received")) return;
      disk.beforeOperation = beforeOperation;
      trouble.fill(true);
    };
  }

  /** Stops a node and removes its snapshot. */
  removeSnapshot(node: NodeId): void {
    this.#world.force({ kind: "fileLoss", node, files: "snapshot" });
  }

  /** Stops a node and puts the copy back: over its files, as other files, or as an image that shows nothing. */
  putBack(node: NodeId, as: "files" | "copies" | "image"): void {
    this.#world.force({ kind: "putBack", node, as });
  }

  /** Stops a node that is to start with its other directory: an empty one at first, then the old one, and so on. */
  exchange(node: NodeId): void {
    this.#world.force({ kind: "otherDirectory", node });
  }

  /** Stops all nodes, and gives them copies of their directories. */
  moveAll({ isClean }: { readonly isClean: boolean }): void {
    this.#world.force({ kind: "moveCluster", isClean });
  }

  /** Stops a node and takes the last segment of its log away, until `putBack`. */
  takeLastSegment(node: NodeId): { putBack(): void } {
    const machine = this.#world.machine(node);
    const { disk } = machine;
    machine.kill();
    const path = `${DATA_PATH}/${
      disk.list(DATA_PATH).filter((name) => /^log-\d+\.pack$/.test(name)).sort().at(-1)
    }`;
    const bytes = disk.read(path);
    const change = (deed: string, act: () => void) => {
      act();
      disk.syncDirectory(DATA_PATH);
      this.#world.soundness.forgets(node);
      this.#world.checker.onOtherDisk(node);
      this.#world.trace.say(this.#world.queue.nowMs, () => `${path} of node ${node} is ${deed}`, "fault");
    };
    change("taken away", () => disk.remove(path));
    return {
      putBack: () => {
        machine.kill();
        change("put back", () => disk.replaceFile(path, bytes));
        machine.allowStart();
      },
    };
  }

  /** Leaves an option in the unit file of a node, for each of its starts. */
  leaveFlag(node: NodeId, flag: "isRejoining" | "isNewCluster"): void {
    this.#world.force({ kind: "flagLeft", node, flag, isLeft: true });
  }

  /** Stops a node that is to start with a copy of the directory of another; 0 is its own again. */
  confuse(node: NodeId, of: NodeId): void {
    this.#world.force({ kind: "wrongDirectory", node, of });
  }

  /** Stops a node, and starts one of another cluster in its place, until `goAway`. */
  replaceByStranger(node: NodeId): { goAway(): void } {
    const fault = { kind: "impostor", node } as const;
    this.#world.force({ ...fault, isThere: true });
    return { goAway: () => this.#world.force({ ...fault, isThere: false }) };
  }

  /** Another process under the id of `node`, with a directory that remembers nothing, asks `to` to let it begin. */
  askElsewhere(node: NodeId, to: NodeId, round: number): void {
    this.#world.soundness.forgets(node); // as soon as it is let begin
    const nowhere = { host: "", peerPort: 0, addressIndex: 0 };
    const speaker = { from: node, life: 0, wallMs: 0, level: FEATURE_LEVELS.length, luid: "elsewhere" };
    const envelope = { clusterId: "sim", clusterUid: "", to, ...speaker, ...nowhere };
    // As if it had just heard an answer: nobody listens at its address.
    const { currentTerm: answerTerm = 0, part } = this.#world.machine(to).view() ?? {};
    const readRound = part?.name === "leader" ? part.reads.round : 0;
    const message = { type: "RejoinRequest", term: 0, round, answerTerm, readRound } as const;
    const elsewhere = this.#world.process(`node ${node} elsewhere`, { end: node });
    const stream = this.#world.streams.openLoosely(elsewhere, this.#world.machine(to).port);
    stream.way?.carry(encodePacket({ family: "peer", envelope, message }));
  }

  /** Which life of `node` another has in its log, committed or not. */
  lifeOf(node: NodeId, { at }: { readonly at: NodeId }): number {
    const members = this.#world.machine(at).view()?.configuration.members ?? [];
    return members.find(({ id }) => id === node)?.life ?? 0;
  }

  /** Gives nodes these logs, by the terms of their entries, before anything else has happened. */
  writeLogs(logs: Readonly<Record<NodeId, readonly number[]>>, currentTerm: number): void {
    const nodes = Object.keys(logs).map(Number);
    for (const node of nodes) this.#world.apply({ kind: "kill", node });
    for (const node of nodes) {
      const machine = this.#world.machine(node);
      const directory = machine.open(new Store());
      const entries = (logs[node] ?? []).map((term, i) => (
        { index: i + 1, term, kind: "noop", data: new Uint8Array() } as const
      ));
      const persist = { sequence: 1, hardState: { currentTerm, votedFor: 0 }, entries };
      directory.append(persist);
      directory.sync();
      machine.disk.killProcess();
      this.#world.checker.onDurable(node, persist);
    }
    for (const node of nodes) this.#world.machine(node).start();
  }
}
