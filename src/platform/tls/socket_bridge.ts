/**
 * Feeds a connection accepted by Deno to `node:tls` through public APIs only, for a Deno on which
 * `workarounds/socket_adoption.ts` no longer works. Every byte passes through JavaScript once more, so it is
 * slower.
 *
 * ```text
 * Deno.TcpConn ⇄ SocketBridge (ciphertext) ⇄ TLSSocket (plaintext) ⇄ NetStream
 * ```
 *
 * Deno's TLS socket buffers whatever it is given, so the bridge also does the work of `limitTlsIntake` and
 * `setTlsReading`, which need internals.
 *
 * @module
 */
import type { Readable } from "node:stream";
import { checkTlsIntake, trySocketOption } from "../../sockets/mod.ts";
import { closeQuietly } from "../net/socket_stream.ts";

/** A dynamic import, so that CLI commands that don't use TLS never load it. */
const { Duplex } = await import("node:stream");

const READ_BYTES = 16 * 1024;

export class SocketBridge extends Duplex {
  readonly remoteAddress: string;
  readonly remotePort: number;
  readonly localAddress: string;
  readonly #connection: Deno.TcpConn;
  readonly #buffer = new Uint8Array(READ_BYTES);
  #bytesWithoutData = 0;
  #isReadWanted = false;
  #mayRead = true;

  constructor(connection: Deno.TcpConn) {
    super({ allowHalfOpen: true });
    this.#connection = connection;
    this.remoteAddress = connection.remoteAddr.hostname;
    this.remotePort = connection.remoteAddr.port;
    this.localAddress = connection.localAddr.hostname;
    trySocketOption(() => connection.setNoDelay(true));
    trySocketOption(() => connection.setKeepAlive(true));
  }

  /**
   * Ties the bridge to the stream that the node reads. Closing either then closes the other, and data from
   * that stream resets the count of bytes received without application data. Pass the TLS socket once it is
   * secure, or for plaintext this bridge itself.
   */
  attach(socket: Readable): void {
    socket.on("data", () => this.#bytesWithoutData = 0);
    socket.once("close", () => this.destroy());
    this.once("close", () => socket.destroy());
  }

  setReading(mayRead: boolean): void {
    this.#mayRead = mayRead;
    if (this.#isReadWanted) this._read();
  }

  override _read(): void {
    this.#isReadWanted = !this.#mayRead;
    if (!this.#mayRead) return;
    this.#connection.read(this.#buffer).then((count) => this.#onRead(count)).catch((error) =>
      this.destroy(error)
    );
  }

  #onRead(byteCount: number | null): void {
    if (this.destroyed) return;
    this.#bytesWithoutData += byteCount ?? 0;
    const error = checkTlsIntake(this.#bytesWithoutData);
    if (error !== undefined) this.destroy(error);
    else this.push(byteCount === null ? null : this.#buffer.slice(0, byteCount));
  }

  override _write(bytes: Uint8Array, _encoding: string, onDone: (error?: Error) => void): void {
    this.#writeAll(bytes).then(() => onDone(), onDone);
  }

  async #writeAll(bytes: Uint8Array): Promise<void> {
    for (let sent = 0; sent < bytes.length;) sent += await this.#connection.write(bytes.subarray(sent));
  }

  /** Closes the bridge once the pending writes have been flushed, like `destroySoon` on a `net.Socket`. */
  destroySoon(): void {
    this.end(() => this.destroy());
  }

  override _destroy(error: Error | null, onDone: (error: Error | null) => void): void {
    closeQuietly(this.#connection);
    onDone(error);
  }
}
