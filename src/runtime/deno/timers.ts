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
 * One poll completes at most 128 reads, in order of arrival. When 10,000 clients sent or disconnected together, a peer's
 * message waited 1.3 s behind them. A pause therefore continues while there is such a backlog. Deno alone needs 250 ms
 * of CPU time for it, so the nodes are told after each poll (`onBacklog`).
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
/** Fewer sockets cannot form a backlog that is worth the additional polls. */
const MIN_BACKLOG_SOCKETS = 1_024;
const MIN_BACKLOG_READS = 100;
/** Only every second poll delivers reads. */
const QUIET_POLLS = 3;
/** With a heartbeat interval, this stays well below an election timeout. */
const MAX_BACKLOG_MS = 60;

/** Maintained by the sockets. A read that fails or finds the end counts too. */
export const socketActivity = { openCount: 0, readCount: 0 };

type RealTimers = typeof import("node:timers");

/** Due timers, mapped to the time they were queued. */
const dueTimers = new Map<{ readonly run: () => void }, number>();
let isRunning = false;
let workedMs = 0;
/** A backlog is assumed for this many more polls. */
let backlogPolls = 0;
let backlogSinceMs: number | undefined;
const backlogListeners = new Set<(durationMs: number) => void>();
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

/** See `Platform.onBacklog`. */
export function onBacklog(listener: (durationMs: number) => void): () => void {
  backlogListeners.add(listener);
  return () => void backlogListeners.delete(listener);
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
  backlogSinceMs = undefined;
  isRunning = false;
}

async function yieldToIo(real: RealTimers): Promise<void> {
  const timeout = new Promise((resolve) => real.setTimeout(resolve, 0));
  const startMs = performance.now();
  // In a busy process, the ticks could take seconds.
  const hasTime = () => performance.now() < startMs + (backlogPolls > 0 ? MAX_BACKLOG_MS : MAX_WAIT_MS);
  do {
    for (let tick = 0; tick <= TICKS_PER_IO_POLL && hasTime(); tick++) await nextTick(real);
    await timeout;
    const { openCount, readCount } = socketActivity;
    socketActivity.readCount = 0;
    const isBacklog = openCount >= MIN_BACKLOG_SOCKETS && readCount >= MIN_BACKLOG_READS;
    backlogPolls = isBacklog ? QUIET_POLLS : Math.max(0, backlogPolls - 1);
    backlogSinceMs = backlogPolls > 0 ? backlogSinceMs ?? startMs : undefined;
    if (backlogSinceMs === undefined) return;
    for (const listener of backlogListeners) listener(performance.now() - backlogSinceMs);
  } while (hasTime());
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
