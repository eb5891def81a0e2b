/**
 * Claims a job on behalf of a worker that long-polls.
 *
 * @module
 */
import type { Watch } from "../../packraft/mod.ts";
import { CompactedError, type QueueCalls } from "../calls/mod.ts";
import type { StoreService, WriteOptions } from "./store_service.ts";
import { untilAborted } from "./requests/mod.ts";

/**
 * Resolves to the claim's version, or to undefined if no job becomes ready within `waitMs` or before `ended`.
 */
export async function claimJob(
  store: StoreService,
  queue: QueueCalls,
  { ttlMs, waitMs }: { readonly ttlMs: number; readonly waitMs: number },
  ended: AbortSignal,
): Promise<number | undefined> {
  const { platform } = store.reader;
  const consumer = Math.ceil(platform.random() * Number.MAX_SAFE_INTEGER);
  const idleUntilMs = platform.now() + waitMs;
  let idleVersion = 0;
  const timeout = new AbortController();
  const cancelTimer = platform.after(waitMs, () => timeout.abort());
  const signal = AbortSignal.any([ended, timeout.signal]);
  const whileWaiting: WriteOptions = { presence: untilAborted(ended, { needsOutcome: true }) };
  try {
    do {
      const idleMs = Math.max(0, Math.floor(idleUntilMs - platform.now()));
      const command = { limit: 1, acceptsSuspect: true, ttlMs, consumer, idleMs, idleVersion };
      const consumed = await queue.consume(command, whileWaiting).catch((error) => {
        if (!ended.aborted) throw error;
      });
      if (consumed === undefined) break;
      const { count, version, hasReady, hasSuspects } = consumed;
      idleVersion = version;
      if (count === 0) {
        // A claim gives up after it has passed many turns that a new limit has ended.
        if (!hasReady && !hasSuspects) {
          await waitForJob(store, queue.createWatch(consumer, version), signal);
        }
      } else if (!ended.aborted) return version;
      else {
        // The worker has disconnected, so put the job back. Letting the claim expire would count against the
        // job, as if it had crashed its worker.
        for (const { id } of await queue.readClaimed(version)) {
          await queue.update({ action: "releaseToFront", id, claim: version, error: "" });
        }
      }
    } while (!signal.aborted);
    // If the poll was cancelled, remove this worker from the queue's list of idle workers. Otherwise a new
    // job could be held up waiting for it. Not awaited, since the node may be shutting down.
    if (ended.aborted && idleVersion > 0) queue.consume({ consumer, idleVersion }).catch(() => {});
  } finally {
    cancelTimer();
  }
}

async function waitForJob(store: StoreService, watch: Watch, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return;
  const cursor = store.watch(watch, { finish: (changeCount) => changeCount > 0 || undefined });
  const close = () => cursor.close();
  signal.addEventListener("abort", close);
  try {
    await cursor.next();
  } catch (error) {
    if (!(error instanceof CompactedError)) throw error;
  } finally {
    signal.removeEventListener("abort", close);
    close();
  }
}
