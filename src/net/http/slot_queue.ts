/**
 * Connection limits of the HTTP port. HTTP/1.1 clients open a connection per concurrent call and do not retry
 * if it is closed, so a burst is queued.
 *
 * A connection takes one of the `http_connections` slots with its first authenticated request. Until then it
 * counts as new, so health checks are served without waiting and a flood can evict no authenticated client.
 *
 * @module
 */
import type { Identity } from "../../auth/mod.ts";
import type { ConnectionTable } from "../mod.ts";
import { countQueuedHttpConnections, type NodeLimits, type Timers } from "../../runtime/mod.ts";
import type { HttpSession } from "./session.ts";

/**
 * The fraction of the limit on new connections that may be waiting for a slot. The rest is reserved for
 * health checks.
 */
const WAITING_FRACTION = 7 / 8;
/**
 * How often queued connections try again to get a slot. Polling is needed because a slot also becomes
 * available when a connection has been idle for long enough.
 */
const RETRY_MS = 10;
/**
 * The most failed attempts to assign a slot in one round of retries. Each failed attempt scans the connection
 * table.
 */
const MAX_FAILURES_PER_RETRY = 16;

interface Waiter {
  readonly identity: Identity;
  readonly deadlineMs: number;
  readonly exceededLimit: string;
  readonly onDone: (exceededLimit?: string) => void;
}

export class SlotQueue {
  readonly #table: ConnectionTable;
  readonly #limits: NodeLimits;
  readonly #timers: Timers;
  readonly #waiters = new Map<HttpSession, Waiter>();
  #cancelRetry: (() => void) | undefined;

  constructor(table: ConnectionTable, limits: NodeLimits, timers: Timers) {
    this.#table = table;
    this.#limits = limits;
    this.#timers = timers;
  }

  get hasQueue(): boolean {
    return this.#waiters.size > 0;
  }

  /**
   * Calls `onDone` once the connection has a slot, or with the limit that kept it from getting one in time.
   */
  acquire(session: HttpSession, identity: Identity, onDone: Waiter["onDone"]): void {
    const exceededLimit = this.#table.assignSlot(session.connection, identity);
    const isFull =
      this.#waiters.size >= Math.floor(countQueuedHttpConnections(this.#limits) * WAITING_FRACTION);
    if (exceededLimit === undefined || isFull || session.isMultiplexed || !this.#expectsSlot(identity)) {
      return onDone(exceededLimit);
    }
    this.#waiters.set(session, {
      identity,
      deadlineMs: this.#timers.now() + this.#limits.frameTimeoutMs,
      exceededLimit,
      onDone: (limit) => session.scheduler.run("request", () => onDone(limit)),
    });
    this.#cancelRetry ??= this.#timers.after(RETRY_MS, () => this.#retry());
  }

  /** Rejects the queued requests. */
  close(): void {
    this.#cancelRetry?.();
    for (const session of this.#waiters.keys()) this.#finish(session, "this node is shutting down");
  }

  /**
   * Whether a slot is likely to become available for this identity, because a connection that it may replace
   * has no open-ended response. Requests end soon, but waiting for a watch to end is pointless.
   */
  #expectsSlot(identity: Identity): boolean {
    return this.#table.findReplaceable(identity).some((group) =>
      group.values().some(({ session }) => (session as HttpSession).streamingCount === 0)
    );
  }

  #retry(): void {
    const nowMs = this.#timers.now();
    /** For each token without a slot, whether it can expect one. */
    const blocked = new Map<Identity, boolean>();
    for (const [session, { identity, deadlineMs, exceededLimit }] of this.#waiters) {
      if (session.connection.isClosed) this.#finish(session, "the connection is closed");
      else if (!blocked.has(identity) && blocked.size < MAX_FAILURES_PER_RETRY) {
        if (this.#table.assignSlot(session.connection, identity) === undefined) {
          this.#finish(session);
        } else blocked.set(identity, this.#expectsSlot(identity));
      }
      if (nowMs >= deadlineMs || blocked.get(identity) === false) this.#finish(session, exceededLimit);
    }
    this.#cancelRetry = this.hasQueue ? this.#timers.after(RETRY_MS, () => this.#retry()) : undefined;
  }

  #finish(session: HttpSession, exceededLimit?: string): void {
    const waiter = this.#waiters.get(session);
    this.#waiters.delete(session);
    waiter?.onDone(exceededLimit);
  }
}
