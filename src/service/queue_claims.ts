/**
 * Claims a queue message on behalf of a worker that long-polls.
 *
 * @module
 */
import { QUEUE_DATABASE } from "../../packraft/mod.ts";
import { CompactedError, type QueueCalls } from "../calls/mod.ts";
import type { StoreService } from "./store_service.ts";

/** Resolves to the claim's version, or to undefined if no message becomes ready within `waitMs` or before `ended`. */
export async function claimMessage(
  store: StoreService,
  queue: QueueCalls,
  { ttlMs, waitMs }: { readonly ttlMs: number; readonly waitMs: number },
  ended: AbortSignal,
): Promise<number | undefined> {
  const timeout = new AbortController();
  const cancelTimer = store.replica.platform.after(waitMs, () => timeout.abort());
  const signal = AbortSignal.any([ended, timeout.signal]);
  try {
    do {
      const { count, version } = await queue.consume({ updates: [], limit: 1, acceptsSuspect: true, ttlMs });
      if (count === 0) await waitForMessage(store, queue, version, signal);
      else if (!ended.aborted) return version;
      else {
        // The worker has gone, and a lapse would count against the message.
        for (const { id } of await queue.readClaimed(version)) {
          await queue.update({ action: "release", id, claim: version, error: "" });
        }
      }
    } while (!signal.aborted);
  } finally {
    cancelTimer();
  }
}

async function waitForMessage(
  store: StoreService,
  { keys }: QueueCalls,
  afterVersion: number,
  signal: AbortSignal,
): Promise<void> {
  if (signal.aborted) return;
  const cursor = store.watch({ database: QUEUE_DATABASE, keys: [keys.marker], ranges: [], afterVersion }, {
    finish: (changeCount) => changeCount > 0 || undefined,
  });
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
