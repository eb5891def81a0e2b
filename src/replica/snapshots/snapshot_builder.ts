/**
 * Writes a copy-on-write snapshot of the store in slices, so that a concurrent write waits for at most one
 * slice.
 *
 * A snapshot is due when the log has grown by both a configured minimum and the size of the state, so
 * these never write more than the log does. Peak disk usage is twice the state, plus the log since the
 * last snapshot, plus the active segment.
 *
 * A snapshot is also due when the state has shrunk by more than half, because deletes barely grow the log, and when
 * writes pause and replaying the log would cost more than the snapshot, so that a restart is quick.
 *
 * @module
 */
import { readEstimate, type ReplicatedState } from "../../state_machine/mod.ts";
import type { LogPosition } from "../../raft/mod.ts";
import {
  type DiskTask,
  type DurableStorage,
  type SnapshotInfo,
  type SnapshotWriter,
  StorageBlockedError,
} from "../../storage/mod.ts";
import type { DiskQueue, DiskTasks } from "../disk_tasks.ts";

/** Takes about a millisecond to encode. */
const SLICE_BYTES = 256 * 1024;
/** The delay after an attempt that was blocked, for example by a full disk. */
const RETRY_MS = 5_000;
/** Saving less than this, on disk or at a restart, is not worth a snapshot. */
const MIN_SAVED_BYTES = 4 * 1024 * 1024;
/** Roughly what an item adds to the log besides its content, so that deleting many tiny keys counts too. */
const ITEM_OVERHEAD_BYTES = 32;
/** Replaying a command, or one write of a transaction, takes about as long as writing this much of a snapshot. */
const WRITE_REPLAY_BYTES = 2_048;
/** Writes count as paused if an interval adds less replay than this, about 250 writes. Few clusters are ever idle. */
const PAUSE = { intervalMs: 1_000, maxBytes: 512 * 1024 };

interface Job {
  readonly pages: Iterator<Uint8Array>;
  /** Undefined until the file is open, and again once it is being published. */
  writer: SnapshotWriter | undefined;
  isWaitingForDisk: boolean;
}

export interface SnapshotBuilderOptions {
  readonly storage: DurableStorage;
  readonly store: ReplicatedState;
  readonly disk: DiskTasks;
  /** The minimum log growth that triggers a snapshot. */
  readonly afterBytes: number;
  /** The index after which compaction retains the log. */
  readonly retainAfter: () => number;
  readonly now: () => number;
}

/** Receives the outcome of a snapshot that was not aborted. */
interface SnapshotCallbacks {
  onTaken(info: SnapshotInfo): void;
  onFailed(reason: string): void;
}

export class SnapshotBuilder {
  readonly #storage: DurableStorage;
  readonly #store: ReplicatedState;
  readonly #options: SnapshotBuilderOptions;
  readonly #callbacks: SnapshotCallbacks;
  readonly #queue: DiskQueue;
  #job: Job | undefined;
  /** The log's size right after the last snapshot. */
  #baselineLogBytes = 0;
  /** The state's largest size since it last halved. */
  #peakBytes = 0;
  /** A snapshot that covers this index removes the earlier segments from the disk. */
  #reclaimIndex = 0;
  /** The replay cost at the last check for a pause. */
  #checked = { atMs: -Infinity, replayBytes: -Infinity };
  /** The replay cost at which a pause last scheduled a snapshot, until one succeeds. */
  #attemptedReplayBytes = 0;
  #notBeforeMs = -Infinity;
  /** Forces a snapshot that covers this index, regardless of the log's size. */
  requiredUpTo = 0;
  /** The last snapshot whose file was found damaged. */
  damaged: SnapshotInfo | undefined;

  constructor(options: SnapshotBuilderOptions, callbacks: SnapshotCallbacks) {
    this.#storage = options.storage;
    this.#store = options.store;
    this.#options = options;
    this.#callbacks = callbacks;
    this.#queue = options.disk.createQueue();
    this.recordSize();
  }

  get isInProgress(): boolean {
    return this.#job !== undefined;
  }

  /** Whether the next slice can be encoded. */
  get hasWork(): boolean {
    return this.#job?.isWaitingForDisk === false;
  }

  /** Whether the newest snapshot is damaged. */
  get isDamaged(): boolean {
    return this.damaged !== undefined && this.damaged === this.#storage.snapshot;
  }

  get #stateBytes(): number {
    return this.#store.approximateBytes +
      ITEM_OVERHEAD_BYTES * readEstimate(this.#store.machine, "itemCount");
  }

  /** The cost of replaying the log, as the snapshot size that takes as long to write. */
  get #replayBytes(): number {
    const grownBytes = this.#storage.logBytes - this.#baselineLogBytes;
    const commandCount = this.#store.lastApplied - (this.#storage.snapshot?.index ?? 0);
    // A transaction can write many items. Assume that they are of average size.
    const itemCount = readEstimate(this.#store.machine, "itemCount") * grownBytes /
      Math.max(1, this.#stateBytes);
    return grownBytes + Math.max(commandCount, itemCount) * WRITE_REPLAY_BYTES;
  }

  get #isReclaimPending(): boolean {
    return this.#reclaimIndex > (this.#storage.snapshot?.index ?? 0);
  }

  /** Tracks the state's size, and schedules a snapshot once it has halved. */
  recordSize(): void {
    const bytes = this.#stateBytes;
    this.#peakBytes = Math.max(this.#peakBytes, bytes);
    if (this.isInProgress || this.#peakBytes - bytes <= Math.max(bytes, MIN_SAVED_BYTES)) return;
    this.#peakBytes = bytes;
    this.#attemptedReplayBytes = 0;
    this.#reclaimLog();
  }

  /** Tracks the cost of replaying the log, and schedules a snapshot that is cheaper once writes pause. */
  scheduleIfPaused(): void {
    const [previous, atMs] = [this.#checked, this.#options.now()];
    if (atMs < previous.atMs + PAUSE.intervalMs) return;
    const replayBytes = this.#replayBytes;
    this.#checked = { atMs, replayBytes };
    const isPaused = Math.abs(replayBytes - previous.replayBytes) < PAUSE.maxBytes;
    if (!isPaused || this.isInProgress || this.#isReclaimPending) return;
    const minBytes = Math.max(MIN_SAVED_BYTES, this.#options.afterBytes / 4, 2 * this.#attemptedReplayBytes);
    if (replayBytes <= Math.max(minBytes, this.#stateBytes)) return;
    this.#attemptedReplayBytes = replayBytes;
    this.#reclaimLog();
  }

  /** Schedules a snapshot that replaces the whole log. Only whole segments are removed, so the log rotates first. */
  #reclaimLog(): void {
    const { lastApplied } = this.#store;
    this.#options.disk.exclusive(
      this.#storage.rotateLog(),
      (index) => this.#reclaimIndex = Math.max(index, lastApplied),
    );
  }

  isDue(): boolean {
    if (this.#job !== undefined) return false;
    return this.#isNeeded() && this.#options.now() >= this.#notBeforeMs;
  }

  #isNeeded(): boolean {
    if (this.isDamaged || this.requiredUpTo > (this.#storage.snapshot?.index ?? 0)) return true;
    if (this.#isReclaimPending && this.#store.lastApplied >= this.#reclaimIndex) return true;
    const grownBytes = this.#storage.logBytes - this.#baselineLogBytes;
    return grownBytes >= this.#options.afterBytes && grownBytes >= this.#store.approximateBytes;
  }

  /** Starts a snapshot of the current state, whose last entry is `position`. */
  start(position: LogPosition): void {
    const job = this.#job = { pages: this.#store.snapshotPages(), writer: undefined, isWaitingForDisk: true };
    this.#run(job, this.#queue, this.#open(job, position));
  }

  /** Encodes one slice and starts writing it. After the last, publishes the snapshot and compacts the log. */
  slice(hasTime: () => boolean): void {
    const job = this.#job;
    if (job?.writer === undefined || job.isWaitingForDisk) return;
    const { writer, pages } = job;
    if (encodeSlice(writer, pages, hasTime)) return this.#run(job, this.#queue, writer.flush());
    this.#run(job, this.#queue, writer.sync(), () => {
      this.#run(job, this.#options.disk.exclusive, this.#publish(job, writer), (info) => {
        this.#job = undefined;
        this.resetBaseline();
        this.#callbacks.onTaken(info);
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

  /** Call after compacting the log. */
  resetBaseline(): void {
    this.#baselineLogBytes = this.#storage.logBytes;
    this.#attemptedReplayBytes = 0;
  }

  /** Runs a step, unless the job is aborted first. A blocked write fails the snapshot; any other error is fatal. */
  #run<Result>(job: Job, queue: DiskQueue, step: DiskTask<Result>, onDone?: (result: Result) => void): void {
    job.isWaitingForDisk = true;
    queue(this.#attempt(job, step), (outcome) => {
      if (this.#job !== job || outcome === undefined) return;
      job.isWaitingForDisk = false;
      if ("result" in outcome) return onDone?.(outcome.result);
      this.abort();
      this.#notBeforeMs = this.#options.now() + RETRY_MS;
      // A quicker restart is not worth filling a nearly full disk again and again.
      if (this.#attemptedReplayBytes > 0) this.#reclaimIndex = 0;
      this.#callbacks.onFailed(outcome.message);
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
    job.writer = yield* this.#storage.beginSnapshot(position);
  }

  *#publish(job: Job, writer: SnapshotWriter): DiskTask<SnapshotInfo> {
    job.writer = undefined; // `#discard` runs in another queue, and must not remove the file meanwhile
    try {
      return yield* writer.finish(this.#options.retainAfter());
    } finally {
      yield* writer.abort();
    }
  }

  *#discard(job: Job): DiskTask {
    if (job.writer !== undefined) yield* job.writer.abort();
  }
}

/** Returns whether there is more to encode. */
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
    if (!hasTime()) break; // many small items take far longer than their size suggests
  }
  return true;
}
