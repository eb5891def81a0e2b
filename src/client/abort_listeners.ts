/**
 * Lets any number of calls listen to one signal, such as the one that shuts a program down.
 *
 * The signal itself gets a single listener. Runtimes search their list for each listener that comes or goes, so a
 * listener for each call would take quadratic time. And Node 20 warns of more than ten.
 *
 * @module
 */

interface Audience {
  readonly listeners: Set<() => void>;
  readonly tellAll: () => void;
}

const audiences = new WeakMap<AbortSignal, Audience>();

/**
 * Calls `listener` when the signal is aborted from now on. It must not throw. Returns a function that ends the
 * listening, and may be called more than once.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined || signal.aborted) return () => {};
  const { listeners, tellAll } = audiences.get(signal) ?? newAudience(signal);
  listeners.add(listener);
  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return;
    // A listener keeps a signal of `AbortSignal.any` or `AbortSignal.timeout` alive.
    signal.removeEventListener("abort", tellAll);
    audiences.delete(signal);
  };
}

function newAudience(signal: AbortSignal): Audience {
  const listeners = new Set<() => void>();
  const audience = { listeners, tellAll: () => listeners.forEach((listener) => listener()) };
  audiences.set(signal, audience);
  signal.addEventListener("abort", audience.tellAll);
  return audience;
}
