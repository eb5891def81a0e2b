/**
 * Timers that cannot keep a node from its sockets.
 *
 * Long work goes on in slices, with a timer between two. But Deno asks the system for sockets only when it has nothing
 * to do, or after 61 rounds of its loop. While one slice runs, the next timer becomes due, so there is always something
 * to do. A leader then hears nobody for hundreds of milliseconds, though no turn is long.
 *
 * So due timers stand in one line, and after some work the whole line pauses. Time alone makes no pause: what the work
 * has set off, or V8's marking of garbage, can keep the loop awake for all of it. So a pause also lasts those 61 rounds.
 * There is one line for each thread, because all nodes in it share that loop.
 *
 * @module
 */

/** The line waits after this much work. That takes about 2 ms, in which sockets are served. */
const MAX_WORK_MS = 3;
/** A timer that has stood in line for so long waits for no further pause. In a busy program each pause is long. */
const MAX_WAIT_MS = 20;
/** Deno's number. Empty, they take 0.4 ms. Should it change, the loop still comes to rest in most pauses. */
const ROUNDS_PER_LOOK = 61;

type RealTimers = typeof import("node:timers");

/** The timers that are due, and since when. */
const line = new Map<{ readonly run: () => void }, number>();
let isRinging = false;
let workedMs = 0;
let emptySinceMs = 0;
/** Not the global ones: a test may fake those and drop their timers, and the line would wait for ever. */
let realTimers: RealTimers | undefined;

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
  if (performance.now() - emptySinceMs > MAX_WAIT_MS) workedMs = 0; // an idle node needs no pauses
  while (line.size > 0) {
    const beganMs = performance.now();
    await ringUntil(beganMs + MAX_WORK_MS - workedMs);
    await nextRound(real); // what they left to promises counts too
    workedMs += performance.now() - beganMs;
    if (workedMs < MAX_WORK_MS) continue;
    workedMs = 0;
    await pause(real);
  }
  emptySinceMs = performance.now();
  isRinging = false;
}

async function pause(real: RealTimers): Promise<void> {
  const rest = new Promise((resolve) => real.setTimeout(resolve, 0));
  const endMs = performance.now() + MAX_WAIT_MS; // the rounds of a busy program could take seconds
  for (let round = 0; round <= ROUNDS_PER_LOOK && performance.now() < endMs; round++) await nextRound(real);
  await rest;
}

function nextRound(real: RealTimers): Promise<void> {
  return new Promise((resolve) => real.setImmediate(resolve));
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
