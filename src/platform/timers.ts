/**
 * Timers, and the wait for Deno to poll its sockets.
 *
 * Deno polls only when idle or every 61 ticks of its loop. If a node's event loop iterations were separated
 * by timers alone, the next one would always be due, and a leader could receive nothing for hundreds of
 * milliseconds. A timed pause is not enough, since follow-up work or V8's GC marking can keep the loop busy
 * throughout, so a busy node pauses for 61 ticks.
 *
 * One poll completes at most 128 reads, in order of arrival. When 10,000 clients sent or disconnected
 * together, a peer's message waited 1.3 s behind them. A pause therefore continues while there is such a
 * backlog. Deno alone needs 250 ms of CPU time to clear it, so the process's nodes are notified after each
 * poll (`onBacklog`).
 *
 * @module
 */
import { TICKS_PER_IO_POLL } from "../sockets/mod.ts";

/**
 * The time limit for counting ticks until Deno's next I/O poll, when there is no backlog. In a busy process,
 * the ticks could otherwise take seconds.
 */
const MAX_WAIT_MS = 20;
/**
 * A backlog of socket reads is assumed only with at least this many open sockets. Fewer cannot form a backlog
 * that is worth the additional polls.
 */
const MIN_BACKLOG_SOCKETS = 1_024;
const MIN_BACKLOG_READS = 100;
/**
 * A backlog counts as cleared after this many consecutive polls with few reads. One is not enough, because
 * only every second poll delivers reads.
 */
const QUIET_POLLS = 3;
/**
 * The longest that one pause lasts while there is a backlog of socket reads. Added to a heartbeat interval,
 * this stays well below an election timeout.
 */
const MAX_BACKLOG_MS = 60;

/**
 * The number of open sockets, and of reads that completed since the last poll, from which a backlog is
 * detected. The socket streams update both. A read that fails or reaches the end of its stream counts too.
 */
export const socketActivity = { openCount: 0, readCount: 0 };

/** For how many more I/O polls a backlog of socket reads is assumed to last; 0 if there is none. */
let backlogPolls = 0;
let backlogSinceMs: number | undefined;
const backlogListeners = new Set<(durationMs: number) => void>();
let polledMs = 0;
/**
 * The timer functions of `node:timers`, loaded on first use. `waitForPoll` avoids the global ones, because a
 * test may fake those and discard pending timers, which would block a scheduler forever.
 */
let realTimers: typeof import("node:timers") | undefined;

/** Calls `run` once, after at least `delayMs`. Returns a cancel function. */
export function after(delayMs: number, run: () => void): () => void {
  const id = setTimeout(run, delayMs);
  return () => clearTimeout(id);
}

/**
 * Calls `listener` after each I/O poll during a backlog of socket reads, with the backlog's duration so far.
 * Returns a function that unsubscribes. See `Platform.onBacklog`.
 */
export function onBacklog(listener: (durationMs: number) => void): () => void {
  backlogListeners.add(listener);
  return () => void backlogListeners.delete(listener);
}

/**
 * Pauses so that Deno can poll its sockets, and for longer if there is a backlog of reads. See
 * `Platform.afterPoll`.
 */
export async function waitForPoll(isBusy: boolean): Promise<void> {
  // Imported lazily to keep CLI startup fast.
  const { setImmediate, setTimeout } = realTimers ??= await import("node:timers");
  if (!isBusy) await new Promise((resolve) => setTimeout(resolve, 0));
  const startMs = performance.now();
  if (startMs - polledMs > MAX_BACKLOG_MS && !isBusy) backlogSinceMs = undefined;
  const hasTime = () => performance.now() < startMs + (backlogPolls > 0 ? MAX_BACKLOG_MS : MAX_WAIT_MS);
  for (let ticks = isBusy ? TICKS_PER_IO_POLL + 1 : 0; hasTime(); ticks = TICKS_PER_IO_POLL + 1) {
    while (ticks-- > 0 && hasTime()) await new Promise((resolve) => setImmediate(resolve));
    const { openCount, readCount } = socketActivity;
    socketActivity.readCount = 0;
    polledMs = performance.now();
    const isBacklog = openCount >= MIN_BACKLOG_SOCKETS && readCount >= MIN_BACKLOG_READS;
    backlogPolls = isBacklog ? QUIET_POLLS : Math.max(0, backlogPolls - 1);
    backlogSinceMs = backlogPolls > 0 ? backlogSinceMs ?? startMs : undefined;
    if (backlogSinceMs === undefined) return;
    for (const listener of backlogListeners) listener(polledMs - backlogSinceMs);
  }
}
