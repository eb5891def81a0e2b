/**
 * Bounds the memory of HTTP responses and events that have been produced but not yet sent.
 *
 * Suppose that 500 clients with one token each request a page of 1 MB, and read it slowly. Building all the
 * pages would take 500 MB. Checking for free memory first is not enough: a page's size is known only once it
 * has been built, which takes several asynchronous steps, so all 500 would pass the check before the first
 * was charged.
 *
 * A token's large responses therefore take turns. One is built at a time, and only while half of the token's
 * share of the response pool is free. With a share of 16 MB, eight pages are built. The other requests wait,
 * holding almost nothing, and each page that a client finishes reading lets the next be built.
 *
 * ```text
 *  acquire()            its turn             #reserve(size)           release(), or the request closes
 * ───────────▶ waiting ──────────▶ building ───────────────▶ charged ─────────────────────────────────▶
 *                 │                (one per token)              │
 *                 ▼                                             ▼
 *        rejected after 20 s                  evicted if unread for 5 s while others wait
 * ```
 *
 * There are three shortcuts:
 *
 * - If the size is known in advance, `acquire(size)` charges it when its turn comes, and passes the turn on
 *   at once.
 * - A response of up to 16 KiB takes no turn. The transport accounts for it.
 * - Watch events take no turn either. They have their own part of the share, for which `acquireEvents` waits.
 *
 * `Outputs` has a `ResponseQueue` for each token, and opens an `Output` for each request. `ResponsePool`
 * decides on evictions. On HTTP/2, an eviction cancels only the slow stream, because clients would resend
 * their writes if the whole connection were closed.
 *
 * @module
 */
import { Account, type Clock, type ResponsePool, type Share } from "../../../runtime/mod.ts";
import { REQUEST_TIMEOUT_MS, type ResponsePermit, SMALL_RESPONSE_BYTES } from "../../../service/mod.ts";
import { type ConnectionHandle, HttpError, type HttpRequest } from "../../../net/http/mod.ts";

/**
 * A connection whose large responses hold this fraction of the response pool gets no turn to build another,
 * so that one slow client cannot take every turn.
 */
const CONNECTION_FRACTION = 1 / 8;
/**
 * The most that one response is charged, as a fraction of its token's share, even if it is larger. A list of
 * 100,000 leases must not block all other responses.
 */
const MAX_RESPONSE_FRACTION = 1 / 4;
/**
 * How many bytes of unsent events a stream may have without being charged. Small messages, such as
 * keepalives, thus need nothing from the pool.
 */
const FREE_EVENT_BYTES = 1024;
/** Unsent events are charged in multiples of this size, so that most events need not update the pool. */
const BLOCK_BYTES = 4 * 1024;
/**
 * While large events must wait for memory, a stream sends its batch as soon as the batch exceeds this size.
 * With a further event of 4 KiB, the batch could exceed `SMALL_EVENT_BYTES` and have to wait too.
 */
const FLUSH_EVENT_BYTES = 512;
const CANCELLED = new HttpError("notDone", "the request was cancelled");

type Recipient = Pick<HttpRequest, "connection" | "holder" | "isClosed" | "onClose" | "onProgress" | "abort">;

export class Outputs {
  readonly #queues = new Map<Share, ResponseQueue>();

  constructor(readonly clock: Clock, readonly pool: ResponsePool) {}

  open(request: Recipient): Output {
    const share = this.pool.share(request.holder);
    const queue = this.#queues.getOrInsertComputed(
      share,
      () => new ResponseQueue(this.clock, this.pool, share),
    );
    return new Output(request, queue);
  }

  /** Rejects the responses that are waiting. */
  close(): void {
    for (const queue of this.#queues.values()) queue.reject(() => true, "this node is shutting down");
  }
}

/** The queue of one token's requests that need to build a large response. They take turns, one at a time. */
class ResponseQueue {
  /** The output whose turn it is to build a large response, if any. */
  builder: Output | undefined;
  /**
   * The outputs that wait for a turn, in order of arrival. Each maps to the function that starts its turn or,
   * given an error, rejects it.
   */
  readonly waiters = new Map<Output, (error?: HttpError) => void>();
  readonly #bytesByConnection = new WeakMap<ConnectionHandle, number>();
  #cancelWait: (() => void) | undefined;

  constructor(readonly clock: Clock, readonly pool: ResponsePool, readonly share: Share) {}

  enqueue(output: Output): Promise<void> {
    return new Promise((resolve, reject) => {
      let cancelTimeout = () => {};
      const finish = (error?: HttpError) => {
        this.waiters.delete(output);
        cancelTimeout();
        if (error === undefined) return resolve();
        reject(error);
        if (this.waiters.size === 0) this.#stopWaiting();
      };
      this.waiters.set(output, finish);
      this.serveWaiters();
      if (this.builder === output) return;
      cancelTimeout = this.clock.after(
        REQUEST_TIMEOUT_MS,
        () => finish(noCapacity(this.share.describeLimit())),
      );
    });
  }

  /**
   * Gives the turn to the next eligible waiter, if no response is being built and half of the token's share
   * is free.
   */
  serveWaiters(): void {
    if (this.builder !== undefined || this.#cancelWait !== undefined) return;
    const { share } = this;
    for (const [output, finish] of this.waiters) {
      if (this.count(output.request.connection, 0) >= share.capacity * CONNECTION_FRACTION) continue;
      if (share.isHalfFree) {
        this.builder = output;
        return finish();
      }
      this.#cancelWait = share.whenHalfFree(() => {
        this.#cancelWait = undefined;
        this.serveWaiters();
      });
      return;
    }
  }

  /** Adds `deltaBytes` to the memory that a connection's large responses hold, and returns the new total. */
  count(connection: ConnectionHandle, deltaBytes: number): number {
    const bytes = (this.#bytesByConnection.get(connection) ?? 0) + deltaBytes;
    if (deltaBytes !== 0) this.#bytesByConnection.set(connection, bytes);
    return bytes;
  }

  reject(matches: (output: Output) => boolean, reason: string): void {
    for (const [output, finish] of this.waiters) if (matches(output)) finish(noCapacity(reason));
  }

  #stopWaiting(): void {
    this.#cancelWait?.();
    this.#cancelWait = undefined;
  }
}

function noCapacity(reason: string): HttpError {
  return new HttpError("overloaded", `no capacity for a large response: ${reason}`);
}

/** The unsent output of one request. All of it is released when the request closes. */
export class Output implements ResponsePermit {
  readonly #queue: ResponseQueue;
  #account: Account | undefined;
  /**
   * Resolves when this output gets its turn to build a large response. It is set while the output is waiting
   * for that turn or building.
   */
  #turn: Promise<void> | undefined;
  /** What is charged for a large response or event. */
  #largeBytes = 0;
  #expectedBytes = 0;
  /** The size of the unsent small events, which are charged in whole blocks. */
  #eventBytes = 0;
  #isEventStream = false;
  #cancelEventWait: (() => void) | undefined;

  constructor(readonly request: Recipient, queue: ResponseQueue) {
    this.#queue = queue;
  }

  /** How many bytes of events the stream may produce for its next chunk without calling `acquireEvents`. */
  get allowedBytes(): number {
    if (this.#largeBytes > 0) return this.#expectedBytes + SMALL_RESPONSE_BYTES;
    return Math.max(FREE_EVENT_BYTES, Math.min(this.#queue.share.maxEventBytes, SMALL_RESPONSE_BYTES));
  }

  /**
   * Whether to send the events collected so far before adding more, because a larger batch might have to wait
   * for memory.
   */
  get shouldFlush(): boolean {
    return this.#eventBytes > FLUSH_EVENT_BYTES && this.#queue.share.maxEventBytes < Infinity;
  }

  /**
   * Waits until there is memory for a large event, and charges it until `release`. The wait has no timeout,
   * because a watch has no deadline.
   */
  acquireEvents(sizeBytes: number): Promise<void> {
    if (this.request.isClosed) return Promise.reject(CANCELLED);
    this.release(); // otherwise this request could wait for memory that it holds itself
    this.#isEventStream = true;
    const account = this.#getAccount();
    const { share } = this.#queue;
    return new Promise((resolve, reject) => {
      const start = () => {
        this.#expectedBytes = sizeBytes;
        this.#chargeLarge(sizeBytes);
        resolve();
      };
      if (sizeBytes <= share.maxOvertakingBytes) {
        account.isOvertaking = true;
        return start();
      }
      const cancel = share.whenEventFits(start);
      this.#cancelEventWait = () => {
        cancel();
        reject(CANCELLED);
      };
    });
  }

  /**
   * Waits for this request's turn to build a large response. With `expectedBytes`, it charges that size and
   * passes the turn on immediately. Rejects with an `HttpError` if the wait takes too long.
   */
  acquire(expectedBytes?: number): Promise<void> {
    if (this.request.isClosed) return Promise.reject(CANCELLED);
    if (this.#turn !== undefined) return this.#turn;
    this.release(); // otherwise this request could wait for memory that it holds itself
    if (expectedBytes !== undefined) return this.#reserve(expectedBytes);
    this.#getAccount();
    return this.#turn = this.#queue.enqueue(this);
  }

  /**
   * Builds a response body, and charges its size if it is large. The `build` callback must call `acquire`
   * before it holds much memory.
   */
  async build<Result>(
    build: () => Result | Promise<Result>,
    measure: (result: Result) => number,
  ): Promise<Result> {
    try {
      const result = await build();
      const sizeBytes = measure(result);
      if (sizeBytes > SMALL_RESPONSE_BYTES) await this.#reserve(sizeBytes);
      return result;
    } finally {
      this.#endTurn();
    }
  }

  /**
   * Waits for this request's turn, charges a large response until `release`, and ends the turn. A second call
   * only corrects the charged size.
   */
  async #reserve(sizeBytes: number): Promise<void> {
    try {
      if (this.#largeBytes === 0) await this.acquire();
      if (this.request.isClosed) throw CANCELLED;
      const maxBytes = Math.max(
        SMALL_RESPONSE_BYTES,
        Math.ceil(this.#queue.share.limit * MAX_RESPONSE_FRACTION),
      );
      this.#chargeLarge(Math.min(sizeBytes, maxBytes) - this.#largeBytes);
    } finally {
      this.#endTurn();
    }
  }

  release(): void {
    if (this.#largeBytes === 0) return;
    this.#chargeLarge(-this.#largeBytes);
    this.#getAccount().isOvertaking = false;
    this.#queue.serveWaiters();
  }

  /**
   * Charges memory for unsent events, or releases it if `deltaBytes` is negative. Returns false, and charges
   * nothing, if an increase must wait for memory.
   */
  tryCharge(deltaBytes: number): boolean {
    const fits = countBlockBytes(this.#eventBytes + deltaBytes) <= countBlockBytes(this.#eventBytes) ||
      this.#eventBytes + deltaBytes <= this.#queue.share.maxEventBytes;
    if (fits) this.charge(deltaBytes);
    return fits;
  }

  charge(deltaBytes: number): void {
    this.#isEventStream = true;
    const before = countBlockBytes(this.#eventBytes);
    this.#chargeAccount(countBlockBytes(this.#eventBytes += deltaBytes) - before);
  }

  /**
   * Registers this response as a reader of a point-in-time view of the store, so that it can be evicted if
   * such views retain too much old data. `close` is called when the request closes. See
   * `ResponsePool.limitViews`.
   */
  holdView(close: () => void): void {
    const { viewReaders } = this.#queue.pool;
    const account = this.#getAccount();
    viewReaders.add(account);
    this.request.onClose(() => {
      viewReaders.delete(account);
      close();
    });
  }

  /** Cancels the stream if it stays unread for this long, even if nothing waits for its memory. */
  limitStall(maxStallMs: number): void {
    // On the first call, charge a nominal byte: the pool checks for stalls only in accounts that hold memory.
    if (this.#getAccount().maxStallMs === Infinity) this.#chargeAccount(1);
    Object.assign(this.#getAccount(), { maxStallMs, stalledMs: 0 });
  }

  /**
   * Creates a response body that calls `read` for the next chunk once the previous one has been sent, and
   * charges each chunk while it is unsent. The body ends when `read` returns undefined or rejects.
   */
  stream(read: () => Promise<Uint8Array | undefined>): AsyncIterable<Uint8Array> {
    // A hand-written iterator, because a generator would retain the previous chunk while it waits for the
    // next.
    const next = async (): Promise<IteratorResult<Uint8Array>> => {
      this.release();
      this.charge(-this.#eventBytes);
      const value = await read().catch(() => undefined);
      if (value === undefined) return { done: true, value };
      if (this.#largeBytes === 0) this.charge(value.length);
      else this.#chargeLarge(value.length - this.#largeBytes);
      return { value };
    };
    return { [Symbol.asyncIterator]: () => ({ next }) };
  }

  evict(reason: string): void {
    this.#queue.reject(
      ({ request }) => request.connection === this.request.connection,
      "an earlier response was not read",
    );
    this.request.abort(reason);
  }

  #endTurn(): void {
    if (this.#turn === undefined) return;
    this.#turn = undefined;
    this.#queue.waiters.get(this)?.(CANCELLED);
    if (this.#queue.builder !== this) return;
    this.#queue.builder = undefined;
    this.#queue.serveWaiters();
  }

  #chargeLarge(deltaBytes: number): void {
    this.#largeBytes += deltaBytes;
    this.#queue.count(this.request.connection, deltaBytes);
    this.#chargeAccount(deltaBytes);
  }

  #chargeAccount(deltaBytes: number): void {
    if (deltaBytes === 0) return;
    const account = this.#getAccount();
    this.request.onProgress ??= () => account.stalledMs = 0;
    account.charge(deltaBytes);
    if (this.#isEventStream) account.eventBytes = account.bytes;
  }

  /**
   * Returns this request's account in the response pool. It is created on demand, since most responses are
   * small and need none.
   */
  #getAccount(): Account {
    if (this.#account !== undefined) return this.#account;
    const account = this.#account = new Account(this.#queue.share, this);
    this.request.onClose(() => {
      this.#queue.waiters.get(this)?.(CANCELLED);
      this.#cancelEventWait?.();
      this.release();
      account.close();
    });
    return account;
  }
}

function countBlockBytes(eventBytes: number): number {
  return Math.ceil(Math.max(0, eventBytes - FREE_EVENT_BYTES) / BLOCK_BYTES) * BLOCK_BYTES;
}
