/**
 * Queues writes while the session window is full. An expired write is rejected promptly but keeps its
 * position. Otherwise sequence numbers would depend on timing, and a rerun with the same client id would
 * duplicate writes.
 *
 * One timer serves the whole queue, which may hold 100,000 writes.
 *
 * @module
 */
import { Fifo } from "../../../packraft/mod.ts";

/** The minimum interval between expiry scans. A timeout can be late by this much. */
const MIN_SWEEP_MS = 20;

export interface QueuedWrite {
  readonly deadlineMs: number;
  /** Urgent writes are dequeued first. */
  readonly urgent: boolean;
  /**
   * Fails the write because it has timed out in the queue. Called after the deadline, possibly more than
   * once.
   */
  expire(): void;
}

export interface QueueClock {
  now(): number;
  after(delayMs: number, run: () => void): () => void;
}

export class WriteQueue<Write extends QueuedWrite> {
  readonly #clock: QueueClock;
  readonly #urgent = new Fifo<Write>();
  readonly #others = new Fifo<Write>();
  #sweepMs = Infinity;
  #cancelSweep: (() => void) | undefined;

  constructor(clock: QueueClock) {
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#urgent.length + this.#others.length === 0;
  }

  push(write: Write): void {
    (write.urgent ? this.#urgent : this.#others).push(write);
    if (write.deadlineMs + MIN_SWEEP_MS < this.#sweepMs) this.#sweepAt(write.deadlineMs);
  }

  get first(): Write | undefined {
    return this.#urgent.first ?? this.#others.first;
  }

  shift(): void {
    (this.#urgent.length > 0 ? this.#urgent : this.#others).shift();
    if (this.isEmpty) this.#stopSweeping(); // a leftover timer would keep the process alive
  }

  #sweepAt(dueMs: number): void {
    const nowMs = this.#clock.now();
    const delayMs = Math.max(MIN_SWEEP_MS, Math.ceil(dueMs - nowMs));
    if (nowMs + delayMs >= this.#sweepMs) return;
    this.#cancelSweep?.();
    this.#sweepMs = nowMs + delayMs;
    this.#cancelSweep = this.#clock.after(delayMs, () => this.#sweep());
  }

  #stopSweeping(): void {
    this.#cancelSweep?.();
    this.#cancelSweep = undefined;
    this.#sweepMs = Infinity;
  }

  #sweep(): void {
    const nowMs = this.#clock.now();
    let dueMs = Infinity;
    for (const write of [...this.#urgent, ...this.#others]) {
      if (write.deadlineMs <= nowMs) write.expire();
      else dueMs = Math.min(dueMs, write.deadlineMs);
    }
    this.#stopSweeping();
    if (dueMs < Infinity) this.#sweepAt(dueMs);
  }
}
