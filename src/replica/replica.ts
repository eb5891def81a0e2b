/**
 * Drives the Raft core (`src/raft/server.ts`) and connects it to storage and the state machine. The code is
 * platform-independent: a node runs it with real sockets, files and timers, and the simulator runs it with
 * simulated ones.
 *
 * The path of a `put` through the leader:
 *
 * 1. {@linkcode Replica.request} queues the command.
 * 2. {@linkcode Replica.flush} proposes it, sends it to the followers and persists it.
 * 3. {@linkcode Replica.receive} handles a follower's acknowledgement, which commits the entry.
 * 4. `flush` applies it, and `WriteRequests.applied` passes the result to {@linkcode ReplicaOutput.respond}.
 *
 * {@linkcode Replica.work} runs background work (snapshots) in time slices.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponseOf,
  concatHeaders,
  encodeTimestamp,
  type Entry,
  type PeerMessage,
  type Timestamp,
} from "../../packraft/mod.ts";
import {
  type ChunkToStore,
  type Configuration,
  findMember,
  type LogPosition,
  type MemberAddress,
  type NodeId,
  type Outgoing,
  preferKeptUp,
  type RaftEvent,
  RaftServer,
  type RaftView,
  type Ready,
  type RequestedRole,
  type SenderInfo,
  withAddresses,
} from "../raft/mod.ts";
import { type ReplicatedState, UpgradeRequiredError } from "../state_machine/mod.ts";
import type { DurableStorage, EntriesRead } from "../storage/mod.ts";
import { ApplyThrottle } from "./apply_throttle.ts";
import { Backlog } from "./backlog.ts";
import { ClockJumpDetector } from "./clock_jumps.ts";
import { DurableBatches } from "./durable_batches.ts";
import { DivergedError, MembersError } from "./errors.ts";
import { ExpiryTicker } from "./expiry_ticker.ts";
import { LogReplay } from "./log_replay.ts";
import type { ReplicaOptions, ReplicaOutput } from "./options.ts";
import { QuotaRecorder } from "./quota_recorder.ts";
import type { PendingRequestInfo } from "./requests/pending_writes.ts";
import { Requests } from "./requests/requests.ts";
import { NO_HOST, shuttingDown } from "./requests/responses.ts";
import { SnapshotScheduler } from "./snapshots/snapshot_scheduler.ts";
import { SnapshotInstaller, SnapshotSender } from "./snapshots/snapshot_transfer.ts";

/** A brief disk shortage is not worth an election. */
const INITIAL_STEP_DOWN_DELAY_MS = 1_000;
/** Caps the backoff, which matters when all disks are full. */
const MAX_STEP_DOWN_DELAY_MS = 60_000;

/** `Requester` is an opaque handle that the caller passes with a request and gets back with the response. */
export class Replica<Requester = string, State extends ReplicatedState = ReplicatedState> {
  /** While set, flushes apply no entries. */
  isApplyPaused = false;
  readonly #options: ReplicaOptions<State>;
  readonly #output: ReplicaOutput<Requester>;
  readonly #raft: RaftServer;
  readonly #store: State;
  readonly #replay: LogReplay;
  readonly #batches: DurableBatches;
  readonly #snapshots: SnapshotScheduler<Requester>;
  readonly #sender: SnapshotSender;
  readonly #installer: SnapshotInstaller;
  readonly #requests: Requests<Requester>;
  readonly #throttle: ApplyThrottle;
  readonly #stepDown = new StepDownPolicy();
  readonly #expiryTicker: ExpiryTicker;
  readonly #quotas: QuotaRecorder;
  readonly #clockJumps: ClockJumpDetector;
  #backlog: Backlog | undefined;
  #isStopping = false;
  /** Never decreases, unlike `#clockMs`, the last value passed to `advance`. */
  #nowMs: number;
  #clockMs: number;
  /** The wake-up time set by the last flush; `Infinity` between `advance` and the next flush. */
  #dueMs = Infinity;
  readonly #isIterationLong = (): boolean => this.#output.isIterationLong?.() === true;

  constructor(
    options: ReplicaOptions<State>,
    output: ReplicaOutput<Requester>,
    nowMs: number,
    monotonicMs = nowMs,
  ) {
    const { storage, store } = options;
    this.#options = options;
    this.#output = output;
    this.#nowMs = nowMs;
    this.#clockMs = nowMs;
    const configuration = startupConfiguration(options.raft.configuration, store);
    this.#quotas = new QuotaRecorder(store, options.raft.id, options.quotaBytes);
    const encodeHeaders = (stamp: Timestamp) => {
      const time = encodeTimestamp(stamp);
      return concatHeaders(time, this.#quotas.encodeChanges()) ?? time;
    };
    const raftOptions = {
      ...options.raft,
      configuration,
      encodeTimestamp: encodeHeaders,
      levels: store.levels,
    };
    this.#raft = new RaftServer(raftOptions, storage.takeRecovered(), nowMs, monotonicMs);
    this.#store = store;
    this.#throttle = new ApplyThrottle(options.maxBatchCommands);
    this.#reportRestoredHash();
    this.#expiryTicker = new ExpiryTicker(this.#raft, store);
    this.#clockJumps = new ClockJumpDetector(store.time);
    this.#replay = new LogReplay(this.#raft, storage);
    this.#batches = new DurableBatches(storage, output);
    this.#snapshots = new SnapshotScheduler({
      node: options.raft.id,
      storage,
      store,
      afterBytes: options.snapshotAfterBytes,
      termAt: (index) => this.#raft.view().log.termAt(index),
      emit: (event) => output.emit(event),
      respond: output.respond,
    });
    this.#sender = new SnapshotSender(storage, options.snapshotChunkBytes, this.#snapshots);
    this.#installer = new SnapshotInstaller(storage);
    this.#requests = new Requests({
      raft: this.#raft,
      store,
      throttle: this.#throttle,
      clusterId: options.clusterId,
      maxPending: options.maxPendingRequests,
      maxUncommittedBatches: options.maxUncommittedBatches,
      writeBlock: () => this.#batches.writeBlock,
      principal: (requester) => output.principal?.(requester),
      hasResponseBudget: () => output.hasResponseBudget?.() ?? true,
      isIterationLong: this.#isIterationLong,
      hostInfo: options.hostInfo ?? (() => NO_HOST),
      warnings: () => [
        ...this.#snapshots.warnings,
        ...this.#installer.warningsAt(store.lastApplied),
        ...this.#clockJumps.warnings(this.#nowMs),
      ],
      requestSnapshot: (requester) => this.#snapshots.request(requester, this.#nowMs),
      respond: output.respond,
      subscribed: (requester, stream) => {
        if (output.subscribed === undefined) output.respond(requester, [stream.close()]);
        else output.subscribed(requester, stream);
      },
    });
  }

  get store(): State {
    return this.#store;
  }

  view(): RaftView {
    return this.#raft.view();
  }

  /** Returns the entries in (`after`, `upTo`], reading from disk those that are not in memory. */
  readEntries(after: number, upTo: number): EntriesRead {
    const { log } = this.#raft.view();
    const read = this.#options.storage.readEntries(after, Math.min(upTo, log.loadedAfter));
    return "problem" in read ? read : { entries: [...read.entries, ...log.slice(after, upTo)] };
  }

  /** The latest configuration known to be committed. The initial one has index 0. */
  get committedConfiguration(): RaftServer["committedConfiguration"] {
    return this.#raft.committedConfiguration;
  }

  /** Empty until the uid is known to be committed. */
  get clusterUid(): string {
    return this.#raft.committedConfiguration.clusterUid;
  }

  /** See `src/raft/rejoin/incarnations.ts`. */
  get incarnation(): number {
    return this.#raft.incarnation;
  }

  /** The address to advertise to peers, with the index of the configuration that records it, if any. */
  claimedAddress(
    isReachableAt: (address: MemberAddress) => boolean,
  ): ReturnType<RaftServer["advertisedAddress"]> {
    return this.#raft.advertisedAddress(isReachableAt);
  }

  /** A node's address according to the log. */
  addressOf(node: NodeId): MemberAddress | undefined {
    return this.#raft.addressOf(node);
  }

  /** The deadline for the next call to {@linkcode Replica.advance}. */
  nextWakeMs(): number {
    if (this.#requests.reads.hasReadable) return this.#clockMs;
    const dueMs = Math.min(this.#batches.retryMs, this.#expiryTicker.dueMs(this.#nowMs));
    return Math.min(this.#raft.nextWakeMs(), this.#clockMs + (dueMs - this.#nowMs));
  }

  /** Whether disk writes are blocked, for example by a full disk. */
  get isBlocked(): boolean {
    return this.#batches.isBlocked;
  }

  /**
   * Whether the last flush applied a batch so slow that sockets and timers should run before the next one.
   */
  get shouldYield(): boolean {
    return this.#throttle.shouldYield;
  }

  /** Whether there is something for {@linkcode Replica.work} to do. */
  get hasWork(): boolean {
    return this.#snapshots.isInProgress;
  }

  /**
   * Runs about a millisecond of background work. Call it when idle while `hasWork` is true, then call
   * `flush`. Propagates storage errors.
   */
  work(): void {
    if (!this.#snapshots.isInProgress) return;
    // On a full disk, retain no log for followers: this snapshot may be the only way to free space.
    const retainAfter = this.isBlocked ? Infinity : this.#raft.retainAfter;
    const taken = this.#snapshots.slice(this.#nowMs, retainAfter, this.#isIterationLong);
    if (taken !== undefined) this.#raft.step({ kind: "snapshotTaken", index: taken.index });
  }

  /**
   * Advances the clocks. Call it before delivering input, and no later than `nextWakeMs`.
   *
   * A very late wake-up means that the process was stalled and that peer messages are still unread. The stall
   * is reported to Raft, because counting it toward a timeout would depose a healthy leader.
   *
   * @param monotonicMs keeps running while the process or host is suspended; measures read staleness
   * @param wallMs wall-clock time for the state machine; if omitted, entries carry none
   */
  advance(nowMs: number, monotonicMs = nowMs, wallMs?: number): void {
    // Ignore backward steps, as the Raft core does.
    this.#nowMs += Math.max(0, nowMs - this.#clockMs);
    this.#clockMs = nowMs;
    const lateMs = nowMs - this.#dueMs;
    this.#dueMs = Infinity;
    const stalledMs = lateMs > this.#options.raft.heartbeatMs / 2 ? lateMs : 0;
    this.#raft.step({ kind: "time", nowMs, monotonicMs, stalledMs, wallMs });
  }

  /** Handles a peer message. The caller has verified its cluster and sender. */
  receive(
    from: NodeId,
    message: PeerMessage,
    { incarnation, wallMs, level, clusterUid, headers }: SenderInfo & {
      readonly headers?: Uint8Array | undefined;
    } = {},
  ): void {
    this.#raft.step({ kind: "message", from, incarnation, wallMs, level, clusterUid, message });
    if (this.#raft.isLeader) this.#quotas.observe(from, headers);
    this.#backlog?.onMessage(from, message, this.#raft.view());
  }

  /**
   * Handles a client request; the result goes to {@linkcode ReplicaOutput.respond}. The caller may reuse the
   * request's buffers after this returns.
   */
  request(requester: Requester, request: ClientRequest): void {
    this.#requests.handle(requester, request);
  }

  /**
   * Transfers leadership if this node is the leader. Calls `onDone` exactly once, immediately or from a
   * flush, with the reason if the transfer failed.
   */
  transferLeadership(onDone: (failure: string | undefined) => void): void {
    this.#requests.cluster.transferLeadership(onDone, 0);
  }

  /** Handles an operator's request for a role change. The outcome is reported as an event. */
  requestRole(role: RequestedRole): void {
    this.#raft.step({ kind: "newState", role });
  }

  /** The status report, without the activity lists, which the node adds. */
  status(): ClientResponseOf<"StatusResponse"> {
    return this.#requests.status();
  }

  pendingRequests(): Iterable<PendingRequestInfo<Requester>> {
    return this.#requests.pending();
  }

  /**
   * Fails pending requests and rejects new ones. Records the commit index, so that the node can serve stale
   * reads if it restarts without its peers.
   */
  stop(): void {
    this.#isStopping = true;
    this.#batches.recordCommit(this.#raft.durableCommitIndex);
    this.#requests.stop();
    this.#snapshots.respondToAll(shuttingDown("notDone"));
    this.abortSnapshots();
  }

  /**
   * Closes snapshot files and releases the state machine's snapshot, because another node in this process may
   * reuse the state machine.
   */
  abortSnapshots(): void {
    this.#sender.closeUnused(undefined);
    this.#installer.abort();
    this.#snapshots.abort(); // last, because the state machine may throw
  }

  /**
   * Processes all input since the last call, persisting it with one fsync. Entries beyond the apply budget
   * are left for the next call, which `nextWakeMs` schedules.
   *
   * Storage errors propagate and are fatal. Nothing has been acknowledged that is not durable.
   */
  flush(): void {
    if (this.#raft.isReplaying) this.#output.replaying?.();
    this.#stepDownIfDiskFull();
    this.#requests.writes.propose();
    this.#requests.reads.beginFlush();
    this.#expiryTicker.maybeLog(this.#nowMs, this.#quotas);
    this.#throttle.beginFlush(this.#store.lastApplied, this.#raft.commitIndex);
    while (this.#processReady() && this.#mayContinue());
    if (!this.isApplyPaused) this.#throttle.endFlush(this.#raft.commitIndex);
    const isBehind = this.#store.lastApplied < this.#raft.commitIndex && !this.#raft.isLeader;
    this.#backlog = isBehind ? this.#backlog ?? new Backlog(this.#store) : undefined;
    this.#installer.abortIfObsolete(this.#store.lastApplied);
    this.#requests.handOverWatchersIfIsolated();
    // A snapshot taken during replay would retain every value that the rest of the log overwrites.
    if (this.#raft.isReplaying) this.#snapshots.recordSize();
    else if (!this.#isStopping) this.#snapshots.maybeStart(this.#nowMs);
    this.#dueMs = Math.max(this.nextWakeMs(), this.#busyUntilMs());
  }

  /** The flush's own duration must not count as a stall, or Raft's timers would freeze during a backlog. */
  #busyUntilMs(): number {
    return Math.min(this.#output.now?.() ?? -Infinity, this.#clockMs + this.#options.raft.heartbeatMs);
  }

  /**
   * Also true once everything is applied, so that pending requests get their responses: no further flush is
   * scheduled.
   */
  #mayContinue(): boolean {
    const { lastApplied } = this.#store;
    return lastApplied >= this.#raft.commitIndex ||
      this.#throttle.mayContinue(lastApplied, this.#isIterationLong);
  }

  #stepDownIfDiskFull(): void {
    const isFull = this.#batches.isBlocked || this.#snapshots.isStuck;
    const successor = this.#stepDown.next(isFull, this.#raft, this.#nowMs);
    if (successor !== undefined) this.#requests.cluster.transferLeadership(() => {}, successor);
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
      hasCommittedEntries(ready) && this.#store.lastApplied < this.#raft.commitIndex && this.#mayContinue()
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
    const drainsBacklog = this.#backlog?.shouldDelayWrite && this.#raft.mayDeferWrite &&
      !hasSnapshotChunks(first);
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
      this.#backlog?.onWritten();
      readies.push(this.#takeReadyAndSend(mayApply));
    }
  }

  /** Takes the core's next output, sends its messages and queues its disk writes. */
  #takeReadyAndSend(mayApply = true): Ready {
    // One batch at a time: each may take milliseconds.
    const ready = mayApply && !this.isApplyPaused
      ? this.#raft.ready(1, this.#replay.next())
      : this.#raft.ready(0);
    throwOnFatalEvent(ready.events, this.#options.raft.id, this.#store.programName);
    for (const outgoing of ready.messages) {
      const message = loadMessageEntries(outgoing, this.#raft, this.#options.storage, this.#onLogUnreadable);
      if (message !== undefined) this.#output.send(outgoing.to, message);
    }
    if (ready.persist !== undefined) this.#batches.push(ready.persist);
    this.#backlog?.onReceived(ready.persist?.entries ?? []);
    return ready;
  }

  #applyAndRespond(ready: Ready): void {
    for (const accepted of ready.accepted) this.#requests.accepted(accepted);
    this.applyAll(ready.committed);
    for (const token of ready.reads) this.#requests.readable(token);
    for (const rejected of ready.rejected) this.#requests.rejected(rejected);
    for (const transferred of ready.transferred) this.#requests.cluster.transferred(transferred);
    this.#sender.send(ready.chunksToSend, this.#raft, this.#output);
    for (const event of ready.events) {
      this.#output.emit(event);
      if (event.kind === "role") this.#quotas.reset();
      if (event.kind === "role") this.#requests.onRoleChange(event);
    }
  }

  protected applyAll(committed: readonly Entry[]): void {
    if (committed.length === 0) return;
    const stateHashes: number[] = [];
    const startMs = this.#output.now?.() ?? 0;
    let executedCount = 0;
    for (const entry of committed) {
      this.#store.apply(entry, (index, result) => {
        if (entry.kind === "configuration") this.#updateClusterUid();
        this.#output.applied?.(entry, index, result);
        this.#requests.writes.applied(entry, index, result);
        if (result?.kind === "done" && result.index === this.store.versionAt(index)) executedCount++;
        stateHashes.push(this.#store.digest);
      });
      const jump = this.#clockJumps.observe(entry, this.#store.time, this.#nowMs);
      if (jump !== undefined) this.#output.emit(jump);
    }
    const durationMs = (this.#output.now?.() ?? 0) - startMs;
    this.#throttle.recordBatch(executedCount, durationMs);
    this.#backlog?.onApplied(committed, durationMs);
    this.#raft.step({ kind: "applied", upTo: this.#store.lastApplied, stateHashes });
  }

  // --------------------------------------------------------------------------------------- snapshots

  readonly #onLogUnreadable = (upTo: number, reason: string): void => {
    this.#output.emit({ kind: "logUnreadable", reason });
    this.#snapshots.requireUpTo(upTo);
  };

  #storeChunk(chunk: ChunkToStore): void {
    const installed = this.#installer.handle(chunk, this.#raft, this.#snapshots, this.#output);
    if (installed !== undefined) this.#install(chunk.from, installed.position, installed.keepsLog);
  }

  #install(from: NodeId, position: LogPosition, keepsLog: boolean): void {
    const { configuration } = this.#store;
    if (configuration === undefined) throw new Error("snapshot has no configuration");
    checkInitialMembers(configuration, this.#options.raft.configuration);
    this.#updateClusterUid();
    if (!keepsLog) this.#batches.dropEntries();
    this.#snapshots.onInstalled();
    this.#raft.step({ kind: "snapshotInstalled", from, position, configuration });
    this.#reportRestoredHash();
    this.#output.installed?.(position);
    // A former leader may have pending writes in this range, and a snapshot yields no results for them.
    this.#requests.writes.failUpTo(position.index);
  }

  /** Reports the restored state's hash; otherwise a learner in an idle cluster would have none to compare. */
  #reportRestoredHash(): void {
    const { lastApplied: upTo } = this.#store;
    if (upTo > 0) this.#raft.step({ kind: "applied", upTo, stateHashes: [this.#store.digest] });
  }

  #updateClusterUid(): void {
    this.#options.storage.setClusterUid(this.#store.configuration?.clusterUid ?? "");
  }
}

function hasCommittedEntries(ready: Ready): boolean {
  return ready.committed.length > 0;
}

function hasSnapshotChunks(ready: Ready): boolean {
  return ready.chunksToStore.length > 0;
}

/**
 * Throws on fatal Raft events. Call it before sending or responding, so that a diverged state is never
 * exposed.
 */
function throwOnFatalEvent(events: readonly RaftEvent[], self: NodeId, programName: string): void {
  for (const event of events) {
    if (event.kind === "diverged" && event.node === self) throw new DivergedError(event);
    if (event.kind === "disputed" || event.kind === "contradicted") throw new DivergedError(event);
    if (event.kind === "upgradeRequired") throw new UpgradeRequiredError(programName, event.neededVersion);
  }
}

/**
 * Returns the snapshot's configuration unless `given` is newer. A cluster whose membership has never changed
 * uses its configuration file.
 */
function startupConfiguration(given: Configuration, store: ReplicatedState): Configuration {
  const stored = store.configuration;
  if (stored === undefined || stored.members.length === 0) {
    store.bootstrap(given);
    return given;
  }
  if (given.index > stored.index) return given;
  checkInitialMembers(stored, given);
  return stored.index > 0 ? withAddresses(stored, given) : given;
}

/** Nodes that bootstrap with different members could form disjoint quorums. */
function checkInitialMembers(stored: Configuration, given: Configuration): void {
  if (stored.index > 0 || given.index > 0) return;
  const ids = ({ members }: Configuration) => members.map(({ id }) => id);
  if (ids(stored).join() !== ids(given).join()) throw new MembersError(ids(stored), ids(given));
}

/**
 * Schedules leadership transfers away from a leader whose disk is full, since it can only reject writes. A
 * target whose disk is also full cannot win, because it cannot persist its vote.
 */
class StepDownPolicy {
  #dueMs: number | undefined;
  #backoffMs = INITIAL_STEP_DOWN_DELAY_MS;
  #attempts = 0;

  /**
   * Returns the transfer target if an attempt is due. Call it regularly. The backoff resets once the disk has
   * space.
   */
  next(isFull: boolean, raft: RaftServer, nowMs: number): NodeId | undefined {
    if (!isFull) this.#backoffMs = INITIAL_STEP_DOWN_DELAY_MS;
    if (!isFull || !raft.isLeader) this.#dueMs = undefined;
    else this.#dueMs ??= nowMs + this.#backoffMs;
    if (this.#dueMs === undefined || nowMs < this.#dueMs) return undefined;
    this.#backoffMs = Math.min(this.#backoffMs * 2, MAX_STEP_DOWN_DELAY_MS);
    this.#dueMs = nowMs + this.#backoffMs;
    return pickSuccessor(raft.view(), this.#attempts++);
  }
}

/** Rotates through the responsive voters, because their disks may be full too. */
function pickSuccessor(view: RaftView, attempt: number): NodeId | undefined {
  const sinceMs = view.nowMs - view.electionTimeoutMs;
  const responsive = [...view.progress ?? []].filter(([node, { lastContactMs }]) =>
    findMember(view.configuration, node)?.role === "voter" && lastContactMs >= sinceMs
  );
  const candidates = preferKeptUp(responsive, sinceMs);
  return candidates[attempt % candidates.length]?.[0];
}

/**
 * Fills a message with the entries that were evicted from memory (`src/raft/log/entry_list.ts`).
 *
 * Returns undefined if they were compacted or are damaged on disk. Dropping the message is safe: evicted
 * entries are committed, so the follower can get a snapshot instead.
 *
 * @param needsSnapshot called if no existing snapshot covers the unreadable entries
 */
function loadMessageEntries(
  { message, unloadedUpTo: upTo }: Outgoing,
  raft: RaftServer,
  storage: DurableStorage,
  needsSnapshot: (upTo: number, reason: string) => void,
): PeerMessage | undefined {
  if (upTo === undefined || message.type !== "AppendEntriesRequest") return message;
  const { log, snapshot } = raft.view();
  const read = storage.readEntries(message.prevLogIndex, upTo);
  // A snapshot can make entries durable while their log write is blocked, so the disk may still hold the
  // entries that they replaced.
  if ("entries" in read && read.entries.every(({ index, term }) => log.termAt(index) === term)) {
    return { ...message, entries: read.entries };
  }
  raft.step({ kind: "entriesUnreadable", upTo });
  if ("problem" in read && message.prevLogIndex >= snapshot.index) needsSnapshot(upTo, read.problem);
  return undefined;
}
