/**
 * Watches keys as Deno KV does: it gives the entries of all keys whenever one of them has changed.
 *
 * @module
 */
import { CompactedError } from "../errors.ts";
import { interruptible } from "../interruptible.ts";
import type { StoreCalls } from "../store/calls.ts";
import { pause } from "../store/pause.ts";
import { isRetryable, NewsWalk, type WatchOptions, type WatchStatus } from "../store/watch.ts";
import { entryMaybeOf, rangeOf } from "./entries.ts";
import type { KvEntryMaybe, KvKey } from "./types.ts";

interface WatchedKeys {
  readonly space: string;
  readonly keys: readonly KvKey[];
  /** Whether to report a change even if a later one has undone it. */
  readonly isRaw: boolean;
  readonly onStatus: WatchOptions["onStatus"];
}

const RETRY_PAUSE_MS = 200;

export function watchEntries(
  calls: StoreCalls,
  watched: WatchedKeys,
): ReadableStream<readonly KvEntryMaybe<unknown>[]> {
  const cancelling = new AbortController();
  const signal = AbortSignal.any([calls.closed, cancelling.signal]);
  const states = statesOf(calls, watched, signal);
  const stream = new ReadableStream<readonly KvEntryMaybe<unknown>[]>({
    async pull(controller) {
      const { done, value } = await states.next();
      if (done === true) controller.close();
      else controller.enqueue(value);
    },
    cancel() {
      cancelling.abort();
    },
  });
  // A stream's own iterator cancels only after the pending read has settled.
  const values = stream.values.bind(stream);
  stream.values = stream[Symbol.asyncIterator] = (options) =>
    options?.preventCancel ? values(options) : interruptible(values(options), () => cancelling.abort());
  return stream;
}

/** Ends with the signal, or with an error that no other node would avoid. After others it tries again. */
async function* statesOf(
  calls: StoreCalls,
  { space, keys, isRaw, onStatus }: WatchedKeys,
  signal: AbortSignal,
): AsyncGenerator<readonly KvEntryMaybe<unknown>[], void> {
  const ranges = keys.map(rangeOf);
  let told: string | undefined;
  let connected: boolean | undefined;
  const setStatus = (status: WatchStatus) => {
    if (status.connected !== connected) onStatus?.(status);
    connected = status.connected;
  };
  while (keys.length > 0 && !signal.aborted) {
    let news: ReturnType<NewsWalk["walk"]> | undefined;
    try {
      let state = await calls.read({ space, ranges }, { signal });
      const watch = { space, keys: ranges.map(({ from }) => from), ranges: [], afterVersion: state.version };
      news = new NewsWalk(calls, watch, signal, setStatus).walk();
      for (;;) {
        const pairs = state.ranges.map(({ pairs }) => pairs[0]);
        const versions = pairs.map((pair) => pair?.version).join();
        if (versions !== told || isRaw) yield keys.map((key, i) => entryMaybeOf(key, pairs[i]));
        told = versions;
        // The state that was read already includes the news up to its version.
        let next = await news.next();
        while (next.done !== true && next.value.version <= state.version) next = await news.next();
        if (next.done === true) break;
        state = await calls.read({ space, ranges }, { signal });
      }
    } catch (error) {
      if (signal.aborted) return;
      if (isRetryable(error)) setStatus({ connected: false, error });
      else if (!(error instanceof CompactedError)) throw error;
      // There was no leader for a while, or the nodes no longer keep the news. The state can be read again.
      await pause(calls.platform, RETRY_PAUSE_MS, signal);
    } finally {
      await news?.return();
    }
  }
}
