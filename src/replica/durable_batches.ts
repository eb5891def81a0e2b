/**
 * Persists Raft's output in order, in the background. The batches that arrive during one fsync share the next
 * (group commit).
 *
 * A batch that hits a recoverable error, such as a full disk, stays queued and is retried. The Raft core is
 * not notified until the batch is durable, so no message that depends on it is sent. A blocked node thus
 * acknowledges nothing, keeps serving reads while it is the leader, and resumes automatically.
 *
 * @module
 */
import { type Entry, entryBytes, type HardState, type Persist } from "../raft/mod.ts";
import { type DiskTask, StorageBlockedError } from "../storage/mod.ts";
import type { ReplicaState } from "./state.ts";

const RETRY_MS = 200;
/** Batches are merged up to this size, which takes about a millisecond to encode. */
const MAX_MERGED_BYTES = 1024 * 1024;
/**
 * A leader proposes nothing more while this many bytes of entries wait for its disk, unless an option
 * overrides the limit. A follower is limited by the leader's replication window.
 */
export const MAX_UNWRITTEN_BYTES = 32 * 1024 * 1024;
/**
 * The disk's latency is that of the fastest of this many recent writes, so a disk counts as slow only if all
 * of them were.
 */
const LATENCY_SAMPLES = 3;

interface WriteResult {
  /** The last durable batch, if any was written. */
  readonly sequence: number | undefined;
  readonly blocked: StorageBlockedError | undefined;
}

export class DurableBatches {
  readonly #state: ReplicaState;
  #queue: Persist[] = [];
  #unwrittenBytes = 0;
  /** Whether a write is waiting to start. It will take every batch that is queued by then. */
  #isScheduled = false;
  #pendingWrites = 0;
  #progressMs = 0;
  readonly #durationsMs: number[] = [0];
  #latencyMs = 0;
  #retryMs = -Infinity;

  constructor(state: ReplicaState) {
    this.#state = state;
  }

  get isFull(): boolean {
    return this.#unwrittenBytes >= (this.#state.options.maxUnwrittenBytes ?? MAX_UNWRITTEN_BYTES);
  }

  /** When to retry a blocked write; `Infinity` if writes are not blocked or an attempt is in progress. */
  get retryMs(): number {
    return this.#state.isBlocked ? this.#retryMs : Infinity;
  }

  /**
   * The disk's latency: the duration of a write's slowest disk call, normally the fsync, in the fastest of
   * the last few writes.
   */
  get latencyMs(): number {
    return this.#latencyMs;
  }

  /** How long the current write has been waiting for the disk, or 0. */
  get waitingMs(): number {
    return this.#pendingWrites === 0 ? 0 : this.#state.now() - this.#progressMs;
  }

  push(persist: Persist): void {
    this.#queue.push(persist);
    this.#unwrittenBytes += entryBytes(persist.entries);
  }

  /** Records the commit index at shutdown. The entries up to it must be durable. */
  recordCommit(commitIndex: number): void {
    if (this.#state.isBlocked || commitIndex === 0) return;
    this.push({ sequence: 0, hardState: undefined, entries: [], commitIndex });
    this.write();
  }

  /** Discards queued entries after a snapshot has replaced the whole log. No write may be running. */
  dropEntries(): void {
    this.#queue = this.#queue.map((persist) => ({ ...persist, entries: [] }));
    this.#unwrittenBytes = 0;
  }

  /** Drops the queued batches without writing them, because a fatal error may have corrupted them. */
  discard(): void {
    this.#queue = [];
  }

  /** Schedules a write of the queued batches, ahead of any exclusive task that is added later. */
  write(): void {
    if (this.#queue.length === 0 || this.#isScheduled) return;
    const nowMs = this.#state.now();
    if (this.#state.isBlocked && nowMs < this.#retryMs) return;
    this.#isScheduled = true;
    this.#retryMs = Infinity;
    if (this.#pendingWrites++ === 0) this.#progressMs = nowMs;
    this.#state.disk.exclusive(timeSlowestCall(this.#writeQueued(), this.#state.now), this.#onWritten);
  }

  *#writeQueued(): DiskTask<WriteResult> {
    const { storage } = this.#state;
    const batches = mergeBatches(this.#queue);
    this.#queue = [];
    this.#isScheduled = false;
    let count = 0;
    let blocked: StorageBlockedError | undefined;
    try {
      for (const batch of batches) {
        yield* storage.append(batch);
        count++;
      }
    } catch (error) {
      if (!(error instanceof StorageBlockedError)) throw error;
      blocked = error;
      this.#queue = [...batches.splice(count), ...this.#queue];
    }
    if (count > 0) {
      const callbacks = this.#state.observers.map((observer) => observer.onFsync());
      yield* storage.sync();
      for (const onSynced of callbacks) onSynced();
    }
    for (const { entries } of batches) this.#unwrittenBytes -= entryBytes(entries);
    return { sequence: batches.at(-1)?.sequence, blocked };
  }

  readonly #onWritten = ([{ sequence, blocked }, durationMs]: [WriteResult, number]): void => {
    const { storage, disk, now, emit, raft } = this.#state;
    this.#pendingWrites--;
    this.#progressMs = now();
    this.#retryMs = this.#pendingWrites === 0 ? this.#progressMs + RETRY_MS : Infinity;
    const writeBlock = blocked?.writeBlock ?? "none";
    if (writeBlock !== this.#state.writeBlock) {
      this.#state.writeBlock = writeBlock;
      emit({ kind: "writeBlock", writeBlock, detail: blocked?.message ?? "" });
    }
    if (sequence === undefined) return;
    if (this.#durationsMs.push(durationMs) > LATENCY_SAMPLES) this.#durationsMs.shift();
    this.#latencyMs = Math.min(...this.#durationsMs);
    raft.step({ kind: "persisted", sequence, latencyMs: this.#latencyMs });
    // Preallocate log space in a separate disk task after the write, so that it does not delay the write's
    // acknowledgement.
    disk.exclusive(storage.preallocate());
  };
}

/**
 * Runs `task`, and returns its result with the duration of its slowest disk call. Each call waits for a turn
 * of the event loop, so the sum of the calls would make a busy leader's disk look several times slower than a
 * follower's acknowledgement, which waits for only one turn.
 */
function* timeSlowestCall<Result>(task: DiskTask<Result>, now: () => number): DiskTask<[Result, number]> {
  let slowestMs = 0;
  let step = task.next();
  while (!step.done) {
    const startMs = now();
    let result: unknown;
    try {
      result = yield step.value;
    } catch (error) {
      step = task.throw(error);
      continue;
    }
    slowestMs = Math.max(slowestMs, now() - startMs);
    step = task.next(result);
  }
  return [step.value, slowestMs];
}

/** Merges consecutive batches, because each write costs two trips to another thread. */
function mergeBatches(batches: Persist[]): Persist[] {
  if (batches.length <= 1) return batches;
  const merged: Persist[] = [];
  let hardState: HardState | undefined;
  let entries: Entry[] = [];
  let bytes = 0;
  let firstIndex = Infinity;
  let commitIndex = 0;
  for (const batch of batches) {
    hardState = batch.hardState ?? hardState;
    for (const entry of batch.entries) entries.push(entry);
    bytes += entryBytes(batch.entries);
    firstIndex = Math.min(firstIndex, batch.entries[0]?.index ?? Infinity);
    commitIndex = Math.max(commitIndex, batch.commitIndex ?? 0);
    const isLast = batch === batches.at(-1);
    if (bytes < MAX_MERGED_BYTES && !isLast) continue;
    // The commit index in a write must be below that write's first entry (see `Persist`). If the merged
    // commit index is higher, cap it here and add a final write that has only the commit index.
    const { sequence } = batch;
    merged.push({ sequence, hardState, entries, commitIndex: Math.min(commitIndex, firstIndex - 1) });
    if (isLast && commitIndex >= firstIndex) {
      merged.push({ sequence, hardState: undefined, entries: [], commitIndex });
    }
    hardState = undefined;
    entries = [];
    bytes = 0;
    firstIndex = Infinity;
  }
  return merged;
}
