/**
 * Memory budget for unsent watch frames (docs/internals/design/http.md).
 *
 * Deno buffers 64 KiB per watch whether or not the client reads, and does not report which watch has stalled.
 * Accounting is therefore per connection: bytes enqueued minus bytes sent.
 *
 * A frame's size is unknown until it is built, so 64 KiB is reserved for it. When the budget is exhausted,
 * each connection may build one frame at a time, so a client that reads all its watches still makes progress.
 * One unread watch then blocks the others on its connection, though. If a watch starves, the stalled
 * connections holding the most memory are closed. Their clients reopen the watches when they resume reading.
 *
 * Frames also leave a reserve in the client's flow control window. Otherwise a loop that writes between two
 * frames would deadlock, with the write's response queued behind frames that it reads only afterwards.
 *
 * @module
 */
import type { ConnectionHandle, SendProgress } from "../exchange.ts";
import type { Clock } from "../kv_connect/clock.ts";

/** Deno always buffers this much per stream. Larger frames are also charged to the response pool. */
export const SMALL_FRAME_BYTES = 64 * 1024;

/** Fraction of the budget that an eviction frees, so that all waiters make progress. */
const EVICTION_FRACTION = 1 / 4;

/** One watch's handle on the budget. */
export interface WatchBudget {
  /**
   * Reserves memory for the next frame. If this returns false, the watch is woken once the reservation is
   * granted.
   */
  tryReserve(): boolean;
  /** Records the bytes passed to Deno (possibly 0) and releases the reservation. */
  commit(byteCount: number): void;
  /** Call when Deno has released the stream. */
  close(): void;
}

/** HTTP/1.1 carries one watch per connection, so the connection limit is sufficient. */
const UNLIMITED: WatchBudget = { tryReserve: () => true, commit() {}, close() {} };

interface Watch {
  readonly wake: () => void;
  enqueuedBytes: number;
}

/** The watches of one connection. */
interface Account {
  readonly connection: ConnectionHandle;
  readonly sendProgress: SendProgress;
  readonly building: Set<Watch>;
  readonly waiting: Set<Watch>;
  enqueuedBytes: number;
  chargedBytes: number;
  /** Whether a reservation was granted since the last sweep. */
  hasProgressed: boolean;
  /** Bytes unsent at the last sweep plus bytes enqueued since. */
  dueBytes: number;
}

export interface FrameBudgetOptions {
  readonly limitBytes: number;
  readonly clock: Pick<Clock, "after">;
  /** A connection that neither builds nor sends a frame for this long counts as stalled. */
  readonly frameTimeoutMs: number;
  /** False if the client may still be waiting for a write's response. */
  readonly mayClose: (connection: ConnectionHandle) => boolean;
}

export class FrameBudget {
  readonly limitBytes: number;
  readonly #options: FrameBudgetOptions;
  readonly #accounts = new WeakMap<ConnectionHandle, Account>();
  /** Accounts with charged bytes, and accounts waiting for budget in round-robin order. */
  readonly #holding = new Set<Account>();
  readonly #waiting = new Set<Account>();
  #bytes = 0;
  #cancelSweep: (() => void) | undefined;

  constructor(options: FrameBudgetOptions) {
    this.limitBytes = options.limitBytes;
    this.#options = options;
  }

  /** Bytes currently charged. */
  get bytes(): number {
    return this.#bytes;
  }

  register(connection: ConnectionHandle, wake: () => void): WatchBudget {
    if (connection.sendProgress === undefined) return UNLIMITED;
    const account = this.#getAccount(connection, connection.sendProgress);
    const watch = { wake, enqueuedBytes: 0 };
    const commit = (byteCount: number) => {
      watch.enqueuedBytes += byteCount;
      account.enqueuedBytes += byteCount;
      account.dueBytes += Math.max(0, byteCount);
      account.building.delete(watch);
      this.#update(account);
    };
    return {
      tryReserve: () => {
        if (account.building.has(watch)) return true;
        account.waiting.add(watch);
        this.#update(account);
        return account.building.has(watch);
      },
      commit,
      close() {
        account.waiting.delete(watch);
        commit(-watch.enqueuedBytes);
      },
    };
  }

  close(): void {
    this.#cancelSweep?.();
  }

  get #isFull(): boolean {
    return this.#bytes + SMALL_FRAME_BYTES > this.limitBytes;
  }

  #getAccount(connection: ConnectionHandle, sendProgress: SendProgress): Account {
    const existing = this.#accounts.get(connection);
    if (existing !== undefined) return existing;
    const [building, waiting] = [new Set<Watch>(), new Set<Watch>()];
    const account = {
      connection,
      sendProgress,
      building,
      waiting,
      enqueuedBytes: 0,
      chargedBytes: 0,
      hasProgressed: true,
      dueBytes: 0,
    };
    this.#accounts.set(connection, account);
    sendProgress.onProgress = () => this.#update(account);
    return account;
  }

  #update(account: Account): void {
    this.#count(account);
    this.#updateQueue(account);
    if (this.#waiting.has(account) && account.chargedBytes < SMALL_FRAME_BYTES) this.#grantOne(account);
    // Round-robin, or a connection that never reads would take all the freed budget.
    for (const next of this.#waiting) {
      if (this.#isFull) return this.#scheduleSweep();
      this.#grantOne(next);
    }
  }

  /** An account blocked by its own client's window is not queued, so it cannot trigger evictions. */
  #updateQueue(account: Account): void {
    if (account.waiting.size > 0 && account.chargedBytes < account.sendProgress.spareBytes) {
      this.#waiting.add(account);
    } else this.#waiting.delete(account);
  }

  #count(account: Account): void {
    const bytes = countUnsentBytes(account) + account.building.size * SMALL_FRAME_BYTES;
    this.#bytes += bytes - account.chargedBytes;
    account.chargedBytes = bytes;
    if (bytes > 0) this.#holding.add(account);
    else this.#holding.delete(account);
  }

  #grantOne(account: Account): void {
    const [watch] = account.waiting;
    if (watch === undefined) return;
    account.waiting.delete(watch);
    account.building.add(watch);
    account.hasProgressed = true;
    this.#count(account);
    this.#waiting.delete(account);
    this.#updateQueue(account);
    watch.wake();
  }

  #scheduleSweep(): void {
    this.#cancelSweep ??= this.#options.clock.after(this.#options.frameTimeoutMs, () => {
      this.#cancelSweep = undefined;
      if (this.#waiting.values().some(({ hasProgressed }) => !hasProgressed)) this.#closeStalled();
      for (const account of this.#holding) {
        account.hasProgressed = false;
        account.dueBytes = countUnsentBytes(account);
      }
      if (this.#waiting.size > 0) this.#scheduleSweep();
    });
  }

  #closeStalled(): void {
    const { frameTimeoutMs, mayClose } = this.#options;
    const stalled = [...this.#holding]
      .filter((one) => isStalled(one) && mayClose(one.connection))
      .sort((one, other) => other.chargedBytes - one.chargedBytes);
    // Their bytes are released asynchronously, when Deno cancels the streams.
    let wantedBytes = this.limitBytes * EVICTION_FRACTION;
    for (const { connection, chargedBytes } of stalled) {
      if (wantedBytes <= 0) return;
      wantedBytes -= chargedBytes;
      connection.closeAsStalled(
        `${chargedBytes} B of watch frames unread while a watch was blocked for ` +
          `${frameTimeoutMs / 1_000} s (limits.frame_timeout_ms)`,
      );
    }
  }
}

/**
 * A slow client that is draining its backlog is not stalled. Progress of less than a frame may be only
 * keepalives.
 */
function isStalled(account: Account): boolean {
  const unsentBytes = countUnsentBytes(account);
  const drainedBytes = account.dueBytes - unsentBytes;
  return !account.hasProgressed && unsentBytes >= SMALL_FRAME_BYTES && drainedBytes < SMALL_FRAME_BYTES;
}

/** Clamped because `sentBytes` includes other partially sent responses, which have their own limits. */
function countUnsentBytes({ enqueuedBytes, sendProgress }: Account): number {
  return Math.max(0, enqueuedBytes - sendProgress.sentBytes);
}
