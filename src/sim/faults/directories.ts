/**
 * What people do to data directories: copy them and put an older state back, start a node with another directory for
 * once, move a whole cluster, and leave options in unit files that were meant for one start.
 *
 * What drafty promises of a directory that is older than what its node promised: no acknowledged write is lost, no term
 * has two leaders, and the others go on, *if it is noticed*. It is noticed
 *
 * - by the file system, where files were written over or replaced by copies (`directory_opening.ts`);
 * - by any majority of the others, where the node has begun another life since (`incarnations.ts`).
 *
 * An image of the disk that is put back within one life shows nothing, and nobody may be alive who could tell. So such
 * an image is put back only where there are witnesses: a majority of the others holds all that the node has forgotten,
 * and no vote is among that. Then its leader, if it still leads, must find out; and if it does not lead any more,
 * nothing may come of it. Without witnesses it is a lost disk that says it is whole, and drafty promises nothing for
 * that.
 *
 * @module
 */
import { imageOf, type Random, type SimDirectory, type SimDisk } from "../../platform/virtual/mod.ts";
import type { Configuration, HardState, NodeId } from "../../raft/mod.ts";
import { strangerMemoryMs } from "../../replica/mod.ts";
import type { Checker } from "../checkers/checker.ts";
import type { Soundness } from "../checkers/disk_integrity.ts";
import { DATA_PATH } from "../host.ts";
import type { Fault } from "./actions.ts";
import { Impostor, type ImpostorWorld } from "./impostor.ts";
import { isMajority } from "./membership.ts";

const KINDS = [
  "backUp",
  "putBack",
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
  readonly soundness: Soundness;
  readonly hasBegun: boolean;
  /** Whether members are changing. */
  readonly isChanging: boolean;
  configurationsInPlay(): readonly Configuration[];
  /** Whether the cluster can cope if this node forgets something. */
  mayForget(node: NodeId): boolean;
}

interface Backup {
  readonly atMs: number;
  readonly files: SavedFiles;
  readonly image: SimDirectory;
  /** The vote of the node by then. */
  readonly hardState: HardState;
}

/** The time of a file reveals a change that came later than this after the last write (`directory_opening.ts`). */
const NOTICED_AFTER_MS = 1_000;
/** No message is under way for longer. */
const NOTICES_ARRIVE_WITHIN_MS = 15_000;

export class Directories {
  readonly #world: DirectoriesWorld;
  readonly #backups = new Map<NodeId, Backup>();
  /** The other directory of a node that has two, and the life that it is of. */
  readonly #aside = new Map<
    NodeId,
    { readonly directory: SimDirectory | undefined; readonly life: number }
  >();
  /** The own directory of a node that has been given a wrong one. */
  readonly #own = new Map<NodeId, SimDirectory | undefined>();
  readonly #impostors = new Map<NodeId, Impostor>();
  /** The impostor that came or went last. */
  #lastImpostor: { readonly node: NodeId; readonly atMs: number } | undefined;
  readonly #random: Random;

  constructor(world: DirectoriesWorld, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  /** The node of another cluster that is in the place of this one. */
  impostorOf(node: NodeId): Impostor | undefined {
    return this.#impostors.get(node);
  }

  /** Whether a node is kept from starting with its own directory. */
  isOut(node: NodeId): boolean {
    return this.#impostors.has(node) || this.#own.has(node);
  }

  /** All nodes are where they belong again, with their own directories. */
  end(): void {
    for (const node of [...this.#own.keys()]) this.#giveBack(node);
    for (const impostor of this.#impostors.values()) impostor.end();
    this.#impostors.clear();
  }

  /** Whether drafty promises anything about what would follow. */
  mayDo(fault: DirectoryFault): boolean {
    const { nodes, soundness, hasBegun, isChanging, queue, settings } = this.#world;
    switch (fault.kind) {
      case "backUp": {
        const { isUp, replica } = this.#world.machine(fault.node);
        // A tail that was torn off, by a power cut or by a full disk, hides that the file was changed later.
        return isUp && replica?.isBlocked === false;
      }
      case "putBack": {
        const backup = this.#backups.get(fault.node);
        if (backup === undefined || queue.nowMs - backup.atMs < NOTICED_AFTER_MS) return false;
        return this.#world.mayForget(fault.node) &&
          (fault.as !== "image" || this.#hasWitnesses(fault.node, backup));
      }
      case "otherDirectory":
        return this.#world.mayForget(fault.node);
      case "wrongDirectory":
        if (fault.of === 0) return this.#own.has(fault.node);
        return fault.of !== fault.node && !this.isOut(fault.node) && soundness.knowsCluster(fault.of);
      case "moveCluster":
        // Some may have forgotten something before: the others have it in their copies.
        return hasBegun && !isChanging && this.#own.size === 0 &&
          isMajority(soundness.sound, this.#world.configurationsInPlay());
      case "impostor":
        // One at a time: two out of three would find that the third one is in the wrong place.
        if (!fault.isThere) return this.#impostors.has(fault.node);
        // The impostor of an only node is a whole cluster. It serves each client that has not told it a uid.
        if (settings.nodes === 1) return false;
        if (this.#isOtherImpostorRemembered(fault.node)) return false;
        if (isChanging || this.#impostors.size > 0 || !soundness.sound.includes(fault.node)) return false;
        // A node that has never heard of its cluster would take any other for it.
        return nodes.every((node) =>
          this.#world.machine(node).condition === "away" || soundness.knowsCluster(node)
        );
      case "flagLeft": {
        if (this.#world.machine(fault.node).flags[fault.flag] === fault.isLeft) return false;
        // From its next start on it takes its disk for lost, each time.
        return !fault.isLeft || fault.flag === "isNewCluster" || this.#world.mayForget(fault.node);
      }
    }
  }

  do(fault: DirectoryFault): void {
    switch (fault.kind) {
      case "backUp":
        return this.#backUp(fault.node);
      case "putBack":
        return this.#putBack(fault.node, fault.as);
      case "otherDirectory":
        return this.#exchange(fault.node);
      case "wrongDirectory": {
        if (fault.of === 0) return this.#giveBack(fault.node);
        this.#world.machine(fault.node).kill();
        const { disk } = this.#world.machine(fault.node);
        this.#own.set(fault.node, disk.exchange(DATA_PATH, undefined));
        return writeFiles(disk, saveDirectory(this.#world.machine(fault.of).disk, DATA_PATH));
      }
      case "moveCluster":
        return this.#moveAll(fault.isClean);
      case "impostor":
        this.#impostors.get(fault.node)?.end();
        this.#impostors.delete(fault.node);
        this.#lastImpostor = { node: fault.node, atMs: this.#world.queue.nowMs };
        if (!fault.isThere) return;
        this.#world.machine(fault.node).kill();
        this.#impostors.set(fault.node, new Impostor(fault.node, this.#world, this.#random));
        return;
      case "flagLeft":
        if (fault.flag === "isRejoining") this.#world.soundness.forgets(fault.node);
        this.#world.machine(fault.node).flags[fault.flag] = fault.isLeft;
    }
  }

  /** Whether a node may still count an impostor in another place than this one. It cannot tell that a message is late. */
  #isOtherImpostorRemembered(node: NodeId): boolean {
    const { queue, settings } = this.#world;
    const last = this.#lastImpostor;
    return last !== undefined && last.node !== node &&
      queue.nowMs - last.atMs < NOTICES_ARRIVE_WITHIN_MS + strangerMemoryMs(settings.electionTimeoutMs);
  }

  #exchange(node: NodeId): void {
    const { checker, queue } = this.#world;
    const machine = this.#world.machine(node);
    machine.kill();
    const { durable: { length: lastIndex }, hardState: { life = 0 } } = checker.diskOf(node);
    const other = this.#aside.get(node);
    this.#aside.set(node, { directory: machine.disk.exchange(DATA_PATH, other?.directory), life });
    // After the cluster was moved, both directories can be of one life. The other is then like an image that was put back.
    this.#forgets(
      node,
      other?.life === life ? { lastIndex, untilMs: queue.nowMs + NOTICES_ARRIVE_WITHIN_MS } : undefined,
    );
  }

  #giveBack(node: NodeId): void {
    this.#world.machine(node).kill();
    this.#world.machine(node).disk.exchange(DATA_PATH, this.#own.get(node));
    this.#own.delete(node);
  }

  #backUp(node: NodeId): void {
    const { disk } = this.#world.machine(node);
    const directory = disk.exchange(DATA_PATH, undefined);
    if (directory === undefined) throw new RangeError(`node ${node} has no directory`);
    disk.exchange(DATA_PATH, directory);
    this.#backups.set(node, {
      atMs: this.#world.queue.nowMs,
      files: saveDirectory(disk, DATA_PATH),
      image: imageOf(directory),
      hardState: this.#world.checker.diskOf(node).hardState,
    });
  }

  #putBack(node: NodeId, as: "files" | "copies" | "image"): void {
    const backup = this.#backups.get(node);
    if (backup === undefined) throw new RangeError(`there is no copy of the directory of node ${node}`);
    const { disk } = this.#world.machine(node);
    this.#world.machine(node).kill();
    if (as === "image") {
      disk.exchange(DATA_PATH, imageOf(backup.image));
      return setBackUnseen(this.#world, node);
    }
    if (as === "copies") disk.exchange(DATA_PATH, undefined);
    writeFiles(disk, backup.files);
    this.#forgets(node);
  }

  /** Whether others can make good all that an image of this node's disk would have forgotten. */
  #hasWitnesses(node: NodeId, { hardState }: Backup): boolean {
    const { checker, soundness: { sound } } = this.#world;
    const now = checker.diskOf(node);
    const last = now.durable.at(-1);
    const isSameVote = (["currentTerm", "votedFor", "life"] as const).every((what) =>
      hardState[what] === now.hardState[what]
    );
    if (!isSameVote || last === undefined) return false;
    const witnesses = sound.filter((other) =>
      other !== node && checker.diskOf(other).durable[last.index - 1]?.term === last.term
    );
    return isMajority(witnesses, this.#world.configurationsInPlay());
  }

  /** All machines are replaced, and get copies of the directories. */
  #moveAll(isClean: boolean): void {
    const machines = this.#world.nodes.map((node) => this.#world.machine(node));
    for (const machine of machines) {
      if (isClean) machine.kill();
      else machine.cutPower();
    }
    for (const { id, disk } of machines) {
      if (disk.kindOf(DATA_PATH) !== "directory") continue;
      const files = saveDirectory(disk, DATA_PATH);
      disk.exchange(DATA_PATH, undefined);
      writeFiles(disk, files);
      // It has forgotten nothing. But nobody knows that before all have said what they have.
      this.#world.soundness.forgets(id);
    }
  }

  #forgets(node: NodeId, gap?: { readonly lastIndex: number; readonly untilMs: number }): void {
    this.#world.soundness.forgets(node, gap);
    this.#world.checker.onOtherDisk(node);
  }
}

/** The disk of a node is as on an earlier day, and nothing on it says so. Only a leader may tell the node. */
export function setBackUnseen({ checker, soundness, queue }: DirectoriesWorld, node: NodeId): void {
  const lastIndex = checker.diskOf(node).durable.length;
  soundness.forgets(node, { lastIndex, untilMs: queue.nowMs + NOTICES_ARRIVE_WITHIN_MS });
  checker.onOtherDisk(node);
}

/** What people do is not disturbed by what is wrong with the disk of a node. */
function writeFiles(disk: SimDisk, files: SavedFiles): void {
  const { beforeOperation } = disk;
  disk.beforeOperation = undefined;
  disk.makeDirectory(DATA_PATH);
  putBack(disk, DATA_PATH, files);
  disk.beforeOperation = beforeOperation;
}

/** The bytes of files, by name. */
type SavedFiles = ReadonlyMap<string, Uint8Array>;

// What people do to data directories: copy them, and put an older state back.

/** All files of a directory, as a backup has them. */
export function saveDirectory(disk: SimDisk, path: string): SavedFiles {
  return new Map(disk.list(path).map((name) => [name, disk.read(`${path}/${name}`)]));
}

/**
 * Puts files back over those that are there, in place: they keep their identity, as with `cp` or `rsync --inplace`. What
 * was not saved is removed. All of it is durable at once.
 */
export function putBack(disk: SimDisk, path: string, files: SavedFiles): void {
  for (const name of disk.list(path)) if (!files.has(name)) disk.remove(`${path}/${name}`);
  for (const [name, bytes] of files) disk.replaceFile(`${path}/${name}`, bytes);
  disk.syncDirectory(path);
}

/** Copies a directory, as a backup does: the same bytes in other files. */
export function copyDirectory(disk: SimDisk, from: string, to: string): void {
  disk.makeDirectory(to);
  for (const name of disk.list(to)) disk.remove(`${to}/${name}`);
  putBack(disk, to, saveDirectory(disk, from));
}
