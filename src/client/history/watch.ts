/**
 * Watches by revision. They deliver whole revisions, in order and exactly once, across reconnections.
 *
 * @module
 */
import { HISTORY_EVENT, type HistoryEntry, KEY_VALUE_NAME } from "../../../packraft/mod.ts";
import { onAbort } from "../abort_listeners.ts";
import { FailedPreconditionError } from "../errors.ts";
import { decodeResult, encodeQuery, type StoreCalls } from "../store/calls.ts";
import { backOff, isRetryable, type Reconnector } from "../store/watch.ts";
import {
  type RevisionBatch,
  type RevisionEvent,
  toUnsigned,
  toWatchedRange,
  type WatchRequest,
} from "./requests.ts";

/**
 * Iterate it once; it subscribes then. A batch without events arrives when the watch has caught up, and every few
 * seconds while it is idle.
 */
export class RevisionWatch implements AsyncIterable<RevisionBatch> {
  /** The database's revision when the watch was created. */
  readonly createdRevision: number;
  readonly #calls: StoreCalls;
  readonly #reconnector: Reconnector;
  readonly #database: string;
  readonly #request: WatchRequest;
  readonly #signal: AbortSignal | undefined;
  #afterRevision: number;
  /** Progress never moves back, even on a lagging node. */
  #minProgress: number;
  #attempt = new AbortController();
  #failedAttempts = 0;
  #hasCaughtUp = false;
  #isClosed = false;

  constructor(
    calls: StoreCalls,
    reconnector: Reconnector,
    database: string,
    request: WatchRequest,
    revision: number,
    signal?: AbortSignal,
  ) {
    this.#calls = calls;
    this.#reconnector = reconnector;
    this.#database = database;
    this.#request = request;
    this.#signal = signal;
    this.createdRevision = this.#minProgress = revision;
    this.#afterRevision = request.startRevision ? toUnsigned(request.startRevision - 1) : revision;
  }

  /** Ends the iteration without an error, as does aborting the signal or closing the client. */
  close(): void {
    this.#isClosed = true;
    this.#attempt.abort();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<RevisionBatch, void> {
    const signals = [this.#signal, this.#calls.closed];
    if (signals.some((signal) => signal?.aborted)) return;
    const removers = signals.map((signal) => onAbort(signal, () => this.close()));
    try {
      while (!this.#isClosed) yield* this.#subscribe();
    } finally {
      for (const remove of removers) remove();
    }
  }

  async *#subscribe(): AsyncGenerator<RevisionBatch, void> {
    const { signal } = this.#attempt = new AbortController();
    this.#hasCaughtUp = false;
    let report: Awaited<ReturnType<Reconnector["acquire"]>> | undefined;
    if (this.#failedAttempts > 0) {
      await backOff(this.#calls.platform, this.#failedAttempts - 1, signal);
      report = await this.#reconnector.acquire(signal);
    }
    try {
      yield* this.#stream(signal, () => report?.("responded"));
    } catch (error) {
      if (signal.aborted) return;
      if (!isRetryable(error)) throw error;
      const isAtLimit = error instanceof FailedPreconditionError;
      report?.(isAtLimit ? "responded" : "unavailable");
    } finally {
      report?.("cancelled");
    }
    this.#failedAttempts++;
  }

  async *#stream(
    signal: AbortSignal,
    onResponse: () => void,
  ): AsyncGenerator<RevisionBatch, void> {
    const { prevKv: includePrevious = false, noPut, noDelete } = this.#request;
    const watch = {
      database: this.#database,
      ...toWatchedRange(this.#request),
      afterRevision: this.#afterRevision,
      includePrevious,
    };
    const { client } = this.#calls;
    const prefersLeader = client.readFrom === "leader" && this.#failedAttempts < 2;
    const serverIndex = prefersLeader ? undefined : this.#failedAttempts % client.serverCount;
    const responses = client.subscribe(encodeQuery("watchHistory", watch), {
      signal,
      serverIndex,
      machine: KEY_VALUE_NAME,
    });
    const received: RevisionEvent[] = [];
    let prevKv: HistoryEntry | undefined;
    let revision = 0;
    for await (const { events: records, progressIndex } of responses) {
      onResponse();
      let completeCount = 0;
      let compactRevision: number | undefined;
      for (const record of records) {
        const event = decodeResult(HISTORY_EVENT, record);
        const { kind, entries: [kv] } = event;
        if (kind === "compacted") compactRevision = event.revision;
        else if (kind === "previous") prevKv = kv;
        else {
          if (kind !== "progress" && kv && !(kind === "set" ? noPut : noDelete)) {
            received.push({ kind, kv, prevKv });
          }
          prevKv = undefined;
          if (!event.more) [revision, completeCount] = [event.revision, received.length];
        }
      }
      if (revision >= this.#minProgress) this.#failedAttempts = 0;
      this.#afterRevision = Math.max(this.#afterRevision, revision);
      this.#minProgress = Math.max(this.#minProgress, revision);
      if (completeCount > 0) yield { revision, events: received.splice(0, completeCount) };
      if (compactRevision !== undefined) {
        this.#isClosed = true;
        return yield { revision, events: [], compactRevision };
      }
      if (progressIndex === 0) continue;
      // A lagging node might not report again for seconds.
      if (revision < this.#minProgress) return;
      const isProgressDue = completeCount === 0 || !this.#hasCaughtUp;
      this.#hasCaughtUp = true;
      if (isProgressDue) yield { revision, events: [] };
    }
  }
}
