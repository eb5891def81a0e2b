/**
 * Tracks a listener's connections and enforces their limits and timeouts, so that thousands of idle or
 * trickling (slowloris) connections cannot lock out real clients.
 *
 * There are two connection limits: total, and new (no complete frame accepted yet). A real
 * client sends a frame right away, so a flood of silent connections only evicts its own. At the total limit,
 * a connection from the address with the most connections is evicted.
 *
 * Authenticated connections also count against their token's share (`admit`).
 *
 * @module
 */
import {
  type Holder,
  Pool,
  selectGreediest,
  type Share,
  type Timers,
  toRateLimitKey,
} from "../runtime/mod.ts";
import type { TrackedConnection } from "./tracked_connection.ts";

export interface ConnectionTableOptions<Connection = TrackedConnection> {
  /** For messages. On the ports for clients, it is also the setting for `maxConnections`. */
  readonly name: "client_connections" | "peer_connections" | "http_connections";
  readonly maxConnections: number;
  readonly maxNew: number;
  /** The memory and descriptors that admitted connections share with those of the other port. */
  readonly sharedPool?: Pool;
  /** Limit on buffered incomplete frames, across all connections. */
  readonly maxIncompleteBytes: number;
  /** Timeout for a frame to complete and, by default, for the first one to start. */
  readonly frameTimeoutMs: number;
  readonly firstFrameTimeoutMs?: number;
  /** How long an established connection may be idle between frames or leave its responses unread. */
  readonly idleTimeoutMs: number;
  /**
   * Whether others are waiting for memory held by unfinished writes. If so, the frame timeout also applies to
   * writes.
   */
  readonly hasMemoryPressure?: (connection: Connection) => boolean;
  readonly timers: Pick<Timers, "now" | "after">;
  /** Closes a connection that exceeds a connection limit, after sending it `detail`. By default nothing is sent. */
  readonly reject?: (connection: Connection, detail: string) => void;
  readonly onClosed: (kind: CloseKind, luid: string, detail: string) => void;
}

/** Why a connection was closed. `docs/operating/security.md` lists the corresponding limits. */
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
  /** `accepted` and `closed` are totals since startup. `closed` counts only evictions and timeouts. */
  readonly accepted: number;
  readonly closed: Readonly<Record<CloseKind, number>>;
  /** Bytes currently buffered in incomplete frames. */
  readonly incompleteBytes: number;
}

/** File descriptors to leave free for files, peer links and the runtime. */
const RESERVED_DESCRIPTORS = 64;
const SHORTAGE_MS = 60_000;
/** Time for closed connections to release their descriptors. Must be shorter than the accept backoff. */
const SHED_COOLDOWN_MS = 40;
/** A sweep that is later than this indicates that the process stalled. */
const STALL_THRESHOLD_MS = 100;
/** Each of these that arrives gives a frame another second, so a slow link is not mistaken for slowloris. */
const MIN_BYTES_PER_SECOND = 64 * 1024;
/** These bound the work of an eviction and of the sweeps in a large table. */
const MAX_EXAMINED = 512;
const SWEPT_PER_MS = 20;

export class ConnectionTable<Connection extends TrackedConnection> {
  readonly #options: ConnectionTableOptions<Connection>;
  readonly #connections = new Set<Connection>();
  /** Connections that are not yet established, oldest first. */
  readonly #new = new Set<Connection>();
  readonly #byAddress = new Map<string, Set<Connection>>();
  readonly #byToken = new Map<string, Set<Connection>>();
  readonly #admissions = new Map<Connection, { readonly holder: Holder; readonly socketCount: number }>();
  readonly #pool: Pool;
  #acceptedCount = 0;
  readonly #closedCounts: Record<CloseKind, number> = { capacity: 0, idle: 0, incomplete: 0, stalled: 0 };
  #cancelSweep: (() => void) | undefined;
  #isClosed = false;
  #incompleteBytes = 0;
  /** The temporarily reduced limit after file descriptors ran out. */
  #shortage: { readonly maxConnections: number; readonly sinceMs: number } | undefined;

  constructor(options: ConnectionTableOptions<Connection>) {
    this.#options = options;
    this.#pool = new Pool(options.name, options.maxConnections, options.sharedPool?.tokenPercent);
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
    // The listener may have closed just after it accepted this connection.
    if (this.#isClosed) return connection.close();
    this.#connections.add(connection);
    if (!connection.isEstablished) this.#new.add(connection);
    addToGroup(this.#byAddress, toRateLimitKey(connection.stream.remoteHost), connection);
    connection.onIncompleteBytes = (bytes) => this.#trackIncompleteBytes(bytes);
    connection.onEstablished = () => void this.#new.delete(connection);
    if (this.#connections.size === 1) this.sweep();
    this.#enforceLimits(connection);
  }

  #enforceLimits(connection: Connection): void {
    const { maxNew } = this.#options;
    if (this.#new.size > maxNew) {
      const oldest = this.#new.values().find((other) => !other.hasPendingResponses()) ?? connection;
      return this.evict(oldest, `more than ${maxNew} connections without a complete request`);
    }
    if (this.#connections.size <= this.#maxConnections) return;
    const busiest = this.#byAddress.values().reduce((a, b) => b.size > a.size ? b : a);
    this.evict(findIdlest(busiest) ?? findIdlest(this.#connections) ?? connection, this.#describeLimit());
  }

  /**
   * Charges a connection to the token that it authenticated with. At a limit, evicts the idlest of those it may replace. If all
   * are busy, returns the reason with which the caller must reject this one.
   */
  admit(connection: Connection, holder: Holder, socketCount = 1): string | undefined {
    this.#release(connection);
    return this.#connections.has(connection) ? this.#charge(connection, holder, socketCount) : undefined;
  }

  /**
   * Moves a connection that has completed a request here from `source`, and admits it. If a limit is reached and no
   * connection can be evicted, leaves it there and returns the reason.
   */
  tryTransfer(
    connection: Connection,
    holder: Holder,
    source: ConnectionTable<Connection>,
  ): string | undefined {
    connection.recordRead(true, 0);
    const detail = this.#charge(connection, holder, 1);
    if (detail !== undefined) return detail;
    source.delete(connection);
    this.add(connection);
  }

  /** The connections whose slots a token at its limit may take: its own and, for an admin, those of the greediest. */
  findReplaceable({ name, role }: Holder): Set<Connection>[] {
    const own = this.#byToken.get(name) ?? new Set<Connection>();
    const largest = this.#byToken.values().reduce((a, b) => b.size > a.size ? b : a, own);
    return largest === own || role !== "admin" ? [own] : [largest, own];
  }

  /** Closes a connection that exceeds a connection limit. */
  evict(connection: Connection, detail: string): void {
    this.#close(connection, "capacity", detail, this.#options.reject);
  }

  #describeLimit(): string {
    const { name } = this.#options;
    return `more than ${this.#maxConnections} connections${
      name === "peer_connections" ? "" : ` (limits.${name})`
    }`;
  }

  #charge(connection: Connection, holder: Holder, socketCount: number): string | undefined {
    const [own, shared] = [this.#pool.share(holder), this.#options.sharedPool?.share(holder)];
    const check = (share: Share | undefined, count: number, setting: string) =>
      share && count > Math.max(0, share.available) ? share.describeLimit("connections", setting) : undefined;
    const detail = check(own, 1, `limits.${this.#options.name} (capped by ulimit -n)`) ??
      check(shared, socketCount, "limits.memory_bytes and ulimit -n") ??
      (this.#admissions.size >= this.#maxConnections ? this.#describeLimit() : undefined);
    if (detail !== undefined) {
      const idlest = this.findReplaceable(holder).values().map(findIdlest).find(Boolean);
      if (idlest === undefined) return detail;
      this.evict(idlest, detail);
    }
    own.adjust(1);
    shared?.adjust(socketCount);
    this.#admissions.set(connection, { holder, socketCount });
    addToGroup(this.#byToken, holder.name, connection);
  }

  #release(connection: Connection): void {
    const admission = this.#admissions.get(connection);
    if (admission === undefined) return;
    const { holder, socketCount } = admission;
    this.#admissions.delete(connection);
    this.#pool.share(holder).adjust(-1);
    this.#options.sharedPool?.share(holder).adjust(-socketCount);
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
    // Several ports can fail simultaneously. Shedding for each would evict every client.
    if (size <= RESERVED_DESCRIPTORS || nowMs < (this.#shortage?.sinceMs ?? -Infinity) + SHED_COOLDOWN_MS) {
      return;
    }
    this.#shortage = { maxConnections: size - RESERVED_DESCRIPTORS, sinceMs: nowMs };
    const idle = [...this.#connections].filter((connection) => !connection.hasPendingResponses());
    // Evict authenticated clients last: a watcher is always idler than the flood that used up the
    // descriptors.
    const priority = (connection: Connection) => Number(connection.isEstablished);
    idle.sort((a, b) => priority(a) - priority(b) || a.lastContactMs - b.lastContactMs);
    for (const connection of idle.slice(0, RESERVED_DESCRIPTORS)) {
      this.#close(connection, "capacity", "out of file descriptors (ulimit -n)");
    }
  }

  get #maxConnections(): number {
    const { maxConnections, timers } = this.#options;
    if (this.#shortage === undefined || timers.now() > this.#shortage.sinceMs + SHORTAGE_MS) {
      return maxConnections;
    }
    return this.#shortage.maxConnections;
  }

  /**
   * Bounds the memory held by clients that start large frames and never finish them. The oldest incomplete
   * frame of the token that holds the most is evicted first, since a real client finishes quickly.
   */
  #trackIncompleteBytes(bytes: number): void {
    this.#incompleteBytes += bytes;
    const { maxIncompleteBytes } = this.#options;
    while (this.#incompleteBytes > maxIncompleteBytes) {
      const sinceMs = ({ incomplete }: Connection) => incomplete?.sinceMs ?? Infinity;
      const getToken = (connection: Connection) => this.#admissions.get(connection)?.holder.name;
      const holders = this.#connections.values().filter(({ incomplete }) => incomplete !== undefined);
      const oldest = selectGreediest(holders, getToken, ({ incomplete }) => incomplete?.bytes ?? 0)
        .reduce((a, b) => sinceMs(b) < sinceMs(a) ? b : a);
      const most = `${getToken(oldest) ?? "unauthenticated clients"} sent the most`;
      this.#close(
        oldest,
        "capacity",
        `incomplete frames exceed ${maxIncompleteBytes} B (limits.memory_bytes); ${most}`,
      );
    }
  }

  delete(connection: Connection): void {
    if (!this.#connections.delete(connection)) return;
    this.#release(connection);
    this.#new.delete(connection);
    removeFromGroup(this.#byAddress, toRateLimitKey(connection.stream.remoteHost), connection);
    connection.onIncompleteBytes = connection.onEstablished = () => {};
    this.#incompleteBytes -= connection.incomplete?.bytes ?? 0;
    if (this.#connections.size > 0) return;
    this.#cancelSweep?.();
  }

  [Symbol.iterator](): Iterator<Connection> {
    return this.#connections.values();
  }

  /** Closes all connections, including any added later. */
  closeAll(): void {
    this.#isClosed = true;
    for (const connection of [...this.#connections]) {
      this.delete(connection);
      connection.close();
    }
  }

  /** Closes timed-out connections and schedules the next sweep. */
  sweep(): void {
    this.#cancelSweep?.();
    const nowMs = this.#options.timers.now();
    // A connection that goes idle after this sweep cannot expire before the shortest timeout.
    let waitMs = this.#options.frameTimeoutMs;
    // Decide first: a close wakes the waiters, which would spare the remaining slow readers.
    const timeouts = [...this.#connections].map((each) => [each, this.#nextTimeout(each, nowMs)] as const);
    for (const [connection, timeout] of timeouts) {
      if (timeout === undefined) continue;
      if (timeout.remainingMs < 0) this.#close(connection, timeout.kind, timeout.detail);
      else waitMs = Math.min(waitMs, timeout.remainingMs);
    }
    if (this.#connections.size > 0) {
      this.#sweepAfter(Math.max(Math.ceil(waitMs) + 1, this.size / SWEPT_PER_MS));
    }
  }

  /**
   * After a process stall, timers fire before sockets are read, so active clients look idle. A late sweep is
   * therefore postponed by its lateness, but only once: a node that is always late must still enforce
   * timeouts.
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

  /** The timeout that will close the connection if it sees no further activity. */
  #nextTimeout(
    connection: Connection,
    nowMs: number,
  ): { readonly kind: CloseKind; readonly remainingMs: number; readonly detail: string } | undefined {
    const { frameTimeoutMs, firstFrameTimeoutMs = frameTimeoutMs, idleTimeoutMs, hasMemoryPressure } =
      this.#options;
    const { incomplete, lastContactMs, isEstablished, writeProgressMs, writeStartMs } = connection;
    if (writeStartMs !== undefined && hasMemoryPressure?.(connection)) {
      const remainingMs = writeStartMs + frameTimeoutMs - nowMs;
      const detail = `response not read within ${frameTimeoutMs / 1000} s under memory pressure`;
      return { kind: "stalled", remainingMs, detail };
    }
    if (writeProgressMs !== undefined) {
      // Otherwise a client that never reads would hold its connection slot and buffers forever.
      const remainingMs = writeProgressMs + idleTimeoutMs - nowMs;
      return {
        kind: "stalled",
        remainingMs,
        detail: `responses not read for ${idleTimeoutMs / 1000} s`,
      };
    }
    if (connection.hasPendingResponses()) return undefined;
    if (incomplete !== undefined) {
      const { sinceMs, progressMs, bytes } = incomplete;
      const creditMs = Math.min(Math.floor(bytes / MIN_BYTES_PER_SECOND) * 1_000, progressMs - sinceMs);
      const remainingMs = sinceMs + creditMs + frameTimeoutMs - nowMs;
      const detail = `incomplete frame: ${bytes} B after ${frameTimeoutMs / 1000} s`;
      return { kind: "incomplete", remainingMs, detail };
    }
    const remainingMs = lastContactMs + (isEstablished ? idleTimeoutMs : firstFrameTimeoutMs) - nowMs;
    return { kind: "idle", remainingMs, detail: `idle for ${Math.round((nowMs - lastContactMs) / 1000)} s` };
  }

  /** Closes and counts a connection for a violation that the caller detected. */
  closeAs(kind: CloseKind, connection: Connection, detail: string): void {
    if (this.#connections.has(connection)) this.#close(connection, kind, detail);
  }

  #close(
    connection: Connection,
    kind: CloseKind,
    detail: string,
    reject?: ConnectionTableOptions<Connection>["reject"],
  ): void {
    this.#closedCounts[kind]++;
    this.delete(connection);
    if (reject === undefined) connection.close();
    else reject(connection, detail);
    this.#options.onClosed(kind, connection.luid, detail);
  }
}

/** The idlest connection without pending responses. Of a large group, each call examines the next part. */
function findIdlest<Connection extends TrackedConnection>(group: Set<Connection>): Connection | undefined {
  let idlest: Connection | undefined;
  for (const connection of group.values().take(MAX_EXAMINED).toArray()) {
    if (group.size > MAX_EXAMINED && group.delete(connection)) group.add(connection);
    if (idlest !== undefined && connection.lastContactMs >= idlest.lastContactMs) continue;
    if (!connection.hasPendingResponses()) idlest = connection;
  }
  return idlest;
}

function addToGroup<Item>(groups: Map<string, Set<Item>>, key: string, item: Item): void {
  groups.set(key, (groups.get(key) ?? new Set<Item>()).add(item));
}

function removeFromGroup<Item>(groups: Map<string, Set<Item>>, key: string, item: Item): void {
  const group = groups.get(key);
  if (group?.delete(item) && group.size === 0) groups.delete(key);
}
