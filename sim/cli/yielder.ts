/**
 * Simulations are synchronous, so they must yield to the event loop for signals to be handled.
 *
 * @module
 */

const YIELD_INTERVAL_MS = 100;

/** Returns a function to await between runs. */
export function createYielder(): () => Promise<void> {
  let dueMs = performance.now() + YIELD_INTERVAL_MS;
  return async () => {
    if (performance.now() < dueMs) return;
    await new Promise((resolve) => setTimeout(resolve, 0));
    dueMs = performance.now() + YIELD_INTERVAL_MS;
  };
}
