/**
 * The client port, which the process of the node can also reach without a socket. Requests and answers are the same,
 * byte for byte. For a gateway in this process, a socket would be two thirds of the cost of a request.
 *
 * @module
 */
import { ConnectionClosedError } from "../errors.ts";
import type { AcceptFailure, ByteStream, Port, StreamUser, Timers } from "../platform.ts";

/** Connections from this process count as connections from this machine. */
const LOCAL_HOST = "127.0.0.1";

/** The client's end of a connection. It is like a `Deno.Conn`. */
export interface LocalConnection {
  /** Fills the start of `buffer`. Resolves to the number of bytes read, or to null at the end of the stream. */
  read(buffer: Uint8Array): Promise<number | null>;
  /** Resolves to the number of bytes taken from `bytes`; the caller may change them from then on. */
  write(bytes: Uint8Array): Promise<number>;
  /** Closes both directions. */
  close(): void;
}

/** A port that this process can reach without a socket. */
export class LocalPort implements Port {
  readonly #port: Port;
  readonly #timers: Pick<Timers, "soon">;
  #serve: ((stream: ByteStream) => void) | undefined;

  constructor(port: Port, timers: Pick<Timers, "soon">) {
    this.#port = port;
    this.#timers = timers;
  }

  begin(serve: (stream: ByteStream) => void, failed: (failure: AcceptFailure) => void): void {
    this.#serve = serve;
    this.#port.begin(serve, failed);
  }

  close(freed: () => void): void {
    this.#serve = undefined;
    this.#port.close(freed);
  }

  /** Opens a connection from this process. Undefined while the port takes none. */
  connect(): LocalConnection | undefined {
    if (this.#serve === undefined) return undefined;
    const link = new LocalLink(this.#timers);
    this.#serve(link);
    return link.clientEnd;
  }
}

/** Both ends of a connection. What one end writes waits until the other offers a buffer for it. */
class LocalLink implements ByteStream {
  readonly isOwnProcess = true;
  readonly remoteHost = LOCAL_HOST;
  readonly localHost = LOCAL_HOST;
  readonly #timers: Pick<Timers, "soon">;
  #user: StreamUser | undefined;
  #isClosed = false;
  /** The buffer for the node's next read, and the bytes of its present write. */
  #nodeBuffer: Uint8Array | undefined;
  #nodeBytes: Uint8Array | undefined;
  /** The same for the client. */
  #clientRead: Waiting<number | null> | undefined;
  #clientWrite: Waiting<number> | undefined;

  constructor(timers: Pick<Timers, "soon">) {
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
        return Promise.reject(new ConnectionClosedError("the node has closed the connection"));
      }
      return new Promise((resolve) => {
        this.#clientWrite = { bytes, resolve };
        this.#toNode();
      });
    },
    close: () => {
      const user = this.#user;
      this.close();
      if (user !== undefined) {
        this.#timers.soon(() => user.ended(new ConnectionClosedError("the client has gone")));
      }
    },
  };

  begin(user: StreamUser): void {
    this.#user = user;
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
    this.#user = undefined;
    this.#clientRead?.resolve(null);
    // Nobody will read these bytes. The client learns that from its next call.
    this.#clientWrite?.resolve(this.#clientWrite.bytes.length);
    this.#clientRead =
      this.#clientWrite =
      this.#nodeBuffer =
      this.#nodeBytes =
        undefined;
  }

  #toNode(): void {
    const [buffer, write] = [this.#nodeBuffer, this.#clientWrite];
    if (buffer === undefined || write === undefined) return;
    this.#nodeBuffer = this.#clientWrite = undefined;
    const count = copied(write.bytes, buffer);
    write.resolve(count);
    this.#timers.soon(() => this.#user?.came(count));
  }

  #toClient(): void {
    const [bytes, read] = [this.#nodeBytes, this.#clientRead];
    if (bytes === undefined || read === undefined) return;
    this.#clientRead = undefined;
    const count = copied(bytes, read.bytes);
    const bytesLeft = bytes.length - count;
    this.#nodeBytes = bytesLeft === 0 ? undefined : bytes.subarray(count);
    read.resolve(count);
    this.#timers.soon(() => this.#user?.taken(bytesLeft));
  }
}

interface Waiting<Result> {
  readonly bytes: Uint8Array;
  readonly resolve: (result: Result) => void;
}

/** Copies as many bytes as fit. Returns how many. */
function copied(from: Uint8Array, to: Uint8Array): number {
  const count = Math.min(from.length, to.length);
  to.set(count === from.length ? from : from.subarray(0, count));
  return count;
}
