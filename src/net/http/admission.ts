/**
 * Connection limits of the HTTP port. HTTP/1.1 clients open a connection per concurrent call and do not retry if it is
 * closed, so a burst is queued.
 *
 * A connection takes one of the `http_connections` slots with its first authenticated request.
 * Until then it is in a larger table of its own, where health checks are served without waiting and a flood can
 * evict no authenticated client.
 *
 * @module
 */
import type { Identity } from "../../auth/mod.ts";
import { type CloseKind, type ConnectionCounts, ConnectionTable } from "../mod.ts";
import { countQueuedHttpConnections, type NodeLimits, type Pool, type Timers } from "../../runtime/mod.ts";
import type { HttpConnection } from "./connection.ts";

/** Limit on incomplete frames and header sections, in each table. */
const MAX_INCOMPLETE_BYTES = 16 * 1024 * 1024;
/** The rest of the pending table is reserved for health checks. */
const WAITING_FRACTION = 7 / 8;
/** Slots are polled, because they also become available when a connection has been idle for long enough. */
const RETRY_MS = 10;
/** Each failed attempt scans the table. */
const MAX_FAILURES_PER_RETRY = 16;

interface Waiter {
  readonly identity: Identity;
  readonly deadlineMs: number;
  readonly exceededLimit: string;
  readonly onDone: (exceededLimit?: string) => void;
}

export class Admission {
  readonly pending: ConnectionTable<HttpConnection>;
  readonly admitted: ConnectionTable<HttpConnection>;
  readonly #limits: NodeLimits;
  readonly #timers: Timers;
  readonly #waiters = new Map<HttpConnection, Waiter>();
  #cancelRetry: (() => void) | undefined;

  constructor(
    limits: NodeLimits,
    sharedPool: Pool,
    timers: Timers,
    onWarning: (kind: string, message: string) => void,
  ) {
    this.#limits = limits;
    this.#timers = timers;
    const options = {
      name: "http_connections" as const,
      maxNew: Infinity,
      maxIncompleteBytes: MAX_INCOMPLETE_BYTES,
      frameTimeoutMs: limits.frameTimeoutMs,
      // A client that opens thousands of connections can take long to use the first.
      firstFrameTimeoutMs: limits.idleTimeoutMs,
      // Closing an idle connection can lose a request that is on its way, so that happens only at capacity.
      idleTimeoutMs: Infinity,
      timers,
      onClosed: (kind: string, luid: string, detail: string) => onWarning(kind, `${luid}: closed, ${detail}`),
    };
    this.admitted = new ConnectionTable({ ...options, maxConnections: limits.httpConnections, sharedPool });
    this.pending = new ConnectionTable({
      ...options,
      maxConnections: countQueuedHttpConnections(limits),
    });
  }

  get hasQueue(): boolean {
    return this.#waiters.size > 0;
  }

  get size(): number {
    return this.pending.size + this.admitted.size;
  }

  get counts(): ConnectionCounts {
    const [pending, admitted] = [this.pending.counts, this.admitted.counts];
    const closed = { ...pending.closed };
    for (const kind of Object.keys(closed) as CloseKind[]) closed[kind] += admitted.closed[kind];
    const incompleteBytes = pending.incompleteBytes + admitted.incompleteBytes;
    return { ...pending, open: this.size, closed, incompleteBytes };
  }

  /** Calls `onDone` once the connection has a slot, or with the limit that kept it from getting one in time. */
  admit(connection: HttpConnection, identity: Identity, onDone: Waiter["onDone"]): void {
    const exceededLimit = this.admitted.tryTransfer(connection, identity, this.pending);
    const isFull =
      this.#waiters.size >= Math.floor(countQueuedHttpConnections(this.#limits) * WAITING_FRACTION);
    if (exceededLimit === undefined || isFull || connection.isMultiplexed || !this.#expectsSlot(identity)) {
      return onDone(exceededLimit);
    }
    this.#waiters.set(connection, {
      identity,
      deadlineMs: this.#timers.now() + this.#limits.frameTimeoutMs,
      exceededLimit,
      onDone: (limit) => connection.runInBudget(() => onDone(limit)),
    });
    this.#cancelRetry ??= this.#timers.after(RETRY_MS, () => this.#retry());
  }

  delete(connection: HttpConnection): void {
    this.pending.delete(connection);
    this.admitted.delete(connection);
    this.#finish(connection, "the connection is closed");
  }

  /** Frees file descriptors. */
  shedConnections(): void {
    (this.pending.size >= this.admitted.size / 2 ? this.pending : this.admitted).shedConnections();
  }

  /** Rejects the queued requests, and closes each connection once its responses have been sent. */
  shutdown(): void {
    this.#cancelRetry?.();
    for (const connection of [...this.pending, ...this.admitted]) {
      connection.shutdown();
      this.#finish(connection, "this node is shutting down");
    }
  }

  /** Requests end soon, but waiting for a watch to end is pointless. */
  #expectsSlot(identity: Identity): boolean {
    return this.admitted.findReplaceable(identity).some((group) =>
      group.values().some(({ streamingCount }) => streamingCount === 0)
    );
  }

  #retry(): void {
    const nowMs = this.#timers.now();
    /** For each token without a slot, whether it can expect one. */
    const blocked = new Map<Identity, boolean>();
    for (const [connection, { identity, deadlineMs, exceededLimit }] of this.#waiters) {
      if (!blocked.has(identity) && blocked.size < MAX_FAILURES_PER_RETRY) {
        if (this.admitted.tryTransfer(connection, identity, this.pending) === undefined) {
          this.#finish(connection);
        } else blocked.set(identity, this.#expectsSlot(identity));
      }
      if (nowMs >= deadlineMs || blocked.get(identity) === false) this.#finish(connection, exceededLimit);
    }
    this.#cancelRetry = this.hasQueue ? this.#timers.after(RETRY_MS, () => this.#retry()) : undefined;
  }

  #finish(connection: HttpConnection, exceededLimit?: string): void {
    const waiter = this.#waiters.get(connection);
    this.#waiters.delete(connection);
    waiter?.onDone(exceededLimit);
  }
}
