/**
 * One simulated machine: a disk, a clock, and at times a process on it that runs the node that ships.
 *
 * @module
 */
import { encodePacket } from "../../packraft/mod.ts";
import { defaultClusterConfig } from "../config/mod.ts";
import { Store } from "../kv/mod.ts";
import { type MakeReplica, Node, type NodeEnd, type NodeOptions, type Proof } from "../node/mod.ts";
import {
  type DiskOperation,
  type LocalClock,
  Process,
  type Random,
  SimDisk,
  Stream,
} from "../platform/virtual/mod.ts";
import {
  type Configuration,
  lastIndexAfter,
  type NodeId,
  RAFT_RULES,
  type RaftView,
  type Recovered,
  type WishedRole,
} from "../raft/mod.ts";
import { DivergedError, NO_HOST, type ReplicaEvent, type ReplicaOptions } from "../replica/mod.ts";
import { DataDirectory, FileSystemError, StorageError } from "../storage/mod.ts";
import { addressAt, beginDirectory, beginningOf, firstPort, openDirectory } from "./bootstrap.ts";
import { WatchedReplica } from "./checkers/instrumented_replica.ts";
import { WatchedStorage } from "./checkers/instrumented_storage.ts";
import { crashOf, Violation } from "./checkers/violation.ts";
import type { MachineCondition, MachineWorld } from "./host_world.ts";
import type { Mutant, MutantHooks } from "./mutant.ts";
import type { Settings } from "./settings.ts";

const LOSSES = {
  whole: "",
  lost: "; its disk is damaged",
  new: "; its disk is empty",
  copied: "; its files were copied or put back",
} as const;

const DEFAULTS = defaultClusterConfig();
const MAX_PENDING_REQUESTS = 1_000;
/** Longer than any run: the clocks of two lives never show the same time. */
const CLOCKS_APART_MS = 2 ** 40;
const CLUSTER = "sim";

/** Where a machine's directory is, on its own disk. */
export const DATA_PATH = "/data";
const SYNC_MS = 0.3;

export class Machine {
  readonly id: NodeId;
  readonly disk: SimDisk;
  readonly trouble: DiskTrouble;
  readonly #world: MachineWorld;
  readonly #random: Random;
  readonly #hooks: MutantHooks;
  readonly #clock: LocalClock;
  #condition: MachineCondition = "down";
  #process: Process | undefined;
  #node: Node | undefined;
  #replica: WatchedReplica | undefined;
  #isStopping = false;
  /** Whether it was healed while it was stopping. It has to end by itself, and then starts at once. */
  #isStartDue = false;
  /** Counts the processes. */
  #life = 0;
  /** The options in its unit file. */
  readonly flags = { isRejoining: false, isNewCluster: false };
  /** The feature levels of its program, if a scenario has upgraded it. */
  levels: readonly string[] | undefined;
  /** How long it takes to apply a command. */
  msPerCommand = 0;
  /** Whether it has ever had anything on its disk. */
  hasDisk = false;
  /** The members that it was told of when it was to join. */
  #joined: Configuration | undefined;
  /** What its node has found out about itself: that it is no member any more, or that nobody can help it. */
  #fate: "removed" | "hopeless" | undefined;
  /**
   * Whether it was registered again while its old process still ran, and nobody has told that process. It ends as one
   * that was removed, and only then can the operator start the new one.
   */
  #isJoinDue = false;
  /** Where it takes messages. */
  #port: number;
  /** Whether the world has decided when this machine starts again. */
  isRestartDue = false;

  constructor(id: NodeId, world: MachineWorld, random: Random, diskRandom: Random, clock: LocalClock) {
    this.id = id;
    this.#port = firstPort(id);
    if (id > world.settings.nodes) this.#condition = "away";
    this.#world = world;
    this.#random = random;
    this.#clock = clock;
    this.#hooks = world.mutant?.hooks?.(id) ?? {};
    this.disk = new SimDisk({
      random: diskRandom.next,
      nowMs: () => Math.floor(this.#process?.trueMs ?? world.queue.nowMs),
      faults: { loseSector: 0.3, loseTail: 0.5, loseNameChange: 0.5, shortWrite: world.settings.shortWrite },
      onStall: (ms) => this.#process?.wait(ms),
      beforeOperation: (operation, path) => this.#beforeOperation(operation, path),
    });
    this.trouble = new DiskTrouble(this.disk);
    if (world.mutant?.lyingSync) this.disk.faults.lyingSync = 1;
    this.#hooks.disk?.(this.disk);
  }

  get condition(): MachineCondition {
    return this.#condition;
  }

  get isUp(): boolean {
    return this.#condition === "up";
  }

  get port(): number {
    return this.#port;
  }

  get wallClock(): LocalClock["wall"] {
    return this.#clock.wall;
  }

  get replica(): WatchedReplica | undefined {
    return this.#replica;
  }

  view(): RaftView | undefined {
    return this.#replica?.view();
  }

  // ------------------------------------------------------------------------------------ life and death

  /** Starts the process: recovers what is on the disk. */
  start(): void {
    if (this.#condition !== "down") return;
    const { queue, streams } = this.#world;
    const process = new Process({
      end: this.id,
      name: `node ${this.id}`,
      files: this.disk,
      queue,
      clock: this.#clock,
      random: this.#random,
      connect: streams.connectLoosely,
      proof: proofOf(this.id, this.#world),
    });
    this.#process = process;
    this.#life++;
    process.handle(() => {
      try {
        this.#boot(process);
      } catch (error) {
        this.#onEnd(error, "starting");
      }
    });
  }

  #boot(process: Process): void {
    const { settings, streams } = this.#world;
    if (!this.hasDisk && this.#joined === undefined && settings.hasBegun) {
      beginDirectory(this.open(new Store()));
    }
    const listensAt = addressAt(this.#port);
    const members = this.#joined ?? beginningOf(settings.nodes);
    const store = this.#hooks.makeStore?.() ?? new Store();
    const node = this.#node = new Node(nodeOptions(this.id, settings, members, this.flags), {
      platform: this.#hooks.platform?.(process) ?? process,
      log: undefined,
      addresses: { listensAt },
      hostFacts: () => NO_HOST,
      store: this.levels === undefined ? store : Object.assign(store, { levels: this.levels }),
      makeReplica: (...parts) => this.#makeReplica(process, ...parts),
      ended: (end, error) => this.#onEnd(error ?? end, "running"),
    });
    this.hasDisk = true;
    this.#condition = "up";
    const [peer, client] = [
      streams.open(process, listensAt.peerPort),
      streams.open(process, listensAt.clientPort),
    ];
    client.wrap = this.#hooks.clientStream;
    node.listenAt({ peer, client });
  }

  #makeReplica(process: Process, ...[options, output, nowMs, steadyMs]: Parameters<MakeReplica>) {
    const { storage, store } = options as ReplicaOptions<Store>;
    const { checker, settings, mutant } = this.#world;
    const found = storage.takeRecovered();
    const recovered = this.#hooks.recover?.(found) ?? found;
    this.#fate = undefined;
    this.#isJoinDue = false;
    checker.onStart(this.id, recovered, store.digest);
    const cutBytes = storage instanceof DataDirectory ? storage.report.cutBytes : 0;
    this.#world.tell(this.id, 1, () => sentenceOfStart(recovered, cutBytes));
    const replica = this.#replica = new WatchedReplica(
      {
        ...replicaOptions(options, settings, mutant, this.#life),
        storage: new WatchedStorage(this.id, storage, recovered, checker, this.#hooks),
        store,
      },
      output,
      nowMs,
      steadyMs,
      {
        node: this.id,
        world: this.#world,
        hooks: this.#hooks,
        trueMs: () => process.trueMs,
        onApplied: () => process.wait(this.msPerCommand),
        onEvent: (event) => this.#onEvent(event),
      },
    );
    this.#hooks.afterStart?.(replica, recovered);
    return replica;
  }

  /** Starts as a new member, with the members that it was told of; by default with those that it was told of before. */
  join(configuration: Configuration | undefined): void {
    this.#joined = configuration ?? this.#joined ?? beginningOf(this.#world.settings.nodes);
    if (this.#condition === "away") this.#condition = "down";
    this.#isJoinDue = this.isUp;
    this.start();
  }

  /** Somebody has mended its directory: it may be started, even if it has refused to go on. */
  allowStart(): void {
    if (this.#condition === "refused") this.#condition = "down";
  }

  /** Ends the process. From the next start on, others find it at another port. */
  moveTo(port: number): void {
    this.kill();
    this.#port = port;
    this.#world.tell(this.id, 11, () => `moves to port ${port}`);
  }

  /** Opens what is on the disk as a process would that starts now, and restores `store` from it. */
  open(store: Store): DataDirectory {
    const { settings: { segmentBytes } } = this.#world;
    if (this.#process?.isAlive === false) this.#process = undefined; // there is power again
    return openDirectory(this.disk, DATA_PATH, this.id, { segmentBytes, ...this.flags }, store);
  }

  /** The process ends at once. The machine runs on, and keeps what was written. */
  kill(): void {
    if (!this.isUp) return;
    this.#die();
    this.disk.killProcess();
    this.#world.tell(this.id, 2, () => "is killed");
  }

  /** The node is told to end. That takes a while. */
  stop(): void {
    const node = this.#node;
    if (node === undefined) return;
    this.#isStopping = true;
    this.#process?.handle(() => node.stop());
  }

  /** Power is cut: what was not synced may be lost. */
  cutPower(): void {
    const wasUp = this.isUp;
    this.#die();
    this.disk.crash();
    if (wasUp) this.#world.tell(this.id, 3, () => "loses power");
  }

  /** The disk is replaced by an empty one. */
  wipe(): void {
    this.#die();
    this.disk.wipe();
    this.#world.tell(this.id, 4, () => "loses its disk, and gets an empty one");
  }

  /** Takes nothing in for a while (a stopped process, a long pause for garbage). */
  pause(forMs: number): void {
    this.#process?.pause(forMs);
    this.#world.tell(this.id, 5, () => `pauses for ${Math.round(forMs)} ms`);
  }

  /** All faults of this machine end, and it runs. */
  recoverFully(): void {
    this.trouble.end();
    this.msPerCommand = 0;
    this.setClockRate(1);
    this.#isStartDue = this.#isStopping;
    if (this.isUp) this.#process?.wake();
    else if (this.#condition === "away") this.join(undefined);
    else this.start();
  }

  /**
   * It stays down, unless the operator was about to add it. Then its disk must work: a simulated client that watches a
   * stuck node never asks another, as the real one does.
   */
  setAside(): void {
    this.kill();
    this.trouble.end();
    this.msPerCommand = 0;
  }

  /** Its clock jumps. */
  stepClock(byMs: number): void {
    this.#setClock(this.#clock.nowMs + byMs, this.#clock.rate);
    this.#clock.wall.step();
    this.#world.tell(this.id, 6, () => `sees its clock jump by ${Math.round(byMs)} ms`);
  }

  /** Its clock runs at `rate` times the true speed from now on. */
  setClockRate(rate: number): void {
    if (rate === this.#clock.rate) return;
    this.#setClock(this.#clock.nowMs, rate);
    this.#world.tell(this.id, 7, () => `has a clock that runs at ${rate.toFixed(2)} times the true speed`);
  }

  /** Somebody at its console wants its node in another role. */
  wishFor(role: WishedRole): void {
    const process = this.#process;
    const port = this.#world.streams.portAt(addressAt(this.#port).clientPort);
    if (process === undefined || port === undefined || !this.isUp) return;
    process.handle(() => {
      const typist = new Stream(process, process);
      port.accept(typist);
      const message = { type: "ConsoleRequest", line: `new-state ${role}` } as const;
      typist.arrive(encodePacket({ family: "request", envelope: { transactionId: "console" }, message }));
      typist.end();
    });
  }

  // ------------------------------------------------------------------------------------------- within

  #onEvent(event: ReplicaEvent): void {
    if (event.kind === "removed") this.#fate = "removed";
    if (event.kind === "superseded") this.#isJoinDue = false;
    if (event.kind === "rejoinImpossible") this.#fate = "hopeless";
    this.#world.onEvent(this.id, event);
  }

  #beforeOperation(operation: DiskOperation, path: string): void {
    // Without power nothing is written any more, whatever the node still tries.
    if (this.#process?.isAlive === false) throw new PowerCut();
    if (operation === "sync" || operation === "syncDirectory") this.#process?.wait(SYNC_MS);
    try {
      this.trouble.before(operation, path);
    } catch (error) {
      if (error instanceof PowerCut) this.#losePower();
      throw error;
    }
  }

  /** In the middle of what it does. */
  #losePower(): void {
    const process = this.#process;
    const when = this.isUp ? "running" : "starting";
    this.#die();
    this.#process = process; // it is dead, and may not have noticed
    this.disk.crash();
    this.#world.tell(this.id, 8, () => `loses power while it is ${when}`);
  }

  /** The process ends. If neither its disk nor the person who started it is the cause, its code is. */
  #onEnd(cause: unknown | NodeEnd, when: "starting" | "running"): void {
    if (cause instanceof PowerCut) return; // that has been noticed
    if (cause instanceof Violation) throw cause;
    const isKnown = cause instanceof StorageError || cause instanceof DivergedError ||
      !(cause instanceof Error);
    if (!isKnown) throw crashOf(this.id, cause);
    if (cause instanceof DivergedError) this.#world.checker.wrongStates.checkStop(this.id, cause);
    const [open] = this.disk.handles;
    if (open !== undefined) {
      throw new Violation("nothing-left-open", `node ${this.id} ends, and leaves ${open.path} open`);
    }
    // A state that differs is made anew by the next start. A log that differs stays.
    const isContradicted = cause instanceof DivergedError && cause.code === "contradicted";
    const fate = this.#fate;
    if (this.#isStartDue) this.#world.queue.after(0, () => this.start());
    this.#die();
    this.disk.killProcess();
    if (fate === "removed") {
      this.#condition = "away";
      if (this.#isJoinDue) this.#world.queue.after(0, () => this.join(undefined));
      this.#world.tell(this.id, 12, () => "ends: it was removed from the cluster");
    } else if (fate === "hopeless" || isContradicted) {
      this.#condition = "refused";
      const reason = isContradicted ? cause.message : "too few of the others remember what it has forgotten";
      this.#world.tell(this.id, 9, () => `refuses to go on: ${reason}`, cause);
    } else {
      const reason = cause instanceof Error ? cause.message : "it was stopped";
      this.#world.tell(this.id, 10, () => `ends while it is ${when}: ${reason}`, cause);
    }
  }

  #die(): void {
    this.#process?.kill();
    this.#process = undefined;
    this.#node = this.#replica = undefined;
    this.#isStopping = this.#isStartDue = false;
    this.trouble.cutAfter = 0;
    if (this.#condition === "up") this.#condition = "down";
  }

  #setClock(localMs: number, rate: number): void {
    const beforeMs = this.#process?.now() ?? 0;
    this.#clock.set(localMs, rate);
    this.#process?.clockWasSet(beforeMs);
  }
}

/**
 * What is wrong with a machine's disk: what is to happen at its next operations (each comes once, when its turn has
 * come), how slow it is, and whether there is room.
 *
 * Power was cut in the middle of a disk operation.
 */
class PowerCut extends Error {}

class DiskTrouble {
  /** The next operation of this kind fails. */
  failNext: "sync" | "append" | undefined;
  /** The operation of this number from now fails, whatever it is; 0 for none. */
  failAfter = 0;
  /** Power is cut at the operation of this number from now; 0 for never. */
  cutAfter = 0;

  readonly #disk: SimDisk;

  constructor(disk: SimDisk) {
    this.#disk = disk;
  }

  /** Syncs take up to `upToMs` from now on. */
  stall(upToMs: number): void {
    this.#disk.faults.stall = upToMs > 0 ? 0.3 : 0;
    this.#disk.faults.stallUpToMs = upToMs;
  }

  /** No more bytes fit, or as many as ever. */
  fill(isFull: boolean): void {
    this.#disk.capacityBytes = isFull ? 0 : Infinity;
  }

  /** All is well from now on. */
  end(): void {
    Object.assign(this.#disk.faults, {
      stall: 0,
      shortWrite: 0,
      syncError: 0,
      appendError: 0,
      renameError: 0,
    });
    this.fill(false);
    this.failNext = undefined;
    this.failAfter = 0;
    this.cutAfter = 0;
  }

  /** Call this before each operation. It throws the error that is to happen instead. */
  before(operation: DiskOperation, path: string): void {
    const isItsTurn = operation === this.failNext || (this.failAfter > 0 && --this.failAfter === 0);
    if (operation === this.failNext) this.failNext = undefined;
    if (isItsTurn) throw new FileSystemError("io", operation, path, "simulated I/O error");
    if (this.cutAfter > 0 && --this.cutAfter === 0) throw new PowerCut();
  }
}

// What a simulated node is told: the settings of the run in the place of a configuration file, and of limits that a short
// run would never meet.

/** What the certificate of a node proves to the nodes of the cluster; undefined without TLS. */
function proofOf(
  node: NodeId,
  { settings, isForeign = false }: Pick<MachineWorld, "settings" | "isForeign">,
): Proof | undefined {
  if (!settings.hasTls) return undefined;
  return isForeign
    ? { name: undefined, problem: "its certificate is not from an authority that is trusted here" }
    : { name: { cluster: CLUSTER, node }, problem: "" };
}

function nodeOptions(
  node: NodeId,
  { heartbeatMs, electionTimeoutMs, lingerMs, segmentBytes, snapshotAfterBytes, hasTls }: Settings,
  members: Configuration,
  flags: Pick<NodeOptions, "isNewCluster" | "isRejoining">,
): NodeOptions {
  return {
    config: {
      ...DEFAULTS,
      clusterId: CLUSTER,
      // Optional, because simulated clients have no TLS. Nodes always use it then.
      tls: hasTls ? { ca: "", optional: true } : undefined,
      heartbeatMs,
      electionTimeoutMs,
      lingerMs,
      hasConsole: true,
      segmentBytes,
      snapshotAfterBytes,
    },
    node,
    dataDirectory: "/data",
    members,
    ...flags,
  };
}

/**
 * The options of a real node, except that some sizes are small, so that runs meet their edges. `life` counts the
 * processes.
 */
function replicaOptions(
  options: ReplicaOptions,
  settings: Settings,
  mutant: Mutant | undefined,
  life: number,
): ReplicaOptions {
  return {
    ...options,
    raft: {
      ...options.raft,
      maxAppendBytes: settings.maxAppendBytes,
      keptLogBytes: settings.keptLogBytes,
      loadedLogBytes: settings.loadedLogBytes,
      maxInflightAppends: settings.maxInflightAppends,
      maxInflightBytes: settings.maxAppendBytes * 4,
      clockOrigin: mutant?.clocksBeginAlike ? 1 : life * CLOCKS_APART_MS,
      ...(mutant?.rules === undefined ? {} : { rules: { ...RAFT_RULES, ...mutant.rules } }),
    },
    maxPendingRequests: MAX_PENDING_REQUESTS,
    maxCommandsAtOnce: settings.maxCommandsAtOnce,
    snapshotChunkBytes: settings.snapshotChunkBytes,
  };
}

/**
 * What a simulated node starts with, as a sentence.
 *
 * To be put after "node 1 ".
 */
function sentenceOfStart(recovered: Recovered, cutBytes: number): string {
  const { hardState: { currentTerm, votedFor }, base, entries, snapshot, recall } = recovered;
  const last = lastIndexAfter(base, entries);
  const log = entries.length === 0 ? "no entries" : `entries ${base.index + 1} to ${last}`;
  const from = snapshot.index === 0 ? "" : ` and a snapshot up to entry ${snapshot.index}`;
  const vote = votedFor === 0 ? "" : `, its vote given to node ${votedFor}`;
  const cut = cutBytes > 0 ? `, after cutting a torn tail of ${cutBytes} B` : "";
  return `starts with ${log}${from} in term ${currentTerm}${vote}${cut}${LOSSES[recall]}`;
}
