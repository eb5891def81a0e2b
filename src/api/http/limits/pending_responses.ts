/**
 * Memory budget for large responses that clients have not read yet.
 *
 * A response's size is unknown until it is built. If it does not fit, it is discarded and rebuilt once there
 * is capacity. That is safe because only reads have large responses. Small responses never wait.
 *
 * Each connection has a quota of a quarter of the budget. A response above the quota is charged as one quota,
 * and only one per token is admitted at a time: a 67 MB read must be possible without blocking all others.
 *
 * If a response stalls while blocking others, its connection's large responses are cancelled. The connection stays
 * open, because clients resend a write whose response was lost.
 *
 * @module
 */
import type { NodeLimits, Pool, Share } from "../../../runtime/mod.ts";
import { REQUEST_TIMEOUT_MS } from "../../../service/mod.ts";
import type { Clock } from "../gateway/clock.ts";
import type { StreamAccount } from "../gateway/streams.ts";
import { type ConnectionHandle, HttpError, type HttpRequest } from "../../../net/http/mod.ts";

type Bytes = Uint8Array<ArrayBuffer>;
export type Sized = { readonly length: number };

const CONNECTION_QUOTA_FRACTION = 1 / 4;
/** A chunk of a stream up to this size is charged to the event pool instead, if it fits. */
const SMALL_CHUNK_BYTES = 64 * 1024;
const SWEEP_MS = 1_000;
const CANCELLED = new HttpError("notDone", "the request was cancelled");

/** The parts of a request that its response's accounting needs. */
export type Recipient = Pick<HttpRequest, "connection" | "holder" | "isClosed" | "onProgress" | "abort">;

/** A response that is charged to the budget until released. */
export class PendingResponse<Body extends Sized = Sized> {
  /** How long this response has blocked others since part of it was last sent. */
  stalledMs = 0;

  /**
   * @param bytes empty for a reservation whose response is still being built
   * @param release returns the bytes to the budget; idempotent
   */
  constructor(
    readonly request: Recipient,
    readonly byteCount: number,
    readonly bytes: Body,
    readonly release: () => void,
  ) {}

  get connection(): ConnectionHandle {
    return this.request.connection;
  }
}

/** A discarded response waiting for capacity. */
interface Waiter {
  readonly request: Recipient;
  readonly byteCount: number;
  waitedMs: number;
  readonly resolve: (reserved: PendingResponse) => void;
  readonly reject: (rejection: HttpError) => void;
}

export class PendingResponses {
  readonly #clock: Clock;
  readonly #pool: Pool;
  readonly #quotaBytes: number;
  readonly #limits: Pick<NodeLimits, "frameTimeoutMs">;
  readonly #pending = new Set<PendingResponse>();
  readonly #waiters = new Set<Waiter>();
  readonly #bytesByConnection = new WeakMap<ConnectionHandle, number>();
  /** Number of responses larger than the per-connection quota. */
  readonly #oversizedCounts = new Map<Share, number>();
  #cancelSweep: (() => void) | undefined;

  constructor(
    clock: Clock,
    pool: Pool,
    limits: Pick<NodeLimits, "frameTimeoutMs">,
  ) {
    this.#clock = clock;
    this.#pool = pool;
    this.#quotaBytes = Math.floor(pool.capacity * CONNECTION_QUOTA_FRACTION);
    this.#limits = limits;
  }

  /** Bytes currently charged. */
  get bytes(): number {
    return this.#pool.used;
  }

  /**
   * Calls `build`, a second time if the first result does not fit. Resolves to the bytes if there are at most
   * `smallBytes`, otherwise to a pending response that the caller must release. Rejects with an
   * {@linkcode HttpError} if the wait for capacity times out.
   */
  build<Body extends Sized>(
    request: Recipient,
    smallBytes: number,
    build: (isRetry: boolean) => Promise<Body>,
    tryChargeElsewhere?: (byteCount: number) => boolean,
  ): Promise<Body | PendingResponse<Body>> {
    // Not `await`: a suspended function would retain the discarded bytes.
    return build(false).then((bytes) => {
      if (bytes.length <= smallBytes || tryChargeElsewhere?.(bytes.length)) return bytes;
      if (this.#hasCapacity(request, bytes.length)) return this.#add(request, bytes.length, bytes);
      return this.#rebuild(request, bytes.length, smallBytes, build);
    });
  }

  /**
   * A streaming body whose chunks are built like responses, each after the previous one has been sent. It ends when
   * `build` returns no bytes or fails, or if the pool stays full.
   */
  stream(
    account: StreamAccount,
    build: (isRetry: boolean) => Promise<Bytes>,
  ): AsyncIterable<Bytes> {
    const { request } = account;
    let sending: Pick<PendingResponse, "release"> | undefined;
    const tryCharge = (byteCount: number) => {
      if (byteCount > SMALL_CHUNK_BYTES || !account.tryCharge(byteCount)) return false;
      sending = { release: () => account.tryCharge(-byteCount) };
      return true;
    };
    request.onClose(() => sending?.release());
    // Not a generator, which would retain the previous chunk while it waits.
    const next = async (): Promise<IteratorResult<Bytes>> => {
      sending?.release();
      sending = undefined;
      const chunk = await this.build(request, 0, build, tryCharge).catch(() => undefined);
      if (!(chunk instanceof PendingResponse)) {
        return chunk?.length ? { value: chunk } : { done: true, value: undefined };
      }
      sending = chunk;
      if (request.isClosed) chunk.release();
      return { value: chunk.bytes };
    };
    return { [Symbol.asyncIterator]: () => ({ next }) };
  }

  /** Rejects all waiters. */
  close(): void {
    this.#cancelSweep?.();
    this.#cancelSweep = undefined;
    for (const waiter of this.#waiters) this.#reject(waiter, "this node is shutting down");
  }

  async #rebuild<Body extends Sized>(
    request: Recipient,
    byteCount: number,
    smallBytes: number,
    build: (isRetry: boolean) => Promise<Body>,
  ): Promise<Body | PendingResponse<Body>> {
    const reserved = await new Promise<PendingResponse>((resolve, reject) => {
      this.#waiters.add({ request, byteCount, waitedMs: 0, resolve, reject });
      this.#cancelSweep ??= this.#clock.after(SWEEP_MS, () => this.#sweep());
    });
    try {
      const bytes = await build(true);
      return bytes.length <= smallBytes ? bytes : this.#add(request, bytes.length, bytes);
    } finally {
      reserved.release();
    }
  }

  #hasCapacity({ connection, holder }: Recipient, byteCount: number): boolean {
    const share = this.#pool.share(holder);
    return !isFull(share) && this.#isWithinQuota(connection) &&
      (byteCount <= this.#quotaBytes || !this.#oversizedCounts.get(share));
  }

  /** Ignores the waiter's size: a paused watch's frame must not block a large list. */
  #isWithinQuota(connection: ConnectionHandle): boolean {
    return this.#usedBytes(connection) < this.#quotaBytes;
  }

  #usedBytes(connection: ConnectionHandle): number {
    return this.#bytesByConnection.get(connection) ?? 0;
  }

  #add<Body extends Sized>(request: Recipient, byteCount: number, bytes: Body): PendingResponse<Body> {
    const pending = new PendingResponse(request, byteCount, bytes, () => {
      if (!this.#pending.delete(pending)) return;
      if (bytes.length > 0) request.onProgress = undefined; // it would retain the bytes for the lifetime of a watch
      this.#count(pending, -1);
      this.#admitWaiters();
    });
    if (bytes.length > 0) request.onProgress = () => pending.stalledMs = 0;
    this.#pending.add(pending);
    this.#count(pending, 1);
    return pending;
  }

  #count({ request, connection, byteCount }: PendingResponse, sign: 1 | -1): void {
    const bytes = sign * Math.min(byteCount, this.#quotaBytes);
    const share = this.#pool.share(request.holder);
    share.adjust(bytes);
    this.#bytesByConnection.set(connection, this.#usedBytes(connection) + bytes);
    if (byteCount > this.#quotaBytes) {
      this.#oversizedCounts.set(share, (this.#oversizedCounts.get(share) ?? 0) + sign);
    }
  }

  #admitWaiters(): void {
    for (const waiter of this.#waiters) {
      // Rebuilding thousands of responses for clients that have left would delay everyone behind them.
      if (waiter.request.isClosed) {
        this.#waiters.delete(waiter);
        waiter.reject(CANCELLED);
      } else if (this.#hasCapacity(waiter.request, waiter.byteCount)) {
        this.#waiters.delete(waiter);
        waiter.resolve(this.#add(waiter.request, waiter.byteCount, []));
      }
    }
  }

  #sweep(): void {
    const all = [...this.#pending].sort((one, other) => other.byteCount - one.byteCount);
    let isBlocking = this.#findBlockers();
    for (const pending of all) {
      const isStalled = this.#pending.has(pending) && pending.bytes.length > 0;
      pending.stalledMs = isStalled && isBlocking(pending) ? pending.stalledMs + SWEEP_MS : 0;
      // Evict the largest first and re-evaluate, since that may be enough.
      if (this.#maybeCancel(pending)) isBlocking = this.#findBlockers();
    }
    for (const waiter of this.#waiters) {
      waiter.waitedMs += SWEEP_MS;
      if (waiter.waitedMs < REQUEST_TIMEOUT_MS) continue;
      this.#reject(waiter, this.#pool.share(waiter.request.holder).describeLimit());
    }
    this.#cancelSweep = this.#waiters.size === 0
      ? undefined
      : this.#clock.after(SWEEP_MS, () => this.#sweep());
  }

  /** Returns a predicate for responses that currently block a waiter. */
  #findBlockers(): (pending: PendingResponse) => boolean {
    // Ignore waiters that are blocked by their own connection's quota.
    const waiters = this.#waiters.values().filter(({ request }) => this.#isWithinQuota(request.connection));
    const blocked = new Set(waiters.map(({ request }) => this.#pool.share(request.holder)));
    return ({ request, byteCount }) => {
      const share = this.#pool.share(request.holder);
      // If the share is not exhausted, its waiters need the single slot for an oversized response.
      return blocked.has(share) && (isFull(share) || byteCount > this.#quotaBytes);
    };
  }

  /** Returns whether the connection's large responses were cancelled. */
  #maybeCancel({ connection, stalledMs }: PendingResponse): boolean {
    const limitMs = this.#limits.frameTimeoutMs;
    // The limit must be exceeded, because the first sweep may have run just after a chunk was read.
    if (stalledMs <= limitMs) return false;
    for (const waiter of this.#waiters) {
      if (waiter.request.connection === connection) this.#reject(waiter, "an earlier response was not read");
    }
    for (const pending of [...this.#pending]) {
      if (pending.connection !== connection) continue;
      pending.request.abort(
        `unread for ${limitMs / 1_000} s, and ${this.#pool.share(pending.request.holder).describeLimit()}`,
      );
      pending.release();
    }
    return true;
  }

  #reject(waiter: Waiter, reason: string): void {
    this.#waiters.delete(waiter);
    waiter.reject(new HttpError("overloaded", `no capacity for a ${waiter.byteCount} B response: ${reason}`));
  }
}

/** Ignores the waiter's size, so that smaller responses cannot starve a large one. */
function isFull({ used, limit }: Share): boolean {
  return used > limit * (1 - CONNECTION_QUOTA_FRACTION);
}
