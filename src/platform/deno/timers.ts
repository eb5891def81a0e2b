/**
 * Timers that cannot keep a node from its sockets.
 *
 * Long work goes on in slices, with a timer between two. But Deno asks the system for sockets only when it has nothing
 * to do, or after 61 rounds of its loop. While one slice runs, the next timer becomes due, so there is always something
 * to do. A leader then hears nobody for hundreds of milliseconds, though no turn is long.
 *
 * So due timers stand in one line. After some work, the whole line waits for a new timer, and the loop comes to rest.
 * There is one line for each thread, because all nodes in it share that loop.
 *
 * @module
 */

/** The line waits after this much work. That takes about 2 ms, in which sockets are served. */
const MAX_WORK_MS = 3;
/** A timer that has stood in line for so long waits for no further pause. In a busy program each pause is long. */
const MAX_WAIT_MS = 20;

/** The timers that are due, and since when. */
const line = new Map<{ readonly run: () => void }, number>();
let isRinging = false;
let workedMs = 0;
/** Not the global ones: a test may fake those and drop their timers, and the line would wait for ever. */
let realTimers: typeof import("node:timers") | undefined;

/** Calls `run` once, after `delayMs` or later. The returned function cancels that. */
export function after(delayMs: number, run: () => void): () => void {
  const timer = { run };
  const id = setTimeout(() => {
    line.set(timer, performance.now());
    if (!isRinging) void ringAll();
  }, delayMs);
  return () => {
    clearTimeout(id);
    line.delete(timer);
  };
}

async function ringAll(): Promise<void> {
  isRinging = true;
  // Loaded here: a command without a node should not wait for them.
  const real = realTimers ??= await import("node:timers");
  while (line.size > 0) {
    const beganMs = performance.now();
    await ringUntil(beganMs + MAX_WORK_MS - workedMs);
    await new Promise((resolve) => real.setImmediate(resolve)); // what they left to promises counts too
    workedMs += performance.now() - beganMs;
    if (workedMs < MAX_WORK_MS) continue;
    workedMs = 0;
    await new Promise((resolve) => real.setTimeout(resolve, 0));
  }
  isRinging = false;
}

async function ringUntil(endMs: number): Promise<void> {
  let nowMs = -Infinity; // the first one rings in any case
  for (const [timer, sinceMs] of line) {
    if (nowMs >= endMs && nowMs - sinceMs < MAX_WAIT_MS) return;
    line.delete(timer);
    try {
      timer.run();
    } catch (error) {
      reportError(error); // as from any timer; the others must still ring
    }
    await undefined; // its turn is flushed first
    nowMs = performance.now();
  }
}
