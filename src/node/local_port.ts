/**
 * In-process connections to the client port. They carry the same bytes as a socket.
 *
 * @module
 */
import { ConnectionClosedError } from "./errors.ts";
import type {
  AcceptFailure,
  ByteStream,
  CertificateVerification,
  Port,
  Schedule,
  StreamHandler,
  Timers,
} from "../runtime/mod.ts";

/** In-process connections are treated as loopback connections. */
const LOCAL_HOST = "127.0.0.1";

/** The client side of an in-process connection, modelled on `Deno.Conn`. */
export interface LocalConnection {
  /** Reads into `buffer`. Resolves to the number of bytes read, or null at EOF. */
  read(buffer: Uint8Array): Promise<number | null>;
  /**
   * Resolves to the number of bytes written, which may be fewer than `bytes.length`. The buffer can then be
   * reused. Rejects with code `connectionClosed` if the connection is closed.
   */
  write(bytes: Uint8Array): Promise<number>;
  /** Closes both directions. */
  close(): void;
}

/** Wraps a port so that it also accepts in-process connections. */
export class LocalPort implements Port {
  readonly #port: Port;
  readonly #timers: Pick<Timers, "soon">;
  #serve: ((stream: ByteStream) => void) | undefined;

  constructor(port: Port, timers: Pick<Timers, "soon">) {
    this.#port = port;
    this.#timers = timers;
  }

  start(
    serve: (stream: ByteStream) => void,
    onError: (failure: AcceptFailure) => void,
    schedule?: Schedule,
  ): void {
    this.#serve = serve;
    this.#port.start(serve, onError, schedule);
  }

  get isListening(): boolean {
    return this.#serve !== undefined;
  }

  close(onClosed: () => void): void {
    this.#serve = undefined;
    this.#port.close(onClosed);
  }

  /**
   * Opens an in-process connection. Returns undefined if the port is not listening.
   *
   * @param as a verified certificate, with which the connection counts as that of an ordinary TLS client.
   * Without one, the client must authenticate like any other.
   */
  connect(as?: CertificateVerification): LocalConnection | undefined {
    if (this.#serve === undefined) return undefined;
    const pipe = new LocalPipe(this.#timers, as);
    this.#serve(pipe);
    return pipe.clientEnd;
  }
}

/** An unbuffered duplex pipe: a write waits until the other side reads. */
class LocalPipe implements ByteStream {
  readonly isInProcess: boolean;
  readonly verification: CertificateVerification | undefined;
  readonly remoteHost = LOCAL_HOST;
  readonly localHost = LOCAL_HOST;
  readonly #timers: Pick<Timers, "soon">;
  #handler: StreamHandler | undefined;
  #isClosed = false;
  /** The buffer of the node's pending read. `#nodeBytes` is its pending write. */
  #nodeBuffer: Uint8Array | undefined;
  #nodeBytes: Uint8Array | undefined;
  /** The client's pending read. */
  #clientRead: PendingIo<number | null> | undefined;
  #clientWrite: PendingIo<number> | undefined;

  constructor(timers: Pick<Timers, "soon">, as: CertificateVerification | undefined) {
    this.verification = as;
    this.isInProcess = this.verification === undefined;
    this.#timers = timers;
  }

  readonly clientEnd: LocalConnection = {
    read: (buffer) => {
      if (this.#isClosed) return Promise.resolve(null);
      return new Promise((resolve) => {
        this.#clientRead = { bytes: buffer, resolve };
        this.#toClient();
      });
    },
    write: (bytes) => {
      if (this.#isClosed) {
        return Promise.reject(new ConnectionClosedError("connection closed by the node"));
      }
      return new Promise((resolve) => {
        this.#clientWrite = { bytes, resolve };
        this.#toNode();
      });
    },
    close: () => {
      const handler = this.#handler;
      this.close();
      if (handler !== undefined) {
        this.#timers.soon(() =>
          handler.onError(new ConnectionClosedError("connection closed by the client"))
        );
      }
    },
  };

  start(handler: StreamHandler): void {
    this.#handler = handler;
  }

  read(buffer: Uint8Array): void {
    this.#nodeBuffer = buffer;
    this.#toNode();
  }

  write(bytes: Uint8Array): void {
    this.#nodeBytes = bytes;
    this.#toClient();
  }

  close(): void {
    this.#isClosed = true;
    this.#handler = undefined;
    this.#clientRead?.resolve(null);
    // Discard the pending write. The client sees the close on its next call.
    this.#clientWrite?.resolve(this.#clientWrite.bytes.length);
    this.#clientRead =
      this.#clientWrite =
      this.#nodeBuffer =
      this.#nodeBytes =
        undefined;
  }

  #toNode(): void {
    const buffer = this.#nodeBuffer;
    const write = this.#clientWrite;
    if (buffer === undefined || write === undefined) return;
    this.#nodeBuffer = this.#clientWrite = undefined;
    const count = copyBytes(write.bytes, buffer);
    write.resolve(count);
    this.#timers.soon(() => this.#handler?.onRead(count));
  }

  #toClient(): void {
    const bytes = this.#nodeBytes;
    const read = this.#clientRead;
    if (bytes === undefined || read === undefined) return;
    this.#clientRead = undefined;
    const count = copyBytes(bytes, read.bytes);
    const bytesLeft = bytes.length - count;
    this.#nodeBytes = bytesLeft === 0 ? undefined : bytes.subarray(count);
    read.resolve(count);
    this.#timers.soon(() => this.#handler?.onWritten(bytesLeft));
  }
}

interface PendingIo<Result> {
  readonly bytes: Uint8Array;
  readonly resolve: (result: Result) => void;
}

/** Copies as many bytes as fit and returns the count. */
function copyBytes(from: Uint8Array, to: Uint8Array): number {
  const count = Math.min(from.length, to.length);
  to.set(count === from.length ? from : from.subarray(0, count));
  return count;
}
