/**
 * One node without its platform: the abstracted server, the log and the state machine, joined by the loop that the
 * server's contract asks for (`src/raft/server.ts`). A node runs it over sockets, files and timers; the
 * simulator runs the very same code over a world of its own, so that what is proved there holds here.
 *
 * How one `put` goes through a leader:
 *
 * 1. {@linkcode Replica.request} takes the request and proposes its command;
 * 2. {@linkcode Replica.flush} sends it to the followers, writes and syncs it, and tells the server so;
 * 3. {@linkcode Replica.receive} takes a follower's acknowledgement; the entry is committed;
 * 4. `flush` applies it, and `WriteRequests.applied` passes the result to {@linkcode ReplicaOutput.respond}.
 *
 * {@linkcode Replica.work} does long work that is not urgent (a snapshot) in slices.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponseOf,
  encodeTimeStamp,
  type Entry,
  type PeerMessage,
} from "../../packraft/mod.ts";
import {
  type ChunkToStore,
  type Configuration,
  type LogPosition,
  type MemberAddress,
  memberOf,
  type NodeId,
  type Outgoing,
  preferKeptUp,
  type RaftEvent,
  RaftServer,
  type RaftView,
  type Ready,
  type Speaker,
  type WishedRole,
  withAddresses,
} from "../raft/mod.ts";
import { OutdatedProgramError, type ReplicatedState } from "../state_machine/mod.ts";
import type { DurableStorage, EntriesRead } from "../storage/mod.ts";
import { ApplyPace } from "./apply_throttle.ts";
import { Backlog } from "./backlog.ts";
import { ClockJumpDetector } from "./clock_jumps.ts";
import { DurableBatches } from "./durable_batches.ts";
import { DivergedError, MembersError } from "./errors.ts";
import { TimePassing } from "./expiry_ticker.ts";
import type { ReplicaOptions, ReplicaOutput } from "./options.ts";
import type { WaitingRequest } from "./requests/pending_writes.ts";
import { Requests } from "./requests/requests.ts";
import { NO_HOST, shuttingDown } from "./requests/responses.ts";
import { SnapshotWork } from "./snapshots/snapshot_scheduler.ts";
import { SnapshotReceiving, SnapshotSending } from "./snapshots/snapshot_transfer.ts";

/** A shortage that passes is not worth an election. */
const FIRST_AFTER_MS = 1_000;
/** All disks may be full: then the attempts become rare. */
const LONGEST_PAUSE_MS = 60_000;

/**
 * A replica. An `Asker` is whoever has asked for something, in the form that the node knows. The replica hands it back
 * with the answer, and never looks at it.
 */
export class Replica<Asker = string, State extends ReplicatedState = ReplicatedState> {
  /** While this is set, a flush applies nothing. */
  isResting = false;
  readonly #options: ReplicaOptions<State>;
  readonly #output: ReplicaOutput<Asker>;
  readonly #raft: RaftServer;
  readonly #store: State;
  readonly #batches: DurableBatches;
  readonly #snapshots: SnapshotWork<Asker>;
  readonly #sending: SnapshotSending;
  readonly #receiving: SnapshotReceiving;
  readonly #requests: Requests<Asker>;
  readonly #pace: ApplyPace;
  readonly #succession = new Succession();
  readonly #timePassing: TimePassing;
  readonly #clockJumps: ClockJumpDetector;
  #backlog: Backlog | undefined;
  #isStopping = false;
  /** The time that has passed, and the node's clock when it was told last. */
  #nowMs: number;
  #clockMs: number;
  /** When it wants to be woken, as of the last flush; `Infinity` before it and after it was woken. */
  #dueMs = Infinity;
  readonly #isTurnLong = (): boolean => this.#output.isTurnLong?.() === true;

  constructor(
    options: ReplicaOptions<State>,
    output: ReplicaOutput<Asker>,
    nowMs: number,
    steadyMs = nowMs,
  ) {
    const { storage, store } = options;
    this.#options = options;
    this.#output = output;
    this.#nowMs = nowMs;
    this.#clockMs = nowMs;
    const configuration = configurationToStartWith(options.raft.configuration, store);
    const raftOptions = { ...options.raft, configuration, encodeTimeStamp, levels: store.levels };
    this.#raft = new RaftServer(raftOptions, storage.takeRecovered(), nowMs, steadyMs);
    this.#store = store;
    this.#pace = new ApplyPace(options.maxCommandsAtOnce);
    this.#noteRestored();
    this.#timePassing = new TimePassing(this.#raft, store);
    this.#clockJumps = new ClockJumpDetector(store.time);
    this.#batches = new DurableBatches(storage, output);
    this.#snapshots = new SnapshotWork({
      node: options.raft.id,
      storage,
      store,
      afterBytes: options.snapshotAfterBytes,
      termAt: (index) => this.#raft.view().log.termAt(index),
      tell: (event) => output.tell(event),
      respond: output.respond,
    });
    this.#sending = new SnapshotSending(storage, options.snapshotChunkBytes, this.#snapshots);
    this.#receiving = new SnapshotReceiving(storage);
    this.#requests = new Requests({
      raft: this.#raft,
      store,
      pace: this.#pace,
      clusterId: options.clusterId,
      maxPending: options.maxPendingRequests,
      maxUncommittedBatches: options.maxUncommittedBatches,
      writeObstacle: () => this.#batches.obstacle,
      principal: (requester) => output.principal?.(requester),
      hasRoomForAnswers: () => output.hasRoomForAnswers?.() ?? true,
      isTurnLong: this.#isTurnLong,
      hostFacts: options.hostFacts ?? (() => NO_HOST),
      warnings: () => [
        ...this.#snapshots.warnings,
        ...this.#receiving.warningsAt(store.lastApplied),
        ...this.#clockJumps.warnings(this.#nowMs),
      ],
      requestSnapshot: (asker) => this.#snapshots.request(asker, this.#nowMs),
      respond: output.respond,
      subscribed: (asker, news) => {
        if (output.subscribed === undefined) output.respond(asker, [news.end()]);
        else output.subscribed(asker, news);
      },
    });
  }

  get store(): State {
    return this.#store;
  }

  view(): RaftView {
    return this.#raft.view();
  }

  /** The entries of the log that have an index after `after`, up to `upTo`, from the disk where they are not loaded. */
  readEntries(after: number, upTo: number): EntriesRead {
    const { log } = this.#raft.view();
    const read = this.#options.storage.readEntries(after, Math.min(upTo, log.loadedAfter));
    return "problem" in read ? read : { entries: [...read.entries, ...log.slice(after, upTo)] };
  }

  /** The newest configuration that is known here to be committed; index 0 for that of the beginning. */
  get committedConfiguration(): RaftServer["committedConfiguration"] {
    return this.#raft.committedConfiguration;
  }

  /** What tells this cluster from all others, as far as it is known to be committed; else empty. */
  get clusterUid(): string {
    return this.#raft.committedConfiguration.clusterUid;
  }

  /** Which life of its node this is (`src/raft/rejoin/incarnations.ts`). */
  get life(): number {
    return this.#raft.life;
  }

  /** Where the others are to look for this node, and the index of the configuration that has it there, if one does. */
  claimedAddress(isHeardAt: (address: MemberAddress) => boolean): ReturnType<RaftServer["claimedAddress"]> {
    return this.#raft.claimedAddress(isHeardAt);
  }

  /** Where a node is found, as far as the log tells. */
  addressOf(node: NodeId): MemberAddress | undefined {
    return this.#raft.addressOf(node);
  }

  /** When {@linkcode Replica.advance} is wanted next. */
  nextWakeMs(): number {
    if (this.#requests.reads.hasReadable) return this.#clockMs;
    const dueMs = Math.min(this.#batches.retryMs, this.#timePassing.dueMs(this.#nowMs));
    return Math.min(this.#raft.nextWakeMs(), this.#clockMs + (dueMs - this.#nowMs));
  }

  /** Whether nothing can be written for now, as on a full disk. */
  get isBlocked(): boolean {
    return this.#batches.isBlocked;
  }

  /** Whether a batch of the last flush took so long that all sockets and timers should come before the next. */
  get needsRest(): boolean {
    return this.#pace.needsRest;
  }

  /** Whether there is something for {@linkcode Replica.work} to do. */
  get hasWork(): boolean {
    return this.#snapshots.isUnderWay;
  }

  /**
   * Does a slice of what is not urgent: about a millisecond. Call it when nothing else waits, as long as there is
   * work, and `flush` after it. Throws what the storage throws.
   */
  work(): void {
    if (!this.#snapshots.isUnderWay) return;
    // A full disk keeps nothing for followers: this snapshot may be the only way to get room.
    const wantedAfter = this.isBlocked ? Infinity : this.#raft.wantedAfter;
    const taken = this.#snapshots.slice(this.#nowMs, wantedAfter, this.#isTurnLong);
    if (taken !== undefined) this.#raft.step({ kind: "snapshotTaken", index: taken.index });
  }

  /**
   * Tells the time. Call it before what arrived at that time, and at `nextWakeMs` at the latest. `steadyMs` is what a clock
   * shows that goes on while the process or the machine stands still: it measures the ages of reads. `wallMs` is the
   * time of day, for the state machine; without it the log tells none.
   *
   * A replica that is woken much too late did not run meanwhile: the machine was busy, or the process stopped. What the
   * others sent waits to be read, and taking that for silence would depose a healthy leader.
   */
  advance(nowMs: number, steadyMs = nowMs, wallMs?: number): void {
    // As the server counts it: a clock that steps back loses that one step.
    this.#nowMs += Math.max(0, nowMs - this.#clockMs);
    this.#clockMs = nowMs;
    const lateMs = nowMs - this.#dueMs;
    this.#dueMs = Infinity;
    const stoodStillMs = lateMs > this.#options.raft.heartbeatMs / 2 ? lateMs : 0;
    this.#raft.step({ kind: "time", nowMs, steadyMs, stoodStillMs, wallMs });
  }

  /** A peer's message, and what it says of itself. The node has checked its cluster and its sender. */
  receive(from: NodeId, message: PeerMessage, { life, wallMs, level, clusterUid }: Speaker = {}): void {
    this.#raft.step({ kind: "message", from, life, wallMs, level, clusterUid, message });
    this.#backlog?.noteMessage(from, message, this.#raft.view());
  }

  /**
   * A client's request, to be answered through {@linkcode ReplicaOutput.respond}. This copies whatever it keeps of the
   * request before it returns.
   */
  request(asker: Asker, request: ClientRequest): void {
    this.#requests.handle(asker, request);
  }

  /**
   * Lets another node lead, if this one does. `ended` is called once, from a flush or at once: when another leads, or
   * when that did not come about (then it is told why).
   */
  handOver(ended: (failure: string | undefined) => void): void {
    this.#requests.cluster.handOver(ended, 0);
  }

  /** A person wants this node in another role. An event tells the outcome. */
  wishFor(role: WishedRole): void {
    this.#raft.step({ kind: "newState", role });
  }

  /** The status report, without the activity lists, which the node adds. */
  status(): ClientResponseOf<"StatusResponse"> {
    return this.#requests.status();
  }

  /** The requests that wait for an answer. */
  waitingRequests(): Iterable<WaitingRequest<Asker>> {
    return this.#requests.waiting();
  }

  /**
   * Refuses new requests from now on and tells those under way that their outcome will not be known here. Remembers what
   * is committed, so that this node can say what it has if it starts alone.
   */
  stop(): void {
    this.#isStopping = true;
    this.#batches.recordCommit(this.#raft.durableCommitIndex);
    this.#requests.stop();
    this.#snapshots.respondToAll(shuttingDown("notDone"));
    this.abortSnapshots();
  }

  /** Closes their files, and ends the machine's capture. The process may go on, and the machine serve another node. */
  abortSnapshots(): void {
    this.#sending.keepFor(undefined);
    this.#receiving.abort();
    this.#snapshots.abort(); // last: the machine may throw
  }

  /**
   * Does all that follows from what was taken in since the last call. Whatever came together is written with one
   * sync. After very many entries, it leaves the rest to the next call, which `nextWakeMs` asks for.
   * Throws what the log throws: then this replica has promised nothing that it cannot keep, and must go.
   */
  flush(): void {
    this.#maybeLetAnotherLead();
    this.#requests.writes.propose();
    this.#requests.reads.beginFlush();
    this.#timePassing.maybeLog(this.#nowMs);
    this.#pace.beginFlush(this.#store.lastApplied, this.#raft.commitIndex);
    while (this.#processReady() && this.#mayGoOn());
    if (!this.isResting) this.#pace.endFlush(this.#raft.commitIndex);
    const isBehind = this.#store.lastApplied < this.#raft.commitIndex && !this.#raft.isLeader;
    this.#backlog = isBehind ? this.#backlog ?? new Backlog(this.#store) : undefined;
    this.#receiving.endUpTo(this.#store.lastApplied);
    this.#requests.handOverWatchersIfIsolated();
    if (!this.#isStopping) this.#snapshots.maybeBegin(this.#nowMs);
    this.#dueMs = Math.max(this.nextWakeMs(), this.#workedUpToMs());
  }

  /** Own work is no standstill. Else the clock would stop during a backlog: no heartbeats would leave, and no votes. */
  #workedUpToMs(): number {
    return Math.min(this.#output.now?.() ?? -Infinity, this.#clockMs + this.#options.raft.heartbeatMs);
  }

  /**
   * Once all is applied, by entries or by a snapshot, the waiting requests get their answers now: nobody asks for
   * another flush.
   */
  #mayGoOn(): boolean {
    const { lastApplied } = this.#store;
    return lastApplied >= this.#raft.commitIndex || this.#pace.mayGoOn(lastApplied, this.#isTurnLong);
  }

  /** A leader without room is of little use. */
  #maybeLetAnotherLead(): void {
    const isFull = this.#batches.isBlocked || this.#snapshots.isStuck;
    const successor = this.#succession.next(isFull, this.#raft, this.#nowMs);
    if (successor !== undefined) this.#requests.cluster.handOver(() => {}, successor);
  }

  /** Carries out one round of the Raft core's output. Returns whether it applied entries, so that more may follow. */
  #processReady(): boolean {
    const first = this.#takeReadyAndSend();
    const readies = this.#raft.isLeader ? this.#applyThenPersist(first) : this.#persistThenApply(first);
    if (!readies.some(hasSnapshotChunks)) return readies.some(hasCommittedEntries);
    // Chunks come last: a snapshot must not overtake committed entries that were taken but not yet applied.
    for (const { chunksToStore } of readies) for (const chunk of chunksToStore) this.#storeChunk(chunk);
    // Acknowledge them even if this flush is out of time, because the transfer stalls until then.
    return this.#processReady();
  }

  /** A leader responds first: committed entries are already durable on a quorum, so clients need not wait for fsync. */
  #applyThenPersist(first: Ready): Ready[] {
    let ready = first;
    this.#applyAndRespond(ready);
    // Batches that were committed together must not wait for one fsync each.
    while (
      hasCommittedEntries(ready) && this.#store.lastApplied < this.#raft.commitIndex && this.#mayGoOn()
    ) {
      ready = this.#takeReadyAndSend();
      this.#applyAndRespond(ready);
    }
    this.#output.flushResponses?.();
    const readies = this.#persist(first);
    for (const ready of readies) if (ready !== first) this.#applyAndRespond(ready);
    return readies;
  }

  /** A follower persists first: its acknowledgement is on the commit path, and applying is not. */
  #persistThenApply(first: Ready): Ready[] {
    const drainsBacklog = this.#backlog?.comesFirst && this.#raft.mayWriteLater && !hasSnapshotChunks(first);
    const readies = drainsBacklog ? [first] : this.#persist(first);
    for (const ready of readies) this.#applyAndRespond(ready);
    return readies;
  }

  /** Fsyncs the queued writes and sends the messages that waited for them. Returns `first` and each later `Ready`. */
  #persist(first: Ready): Ready[] {
    const readies = [first];
    // `flush` must check its time budget before a second batch is applied.
    const mayApply = !hasCommittedEntries(first);
    for (;;) {
      const sequence = this.#batches.write(this.#nowMs);
      if (sequence === undefined) return readies;
      this.#raft.step({ kind: "persisted", sequence });
      this.#backlog?.noteWritten();
      readies.push(this.#takeReadyAndSend(mayApply));
    }
  }

  /** Takes the core's next output, sends its messages and queues its disk writes. */
  #takeReadyAndSend(mayApply = true): Ready {
    // One batch at a time: each may take milliseconds.
    const ready = this.#raft.ready(mayApply && !this.isResting ? 1 : 0);
    requireSoundState(ready.events, this.#options.raft.id, this.#store.programName);
    for (const outgoing of ready.messages) {
      const message = wholeMessageOf(outgoing, this.#raft, this.#options.storage, this.#replaceEntries);
      if (message !== undefined) this.#output.send(outgoing.to, message);
    }
    if (ready.persist !== undefined) this.#batches.push(ready.persist);
    this.#backlog?.noteReceived(ready.persist?.entries ?? []);
    return ready;
  }

  #applyAndRespond(ready: Ready): void {
    for (const accepted of ready.accepted) this.#requests.accepted(accepted);
    this.applyAll(ready.committed);
    for (const token of ready.reads) this.#requests.readable(token);
    for (const refused of ready.refused) this.#requests.refused(refused);
    for (const transferred of ready.transferred) this.#requests.cluster.transferred(transferred);
    this.#sending.send(ready.chunksToSend, this.#raft, this.#output);
    for (const event of ready.events) {
      this.#output.tell(event);
      if (event.kind === "role") this.#requests.noteRole(event);
    }
  }

  protected applyAll(committed: readonly Entry[]): void {
    if (committed.length === 0) return;
    const stateHashes: number[] = [];
    const beganMs = this.#output.now?.() ?? 0;
    let executedCount = 0;
    for (const entry of committed) {
      this.#store.apply(entry, (index, result) => {
        if (entry.kind === "configuration") this.#nameCluster();
        this.#output.applied?.(entry, index, result);
        this.#requests.writes.applied(entry, index, result);
        if (result?.kind === "done" && result.index === this.store.versionAt(index)) executedCount++;
        stateHashes.push(this.#store.digest);
      });
      const jump = this.#clockJumps.observe(entry, this.#store.time, this.#nowMs);
      if (jump !== undefined) this.#output.tell(jump);
    }
    const tookMs = (this.#output.now?.() ?? 0) - beganMs;
    this.#pace.note(executedCount, tookMs);
    this.#backlog?.noteApplied(committed, tookMs);
    this.#raft.step({ kind: "applied", upTo: this.#store.lastApplied, stateHashes });
  }

  // --------------------------------------------------------------------------------------- snapshots

  readonly #replaceEntries = (upTo: number, reason: string): void => {
    this.#output.tell({ kind: "logUnreadable", reason });
    this.#snapshots.need(upTo);
  };

  #storeChunk(chunk: ChunkToStore): void {
    const whole = this.#receiving.handle(chunk, this.#raft, this.#snapshots, this.#output);
    if (whole !== undefined) this.#install(chunk.from, whole.position, whole.keepsLog);
  }

  #install(from: NodeId, position: LogPosition, keepsLog: boolean): void {
    const { configuration } = this.#store;
    if (configuration === undefined) throw new Error("a snapshot without members");
    requireSameBeginning(configuration, this.#options.raft.configuration);
    this.#nameCluster();
    if (!keepsLog) this.#batches.dropEntries();
    this.#snapshots.noteInstalled();
    this.#raft.step({ kind: "snapshotInstalled", from, position, configuration });
    this.#noteRestored();
    this.#output.installed?.(position);
    // A former leader may have writes in its log up to there. The snapshot has their outcome, but not their askers.
    this.#requests.writes.loseUpTo(position.index);
  }

  /** The state of a snapshot is compared too. Else a learner of an idle cluster would have none to show. */
  #noteRestored(): void {
    const { lastApplied: upTo } = this.#store;
    if (upTo > 0) this.#raft.step({ kind: "applied", upTo, stateHashes: [this.#store.digest] });
  }

  #nameCluster(): void {
    this.#options.storage.nameCluster(this.#store.configuration?.clusterUid ?? "");
  }
}

function hasCommittedEntries(ready: Ready): boolean {
  return ready.committed.length > 0;
}

function hasSnapshotChunks(ready: Ready): boolean {
  return ready.chunksToStore.length > 0;
}

/**
 * The events of the server after which a replica must not go on.
 *
 * Call it before anything is sent or answered: nobody may see an unsound state.
 */
function requireSoundState(events: readonly RaftEvent[], self: NodeId, programName: string): void {
  for (const event of events) {
    if (event.kind === "diverged" && event.node === self) throw new DivergedError(event);
    if (event.kind === "disputed" || event.kind === "contradicted") throw new DivergedError(event);
    if (event.kind === "outdatedProgram") throw new OutdatedProgramError(programName, event.neededVersion);
  }
}

// The members with which a replica starts, from its configuration file or from its snapshot.

/**
 * The members where the log begins: as the snapshot has them, unless newer ones are known. A cluster whose members have
 * never changed has them from its configuration file.
 */
function configurationToStartWith(given: Configuration, store: ReplicatedState): Configuration {
  const stored = store.configuration;
  if (stored === undefined || stored.members.length === 0) {
    store.begin(given);
    return given;
  }
  if (given.index > stored.index) return given;
  requireSameBeginning(stored, given);
  return stored.index > 0 ? withAddresses(stored, given) : given;
}

/** If two nodes began with different members, there could be two majorities that share no node. */
function requireSameBeginning(stored: Configuration, given: Configuration): void {
  if (stored.index > 0 || given.index > 0) return;
  const ids = ({ members }: Configuration) => members.map(({ id }) => id);
  if (ids(stored).join() !== ids(given).join()) throw new MembersError(ids(stored), ids(given));
}

/**
 * When a leader whose disk is full lets another server lead: it can only refuse writes, and another may take them. A
 * server whose disk is full too cannot win, because it cannot write down its vote.
 */
class Succession {
  #dueMs: number | undefined;
  #pauseMs = FIRST_AFTER_MS;
  #attempts = 0;

  /**
   * The server to try, if the next attempt is due. Call it often, with the present facts. While there is room, the
   * attempts start over; while another server leads, none is due.
   */
  next(isFull: boolean, raft: RaftServer, nowMs: number): NodeId | undefined {
    if (!isFull) this.#pauseMs = FIRST_AFTER_MS;
    if (!isFull || !raft.isLeader) this.#dueMs = undefined;
    else this.#dueMs ??= nowMs + this.#pauseMs;
    if (this.#dueMs === undefined || nowMs < this.#dueMs) return undefined;
    this.#pauseMs = Math.min(this.#pauseMs * 2, LONGEST_PAUSE_MS);
    this.#dueMs = nowMs + this.#pauseMs;
    return successorIn(raft.view(), this.#attempts++);
  }
}

/** The voters that answer a leader take turns, because they may have no room either. */
function successorIn(view: RaftView, attempt: number): NodeId | undefined {
  const sinceMs = view.nowMs - view.electionTimeoutMs;
  const heard = [...view.progress ?? []].filter(([node, { heardMs }]) =>
    memberOf(view.configuration, node)?.role === "voter" && heardMs >= sinceMs
  );
  const able = preferKeptUp(heard, sinceMs);
  return able[attempt % able.length]?.[0];
}

/**
 * Gets entries from the disk that the server no longer has in memory (`src/raft/log/entry_list.ts`).
 *
 * That can fail: a snapshot has removed their segment, or the disk has damaged them. Nothing is lost then, because
 * unloaded entries are applied. The message is dropped, as the network may drop any, and the follower gets a snapshot.
 *
 * A message with all its entries in it, or undefined if they cannot be read.
 *
 * @param needsSnapshot called if there is no snapshot yet that could be sent in the place of the entries
 */
function wholeMessageOf(
  { message, unloadedUpTo: upTo }: Outgoing,
  raft: RaftServer,
  storage: DurableStorage,
  needsSnapshot: (upTo: number, reason: string) => void,
): PeerMessage | undefined {
  if (upTo === undefined || message.type !== "AppendEntriesRequest") return message;
  const { log, snapshot } = raft.view();
  const read = storage.readEntries(message.prevLogIndex, upTo);
  // A snapshot makes entries durable that still wait for room. The disk may have those that they have replaced.
  if ("entries" in read && read.entries.every(({ index, term }) => log.termAt(index) === term)) {
    return { ...message, entries: read.entries };
  }
  raft.step({ kind: "entriesUnreadable", upTo });
  if ("problem" in read && message.prevLogIndex >= snapshot.index) needsSnapshot(upTo, read.problem);
  return undefined;
}
