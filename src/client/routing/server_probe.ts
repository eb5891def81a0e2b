/**
 * Finds a responsive server for calls whose timeout is too short to wait out a dead one. This matters for new
 * clients, which includes every CLI command.
 *
 * Servers are pinged in order at staggered times, and the first response wins. The call itself cannot serve
 * as the probe, because a write sent to an unresponsive node has an unknown outcome.
 *
 * @module
 */
import type { CallLimits } from "./call_limits.ts";
import type { EventPlatform } from "../transport/event_platform.ts";
import type { ServerAddress } from "../transport/platform.ts";
import type { ServerOrder } from "./server_order.ts";
import type { ServersOptions } from "./servers.ts";

export class ServerProbe {
  readonly #configured: readonly ServerAddress[];
  readonly #order: ServerOrder;
  readonly #platform: Pick<EventPlatform, "after" | "now" | "soon">;
  /**
   * A call needs a probe only if its timeout is shorter than this. With such a timeout, waiting out an
   * unresponsive minority of the servers could leave too little time for one full attempt.
   */
  readonly #thresholdMs: number;
  /** The calls that share the current probe, in arrival order. */
  readonly #waiting: ((found: ServerAddress | undefined) => void)[] = [];
  /**
   * When the current probe gives up: the earliest time limit among the calls that are waiting for it.
   * Infinity if no probe is in progress.
   */
  #untilMs = Infinity;
  /** The index, among the configured servers, of the server that was pinged most recently. */
  #index = 0;
  #cancelTimer: (() => void) | undefined;

  constructor({ servers, attemptTimeoutMs, platform }: ServersOptions, order: ServerOrder) {
    this.#configured = servers;
    this.#thresholdMs = servers.length > 1 ? attemptTimeoutMs * (Math.floor(servers.length / 2) + 1) : 0;
    this.#order = order;
    this.#platform = platform;
  }

  /**
   * Whether a call must wait for a probe before its first attempt: its timeout is short, and no server is
   * known to respond. While a probe is in progress, calls with long timeouts wait too, to preserve call
   * order.
   */
  isNeededFor({ timeoutMs }: CallLimits): boolean {
    return this.#isInProgress || (this.#order.isUnverified && timeoutMs < this.#thresholdMs);
  }

  get #isInProgress(): boolean {
    return this.#waiting.length > 0;
  }

  /** Calls `resume` with the first server that responds, or with undefined within `maxMs`. */
  find(maxMs: number, resume: (found: ServerAddress | undefined) => void): void {
    this.#waiting.push(resume);
    const untilMs = this.#platform.now() + maxMs;
    if (untilMs >= this.#untilMs) return;
    this.#untilMs = untilMs;
    if (this.#waiting.length === 1) this.#ping(0);
    else this.#resetTimer();
  }

  #ping(index: number): void {
    const server = this.#configured[index];
    if (server === undefined) return this.#finish(undefined);
    this.#index = index;
    this.#resetTimer();
    const resume = (hasResponded: boolean) => {
      if (hasResponded) this.#finish(server);
      else if (this.#isInProgress && this.#index === index) this.#ping(index + 1);
    };
    // Resume later, so that the waiting calls do not call into the connection from inside its own callback.
    this.#order.ping(server, (response) => this.#platform.soon(() => resume(response !== undefined)));
  }

  /**
   * Restarts the timer that gives up on the current server and pings the next. The probe's remaining time is
   * divided equally among the remaining servers.
   */
  #resetTimer(): void {
    const remainingMs = Math.max(0, this.#untilMs - this.#platform.now());
    this.#cancelTimer?.();
    this.#cancelTimer = this.#platform.after(remainingMs / (this.#configured.length - this.#index), () => {
      this.#order.markUnresponsive(this.#configured[this.#index] as ServerAddress);
      this.#ping(this.#index + 1);
    });
  }

  #finish(found: ServerAddress | undefined): void {
    this.#cancelTimer?.();
    this.#untilMs = Infinity;
    for (const resume of this.#waiting.splice(0)) resume(found);
  }
}
