/**
 * Writes a copy-on-write snapshot of the store in slices, so that a concurrent write waits for at most one
 * slice.
 *
 * A snapshot is due when the log has grown by both a configured minimum and the size of the state, so such
 * snapshots never write more than the log does. Peak disk usage is twice the state, plus the log since the
 * last snapshot, plus the active segment.
 *
 * A snapshot is also due in two other cases. One is that the state has shrunk by more than half, because
 * deletes barely grow the log. The other is that writes pause and replaying the log would cost more than the
 * snapshot, which then makes a restart quicker.
 *
 * @module
 */
import type { ClientResponse } from "../../../packraft/mod.ts";
import { readEstimate } from "../../state_machine/mod.ts";
import type { LogPosition } from "../../raft/mod.ts";
import {
  type DiskTask,
  SnapshotDamage,
  type SnapshotInfo,
  type SnapshotWriter,
  StorageBlockedError,
} from "../../storage/mod.ts";
import type { DiskQueue } from "../disk_tasks.ts";
import type { ReplicaState } from "../state.ts";
import { nothingToSnapshot, shuttingDown, snapshotFailed } from "../requests/responses.ts";

/** How much of a snapshot is encoded in one step of background work, which takes about a millisecond. */
const SLICE_BYTES = 256 * 1024;
/** The delay after an attempt that was blocked, for example by a full disk. */
const RETRY_MS = 5_000;
/** Saving less than this, on disk or at a restart, is not worth a snapshot. */
const MIN_SAVED_BYTES = 4 * 1024 * 1024;
/** Roughly what an item adds to the log besides its content, so that deleting many tiny keys counts too. */
const ITEM_OVERHEAD_BYTES = 32;
/**
 * Replaying a command, or one write of a transaction, takes about as long as writing this much of a snapshot.
 */
const WRITE_REPLAY_BYTES = 2_048;
/**
 * Writes count as paused if the cost of replaying the log changes by less than `maxBytes`, about 250 writes,
 * in `intervalMs`. Some writes are tolerated because few clusters are ever idle.
 */
const PAUSE = { intervalMs: 1_000, maxBytes: 512 * 1024 };

interface Job {
  readonly pages: Iterator<Uint8Array>;
  /** Undefined until the file is open, and again once it is being published. */
  writer: SnapshotWriter | undefined;
  isWaitingForDisk: boolean;
}

export class SnapshotBuilder<Requester = never> {
  readonly #state: ReplicaState<Requester>;
  readonly #queue: DiskQueue;
  #job: Job | undefined;
  /** The log's size right after the last snapshot. */
  #baselineLogBytes = 0;
  /** The state's largest size since it last halved. */
  #peakBytes = 0;
  /** A snapshot that covers this index removes the earlier segments from the disk. */
  #reclaimIndex = 0;
  /**
   * When the builder last checked whether writes have paused, and the cost of replaying the log at that time.
   */
  #checked = { atMs: -Infinity, replayBytes: -Infinity };
  /**
   * The cost of replaying the log when a pause in writes last scheduled a snapshot. Reset to 0 when a
   * snapshot succeeds or the state halves.
   */
  #attemptedReplayBytes = 0;
  #notBeforeMs = -Infinity;
  /** Forces a snapshot that covers this index, regardless of the log's size. */
  #requiredUpTo = 0;
  /** The last snapshot whose file was found damaged. */
  #damaged: SnapshotInfo | undefined;
  /** Clients waiting for the snapshot in progress. */
  #requesters: Requester[] = [];
  /**
   * Whether `#requesters` are waiting for a check that the existing snapshot, which is up to date, is still
   * on disk.
   */
  #isChecking = false;
  /** Why the last attempt failed; cleared when new damage is found. */
  #failure: string | undefined;

  constructor(state: ReplicaState<Requester>) {
    this.#state = state;
    this.#queue = state.disk.createQueue();
    this.recordSize();
  }

  get #isInProgress(): boolean {
    return this.#job !== undefined;
  }

  /** Whether the next slice can be encoded. */
  get hasWork(): boolean {
    return this.#job?.isWaitingForDisk === false;
  }

  /** Whether the newest snapshot is damaged. */
  get isDamaged(): boolean {
    return this.#damaged !== undefined && this.#damaged === this.#state.storage.snapshot;
  }

  /**
   * Whether the snapshot is damaged and could not be replaced. Followers that need one then need another
   * leader.
   */
  get isStuck(): boolean {
    return this.isDamaged && this.#failure !== undefined;
  }

  /**
   * A warning for status reports if a damaged snapshot could not be replaced. Peers see only a transfer that
   * never finishes.
   */
  get warnings(): string[] {
    return this.isStuck ? [`failed to replace a damaged snapshot: ${this.#failure}`] : [];
  }

  /** Schedules a replacement for a damaged snapshot file from the intact state, even at the same index. */
  replace(damaged: SnapshotInfo, reason: string): void {
    this.#state.emit({ kind: "snapshotUnreadable", reason });
    if (!this.isDamaged) this.#failure = undefined;
    this.#damaged = damaged;
  }

  /** Handles a client's request for an immediate snapshot. */
  request(requester: Requester): void {
    const { storage: { snapshot }, store: { lastApplied }, respond } = this.#state;
    if (this.#state.isStopping) return respond(requester, [shuttingDown("notDone")]);
    if (lastApplied === 0) return respond(requester, [nothingToSnapshot()]);
    this.#requesters.push(requester);
    if (this.#isInProgress || this.#isChecking) return;
    if (snapshot?.index !== lastApplied || this.isDamaged) return this.#start();
    this.#isChecking = true;
    this.#state.disk.exclusive(this.#detectRemoval(), (problem) => {
      this.#isChecking = false;
      if (problem !== undefined) this.replace(snapshot, problem);
      else if (this.#state.store.lastApplied === lastApplied) this.respondToAll(this.#toResponse(snapshot));
    });
  }

  /** Schedules a snapshot that covers `index`, which must be applied. */
  requireUpTo(index: number): void {
    this.#requiredUpTo = Math.max(this.#requiredUpTo, index);
  }

  maybeStart(): void {
    this.recordSize();
    this.#scheduleIfPaused();
    const { storage: { snapshot }, store: { lastApplied } } = this.#state;
    if (this.#isInProgress) return;
    // If a client has requested a snapshot and none is in progress, start one without delay. That happens,
    // for example, if more entries were applied while `request` was checking the existing snapshot file, or
    // if loading a peer's snapshot aborted the requested one.
    const isRequested = this.#requesters.length > 0;
    if (!isRequested && !(this.#isNeeded() && this.#state.now() >= this.#notBeforeMs)) return;
    if (lastApplied > (snapshot?.index ?? 0) || this.isDamaged) this.#start();
  }

  respondToAll(response: ClientResponse): void {
    const requesters = this.#requesters;
    this.#requesters = [];
    for (const requester of requesters) this.#state.respond(requester, [response]);
  }

  /**
   * Restores the state from a peer's snapshot. Aborts the local snapshot first: a state machine may buffer
   * writes during a snapshot, and would later merge them into the restored state.
   */
  restore(pages: Iterable<Uint8Array>): void {
    this.abort();
    this.#state.store.restore(pages);
  }

  /**
   * Call once a peer's snapshot has replaced the log. If that snapshot is up to date, it is also the response
   * to the clients that are waiting for one.
   */
  onInstalled(): void {
    this.#resetBaseline();
    const { snapshot } = this.#state.storage;
    if (snapshot?.index === this.#state.store.lastApplied) this.respondToAll(this.#toResponse(snapshot));
  }

  *#detectRemoval(): DiskTask<string | undefined> {
    try {
      const reader = yield* this.#state.storage.openSnapshot();
      if (reader !== undefined) yield* reader.close();
    } catch (error) {
      if (error instanceof SnapshotDamage) return error.message;
      if (!(error instanceof StorageBlockedError)) throw error;
    }
  }

  #toResponse({ index, totalBytes }: SnapshotInfo): ClientResponse {
    return { type: "SnapshotResponse", node: this.#state.options.raft.id, index, totalBytes };
  }

  get #itemCount(): number {
    const { machine } = this.#state.store;
    return readEstimate(machine, "itemCount") + readEstimate(machine, "internalItemCount");
  }

  get #stateBytes(): number {
    return this.#state.store.approximateBytes +
      ITEM_OVERHEAD_BYTES * this.#itemCount;
  }

  /** The cost of replaying the log, as the snapshot size that takes as long to write. */
  get #replayBytes(): number {
    const grownBytes = this.#state.storage.logBytes - this.#baselineLogBytes;
    const commandCount = this.#state.store.lastApplied - (this.#state.storage.snapshot?.index ?? 0);
    // Estimate how many items the new log entries wrote, assuming items of average size. The number of
    // commands is not enough, because one transaction can write many items.
    const itemCount = this.#itemCount * grownBytes /
      Math.max(1, this.#stateBytes);
    return grownBytes + Math.max(commandCount, itemCount) * WRITE_REPLAY_BYTES;
  }

  get #isReclaimPending(): boolean {
    return this.#reclaimIndex > (this.#state.storage.snapshot?.index ?? 0);
  }

  /** Tracks the state's size, and schedules a snapshot once it has halved. `maybeStart` includes this. */
  recordSize(): void {
    const bytes = this.#stateBytes;
    this.#peakBytes = Math.max(this.#peakBytes, bytes);
    if (this.#isInProgress || this.#peakBytes - bytes <= Math.max(bytes, MIN_SAVED_BYTES)) return;
    this.#peakBytes = bytes;
    this.#attemptedReplayBytes = 0;
    this.#reclaimLog();
  }

  /** Tracks the cost of replaying the log, and schedules a snapshot that is cheaper once writes pause. */
  #scheduleIfPaused(): void {
    const previous = this.#checked;
    const atMs = this.#state.now();
    if (atMs < previous.atMs + PAUSE.intervalMs) return;
    const replayBytes = this.#replayBytes;
    this.#checked = { atMs, replayBytes };
    const isPaused = Math.abs(replayBytes - previous.replayBytes) < PAUSE.maxBytes;
    if (!isPaused || this.#isInProgress || this.#isReclaimPending) return;
    const minBytes = Math.max(
      MIN_SAVED_BYTES,
      this.#state.options.snapshotAfterBytes / 4,
      2 * this.#attemptedReplayBytes,
    );
    if (replayBytes <= Math.max(minBytes, this.#stateBytes)) return;
    this.#attemptedReplayBytes = replayBytes;
    this.#reclaimLog();
  }

  /**
   * Schedules a snapshot that replaces the whole log. Only whole segments are removed, so the log rotates
   * first.
   */
  #reclaimLog(): void {
    const { lastApplied } = this.#state.store;
    this.#state.disk.exclusive(
      this.#state.storage.rotateLog(),
      (index) => this.#reclaimIndex = Math.max(index, lastApplied),
    );
  }

  #isNeeded(): boolean {
    if (this.isDamaged || this.#requiredUpTo > (this.#state.storage.snapshot?.index ?? 0)) return true;
    if (this.#isReclaimPending && this.#state.store.lastApplied >= this.#reclaimIndex) return true;
    const grownBytes = this.#state.storage.logBytes - this.#baselineLogBytes;
    return grownBytes >= this.#state.options.snapshotAfterBytes &&
      grownBytes >= this.#state.store.approximateBytes;
  }

  #start(): void {
    const index = this.#state.store.lastApplied;
    const isInstalling = index > this.#state.raft.view().lastApplied; // a peer's snapshot is not durable yet
    // Don't start while a command is partly applied or a peer's snapshot is being installed. `maybeStart`
    // tries again after every flush.
    if (this.#state.store.slicer.isPaused || isInstalling) return;
    const term = this.#state.raft.view().log.termAt(index);
    if (term === undefined) throw new Error(`applied entry ${index} is not in the log`);
    const job = this.#job = {
      pages: this.#state.store.snapshotPages(),
      writer: undefined,
      isWaitingForDisk: true,
    };
    this.#run(job, this.#queue, this.#open(job, { index, term }));
  }

  /** Encodes one slice and starts writing it. After the last, publishes the snapshot and compacts the log. */
  slice(): void {
    const job = this.#job;
    if (job?.writer === undefined || job.isWaitingForDisk) return;
    const { writer, pages } = job;
    if (encodeSlice(writer, pages, this.#state.hasTime)) return this.#run(job, this.#queue, writer.flush());
    this.#run(job, this.#queue, writer.sync(), () => {
      this.#run(job, this.#state.disk.exclusive, this.#publish(job, writer), (info) => {
        this.#job = undefined;
        this.#resetBaseline();
        this.#state.raft.step({ kind: "snapshotTaken", index: info.index });
        this.#state.emit({ kind: "snapshotTaken", index: info.index, totalBytes: info.totalBytes });
        this.respondToAll(this.#toResponse(info));
      });
    });
  }

  abort(): void {
    const job = this.#job;
    if (job === undefined) return;
    this.#job = undefined;
    this.#queue(this.#discard(job));
    job.pages.return?.(); // releases the copy-on-write view
  }

  /** Measures the log's growth from its current size. Call it after compacting the log. */
  #resetBaseline(): void {
    this.#baselineLogBytes = this.#state.storage.logBytes;
    this.#attemptedReplayBytes = 0;
  }

  /**
   * Runs a step, unless the job is aborted first. A blocked write fails the snapshot; any other error is
   * fatal.
   */
  #run<Result>(job: Job, queue: DiskQueue, step: DiskTask<Result>, onDone?: (result: Result) => void): void {
    job.isWaitingForDisk = true;
    queue(this.#attempt(job, step), (outcome) => {
      if (this.#job !== job || outcome === undefined) return;
      job.isWaitingForDisk = false;
      if ("result" in outcome) return onDone?.(outcome.result);
      this.abort();
      this.#notBeforeMs = this.#state.now() + RETRY_MS;
      // Cancel the retry if this snapshot was scheduled only to shorten the log replay at the next restart
      // (`#attemptedReplayBytes` is then set). A faster restart is not worth filling a nearly full disk again
      // and again.
      if (this.#attemptedReplayBytes > 0) this.#reclaimIndex = 0;
      this.#failure = outcome.message;
      this.#state.emit({ kind: "snapshotFailed", reason: outcome.message });
      this.respondToAll(snapshotFailed(outcome.message));
    });
  }

  *#attempt<Result>(
    job: Job,
    step: DiskTask<Result>,
  ): DiskTask<{ result: Result } | StorageBlockedError | undefined> {
    try {
      return this.#job === job ? { result: yield* step } : undefined;
    } catch (error) {
      if (error instanceof StorageBlockedError) return error;
      throw error;
    }
  }

  *#open(job: Job, position: LogPosition): DiskTask {
    job.writer = yield* this.#state.storage.beginSnapshot(position);
  }

  *#publish(job: Job, writer: SnapshotWriter): DiskTask<SnapshotInfo> {
    // Hide the writer from `#discard`, which runs in another queue and must not remove the file while it is
    // being published.
    job.writer = undefined;
    try {
      // Normally the log entries that lagging followers need are kept. On a full disk, keep none of them,
      // because this snapshot may be the only way to free space.
      return yield* writer.finish(this.#state.isBlocked ? Infinity : this.#state.raft.retainAfter);
    } finally {
      yield* writer.abort();
    }
  }

  *#discard(job: Job): DiskTask {
    if (job.writer !== undefined) yield* job.writer.abort();
  }
}

/**
 * Encodes snapshot pages into `writer` until a slice is full or time is up. Returns whether there may be more
 * to encode.
 */
function encodeSlice(
  writer: SnapshotWriter,
  pages: Iterator<Uint8Array>,
  hasTime: () => boolean,
): boolean {
  const untilBytes = writer.writtenBytes + SLICE_BYTES;
  while (writer.writtenBytes < untilBytes) {
    const { value, done } = pages.next();
    if (done) return false;
    writer.write(value);
    // Also limit the time, because many small items take far longer to encode than their size suggests.
    if (!hasTime()) break;
  }
  return true;
}
