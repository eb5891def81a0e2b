/**
 * Operator mistakes with data directories: restoring an old backup, starting with the wrong directory, moving
 * a whole cluster, and leaving one-time flags in unit files.
 *
 * If a directory is older than what its node acknowledged, drafty guarantees that no acknowledged write is
 * lost, no term has two leaders and the other nodes stay available, *provided the rollback is detected*. It
 * is detected
 *
 * - from the checkpoint, if files were overwritten or replaced by copies (`checkpoint.ts`);
 * - by any majority of the other nodes, if the node has had a later incarnation (`incarnations.ts`).
 *
 * Restoring a disk image within one incarnation leaves no local trace. The simulator does so only if there
 * are witnesses: a majority, excluding the node, holds every lost entry, and no vote is lost. The leader must
 * then detect the rollback or, if it was deposed, the rollback must be harmless. Without witnesses drafty
 * guarantees nothing. The same goes for overwriting the files with a backup that was made since the last checkpoint.
 *
 * @module
 */
import { imageDirectory, type Random, type SimDirectory, type SimDisk } from "../platform/mod.ts";
import type { Configuration, HardState, NodeId } from "../../src/raft/mod.ts";
import { foreignNodeRetentionMs } from "../../src/replica/mod.ts";
import { CHECKPOINT_FILE_NAME } from "../../src/storage/mod.ts";
import type { Checker } from "../checkers/checker.ts";
import type { DiskIntegrity } from "../checkers/disk_integrity.ts";
import { DATA_PATH } from "../host.ts";
import type { Fault } from "./actions.ts";
import { Impostor, type ImpostorWorld } from "./impostor.ts";
import { isMajority } from "./membership.ts";

const KINDS = [
  "backUp",
  "restore",
  "otherDirectory",
  "wrongDirectory",
  "moveCluster",
  "flagLeft",
  "impostor",
] as const;

export type DirectoryFault = Extract<Fault, { readonly kind: typeof KINDS[number] }>;

export function isDirectoryFault(fault: Fault): fault is DirectoryFault {
  return KINDS.some((kind) => kind === fault.kind);
}

export interface DirectoriesWorld extends ImpostorWorld {
  readonly checker: Checker;
  readonly diskIntegrity: DiskIntegrity;
  readonly isBootstrapped: boolean;
  /** Whether a membership change is in progress. */
  readonly isChanging: boolean;
  activeConfigurations(): readonly Configuration[];
  /** Whether the cluster can tolerate data loss on this node. */
  mayLoseData(node: NodeId): boolean;
}

interface Backup {
  readonly files: SavedFiles;
  readonly image: SimDirectory;
  /** Hard state at the time of the backup. */
  readonly hardState: HardState;
}

/** Upper bound on the time a message is in flight. */
const MAX_MESSAGE_DELAY_MS = 15_000;

export class Directories {
  readonly #world: DirectoriesWorld;
  readonly #backups = new Map<NodeId, Backup>();
  /** Each node's swapped-out directory and its incarnation. */
  readonly #swappedOut = new Map<
    NodeId,
    { readonly directory: SimDirectory | undefined; readonly incarnation: number }
  >();
  /** The original directory of each node that was given another node's. */
  readonly #originals = new Map<NodeId, SimDirectory | undefined>();
  readonly #impostors = new Map<NodeId, Impostor>();
  /** The impostor that most recently started or stopped. */
  #lastImpostor: { readonly node: NodeId; readonly atMs: number } | undefined;
  readonly #random: Random;

  constructor(world: DirectoriesWorld, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  /** The node of another cluster that is running at this node's address, if any. */
  impostorOf(node: NodeId): Impostor | undefined {
    return this.#impostors.get(node);
  }

  /** Whether a fault prevents the node from starting with its own directory. */
  isDisplaced(node: NodeId): boolean {
    return this.#impostors.has(node) || this.#originals.has(node);
  }

  /** Stops all impostors and gives every node its own directory back. */
  clear(): void {
    for (const node of [...this.#originals.keys()]) this.#restoreOriginal(node);
    for (const impostor of this.#impostors.values()) impostor.stop();
    this.#impostors.clear();
  }

  /** Whether drafty's guarantees cover this fault in the current state. */
  mayApply(fault: DirectoryFault): boolean {
    const { nodes, diskIntegrity, isBootstrapped, isChanging, settings } = this.#world;
    switch (fault.kind) {
      case "backUp":
        return this.#world.host(fault.node).isUp;
      case "restore": {
        const backup = this.#backups.get(fault.node);
        if (backup === undefined) return false;
        return this.#world.mayLoseData(fault.node) &&
          (this.#leavesTrace(fault.node, backup, fault.as) || this.#hasWitnesses(fault.node, backup));
      }
      case "otherDirectory":
        return this.#world.mayLoseData(fault.node);
      case "wrongDirectory":
        if (fault.of === 0) return this.#originals.has(fault.node);
        return fault.of !== fault.node && !this.isDisplaced(fault.node) &&
          diskIntegrity.knowsCluster(fault.of);
      case "moveCluster":
        // Some nodes may already have lost data; the copies of the intact majority contain it.
        return isBootstrapped && !isChanging && this.#originals.size === 0 &&
          isMajority(diskIntegrity.intact, this.#world.activeConfigurations());
      case "impostor":
        // One at a time: with two impostors out of three, the real node would look like the foreign one.
        if (!fault.isPresent) return this.#impostors.has(fault.node);
        // A single-node impostor is a complete cluster, and serves any client that sends no cluster uid.
        if (settings.nodes === 1) return false;
        if (this.#isOtherImpostorRemembered(fault.node)) return false;
        if (isChanging || this.#impostors.size > 0 || !diskIntegrity.intact.includes(fault.node)) {
          return false;
        }
        // A node that does not know its cluster uid would adopt the impostor's.
        return nodes.every((node) =>
          this.#world.host(node).status === "nonMember" || diskIntegrity.knowsCluster(node)
        );
      case "flagLeft": {
        if (this.#world.host(fault.node).flags[fault.flag] === fault.isLeft) return false;
        // With --rejoin, the node treats its disk as damaged on every start.
        return !fault.isLeft || fault.flag === "newCluster" || this.#world.mayLoseData(fault.node);
      }
    }
  }

  apply(fault: DirectoryFault): void {
    switch (fault.kind) {
      case "backUp":
        return this.#backUp(fault.node);
      case "restore":
        return this.#restore(fault.node, fault.as);
      case "otherDirectory":
        return this.#swap(fault.node);
      case "wrongDirectory": {
        if (fault.of === 0) return this.#restoreOriginal(fault.node);
        this.#world.host(fault.node).kill();
        const { disk } = this.#world.host(fault.node);
        this.#originals.set(fault.node, disk.exchange(DATA_PATH, undefined));
        return writeFiles(disk, saveDirectory(this.#world.host(fault.of).disk, DATA_PATH));
      }
      case "moveCluster":
        return this.#moveAll(fault.isClean);
      case "impostor":
        this.#impostors.get(fault.node)?.stop();
        this.#impostors.delete(fault.node);
        this.#lastImpostor = { node: fault.node, atMs: this.#world.queue.nowMs };
        if (!fault.isPresent) return;
        this.#world.host(fault.node).kill();
        this.#impostors.set(fault.node, new Impostor(fault.node, this.#world, this.#random));
        return;
      case "flagLeft":
        if (fault.flag === "rejoin") this.#world.diskIntegrity.markDamaged(fault.node);
        this.#world.host(fault.node).flags[fault.flag] = fault.isLeft;
        break;
      default:
        fault satisfies never;
    }
  }

  /**
   * Whether the cluster may still remember an earlier impostor at an address other than `node`'s, possibly
   * from a delayed message. The nodes would then count two foreign nodes at once.
   */
  #isOtherImpostorRemembered(node: NodeId): boolean {
    const { queue, settings } = this.#world;
    const last = this.#lastImpostor;
    return last !== undefined && last.node !== node &&
      queue.nowMs - last.atMs < MAX_MESSAGE_DELAY_MS + foreignNodeRetentionMs(settings.electionTimeoutMs);
  }

  #swap(node: NodeId): void {
    const { checker, queue } = this.#world;
    const host = this.#world.host(node);
    host.kill();
    const { durable: { length: lastIndex }, hardState: { incarnation = 0 } } = checker.diskOf(node);
    const other = this.#swappedOut.get(node);
    this.#swappedOut.set(node, { directory: host.disk.exchange(DATA_PATH, other?.directory), incarnation });
    // After a cluster move, both directories can have the same incarnation. The swap then acts like restoring
    // a disk image.
    this.#markDamaged(
      node,
      other?.incarnation === incarnation
        ? { lastIndex, untilMs: queue.nowMs + MAX_MESSAGE_DELAY_MS }
        : undefined,
    );
  }

  #restoreOriginal(node: NodeId): void {
    this.#world.host(node).kill();
    this.#world.host(node).disk.exchange(DATA_PATH, this.#originals.get(node));
    this.#originals.delete(node);
  }

  #backUp(node: NodeId): void {
    const { disk } = this.#world.host(node);
    const { hasForeignFiles } = disk;
    const directory = disk.exchange(DATA_PATH, undefined);
    if (directory === undefined) throw new RangeError(`node ${node} has no directory`);
    disk.exchange(DATA_PATH, directory);
    disk.hasForeignFiles = hasForeignFiles;
    this.#backups.set(node, {
      files: saveDirectory(disk, DATA_PATH),
      image: imageDirectory(directory),
      hardState: this.#world.checker.diskOf(node).hardState,
    });
  }

  #restore(node: NodeId, as: "files" | "copies" | "image"): void {
    const backup = this.#backups.get(node);
    if (backup === undefined) throw new RangeError(`node ${node} has no backup`);
    const { disk } = this.#world.host(node);
    this.#world.host(node).kill();
    const leavesTrace = this.#leavesTrace(node, backup, as);
    if (as === "copies") disk.exchange(DATA_PATH, undefined);
    if (as === "image") disk.exchange(DATA_PATH, imageDirectory(backup.image));
    else writeFiles(disk, backup.files);
    if (leavesTrace) this.#markDamaged(node);
    else recordSilentRollback(this.#world, node);
  }

  #leavesTrace(node: NodeId, { files }: Backup, as: "files" | "copies" | "image"): boolean {
    if (as !== "files") return as === "copies";
    const { disk } = this.#world.host(node);
    const path = `${DATA_PATH}/${CHECKPOINT_FILE_NAME}`;
    return disk.kindOf(path) !== "file" ||
      disk.read(path).toHex() !== files.get(CHECKPOINT_FILE_NAME)?.toHex();
  }

  /** Whether the other nodes hold everything that restoring this image would lose. */
  #hasWitnesses(node: NodeId, { hardState }: Backup): boolean {
    const { checker, diskIntegrity: { intact } } = this.#world;
    const now = checker.diskOf(node);
    const last = now.durable.at(-1);
    const isSameVote = (["currentTerm", "votedFor", "incarnation"] as const).every((what) =>
      hardState[what] === now.hardState[what]
    );
    if (!isSameVote || last === undefined) return false;
    const witnesses = intact.filter((other) =>
      other !== node && checker.diskOf(other).durable[last.index - 1]?.term === last.term
    );
    return isMajority(witnesses, this.#world.activeConfigurations());
  }

  /** Replaces every host's directory with a copy. */
  #moveAll(isClean: boolean): void {
    const hosts = this.#world.nodes.map((node) => this.#world.host(node));
    for (const host of hosts) {
      if (isClean) host.kill();
      else host.cutPower();
    }
    for (const { id, disk } of hosts) {
      if (disk.kindOf(DATA_PATH) !== "directory") continue;
      const files = saveDirectory(disk, DATA_PATH);
      disk.exchange(DATA_PATH, undefined);
      writeFiles(disk, files);
      // No data is lost, but the nodes cannot know that until all have reported their logs.
      this.#world.diskIntegrity.markDamaged(id);
    }
  }

  #markDamaged(node: NodeId, target?: { readonly lastIndex: number; readonly untilMs: number }): void {
    this.#world.diskIntegrity.markDamaged(node, target);
    this.#world.checker.onDiskReplaced(node);
  }
}

/** Records a rollback that left no trace on disk, which only a leader can detect. */
export function recordSilentRollback(
  { checker, diskIntegrity, queue }: DirectoriesWorld,
  node: NodeId,
): void {
  const lastIndex = checker.diskOf(node).durable.length;
  diskIntegrity.markDamaged(node, { lastIndex, untilMs: queue.nowMs + MAX_MESSAGE_DELAY_MS });
  checker.onDiskReplaced(node);
}

function writeFiles(disk: SimDisk, files: SavedFiles): void {
  disk.withoutFaults(() => {
    disk.makeDirectory(DATA_PATH);
    restoreFiles(disk, DATA_PATH, files);
  });
}

/** The bytes of files, by name. */
type SavedFiles = ReadonlyMap<string, Uint8Array>;

/** Reads all files in a directory. */
export function saveDirectory(disk: SimDisk, path: string): SavedFiles {
  return new Map(disk.list(path).map((name) => [name, disk.read(`${path}/${name}`)]));
}

/**
 * Restores files in place, keeping their inodes, like `cp` or `rsync --inplace`. Removes files that are not
 * in the backup. The result is immediately durable.
 */
export function restoreFiles(disk: SimDisk, path: string, files: SavedFiles): void {
  for (const name of disk.list(path)) if (!files.has(name)) disk.remove(`${path}/${name}`);
  for (const [name, bytes] of files) disk.replaceFile(`${path}/${name}`, bytes);
  disk.syncDirectory(path);
}

/** Copies a directory into new files. */
export function copyDirectory(disk: SimDisk, from: string, to: string): void {
  disk.makeDirectory(to);
  for (const name of disk.list(to)) disk.remove(`${to}/${name}`);
  restoreFiles(disk, to, saveDirectory(disk, from));
}
