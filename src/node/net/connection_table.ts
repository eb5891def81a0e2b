/**
 * Tracks a listener's connections and enforces their limits and timeouts, so that thousands of idle or
 * trickling (slowloris) connections cannot lock out real clients.
 *
 * There are three connection limits: total, per address, and new (no complete frame accepted yet). A real
 * client sends a frame right away, so a flood of silent connections only evicts its own. At the total limit,
 * a connection from the address with the most connections is evicted.
 *
 * Authenticated connections also count against their token's limits (`admit`).
 *
 * @module
 */
import type { Identity } from "../../auth/mod.ts";
import type { Limits } from "../../config/mod.ts";
import { toRateLimitKey } from "./addresses.ts";
import type { Timers } from "../platform.ts";
import type { TrackedConnection } from "./tracked_connection.ts";

export interface ConnectionTableOptions<Connection = TrackedConnection> {
  /** The configuration key of `maxConnections`, for messages. */
  readonly setting: "client_connections" | "peer_connections" | "http_connections";
  readonly maxConnections: number;
  readonly maxPerAddress: number;
  readonly maxNew: number;
  /** Percentage of `maxConnections` that one token may hold. Default: 100. */
  readonly tokenPercent?: number;
  /** Limit on buffered incomplete frames, across all connections. */
  readonly maxIncompleteBytes: number;
  /** Timeout for the first frame to start, and for any frame to complete. */
  readonly frameTimeoutMs: number;
  /** How long an established connection may be idle between frames or leave its responses unread. */
  readonly idleTimeoutMs: number;
  /**
   * Whether others are waiting for memory held by unfinished writes. If so, the frame timeout also applies to
   * writes.
   */
  readonly hasMemoryPressure?: () => boolean;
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

export function getConnectionLimits(
  limits: Limits,
  setting: ConnectionTableOptions["setting"],
): Pick<ConnectionTableOptions, "setting" | "maxConnections" | "maxPerAddress" | "maxNew" | "tokenPercent"> {
  const {
    clientConnections,
    peerConnections,
    httpConnections,
    connectionsPerAddress,
    pendingConnections,
    tokenPercent,
  } = limits;
  const maxConnections = {
    client_connections: clientConnections,
    peer_connections: peerConnections,
    http_connections: httpConnections,
  }[setting];
  return {
    setting,
    maxConnections,
    maxPerAddress: connectionsPerAddress,
    maxNew: pendingConnections,
    tokenPercent,
  };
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
/** What all non-admin tokens together may hold. The rest is reserved for admins and health checks. */
const NON_ADMIN_FRACTION = 15 / 16;
/** What one token may hold of the per-address limit. Behind a proxy, all tokens have the same address. */
const TOKEN_ADDRESS_FRACTION = 7 / 8;

export class ConnectionTable<Connection extends TrackedConnection> {
  readonly #options: ConnectionTableOptions<Connection>;
  readonly #connections = new Set<Connection>();
  /** Connections that are not yet established, oldest first. */
  readonly #new = new Set<Connection>();
  readonly #perAddress = new Map<string, number>();
  /** The connections that count against each token limit, keyed by the limit's description. */
  readonly #groups = new Map<string, Set<Connection>>();
  readonly #groupNames = new Map<Connection, readonly string[]>();
  #acceptedCount = 0;
  readonly #closedCounts: Record<CloseKind, number> = { capacity: 0, idle: 0, incomplete: 0, stalled: 0 };
  #cancelSweep: (() => void) | undefined;
  #isClosed = false;
  #incompleteBytes = 0;
  /** The temporarily reduced limit after file descriptors ran out. */
  #shortage: { readonly maxConnections: number; readonly sinceMs: number } | undefined;

  constructor(options: ConnectionTableOptions<Connection>) {
    this.#options = options;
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
    const address = toRateLimitKey(connection.stream.remoteHost);
    const count = (this.#perAddress.get(address) ?? 0) + 1;
    this.#perAddress.set(address, count);
    connection.onIncompleteBytes = (bytes) => this.#trackIncompleteBytes(bytes);
    connection.onEstablished = () => void this.#new.delete(connection);
    if (this.#connections.size === 1) this.sweep();
    this.#enforceLimits(connection, address, count);
  }

  #enforceLimits(connection: Connection, address: string, count: number): void {
    const { maxPerAddress, maxNew, reject } = this.#options;
    if (count > maxPerAddress) {
      const detail = this.#describeLimit(address);
      return this.#close(this.#findEvictionCandidate(address) ?? connection, "capacity", detail, reject);
    }
    if (this.#new.size > maxNew) {
      const oldest = this.#new.values().find((other) => !other.hasPendingResponses()) ?? connection;
      const detail =
        `more than ${maxNew} connections without a complete request (limits.pending_connections)`;
      return this.#close(oldest, "capacity", detail, reject);
    }
    if (this.#connections.size <= this.#maxConnections) return;
    const [busiestAddress] = [...this.#perAddress].reduce((a, b) => b[1] > a[1] ? b : a);
    const candidate = this.#findEvictionCandidate(busiestAddress) ?? this.#findEvictionCandidate(undefined);
    this.#close(candidate ?? connection, "capacity", this.#describeLimit(undefined), reject);
  }

  /**
   * Charges a connection to the identity that it authenticated as. At a limit, evicts the idlest connection that counts
   * against that limit. If all are busy, returns the reason with which the caller must reject this one.
   */
  admit(connection: Connection, identity: Pick<Identity, "name" | "role">): string | undefined {
    this.#leaveGroups(connection);
    return this.#connections.has(connection) ? this.#joinGroups(connection, identity) : undefined;
  }

  /**
   * Moves a connection that has completed a request here from `source`, and admits it. If a limit is reached and no
   * connection can be evicted, leaves it there and returns the reason.
   */
  tryTransfer(
    connection: Connection,
    identity: Pick<Identity, "name" | "role">,
    source: ConnectionTable<Connection>,
  ): string | undefined {
    connection.recordRead(true, 0);
    const detail = this.#freeSlot(toRateLimitKey(connection.stream.remoteHost)) ??
      this.#joinGroups(connection, identity);
    if (detail !== undefined) return detail;
    source.delete(connection);
    this.add(connection);
  }

  #freeSlot(address: string): string | undefined {
    const isAddressFull = (this.#perAddress.get(address) ?? 0) >= this.#options.maxPerAddress;
    if (!isAddressFull && this.#connections.size < this.#maxConnections) return undefined;
    const scope = isAddressFull ? address : undefined;
    const idlest = this.#findEvictionCandidate(scope);
    if (idlest === undefined) return this.#describeLimit(scope);
    this.evict(idlest, this.#describeLimit(scope));
  }

  #describeLimit(address: string | undefined): string {
    const { setting, maxPerAddress } = this.#options;
    return address === undefined
      ? `more than ${this.#maxConnections} connections (limits.${setting})`
      : `more than ${maxPerAddress} connections from ${address} (limits.connections_per_address)`;
  }

  #joinGroups(connection: Connection, { name, role }: Pick<Identity, "name" | "role">): string | undefined {
    if (role === "admin") return undefined;
    const { setting, maxPerAddress, tokenPercent = 100 } = this.#options;
    const from = `from ${toRateLimitKey(connection.stream.remoteHost)} (limits.connections_per_address)`;
    const limits = new Map([
      [
        `token ${name} (limits.token_percent of limits.${setting})`,
        this.#maxConnections * tokenPercent / 100,
      ],
      [`token ${name} ${from}`, maxPerAddress * TOKEN_ADDRESS_FRACTION],
      [`non-admin tokens ${from}`, maxPerAddress * NON_ADMIN_FRACTION],
      [`non-admin tokens (limits.${setting})`, this.#maxConnections * NON_ADMIN_FRACTION],
    ]);
    for (const [groupName, limit] of limits) {
      const group = this.#groups.get(groupName);
      if (group === undefined || group.size + 1 <= limit) continue;
      const detail = `more than ${group.size} connections for ${groupName}`;
      const idlest = this.#findEvictionCandidate(undefined, group);
      if (idlest === undefined) return detail;
      this.evict(idlest, detail);
    }
    this.#groupNames.set(connection, [...limits.keys()]);
    for (const groupName of limits.keys()) {
      this.#groups.set(groupName, (this.#groups.get(groupName) ?? new Set<Connection>()).add(connection));
    }
  }

  /** Closes a connection that exceeds a connection limit. */
  evict(connection: Connection, detail: string): void {
    this.#close(connection, "capacity", detail, this.#options.reject);
  }

  #leaveGroups(connection: Connection): void {
    for (const groupName of this.#groupNames.get(connection) ?? []) {
      const group = this.#groups.get(groupName);
      group?.delete(connection);
      if (group?.size === 0) this.#groups.delete(groupName);
    }
    this.#groupNames.delete(connection);
  }

  /** Finds the idlest connection without pending responses, optionally restricted to one address. */
  #findEvictionCandidate(address: string | undefined, among = this.#connections): Connection | undefined {
    let candidate: Connection | undefined;
    for (const connection of among) {
      if (candidate !== undefined && connection.lastContactMs >= candidate.lastContactMs) continue;
      if (address !== undefined && toRateLimitKey(connection.stream.remoteHost) !== address) continue;
      if (!connection.hasPendingResponses()) candidate = connection;
    }
    return candidate;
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
   * frame is evicted first, since a real client finishes quickly.
   */
  #trackIncompleteBytes(bytes: number): void {
    this.#incompleteBytes += bytes;
    const { maxIncompleteBytes } = this.#options;
    while (this.#incompleteBytes > maxIncompleteBytes) {
      const sinceMs = ({ incomplete }: Connection) => incomplete?.sinceMs ?? Infinity;
      const oldest = [...this.#connections].reduce((a, b) => sinceMs(b) < sinceMs(a) ? b : a);
      this.#close(
        oldest,
        "capacity",
        `incomplete frames exceed ${maxIncompleteBytes} B (limits.memory_bytes)`,
      );
    }
  }

  delete(connection: Connection): void {
    if (!this.#connections.delete(connection)) return;
    this.#leaveGroups(connection);
    this.#new.delete(connection);
    const address = toRateLimitKey(connection.stream.remoteHost);
    const remaining = (this.#perAddress.get(address) ?? 0) - 1;
    if (remaining > 0) this.#perAddress.set(address, remaining);
    else this.#perAddress.delete(address);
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
    // Sample once: the first close wakes the waiters, which would spare the remaining slow readers.
    const hasMemoryPressure = this.#options.hasMemoryPressure?.() === true;
    for (const connection of [...this.#connections]) {
      const timeout = this.#nextTimeout(connection, nowMs, hasMemoryPressure);
      if (timeout === undefined) continue;
      if (timeout.remainingMs < 0) this.#close(connection, timeout.kind, timeout.detail);
      else waitMs = Math.min(waitMs, timeout.remainingMs);
    }
    if (this.#connections.size > 0) this.#sweepAfter(Math.ceil(waitMs) + 1);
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
    hasMemoryPressure: boolean,
  ): { readonly kind: CloseKind; readonly remainingMs: number; readonly detail: string } | undefined {
    const { frameTimeoutMs, idleTimeoutMs } = this.#options;
    const { incomplete, lastContactMs, isEstablished, writeProgressMs, writeStartMs } = connection;
    if (writeStartMs !== undefined && hasMemoryPressure) {
      const remainingMs = writeStartMs + frameTimeoutMs - nowMs;
      const detail = `response not read within ${frameTimeoutMs / 1000} s under memory pressure ` +
        "(limits.frame_timeout_ms)";
      return { kind: "stalled", remainingMs, detail };
    }
    if (writeProgressMs !== undefined) {
      // Otherwise a client that never reads would hold its connection slot and buffers forever.
      const remainingMs = writeProgressMs + idleTimeoutMs - nowMs;
      return {
        kind: "stalled",
        remainingMs,
        detail: `responses not read for ${idleTimeoutMs / 1000} s (limits.idle_timeout_ms)`,
      };
    }
    if (connection.hasPendingResponses()) return undefined;
    if (incomplete !== undefined) {
      const { sinceMs, progressMs, bytes } = incomplete;
      const creditMs = Math.min(Math.floor(bytes / MIN_BYTES_PER_SECOND) * 1_000, progressMs - sinceMs);
      const remainingMs = sinceMs + creditMs + frameTimeoutMs - nowMs;
      const detail = `incomplete frame: ${bytes} B after ${frameTimeoutMs / 1000} s ` +
        "(limits.frame_timeout_ms)";
      return { kind: "incomplete", remainingMs, detail };
    }
    const remainingMs = lastContactMs + (isEstablished ? idleTimeoutMs : frameTimeoutMs) - nowMs;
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
