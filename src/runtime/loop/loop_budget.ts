/**
 * Limits how much work of one kind all connections together may do per event loop iteration.
 *
 * Socket I/O that completes immediately never yields, so one 30 MB read or hundreds of senders could delay a
 * leader's heartbeats. Once the budget is spent, further work waits until the runtime has polled sockets and
 * fired timers.
 *
 * The budget covers both bytes and elapsed time. Bytes alone are a poor measure: cold code and newly mapped
 * memory are ten times slower, and a burst of clients brings both.
 *
 * Waiters are served in FIFO order. Small jobs have their own queue, so that a client with one request does
 * not wait behind hundreds with thousands each.
 *
 * @module
 */
import { Fifo } from "../../../packraft/mod.ts";
import type { ApplyGate } from "../../state_machine/mod.ts";
import type { Timers } from "../platform.ts";

/** An iteration spends several budgets plus an fsync, and should finish within 10 ms. */
const MAX_WORK_MS = 2;
/** The clock is read each time this fraction of the byte budget has been spent. */
const CLOCK_CHECK_FRACTION = 1 / 64;

export class LoopBudget {
  readonly #maxBytes: number;
  readonly #timers: Pick<Timers, "now" | "after">;
  readonly #pauseMs: number;
  readonly #maxWorkMs: number;
  #bytes = 0;
  #workedMs = 0;
  /** Time of the last clock read. Undefined outside `measure`. */
  #lastCheckMs: number | undefined;
  #nextCheckBytes = 0;
  readonly #shortQueue = new Fifo<() => void>();
  readonly #longQueue = new Fifo<() => void>();
  #isShortFirst = false;
  #isRefillScheduled = false;

  /**
   * @param pauseMs minimum delay before a refill, which leaves CPU time for the rest of the node and the host
   */
  constructor(maxBytes: number, timers: Pick<Timers, "now" | "after">, pauseMs = 0, maxWorkMs = MAX_WORK_MS) {
    this.#maxWorkMs = maxWorkMs;
    this.#maxBytes = maxBytes;
    this.#timers = timers;
    this.#pauseMs = pauseMs;
  }

  get hasCapacity(): boolean {
    return this.#bytes < this.#maxBytes && this.#workedMs < this.#maxWorkMs;
  }

  /** Like `hasCapacity`, but reads the clock first. For slow work that produces few bytes. */
  readonly checkCapacity = (): boolean => {
    this.#chargeElapsedTime();
    return this.hasCapacity;
  };

  /**
   * Calls `run` after a refill. Call this only when the budget is exhausted.
   *
   * @param isShort whether to use the queue for small jobs
   */
  whenAvailable(run: () => void, isShort = false): void {
    (isShort ? this.#shortQueue : this.#longQueue).push(run);
  }

  spend(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes >= this.#nextCheckBytes) this.#chargeElapsedTime();
    this.#maybeScheduleRefill();
  }

  /** Runs `work` and charges its elapsed time, which is also sampled as `work` calls `spend`. */
  measure(work: () => void): void {
    if (this.#lastCheckMs !== undefined) return work();
    this.#lastCheckMs = this.#timers.now();
    this.#nextCheckBytes = this.#bytes + this.#maxBytes * CLOCK_CHECK_FRACTION;
    try {
      work();
    } finally {
      this.#chargeElapsedTime();
      this.#lastCheckMs = undefined;
      this.#maybeScheduleRefill();
    }
  }

  #chargeElapsedTime(): void {
    if (this.#lastCheckMs === undefined) return;
    const nowMs = this.#timers.now();
    this.#workedMs += nowMs - this.#lastCheckMs;
    this.#lastCheckMs = nowMs;
    this.#nextCheckBytes = this.#bytes + this.#maxBytes * CLOCK_CHECK_FRACTION;
  }

  /**
   * Waits until half the budget is spent. A timer in every iteration would cost 5% of the node's CPU time.
   */
  #maybeScheduleRefill(): void {
    if (
      this.#isRefillScheduled || (this.#bytes < this.#maxBytes / 2 && this.#workedMs < this.#maxWorkMs / 2)
    ) {
      return;
    }
    this.#isRefillScheduled = true;
    // This must be a timer, not a microtask: the runtime polls sockets only when idle (see
    // `src/runtime/deno/timers.ts`).
    this.#timers.after(this.#pauseMs, this.#refill);
  }

  readonly #refill = (): void => {
    this.#isRefillScheduled = false;
    this.refill();
  };

  protected refill(): void {
    this.#bytes = this.#workedMs = 0;
    // Alternate the queues so that small jobs cannot starve large ones.
    this.#isShortFirst = !this.#isShortFirst;
    const [first, second] = this.#isShortFirst
      ? [this.#shortQueue, this.#longQueue]
      : [this.#longQueue, this.#shortQueue];
    while (this.hasCapacity) {
      const run = first.shift() ?? second.shift();
      if (run === undefined) return;
      this.measure(run);
    }
  }
}

/** A budget for work that reads the state machine. It has no capacity while a command is partly applied. */
export class GatedBudget extends LoopBudget {
  readonly #gate: ApplyGate;
  readonly #wake: () => void;

  constructor(gate: ApplyGate, maxBytes: number, timers: Timers, pauseMs?: number, maxWorkMs?: number) {
    super(maxBytes, timers, pauseMs, maxWorkMs);
    this.#gate = gate;
    // Not a timer, which the next long command could always precede.
    this.#wake = () => timers.soon(() => this.refill());
  }

  override get hasCapacity(): boolean {
    if (!this.#gate.isPaused) return super.hasCapacity;
    this.#gate.whenFinished(this.#wake);
    return false;
  }
}
