/**
 * Watches by revision. They deliver whole revisions, in order and exactly once, across reconnections.
 *
 * @module
 */
import { HISTORY_EVENT, type HistoryEntry, KEY_VALUE_NAME } from "../../../packraft/mod.ts";
import { onAbort } from "../abort_listeners.ts";
import { FailedPreconditionError } from "../errors.ts";
import type { EventBatch } from "../read_results.ts";
import type { ResponseStream } from "../routing/page_stream.ts";
import { decodeResult, encodeQuery, type StoreCalls } from "../store/calls.ts";
import { backOff, isRetryable, type Reconnector } from "../store/watch.ts";
import {
  type RevisionBatch,
  type RevisionEvent,
  toUnsigned,
  toWatchedRange,
  type WatchRequest,
} from "./requests.ts";

/** The state of one subscription. A revision may span several responses. */
interface Attempt {
  readonly responses: ResponseStream<EventBatch>;
  readonly report: Awaited<ReturnType<Reconnector["acquire"]>> | undefined;
  readonly received: RevisionEvent[];
  prevKv: HistoryEntry | undefined;
  /** The last complete revision. */
  revision: number;
  hasCaughtUp: boolean;
}

/**
 * Iterate it once; it subscribes then. A batch without events arrives when the watch has caught up, and every few
 * seconds while it is idle. It is a plain iterator for the same reason as `PageStream`.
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
  readonly #closing = new AbortController();
  readonly #batches: RevisionBatch[] = [];
  #removeListeners: (() => void)[] = [];
  #attempt: Attempt | undefined;
  #failedAttempts = 0;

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
    this.#closing.abort();
    this.#endAttempt("cancelled");
    for (const remove of this.#removeListeners.splice(0)) remove();
  }

  [Symbol.asyncIterator](): AsyncIterator<RevisionBatch, void> {
    const signals = [this.#signal, this.#calls.closed];
    if ([...signals, this.#closing.signal].some((signal) => signal?.aborted)) this.close();
    else this.#removeListeners = signals.map((signal) => onAbort(signal, () => this.close()));
    return {
      next: () => this.#next(),
      return: () => {
        this.close();
        return Promise.resolve({ done: true, value: undefined });
      },
    };
  }

  async #next(): Promise<IteratorResult<RevisionBatch, void>> {
    const { signal } = this.#closing;
    while (this.#batches.length === 0 && !signal.aborted) {
      try {
        const attempt = this.#attempt ??= this.#subscribe(
          this.#failedAttempts > 0 ? await this.#waitToReconnect() : undefined,
        );
        const response = await attempt.responses.next();
        if (response.done) this.#endAttempt("cancelled");
        else this.#receive(response.value, attempt);
      } catch (error) {
        this.#handleError(error);
      }
    }
    const value = this.#batches.shift();
    return value === undefined ? { done: true, value } : { done: false, value };
  }

  #handleError(error: unknown): void {
    if (this.#closing.signal.aborted) return this.#endAttempt("cancelled");
    if (!isRetryable(error)) {
      this.close();
      throw error;
    }
    const isAtLimit = error instanceof FailedPreconditionError;
    this.#endAttempt(isAtLimit ? "responded" : "unavailable");
  }

  #endAttempt(outcome: "responded" | "unavailable" | "cancelled"): void {
    this.#attempt?.responses.return();
    this.#attempt?.report?.(outcome);
    this.#attempt = undefined;
    this.#failedAttempts++;
  }

  async #waitToReconnect(): Promise<Attempt["report"]> {
    await backOff(this.#calls.platform, this.#failedAttempts - 1, this.#closing.signal);
    return await this.#reconnector.acquire(this.#closing.signal);
  }

  #subscribe(report: Attempt["report"]): Attempt {
    const query = encodeQuery("watchHistory", {
      database: this.#database,
      ...toWatchedRange(this.#request),
      afterRevision: this.#afterRevision,
      includePrevious: this.#request.prevKv ?? false,
    });
    const { client } = this.#calls;
    const prefersLeader = client.readFrom === "leader" && this.#failedAttempts < 2;
    const serverIndex = prefersLeader ? undefined : this.#failedAttempts % client.serverCount;
    const responses = client.openSubscription(
      query,
      { signal: this.#closing.signal, serverIndex, machine: KEY_VALUE_NAME },
      (events, progressIndex) => ({ events, progressIndex }),
    );
    return { responses, report, received: [], prevKv: undefined, revision: 0, hasCaughtUp: false };
  }

  /** Queues the batches that a response completes. */
  #receive({ events: records, progressIndex }: EventBatch, attempt: Attempt): void {
    attempt.report?.("responded");
    const { noPut, noDelete } = this.#request;
    const { received } = attempt;
    let completeCount = 0;
    let compactRevision: number | undefined;
    for (const record of records) {
      const event = decodeResult(HISTORY_EVENT, record);
      const { kind, entries: [kv] } = event;
      if (kind === "compacted") compactRevision = event.revision;
      else if (kind === "previous") attempt.prevKv = kv;
      else {
        if (kind !== "progress" && kv && !(kind === "set" ? noPut : noDelete)) {
          received.push({ kind, kv, prevKv: attempt.prevKv });
        }
        attempt.prevKv = undefined;
        if (!event.more) [attempt.revision, completeCount] = [event.revision, received.length];
      }
    }
    const { revision } = attempt;
    if (revision >= this.#minProgress) this.#failedAttempts = 0;
    this.#afterRevision = Math.max(this.#afterRevision, revision);
    this.#minProgress = Math.max(this.#minProgress, revision);
    if (completeCount > 0) this.#batches.push({ revision, events: received.splice(0, completeCount) });
    if (compactRevision !== undefined) {
      this.#batches.push({ revision, events: [], compactRevision });
      return this.close();
    }
    if (progressIndex === 0) return;
    // A lagging node might not report again for seconds.
    if (revision < this.#minProgress) return this.#endAttempt("responded");
    if (completeCount === 0 || !attempt.hasCaughtUp) this.#batches.push({ revision, events: [] });
    attempt.hasCaughtUp = true;
  }
}
