/**
 * Synchronous sleep.
 *
 * @module
 */

/** Blocks the thread, including its timers and I/O. */
export function pauseSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
