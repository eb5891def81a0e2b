/**
 * Multiplexes any number of calls onto one listener per `AbortSignal`. Runtimes scan their listener list on
 * every add and remove, so a listener per call would take quadratic time, and Node 20 warns above ten.
 *
 * @module
 */

interface ListenerGroup {
  readonly listeners: Set<() => void>;
  readonly notifyAll: () => void;
}

const groups = new WeakMap<AbortSignal, ListenerGroup>();

/**
 * Calls `listener`, which must not throw, on a future abort. Returns an idempotent function that removes it.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined || signal.aborted) return () => {};
  const { listeners, notifyAll } = groups.get(signal) ?? createGroup(signal);
  listeners.add(listener);
  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return;
    // A listener keeps a signal of `AbortSignal.any` or `AbortSignal.timeout` alive.
    signal.removeEventListener("abort", notifyAll);
    groups.delete(signal);
  };
}

function createGroup(signal: AbortSignal): ListenerGroup {
  const listeners = new Set<() => void>();
  const group = { listeners, notifyAll: () => listeners.forEach((listener) => listener()) };
  groups.set(signal, group);
  signal.addEventListener("abort", group.notifyAll);
  return group;
}
