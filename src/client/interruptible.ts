/**
 * Lets an async iterator be stopped while a `next()` is pending. An async generator queues `return()` behind
 * a pending `next()`, which for a watch may never settle. Stream adapters such as `Readable.from` cancel in
 * exactly that state.
 *
 * @module
 */

/** Makes `return()` and `throw()` call `interrupt` first, which must cause any pending `next()` to settle. */
export function interruptible<T extends AsyncIterator<unknown>>(iterator: T, interrupt: () => void): T {
  for (const name of ["return", "throw"] as const) {
    const original = iterator[name]?.bind(iterator);
    if (original === undefined) continue;
    iterator[name] = (value?: unknown) => {
      interrupt();
      return original(value);
    };
  }
  return iterator;
}
