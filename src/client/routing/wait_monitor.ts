/**
 * Reports when a client has pending calls and none succeeds, so that a program can tell its user.
 *
 * @module
 */
import type { EventPlatform } from "../transport/event_platform.ts";

/**
 * How long calls must be pending without any succeeding before that is first reported. It is longer than an
 * ordinary failover.
 */
const WAIT_NOTICE_MS = 2_000;
const REPEAT_MS = 10_000;

export class WaitMonitor {
  readonly #clock: Pick<EventPlatform, "now" | "after">;
  readonly #report: (sinceMs: number) => void;
  #pendingCount = 0;
  #cancelTimer: (() => void) | undefined;

  constructor(clock: Pick<EventPlatform, "now" | "after">, report: (sinceMs: number) => void) {
    this.#clock = clock;
    this.#report = report;
  }

  /**
   * Records that a call is pending, and returns an idempotent function to call when it ends. Pass that
   * function true if the call shows that the cluster is making progress, which restarts the delay before a
   * report.
   */
  start(): (isProgress: boolean) => void {
    if (this.#pendingCount++ === 0) this.#restart();
    let isDone = false;
    return (isProgress) => {
      if (isDone) return;
      isDone = true;
      if (--this.#pendingCount === 0 || isProgress) this.#restart();
    };
  }

  #restart(): void {
    this.#cancelTimer?.();
    if (this.#pendingCount === 0) return;
    const sinceMs = this.#clock.now();
    const report = () => {
      this.#cancelTimer = this.#clock.after(REPEAT_MS, report);
      this.#report(sinceMs);
    };
    this.#cancelTimer = this.#clock.after(WAIT_NOTICE_MS, report);
  }
}
