/**
 * The writes that wait for room in a session. One whose time is up is told so at once, but keeps its place. Else later
 * sequences would depend on time, and a program that runs again under its client id would repeat writes.
 *
 * One timer serves all of them: a program may put a hundred thousand keys at once.
 *
 * @module
 */
import { Fifo } from "../../../packraft/mod.ts";
import type { EventPlatform } from "../transport/event_platform.ts";

/** The line is searched no more often than this. A time limit can be exceeded by as much. */
const MIN_SWEEP_MS = 20;

export interface WaitingWrite {
  readonly deadlineMs: number;
  /** Whether it goes before those that are not. */
  readonly urgent: boolean;
  /** Its time is up. It may be told so again. */
  expire(): void;
}

export type LineClock = Pick<EventPlatform, "now" | "after">;

export class WriteLine<Write extends WaitingWrite> {
  readonly #clock: LineClock;
  readonly #urgent = new Fifo<Write>();
  readonly #others = new Fifo<Write>();
  #sweepMs = Infinity;
  #cancelSweep: (() => void) | undefined;

  constructor(clock: LineClock) {
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#urgent.length + this.#others.length === 0;
  }

  push(write: Write): void {
    (write.urgent ? this.#urgent : this.#others).push(write);
    if (write.deadlineMs + MIN_SWEEP_MS < this.#sweepMs) this.#sweepAt(write.deadlineMs);
  }

  /** The write whose turn it is. */
  get first(): Write | undefined {
    return this.#urgent.first ?? this.#others.first;
  }

  /** Takes that one out. */
  shift(): void {
    (this.#urgent.length > 0 ? this.#urgent : this.#others).shift();
    if (this.isEmpty) this.#stopSweeping(); // the timer would keep the program running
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
