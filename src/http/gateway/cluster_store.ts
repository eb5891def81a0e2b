/**
 * One principal's client of the cluster, which all gateways share. The local node serves reads using ReadIndex. Writes go to the
 * leader and are deduplicated across retries.
 *
 * Without a leader, requests wait until they time out. The error then indicates whether a write may have been
 * applied.
 *
 * @module
 */
import {
  type Atomic,
  MAX_RANGES,
  type Range,
  type Read,
  type StoredEntry,
  type Watch,
} from "../../../packraft/mod.ts";
import {
  ClientError,
  type ClientPlatform,
  FailedPreconditionError,
  ForbiddenError,
  RequestError,
  RpcClient,
  type ServerAddress,
  StoreCalls,
  UnauthenticatedError,
  type WatchResponse,
} from "../../client/mod.ts";
import { DEFAULT_LIMITS, type Limits } from "../../config/mod.ts";
import { Semaphore } from "../../node/mod.ts";
import { HttpError } from "../http_error.ts";
import { badRequest } from "../kv_connect/rejections.ts";
import {
  type ConnectStore,
  NotDoneError,
  REQUEST_TIMEOUT_MS,
  UnknownOutcomeError,
} from "../kv_connect/store.ts";

/** After a batch of at least this size, the next one waits for `MIN_BATCH_INTERVAL_MS`. */
const LARGE_BATCH_SIZE = 4;
const MIN_BATCH_INTERVAL_MS = 1;
/** Maximum wait for the previous batch, which may be stuck without a quorum. */
const MAX_BATCH_WAIT_MS = 20;

/**
 * Limits on entries in flight, for short reads and for lists. An entry can be 67 KB. With higher limits,
 * responses would queue up until this client considers the node stalled and retries, and writes would wait
 * behind them. A single list may request 1,000 entries.
 */
const SHORT_READ_ENTRIES = 500;
const LIST_ENTRIES = 1_000;
/** The same limit for entries that may have the store's maximum size, 1.5 MiB. */
const LARGE_READ_ENTRIES = 32;
/** Each scan can hold a connection and a few megabytes. */
const MAX_SCANS = 2;
/**
 * Reads queued for longer are shed. They would probably time out, and under overload all work would be
 * wasted.
 */
const MAX_QUEUE_MS = 15_000;

/** A connection for watches, and the number of watches on it. */
interface WatchConnection {
  readonly calls: StoreCalls;
  count: number;
}

export class ClusterStore implements ConnectStore {
  /** For operations that have no method here. They are not batched, and fail with a `ClientError`. */
  readonly calls: StoreCalls;
  /** For other clients that act on behalf of this principal. */
  readonly clientOptions;
  readonly #platform: ClientPlatform;
  readonly #watchConnections: WatchConnection[] = [];
  readonly #watchesPerConnection: number;
  readonly #extraConnections: { count: number };
  readonly #maxExtraConnections: number;
  readonly #shortReads = new Semaphore(SHORT_READ_ENTRIES);
  readonly #lists = new Semaphore(LIST_ENTRIES);
  readonly #largeReads = new Semaphore(LARGE_READ_ENTRIES);
  readonly #scans = { read: new Semaphore(MAX_SCANS), write: new Semaphore(1) };
  readonly #reads: RequestBatcher;
  readonly #writes: RequestBatcher;
  readonly #coalescer: ReadCoalescer;

  /**
   * @param node the local node, which serves reads and redirects writes
   * @param token undefined if authentication is off
   * @param limits the node's limits
   * @param extraConnections counts watch connections beyond each store's first; shared by all stores of a
   * node
   */
  constructor(
    node: ServerAddress,
    platform: ClientPlatform,
    token?: string,
    limits: Limits = DEFAULT_LIMITS,
    extraConnections = { count: 0 },
  ) {
    // A watch counts as an in-flight request for its lifetime. Leave one slot for the request that cancels
    // it.
    this.#watchesPerConnection = Math.min(limits.subscriptions, limits.requestsInFlight - 1) || 1;
    this.#extraConnections = extraConnections;
    // The node never evicts a connection with a watch, so leave half of the connections for reads and writes.
    this.#maxExtraConnections = Math.floor(
      Math.min(limits.clientConnections, limits.connectionsPerAddress) / 2,
    );
    this.clientOptions = {
      servers: [node],
      readFrom: "any",
      timeoutMs: REQUEST_TIMEOUT_MS,
      platform,
      token,
      insecure: true, // the node's configuration decides whether traffic between members uses TLS
    } as const;
    this.#platform = platform;
    this.calls = this.#newCalls();
    const after = (delayMs: number, run: () => void) => platform.after(delayMs, run);
    this.#reads = new RequestBatcher(after);
    this.#writes = new RequestBatcher(after);
    this.#coalescer = new ReadCoalescer((read) => this.#readQueued(this.#shortReads, read));
  }

  read(read: Read, isRetry = false) {
    if (countEntries(read) > MAX_RANGES) return this.#readQueued(this.#lists, read, isRetry);
    return this.#reads.run(() => this.#coalescer.read(read));
  }

  /**
   * A short read whose values may exceed Deno KV's limit. It is skipped if it is cancelled while queued, and keeps its
   * slot until `use` has finished with the values.
   */
  readLarge<Result>(
    read: Read,
    isCancelled: () => boolean,
    use: (ranges: Awaited<ReturnType<ClusterStore["read"]>>) => Result | Promise<Result>,
  ): Promise<Result> {
    const deadlineMs = this.#platform.now() + MAX_QUEUE_MS;
    return this.#largeReads.run(countEntries(read), () => {
      if (this.#platform.now() < deadlineMs && !isCancelled()) return this.read(read).then(use);
      throw new NotDoneError(`read cancelled, or timed out after ${MAX_QUEUE_MS / 1_000} s in the queue`);
    });
  }

  write(atomic: Atomic) {
    return this.#writes.run(() => mapErrors(this.calls.write(atomic)));
  }

  /** Starts a call together with others of its kind, so that they share a round of Raft messages. */
  batch<Result>(kind: "read" | "write", call: () => Promise<Result>): Promise<Result> {
    return (kind === "read" ? this.#reads : this.#writes).run(call);
  }

  /**
   * Queues a task that streams or makes many reads. Its signal is aborted when the request times out.
   *
   * @param kind a write keeps its slot while it waits for the response pool, and a read keeps its part of that pool
   * while it waits for a slot. With shared slots they would deadlock.
   */
  runScan<Result>(
    scan: (signal: AbortSignal) => Promise<Result>,
    kind: "read" | "write" = "read",
  ): Promise<Result> {
    const controller = new AbortController();
    const cancelTimer = this.#platform.after(REQUEST_TIMEOUT_MS, () => {
      controller.abort(new NotDoneError(`read timed out after ${REQUEST_TIMEOUT_MS / 1_000} s`));
    });
    return this.#scans[kind].run(1, () => {
      controller.signal.throwIfAborted();
      return scan(controller.signal);
    }).finally(cancelTimer);
  }

  async *watch(
    database: string,
    keys: readonly Uint8Array[],
    signal: AbortSignal,
  ): AsyncGenerator<void, void> {
    let isStarted = false;
    for await (const { events } of this.subscribe({ database, keys, ranges: [], afterVersion: 0 }, signal)) {
      // The first response confirms that the watch has started. Later empty ones are keepalives.
      if (isStarted && events.length === 0) continue;
      isStarted = true;
      yield;
    }
  }

  /** Streams events from the local node. There is no backpressure, so the consumer must not wait between responses. */
  async *subscribe(watch: Watch, signal: AbortSignal): AsyncGenerator<WatchResponse, void> {
    const connection = this.#connectionForWatch();
    const isExtra = connection !== this.#watchConnections[0];
    if (isExtra && connection.count === 0) this.#reserveExtraConnection();
    connection.count++;
    try {
      yield* connection.calls.subscribe(watch, { signal, serverIndex: 0 });
    } catch (error) {
      // The node reports too many subscriptions as a failed precondition.
      throw error instanceof FailedPreconditionError
        ? new HttpError("overloaded", error.message)
        : toGatewayError(error);
    } finally {
      connection.count--;
      if (isExtra && connection.count === 0) this.#extraConnections.count--;
    }
  }

  close(): void {
    this.calls.close();
    for (const { calls } of this.#watchConnections) calls.close();
  }

  /**
   * Queue time counts towards the timeout. Earlier reads expire first, so no read waits past its deadline.
   */
  async #readQueued(queue: Semaphore, read: Read, isRetry = false) {
    const deadlineMs = this.#platform.now() + REQUEST_TIMEOUT_MS;
    const { ranges } = await queue.run(countEntries(read), () => {
      const timeoutMs = Math.ceil(deadlineMs - this.#platform.now());
      if (timeoutMs >= REQUEST_TIMEOUT_MS - MAX_QUEUE_MS) {
        return mapErrors(this.calls.read(read, { timeoutMs }));
      }
      throw new NotDoneError(`read timed out after ${MAX_QUEUE_MS / 1_000} s in the queue`);
    }, isRetry);
    return ranges;
  }

  #connectionForWatch(): WatchConnection {
    const existing = this.#watchConnections.find(({ count }) => count < this.#watchesPerConnection);
    if (existing !== undefined) return existing;
    const connection = { calls: this.#newCalls(), count: 0 };
    this.#watchConnections.push(connection);
    return connection;
  }

  #reserveExtraConnection(): void {
    if (this.#extraConnections.count >= this.#maxExtraConnections) {
      throw new HttpError(
        "overloaded",
        `too many watches: all ${this.#maxExtraConnections} extra connections are full ` +
          `(${this.#watchesPerConnection} each); ` +
          "use fewer watches, or raise limits.subscriptions and limits.requests_in_flight",
      );
    }
    this.#extraConnections.count++;
  }

  #newCalls(): StoreCalls {
    return new StoreCalls(new RpcClient(this.clientOptions), this.#platform);
  }
}

function countEntries({ ranges }: Read): number {
  return ranges.reduce((sum, { limit }) => sum + limit, 0);
}

async function mapErrors<Result>(call: Promise<Result>): Promise<Result> {
  try {
    return await call;
  } catch (error) {
    throw toGatewayError(error);
  }
}

export function toGatewayError(error: unknown): unknown {
  if (!(error instanceof ClientError)) return error;
  if (error instanceof UnauthenticatedError) return new HttpError("unauthenticated", error.message);
  if (error instanceof ForbiddenError) return new HttpError("forbidden", error.message);
  if (error.code === "quotaExceeded") return new HttpError("quotaExceeded", error.message);
  if (error.mayHaveTakenEffect) return new UnknownOutcomeError(error.message);
  return error instanceof RequestError ? badRequest(error.message) : new NotDoneError(error.message);
}

/** Requests that started together. */
interface Batch {
  /** The next batch may start once both flags are set. */
  hasResponse: boolean;
  hasIntervalElapsed: boolean;
}

/**
 * Batches requests that arrive while others are in flight. Simultaneous requests share one round of Raft
 * messages and one fsync, but an HTTP connection delivers them one at a time.
 */
export class RequestBatcher {
  readonly #after: (delayMs: number, run: () => void) => unknown;
  #waiting: ((batch: Batch) => void)[] = [];
  #last: Batch = { hasResponse: true, hasIntervalElapsed: true };
  /**
   * Whether the `MAX_BATCH_WAIT_MS` timer is set. It releases whichever batch is the latest when it fires.
   */
  #isTimerSet = false;

  constructor(after: (delayMs: number, run: () => void) => unknown) {
    this.#after = after;
  }

  /** Runs a request immediately if none is in flight, otherwise with the next batch. */
  async run<Result>(request: () => Promise<Result>): Promise<Result> {
    const batch = await new Promise<Batch>((start) => {
      if (this.#waiting.push(start) === 1) queueMicrotask(() => this.#schedule());
    });
    try {
      return await request();
    } finally {
      // The first response releases the next batch, so one slow request cannot delay it.
      this.#release(batch);
    }
  }

  #schedule(): void {
    this.#maybeStart();
    if (this.#waiting.length === 0 || this.#isTimerSet) return;
    this.#isTimerSet = true;
    this.#after(MAX_BATCH_WAIT_MS, () => {
      this.#isTimerSet = false;
      this.#release(this.#last);
    });
  }

  #release(batch: Batch): void {
    batch.hasResponse = true;
    if (batch === this.#last) this.#maybeStart();
  }

  #maybeStart(): void {
    const { hasResponse, hasIntervalElapsed } = this.#last;
    if (!hasResponse || !hasIntervalElapsed || this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    const batch = { hasResponse: false, hasIntervalElapsed: waiting.length < LARGE_BATCH_SIZE };
    this.#waiting = [];
    this.#last = batch;
    for (const start of waiting) start(batch);
    if (batch.hasIntervalElapsed) return;
    this.#after(MIN_BATCH_INTERVAL_MS, () => {
      batch.hasIntervalElapsed = true;
      this.#maybeStart();
    });
  }
}

type RangeResults = readonly { readonly entries: readonly StoredEntry[] }[];

interface PendingRead {
  readonly read: Read;
  readonly resolve: (results: RangeResults) => void;
  readonly reject: (error: unknown) => void;
}

/** Coalesces short reads issued in the same microtask into queries of up to ten ranges. */
export class ReadCoalescer {
  readonly #query: (read: Read) => Promise<RangeResults>;
  #waiting: PendingRead[] = [];

  /** @param query reads up to {@linkcode MAX_RANGES} ranges of one database */
  constructor(query: (read: Read) => Promise<RangeResults>) {
    this.#query = query;
  }

  read(read: Read): Promise<RangeResults> {
    return new Promise((resolve, reject) => {
      if (this.#waiting.push({ read, resolve, reject }) === 1) queueMicrotask(() => this.#flush());
    });
  }

  #flush(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    let group: PendingRead[] = [];
    let ranges: Range[] = [];
    let database = "";
    for (const pending of waiting) {
      const isFull = ranges.length + pending.read.ranges.length > MAX_RANGES;
      if (group.length > 0 && (isFull || database !== pending.read.database)) {
        this.#send(group, { database, ranges });
        [group, ranges] = [[], []];
      }
      database = pending.read.database;
      group.push(pending);
      ranges.push(...pending.read.ranges);
    }
    this.#send(group, { database, ranges });
  }

  #send(group: readonly PendingRead[], read: Read): void {
    this.#query(read).then((results) => {
      let offset = 0;
      for (const { read, resolve } of group) resolve(results.slice(offset, offset += read.ranges.length));
    }, (error) => {
      // One forbidden read must not fail the others, so retry them individually.
      const shouldSplit = error instanceof HttpError && group.length > 1;
      for (const pending of group) {
        if (shouldSplit) this.#send([pending], pending.read);
        else pending.reject(error);
      }
    });
  }
}
