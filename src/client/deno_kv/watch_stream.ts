/**
 * Deno KV watches, which emit the entries of all watched keys whenever one changes.
 *
 * @module
 */
import { CompactedError } from "../../calls/mod.ts";
import { interruptible } from "../interruptible.ts";
import type { RpcCalls } from "../store/rpc_calls.ts";
import { pause } from "../store/pause.ts";
import { isRetryable, ResumableWatch, type WatchOptions } from "../store/watch.ts";
import { singleKeyRange, toKvEntryMaybe } from "./entries.ts";
import type { KvEntryMaybe, KvKey } from "./types.ts";
import { combineSignals, onAbort } from "../abort_listeners.ts";
import { nameError } from "../operation_names.ts";
import { type RetryReporter } from "../store/retry_reporter.ts";

interface WatchedKeys {
  readonly database: string;
  readonly keys: readonly KvKey[];
  /** Whether to report a change even if a later one has undone it. */
  readonly isRaw: boolean;
  readonly onStatus: WatchOptions["onStatus"];
}

const RETRY_PAUSE_MS = 200;

export function watchEntries(
  calls: RpcCalls,
  watched: WatchedKeys,
): ReadableStream<readonly KvEntryMaybe<unknown>[]> {
  const cancellation = new AbortController();
  const reporter = calls.createReporter("watch", undefined, watched);
  const { signal, detach } = combineSignals([calls.closed, cancellation.signal, reporter.callbackFailed]);
  const cleanUp = () => {
    detach();
    reporter.stop();
  };
  onAbort(signal, cleanUp);
  const states = watchStates(calls, watched, signal, reporter);
  const stream = new ReadableStream<readonly KvEntryMaybe<unknown>[]>({
    async pull(controller) {
      const { done, value } = await states.next().catch((error) => {
        cleanUp();
        throw nameError("kv.watch", error);
      });
      if (!done) return controller.enqueue(value);
      cleanUp();
      reporter.callbackFailed.throwIfAborted();
      controller.close();
    },
    cancel() {
      cancellation.abort();
    },
  });
  // Wrap the stream's iterator so that `return()` stops the watch immediately. The built-in iterator would
  // first wait for the pending read, that is, for the next change.
  const values = stream.values.bind(stream);
  stream.values = stream[Symbol.asyncIterator] = (options?: { preventCancel?: boolean }) =>
    options?.preventCancel ? values(options) : interruptible(values(options), () => cancellation.abort());
  return stream;
}

/**
 * Yields the entries of all watched keys, initially and after changes. Retries transient errors until the
 * signal is aborted.
 *
 * Each state comes from a read. Applying the events would show states that never existed, because the event
 * of an expiry can follow that of a later write.
 */
async function* watchStates(
  calls: RpcCalls,
  { database, keys, isRaw }: WatchedKeys,
  signal: AbortSignal,
  reporter: RetryReporter,
): AsyncGenerator<readonly KvEntryMaybe<unknown>[], void> {
  const ranges = keys.map(singleKeyRange);
  let emittedVersions: string | undefined;
  while (keys.length > 0 && !signal.aborted) {
    let events: ReturnType<ResumableWatch["iterate"]> | undefined;
    try {
      let state = await calls.read({ database, ranges }, { signal });
      // The read succeeded, so report now that the outage is over. The watch below would report it too, but
      // it does not connect until the application asks for the next item.
      if (reporter.isFailing) reporter.succeeded();
      const watch = {
        database,
        keys: ranges.map(({ from }) => from),
        ranges: [],
        afterVersion: state.version,
      };
      events = new ResumableWatch(calls, watch, signal, reporter).iterate();
      for (;;) {
        const entries = state.ranges.map(({ entries }) => entries[0]);
        const versions = entries.map((entry) => entry?.version).join();
        if (versions !== emittedVersions || isRaw) {
          yield keys.map((key, i) => toKvEntryMaybe(key, entries[i]));
        }
        emittedVersions = versions;
        // Skip events that the last read already reflects.
        let next = await events.next();
        while (next.done !== true && next.value.version <= state.version) next = await events.next();
        if (next.done === true) break;
        state = await calls.read({ database, ranges }, { signal });
      }
    } catch (error) {
      if (signal.aborted) return;
      if (isRetryable(error)) reporter.failed(error);
      else if (!(error instanceof CompactedError)) throw error;
      // After an outage or compaction, start over from a fresh read.
      await pause(calls.platform, RETRY_PAUSE_MS, signal);
    } finally {
      await events?.return();
    }
  }
}
