/**
 * Repeats an operation at a limited rate, and counts the outcomes.
 *
 * @module
 */
import { sleep, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";

/** Kills fail a few operations. Many more would mean that the soak exercises only an error path. */
const MAX_ERROR_RATIO = 0.25;
const TOLERATED_ERRORS = 10;

export class Workload {
  operations = 0;
  errors = 0;
  lastError = "";
  isRunning = false;
  #lastSuccessMs = performance.now();

  constructor(
    readonly name: string,
    readonly perSecond: number,
    readonly operation: () => Promise<unknown>,
  ) {}

  async run(rate: number, signal: AbortSignal): Promise<void> {
    this.isRunning = true;
    while (!signal.aborted) {
      const due = sleep(1_000 / (this.perSecond * rate), signal);
      try {
        await this.operation();
        this.operations++;
        this.#lastSuccessMs = performance.now();
      } catch (error) {
        this.errors++;
        this.lastError = String(error);
      }
      await due;
    }
    this.isRunning = false;
  }

  /** Throws if the workload has stalled, or fails too often. */
  check(nowMs = performance.now()): void {
    const idleMs = Math.round(nowMs - this.#lastSuccessMs);
    const isStalled = this.isRunning && idleMs > WAIT_TIMEOUT_MS;
    if (!isStalled && this.errors <= TOLERATED_ERRORS + this.operations * MAX_ERROR_RATIO) return;
    throw new Error(
      `"${this.name}" is not making progress: ${this.operations} operations, ${this.errors} errors, ` +
        `last success ${idleMs} ms ago, last error: ${this.lastError || "none"}`,
    );
  }
}

/** Bounds the value of a stored counter, given that a failed increment may have taken effect. */
export class Counter {
  #attempted = 0;
  #acknowledged = 0;

  constructor(readonly name: string, readonly read: () => Promise<unknown>) {}

  async record(increment: Promise<unknown>): Promise<void> {
    this.#attempted++;
    await increment;
    this.#acknowledged++;
  }

  /** Throws if an increment was lost or repeated. */
  async check(): Promise<string> {
    const value = Number(await this.read());
    const report =
      `${this.name} counter: ${value}, ${this.#acknowledged} of ${this.#attempted} increments acknowledged`;
    if (value >= this.#acknowledged && value <= this.#attempted) return report;
    throw new Error(`wrong ${report}`);
  }
}
