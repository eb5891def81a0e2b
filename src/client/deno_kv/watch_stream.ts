/**
 * Deno KV watches, which emit the entries of all watched keys whenever one changes.
 *
 * @module
 */
import { CompactedError } from "../../calls/mod.ts";
import { interruptible } from "../interruptible.ts";
import type { RpcCalls } from "../store/rpc_calls.ts";
import { pause } from "../store/pause.ts";
import { isRetryable, ResumableWatch, type WatchOptions, type WatchStatus } from "../store/watch.ts";
import { singleKeyRange, toKvEntryMaybe } from "./entries.ts";
import type { KvEntryMaybe, KvKey } from "./types.ts";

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
  const signal = AbortSignal.any([calls.closed, cancellation.signal]);
  const states = watchStates(calls, watched, signal);
  const stream = new ReadableStream<readonly KvEntryMaybe<unknown>[]>({
    async pull(controller) {
      const { done, value } = await states.next();
      if (done === true) controller.close();
      else controller.enqueue(value);
    },
    cancel() {
      cancellation.abort();
    },
  });
  // A stream's own iterator cancels only after the pending read has settled.
  const values = stream.values.bind(stream);
  stream.values = stream[Symbol.asyncIterator] = (options) =>
    options?.preventCancel ? values(options) : interruptible(values(options), () => cancellation.abort());
  return stream;
}

/** Retries transient errors until the signal is aborted. */
async function* watchStates(
  calls: RpcCalls,
  { database, keys, isRaw, onStatus }: WatchedKeys,
  signal: AbortSignal,
): AsyncGenerator<readonly KvEntryMaybe<unknown>[], void> {
  const ranges = keys.map(singleKeyRange);
  let emittedVersions: string | undefined;
  let connected: boolean | undefined;
  const setStatus = (status: WatchStatus) => {
    if (status.connected !== connected) onStatus?.(status);
    connected = status.connected;
  };
  while (keys.length > 0 && !signal.aborted) {
    let events: ReturnType<ResumableWatch["iterate"]> | undefined;
    try {
      let state = await calls.read({ database, ranges }, { signal });
      const watch = {
        database,
        keys: ranges.map(({ from }) => from),
        ranges: [],
        afterVersion: state.version,
      };
      events = new ResumableWatch(calls, watch, signal, setStatus).iterate();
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
      if (isRetryable(error)) setStatus({ connected: false, error });
      else if (!(error instanceof CompactedError)) throw error;
      // After an outage or compaction, start over from a fresh read.
      await pause(calls.platform, RETRY_PAUSE_MS, signal);
    } finally {
      await events?.return();
    }
  }
}
