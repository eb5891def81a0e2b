/**
 * The sliding window of a client session. It assigns sequence numbers and bounds the writes in flight, so
 * that the cluster still has the result of any write that may be retried.
 *
 * The cluster evicts the result of write n when it applies write n + 1,024, so the latter must not start
 * until the former has finished.
 *
 * @module
 */
import { type QueueClock, type QueuedWrite, WriteQueue } from "./write_queue.ts";

/**
 * The size of the window in writes: how far the newest sequence number may be ahead of the number up to which
 * all writes have finished.
 */
const MAX_SPAN = 1_024;
/**
 * The lower bound of the limit on the bytes of writes in flight. Between this and `MAX_BYTES`, the limit is
 * about one second of throughput, and beyond the limit only urgent writes start. Reads and lease renewals
 * share the connection, and would time out behind a longer backlog.
 */
const MIN_BYTES = 4 * 1024 * 1024;
const MAX_BYTES = 16 * 1024 * 1024;

/** The request fields that deduplicate retries. */
export interface WriteSession {
  readonly clientId: Uint8Array;
  readonly sequence: number;
  readonly acknowledgedUpTo: number;
}

/**
 * A write as its session's window sees it. The window calls `start` exactly once, when it assigns the write's
 * sequence number, even if the write has already expired.
 */
export interface SessionWrite extends QueuedWrite {
  readonly sizeBytes: number;
  start(session: WriteSession): void;
}

export class WriteWindow {
  readonly #clientId: Uint8Array;
  readonly #maxSpan: number;
  readonly #queue: WriteQueue<SessionWrite>;
  readonly #finishedOutOfOrder = new Set<number>();
  #nextSequence = 1;
  #bytesInFlight = 0;
  #maxBytes = MIN_BYTES;
  /** The bytes acknowledged since the throughput was last measured. */
  #sample: { readonly sinceMs: number; bytes: number };
  readonly #clock: QueueClock;
  #isStarting = false;
  #finishedUpTo = 0;
  #isKnownToCluster = false;

  /** @param maxSpan the number of results that the cluster retains per client */
  constructor(clientId: Uint8Array, clock: QueueClock, maxSpan = MAX_SPAN) {
    this.#queue = new WriteQueue(clock);
    this.#clock = clock;
    this.#sample = { sinceMs: clock.now(), bytes: 0 };
    this.#clientId = clientId;
    this.#maxSpan = maxSpan;
  }

  /**
   * Returns a window that continues this session with the next sequence number. The caller must make sure
   * that no write of this window is ever sent again.
   */
  createSuccessor(): WriteWindow {
    const successor = new WriteWindow(this.#clientId, this.#clock, this.#maxSpan);
    successor.#nextSequence = this.#nextSequence;
    successor.#finishedUpTo = this.#nextSequence - 1;
    successor.#isKnownToCluster = this.#isKnownToCluster;
    return successor;
  }

  /** Starts a write as soon as the window has capacity: urgent writes first, otherwise in call order. */
  add(write: SessionWrite): void {
    if (this.#queue.isEmpty && this.#hasCapacityFor(write)) return write.start(this.#reserve(write));
    this.#queue.push(write);
    this.#startQueued();
  }

  /**
   * Records that a write will not be sent again.
   *
   * @param isAcknowledged whether the cluster confirmed it
   * @param sizeBytes its size when it started
   */
  finish(sequence: number, isAcknowledged: boolean, sizeBytes = 0): void {
    this.#bytesInFlight -= sizeBytes;
    if (isAcknowledged) this.#measureThroughput(sizeBytes);
    this.#isKnownToCluster ||= isAcknowledged;
    if (sequence === this.#finishedUpTo + 1) this.#finishedUpTo = sequence;
    else this.#finishedOutOfOrder.add(sequence);
    while (this.#finishedOutOfOrder.size > 0 && this.#finishedOutOfOrder.delete(this.#finishedUpTo + 1)) {
      this.#finishedUpTo++;
    }
    this.#startQueued();
  }

  isOldest(sequence: number): boolean {
    return sequence === this.#finishedUpTo + 1;
  }

  #measureThroughput(sizeBytes: number): void {
    const bytes = this.#sample.bytes += sizeBytes;
    if (bytes < this.#maxBytes) return;
    const nowMs = this.#clock.now();
    this.#maxBytes = Math.min(Math.max(bytes * 1_000 / (nowMs - this.#sample.sinceMs), MIN_BYTES), MAX_BYTES);
    this.#sample = { sinceMs: nowMs, bytes: 0 };
  }

  #startQueued(): void {
    // A write that finishes inside `start()` calls this method again. Return, and let the loop that is
    // already running start the next write: recursion could overflow the stack.
    if (this.#isStarting) return;
    this.#isStarting = true;
    for (let next = this.#queue.first; next && this.#hasCapacityFor(next); next = this.#queue.first) {
      this.#queue.shift();
      next.start(this.#reserve(next));
    }
    this.#isStarting = false;
  }

  #hasCapacityFor(write: SessionWrite): boolean {
    return this.#nextSequence - this.#finishedUpTo <= this.#maxSpan &&
      (this.#bytesInFlight < this.#maxBytes || write.urgent);
  }

  #reserve({ sizeBytes }: SessionWrite): WriteSession {
    this.#bytesInFlight += sizeBytes;
    return {
      clientId: this.#clientId,
      sequence: this.#nextSequence++,
      // Send 0 until one write has succeeded, even if abandoned writes have advanced `#finishedUpTo`. The
      // cluster may have no session for this client yet, and would take a nonzero value to mean that the
      // session existed and was evicted.
      acknowledgedUpTo: this.#isKnownToCluster ? this.#finishedUpTo : 0,
    };
  }
}
