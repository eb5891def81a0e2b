/**
 * Conversions that are too long for one event loop iteration.
 *
 * @module
 */

/** Work that yields wherever it may be interrupted. */
export type Sliced<Result = void> = Generator<void, Result>;

/** Runs `work` without interruption. A node may do this only for small input. */
export function runToEnd<Result>(work: Sliced<Result>): Result {
  for (;;) {
    const step = work.next();
    if (step.done) return step.value;
  }
}
