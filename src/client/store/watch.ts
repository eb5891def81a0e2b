/**
 * Watches that deliver events in order and exactly once across reconnections and leader changes, by resuming
 * from the last fully delivered version.
 *
 * @module
 */
import { formatVersionstamp, type Watch } from "../../../packraft/mod.ts";
import { onAbort } from "../abort_listeners.ts";
import {
  aheadError,
  ClientError,
  CompactedError,
  Entry,
  FailedPreconditionError,
  findWatchStart,
  type PointInTime,
  SlowConsumerError,
  type WatchChange,
  type WatchResponse,
} from "../../calls/mod.ts";
import { interruptible } from "../interruptible.ts";
import type { ClientPlatform } from "../transport/platform.ts";
import type { RpcCalls } from "./rpc_calls.ts";
import { pause } from "./pause.ts";
import { getTimeSlice, type TimeSlice } from "./time_slice.ts";
import type { WatchedContents } from "./watched_contents.ts";
import { type RetryReporter, type StatusOptions } from "./retry_reporter.ts";
import { nameError } from "../operation_names.ts";

const FIRST_BACKOFF_MS = 20;
const MAX_BACKOFF_MS = 1_000;

/**
 * The entry that a write produced, and the kind of change. The value is empty unless `kind` is "set". All
 * events of one transaction have the same version. Events carry no expiry: `ttlMs` and `expiresAt` are
 * undefined.
 */
export interface WatchEvent<T = unknown> extends Entry<T> {
  /** "expired" also covers keys whose lease expired or was revoked. */
  readonly kind: "set" | "deleted" | "expired";
  /** With the `previous` option: the key before this revision, if it existed. Initial contents have none. */
  readonly previous: Entry<T> | undefined;
}

/** Events that belong together, from `watcher.batches()`. */
export interface WatchBatch<T = unknown> {
  /**
   * True if the events are the complete initial contents or, after a resync, all the differences. False for
   * ordinary changes. Only an initial batch can have no events.
   */
  readonly initial: boolean;
  /** The version of the changes, or of the read of the contents. */
  readonly version: string;
  /** The revision of the changes. Undefined without history, and for initial contents. */
  readonly revision: number | undefined;
  /** Whether the next batch has the same version. Resume after a version only once you have all of it. */
  readonly hasMore: boolean;
  /** In order. */
  readonly events: readonly WatchEvent<T>[];
}

/** Options for `client.watch()`. */
export interface WatchOptions extends StatusOptions {
  /**
   * Delivers changes after this version (from an entry, list or commit) or, with history, after this
   * revision. By default the watch starts at the current version, and sees every write that this client
   * issues after creating it.
   */
  readonly after?: PointInTime | undefined;
  /** Sets `previous` in events. Needs history. */
  readonly previous?: boolean | undefined;
  /**
   * Starts with a "set" event for each existing key, then continues without a gap. `batches()` yields them
   * together, even if there are none. Excludes `after`.
   */
  readonly initial?: boolean | undefined;
  /**
   * After compaction, re-reads the keys and delivers the differences instead of throwing `CompactedError`.
   * Implies `initial`, and is on by default with it.
   */
  readonly resync?: boolean | undefined;
  /** Stops the watch without an error. */
  readonly signal?: AbortSignal | undefined;
}

/** A subscription that lasted this long resets the backoff, even if nothing was written meanwhile. */
const STABLE_MS = 1_000;
/**
 * How long writes wait for a new watch to subscribe once its start version is known. A burst that overtook
 * the subscription could push that version out of the node's watch buffer.
 */
const SUBSCRIBE_GRACE_MS = 100;

export type WatchSource = Pick<RpcCalls, "platform" | "serverCount" | "version" | "query" | "subscribe"> & {
  readonly client: Pick<RpcCalls["client"], "holdWrites">;
};

/** All changes of one version, or the contents as of that version. */
interface WatchPart {
  readonly version: number;
  readonly changes: readonly WatchChange[];
  readonly initial: boolean;
}

/** One subscription at one node. */
interface Attempt {
  readonly startVersion: number;
  readonly report: (result: AttemptResult) => void;
  /** Infinity until the node has accepted the subscription. */
  connectedAtMs: number;
  /** The changes that this node has sent so far for the next version, which can span several responses. */
  received: WatchChange[];
  previous: WatchChange["previous"];
  /** Whether the cluster is known to have reached the watch's version. */
  isReached: boolean;
  isCompacted: boolean;
}

/** Each client's `Reconnector`, which its watches and lock waiters in all databases share. */
const reconnectors = new WeakMap<WatchSource["client"], Reconnector>();

/** Delivers each watch response once, across reconnections. */
export class ResumableWatch {
  readonly #calls: WatchSource;
  readonly #watch: Omit<Watch, "afterVersion">;
  readonly #reconnector: Reconnector;
  readonly #contents: WatchedContents | undefined;
  /**
   * Reports the watch's connection failures. The watch's owner must stop this reporter, because one call may
   * use several watches in turn.
   */
  readonly reporter: RetryReporter | undefined;
  readonly signal: AbortSignal | undefined;
  /** Called whenever a node accepts the subscription. */
  onConnected: (() => void) | undefined;
  #connected = false;
  /** The consumer has processed everything up to this version. */
  #version: number;
  /**
   * The latest version whose changes have been handed to the consumer. It is ahead of `#version` while the
   * consumer is processing those changes.
   */
  #deliveredVersion = 0;
  /**
   * Whether the start version is known and, if the watch needs the database's history, that history has been
   * checked to reach back far enough.
   */
  #hasStarted: boolean;
  /**
   * The number of consecutive subscription attempts that made no progress. It selects the server for the next
   * attempt, where 0 means the leader.
   */
  #failedAttempts = 0;
  #compactedAttempts = 0;

  constructor(
    calls: WatchSource,
    { afterVersion, ...watch }: Watch,
    signal?: AbortSignal,
    reporter?: RetryReporter,
    contents?: WatchedContents,
  ) {
    this.#contents = contents;
    this.#calls = calls;
    this.#watch = watch;
    this.#version = afterVersion;
    this.#hasStarted = afterVersion > 0 && !watch.previous && !watch.minRevision;
    this.signal = signal;
    this.reporter = reporter;
    this.#reconnector = reconnectors.getOrInsertComputed(calls.client, () => new Reconnector(calls.platform));
  }

  get timeSlice(): TimeSlice {
    return getTimeSlice(this.#calls.platform);
  }

  get connected(): boolean {
    return this.#connected;
  }

  get database(): string {
    return this.#watch.database;
  }

  get version(): number {
    return this.#version;
  }

  get isAborted(): boolean {
    return this.signal?.aborted === true;
  }

  /**
   * Yields the changes of one version at a time, until the signal is aborted. Streamed changes pass through
   * no other async generator, since nesting them would cost more than receiving and decoding an event.
   *
   * @param maxFailedAttempts also stops after this many consecutive attempts without progress
   * @param signal overrides the constructor's signal
   * @param holdWrites whether the client's subsequent writes wait for the watch to start
   */
  async *iterate(
    maxFailedAttempts = Infinity,
    signal: AbortSignal | undefined = this.signal,
    holdWrites = false,
  ): AsyncGenerator<WatchPart, void> {
    const releaseWrites = holdWrites ? this.#calls.client.holdWrites() : undefined;
    let cancelGrace: (() => void) | undefined;
    const onStarted = () => {
      cancelGrace?.();
      cancelGrace = undefined;
      releaseWrites?.();
    };
    try {
      if (!signal?.aborted) this.reporter?.waiting();
      if (this.#contents !== undefined) yield* this.#synchronize(signal, onStarted);
      else if (!this.#hasStarted) await this.#readStartVersion(signal);
      if (holdWrites) cancelGrace = this.#calls.platform.after(SUBSCRIBE_GRACE_MS, onStarted);
      while (!signal?.aborted && this.#failedAttempts < maxFailedAttempts) {
        const attempt = this.#createAttempt(await this.#reconnector.acquire(signal));
        // Release the held writes in a microtask, so that the subscribe request below is issued before them.
        queueMicrotask(onStarted);
        try {
          for await (const response of this.#subscribe(signal)) {
            for (const part of this.#receive(response, attempt)) yield part;
            if (attempt.isCompacted) break;
            const { progressVersion } = response;
            if (attempt.isReached || progressVersion === 0 || progressVersion === this.#version) continue;
            await this.#requireReached(signal);
            attempt.isReached = true;
          }
        } catch (error) {
          if (!signal?.aborted) this.#onAttemptFailed(attempt, error);
        } finally {
          attempt.report("cancelled");
        }
        this.#countAttempt(attempt);
        await backOff(this.#calls.platform, this.#failedAttempts, signal);
        if (this.#contents !== undefined) yield* this.#synchronize(signal, onStarted);
      }
    } finally {
      onStarted();
      this.#connected = false;
    }
  }

  /**
   * Reads the version after which the watch starts, before it subscribes. Without a start version, a
   * connection that breaks before its first response would leave a gap in the events.
   */
  async #readStartVersion(signal: AbortSignal | undefined): Promise<void> {
    const { minRevision, previous } = this.#watch;
    const after = minRevision ? { revision: minRevision - 1 } : { version: this.#version || undefined };
    const version = await this.#retryRead(
      signal,
      () =>
        minRevision || previous
          ? findWatchStart(this.#calls, this.#watch, after, { signal })
          : this.#calls.version({ signal }),
    );
    this.#hasStarted = version !== undefined;
    this.#version = version ?? this.#version;
  }

  /** Delivers the current contents if the watch is new or its position was compacted. */
  async *#synchronize(
    signal: AbortSignal | undefined,
    onRead: () => void,
  ): AsyncGenerator<WatchPart, void> {
    const contents = this.#contents;
    if (!contents?.needsRead) return;
    const read = await this.#retryRead(signal, async () => {
      if (this.#watch.previous) await findWatchStart(this.#calls, this.#watch, {}, { signal });
      return await contents.read(this.#watch, signal);
    });
    if (read === undefined) return;
    // Release the held writes and resolve `ready` before yielding. The application may await either before it
    // consumes these events, which would otherwise deadlock.
    onRead();
    this.#markConnected();
    yield { version: read.version, changes: contents.reconcile(read.entries, read.version), initial: true };
    contents.needsRead = false;
    this.#version = this.#deliveredVersion = read.version;
    this.#failedAttempts = this.#compactedAttempts = 0;
  }

  /**
   * Calls `read` until it succeeds, retrying the errors that waiting or switching nodes can cure. Resolves to
   * undefined if the signal is aborted.
   */
  async #retryRead<Result>(
    signal: AbortSignal | undefined,
    read: () => Promise<Result>,
  ): Promise<Result | undefined> {
    while (!signal?.aborted) {
      try {
        return await read();
      } catch (error) {
        if (!signal?.aborted) this.#handleError(error);
      }
      // Use a short delay that does not grow. The client holds back its writes until a new watch has started,
      // so they may be waiting for this read. Quick retries add little load, since all of a client's requests
      // share one search for the leader.
      await backOff(this.#calls.platform, 0, signal);
    }
  }

  #createAttempt(report: Attempt["report"]): Attempt {
    return {
      startVersion: this.#version,
      report,
      connectedAtMs: Infinity,
      received: [],
      previous: undefined,
      isReached: false,
      isCompacted: false,
    };
  }

  #onAttemptFailed({ report }: Attempt, error: unknown): void {
    // "unavailable" makes all of this client's watches back off. Do not report it for a rejection that
    // concerns only this watch, such as the subscription limit.
    report(isRetryable(error) && !(error instanceof FailedPreconditionError) ? "unavailable" : "responded");
    if (error instanceof CompactedError && this.#contents?.resync) this.#contents.needsRead = true;
    else this.#handleError(error);
  }

  #countAttempt({ startVersion, connectedAtMs }: Attempt): void {
    const madeProgress = this.#version > startVersion ||
      this.#calls.platform.now() - connectedAtMs >= STABLE_MS;
    this.#failedAttempts = madeProgress ? 0 : this.#failedAttempts + 1;
    if (madeProgress) this.#compactedAttempts = 0;
  }

  #handleError(error: unknown): void {
    if (!isRetryable(error)) throw error;
    this.#connected = false;
    this.reporter?.failed(error);
  }

  #markConnected(): void {
    this.#connected = true;
    this.reporter?.succeeded();
    this.onConnected?.();
  }

  /**
   * Handles a node's report that the changes that the watch needs have been compacted. Throws a
   * `CompactedError` only after enough attempts to try every server, since a recently restarted node may have
   * buffered fewer changes than the others.
   */
  #onCompacted(compactedVersion: number): void {
    this.#compactedAttempts++;
    if (this.#compactedAttempts > this.#calls.serverCount) {
      throw new CompactedError(formatVersionstamp(compactedVersion));
    }
  }

  /** Streams from one node for as long as it is responsive and up to date. */
  #subscribe(signal: AbortSignal | undefined): AsyncIterable<WatchResponse> {
    const serverIndex = this.#failedAttempts === 0
      ? undefined
      : (this.#failedAttempts - 1) % this.#calls.serverCount;
    return this.#calls.subscribe({ ...this.#watch, afterVersion: this.#version }, { signal, serverIndex });
  }

  /**
   * Processes one subscription response, and yields the changes of each complete version that has not been
   * delivered yet. The watch's version advances past them only when the consumer asks for the next item.
   */
  *#receive({ events, progressVersion }: WatchResponse, attempt: Attempt): Generator<WatchPart, void> {
    attempt.report("responded");
    if (attempt.connectedAtMs === Infinity && (events[0]?.compactedVersion ?? 0) === 0) {
      attempt.connectedAtMs = this.#calls.platform.now();
      this.#markConnected();
    }
    for (const { version, changes, more, compactedVersion, previous } of events) {
      attempt.isCompacted = compactedVersion > 0;
      if (attempt.isCompacted) return this.#onCompacted(compactedVersion);
      if (version <= this.#version) continue; // a duplicate from a lagging node
      for (const change of changes) {
        attempt.received.push(attempt.previous ? { ...change, previous: attempt.previous } : change);
      }
      attempt.previous = previous?.[0];
      if (more) continue;
      const { received } = attempt;
      attempt.received = [];
      if (version > this.#deliveredVersion) {
        this.#deliveredVersion = version;
        const fresh = this.#contents?.record(received, version) ?? received;
        if (fresh.length > 0) yield { version, changes: fresh, initial: false };
      }
      this.#version = version;
    }
    if (progressVersion > this.#version) this.#version = progressVersion;
  }

  /**
   * Throws a `CompactedError` if the cluster's current version is behind the watch's. A single node that is
   * behind the watch is usually just lagging. After a restore from backup, however, the whole cluster is
   * behind, and the watch would silently skip changes until the versions caught up.
   */
  async #requireReached(signal: AbortSignal | undefined): Promise<void> {
    const current = await this.#calls.version({ signal });
    if (current >= this.#version) return;
    throw aheadError(this.#version, current);
  }
}

/**
 * Whether waiting or switching nodes can cure an error. Any other error, including an unknown one, ends a
 * watch.
 */
export function isRetryable(error: unknown): error is ClientError {
  return error instanceof SlowConsumerError ||
    (error instanceof ClientError && (error.fault === "cluster" || error.fault === "machine"));
}

/**
 * A stream of changes for `for await`. It subscribes when it is created, so iterate it or close it.
 *
 * @example
 * ```ts ignore
 * using watcher = client.watch({ keys: ["session"] });
 * await watcher.ready;
 * await client.put("session", "abc", { ttlMs: 100 });
 * for await (const { kind } of watcher) {
 *   if (kind === "expired") break;
 * }
 * ```
 */
export class Watcher<T = unknown> implements AsyncIterable<WatchEvent<T>>, Disposable {
  /**
   * Resolves when the watch first connects, or is stopped before that; rejects if it fails before that. From
   * then on the watch is certain to see the writes of other clients too.
   */
  readonly ready: Promise<void>;
  readonly #source: ResumableWatch;
  readonly #clientClosed: AbortSignal | undefined;
  #resolveReady: () => void = () => {};
  #rejectReady: (error: unknown) => void = () => {};
  /** The changes of the version that is being delivered. Set until the iterators have taken them all. */
  #part: WatchPart | undefined;
  #takenCount = 0;
  /** The error that ended the subscription, until the next iterator that asks for a change throws it. */
  #failure: { readonly error: unknown } | undefined;
  /**
   * The current stream of changes, and the function that stops it. All iterators share it, so that each
   * change is delivered once.
   */
  #subscription:
    | { readonly parts: ReturnType<ResumableWatch["iterate"]>; readonly abort: () => void }
    | undefined;
  #isFetching = false;
  /**
   * The version that `resumeAfter` reports while the application is processing a change. It is saved here
   * because prefetching has already moved the source's version past it.
   */
  #resumeVersion: number | undefined;
  /** The open iterators, each with the function that wakes its pending `next()`. */
  readonly #iterators = new Set<{ wake?: () => void }>();
  #isClosed = false;

  /** @ignore Use `client.watch()`. */
  constructor(events: ResumableWatch, clientClosed?: AbortSignal) {
    this.#clientClosed = clientClosed;
    this.#source = events;
    this.ready = new Promise((resolve, reject) => {
      events.onConnected = this.#resolveReady = resolve;
      this.#rejectReady = reject;
    });
    // Avoid an unhandled rejection: awaiting `ready` is optional, and the iterator throws the same error.
    this.ready.catch(() => {});
    const callbackFailed = events.reporter?.callbackFailed;
    onAbort(callbackFailed, () => this.#fail(callbackFailed?.reason));
    if (events.isAborted) this.close();
    else void this.#fetch();
  }

  /**
   * Whether a node is serving the watch. A disconnection shows once the changes received before it are
   * consumed.
   */
  get connected(): boolean {
    return this.#subscription !== undefined && this.#source.connected;
  }

  /**
   * The version up to which the loop has processed every event. Persist it and pass it as `after` to resume
   * without gaps. Reliable only with a single loop: with several, one may advance while another is still
   * processing.
   */
  get resumeAfter(): string {
    return formatVersionstamp(this.#resumeVersion ?? this.#source.version);
  }

  /**
   * Yields events in order. A later loop continues where the previous one stopped. Concurrent loops share the
   * stream, and each event goes to one of them.
   *
   * `return()` takes effect immediately, even while a `next()` is pending. The last iterator to finish
   * unsubscribes.
   */
  [Symbol.asyncIterator](): AsyncGenerator<WatchEvent<T>, void> {
    return this.#open(({ changes, version }) => {
      const change = changes[this.#takenCount++];
      return change && toWatchEvent<T>(change, this.#source.database, version);
    });
  }

  /**
   * Like iterating the watcher, but yields whole revisions (without history, whole versions), so that the
   * loop never sees half a transaction. With `initial`, the first batch has the complete contents, even if
   * there are none.
   *
   * @example
   * ```ts ignore
   * for await (const { initial, events } of client.watch({ prefix: "config/" }, { initial: true }).batches()) {
   *   console.log(initial, events.length); // true 0
   *   break;
   * }
   * ```
   */
  batches(): AsyncGenerator<WatchBatch<T>, void> {
    return this.#open(({ changes, version, initial }) => {
      const rest = changes.slice(this.#takenCount);
      // A batch has a single revision, so leave the changes of later revisions for the next batch. One
      // version can span several revisions, because keys that expire get a revision of their own.
      const revision = initial ? undefined : rest[0]?.modRevision || undefined;
      const events = rest.filter(({ modRevision }) => revision === undefined || modRevision === revision)
        .map((change) => toWatchEvent<T>(change, this.#source.database, version));
      this.#takenCount += events.length;
      const hasMore = events.length < rest.length;
      return { initial, version: formatVersionstamp(version), revision, hasMore, events };
    });
  }

  #open<Item extends object>(take: (part: WatchPart) => Item | undefined): AsyncGenerator<Item, void> {
    const iterator: { wake?: () => void } = {};
    this.#iterators.add(iterator);
    const finish = () => {
      if (this.#iterators.delete(iterator) && this.#iterators.size === 0) this.#unsubscribe();
      iterator.wake?.();
    };
    return interruptible(this.#iterate(iterator, finish, take), finish);
  }

  /** Stops the watch and all loops over it, without an error. */
  close(): void {
    this.#isClosed = true;
    this.#unsubscribe();
    for (const { wake } of this.#iterators) wake?.();
  }

  /** Closes the watch at the end of a `using` block. */
  [Symbol.dispose](): void {
    this.close();
  }

  async *#iterate<Item extends object>(
    iterator: { wake?: () => void },
    finish: () => void,
    take: (part: WatchPart) => Item | undefined,
  ): AsyncGenerator<Item, void> {
    const { timeSlice } = this.#source;
    try {
      while (this.#iterators.has(iterator) && !this.#isClosed && !this.#source.isAborted) {
        const item = this.#part && take(this.#part);
        if (this.#part && this.#takenCount >= this.#part.changes.length) this.#part = undefined;
        this.#resumeVersion = item && this.#source.version;
        const failure = this.#failure;
        this.#failure = undefined;
        if (failure !== undefined) throw failure.error;
        // Prefetch, so that the watch reconnects and reports its status while the application is busy.
        if (this.#part === undefined && !this.#isFetching) void this.#fetch();
        if (item !== undefined) {
          yield item;
          // Pause for the event loop after the yield, not between `take()` and the yield. If the application
          // left its loop during a pause there, the item that was already taken would be lost.
          if (timeSlice.isOver) await timeSlice.pause();
        } else {
          await new Promise<void>((resolve) => iterator.wake = resolve);
        }
      }
    } finally {
      finish();
    }
  }

  async #fetch(): Promise<void> {
    this.#isFetching = true;
    try {
      const { done, value: part } = await (this.#subscription ??= this.#subscribe()).parts.next();
      if (done) return;
      this.#part = part;
      this.#takenCount = 0;
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#isFetching = false;
      for (const { wake } of this.#iterators) wake?.();
    }
  }

  #fail(error: unknown): void {
    this.#failure = { error: nameError("watch", error) };
    this.#rejectReady(error);
    this.#unsubscribe();
  }

  #subscribe() {
    const controller = new AbortController();
    const removers = [this.#source.signal, this.#clientClosed].map((signal) =>
      onAbort(signal, () => this.close())
    );
    const abort = () => {
      for (const remove of removers) remove();
      this.#source.reporter?.stop();
      controller.abort();
    };
    return { parts: this.#source.iterate(Infinity, controller.signal, true), abort };
  }

  #unsubscribe(): void {
    this.#subscription?.abort();
    void this.#subscription?.parts.return();
    this.#subscription = undefined;
    this.#resolveReady();
  }
}

export function toWatchEvent<T>(change: WatchChange, database: string, version?: number): WatchEvent<T> {
  const previous = change.previous && new Entry<T>(change.previous, database);
  return Object.assign(new Entry<T>(change, database, change.version ?? version), {
    kind: change.kind,
    previous,
  });
}

/** How a connection attempt ended. A rejection by a working node counts as "responded". */
type AttemptResult = "responded" | "unavailable" | "cancelled";

/** Waits with exponential backoff and jitter, but not beyond the deadline. */
export function backOff(
  platform: ClientPlatform,
  failures: number,
  signal?: AbortSignal,
  deadlineMs = Infinity,
): Promise<void> {
  const maxMs = Math.min(FIRST_BACKOFF_MS * 2 ** failures, MAX_BACKOFF_MS);
  const remainingMs = Math.max(0, deadlineMs - platform.now());
  return pause(platform, Math.min(maxMs * (0.5 + platform.random() / 2), remainingMs), signal);
}

/**
 * Lets the watches of one client share their connection attempts. One watch probes the cluster while the
 * others wait. When a node responds they all subscribe; otherwise the next watch probes, with exponential
 * backoff.
 */
export class Reconnector {
  readonly #platform: ClientPlatform;
  readonly #waiters = new Set<(isProbe: boolean) => void>();
  #isProbing = false;
  #failures = 0;

  constructor(platform: ClientPlatform) {
    this.#platform = platform;
  }

  /**
   * Waits until the caller may subscribe, or its signal is aborted. The caller must report the result to the
   * returned function; only the first report counts.
   */
  async acquire(signal?: AbortSignal): Promise<(result: AttemptResult) => void> {
    if (signal?.aborted || (this.#isProbing && !await this.#wait(signal))) return () => {};
    this.#isProbing = true;
    if (this.#failures > 0) await backOff(this.#platform, this.#failures, signal);
    let isReported = false;
    return (result) => {
      if (!isReported) this.#finishProbe(result);
      isReported = true;
    };
  }

  /** Resolves to whether the caller makes the next probe. */
  #wait(signal?: AbortSignal): Promise<boolean> {
    return new Promise((resolve) => {
      const wake = (isProbe: boolean) => {
        this.#waiters.delete(wake);
        removeListener();
        resolve(isProbe);
      };
      const removeListener = onAbort(signal, () => wake(false));
      this.#waiters.add(wake);
    });
  }

  #finishProbe(result: AttemptResult): void {
    if (result === "unavailable") this.#failures++;
    if (result === "responded") {
      this.#failures = 0;
      for (const wake of this.#waiters) wake(false);
    }
    const [next] = this.#waiters;
    this.#isProbing = next !== undefined;
    next?.(true);
  }
}
