/**
 * An abortable sleep, and a bounded wait.
 *
 * @module
 */
import { onAbort } from "../abort_listeners.ts";
import type { ClientPlatform } from "../transport/platform.ts";

/** Waits for `ms`, or until the signal is aborted. */
export function pause(platform: ClientPlatform, ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) return resolve();
    const end = () => {
      cancel();
      removeListener();
      resolve();
    };
    const cancel = platform.after(ms, end);
    const removeListener = onAbort(signal, end);
  });
}

/**
 * Waits for `work`, which must not reject, but at most for `ms`. The work then continues in the background.
 */
export function waitAtMost(platform: ClientPlatform, ms: number, work: Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    const cancel = platform.after(ms, resolve);
    void work.then(() => {
      cancel();
      resolve();
    });
  });
}
