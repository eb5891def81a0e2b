/**
 * A timer for commands that may exit at once. The first use of `setTimeout` or `clearTimeout` makes Deno load
 * `node:timers`, which takes a tenth of such a command's time. `AbortSignal.timeout` needs no module.
 *
 * @module
 */

/**
 * How many more timers use `AbortSignal.timeout`. Such a timer keeps its memory until it is due, even if it
 * is cancelled. So a process that starts more timers than a short command needs uses `setTimeout` for the
 * rest.
 */
let signalTimersLeft = 100;

/** Calls `run` after `delayMs`, keeping the process alive until then. Returns a function that cancels it. */
export function startLightTimer(delayMs: number, run: () => void): () => void {
  // Unlike `setTimeout`, `AbortSignal.timeout` throws if the delay is negative or not finite.
  if (signalTimersLeft === 0 || delayMs < 0 || !Number.isFinite(delayMs)) {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  }
  signalTimersLeft--;
  const signal = AbortSignal.timeout(Math.ceil(delayMs));
  const listener = () => run();
  // The timer keeps the process alive only while the signal has a listener.
  signal.addEventListener("abort", listener);
  return () => signal.removeEventListener("abort", listener);
}
