/**
 * Takes snapshots of the store while writes go on. The pages show the store as it is when the snapshot begins (copy on
 * write). They are written a slice at a time, whenever the node has time for it, so that a write waits for one slice at
 * most.
 *
 * A snapshot is due when the log has grown by more than the size of the state. Then snapshots write at most as much as
 * the log does. While a snapshot is taken, the disk holds at most the state twice, the log since the last snapshot, and
 * the segment that is written to. Below a minimum a snapshot is not worth it.
 *
 * @module
 */
import type { ReplicatedState } from "../../state_machine/mod.ts";
import type { LogPosition } from "../../raft/mod.ts";
import {
  type DurableStorage,
  type SnapshotInfo,
  type SnapshotWriter,
  StorageBlockedError,
} from "../../storage/mod.ts";

/** About how much of a snapshot is written and synced at once: a millisecond or two. */
const SLICE_BYTES = 256 * 1024;
/** How long it is left alone after it found no room. */
const RETRY_MS = 5_000;

interface Job {
  readonly writer: SnapshotWriter;
  readonly pages: Iterator<Uint8Array>;
}

/** What came of a slice. */
export type SliceResult =
  | { readonly kind: "more" }
  | { readonly kind: "taken"; readonly info: SnapshotInfo }
  | { readonly kind: "failed"; readonly reason: string };

export class SnapshotTaking {
  readonly #storage: DurableStorage;
  readonly #store: ReplicatedState;
  readonly #afterBytes: number;
  #job: Job | undefined;
  /** The log that was left when the last snapshot was taken. */
  #leftBytes = 0;
  #notBeforeMs = -Infinity;
  /** A snapshot has to stand for the entries up to this one, however short the log is. */
  neededUpTo = 0;
  /** The last snapshot whose file was found damaged. */
  damaged: SnapshotInfo | undefined;

  /** @param afterBytes the least growth of the log after which a snapshot is taken */
  constructor(storage: DurableStorage, store: ReplicatedState, afterBytes: number) {
    this.#storage = storage;
    this.#store = store;
    this.#afterBytes = afterBytes;
  }

  get isUnderWay(): boolean {
    return this.#job !== undefined;
  }

  /** Whether the newest snapshot is damaged. */
  get isDamaged(): boolean {
    return this.damaged !== undefined && this.damaged === this.#storage.snapshot;
  }

  /** Whether the log has grown so much that it is time for a snapshot. */
  isDue(nowMs: number): boolean {
    if (this.#job !== undefined || nowMs < this.#notBeforeMs) return false;
    if (this.isDamaged || this.neededUpTo > (this.#storage.snapshot?.index ?? 0)) return true;
    const grownBytes = this.#storage.logBytes - this.#leftBytes;
    return grownBytes >= this.#afterBytes && grownBytes >= this.#store.approximateBytes;
  }

  /** Begins one of the state as it is now, right after `position`. Returns why it cannot, if so. */
  begin(position: LogPosition, nowMs: number): string | undefined {
    const pages = this.#store.snapshotPages(); // before the file: if the machine throws, nobody would close that
    try {
      this.#job = { writer: this.#storage.beginSnapshot(position), pages };
      return undefined;
    } catch (error) {
      pages.return?.(undefined);
      return this.#giveUp(error, nowMs);
    }
  }

  /** Goes on for a slice. If it is the last, the log after `wantedAfter` stays. */
  slice(nowMs: number, wantedAfter: number, isTurnLong: () => boolean): SliceResult {
    const job = this.#job;
    if (job === undefined) return { kind: "failed", reason: "none was begun" };
    try {
      if (this.#writeSlice(job, isTurnLong)) return { kind: "more" };
      const info = job.writer.finish(wantedAfter);
      this.#job = undefined;
      this.#leftBytes = this.#storage.logBytes;
      return { kind: "taken", info };
    } catch (error) {
      return { kind: "failed", reason: this.#giveUp(error, nowMs) };
    }
  }

  /** Gives up the one that is under way. */
  abort(): void {
    const job = this.#job;
    this.#job = undefined;
    try {
      job?.writer.abort();
    } finally {
      job?.pages.return?.(); // or the store would keep what they show
    }
  }

  /** The log has begun anew after a snapshot that came from another node. */
  noteInstalled(): void {
    this.abort();
    this.#leftBytes = this.#storage.logBytes;
  }

  /** A full disk ends a snapshot; any other failure of the disk ends the node. */
  #giveUp(error: unknown, nowMs: number): string {
    if (!(error instanceof StorageBlockedError)) throw error;
    this.abort();
    this.#notBeforeMs = nowMs + RETRY_MS;
    return error.message;
  }

  /** Whether there is more to write. */
  #writeSlice({ writer, pages }: Job, isTurnLong: () => boolean): boolean {
    const untilBytes = writer.writtenBytes + SLICE_BYTES;
    while (writer.writtenBytes < untilBytes) {
      const { value, done } = pages.next();
      if (done) return false;
      writer.write(value);
      if (isTurnLong()) break; // many short items take far longer than their bytes tell
    }
    writer.sync();
    return true;
  }
}
