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

/** The maximum distance between the newest sequence number and the contiguous finished prefix. */
const MAX_SPAN = 1_024;
/**
 * With this much in flight, only urgent writes start. Behind 1,000 large values, a lease renewal would be too
 * late.
 */
const MAX_BYTES = 16 * 1024 * 1024;

/** The request fields that deduplicate retries. */
export interface WriteSession {
  readonly clientId: Uint8Array;
  readonly sequence: number;
  readonly acknowledgedUpTo: number;
}

/** `start` is called exactly once, even after `expire`. */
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
  #isStarting = false;
  #finishedUpTo = 0;
  #isKnownToCluster = false;

  /** @param maxSpan the number of results that the cluster retains per client */
  constructor(clientId: Uint8Array, clock: QueueClock, maxSpan = MAX_SPAN) {
    this.#queue = new WriteQueue(clock);
    this.#clientId = clientId;
    this.#maxSpan = maxSpan;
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
    this.#isKnownToCluster ||= isAcknowledged;
    if (sequence === this.#finishedUpTo + 1) this.#finishedUpTo = sequence;
    else this.#finishedOutOfOrder.add(sequence);
    while (this.#finishedOutOfOrder.size > 0 && this.#finishedOutOfOrder.delete(this.#finishedUpTo + 1)) {
      this.#finishedUpTo++;
    }
    this.#startQueued();
  }

  #startQueued(): void {
    // A write that finishes synchronously reenters here. Leave it to the outer loop, to avoid a stack
    // overflow.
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
      (this.#bytesInFlight < MAX_BYTES || write.urgent);
  }

  #reserve({ sizeBytes }: SessionWrite): WriteSession {
    this.#bytesInFlight += sizeBytes;
    return {
      clientId: this.#clientId,
      sequence: this.#nextSequence++,
      // The cluster treats an unknown client with a nonzero value as an evicted session. So send 0 until a
      // write has succeeded, even if earlier ones were abandoned.
      acknowledgedUpTo: this.#isKnownToCluster ? this.#finishedUpTo : 0,
    };
  }
}
