/**
 * The platform as the inside of the client sees it: with calls where a {@linkcode ClientPlatform} has promises.
 *
 * Nothing inside the client waits, as nothing in a node does. So the order of the calls decides all that happens, and
 * the simulator can run the client in the same loop as the nodes. Promises exist at the two edges only: here, and in
 * the methods of `RpcClient`.
 *
 * @module
 */
import type { ByteStream, ClientPlatform } from "./platform.ts";

/** Receives the events of a connection. None comes after `ended` or `close`. */
export interface StreamEvents {
  /** This many bytes have come into the offered buffer. Null: the other side will send no more. */
  came(byteCount: number | null): void;
  /** The other side has taken a part of the present write. At 0 the write is over. */
  taken(bytesLeft: number): void;
  /** The connection has broken. */
  ended(reason: unknown): void;
}

/** An open connection. One read and one write may be under way. */
export interface EventStream {
  begin(events: StreamEvents): void;
  read(buffer: Uint8Array): void;
  write(bytes: Uint8Array): void;
  close(): void;
}

/** Hears how an attempt to connect has ended. */
export interface Connecting {
  readonly opened: (stream: EventStream) => void;
  readonly failed: (reason: unknown) => void;
}

/** No function calls back before it has returned. The platform of a node has all of this. */
export interface EventPlatform extends Pick<ClientPlatform, "now" | "random" | "after" | "expectMany"> {
  /** Calls `run` at the end of this turn. */
  soon(run: () => void): void;
  randomBytes(count: number): Uint8Array;
  /** The returned function cancels the attempt. */
  connect(host: string, port: number, on: Connecting): () => void;
}

const SETTLED = Promise.resolve();

export function eventPlatformOf(platform: ClientPlatform): EventPlatform {
  return {
    now: () => platform.now(),
    random: () => platform.random(),
    after: (delayMs, run) => platform.after(delayMs, run),
    expectMany: () => platform.expectMany?.(),
    soon: (run) => void SETTLED.then(run), // `queueMicrotask` does the same by a call into the runtime
    randomBytes: (count) => crypto.getRandomValues(new Uint8Array(count)),
    connect(host, port, { opened, failed }) {
      const attempt = new AbortController();
      const { signal } = attempt;
      new Promise<ByteStream>((resolve) => resolve(platform.connect({ host, port }, signal))).then(
        (stream) => signal.aborted ? closeQuietly(stream) : opened(new CallingStream(stream)),
        (error) => signal.aborted || failed(error),
      );
      return () => attempt.abort();
    },
  };
}

/** Turns the promises of a stream into calls. */
class CallingStream implements EventStream {
  readonly #stream: ByteStream;
  #events: StreamEvents | undefined;
  /** The part of the present write that the other side has not taken. */
  #unwritten: Uint8Array | undefined;

  constructor(stream: ByteStream) {
    this.#stream = stream;
  }

  begin(events: StreamEvents): void {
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

  readonly #onRead = (byteCount: number | null): void => this.#events?.came(byteCount);

  readonly #onWritten = (byteCount: number): void => {
    const bytes = this.#unwritten;
    if (this.#events === undefined || bytes === undefined) return;
    this.#unwritten = undefined;
    if (byteCount < bytes.length) this.write(bytes.subarray(byteCount));
    this.#events.taken(bytes.length - byteCount);
  };

  readonly #onError = (error: unknown): void => {
    const events = this.#events;
    this.#events = undefined;
    events?.ended(error);
  };
}

function closeQuietly(stream: ByteStream): void {
  try {
    stream.close();
  } catch {
    // The other side closed it first.
  }
}
