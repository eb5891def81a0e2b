/**
 * Waits for a promise with a timeout.
 *
 * @module
 */

/** Waits until `promise` settles or `timeoutMs` elapses. A timeout is not an error. */
export async function waitAtMost(timeoutMs: number, promise: Promise<void> | undefined): Promise<void> {
  const timeout = Promise.withResolvers<void>();
  const timer = setTimeout(timeout.resolve, timeoutMs);
  await Promise.race([promise, timeout.promise]);
  clearTimeout(timer);
}
