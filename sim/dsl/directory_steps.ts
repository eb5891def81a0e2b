/**
 * Scenario steps that manipulate data directories.
 *
 * @module
 */
import { encodePacket, FEATURE_LEVELS } from "../../packraft/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import { DATA_PATH } from "../host.ts";
import type { World } from "../world.ts";
import { runSync } from "../../src/storage/mod.ts";

export class DirectorySteps {
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** Copies the directory of a running node. */
  backUp(node: NodeId): void {
    this.#world.force({ kind: "backUp", node });
  }

  /** Silently flips a bit in the middle of a running node's oldest segment or its snapshot. */
  injectBitRot(node: NodeId, kind: "log" | "snapshot" = "log"): void {
    const { disk } = this.#world.host(node);
    const path = disk.paths().find((name) => name.includes(`/${kind}-`)) ?? "";
    disk.flipBit(path, disk.durableDataBytes(path) >>> 1);
  }

  /** Limits the capacity of a node's disk. */
  limit(node: NodeId, capacityBytes: number): void {
    this.#world.host(node).disk.capacityBytes = capacityBytes;
  }

  /** Fills a node's disk as soon as it has received a snapshot from the leader. */
  fillAfterSnapshot(node: NodeId): void {
    const { disk, diskFaults } = this.#world.host(node);
    const { beforeOperation } = disk;
    disk.beforeOperation = (operation, path) => {
      beforeOperation?.(operation, path);
      if (operation !== "rename" || !path.includes(".received")) return;
      disk.beforeOperation = beforeOperation;
      diskFaults.fill(true);
    };
  }

  /**
   * Stops a node and overwrites the end of its log with zeros, starting before the position that the node has
   * recorded as durable.
   */
  zeroLogEnd(node: NodeId): void {
    this.#world.force({ kind: "fileLoss", node, files: "zeroedEnd" });
  }

  /** Stops a node and removes its snapshot. */
  removeSnapshot(node: NodeId): void {
    this.#world.force({ kind: "fileLoss", node, files: "snapshot" });
  }

  /**
   * Stops a node and restores the backup made by `backUp`. `"files"` overwrites the files in place,
   * `"copies"` creates new files, and `"image"` restores a disk image, which the node cannot detect locally.
   */
  restore(node: NodeId, as: "files" | "copies" | "image"): void {
    this.#world.force({ kind: "restore", node, as });
  }

  /**
   * Stops a node and swaps its directory with a second one, which is initially empty. A node that has halted
   * may then start again.
   */
  swap(node: NodeId): void {
    this.#world.force({ kind: "otherDirectory", node });
    this.#world.host(node).allowStart();
  }

  /**
   * Stops all nodes and replaces their directories with copies, as in a migration to new hosts. Unless
   * `isClean` is set, the nodes are stopped by a power cut.
   */
  moveAll({ isClean }: { readonly isClean: boolean }): void {
    this.#world.force({ kind: "moveCluster", isClean });
  }

  /** Stops a node and removes its last log segment until `restore` is called. */
  removeLastSegment(node: NodeId): { restore(): void } {
    const host = this.#world.host(node);
    const { disk } = host;
    host.kill();
    const path = `${DATA_PATH}/${
      disk.list(DATA_PATH).filter((name) => /^log-\d+\.pack$/.test(name)).sort().at(-1)
    }`;
    const bytes = disk.read(path);
    const change = (verb: string, act: () => void) => {
      disk.withoutFaults(() => {
        act();
        disk.syncDirectory(DATA_PATH);
      });
      this.#world.diskIntegrity.markDamaged(node);
      this.#world.checker.onDiskReplaced(node);
      this.#world.trace.log(this.#world.queue.nowMs, () => `${path} of node ${node} is ${verb}`, "fault");
    };
    change("removed", () => disk.remove(path));
    return {
      restore: () => {
        host.kill();
        change("restored", () => disk.replaceFile(path, bytes));
        host.allowStart();
      },
    };
  }

  /**
   * Makes every later start of the node use `--rejoin` or `--new-cluster`, as if an operator had left that
   * one-time flag in a systemd unit file.
   */
  leaveFlag(node: NodeId, flag: "rejoin" | "newCluster"): void {
    this.#world.force({ kind: "flagLeft", node, flag, isLeft: true });
  }

  /** Keeps the operator from answering questions until `release` is called. */
  holdConsent(): { release(): void } {
    const { consents } = this.#world;
    consents.isAway = true;
    return { release: () => consents.isAway = false };
  }

  /** Sets the node's `expected_uid` to the cluster's committed uid, from its next start. */
  pinClusterUid(node: NodeId): void {
    const { clusterUid } = this.#world.checker;
    if (clusterUid === "") throw new Error("the cluster has no uid yet");
    this.#world.host(node).expectedUid = clusterUid;
  }

  /** Stops a node and gives it a copy of the directory of node `of`; 0 restores its own. */
  useDirectoryOf(node: NodeId, of: NodeId): void {
    this.#world.force({ kind: "wrongDirectory", node, of });
  }

  /** Replaces a node with a node of another cluster until `stop`. */
  replaceWithForeignNode(node: NodeId): { stop(): void } {
    const fault = { kind: "impostor", node } as const;
    this.#world.force({ ...fault, isPresent: true });
    return { stop: () => this.#world.force({ ...fault, isPresent: false }) };
  }

  /** Sends `to` a rejoin request from a second process that has the id of `node` and an empty directory. */
  rejoinFromDuplicate(node: NodeId, to: NodeId, round: number): void {
    this.#world.diskIntegrity.markDamaged(node); // fenced off once the duplicate is admitted
    const noAddress = { host: "", peerPort: 0, addressIndex: 0 };
    const sender = { from: node, incarnation: 0, wallMs: 0, level: FEATURE_LEVELS.length, luid: "elsewhere" };
    const envelope = { clusterId: "sim", clusterUid: "", to, ...sender, ...noAddress };
    // The duplicate has no listener, so fill in what a previous response would have contained.
    const { currentTerm: responseTerm = 0, roleState } = this.#world.host(to).view() ?? {};
    const readRound = roleState?.name === "leader" ? roleState.reads.round : 0;
    const message = { type: "RejoinRequest", term: 0, round, responseTerm, readRound } as const;
    const duplicate = this.#world.process(`duplicate of node ${node}`, { end: node });
    const stream = this.#world.streams.openUnreliable(duplicate, this.#world.host(to).port);
    stream.transport?.send(encodePacket({ family: "peer", envelope, message }));
  }

  /** The incarnation of `node` in the latest configuration of node `at`, committed or not. */
  incarnationOf(node: NodeId, { at }: { readonly at: NodeId }): number {
    const members = this.#world.host(at).view()?.configuration.members ?? [];
    return members.find(({ id }) => id === node)?.incarnation ?? 0;
  }

  /** Initializes the nodes' logs, given as the term of each entry. Must be the first step. */
  writeLogs(logs: Readonly<Record<NodeId, readonly number[]>>, currentTerm: number): void {
    const nodes = Object.keys(logs).map(Number);
    for (const node of nodes) this.#world.apply({ kind: "kill", node });
    for (const node of nodes) {
      const host = this.#world.host(node);
      const directory = host.open(new Store());
      const entries = (logs[node] ?? []).map((term, i) => (
        { index: i + 1, term, kind: "noop", data: new Uint8Array() } as const
      ));
      const persist = { sequence: 1, hardState: { currentTerm, votedFor: 0 }, entries };
      runSync(directory.append(persist));
      runSync(directory.sync());
      host.disk.killProcess();
      this.#world.checker.onDurable(node, persist);
    }
    for (const node of nodes) this.#world.host(node).start();
  }
}
