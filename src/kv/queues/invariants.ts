/**
 * Assertions of the queues' invariants.
 *
 * Unlike Raft's, they throw only in tests and the simulator. Every node applies the same entries, so a throw
 * while applying one would stop all of them, and again at every restart.
 *
 * @module
 */

let isEnabled = false;

/** Makes a violated invariant throw, in every store of this process. */
export function enableQueueAssertions(): void {
  isEnabled = true;
}

/** @param holds is not called unless assertions are enabled */
export function assertInTests(holds: () => boolean, invariant: string): void {
  if (isEnabled && !holds()) throw new Error(`queue invariant violated: ${invariant}`);
}

/** Returns `value`, which `invariant` guarantees to exist. */
export function defined<T>(value: T | undefined, invariant: string): T {
  if (value === undefined) assertInTests(() => false, invariant);
  return value as T;
}
