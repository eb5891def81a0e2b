/**
 * Holds the open connections of one listener and closes idle ones. Ten thousand connections that send nothing, or one
 * byte a second, must not keep out clients with real requests.
 *
 * There are three limits for their number: for all, for those of one address, and for new ones, which have not sent
 * anything whole. A client speaks at once and leaves the new ones behind, so a flood of silent connections only replaces
 * itself. Where all are too many, a connection of the address that has most makes room.
 *
 * @module
 */
import type { Limits } from "../../config/mod.ts";
import { networkOf } from "./addresses.ts";
import type { Timers } from "../platform.ts";
import type { TrackedConnection } from "./tracked_connection.ts";

export interface ConnectionTableOptions<Connection = TrackedConnection> {
  /** The setting for the number of all connections; the log names it. */
  readonly setting: "client_connections" | "peer_connections" | "http_connections";
  readonly maxConnections: number;
  readonly maxPerAddress: number;
  readonly maxNew: number;
  /** The limit for the bytes of incomplete frames, for all connections together. */
  readonly maxIncompleteBytes: number;
  /** How long the first frame, or the rest of any frame, may take. */
  readonly frameLimitMs: number;
  /** How long a connection that has spoken may send nothing between frames, or take nothing of its answers. */
  readonly idleLimitMs: number;
  /**
   * Whether others wait for the memory that unfinished writes hold. A write may then take no longer than an incoming
   * frame.
   */
  readonly isCrowded?: () => boolean;
  readonly timers: Pick<Timers, "now" | "after">;
  /** Closes a connection that exceeds a connection limit, after sending it `detail`. By default nothing is sent. */
  readonly reject?: (connection: Connection, detail: string) => void;
  /** `kind` is the same for all connections closed for one cause; `detail` describes this one. */
  readonly onClosed: (kind: CloseKind, luid: string, detail: string) => void;
}

/** Why a table closes connections. `docs/security.md` lists the limits behind them. */
export type CloseKind =
  /** Too many connections in all, from one address, or new ones; or too much of incomplete frames. */
  | "capacity"
  /** Nothing was sent for too long. */
  | "idle"
  /** The rest of a frame did not come. */
  | "incomplete"
  /** The answers were not taken. */
  | "stalled";

/** What happened at one port since the start of the node. */
export interface ConnectionCounts {
  /** The connections that are open now, and how many of them are new. */
  readonly open: number;
  readonly new: number;
  /** How many have come in all, and how many of them this node has closed, by cause. */
  readonly accepted: number;
  readonly closed: Readonly<Record<CloseKind, number>>;
  /** The bytes of incomplete frames that wait now. */
  readonly incompleteBytes: number;
}

/** The limits for the number of connections at a port, as a configuration has them. */
export function numbersFrom(
  limits: Limits,
  setting: ConnectionTableOptions["setting"],
): Pick<ConnectionTableOptions, "setting" | "maxConnections" | "maxPerAddress" | "maxNew"> {
  const { clientConnections, peerConnections, httpConnections, connectionsPerAddress, newConnections } =
    limits;
  const maxConnections = {
    client_connections: clientConnections,
    peer_connections: peerConnections,
    http_connections: httpConnections,
  }[setting];
  return { setting, maxConnections, maxPerAddress: connectionsPerAddress, maxNew: newConnections };
}

/** The descriptors that connections leave free for files, for links to peers and for the runtime itself. */
const HELD_BACK = 64;
const SHORTAGE_MS = 60_000;
/** Closed connections give their descriptors back within this time. It is shorter than the pause of a port that lacks one. */
const GIVING_BACK_MS = 40;
/** A sweep that is later than this shows that the process has stood still. */
const STANDSTILL_MS = 100;

export class ConnectionTable<Connection extends TrackedConnection> {
  readonly #options: ConnectionTableOptions<Connection>;
  readonly #connections = new Set<Connection>();
  /** Those that have not spoken, the oldest first. */
  readonly #new = new Set<Connection>();
  /** How many connections each address has. */
  readonly #perAddress = new Map<string, number>();
  #acceptedCount = 0;
  readonly #closedCounts: Record<CloseKind, number> = { capacity: 0, idle: 0, incomplete: 0, stalled: 0 };
  #cancelSweep: (() => void) | undefined;
  #isClosed = false;
  #incompleteBytes = 0;
  /** After the system ran out of descriptors: how many connections are allowed, and since when. */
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

  /** Adds a connection. If there are too many, it closes one that has been silent for long. */
  add(connection: Connection): void {
    this.#acceptedCount++;
    // The listener may have closed just after it accepted this connection.
    if (this.#isClosed) return connection.close();
    this.#connections.add(connection);
    this.#new.add(connection);
    const address = networkOf(connection.stream.remoteHost);
    const count = (this.#perAddress.get(address) ?? 0) + 1;
    this.#perAddress.set(address, count);
    connection.onGrowth = (bytes) => this.#noteGrowth(bytes);
    connection.onFirstWord = () => void this.#new.delete(connection);
    if (this.#connections.size === 1) this.sweep();
    this.#makeRoomFor(connection, address, count);
  }

  #makeRoomFor(connection: Connection, address: string, count: number): void {
    const { setting, maxPerAddress, maxNew, reject } = this.#options;
    if (count > maxPerAddress) {
      const detail =
        `more than ${maxPerAddress} connections from ${address} (limits.connections_per_address)`;
      return this.#close(this.#quietestOf(address) ?? connection, "capacity", detail, reject);
    }
    if (this.#new.size > maxNew) {
      const oldest = this.#new.values().find((other) => !other.isOwedAnAnswer()) ?? connection;
      const detail =
        `more than ${maxNew} connections that had sent nothing whole (limits.pending_connections)`;
      return this.#close(oldest, "capacity", detail, reject);
    }
    if (this.#connections.size <= this.#maxConnections) return;
    const [most] = [...this.#perAddress].reduce((a, b) => b[1] > a[1] ? b : a);
    const ofAll = this.#quietestOf(undefined) ?? connection;
    const quietest = ofAll.isStranger() ? ofAll : this.#quietestOf(most) ?? ofAll;
    const detail = `more than ${this.#maxConnections} connections (limits.${setting})`;
    this.#close(quietest, "capacity", detail, reject);
  }

  /** Of the connections from an address, or of all, the one that matters least and waits for nothing. */
  #quietestOf(address: string | undefined): Connection | undefined {
    let quietest: Connection | undefined;
    for (const connection of this.#connections) {
      if (quietest !== undefined && !mattersLess(connection, quietest)) continue;
      if (address !== undefined && networkOf(connection.stream.remoteHost) !== address) continue;
      if (!connection.isOwedAnAnswer()) quietest = connection;
    }
    return quietest;
  }

  /**
   * Called when the system has no descriptor left. If there are many connections here, they are the cause: the quietest
   * are closed, and for a minute only as many as remain are allowed. Without this, the log could not open its next
   * file. No system call tells how many descriptors are free.
   */
  makeRoom(): void {
    const size = this.#connections.size;
    const nowMs = this.#options.timers.now();
    // Several ports, or a hundred relays, may fail at the same moment. If each made room, no client would be left.
    if (size <= HELD_BACK || nowMs < (this.#shortage?.sinceMs ?? -Infinity) + GIVING_BACK_MS) return;
    this.#shortage = { maxConnections: size - HELD_BACK, sinceMs: nowMs };
    const idle = [...this.#connections].filter((connection) => !connection.isOwedAnAnswer());
    // Clients go last: a watch is always quieter than the flood that has taken the descriptors.
    const rankOf = (connection: Connection) => Number(connection.hasSpoken && !connection.isStranger());
    idle.sort((a, b) => rankOf(a) - rankOf(b) || a.heardMs - b.heardMs);
    for (const connection of idle.slice(0, HELD_BACK)) {
      this.#close(connection, "capacity", "the system gives no more descriptors (ulimit -n)");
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
   * Hundreds of clients that begin a long frame and never end it would take hundreds of megabytes. The connection that
   * has had most time for its frame is closed first: a client that is really sending finishes in a moment.
   */
  #noteGrowth(bytes: number): void {
    this.#incompleteBytes += bytes;
    const { maxIncompleteBytes } = this.#options;
    while (this.#incompleteBytes > maxIncompleteBytes) {
      const sinceMs = ({ incomplete }: Connection) => incomplete?.sinceMs ?? Infinity;
      const oldest = [...this.#connections].reduce((a, b) => sinceMs(b) < sinceMs(a) ? b : a);
      this.#close(
        oldest,
        "capacity",
        `incomplete frames of more than ${maxIncompleteBytes} B wait (limits.memory_bytes)`,
      );
    }
  }

  delete(connection: Connection): void {
    if (!this.#connections.delete(connection)) return;
    this.#new.delete(connection);
    const address = networkOf(connection.stream.remoteHost);
    const left = (this.#perAddress.get(address) ?? 0) - 1;
    if (left > 0) this.#perAddress.set(address, left);
    else this.#perAddress.delete(address);
    connection.onGrowth = connection.onFirstWord = () => {};
    this.#incompleteBytes -= connection.incomplete?.bytes ?? 0;
    if (this.#connections.size > 0) return;
    this.#cancelSweep?.();
  }

  [Symbol.iterator](): Iterator<Connection> {
    return this.#connections.values();
  }

  /** Closes all connections, and each new one from now on. */
  closeAll(): void {
    this.#isClosed = true;
    for (const connection of [...this.#connections]) {
      this.delete(connection);
      connection.close();
    }
  }

  /** Closes the connections that have done nothing for too long. The table calls this when the next one may be due. */
  sweep(): void {
    this.#cancelSweep?.();
    const nowMs = this.#options.timers.now();
    // A connection that becomes idle after this moment is not due before the shortest of the limits has passed.
    let waitMs = this.#options.frameLimitMs;
    // Once for all: the first close wakes those who wait, and the other slow readers would seem to be in nobody's way.
    const isCrowded = this.#options.isCrowded?.() === true;
    for (const connection of [...this.#connections]) {
      const trouble = this.#troubleOf(connection, nowMs, isCrowded);
      if (trouble === undefined) continue;
      if (trouble.leftMs < 0) this.#close(connection, trouble.kind, trouble.detail);
      else waitMs = Math.min(waitMs, trouble.leftMs);
    }
    if (this.#connections.size > 0) this.#sweepAfter(Math.ceil(waitMs) + 1);
  }

  /**
   * After this process has stood still, timers ring before sockets are read, and clients that have spoken seem silent.
   * So a late sweep waits as long again, but only once: a node that is always late must still close connections.
   */
  #sweepAfter(waitMs: number): void {
    const { timers, frameLimitMs } = this.#options;
    const dueMs = timers.now() + waitMs;
    this.#cancelSweep = timers.after(waitMs, () => {
      const lateMs = Math.ceil(timers.now() - dueMs);
      if (lateMs <= STANDSTILL_MS) this.sweep();
      else this.#cancelSweep = timers.after(Math.min(lateMs, frameLimitMs), () => this.sweep());
    });
  }

  /** What would close a connection if nothing more happened on it, and how long it has left. */
  #troubleOf(
    connection: Connection,
    nowMs: number,
    isCrowded: boolean,
  ): { readonly kind: CloseKind; readonly leftMs: number; readonly detail: string } | undefined {
    const { frameLimitMs, idleLimitMs } = this.#options;
    const { incomplete, heardMs, hasSpoken, untakenSinceMs, offeredSinceMs } = connection;
    if (offeredSinceMs !== undefined && isCrowded) {
      const leftMs = offeredSinceMs + frameLimitMs - nowMs;
      const detail = `took longer than ${
        frameLimitMs / 1000
      } s for an answer while others waited (limits.frame_timeout_ms)`;
      return { kind: "stalled", leftMs, detail };
    }
    if (untakenSinceMs !== undefined) {
      // Without this limit, clients that ask and never read would keep their places and their answers for ever.
      const leftMs = untakenSinceMs + idleLimitMs - nowMs;
      return {
        kind: "stalled",
        leftMs,
        detail: `took nothing of its answers for ${idleLimitMs / 1000} s (limits.idle_timeout_ms)`,
      };
    }
    if (connection.isOwedAnAnswer()) return undefined;
    if (incomplete !== undefined) {
      const leftMs = incomplete.sinceMs + frameLimitMs - nowMs;
      const detail = `incomplete frame: ${incomplete.bytes} B after ${
        frameLimitMs / 1000
      } s (limits.frame_timeout_ms)`;
      return { kind: "incomplete", leftMs, detail };
    }
    const leftMs = heardMs + (hasSpoken ? idleLimitMs : frameLimitMs) - nowMs;
    return { kind: "idle", leftMs, detail: `silent for ${Math.round((nowMs - heardMs) / 1000)} s` };
  }

  /** Closes a connection for a cause that somebody else has noticed. */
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

/** A stranger matters less than a client, and else the one that has been silent for longer. */
function mattersLess(one: TrackedConnection, other: TrackedConnection): boolean {
  return one.isStranger() === other.isStranger() ? one.heardMs < other.heardMs : one.isStranger();
}
