/**
 * Tracks a listener's connections and enforces their limits and timeouts, so that thousands of idle or
 * trickling (slowloris) connections cannot lock out real clients.
 *
 * There are two connection limits: total, and new (no complete frame accepted yet). A real
 * client sends a frame right away, so a flood of silent connections only evicts its own. At the total limit,
 * a connection from the address with the most connections is evicted.
 *
 * Authenticated connections also count against their token's share (`assignSlot`).
 *
 * One timer sweeps the whole table every few seconds. It closes the connections that have timed out, and
 * sends a keepalive on those that have been quiet for almost 30 s, so that a NAT does not forget an idle
 * watch.
 *
 * @module
 */
import {
  KEEP_ALIVE_MS,
  Pool,
  selectGreediest,
  type Share,
  type ShareHolder,
  type Timers,
  toRateLimitKey,
} from "../runtime/mod.ts";
import type { Connection } from "./connection.ts";
import { formatSize } from "../text/mod.ts";

export interface ConnectionLimits {
  readonly maxConnections: number;
  readonly maxNew: number;
  /** How long an established connection may be idle between frames. */
  readonly idleTimeoutMs: number;
  /**
   * Set on a port that also serves unauthenticated clients, such as health checks. Their connections stay
   * new, but don't count towards `maxConnections`, and have this long to start their first frame.
   */
  readonly firstFrameTimeoutMs?: number;
}

interface ConnectionTableOptions extends ConnectionLimits {
  /**
   * The name of the port's connection limit, for messages. On the client and HTTP ports, it is also the name
   * of the setting for `maxConnections`.
   */
  readonly name: "client_connections" | "peer_connections" | "http_connections";
  /**
   * A pool of connection slots that the client and HTTP ports share. It limits the memory and file
   * descriptors of their authenticated connections together.
   */
  readonly sharedPool: Pool;
  /** Timeout for a frame to complete and, by default, for the first one to start. */
  readonly frameTimeoutMs: number;
  readonly timers: Pick<Timers, "now" | "after">;
  /** Closes a connection that exceeds a connection limit. */
  readonly reject: (connection: Connection, detail: string) => void;
}

/** Why a connection was closed. `docs/reference/limits.md` lists the corresponding limits. */
export type CloseKind =
  /** A connection limit or the memory limit for incomplete frames was exceeded. */
  | "capacity"
  /** Nothing was received within the timeout. */
  | "idle"
  /** A frame was not completed in time. */
  | "incomplete"
  /** The client did not read its responses in time. */
  | "stalled";

/** Connection statistics of one port. */
export interface ConnectionCounts {
  /** Currently open connections, including the `new` ones. */
  readonly open: number;
  readonly new: number;
  /**
   * The number of connections accepted since startup. `closed` is also a total since startup, but counts only
   * evictions and timeouts.
   */
  readonly accepted: number;
  readonly closed: Readonly<Record<CloseKind, number>>;
  /** Bytes currently buffered in incomplete frames. */
  readonly incompleteBytes: number;
}

/** File descriptors to leave free for files, peer links and the runtime. */
const RESERVED_DESCRIPTORS = 64;
const SHORTAGE_MS = 60_000;
/**
 * The minimum interval between two rounds of closing connections for lack of file descriptors, so that closed
 * connections have time to release theirs. It must be shorter than the accept backoff.
 */
const SHED_COOLDOWN_MS = 40;
/** A sweep that is later than this indicates that the process stalled. */
const STALL_THRESHOLD_MS = 100;
/**
 * An incomplete frame's timeout grows by a second each time this many more bytes arrive, but never beyond
 * `frameTimeoutMs` after its last progress. A slow link is thus not mistaken for a slowloris attack.
 */
const MIN_BYTES_PER_SECOND = 64 * 1024;
/**
 * The most connections of a group that are examined to find the idlest, which bounds the work of an eviction
 * in a large table. `SWEPT_PER_MS` bounds the work of the sweeps.
 */
const MAX_EXAMINED = 512;
const SWEPT_PER_MS = 20;
/**
 * The maximum rate of keepalives. Connections that opened together fall quiet together, so their keepalives,
 * and thus the replies, must be spread out.
 */
const KEEP_ALIVES_PER_MS = 2;
/**
 * How long a connection must be quiet before a sweep sends it a keepalive. It is less than `KEEP_ALIVE_MS`
 * because the next sweep can be a frame timeout away.
 */
const QUIET_MS = KEEP_ALIVE_MS - 5_000;
const MIN_KEEP_ALIVE_INTERVAL_MS = 100;

export class ConnectionTable {
  readonly #options: ConnectionTableOptions;
  readonly #connections = new Set<Connection>();
  /** Connections that have not yet had a frame accepted, oldest first. */
  readonly #new = new Set<Connection>();
  readonly #newByAddress = new Map<string, Set<Connection>>();
  readonly #byAddress = new Map<string, Set<Connection>>();
  readonly #byToken = new Map<string, Set<Connection>>();
  readonly #slots = new Map<
    Connection,
    { readonly holder: ShareHolder; readonly socketCount: number }
  >();
  readonly #pool: Pool;
  #acceptedCount = 0;
  readonly #closedCounts: Record<CloseKind, number> = { capacity: 0, idle: 0, incomplete: 0, stalled: 0 };
  #cancelSweep: (() => void) | undefined;
  #incompleteBytes = 0;
  /** The temporarily reduced limit after file descriptors ran out. */
  #shortage: { readonly maxConnections: number; readonly sinceMs: number } | undefined;

  constructor(options: ConnectionTableOptions) {
    this.#options = options;
    this.#pool = new Pool(options.name, options.maxConnections, options.sharedPool.tokenPercent);
  }

  get size(): number {
    return this.#connections.size;
  }

  get counts(): ConnectionCounts {
    return {
      open: this.#connections.size,
      new: this.#new.size,
      accepted: this.#acceptedCount,
      closed: { ...this.#closedCounts },
      incompleteBytes: this.#incompleteBytes,
    };
  }

  /** Adds a connection, and evicts one (possibly the same) if a limit is exceeded. */
  add(connection: Connection): void {
    this.#acceptedCount++;
    this.#connections.add(connection);
    this.#new.add(connection);
    const address = toRateLimitKey(connection.stream.remoteHost);
    addToGroup(this.#byAddress, address, connection);
    addToGroup(this.#newByAddress, address, connection);
    if (this.#connections.size === 1) this.sweep();
    this.#enforceLimits(connection);
  }

  #enforceLimits(connection: Connection): void {
    const { maxNew, maxConnections, firstFrameTimeoutMs } = this.#options;
    const evictFrom = (all: Set<Connection>, byAddress: Map<string, Set<Connection>>, detail: string) => {
      const busiest = byAddress.values().reduce((a, b) => b.size > a.size ? b : a);
      this.evict(findIdlest(busiest) ?? findIdlest(all) ?? connection, detail);
    };
    if (this.#new.size > maxNew) {
      evictFrom(this.#new, this.#newByAddress, `more than ${maxNew} connections without a complete request`);
    } else if (this.size > (this.#reducedLimit ?? maxConnections + (firstFrameTimeoutMs ? maxNew : 0))) {
      if (firstFrameTimeoutMs && this.#new.size > 1) {
        evictFrom(this.#new, this.#newByAddress, this.#describeLimit());
      } else evictFrom(this.#connections, this.#byAddress, this.#describeLimit());
    }
  }

  /**
   * Gives a connection a slot, charged to the token that it authenticated with. At a limit, it evicts the
   * idlest connection that this token may replace. If all of those are busy, it returns the reason with which
   * the caller must reject the new connection.
   */
  assignSlot(connection: Connection, holder: ShareHolder, socketCount = 1): string | undefined {
    this.#release(connection);
    return this.#connections.has(connection) ? this.#charge(connection, holder, socketCount) : undefined;
  }

  /**
   * The groups of connections whose slots a token at its limit may take: its own and, for an admin, those of
   * the token with the most connections.
   */
  findReplaceable({ name, role }: ShareHolder): Set<Connection>[] {
    const own = this.#byToken.get(name) ?? new Set<Connection>();
    const largest = this.#byToken.values().reduce((a, b) => b.size > a.size ? b : a, own);
    return largest === own || role !== "admin" ? [own] : [largest, own];
  }

  /** Closes a connection that exceeds a connection limit. */
  evict(connection: Connection, detail: string): void {
    this.close(connection, "capacity", detail, () => this.#options.reject(connection, detail));
  }

  #describeLimit(): string {
    const { name } = this.#options;
    return `more than ${this.#maxConnections} connections${
      name === "peer_connections" ? "" : ` (limits.${name})`
    }`;
  }

  #charge(connection: Connection, holder: ShareHolder, socketCount: number): string | undefined {
    const own = this.#pool.share(holder);
    const shared = this.#options.sharedPool.share(holder);
    const check = (share: Share, count: number, setting: string) =>
      count > Math.max(0, share.available) ? share.describeLimit("connections", setting) : undefined;
    const detail = check(own, 1, `limits.${this.#options.name} (capped by ulimit -n)`) ??
      check(shared, socketCount, "limits.memory_bytes and ulimit -n") ??
      (this.#slots.size >= this.#maxConnections ? this.#describeLimit() : undefined);
    if (detail !== undefined) {
      const idlest = this.findReplaceable(holder).values().map(findIdlest).find(Boolean);
      if (idlest === undefined) return detail;
      this.evict(idlest, detail);
    }
    own.adjust(1);
    shared.adjust(socketCount);
    this.#slots.set(connection, { holder, socketCount });
    addToGroup(this.#byToken, holder.name, connection);
  }

  #release(connection: Connection): void {
    const slot = this.#slots.get(connection);
    if (slot === undefined) return;
    const { holder, socketCount } = slot;
    this.#slots.delete(connection);
    this.#pool.share(holder).adjust(-1);
    this.#options.sharedPool.share(holder).adjust(-socketCount);
    removeFromGroup(this.#byToken, holder.name, connection);
  }

  /**
   * Handles file descriptor exhaustion, which would otherwise keep the log from opening its next segment. If
   * the table is large enough to be the cause, closes the idlest connections and lowers the limit for a
   * minute. This is reactive because no system call reports the number of free descriptors.
   */
  shedConnections(): void {
    const size = this.#connections.size;
    const nowMs = this.#options.timers.now();
    // Shed at most once per cooldown. Several ports can run out of descriptors at the same time, and shedding
    // for each would evict every client.
    if (size <= RESERVED_DESCRIPTORS || nowMs < (this.#shortage?.sinceMs ?? -Infinity) + SHED_COOLDOWN_MS) {
      return;
    }
    this.#shortage = { maxConnections: size - RESERVED_DESCRIPTORS, sinceMs: nowMs };
    const idle = [...this.#connections].filter((connection) => !connection.session.hasPendingResponses);
    // Evict authenticated clients last. By idle time alone, a quiet watcher would be evicted before the flood
    // of new connections that used up the descriptors.
    const priority = (connection: Connection) => Number(!this.#new.has(connection));
    idle.sort((a, b) => priority(a) - priority(b) || a.lastContactMs - b.lastContactMs);
    for (const connection of idle.slice(0, RESERVED_DESCRIPTORS)) {
      this.close(connection, "capacity", "out of file descriptors (ulimit -n)");
    }
  }

  get #reducedLimit(): number | undefined {
    const shortage = this.#shortage;
    return shortage && this.#options.timers.now() <= shortage.sinceMs + SHORTAGE_MS
      ? shortage.maxConnections
      : undefined;
  }

  get #maxConnections(): number {
    return this.#reducedLimit ?? this.#options.maxConnections;
  }

  /**
   * Updates the table after a connection has processed input, and evicts connections if incomplete frames
   * hold too much memory.
   *
   * @param deltaBytes the change in the size of the connection's incomplete frame
   */
  recordInput(connection: Connection, deltaBytes: number): void {
    if (this.#new.size > 0 && connection.hasCompletedFrame && connection.session.isAccepted) {
      this.#establish(connection);
    }
    if (deltaBytes === 0 || !this.#connections.has(connection)) return;
    this.#incompleteBytes += deltaBytes;
    const { pool } = connection.account.share;
    while (this.#incompleteBytes > pool.capacity && this.#evictIncomplete(pool));
  }

  /**
   * Closes one connection if incomplete frames exceed the pool's capacity, and returns whether it did. This
   * bounds the memory held by clients that start large frames and never finish them. The oldest incomplete
   * frame of the token that holds the most is evicted first, since a real client finishes quickly.
   */
  #evictIncomplete(pool: Pool): boolean {
    const holders = [...this.#connections].filter(({ incomplete, account }) =>
      incomplete && account.share.pool === pool
    );
    if (holders.reduce((sum, { incomplete }) => sum + incomplete!.bytes, 0) <= pool.capacity) return false;
    const oldest = selectGreediest(
      holders,
      ({ account }) => account.share,
      ({ incomplete }) => incomplete!.bytes,
    )
      .reduce((a, b) => b.incomplete!.sinceMs < a.incomplete!.sinceMs ? b : a);
    const most = `${this.#slots.get(oldest)?.holder.name ?? "unauthenticated clients"} sent the most`;
    this.close(
      oldest,
      "capacity",
      `incomplete frames exceed ${formatSize(pool.capacity)} (limits.memory_bytes); ${most}`,
    );
    return true;
  }

  #establish(connection: Connection): void {
    if (!this.#new.delete(connection)) return;
    removeFromGroup(this.#newByAddress, toRateLimitKey(connection.stream.remoteHost), connection);
  }

  delete(connection: Connection): void {
    if (!this.#connections.delete(connection)) return;
    this.#release(connection);
    this.#establish(connection);
    removeFromGroup(this.#byAddress, toRateLimitKey(connection.stream.remoteHost), connection);
    this.#incompleteBytes -= connection.incomplete?.bytes ?? 0;
    if (this.#connections.size === 0) this.#cancelSweep?.();
  }

  [Symbol.iterator](): Iterator<Connection> {
    return this.#connections.values();
  }

  /** Closes timed-out connections, keeps quiet ones alive, and schedules the next sweep. */
  sweep(): void {
    this.#cancelSweep?.();
    const nowMs = this.#options.timers.now();
    // Sweep again after at most `frameTimeoutMs`. That is the shortest kind of timeout, so a timeout that
    // starts between two sweeps cannot expire before the second.
    let waitMs = this.#options.frameTimeoutMs;
    for (const connection of [...this.#connections]) {
      const timeout = this.#nextTimeout(connection, nowMs);
      if (timeout === undefined) continue;
      if (timeout.remainingMs < 0) this.close(connection, timeout.kind, timeout.detail);
      else waitMs = Math.min(waitMs, timeout.remainingMs);
    }
    waitMs = Math.min(waitMs, this.#sendKeepAlives(nowMs));
    if (this.#connections.size > 0) {
      this.#sweepAfter(Math.max(Math.ceil(waitMs) + 1, this.size / SWEPT_PER_MS));
    }
  }

  /**
   * Sends keepalives on a limited number of the connections that are due for one, quietest first. Returns the
   * milliseconds until the others need another sweep, or Infinity if there are none.
   */
  #sendKeepAlives(nowMs: number): number {
    const dueSinceMs = nowMs - QUIET_MS;
    const due = [...this.#connections].filter(({ quietSinceMs }) => quietSinceMs <= dueSinceMs);
    due.sort((a, b) => a.quietSinceMs - b.quietSinceMs);
    const intervalMs = Math.max(MIN_KEEP_ALIVE_INTERVAL_MS, this.size / SWEPT_PER_MS);
    for (const connection of due.splice(0, KEEP_ALIVES_PER_MS * intervalMs)) connection.keepAlive();
    return due.length > 0 ? intervalMs : Infinity;
  }

  /**
   * Schedules the next sweep. After a process stall, timers fire before sockets are read, so active clients
   * look idle. A late sweep is therefore postponed by its lateness, but only once: a node that is always late
   * must still enforce timeouts.
   */
  #sweepAfter(waitMs: number): void {
    const { timers, frameTimeoutMs } = this.#options;
    const dueMs = timers.now() + waitMs;
    this.#cancelSweep = timers.after(waitMs, () => {
      const lateMs = Math.ceil(timers.now() - dueMs);
      if (lateMs <= STALL_THRESHOLD_MS) this.sweep();
      else this.#cancelSweep = timers.after(Math.min(lateMs, frameTimeoutMs), () => this.sweep());
    });
  }

  /**
   * The timeout that will close the connection if it sees no further activity. It has a `detail` if it needs
   * a warning.
   */
  #nextTimeout(
    connection: Connection,
    nowMs: number,
  ): { readonly kind: CloseKind; readonly remainingMs: number; readonly detail?: string } | undefined {
    const { frameTimeoutMs, firstFrameTimeoutMs, idleTimeoutMs } = this.#options;
    const { incomplete, lastContactMs, hasCompletedFrame } = connection;
    if (connection.session.hasPendingResponses) return undefined;
    if (incomplete !== undefined) {
      const { sinceMs, progressMs, bytes } = incomplete;
      const creditMs = Math.min(Math.floor(bytes / MIN_BYTES_PER_SECOND) * 1_000, progressMs - sinceMs);
      const remainingMs = sinceMs + creditMs + frameTimeoutMs - nowMs;
      const detail = `incomplete frame: ${bytes} B after ${frameTimeoutMs / 1000} s`;
      return { kind: "incomplete", remainingMs, detail };
    }
    const isServed = firstFrameTimeoutMs ? hasCompletedFrame : !this.#new.has(connection);
    const remainingMs = lastContactMs + (isServed ? idleTimeoutMs : firstFrameTimeoutMs ?? frameTimeoutMs) -
      nowMs;
    // Omit `detail`, so that no warning is logged. It is normal for a client to idle after a request, for
    // example at a prompt, and it reconnects for its next request.
    if (isServed) return { kind: "idle", remainingMs };
    return { kind: "idle", remainingMs, detail: `idle for ${Math.round((nowMs - lastContactMs) / 1000)} s` };
  }

  /** Closes and counts a connection that violates a limit. Logs a warning if there is a `detail`. */
  close(
    connection: Connection,
    kind: CloseKind,
    detail: string | undefined,
    close = () => connection.close(),
  ): void {
    if (connection.isClosed) return;
    this.#closedCounts[kind]++;
    this.delete(connection);
    close();
    if (detail !== undefined) connection.warn(kind, `closed, ${detail}`);
  }
}

/**
 * Finds a group's idlest connection that has no pending responses. In a large group, each call examines only
 * the next `MAX_EXAMINED` connections.
 */
function findIdlest(group: Set<Connection>): Connection | undefined {
  let idlest: Connection | undefined;
  for (const connection of group.values().take(MAX_EXAMINED).toArray()) {
    if (group.size > MAX_EXAMINED && group.delete(connection)) group.add(connection);
    if (idlest !== undefined && connection.lastContactMs >= idlest.lastContactMs) continue;
    if (!connection.session.hasPendingResponses) idlest = connection;
  }
  return idlest;
}

function addToGroup<Item>(groups: Map<string, Set<Item>>, key: string, item: Item): void {
  groups.getOrInsertComputed(key, () => new Set()).add(item);
}

function removeFromGroup<Item>(groups: Map<string, Set<Item>>, key: string, item: Item): void {
  const group = groups.get(key);
  if (group?.delete(item) && group.size === 0) groups.delete(key);
}
