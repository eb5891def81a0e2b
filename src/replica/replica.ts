/**
 * Drives the Raft core (`src/raft/server.ts`) and connects it to storage and the state machine. The code is
 * platform-independent: a node runs it with real sockets, files and timers, and the simulator runs it with
 * simulated ones.
 *
 * The path of a `put` through the leader:
 *
 * 1. {@linkcode Replica.request} queues the command.
 * 2. {@linkcode Replica.flush} proposes it, sends it to the followers and starts persisting it.
 * 3. {@linkcode Replica.receive} handles a follower's acknowledgement, and the disk reports
 *    the local fsync. Any quorum of those commits the entry.
 * 4. `flush` applies it, and `WriteRequests.applied` passes the result to {@linkcode ReplicaOutput.respond}.
 *
 * {@linkcode Replica.work} runs background work (snapshots) in time slices.
 *
 * @module
 */
import type { ClientRequest, ClientResponseOf, Entry, PeerMessage } from "../../packraft/mod.ts";
import {
  createRoleReason,
  type Input,
  type LogPosition,
  type MemberAddress,
  type NodeId,
  type RaftEvent,
  type RaftServer,
  type RaftView,
  type Ready,
  type RequestedRole,
  type SenderInfo,
} from "../raft/mod.ts";
import { type ReplicatedState, UpgradeRequiredError, type WriteResult } from "../state_machine/mod.ts";
import { type EntriesRead, runSync } from "../storage/mod.ts";
import { Backlog } from "./backlog.ts";
import { ClockJumpDetector } from "./clock_jumps.ts";
import { DurableBatches } from "./durable_batches.ts";
import { DivergedError } from "./errors.ts";
import { ExpiryTicker } from "./expiry_ticker.ts";
import { LogReplay } from "./log_replay.ts";
import type { ReplicaOptions, ReplicaOutput } from "./options.ts";
import type { PendingRequestInfo } from "./requests/pending_writes.ts";
import { Requests } from "./requests/requests.ts";
import { buildStatus, leaderWarnings, type Timings } from "./requests/status.ts";
import { behindBecauseOfDisk, NO_HOST, shuttingDown } from "./requests/responses.ts";
import { SnapshotBuilder } from "./snapshots/snapshot_builder.ts";
import { SnapshotInstaller, SnapshotSender } from "./snapshots/snapshot_transfer.ts";
import { AppendLoader } from "./append_loader.ts";
import { DiskHealth, STUCK_MS } from "./disk_health.ts";
import { TimeoutChanges } from "./timeout_changes.ts";
import { describeSlowDisk, isLeaderDiskSlow, isReplayDelayingClients, StepDownPolicy } from "./step_down.ts";
import { ReplicaState } from "./state.ts";

/**
 * The longest delay in a leader's own sockets that `recordInputDelay` reports to Raft. With this cap and the
 * default timeouts, a leader that is both overloaded and partitioned still steps down after about a second.
 */
const MAX_INPUT_DELAY_MS = 800;

/** An entry whose first slice has been applied. */
interface Applying {
  readonly entry: Entry;
  readonly sinceMs: number;
  readonly digests: number[];
  executedCount: number;
}

/**
 * Connects the Raft core to storage and the state machine, and handles client requests. `Requester` is an
 * opaque handle that the caller passes with a request and gets back with the response.
 */
export class Replica<Requester = string, State extends ReplicatedState = ReplicatedState> {
  /** While set, flushes apply no entries. */
  isApplyPaused = false;
  readonly #state: ReplicaState<Requester>;
  readonly #raft: RaftServer;
  readonly #store: State;
  readonly #replay: LogReplay;
  readonly #loader: AppendLoader;
  readonly #batches: DurableBatches;
  readonly #snapshots: SnapshotBuilder<Requester>;
  readonly #sender: SnapshotSender;
  readonly #installer: SnapshotInstaller;
  readonly #requests: Requests<Requester>;
  readonly #diskHealth = new DiskHealth();
  readonly #stepDown = new StepDownPolicy();
  readonly #expiryTicker: ExpiryTicker;
  readonly #clockJumps: ClockJumpDetector;
  readonly #timeoutChanges: TimeoutChanges;
  #backlog: Backlog | undefined;
  #applying: Applying | undefined;
  #sliceStartMs = 0;
  /**
   * When a long command paused between slices, and the commit index at that time. Cleared once that index is
   * applied.
   */
  #delayed: { readonly sinceMs: number; readonly upTo: number } | undefined;
  readonly #shouldPause = (): boolean => this.isSliceOver();
  /**
   * The reason for the last role change. The time of that change, `#roleSinceMs`, uses Raft's clock, like the
   * other times in status reports.
   */
  #roleReason = createRoleReason("started");
  #roleSinceMs: number;
  /** Whether this process has accepted a copied directory without a leader. */
  #hasResumed = false;
  /** The wake-up time set by the last flush; `Infinity` between `advance` and the next flush. */
  #dueMs = Infinity;
  /** The input of the last `advance`. */
  #time: Extract<Input, { kind: "time" }> | undefined;
  #lastReceiveMs = -Infinity;

  constructor(
    options: ReplicaOptions<State>,
    output: ReplicaOutput<Requester>,
    nowMs: number,
    monotonicMs = nowMs,
  ) {
    const state = this.#state = new ReplicaState(options, output, nowMs, monotonicMs);
    this.#raft = state.raft;
    this.#store = options.store;
    this.#roleSinceMs = state.raft.nowMs;
    this.#reportRestoredDigest();
    this.#expiryTicker = new ExpiryTicker(state.raft, state.store);
    this.#clockJumps = new ClockJumpDetector(state.store.time);
    this.#timeoutChanges = new TimeoutChanges(options.raft.electionTimeoutMs.max);
    this.#replay = new LogReplay(state.raft, state.storage);
    this.#batches = new DurableBatches(state);
    this.#snapshots = new SnapshotBuilder(state);
    this.#loader = new AppendLoader(state, this.#snapshots);
    this.#sender = new SnapshotSender(state, this.#snapshots);
    this.#installer = new SnapshotInstaller(state, this.#snapshots, {
      onLoaded: this.#onLoaded,
      onInstalled: this.#onInstalled,
    });
    this.#requests = new Requests(state);
  }

  get store(): State {
    return this.#store;
  }

  view(): RaftView {
    return this.#raft.view();
  }

  /**
   * Returns the entries in (`after`, `upTo`], reading from disk those that are not in memory. Blocks: for the
   * console only.
   */
  readEntries(after: number, upTo: number): EntriesRead {
    const { log } = this.#raft.view();
    const read = runSync(this.#state.storage.readEntries(after, Math.min(upTo, log.loadedAfter)));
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
    if (this.#applying !== undefined) return this.#state.clockMs;
    if (this.#requests.reads.hasReadable || this.#state.disk.hasResults) return this.#state.clockMs;
    const dueMs = Math.min(this.#batches.retryMs, this.#expiryTicker.dueMs(this.#state.nowMs));
    const proposeInMs = this.#mayPropose ? this.#requests.writes.findDueMs() - this.#raft.nowMs : Infinity;
    const waitMs = Math.min(dueMs - this.#state.nowMs, Math.max(0, proposeInMs));
    return Math.min(this.#raft.nextWakeMs(), this.#state.clockMs + waitMs);
  }

  /**
   * Whether queued writes may be passed to the Raft core. False on a leader while too many bytes of entries
   * wait for its disk.
   */
  get #mayPropose(): boolean {
    return !this.#batches.isFull || !this.#raft.isLeader;
  }

  get isLeader(): boolean {
    return this.#raft.isLeader;
  }

  /** Whether disk writes are blocked, for example by a full disk. */
  get isBlocked(): boolean {
    return this.#state.isBlocked;
  }

  /**
   * Whether reads and watches are rejected, so that clients use another node. See {@linkcode ServingCheck}.
   */
  get cannotServe(): boolean {
    return this.#state.serving.cannotServe;
  }

  /** Whether no disk task is queued or running. */
  get isDiskIdle(): boolean {
    return this.#state.disk.isIdle;
  }

  /** Whether there is something for {@linkcode Replica.work} to do. */
  get hasWork(): boolean {
    return this.#snapshots.hasWork;
  }

  /**
   * Runs about a millisecond of background work. Call it when idle while `hasWork` is true, then call
   * `flush`.
   */
  work(): void {
    this.#snapshots.slice();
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
    for (const observer of this.#state.observers) observer.onAdvance?.(nowMs);
    // Ignore backward jumps of the clock, as the Raft core does.
    this.#state.nowMs += Math.max(0, nowMs - this.#state.clockMs);
    this.#state.clockMs = nowMs;
    const lateMs = nowMs - this.#dueMs;
    this.#dueMs = Infinity;
    const stalledMs = lateMs > this.#state.options.raft.heartbeatMs / 2 ? lateMs : 0;
    if (this.#delayed !== undefined && this.#store.lastApplied >= this.#delayed.upTo) {
      this.#delayed = undefined;
    }
    const applyWaitMs = this.#delayed === undefined ? 0 : this.#state.nowMs - this.#delayed.sinceMs;
    const applyingMs = this.#applying === undefined ? 0 : this.#state.nowMs - this.#applying.sinceMs;
    this.#time = { kind: "time", nowMs, monotonicMs, stalledMs, wallMs, applyWaitMs, applyingMs };
    this.#raft.step(this.#time);
  }

  /**
   * Tells a leader that its followers' responses may have been waiting in its own sockets for `delayMs`. As
   * after a stall, the leader lengthens its election timeout instead of stepping down. No clock moves, so
   * heartbeats stay on time.
   */
  recordInputDelay(delayMs: number): void {
    const stalledMs = Math.min(delayMs, this.#state.nowMs - this.#lastReceiveMs, MAX_INPUT_DELAY_MS);
    if (this.#time !== undefined) this.#raft.step({ ...this.#time, stalledMs });
  }

  /** Handles a peer message. The caller has verified its cluster and sender. */
  receive(
    from: NodeId,
    message: PeerMessage,
    { incarnation, wallMs, level, clusterUid, headers }: SenderInfo & {
      readonly headers?: Uint8Array | undefined;
    } = {},
  ): void {
    for (const observer of this.#state.observers) observer.onMessage(message, headers);
    this.#lastReceiveMs = this.#state.nowMs;
    this.#raft.step({ kind: "message", from, incarnation, wallMs, level, clusterUid, message });
    if (this.#raft.isLeader) this.#state.quotas.observe(from, headers);
    this.#backlog?.onMessage(from, message, this.#raft.view());
  }

  /**
   * Handles a client request; the result goes to {@linkcode ReplicaOutput.respond}. The caller may reuse the
   * request's buffers after this returns.
   */
  request(requester: Requester, request: ClientRequest): void {
    for (const observer of this.#state.observers) observer.onRequest(requester, request);
    if (request.type === "StatusRequest") this.#state.respond(requester, [this.status()]);
    else if (request.type === "SnapshotRequest") this.#snapshots.request(requester);
    else this.#requests.handle(requester, request);
  }

  /**
   * Transfers leadership if this node is the leader. Calls `onDone` exactly once, immediately or from a
   * flush, with the reason if the transfer failed.
   */
  transferLeadership(onDone: (failure: string | undefined) => void): void {
    this.#requests.cluster.transferLeadership(onDone, 0);
  }

  /**
   * Calls `onDone` from a flush, once the state has every write that was committed before this call, or with
   * the reason why no leader confirmed that.
   *
   * Returns a function that says whether the leadership check for this read has yet to start. While it
   * returns true, `onDone` also covers the writes that have been committed since this call, so later reads
   * can wait for the same callback.
   */
  readIndex(onDone: (failure: string | undefined) => void): () => boolean {
    return this.#requests.cluster.readIndex(onDone);
  }

  /**
   * Adds or removes an observer of the state, such as a watch. While there is any, a follower learns of each
   * commit without waiting for a heartbeat.
   */
  countObservers(delta: 1 | -1): void {
    this.#requests.countObservers(delta);
  }

  /** Handles an operator's request for a role change. The outcome is reported as an event. */
  requestRole(role: RequestedRole): void {
    this.#raft.step({ kind: "newState", role });
  }

  /** The status report, without the activity lists, which the node adds. */
  status(): ClientResponseOf<"StatusResponse"> {
    const { raft, store, options, writeBlock, nowMs } = this.#state;
    const host = options.hostInfo?.() ?? NO_HOST;
    return buildStatus(raft.view(), {
      store,
      clusterId: options.clusterId,
      host,
      roleReason: this.#roleReason,
      roleSinceMs: this.#roleSinceMs,
      writeBlock,
      timings: this.#timings(),
      warnings: [
        ...host.warnings,
        ...this.#snapshots.warnings,
        ...this.#installer.warningsAt(store.lastApplied),
        ...this.#clockJumps.warnings(nowMs),
        ...leaderWarnings(raft, store),
      ],
      oldestWrite: this.#requests.writes.oldest,
      waitingWrites: this.#requests.writes.size,
      isNewCluster: options.raft.isNewCluster === true,
      hasResumed: this.#hasResumed,
    });
  }

  #timings(): Timings {
    const { latencyMs, waitingMs } = this.#batches;
    return {
      configuredTimeoutMs: Math.ceil(this.#state.options.raft.electionTimeoutMs.max),
      diskLatencyMs: Math.max(0, Math.round(latencyMs)),
      diskWaitMs: Math.max(0, Math.round(Math.min(waitingMs, this.#state.disk.sinceExclusiveCallMs))),
    };
  }

  pendingRequests(): Iterable<PendingRequestInfo<Requester>> {
    return this.#requests.pending();
  }

  /**
   * Fails pending requests and rejects new ones. Records the commit index, so that the node can serve stale
   * reads if it restarts without its peers.
   */
  stop(): void {
    this.#state.isStopping = true;
    this.#batches.recordCommit(this.#raft.durableCommitIndex);
    this.#requests.stop();
    this.#snapshots.respondToAll(shuttingDown("notDone"));
    this.#abortSnapshots();
  }

  /** Use instead of `stop` after a fatal error. Responds to nothing and starts no further write. */
  abort(): void {
    this.#batches.discard();
    this.#abortSnapshots();
  }

  /**
   * Waits for the queued disk tasks. Call it after `stop` or `abort`. Once `onIdle` is called, with any
   * storage error, the storage can be closed.
   */
  drainDisk(onIdle: (error: unknown) => void): void {
    this.#state.disk.drain(onIdle);
  }

  /**
   * Closes snapshot files and releases the state machine's snapshot, because another node in this process may
   * reuse the state machine.
   */
  #abortSnapshots(): void {
    this.#sender.closeUnused(undefined);
    this.#installer.abort();
    // Do this last: it calls into the state machine, and an exception there must not skip the cleanup above.
    this.#snapshots.abort();
  }

  /**
   * Processes all input since the last call, and starts persisting it. Committed entries that there is no
   * time to apply are left for the next call, which `nextWakeMs` schedules.
   *
   * Storage errors propagate and are fatal. Nothing has been acknowledged that is not durable.
   */
  flush(): void {
    if (this.#raft.isReplaying) this.#state.output.replaying?.();
    this.#state.disk.deliverResults();
    this.#maybeStepDown();
    this.#reportDiskHealth();
    this.#checkServing();
    const timeoutChange = this.#timeoutChanges.observe(this.#raft.electionTimeoutMs, this.#state.nowMs);
    if (timeoutChange !== undefined) this.#state.emit(timeoutChange);
    if (this.#mayPropose) this.#requests.writes.propose();
    this.#requests.reads.beginFlush();
    this.#expiryTicker.maybeLog(this.#state.nowMs, this.#state.quotas);
    if (this.#applying !== undefined) this.#resumeApplying(this.#applying.entry);
    else while (this.#processReady() && this.#mayContinue());
    const isBehind = this.#store.lastApplied < this.#raft.commitIndex && !this.#raft.isLeader;
    this.#backlog = isBehind
      ? this.#backlog ?? new Backlog(this.#store, this.#state.options.getMaxUnappliedBytes)
      : undefined;
    this.#installer.abortIfObsolete(this.#store.lastApplied);
    this.#requests.handOverWatchersIfIsolated();
    this.#store.releaseRetained(this.#state.nowMs);
    // Start no snapshot while replaying the log. Its copy-on-write view would keep every value in memory that
    // the rest of the log overwrites.
    if (this.#raft.isReplaying) this.#snapshots.recordSize();
    else if (!this.#state.isStopping) this.#snapshots.maybeStart();
    this.#dueMs = Math.max(this.nextWakeMs(), this.#busyUntilMs());
    for (const observer of this.#state.observers) observer.onFlushed(this.view());
  }

  /**
   * Applies the next slice of a paused entry. Starts no further entry, so that waiting readers run between
   * two long commands.
   */
  #resumeApplying(entry: Entry): void {
    if (!this.isApplyPaused) this.#applySlice(entry);
    this.#processReady(false);
  }

  /**
   * When the current flush ends, capped at one heartbeat interval after the iteration began. Only a delay
   * after that counts as a stall: if the flush's own duration counted, Raft's timers would freeze during a
   * backlog.
   */
  #busyUntilMs(): number {
    return Math.min(
      this.#state.output.now?.() ?? -Infinity,
      this.#state.clockMs + this.#state.options.raft.heartbeatMs,
    );
  }

  /**
   * Whether the flush may process another round of Raft output: no entry is paused, and the scheduler has
   * time left. Time does not matter once everything is applied, because no further flush would be scheduled
   * to respond to pending requests.
   */
  #mayContinue(): boolean {
    if (this.#applying !== undefined) return false;
    return this.#store.lastApplied >= this.#raft.commitIndex || this.#state.hasTime();
  }

  #reportDiskHealth(): void {
    const { diskLatencyMs, diskWaitMs } = this.#timings();
    const change = this.#diskHealth.observe(diskLatencyMs, diskWaitMs, this.#state.nowMs);
    if (change !== undefined) this.#state.emit(change);
  }

  #checkServing(): void {
    const isDiskStuck = this.isBlocked || this.#state.disk.stalledMs > STUCK_MS ||
      this.#installer.warningsAt(this.#store.lastApplied).length > 0;
    if (!this.#state.serving.observe(isDiskStuck, this.#raft)) return;
    this.#state.emit({ kind: this.cannotServe ? "servingSuspended" : "servingResumed" });
    if (this.cannotServe) this.#requests.reads.failAll(behindBecauseOfDisk());
  }

  #findStepDownReason(): string | undefined {
    if (this.isBlocked) return "it cannot write its log";
    if (this.#snapshots.isStuck) return "it cannot write a snapshot";
    if (isLeaderDiskSlow(this.#raft, this.#batches)) return describeSlowDisk(this.#batches);
    if (isReplayDelayingClients(this.#raft)) return "it is still replaying its log, and a follower is not";
  }

  #maybeStepDown(): void {
    const reason = this.#findStepDownReason();
    const successor = this.#stepDown.next(reason !== undefined, this.#raft, this.#state.nowMs);
    if (reason === undefined || successor === undefined) return;
    this.#state.emit({ kind: "stepDown", reason });
    this.#requests.cluster.transferLeadership(() => {}, successor);
  }

  /**
   * Carries out one round of the Raft core's output. Returns whether it applied entries, so that more may
   * follow.
   */
  #processReady(mayApply = !this.isApplyPaused): boolean {
    // Take only one committed entry (a batch of commands) per call, because applying it may take
    // milliseconds.
    const ready = mayApply ? this.#raft.ready(1, this.#replay.next()) : this.#raft.ready(0);
    throwOnFatalEvent(ready.events, this.#state.options.raft.id, this.#store.programName);
    for (const outgoing of ready.messages) this.#loader.send(outgoing);
    this.#persist(ready);
    this.#applyAndRespond(ready);
    for (const chunk of ready.chunksToStore) this.#installer.handle(chunk);
    const hasApplied = ready.committed.length > 0;
    // A disk task that needed no I/O has already ended, so deliver its result, and recurse to process the
    // Raft output that follows. If an entry was just applied, the recursive call must not apply another:
    // `flush` first checks whether there is time left.
    return (this.#state.disk.deliverResults() && this.#processReady(mayApply && !hasApplied)) || hasApplied;
  }

  #persist({ persist, chunksToStore }: Ready): void {
    if (persist !== undefined) {
      this.#batches.push(persist);
      this.#backlog?.onReceived(persist.entries);
    }
    const drainsBacklog = this.#backlog?.shouldDelayWrite && this.#raft.mayDeferWrite &&
      chunksToStore.length === 0;
    if (drainsBacklog) return;
    this.#batches.write();
    this.#backlog?.onWritten();
  }

  #applyAndRespond(ready: Ready): void {
    for (const accepted of ready.accepted) this.#requests.accepted(accepted);
    if (ready.committed[0] !== undefined) this.#applySlice(ready.committed[0]);
    for (const token of ready.reads) this.#requests.readable(token);
    for (const rejected of ready.rejected) this.#requests.rejected(rejected);
    for (const transferred of ready.transferred) this.#requests.cluster.transferred(transferred);
    this.#sender.send(ready.chunksToSend);
    for (const event of ready.events) {
      this.#state.emit(event);
      if (event.kind !== "role") continue;
      this.#state.quotas.reset();
      this.#roleReason = event.reason;
      this.#hasResumed ||= event.reason.code === "movedWithNewestLog" ||
        event.reason.code === "movedWithOlderLog";
      this.#roleSinceMs = this.#raft.nowMs;
      if (event.from === "leader") this.#requests.writes.onLeadershipLost();
    }
  }

  /** Starts or continues applying an entry. Almost all entries take one slice. */
  #applySlice(entry: Entry): void {
    const isResumed = this.#applying !== undefined;
    const applying = this.#applying ??= {
      entry,
      sinceMs: this.#state.nowMs,
      digests: [],
      executedCount: 0,
    };
    this.#sliceStartMs = this.#state.output.now?.() ?? 0;
    if (isResumed) this.#store.resume();
    else this.#store.apply(entry, this.#onApplied.bind(this, applying), this.#shouldPause);
    const { isPaused } = this.#store.slicer;
    const durationMs = (this.#state.output.now?.() ?? 0) - this.#sliceStartMs;
    for (const observer of this.#state.observers) observer.onApplied?.(durationMs);
    // The throttle sizes batches by how long commands take. Leave out the slices of a long-running command,
    // which say nothing about the cost of other commands.
    if (!isPaused && !isResumed) this.#state.throttle.recordBatch(applying.executedCount, durationMs);
    this.#backlog?.onApplied(isPaused ? [] : [entry], durationMs);
    if (isPaused) {
      return void (this.#delayed ??= { sinceMs: this.#state.nowMs, upTo: this.#raft.commitIndex });
    }
    this.#applying = undefined;
    const jump = this.#clockJumps.observe(entry, this.#store.time, this.#state.nowMs);
    if (jump !== undefined) this.#state.emit(jump);
    this.#raft.step({ kind: "applied", upTo: this.#store.lastApplied, digests: applying.digests });
  }

  /**
   * Whether the current slice of a long command has used up its time. Called after each step of the command.
   */
  protected isSliceOver(): boolean {
    return (this.#state.output.now?.() ?? 0) - this.#sliceStartMs >= this.#state.throttle.batchMs;
  }

  #onApplied(applying: Applying, index: number, result: WriteResult | undefined): void {
    const { entry, digests } = applying;
    if (entry.kind === "configuration") this.#updateClusterUid();
    this.#state.output.applied?.(entry, index, result);
    this.#requests.writes.applied(entry, index, result);
    if (result?.kind === "done" && result.index === this.store.versionAt(index)) applying.executedCount++;
    digests.push(this.computeDigest(index));
  }

  /** The digest after the entry that was just applied. The simulator overrides it to corrupt a node. */
  protected computeDigest(_index: number): number {
    return this.#store.digest;
  }

  // --------------------------------------------------------------------------------------- snapshots

  readonly #onLoaded = (): void => {
    this.#applying = undefined; // abandon any partly applied entry, since the snapshot includes it
    this.#raft.step({ kind: "snapshotLoaded" });
  };

  readonly #onInstalled = (from: NodeId, position: LogPosition, keepsLog: boolean): void => {
    // A snapshot of the cluster's very first entry has no configuration yet.
    const configuration = this.#store.configuration ?? this.#raft.committedConfiguration;
    this.#updateClusterUid();
    if (!keepsLog) this.#batches.dropEntries();
    this.#raft.step({ kind: "snapshotInstalled", from, position, configuration });
    this.#reportRestoredDigest();
    this.#state.output.installed?.(position);
    // Fail the pending writes that the snapshot covers, which a former leader may still have. Their entries
    // will never be applied here, so their results are unknown.
    this.#requests.writes.failUpTo(position.index);
  };

  /**
   * Reports the restored state's digest; otherwise a learner in an idle cluster would have none to compare.
   */
  #reportRestoredDigest(): void {
    const { lastApplied: upTo } = this.#store;
    if (upTo > 0) this.#raft.step({ kind: "applied", upTo, digests: [this.#store.digest] });
  }

  #updateClusterUid(): void {
    this.#state.storage.setClusterUid(this.#store.configuration?.clusterUid ?? "");
  }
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
