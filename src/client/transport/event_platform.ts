/**
 * The callback-based counterpart of {@linkcode ClientPlatform}, used inside the client.
 *
 * Like a node, the client core never awaits, so it is deterministic and can run in the simulator's event
 * loop. Promises appear only at the edges: here and in `RpcClient`.
 *
 * @module
 */
import { type ByteStream, type ClientPlatform, drawRandomBytes, startTimeout } from "./platform.ts";

/** Connection callbacks. None fires after the stream has failed or been closed. */
export interface StreamEvents {
  /** Bytes were read into the supplied buffer. Null means end of stream. */
  onRead(byteCount: number | null): void;
  /** The current write made progress. It is complete when `bytesLeft` is 0. */
  onWritten(bytesLeft: number): void;
  /** The connection failed. */
  onError(reason: unknown): void;
}

/** An open connection, with at most one read and one write in flight. */
export interface EventStream {
  start(events: StreamEvents): void;
  read(buffer: Uint8Array): void;
  write(bytes: Uint8Array): void;
  close(): void;
}

export interface ConnectCallbacks {
  readonly onConnect: (stream: EventStream) => void;
  readonly onError: (reason: unknown) => void;
}

/**
 * The clock, randomness and sockets of the client core, with callbacks instead of promises. Callbacks are
 * never invoked synchronously. A node's platform satisfies this interface.
 */
export interface EventPlatform extends Pick<ClientPlatform, "now" | "random" | "after" | "expectMany"> {
  /** Calls `run` at the end of the current event loop iteration. */
  soon(run: () => void): void;
  randomBytes(count: number): Uint8Array;
  /**
   * Starts opening a connection, and reports the result to `on`. The returned function cancels the attempt.
   */
  connect(host: string, port: number, on: ConnectCallbacks): () => void;
}

const SETTLED = Promise.resolve();

export function toEventPlatform(platform: ClientPlatform): EventPlatform {
  return {
    now: () => platform.now(),
    random: () => platform.random(),
    after: (delayMs, run) => startTimeout(platform, delayMs, run),
    expectMany: () => platform.expectMany?.(),
    soon: (run) => void SETTLED.then(run), // unlike `queueMicrotask`, avoids a call into the runtime
    randomBytes: (count) => drawRandomBytes(platform, count),
    connect(host, port, { onConnect, onError }) {
      const attempt = new AbortController();
      const { signal } = attempt;
      new Promise<ByteStream>((resolve) => resolve(platform.connect({ host, port }, signal))).then(
        (stream) => signal.aborted ? closeQuietly(stream) : onConnect(new CallbackStream(stream)),
        (error) => signal.aborted || onError(error),
      );
      return () => attempt.abort();
    },
  };
}

/** Adapts a promise-based stream to callbacks. */
class CallbackStream implements EventStream {
  readonly #stream: ByteStream;
  #events: StreamEvents | undefined;
  #unwritten: Uint8Array | undefined;

  constructor(stream: ByteStream) {
    this.#stream = stream;
  }

  start(events: StreamEvents): void {
    this.#events = events;
  }

  read(buffer: Uint8Array): void {
    try {
      this.#stream.read(buffer).then(this.#onRead, this.#onError);
    } catch (error) {
      Promise.reject(error).catch(this.#onError);
    }
  }

  write(bytes: Uint8Array): void {
    this.#unwritten = bytes;
    try {
      this.#stream.write(bytes).then(this.#onWritten, this.#onError);
    } catch (error) {
      Promise.reject(error).catch(this.#onError);
    }
  }

  close(): void {
    this.#events = undefined;
    closeQuietly(this.#stream);
  }

  readonly #onRead = (byteCount: number | null): void => this.#events?.onRead(byteCount);

  readonly #onWritten = (byteCount: number): void => {
    const bytes = this.#unwritten;
    if (this.#events === undefined || bytes === undefined) return;
    this.#unwritten = undefined;
    if (byteCount < bytes.length) this.write(bytes.subarray(byteCount));
    this.#events.onWritten(bytes.length - byteCount);
  };

  readonly #onError = (error: unknown): void => {
    const events = this.#events;
    this.#events = undefined;
    events?.onError(error);
  };
}

function closeQuietly(stream: ByteStream): void {
  try {
    stream.close();
  } catch {
    // Already closed by the peer.
  }
}
