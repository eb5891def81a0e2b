/**
 * Lets the watches of one client share their connection attempts. One watch probes the cluster while the others wait.
 * When a node responds they all subscribe; otherwise the next watch probes, with exponential backoff.
 *
 * @module
 */
import { onAbort } from "../abort_listeners.ts";
import type { ClientPlatform } from "../transport/platform.ts";
import { pause } from "./pause.ts";

/** How a connection attempt ended. A rejection by a working node counts as "responded". */
export type AttemptResult = "responded" | "unavailable" | "cancelled";

const FIRST_BACKOFF_MS = 20;
const MAX_BACKOFF_MS = 1_000;

/** Waits with exponential backoff and jitter. */
export function backOff(platform: ClientPlatform, failures: number, signal?: AbortSignal): Promise<void> {
  const maxMs = Math.min(FIRST_BACKOFF_MS * 2 ** failures, MAX_BACKOFF_MS);
  return pause(platform, maxMs * (0.5 + platform.random() / 2), signal);
}

export class Reconnector {
  readonly #platform: ClientPlatform;
  readonly #waiters = new Set<(isProbe: boolean) => void>();
  #isProbing = false;
  #failures = 0;

  constructor(platform: ClientPlatform) {
    this.#platform = platform;
  }

  /**
   * Waits until the caller may subscribe, or its signal is aborted. The caller must report the result to the returned
   * function; only the first report counts.
   */
  async acquire(signal?: AbortSignal): Promise<(result: AttemptResult) => void> {
    if (signal?.aborted || (this.#isProbing && !await this.#wait(signal))) return () => {};
    this.#isProbing = true;
    if (this.#failures > 0) await backOff(this.#platform, this.#failures, signal);
    let isReported = false;
    return (result) => {
      if (!isReported) this.#finishProbe(result);
      isReported = true;
    };
  }

  /** Resolves to whether the caller makes the next probe. */
  #wait(signal?: AbortSignal): Promise<boolean> {
    return new Promise((resolve) => {
      const wake = (isProbe: boolean) => {
        this.#waiters.delete(wake);
        removeListener();
        resolve(isProbe);
      };
      const removeListener = onAbort(signal, () => wake(false));
      this.#waiters.add(wake);
    });
  }

  #finishProbe(result: AttemptResult): void {
    if (result === "unavailable") this.#failures++;
    if (result === "responded") {
      this.#failures = 0;
      for (const wake of this.#waiters) wake(false);
    }
    const [next] = this.#waiters;
    this.#isProbing = next !== undefined;
    next?.(true);
  }
}
