/**
 * Carries the bytes of one connection between its client and Deno's server.
 *
 * That server reads whatever comes, and keeps much of it: all that follows a request of HTTP/1.1, and each empty frame of
 * HTTP/2. Our code sees none of it, and no timer rings meanwhile. So the server never gets the socket of a client. It
 * gets one end of a pair, and a gate says how much may enter the other end (docs/internals/design/http.md).
 *
 *     client ──▶ socket ──▶ gate ──▶ near ══▶ far ──▶ Deno's server
 *     client ◀── socket ◀─────────── near ◀══ far ◀──
 *
 * @module
 */
import { closeQuietly } from "../../platform/deno/mod.ts";
import type { NearEnd, SocketPairs } from "./socket_pairs.ts";

/** The buffer of a direction begins small, for most connections are probes, watches or floods. It grows when it was full. */
const FIRST_BUFFER_BYTES = 2 * 1024;
const MAX_BUFFER_BYTES = 32 * 1024;

/** The socket of a client, with TLS or without. */
export type ClientSocket = Pick<Deno.Conn, "remoteAddr" | "read" | "write" | "closeWrite" | "close">;

/** Decides how much a client may send. */
export interface Gate {
  /** How many bytes may be read next, at least one. A promise holds the client back. */
  room(): number | Promise<number>;
  /**
   * These were read, and go to the server unless this call closes the relay. At each offset that is returned, the relay
   * waits for the server.
   */
  came(bytes: Uint8Array): readonly number[] | void;
  whenServerHasRead?(): Promise<unknown>;
  /** A write to the client begins, and has ended. */
  writes?(): void;
  left?(bytes: Uint8Array): void;
}

export interface RelayUser extends Gate {
  /** Lets the server speak on this socket. */
  serve(far: Deno.Conn): void;
  /** Closes the socket of the client. */
  hangUp(socket: ClientSocket): void;
  /** No pair could be made, or `serve` has thrown. */
  failed(error: unknown): void;
  /** One side has ended the connection, and the relay is closed. */
  ended(): void;
}

export class Relay {
  readonly remoteHost: string;
  readonly #socket: ClientSocket;
  #near: NearEnd | undefined;
  /** Undefined until the relay has begun. */
  #user: RelayUser | undefined;
  /** What the gate has returned for the last read. */
  #stops: readonly number[] | void = undefined;
  #isClosed = false;

  constructor(socket: ClientSocket) {
    this.#socket = socket;
    this.remoteHost = "hostname" in socket.remoteAddr ? socket.remoteAddr.hostname : "";
  }

  /** Relays until the server has ended and all its bytes have left, or until a socket breaks. */
  begin(pairs: SocketPairs, user: RelayUser): void {
    this.#user = user;
    const end = () => {
      this.close();
      user.ended();
    };
    // An error of a socket only says that its other side is gone.
    this.#run(pairs, user, end).then(end, end);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // A socket that is still in its handshake is closed by the limits for those (`connections.ts`).
    this.#user?.hangUp(this.#socket);
    this.#near?.close();
  }

  async #run(pairs: SocketPairs, user: RelayUser, end: () => void): Promise<void> {
    // A silent connection gets no pair: a flood of them takes one descriptor each.
    const buffer = new Uint8Array(FIRST_BUFFER_BYTES);
    const first = await this.#read(buffer, user);
    if (first === null || this.#isClosed) return;
    const fail = (error: unknown) => {
      if (!this.#isClosed) user.failed(error);
      end();
    };
    const served = Promise.withResolvers<void>();
    const near = await pairs.open((far) => {
      try {
        user.serve(withoutDelay(far));
        served.resolve();
      } catch (error) {
        closeQuietly(far);
        fail(error);
      }
    }).catch(fail);
    if (near === undefined || this.#isClosed) return near?.close();
    this.#near = near;
    withoutDelay(this.#socket);
    withoutDelay(near.socket);
    // Not before the server reads: it would take all slices in one go.
    served.promise.then(() => this.#carryIn(buffer, first, near.socket, user)).catch(end);
    // The server may close before it has read all. Its last answer must still leave, so only the way out ends the relay.
    await this.#carryOut(near.socket, user);
  }

  /** Begins with `count` bytes in `buffer`. Rejects if the socket of the client breaks. */
  async #carryIn(buffer: Uint8Array, count: number | null, near: Deno.Conn, gate: Gate): Promise<void> {
    while (count !== null) {
      try {
        let from = 0;
        for (const stop of this.#stops ?? []) {
          await writeAll(near, buffer.subarray(from, stop));
          await gate.whenServerHasRead?.();
          from = stop;
        }
        if (from < count) await writeAll(near, buffer.subarray(from, count));
      } catch {
        return;
      }
      buffer = bufferAfter(buffer, count);
      count = await this.#read(buffer, gate);
    }
    // A client that has said all still gets the answers that are made. Deno gives up those of HTTP/1.1 that are not.
    await near.closeWrite().catch(() => {});
  }

  async #carryOut(near: Deno.Conn, gate: Gate): Promise<void> {
    let buffer: Uint8Array = new Uint8Array(FIRST_BUFFER_BYTES);
    for (let count = await near.read(buffer); count !== null; count = await near.read(buffer)) {
      const bytes = buffer.subarray(0, count);
      gate.writes?.();
      await writeAll(this.#socket, bytes);
      gate.left?.(bytes);
      buffer = bufferAfter(buffer, count);
    }
  }

  /** Reads what the gate lets in. Resolves to the number of bytes; to null at their end. */
  async #read(buffer: Uint8Array, gate: Gate): Promise<number | null> {
    const count = await this.#socket.read(buffer.subarray(0, await gate.room())).catch(asEnd);
    if (count !== null) this.#stops = gate.came(buffer.subarray(0, count));
    return count;
  }
}

/** The buffer for the next read, after one of `count` bytes. */
function bufferAfter(buffer: Uint8Array, count: number): Uint8Array {
  return count === buffer.length && count < MAX_BUFFER_BYTES ? new Uint8Array(4 * count) : buffer;
}

/** A client may end its side without the goodbye of TLS, and still wait for its answer. */
function asEnd(error: unknown): null {
  if (error instanceof Deno.errors.UnexpectedEof) return null;
  throw error;
}

async function writeAll(socket: ClientSocket, bytes: Uint8Array): Promise<void> {
  for (let count = await socket.write(bytes); count < bytes.length;) {
    count += await socket.write(bytes.subarray(count));
  }
}

/** Else a short frame would wait 40 ms for the acknowledgement of the one before. */
function withoutDelay<Socket extends ClientSocket>(socket: Socket): Socket {
  if ("setNoDelay" in socket) (socket as Socket & Deno.TcpConn).setNoDelay(true);
  return socket;
}
