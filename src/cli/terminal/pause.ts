/**
 * A pause for code that cannot wait for a promise.
 *
 * @module
 */

/** Holds this thread still: no timer rings, and no socket is read. */
export function pauseSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
