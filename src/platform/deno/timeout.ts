/**
 * Waits for something that may never end.
 *
 * @module
 */

/** Resolves when `ended` does, or after `limitMs`. */
export async function within(limitMs: number, ended: Promise<void> | undefined): Promise<void> {
  const late = Promise.withResolvers<void>();
  const timer = setTimeout(late.resolve, limitMs);
  await Promise.race([ended, late.promise]);
  clearTimeout(timer);
}
