/**
 * Multiplexes any number of calls onto one listener per `AbortSignal`. Runtimes scan their listener list on
 * every add and remove, so a listener per call would take quadratic time.
 *
 * @module
 */

interface ListenerGroup {
  readonly listeners: Set<() => void>;
  readonly notifyAll: () => void;
}

const groups = new WeakMap<AbortSignal, ListenerGroup>();

/**
 * Calls `listener`, which must not throw, when `signal` is aborted, unless the signal is aborted already.
 * Returns an idempotent function that removes the listener.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined || signal.aborted) return () => {};
  const { listeners, notifyAll } = groups.get(signal) ?? createGroup(signal);
  listeners.add(listener);
  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return;
    // The group is now empty, so remove `notifyAll` from the signal. A signal from `AbortSignal.any` or
    // `AbortSignal.timeout` is not garbage-collected while it has a listener.
    signal.removeEventListener("abort", notifyAll);
    groups.delete(signal);
  };
}

/**
 * Returns a signal that is aborted when any of `sources` is, and a `detach` function that stops listening to
 * the sources. `AbortSignal.any` would not do: Deno before 2.8 can garbage-collect a derived signal that is
 * still in use.
 */
export function combineSignals(
  sources: readonly (AbortSignal | undefined)[],
): { signal: AbortSignal; detach: () => void } {
  const all = new AbortController();
  const removers = sources.map((source) => {
    if (source?.aborted === true) all.abort(source.reason);
    return onAbort(source, () => all.abort(source?.reason));
  });
  return { signal: all.signal, detach: () => removers.forEach((removeListener) => removeListener()) };
}

/** Whether aborting the signal caused the error. Node's APIs wrap the abort reason in an `AbortError`. */
export function isAbortOf(signal: AbortSignal | undefined, error: unknown): boolean {
  return signal?.aborted === true && listCauses(error).includes(signal.reason);
}

/** The error, its `cause`, the cause of that, and so on. */
export function listCauses(error: unknown): unknown[] {
  const chain = [error];
  while (error instanceof Error && error.cause !== undefined && !chain.includes(error.cause)) {
    error = error.cause;
    chain.push(error);
  }
  return chain;
}

function createGroup(signal: AbortSignal): ListenerGroup {
  const listeners = new Set<() => void>();
  const group = { listeners, notifyAll: () => listeners.forEach((listener) => listener()) };
  groups.set(signal, group);
  signal.addEventListener("abort", group.notifyAll);
  return group;
}
