/**
 * A simulated world: machines, a network, clients, and the checker that watches all of them. One seed decides
 * everything in it; nothing in it knows the real time.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, PeerMessage } from "../../packraft/mod.ts";
import {
  sentenceOfEvent,
  sentenceOfPeerMessage,
  sentenceOfRequest,
  sentenceOfResponse,
} from "../observability/mod.ts";
import {
  CALM_NETWORK,
  type End,
  EventQueue,
  LocalClock,
  Network,
  Process,
  Random,
  SimDisk,
  Streams,
  WallClock,
} from "../platform/virtual/mod.ts";
import type { Configuration, NodeId } from "../raft/mod.ts";
import { type ReplicaEvent } from "../replica/mod.ts";
import { addressAt, beginningOf } from "./bootstrap.ts";
import { writtenAt } from "./checkers/acknowledged_writes.ts";
import { Checker } from "./checkers/checker.ts";
import { Soundness, type SoundnessWorld } from "./checkers/disk_integrity.ts";
import { Violation } from "./checkers/violation.ts";
import { type Fault, sentenceOfFault } from "./faults/actions.ts";
import { Ambush } from "./faults/ambush.ts";
import { Directories, type DirectoriesWorld, isDirectoryFault } from "./faults/directories.ts";
import { canLose, loseFiles } from "./faults/file_losses.ts";
import { isMembershipFault, Membership, type MembershipWorld } from "./faults/membership.ts";
import { Operator } from "./faults/operator.ts";
import { DATA_PATH, Machine } from "./host.ts";
import type { MachineWorld } from "./host_world.ts";
import { HistoryRecorder } from "./linearizability/history.ts";
import type { Mutant } from "./mutant.ts";
import { KIND_OF_EVENT, kindOfRequest, Trace } from "./report/trace.ts";
import type { Settings } from "./settings.ts";
import { type ClientConfiguration, type ClientWorld, SimClient } from "./workload/client.ts";
import { packetsIn, Questions } from "./workload/raw_client.ts";
import { StoreClient } from "./workload/store_client.ts";
import { Hearing } from "./workload/watch_connection.ts";

export interface WorldOptions {
  readonly seed: number;
  readonly settings: Settings;
  readonly mutant?: Mutant;
  /** Whether the trace is kept as sentences. */
  readonly records?: boolean;
}

/** Many times what the busiest cluster of the drawn settings does. */
const MAX_EVENTS_PER_SECOND = 200_000;

const INQUIRIES = [{ type: "StatusRequest", includeActivity: false }, { type: "MembersRequest" }, {
  type: "StatusRequest",
  includeActivity: true,
}] as const;

export class World implements MachineWorld, ClientWorld, MembershipWorld, SoundnessWorld, DirectoriesWorld {
  readonly queue = new EventQueue();
  readonly history = new HistoryRecorder();
  readonly trace: Trace;
  readonly settings: Settings;
  readonly mutant: Mutant | undefined;
  /** All machines, whether they are members or not. */
  readonly nodes: readonly NodeId[];
  readonly checker: Checker;
  readonly network: Network;
  readonly streams: Streams;
  readonly machines: readonly Machine[];
  readonly operator: Operator;
  readonly membership: Membership;
  readonly soundness: Soundness;
  readonly directories: Directories;
  readonly clients: SimClient[] = [];
  readonly storeClients: StoreClient[] = [];
  /** How often each kind of fault was done to the cluster. */
  readonly faultCounts: Record<string, number> = {};
  events = 0;
  /** How many requests of clients the nodes have read. */
  requestCount = 0;
  readonly #seed: number;
  readonly #ambush: Ambush;
  readonly #restartRandom: Random;
  readonly #questions: Questions;
  readonly #processRandom: Random;
  /** How many events until the next look at how long they took. */
  #eventsLeft = MAX_EVENTS_PER_SECOND;
  #countedFromMs = 0;
  /** Whether a machine that is down comes back by itself. */
  #restarts = true;

  constructor(options: WorldOptions) {
    const { seed, settings } = options;
    this.#seed = seed;
    this.settings = settings;
    this.mutant = options.mutant;
    this.trace = new Trace(options.records ?? false);
    this.nodes = Array.from({ length: settings.nodes + settings.spares }, (_, i) => i + 1);
    this.checker = new Checker(this.nodes, beginningOf(settings.nodes));
    this.network = new Network(this.queue, new Random(seed, "network"), settings.network);
    this.streams = new Streams(this.queue, this.network);
    if (this.trace.isRecording) this.streams.onLost = (...lost) => this.#tellLoss(...lost);
    this.#processRandom = new Random(seed, "processes");
    this.#questions = new Questions(
      this.streams,
      (client) => this.process(client === 0 ? "an operator" : `client ${client}`),
    );
    this.#ambush = new Ambush(this, new Random(seed, "ambush"));
    this.#restartRandom = new Random(seed, "restarts");
    // One of two clocks is half of them: no majority is right then.
    const liar = settings.nodes < 3 ? 0 : 1 + new Random(seed, "wrong clock").below(settings.nodes);
    this.machines = this.nodes.map((id) => {
      const wall = new WallClock(this.queue, new Random(seed, `wall clock ${id}`), id === liar);
      const clock = new LocalClock(this.queue, wall, this.mutant?.hasOneClock);
      return new Machine(id, this, new Random(seed, `node ${id}`), new Random(seed, `disk ${id}`), clock);
    });
    this.soundness = new Soundness(this, () => this.queue.nowMs);
    this.directories = new Directories(this, new Random(seed, "directories"));
    this.operator = new Operator(this, new Random(seed, "operator"));
    this.membership = new Membership(this, this.operator, new Random(seed, "membership"));
    for (const machine of this.machines) machine.start();
  }

  machine(node: NodeId): Machine {
    const machine = this.machines[node - 1];
    if (machine === undefined) throw new RangeError(`node ${node} is not in the simulated cluster`);
    return machine;
  }

  /** Adds a program. Its connections are worse than any network, unless it `hasTcp`. */
  addClient({ hasTcp = false } = {}): SimClient {
    const id = this.clients.length + 1;
    const random = new Random(this.#seed, `client ${id}`);
    const { connect, connectClientLoosely } = this.streams;
    const process = this.process(`client ${id}`, {
      connect: hasTcp ? connect : connectClientLoosely,
      random,
    });
    const client = new SimClient(id, this, { ...this.settings, hasTcp }, random, process);
    this.clients.push(client);
    return client;
  }

  addStoreClient(): StoreClient {
    const client = this.addClient();
    const random = new Random(this.#seed, `store client ${client.id}`);
    const storeClient = new StoreClient(this, this.checker.store, client, random, this.settings.thinkMs);
    this.storeClients.push(storeClient);
    return storeClient;
  }

  clientConfiguration(): ClientConfiguration {
    const servers = this.machines.map(({ port }) => addressAt(port));
    const known = this.checker.configurationsInPlay()[0];
    return {
      servers: servers.map(({ host, clientPort }) => ({ host, port: clientPort })),
      clusterUid: known?.clusterUid ?? "",
    };
  }

  // --------------------------------------------------------------------------------------------- time

  /** Lets `forMs` pass. */
  advance(forMs: number): void {
    const untilMs = this.queue.nowMs + forMs;
    while (this.step(untilMs));
  }

  /** Lets the next thing happen, if it does by `untilMs`. */
  step(untilMs: number): boolean {
    if (!this.queue.runNext(untilMs)) return false;
    this.#afterEvent();
    return true;
  }

  /** Lets time pass until `isReached`, for at most `limitMs`. Returns whether it was reached. */
  advanceUntil(isReached: () => boolean, limitMs: number): boolean {
    const untilMs = this.queue.nowMs + limitMs;
    while (!isReached()) {
      if (!this.step(untilMs)) return isReached();
    }
    return true;
  }

  /** The leader of the newest term among the running nodes, or 0. */
  leader(): NodeId {
    let leader = 0;
    let leaderTerm = 0;
    for (const machine of this.machines) {
      const view = machine.view();
      if (view?.role !== "leader" || view.currentTerm < leaderTerm) continue;
      leader = machine.id;
      leaderTerm = view.currentTerm;
    }
    return leader;
  }

  #afterEvent(): void {
    this.events++;
    if (--this.#eventsLeft < 0) this.#checkWork();
    if (this.#restarts) { for (const machine of this.machines) this.#maybeRestart(machine); }
  }

  /** A node that answers each answer with a question would keep a run going without end. */
  #checkWork(): void {
    const { nowMs } = this.queue;
    if (nowMs - this.#countedFromMs < 1_000) {
      throw new Violation(
        "bounded-work",
        `more than ${MAX_EVENTS_PER_SECOND} things happened within one second`,
      );
    }
    this.#countedFromMs = nowMs;
    this.#eventsLeft = MAX_EVENTS_PER_SECOND;
  }

  // ------------------------------------------------------------------------------------------- faults

  /** Does a fault to the cluster. One that would take more than a minority for good is left out. */
  apply(fault: Fault): void {
    if ((fault.kind === "bitFlip" || fault.kind === "wipe") && !this.mayForget(fault.node)) return;
    if (fault.kind === "fileLoss" && !(this.mayForget(fault.node) && canLose(this, fault))) return;
    if (isDirectoryFault(fault) && !this.directories.mayDo(fault)) return;
    this.force(fault);
  }

  /** Does a fault, whatever comes of it. Members change in `apply`. */
  force(fault: Fault): void {
    const isOut = "node" in fault && this.directories.isOut(fault.node);
    if (isMembershipFault(fault) && (isOut || !this.membership.apply(fault))) return;
    this.faultCounts[fault.kind] = (this.faultCounts[fault.kind] ?? 0) + 1;
    this.trace.mix(this.queue.nowMs, 99, fault.kind.length, "node" in fault ? fault.node : 0);
    this.trace.say(this.queue.nowMs, () => sentenceOfFault(fault), "fault");
    if (isDirectoryFault(fault)) return this.directories.do(fault);
    switch (fault.kind) {
      case "partition":
        return this.network.partition(this.nodes, fault.groups);
      case "cut":
        return this.network.cut(fault.from, fault.to);
      case "heal":
        return this.network.heal();
      case "clog":
        return this.network.clog(fault.from, fault.to, this.queue.nowMs + fault.forMs);
      case "kill":
        return this.machine(fault.node).kill();
      case "stop":
        return this.machine(fault.node).stop();
      case "inquiry":
        return INQUIRIES.forEach((request) => this.ask(0, fault.node, request, () => {}));
      case "powerCut":
        return this.machine(fault.node).cutPower();
      case "cutInOperation":
        this.machine(fault.node).trouble.cutAfter = fault.operations;
        return;
      case "pause":
        return this.machine(fault.node).pause(fault.forMs);
      case "clockStep":
        return this.machine(fault.node).stepClock(fault.byMs);
      case "clockDrift":
        return this.machine(fault.node).setClockRate(fault.rate);
      case "slowApply":
        return void (this.machine(fault.node).msPerCommand = fault.msPerCommand);
      case "diskStall":
        return this.machine(fault.node).trouble.stall(fault.upToMs);
      case "diskError":
        this.machine(fault.node).trouble.failNext = fault.operation;
        return;
      case "diskFull":
        return this.machine(fault.node).trouble.fill(fault.isFull);
      case "bitFlip":
        return this.flipBit(fault.node);
      case "fileLoss":
        return loseFiles(this, fault);
      case "wipe":
        this.soundness.forgets(fault.node);
        return this.machine(fault.node).wipe();
      case "newState":
        return this.machine(fault.node).wishFor(fault.role);
      case "addMember":
      case "removeMember":
      case "moveMember":
      case "transfer":
        return; // done above
    }
  }

  /** Whether a machine that is down comes back by itself after a while. */
  setRestarts(restarts: boolean): void {
    this.#restarts = restarts;
  }

  /** Ends all faults for these nodes, starts them, and takes the others down for good. */
  healCore(core: readonly NodeId[]): void {
    this.#restarts = false;
    this.#ambush.end();
    this.directories.end();
    this.network.heal();
    this.network.dials = CALM_NETWORK;
    for (const machine of this.machines) {
      if (core.includes(machine.id)) machine.recoverFully();
      else machine.setAside();
    }
    this.trace.say(
      this.queue.nowMs,
      () => `nodes ${core.join(", ")} are healed, the others stay down`,
      "fault",
    );
  }

  mayForget(node: NodeId): boolean {
    // Its file names nobody whom it could ask, so it may begin a second cluster (docs/operations.md).
    if (this.settings.nodes === 1 && node === 1) return false;
    // A node that has not begun yet remembers nothing either: a cluster of which a majority has no past cannot help
    // anyone. And while members change, nobody knows yet which nodes must keep a majority.
    return this.soundness.sound.includes(node) && !this.isChanging && !this.directories.isOut(node) &&
      this.membership.isSound([node, ...this.soundness.notBegun]);
  }

  get isChanging(): boolean {
    return this.membership.isChanging;
  }

  configurationsInPlay(): readonly Configuration[] {
    const fromServers = this.machines.flatMap((machine) => machine.view()?.configuration ?? []);
    const durable = this.checker.configurationsInPlay();
    const newest = durable[0]?.index ?? 0;
    // What a leader has in its log and not on its disk may yet get there.
    return [...durable, ...fromServers.filter(({ index }) => index > newest)];
  }

  get hasBegun(): boolean {
    return this.checker.committedUpTo > 0;
  }

  /** Flips a durable bit of a node's files, and ends the node: it finds the damage when it starts again. */
  flipBit(node: NodeId, target?: FlipTarget): void {
    if (!flipBit(this.machine(node).disk, this.#restartRandom, target)) return;
    this.soundness.forgets(node);
    this.machine(node).kill();
  }

  #maybeRestart(machine: Machine): void {
    if (machine.condition !== "down" || machine.isRestartDue) return;
    machine.isRestartDue = true;
    this.queue.after(this.#restartRandom.between(20, 3_000), () => {
      machine.isRestartDue = false;
      if (this.#restarts && this.directories.impostorOf(machine.id) === undefined) machine.start();
    });
  }

  // ----------------------------------------------------------------------------------------- messages

  onMessage(from: NodeId, to: NodeId, message: PeerMessage, departMs: number): void {
    this.trace.mix(departMs, from * 16 + to, message.type.length, message.term);
    this.trace.say(
      departMs,
      () => `node ${from} to node ${to}: ${sentenceOfPeerMessage(message)}`,
      "message",
      { from, message },
    );
  }

  #tellLoss(from: End, to: End, bytes: Uint8Array, why: "lost" | "cut"): void {
    if (from === 0 || to === 0) return;
    for (const { message } of packetsIn(bytes)) {
      const sentence = sentenceOfPeerMessage(message as PeerMessage);
      this.trace.say(this.queue.nowMs, () => `${why}: node ${from} to node ${to}: ${sentence}`, "lost");
    }
  }

  /** A process that is none of the cluster's. */
  process(
    name: string,
    { end = 0, connect = this.streams.connect, random = this.#processRandom } = {},
  ): Process {
    const { queue } = this;
    const files = new SimDisk({ random: random.next });
    const clock = new LocalClock(queue, new WallClock(queue, random, false));
    return new Process({ end, name, files, queue, clock, random, connect });
  }

  /** Asks a node, once. `answered` may be called any number of times. */
  ask(
    client: number,
    node: NodeId,
    request: ClientRequest,
    answered: (response: ClientResponse | "refused") => void,
    isOpen?: () => boolean,
  ): void {
    this.#questions.ask(client, addressAt(this.machine(node).port).clientPort, request, answered, isOpen);
  }

  hear(
    client: number,
    node: NodeId,
    question: Uint8Array,
    told: (response: ClientResponse | "refused") => void,
  ): Hearing {
    const process = this.process(`client ${client}`);
    const known = this.checker.configurationsInPlay().find(({ clusterUid }) => clusterUid !== "");
    const { clientPort } = addressAt(this.machine(node).port);
    return new Hearing(process, clientPort, { clusterUid: known?.clusterUid ?? "", question }, told);
  }

  onRequest(node: NodeId, client: string, request: ClientRequest): void {
    this.requestCount++;
    this.trace.mix(this.queue.nowMs, node, 33, request.type.length);
    this.trace.say(
      this.queue.nowMs,
      () => `${client} to node ${node}: ${sentenceOfRequest(request)}`,
      kindOfRequest(request),
      { request },
    );
  }

  onAnswer(
    node: NodeId,
    client: string,
    request: ClientRequest,
    response: ClientResponse,
    times: { readonly askedMs: number; readonly departMs: number },
  ): void {
    this.trace.mix(times.departMs, node, 34, response.type.length);
    this.trace.say(
      times.departMs,
      () =>
        `node ${node} to ${client}: ${sentenceOfResponse(response)} (asked to ${sentenceOfRequest(request)})`,
      kindOfRequest(request),
      { request, response },
    );
    if ("sequence" in request) {
      for (const [place, index] of writtenAt(response).entries()) {
        if (index > 0) this.checker.onAcknowledged(node, index, request, place);
      }
    }
    this.checker.reads.onAnswer(node, request, response, times);
  }

  readonly tell = (node: NodeId, kind: number, text: () => string, error?: unknown): void => {
    this.trace.mix(this.queue.nowMs, node, 77, kind);
    this.trace.say(this.queue.nowMs, () => `node ${node} ${text()}`, "life", { error });
  };

  onEvent(node: NodeId, event: ReplicaEvent): void {
    this.trace.mix(this.queue.nowMs, node, 55, event.kind.length);
    const kind = KIND_OF_EVENT[event.kind] ?? "note";
    this.trace.say(this.queue.nowMs, () => `node ${node} ${sentenceOfEvent(event)}`, kind, { event });
    this.#ambush.onEvent(node, event);
  }
}

/** Where a bit is flipped in the newest segment of the log, or in the snapshot. */
interface FlipTarget {
  readonly kind: "log" | "snapshot";
  readonly offsetOf: (durableBytes: number) => number;
}

/**
 * Damage to the files of a simulated node: one bit is flipped.
 *
 * Flips a durable bit: at the target, or anywhere. Returns false if there is none.
 */
function flipBit(disk: SimDisk, random: Random, target?: FlipTarget): boolean {
  const paths = disk.paths().filter((name) => name.startsWith(`${DATA_PATH}/`) && name.endsWith(".pack"));
  if (target === undefined) return paths.length > 0 && disk.flipRandomBit(random.pick(paths)) !== undefined;
  const path = paths.findLast((name) => name.startsWith(`${DATA_PATH}/${target.kind}-`));
  if (path === undefined) throw new RangeError(`there is no ${target.kind} to damage`);
  disk.flipBit(path, target.offsetOf(disk.durableBytes(path)?.length ?? 0));
  return true;
}
