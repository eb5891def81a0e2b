/**
 * Prints the loss of leases and locks. Otherwise a service that does not watch its lease's signal would lose its keys
 * without a word.
 *
 * @module
 */
import type { LeaseLostError } from "../../calls/mod.ts";
import type { ClientPlatform } from "../transport/platform.ts";

/** With the default TTL, the losses of one outage fall within this time. */
const INTERVAL_MS = 5_000;

/**
 * The losses of one kind of call. An outage costs a client its thousand locks together, so the first loss is printed
 * immediately, and those that follow within `INTERVAL_MS` share a line.
 */
export class LossLog {
  readonly #platform: ClientPlatform;
  #printedMs = -Infinity;
  /** The first loss that has not been printed, and how many have followed it. */
  #pending: { label: string; error: LeaseLostError; otherCount: number; cancelTimer(): void } | undefined;

  constructor(platform: ClientPlatform) {
    this.#platform = platform;
  }

  add(label: string, error: LeaseLostError): void {
    const delayMs = this.#printedMs + INTERVAL_MS - this.#platform.now();
    if (this.#pending !== undefined) {
      this.#pending.otherCount++;
    } else if (delayMs > 0) {
      const cancelTimer = this.#platform.after(delayMs, () => this.flush());
      this.#pending = { label, error, otherCount: 0, cancelTimer };
    } else {
      this.#print(label, error);
    }
  }

  /** Prints the pending losses now, which leaves no timer. */
  flush(): void {
    if (this.#pending === undefined) return;
    const { label, error, otherCount, cancelTimer } = this.#pending;
    this.#pending = undefined;
    cancelTimer();
    this.#print(otherCount === 0 ? label : `${label} (like ${otherCount} more)`, error);
  }

  #print(subject: string, error: LeaseLostError): void {
    this.#printedMs = this.#platform.now();
    this.#platform.warn?.(`drafty: ${subject}: ${error.message}`);
  }
}
