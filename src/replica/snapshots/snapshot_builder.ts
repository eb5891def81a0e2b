/**
 * Writes a copy-on-write snapshot of the store in slices, so that a concurrent write waits for at most one
 * slice.
 *
 * A snapshot is due when the log has grown by both a configured minimum and the size of the state, so
 * snapshots never write more than the log does. Peak disk usage is twice the state, plus the log since the
 * last snapshot, plus the active segment.
 *
 * A snapshot is also due when the state has shrunk by more than half, because deletes barely grow the log.
 *
 * @module
 */
import { readEstimate, type ReplicatedState } from "../../state_machine/mod.ts";
import type { LogPosition } from "../../raft/mod.ts";
import {
  type DurableStorage,
  type SnapshotInfo,
  type SnapshotWriter,
  StorageBlockedError,
} from "../../storage/mod.ts";

/** Takes 1 to 2 ms to write and fsync. */
const SLICE_BYTES = 256 * 1024;
/** The delay after an attempt that was blocked, for example by a full disk. */
const RETRY_MS = 5_000;
/** Freeing less than this is not worth a snapshot. */
const MIN_SHRINK_BYTES = 4 * 1024 * 1024;
/** Roughly what an item adds to the log besides its content, so that deleting many tiny keys counts too. */
const ITEM_OVERHEAD_BYTES = 32;

interface Job {
  readonly writer: SnapshotWriter;
  readonly pages: Iterator<Uint8Array>;
}

export type SliceResult =
  | { readonly kind: "more" }
  | { readonly kind: "taken"; readonly info: SnapshotInfo }
  | { readonly kind: "failed"; readonly reason: string };

export class SnapshotBuilder {
  readonly #storage: DurableStorage;
  readonly #store: ReplicatedState;
  readonly #afterBytes: number;
  #job: Job | undefined;
  /** The log's size right after the last snapshot. */
  #baselineLogBytes = 0;
  /** The state's largest size since it last halved. */
  #peakBytes = 0;
  /** A snapshot that covers this index removes the deleted data from the disk. */
  #reclaimIndex = 0;
  #notBeforeMs = -Infinity;
  /** Forces a snapshot that covers this index, regardless of the log's size. */
  requiredUpTo = 0;
  /** The last snapshot whose file was found damaged. */
  damaged: SnapshotInfo | undefined;

  /** @param afterBytes the minimum log growth that triggers a snapshot */
  constructor(storage: DurableStorage, store: ReplicatedState, afterBytes: number) {
    this.#storage = storage;
    this.#store = store;
    this.#afterBytes = afterBytes;
    this.recordSize();
  }

  get isInProgress(): boolean {
    return this.#job !== undefined;
  }

  /** Whether the newest snapshot is damaged. */
  get isDamaged(): boolean {
    return this.damaged !== undefined && this.damaged === this.#storage.snapshot;
  }

  /** Tracks the state's size, and schedules a snapshot once it has halved. */
  recordSize(): void {
    const { approximateBytes, machine, lastApplied } = this.#store;
    const bytes = approximateBytes + ITEM_OVERHEAD_BYTES * readEstimate(machine, "itemCount");
    this.#peakBytes = Math.max(this.#peakBytes, bytes);
    if (this.isInProgress || this.#peakBytes - bytes <= Math.max(bytes, MIN_SHRINK_BYTES)) return;
    this.#peakBytes = bytes;
    // Only whole segments are removed, and the active one may hold most of the deleted data.
    this.#reclaimIndex = Math.max(this.#storage.rotateLog(), lastApplied);
  }

  isDue(nowMs: number): boolean {
    if (this.#job !== undefined || nowMs < this.#notBeforeMs) return false;
    if (this.isDamaged || this.requiredUpTo > (this.#storage.snapshot?.index ?? 0)) return true;
    const isReclaimPending = this.#reclaimIndex > (this.#storage.snapshot?.index ?? 0);
    if (isReclaimPending && this.#store.lastApplied >= this.#reclaimIndex) return true;
    const grownBytes = this.#storage.logBytes - this.#baselineLogBytes;
    return grownBytes >= this.#afterBytes && grownBytes >= this.#store.approximateBytes;
  }

  /**
   * Starts a snapshot of the current state, whose last entry is `position`. Returns the reason on failure.
   */
  start(position: LogPosition, nowMs: number): string | undefined {
    const pages = this.#store.snapshotPages(); // before opening the file, which would leak if this threw
    try {
      this.#job = { writer: this.#storage.beginSnapshot(position), pages };
      return undefined;
    } catch (error) {
      pages.return?.(undefined);
      return this.#abortIfBlocked(error, nowMs);
    }
  }

  /** Writes one slice. The last slice compacts the log, but retains the entries after `retainAfter`. */
  slice(nowMs: number, retainAfter: number, isIterationLong: () => boolean): SliceResult {
    const job = this.#job;
    if (job === undefined) return { kind: "failed", reason: "no snapshot in progress" };
    try {
      if (this.#writeSlice(job, isIterationLong)) return { kind: "more" };
      const info = job.writer.finish(retainAfter);
      this.#job = undefined;
      this.#baselineLogBytes = this.#storage.logBytes;
      return { kind: "taken", info };
    } catch (error) {
      return { kind: "failed", reason: this.#abortIfBlocked(error, nowMs) };
    }
  }

  abort(): void {
    const job = this.#job;
    this.#job = undefined;
    try {
      job?.writer.abort();
    } finally {
      job?.pages.return?.(); // releases the copy-on-write view
    }
  }

  /** Call after installing a peer's snapshot. */
  onInstalled(): void {
    this.abort();
    this.#baselineLogBytes = this.#storage.logBytes;
  }

  /** A blocked write only aborts the snapshot. Any other error is fatal. */
  #abortIfBlocked(error: unknown, nowMs: number): string {
    if (!(error instanceof StorageBlockedError)) throw error;
    this.abort();
    this.#notBeforeMs = nowMs + RETRY_MS;
    return error.message;
  }

  /** Returns whether there is more to write. */
  #writeSlice({ writer, pages }: Job, isIterationLong: () => boolean): boolean {
    const untilBytes = writer.writtenBytes + SLICE_BYTES;
    while (writer.writtenBytes < untilBytes) {
      const { value, done } = pages.next();
      if (done) return false;
      writer.write(value);
      if (isIterationLong()) break; // many small items take far longer than their size suggests
    }
    writer.sync();
    return true;
  }
}
