/**
 * Opens one socket, however long that takes.
 *
 * An attempt that has not finished after a second may be waiting for a slow name server, and then starting
 * over would never succeed. Or its host was down, and then the kernel retransmits so rarely that a new
 * attempt would notice the recovery much sooner. The client cannot tell which, so the first attempt races
 * against the latest ones.
 *
 * @module
 */
import type { ConnectCallbacks, EventPlatform } from "./event_platform.ts";
import type { ServerAddress } from "./platform.ts";

const MAX_ATTEMPTS = 3;
/**
 * After this long, the oldest connection attempt counts as stuck, and a new attempt may replace it. This is
 * longer than a resolver takes to try all its name servers.
 */
const MAX_ATTEMPT_MS = 60_000;

interface DialAttempt {
  readonly startMs: number;
  readonly cancel: () => void;
}

export class Dialer {
  readonly #platform: EventPlatform;
  readonly #address: ServerAddress;
  readonly #callbacks: ConnectCallbacks;
  /** Oldest first. */
  #attempts: DialAttempt[] = [];
  /** The duration of the connection attempt that was the first to succeed or fail. 0 until then. */
  durationMs = 0;

  /**
   * Starts the first connection attempt. Whichever attempt first succeeds or fails is reported to
   * `callbacks`, and the others are cancelled.
   */
  constructor(platform: EventPlatform, address: ServerAddress, callbacks: ConnectCallbacks) {
    this.#platform = platform;
    this.#address = address;
    this.#callbacks = callbacks;
    this.#start();
  }

  /** Starts another attempt, unless one has started in the last `intervalMs`. */
  redial(intervalMs: number): void {
    const nowMs = this.#platform.now();
    if (this.#attempts.some(({ startMs }) => nowMs - startMs < intervalMs)) return;
    if (this.#attempts.length === MAX_ATTEMPTS) {
      const isFirstStuck = this.#attempts.some(({ startMs }) => nowMs - startMs > MAX_ATTEMPT_MS);
      const [replaced] = this.#attempts.splice(isFirstStuck ? 0 : 1, 1);
      replaced?.cancel();
    }
    this.#start();
  }

  cancel(): void {
    for (const { cancel } of this.#attempts.splice(0)) cancel();
  }

  #start(): void {
    const attempt: DialAttempt = {
      startMs: this.#platform.now(),
      cancel: this.#platform.connect(this.#address.host, this.#address.port, {
        onConnect: (stream) => {
          this.#finish(attempt);
          this.#callbacks.onConnect(stream);
        },
        onError: (error) => {
          this.#finish(attempt);
          this.#callbacks.onError(error);
        },
      }),
    };
    this.#attempts.push(attempt);
  }

  #finish(winner: DialAttempt): void {
    this.durationMs = this.#platform.now() - winner.startMs;
    this.#attempts = this.#attempts.filter((attempt) => attempt !== winner);
    this.cancel();
  }
}
