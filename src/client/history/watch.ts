/**
 * Watches by revision. They deliver whole revisions, in order and exactly once, across reconnections.
 *
 * @module
 */
import {
  HISTORY_EVENT,
  type HistoryEntry,
  KEY_VALUE_NAME,
  MAX_SUBSCRIPTIONS,
} from "../../../packraft/mod.ts";
import { onAbort } from "../abort_listeners.ts";
import type { RpcClient } from "../client.ts";
import { FailedPreconditionError } from "../errors.ts";
import { decodeResult, encodeQuery, type StoreCalls } from "../store/calls.ts";
import { backOff, isRetryable, Reconnector } from "../store/watch.ts";
import {
  type RevisionBatch,
  type RevisionEvent,
  toKeyRange,
  toUnsigned,
  type WatchRequest,
} from "./requests.ts";

/** Leaves capacity for the client's other subscriptions, and for those that are being replaced. */
const WATCHES_PER_CONNECTION = MAX_SUBSCRIPTIONS / 2;
/** The approximate memory of a decoded record, excluding its key and value. */
const EVENT_BYTES = 256;

/** Spreads a client's watches over as many connections as they need. */
export class WatchConnections {
  readonly calls: StoreCalls;
  readonly reconnector: Reconnector;
  readonly #counts = new Map<RpcClient, number>();

  constructor(calls: StoreCalls) {
    this.calls = calls;
    this.reconnector = new Reconnector(calls.platform);
    this.#counts.set(calls.client, 0);
  }

  acquire(): RpcClient {
    const [client, count] = [...this.#counts].find(([, count]) => count < WATCHES_PER_CONNECTION) ??
      [this.calls.client.clone(), 0];
    this.#counts.set(client, count + 1);
    return client;
  }

  release(client: RpcClient): void {
    const count = (this.#counts.get(client) ?? 0) - 1;
    if (count > 0 || client === this.calls.client) return void this.#counts.set(client, count);
    this.#counts.delete(client);
    client.close();
  }
}

/**
 * Iterate it once; it subscribes then. A batch without events arrives when the watch has caught up, every few seconds
 * while it is idle, and after `requestProgress()`.
 */
export class RevisionWatch implements AsyncIterable<RevisionBatch> {
  /** The database's revision when the watch was created. */
  readonly createdRevision: number;
  readonly #connections: WatchConnections;
  readonly #database: string;
  readonly #request: WatchRequest;
  readonly #signal: AbortSignal | undefined;
  #afterRevision: number;
  /** Progress never moves back, even on a lagging node. */
  #minProgress: number;
  #attempt = new AbortController();
  #failedAttempts = 0;
  #hasStarted = false;
  #hasCaughtUp = false;
  #isClosed = false;

  constructor(
    connections: WatchConnections,
    database: string,
    request: WatchRequest,
    revision: number,
    signal?: AbortSignal,
  ) {
    this.#connections = connections;
    this.#database = database;
    this.#request = request;
    this.#signal = signal;
    this.createdRevision = this.#minProgress = revision;
    this.#afterRevision = request.startRevision ? toUnsigned(request.startRevision - 1) : revision;
  }

  /** Resubscribes, because a node reports its revision to every subscription as soon as it has caught up. */
  requestProgress(): void {
    if (this.#hasCaughtUp) this.#attempt.abort();
  }

  /** Creates a watch that continues this one, whose iteration must have ended. */
  resumeAfter(revision: number): RevisionWatch {
    const request = { ...this.#request, startRevision: revision + 1, failAtLimit: false };
    return new RevisionWatch(this.#connections, this.#database, request, this.#minProgress, this.#signal);
  }

  /** Ends the iteration without an error, as does aborting the signal or closing the client. */
  close(): void {
    this.#isClosed = true;
    this.#attempt.abort();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<RevisionBatch, void> {
    const connections = this.#connections;
    const signals = [this.#signal, connections.calls.closed];
    if (signals.some((signal) => signal?.aborted)) return;
    const removers = signals.map((signal) => onAbort(signal, () => this.close()));
    const client = connections.acquire();
    try {
      while (!this.#isClosed) yield* this.#subscribe(client);
    } finally {
      for (const remove of removers) remove();
      connections.release(client);
    }
  }

  async *#subscribe(client: RpcClient): AsyncGenerator<RevisionBatch, void> {
    const { reconnector, calls } = this.#connections;
    const { signal } = this.#attempt = new AbortController();
    this.#hasCaughtUp = false;
    let report: Awaited<ReturnType<Reconnector["acquire"]>> | undefined;
    if (this.#failedAttempts > 0) {
      await backOff(calls.platform, this.#failedAttempts - 1, signal);
      report = await reconnector.acquire(signal);
    }
    try {
      yield* this.#stream(client, signal, () => report?.("responded"));
    } catch (error) {
      if (signal.aborted) return;
      if (!isRetryable(error)) throw error;
      const isAtLimit = error instanceof FailedPreconditionError;
      report?.(isAtLimit ? "responded" : "unavailable");
      if (isAtLimit && this.#request.failAtLimit && !this.#hasStarted) throw error;
    } finally {
      report?.("cancelled");
    }
    this.#failedAttempts++;
  }

  async *#stream(
    client: RpcClient,
    signal: AbortSignal,
    onResponse: () => void,
  ): AsyncGenerator<RevisionBatch, void> {
    const { prevKv: includePrevious = false, noPut, noDelete } = this.#request;
    const watch = {
      database: this.#database,
      ...toKeyRange(this.#request),
      afterRevision: this.#afterRevision,
      includePrevious,
    };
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
    let partialBytes = 0;
    for await (const { events: records, progressIndex } of responses) {
      onResponse();
      this.#hasStarted = true;
      let completeCount = 0;
      let compactRevision: number | undefined;
      for (const record of records) {
        const event = decodeResult(HISTORY_EVENT, record);
        partialBytes = event.more ? partialBytes + EVENT_BYTES + record.length : 0;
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
      this.#request.onPartialRevision?.(partialBytes);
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
