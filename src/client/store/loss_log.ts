/**
 * Prints the loss of leases and locks. Otherwise a service that does not watch its lease's signal would lose
 * its keys without a word. It also prints releases that were given up, which explain why a lock stays taken.
 *
 * @module
 */
import type { ClientPlatform } from "../transport/platform.ts";
import { formatOtherCalls } from "./retry_reporter.ts";

/**
 * After a line about a lost lease or lock is printed, further losses are collected for this long and share
 * one line. With the default TTL, the losses of one outage fall within this time.
 */
const INTERVAL_MS = 5_000;

/**
 * Prints the lost leases or locks of one kind of call, such as `lock()`. In an outage, a client may lose a
 * thousand locks together, so the first loss is printed immediately, and those that follow within
 * `INTERVAL_MS` share a line.
 */
export class LossLog {
  readonly #platform: ClientPlatform;
  #printedMs = -Infinity;
  /** The first loss that has not been printed, and how many have followed it. */
  #pending: { label: string; message: string; otherCount: number; cancelTimer(): void } | undefined;

  constructor(platform: ClientPlatform) {
    this.#platform = platform;
  }

  add(label: string, message: string): void {
    const delayMs = this.#printedMs + INTERVAL_MS - this.#platform.now();
    if (this.#pending !== undefined) {
      this.#pending.otherCount++;
    } else if (delayMs > 0) {
      const cancelTimer = this.#platform.after(delayMs, () => this.flush());
      this.#pending = { label, message, otherCount: 0, cancelTimer };
    } else {
      this.#print(label, message);
    }
  }

  /** Prints the pending losses now, and cancels the timer that would have printed them. */
  flush(): void {
    if (this.#pending === undefined) return;
    const { label, message, otherCount, cancelTimer } = this.#pending;
    this.#pending = undefined;
    cancelTimer();
    this.#print(label + formatOtherCalls(otherCount), message);
  }

  #print(subject: string, message: string): void {
    this.#printedMs = this.#platform.now();
    this.#platform.warn?.(`drafty: ${subject}: ${message}`);
  }
}
