/**
 * Memory budget for large responses that clients have not read yet.
 *
 * A response's size is unknown until it is built. If it does not fit, it is discarded and rebuilt once there
 * is capacity. That is safe because only reads have large responses. Small responses never wait.
 *
 * Each connection has a quota of a quarter of the budget. A response above the quota is charged as one quota,
 * and only one is admitted at a time: a 67 MB read must be possible without blocking all others.
 *
 * Deno frees an unread response only when its connection closes, so a connection is closed if its response
 * stalls while blocking others. Connections that have written get more time (`writers.ts`).
 *
 * @module
 */
import type { Limits } from "../../config/mod.ts";
import type { ConnectionHandle } from "../exchange.ts";
import { HttpError } from "../http_error.ts";
import type { Clock } from "../kv_connect/clock.ts";
import { REQUEST_TIMEOUT_MS } from "../kv_connect/store.ts";
import type { Writers } from "./writers.ts";

type Bytes = Uint8Array<ArrayBuffer>;

const CONNECTION_QUOTA_FRACTION = 1 / 4;
/** Deno reads about this far ahead of the socket. */
const CHUNK_BYTES = 64 * 1024;
const SWEEP_MS = 1_000;

/** A response that is charged to the budget until released. */
export class PendingResponse {
  readonly connection: ConnectionHandle;
  readonly byteCount: number;
  /** False for a reservation whose response is still being built. */
  readonly isBuilt: boolean;
  /** Returns the bytes to the budget. Idempotent. */
  readonly release: () => void;
  /** How long this response has blocked others since its last chunk was read. */
  stalledMs = 0;
  #rest: Bytes | undefined;

  constructor(
    connection: ConnectionHandle,
    byteCount: number,
    bytes: Bytes | undefined,
    release: () => void,
  ) {
    this.connection = connection;
    this.byteCount = byteCount;
    this.isBuilt = bytes !== undefined;
    this.#rest = bytes;
    this.release = release;
  }

  /** Returns undefined after the last chunk. Chunks are copies, so they do not retain the whole response. */
  nextChunk(): Bytes | undefined {
    const rest = this.#rest;
    this.#rest = rest !== undefined && rest.length > CHUNK_BYTES ? rest.subarray(CHUNK_BYTES) : undefined;
    this.stalledMs = 0;
    return rest?.slice(0, CHUNK_BYTES);
  }

  stream(): ReadableStream<Bytes> {
    return new ReadableStream({
      pull: (controller) => {
        const chunk = this.nextChunk();
        if (chunk === undefined) controller.close();
        else controller.enqueue(chunk);
      },
    }, { highWaterMark: 0 });
  }
}

/** A discarded response waiting for capacity. */
interface Waiter {
  readonly connection: ConnectionHandle;
  readonly byteCount: number;
  waitedMs: number;
  readonly resolve: (reserved: PendingResponse) => void;
  readonly reject: (rejection: HttpError) => void;
}

export class PendingResponses {
  readonly #clock: Clock;
  readonly #budgetBytes: number;
  readonly #quotaBytes: number;
  readonly #limits: Pick<Limits, "frameTimeoutMs" | "idleTimeoutMs">;
  readonly #writers: Writers;
  readonly #pending = new Set<PendingResponse>();
  readonly #waiters = new Set<Waiter>();
  readonly #bytesByConnection = new WeakMap<ConnectionHandle, number>();
  #bytes = 0;
  /** Number of responses larger than the per-connection quota. */
  #oversizedCount = 0;
  #cancelSweep: (() => void) | undefined;

  constructor(
    clock: Clock,
    budgetBytes: number,
    limits: Pick<Limits, "frameTimeoutMs" | "idleTimeoutMs">,
    writers: Writers,
  ) {
    this.#clock = clock;
    this.#writers = writers;
    this.#budgetBytes = budgetBytes;
    this.#quotaBytes = Math.floor(budgetBytes * CONNECTION_QUOTA_FRACTION);
    this.#limits = limits;
  }

  /** Bytes currently charged. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Calls `build`, a second time if the first result does not fit. Resolves to the bytes if there are at most
   * `smallBytes`, otherwise to a pending response that the caller must release. Rejects with an
   * {@linkcode HttpError} if the wait for capacity times out.
   */
  build(
    connection: ConnectionHandle,
    smallBytes: number,
    build: (isRetry: boolean) => Promise<Bytes>,
  ): Promise<Bytes | PendingResponse> {
    // Not `await`: a suspended function would retain the discarded bytes.
    return build(false).then((bytes) => {
      if (bytes.length <= smallBytes) return bytes;
      if (this.#hasCapacity(connection, bytes.length)) return this.#add(connection, bytes.length, bytes);
      return this.#rebuild(connection, bytes.length, smallBytes, build);
    });
  }

  /** Rejects all waiters. */
  close(): void {
    this.#cancelSweep?.();
    this.#cancelSweep = undefined;
    for (const waiter of this.#waiters) this.#reject(waiter, "this node is shutting down");
  }

  async #rebuild(
    connection: ConnectionHandle,
    byteCount: number,
    smallBytes: number,
    build: (isRetry: boolean) => Promise<Bytes>,
  ): Promise<Bytes | PendingResponse> {
    const reserved = await new Promise<PendingResponse>((resolve, reject) => {
      this.#waiters.add({ connection, byteCount, waitedMs: 0, resolve, reject });
      this.#cancelSweep ??= this.#clock.after(SWEEP_MS, () => this.#sweep());
    });
    try {
      const bytes = await build(true);
      return bytes.length <= smallBytes ? bytes : this.#add(connection, bytes.length, bytes);
    } finally {
      reserved.release();
    }
  }

  #hasCapacity(connection: ConnectionHandle, byteCount: number): boolean {
    return !this.#isFull && this.#isWithinQuota(connection) &&
      (byteCount <= this.#quotaBytes || this.#oversizedCount === 0);
  }

  /** Ignores the waiter's size, so that smaller responses cannot starve a large one. */
  get #isFull(): boolean {
    return this.#bytes + this.#quotaBytes > this.#budgetBytes;
  }

  /** Also ignores the waiter's size: a paused watch's frame must not block a large list. */
  #isWithinQuota(connection: ConnectionHandle): boolean {
    return this.#usedBytes(connection) < this.#quotaBytes;
  }

  #usedBytes(connection: ConnectionHandle): number {
    return this.#bytesByConnection.get(connection) ?? 0;
  }

  #add(connection: ConnectionHandle, byteCount: number, bytes?: Bytes): PendingResponse {
    const pending = new PendingResponse(connection, byteCount, bytes, () => {
      if (!this.#pending.delete(pending)) return;
      this.#count(pending, -1);
      this.#admitWaiters();
    });
    this.#pending.add(pending);
    this.#count(pending, 1);
    return pending;
  }

  #count({ connection, byteCount }: PendingResponse, sign: 1 | -1): void {
    const bytes = sign * Math.min(byteCount, this.#quotaBytes);
    this.#bytes += bytes;
    this.#bytesByConnection.set(connection, this.#usedBytes(connection) + bytes);
    if (byteCount > this.#quotaBytes) this.#oversizedCount += sign;
  }

  #admitWaiters(): void {
    for (const waiter of this.#waiters) {
      if (this.#isFull) return;
      if (!this.#hasCapacity(waiter.connection, waiter.byteCount)) continue;
      this.#waiters.delete(waiter);
      waiter.resolve(this.#add(waiter.connection, waiter.byteCount));
    }
  }

  #sweep(): void {
    const all = [...this.#pending].sort((one, other) => other.byteCount - one.byteCount);
    let isBlocking = this.#findBlockers();
    for (const pending of all) {
      const isStalled = this.#pending.has(pending) && pending.isBuilt;
      pending.stalledMs = isStalled && isBlocking(pending) ? pending.stalledMs + SWEEP_MS : 0;
      // Evict the largest first and re-evaluate, since that may be enough.
      if (this.#maybeClose(pending)) isBlocking = this.#findBlockers();
    }
    for (const waiter of this.#waiters) {
      waiter.waitedMs += SWEEP_MS;
      if (waiter.waitedMs < REQUEST_TIMEOUT_MS) continue;
      this.#reject(waiter, "clients are reading responses too slowly (limits.memory_bytes)");
    }
    this.#cancelSweep = this.#waiters.size === 0
      ? undefined
      : this.#clock.after(SWEEP_MS, () => this.#sweep());
  }

  /** Returns a predicate for responses that currently block a waiter. */
  #findBlockers(): (pending: PendingResponse) => boolean {
    // Ignore waiters that are blocked by their own connection's quota.
    const hasWaiters = this.#waiters.values().some(({ connection }) => this.#isWithinQuota(connection));
    // If the budget is not exhausted, waiters need the single slot for an oversized response.
    const minBytes = this.#isFull ? 0 : this.#quotaBytes + 1;
    return ({ byteCount }) => hasWaiters && byteCount >= minBytes;
  }

  /** Returns whether the connection was closed. */
  #maybeClose({ connection, stalledMs }: PendingResponse): boolean {
    const [limitMs, setting] = this.#writers.hasWritten(connection)
      ? [this.#limits.idleTimeoutMs, "idle_timeout_ms"]
      : [this.#limits.frameTimeoutMs, "frame_timeout_ms"];
    // The limit must be exceeded, because the first sweep may have run just after a chunk was read.
    if (stalledMs <= limitMs || !this.#writers.mayClose(connection)) return false;
    connection.closeAsStalled(
      `response unread for ${limitMs / 1_000} s while blocking other clients (limits.${setting})`,
    );
    for (const waiter of this.#waiters) {
      if (waiter.connection === connection) this.#reject(waiter, "the connection is closed");
    }
    for (const pending of [...this.#pending]) if (pending.connection === connection) pending.release();
    return true;
  }

  #reject(waiter: Waiter, reason: string): void {
    this.#waiters.delete(waiter);
    waiter.reject(new HttpError("overloaded", `no capacity for a ${waiter.byteCount} B response: ${reason}`));
  }
}
