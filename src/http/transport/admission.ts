/**
 * Connection limits of the HTTP port. HTTP/1.1 clients open a connection per concurrent call and do not retry if it is
 * closed, so a burst is queued.
 *
 * A connection takes one of the `http_connections` slots with its first authenticated request, and waits if there is
 * none. Until then it is in a larger table of its own, where health checks are served without waiting and a flood can
 * evict no authenticated client.
 *
 * @module
 */
import type { Identity } from "../../auth/mod.ts";
import { countQueuedHttpConnections, type Limits } from "../../config/mod.ts";
import {
  type CloseKind,
  type ConnectionCounts,
  ConnectionTable,
  getConnectionLimits,
  type Timers,
} from "../../node/mod.ts";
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
  /** Waiters with the same key are subject to the same limits. */
  readonly key: string;
  readonly deadlineMs: number;
  readonly exceededLimit: string;
  readonly onDone: (exceededLimit?: string) => void;
}

export class Admission {
  readonly pending: ConnectionTable<HttpConnection>;
  readonly admitted: ConnectionTable<HttpConnection>;
  readonly #limits: Limits;
  readonly #timers: Timers;
  readonly #waiters = new Map<HttpConnection, Waiter>();
  #cancelRetry: (() => void) | undefined;

  constructor(limits: Limits, timers: Timers, onWarning: (kind: string, message: string) => void) {
    this.#limits = limits;
    this.#timers = timers;
    const options = {
      ...getConnectionLimits(limits, "http_connections"),
      maxNew: Infinity,
      maxIncompleteBytes: MAX_INCOMPLETE_BYTES,
      frameTimeoutMs: limits.frameTimeoutMs,
      // Closing an idle connection can lose a request that is on its way, so that happens only at capacity.
      idleTimeoutMs: Infinity,
      timers,
      onClosed: (kind: string, luid: string, detail: string) => onWarning(kind, `${luid}: closed, ${detail}`),
    };
    this.admitted = new ConnectionTable(options);
    this.pending = new ConnectionTable({
      ...options,
      maxConnections: countQueuedHttpConnections(limits),
      maxPerAddress: Infinity,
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
    if (exceededLimit === undefined || isFull) return onDone(exceededLimit);
    this.#waiters.set(connection, {
      identity,
      key: `${identity.name} ${connection.peerHost}`,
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

  #retry(): void {
    const nowMs = this.#timers.now();
    const blocked = new Set<string>();
    for (const [connection, { identity, key, deadlineMs, exceededLimit }] of this.#waiters) {
      if (!blocked.has(key) && blocked.size < MAX_FAILURES_PER_RETRY) {
        if (this.admitted.tryTransfer(connection, identity, this.pending) === undefined) {
          this.#finish(connection);
        } else blocked.add(key);
      }
      if (nowMs >= deadlineMs) this.#finish(connection, exceededLimit);
    }
    this.#cancelRetry = this.hasQueue ? this.#timers.after(RETRY_MS, () => this.#retry()) : undefined;
  }

  #finish(connection: HttpConnection, exceededLimit?: string): void {
    const waiter = this.#waiters.get(connection);
    this.#waiters.delete(connection);
    waiter?.onDone(exceededLimit);
  }
}
