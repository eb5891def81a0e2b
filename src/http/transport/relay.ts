/**
 * Proxies one connection between the client and Deno's server in order to apply backpressure.
 *
 * The server reads without limit and buffers pipelined HTTP/1.1 input and empty HTTP/2 frames. Handlers never
 * see this data, and timers starve meanwhile. So the server gets one end of a socket pair instead of the
 * client's socket, and a gate limits what enters the other end (docs/internals/design/http.md).
 *
 * ```
 * client ──▶ socket ──▶ gate ──▶ near ══▶ far ──▶ Deno's server
 * client ◀── socket ◀─────────── near ◀══ far ◀──
 * ```
 *
 * @module
 */
import { closeQuietly } from "../../platform/deno/mod.ts";
import type { NearEnd, SocketPairs } from "./socket_pairs.ts";

/**
 * Buffers start small, since most connections are probes, watches or floods, and grow when a read fills them.
 */
const INITIAL_BUFFER_BYTES = 2 * 1024;
const MAX_BUFFER_BYTES = 32 * 1024;

/** A TCP or TLS socket. */
export type ClientSocket = Pick<Deno.Conn, "remoteAddr" | "read" | "write" | "closeWrite" | "close">;

/** Decides how much a client may send. */
export interface Gate {
  /** How many bytes may be read next, at least one. Return a promise to apply backpressure. */
  readAllowance(): number | Promise<number>;
  /**
   * Called with bytes from the client, which are forwarded unless this call closes the relay. The relay waits
   * for the server at each returned offset.
   */
  onRead(bytes: Uint8Array): readonly number[] | void;
  whenServerHasRead?(): Promise<unknown>;
  /** Called before and after each write to the client. */
  onWriteStart?(): void;
  onWritten?(bytes: Uint8Array): void;
}

export interface RelayHandler extends Gate {
  /** Runs the HTTP server on this socket. */
  serve(far: Deno.Conn): void;
  closeClient(socket: ClientSocket): void;
  /** Creating the socket pair failed, or `serve` threw. */
  onError(error: unknown): void;
  /** Either side disconnected, and the relay is closed. */
  onClose(): void;
}

export class Relay {
  readonly remoteHost: string;
  readonly #socket: ClientSocket;
  #near: NearEnd | undefined;
  /** Undefined until `start()`. */
  #handler: RelayHandler | undefined;
  /** The gate's result for the last read. */
  #stops: readonly number[] | void = undefined;
  #isClosed = false;

  constructor(socket: ClientSocket) {
    this.#socket = socket;
    this.remoteHost = "hostname" in socket.remoteAddr ? socket.remoteAddr.hostname : "";
  }

  /** Relays until the server has closed and its output is flushed, or until a socket fails. */
  start(pairs: SocketPairs, handler: RelayHandler): void {
    this.#handler = handler;
    const end = () => {
      this.close();
      handler.onClose();
    };
    // A socket error only means that the other side disconnected.
    this.#run(pairs, handler, end).then(end, end);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // A socket that is still in its TLS handshake is closed by `Handshakes` (`connections.ts`).
    this.#handler?.closeClient(this.#socket);
    this.#near?.close();
  }

  async #run(pairs: SocketPairs, handler: RelayHandler, end: () => void): Promise<void> {
    // Create the pair only after the first bytes, so that an idle connection costs one file descriptor.
    const buffer = new Uint8Array(INITIAL_BUFFER_BYTES);
    const first = await this.#read(buffer, handler);
    if (first === null || this.#isClosed) return;
    const fail = (error: unknown) => {
      if (!this.#isClosed) handler.onError(error);
      end();
    };
    const served = Promise.withResolvers<void>();
    const near = await pairs.open((far) => {
      try {
        handler.serve(withoutDelay(far));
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
    // Wait until the server is reading, or it would receive all slices in a single read.
    served.promise.then(() => this.#copyInbound(buffer, first, near.socket, handler)).catch(end);
    // Only the outbound direction ends the relay: the server may close early, and its last response must be
    // sent.
    await this.#copyOutbound(near.socket, handler);
  }

  /** Starts with `count` bytes already in `buffer`. Rejects if the client socket fails. */
  async #copyInbound(buffer: Uint8Array, count: number | null, near: Deno.Conn, gate: Gate): Promise<void> {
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
      buffer = growIfFull(buffer, count);
      count = await this.#read(buffer, gate);
    }
    // After a half-close the client still gets finished responses. Deno abandons unfinished HTTP/1.1 ones.
    await near.closeWrite().catch(() => {});
  }

  async #copyOutbound(near: Deno.Conn, gate: Gate): Promise<void> {
    let buffer: Uint8Array = new Uint8Array(INITIAL_BUFFER_BYTES);
    for (let count = await near.read(buffer); count !== null; count = await near.read(buffer)) {
      const bytes = buffer.subarray(0, count);
      gate.onWriteStart?.();
      await writeAll(this.#socket, bytes);
      gate.onWritten?.(bytes);
      buffer = growIfFull(buffer, count);
    }
  }

  /** Reads up to the gate's allowance. Resolves to the byte count, or null at EOF. */
  async #read(buffer: Uint8Array, gate: Gate): Promise<number | null> {
    const count = await this.#socket.read(buffer.subarray(0, await gate.readAllowance())).catch(
      ignoreUnexpectedEof,
    );
    if (count !== null) this.#stops = gate.onRead(buffer.subarray(0, count));
    return count;
  }
}

function growIfFull(buffer: Uint8Array, count: number): Uint8Array {
  return count === buffer.length && count < MAX_BUFFER_BYTES ? new Uint8Array(4 * count) : buffer;
}

/** A client may half-close without a TLS close_notify and still expect its response. */
function ignoreUnexpectedEof(error: unknown): null {
  if (error instanceof Deno.errors.UnexpectedEof) return null;
  throw error;
}

async function writeAll(socket: ClientSocket, bytes: Uint8Array): Promise<void> {
  for (let count = await socket.write(bytes); count < bytes.length;) {
    count += await socket.write(bytes.subarray(count));
  }
}

/** Disables Nagle's algorithm, which would hold a small frame for 40 ms waiting for a delayed ACK. */
function withoutDelay<Socket extends ClientSocket>(socket: Socket): Socket {
  if ("setNoDelay" in socket) (socket as Socket & Deno.TcpConn).setNoDelay(true);
  return socket;
}
