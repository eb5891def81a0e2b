/**
 * Claims a queue message on behalf of a worker that long-polls.
 *
 * @module
 */
import { QUEUE_DATABASE } from "../../../packraft/mod.ts";
import type { QueueCalls } from "../../client/mod.ts";
import type { ClusterStore } from "./cluster_store.ts";

/** Resolves to the claim's version, or to undefined if no message becomes ready within `waitMs` or before `ended`. */
export async function claimMessage(
  store: Pick<ClusterStore, "subscribe">,
  queue: QueueCalls,
  { ttlMs, waitMs }: { readonly ttlMs: number; readonly waitMs: number },
  ended: AbortSignal,
): Promise<number | undefined> {
  const timeout = new AbortController();
  const cancelTimer = queue.calls.platform.after(waitMs, () => timeout.abort());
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
  store: Pick<ClusterStore, "subscribe">,
  { keys }: QueueCalls,
  afterVersion: number,
  signal: AbortSignal,
): Promise<void> {
  const watch = { database: QUEUE_DATABASE, keys: [keys.marker], ranges: [], afterVersion };
  try {
    for await (const { events } of store.subscribe(watch, signal)) if (events.length > 0) return;
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}
