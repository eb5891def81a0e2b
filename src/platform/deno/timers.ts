/**
 * Timers that cannot starve socket I/O.
 *
 * Long work runs in slices separated by timers. However, Deno polls sockets only when idle or every 61 ticks
 * of its loop, and the next timer always comes due during a slice. A leader could then receive nothing for
 * hundreds of milliseconds without any single iteration being slow.
 *
 * Due timers therefore go through one queue, which pauses after a few milliseconds of work. A timed pause is
 * not enough, since follow-up work or V8's GC marking can keep the loop busy throughout, so a pause also
 * lasts 61 ticks. The queue is per thread because all nodes in a thread share its loop.
 *
 * @module
 */

/** Work allowed between pauses. A pause takes about 2 ms. */
const MAX_WORK_MS = 3;
/** A timer queued for this long skips further pauses, which are slow in a busy process. */
const MAX_WAIT_MS = 20;
/**
 * Deno's I/O poll interval; 0.4 ms if the ticks are empty. If it changes, most pauses still let the loop go
 * idle.
 */
const TICKS_PER_IO_POLL = 61;

type RealTimers = typeof import("node:timers");

/** Due timers, mapped to the time they were queued. */
const dueTimers = new Map<{ readonly run: () => void }, number>();
let isRunning = false;
let workedMs = 0;
let emptySinceMs = 0;
/** Not the globals: a test may fake those and discard pending timers, which would block the queue forever. */
let realTimers: RealTimers | undefined;

/** Calls `run` once, after at least `delayMs`. Returns a cancel function. */
export function after(delayMs: number, run: () => void): () => void {
  const timer = { run };
  const id = setTimeout(() => {
    dueTimers.set(timer, performance.now());
    if (!isRunning) void runDueTimers();
  }, delayMs);
  return () => {
    clearTimeout(id);
    dueTimers.delete(timer);
  };
}

async function runDueTimers(): Promise<void> {
  isRunning = true;
  // Imported lazily to keep CLI startup fast.
  const real = realTimers ??= await import("node:timers");
  if (performance.now() - emptySinceMs > MAX_WAIT_MS) workedMs = 0; // an idle node needs no pauses
  while (dueTimers.size > 0) {
    const startMs = performance.now();
    await runUntil(startMs + MAX_WORK_MS - workedMs);
    await nextTick(real); // include the microtasks that the timers queued
    workedMs += performance.now() - startMs;
    if (workedMs < MAX_WORK_MS) continue;
    workedMs = 0;
    await yieldToIo(real);
  }
  emptySinceMs = performance.now();
  isRunning = false;
}

async function yieldToIo(real: RealTimers): Promise<void> {
  const timeout = new Promise((resolve) => real.setTimeout(resolve, 0));
  const endMs = performance.now() + MAX_WAIT_MS; // in a busy process, the ticks could take seconds
  for (let tick = 0; tick <= TICKS_PER_IO_POLL && performance.now() < endMs; tick++) await nextTick(real);
  await timeout;
}

function nextTick(real: RealTimers): Promise<void> {
  return new Promise((resolve) => real.setImmediate(resolve));
}

async function runUntil(endMs: number): Promise<void> {
  let nowMs = -Infinity; // always run the first timer
  for (const [timer, sinceMs] of dueTimers) {
    if (nowMs >= endMs && nowMs - sinceMs < MAX_WAIT_MS) return;
    dueTimers.delete(timer);
    try {
      timer.run();
    } catch (error) {
      reportError(error); // like a native timer; the others must still run
    }
    await undefined; // let this timer's iteration flush first
    nowMs = performance.now();
  }
}
