/**
 * The cluster's time. A worker that trusted a clock that is a year ahead would enqueue a year's runs at once,
 * and then the schedules would be silent for that year.
 */
import { setTimeout } from "node:timers/promises";
import type { Queue } from "@drafty/drafty/client";

/** This host's clock and timers, which tests replace. `sleep` resolves early if the signal is aborted. */
export interface HostClock {
  now(): number;
  sleep(durationMs: number, signal: AbortSignal): Promise<void>;
}

export const SYSTEM_CLOCK: HostClock = {
  now: () => Date.now(),
  sleep: (durationMs, signal) => setTimeout(durationMs, undefined, { signal }).catch(() => {}),
};

/** How long the host's clock may count on from one reading. A jump of that clock misleads by at most this. */
const MAX_AGE_MS = 10_000;

/** Returns a `Date.now()` for the cluster's time. It purges `queue`, which must have no other use. */
export function createClusterClock(queue: Queue<null>, host: HostClock): () => Promise<number> {
  let reading = { clusterMs: 0, hostMs: -Infinity };
  let pending: Promise<void> | undefined;

  /** A job has the time at which the cluster stored it. Another process may purge the job before we see it. */
  async function read(): Promise<void> {
    const job = await queue.get((await queue.enqueue(null)).id);
    if (job?.time === undefined) return;
    reading = { clusterMs: job.time.getTime(), hostMs: host.now() };
    await queue.purge(); // unlike cancel(), this also removes the job of a process that has crashed
  }

  return async () => {
    for (;;) {
      const ageMs = host.now() - reading.hostMs;
      if (ageMs >= 0 && ageMs < MAX_AGE_MS) return reading.clusterMs + ageMs;
      await (pending ??= read().finally(() => pending = undefined));
    }
  };
}
