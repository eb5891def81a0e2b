/**
 * Byte streams between two threads. Both ends of a pipe have the same id.
 *
 * `postMessage` queues without limit, so pipes use window-based flow control for backpressure in both
 * directions.
 *
 * @module
 */
import { ConnectionClosedError, type LocalConnection, ReceiveBuffer } from "../../node/mod.ts";

export const WINDOW_BYTES = 256 * 1024;
const COPY_BYTES = 64 * 1024;

/** Data, a window update (the number of bytes read), or null for close. */
export type PipeEvent = Uint8Array | number | null;

/** The pipe ends of one thread. */
export class Pipes {
  readonly #send: (pipe: number, event: PipeEvent) => void;
  readonly #ends = new Map<number, PipeEnd>();

  /** @param send delivers an event to `handle` in the other thread */
  constructor(send: (pipe: number, event: PipeEvent) => void) {
    this.#send = send;
  }

  readonly handle = (pipe: number, event: PipeEvent): void => this.#ends.get(pipe)?.handle(event);

  open(pipe: number, onClosed = () => {}): LocalConnection {
    const end = new PipeEnd((event) => this.#send(pipe, event), () => {
      this.#ends.delete(pipe);
      onClosed();
    });
    this.#ends.set(pipe, end);
    return end;
  }

  /** Exposes a local connection to the other thread. */
  expose(pipe: number, connection: LocalConnection): void {
    const end = this.open(pipe, () => connection.close());
    void copy(end, connection);
    // Only this direction closes the pipe, so that the final responses are delivered.
    void copy(connection, end).then(() => end.close());
  }
}

class PipeEnd implements LocalConnection {
  readonly #send: (event: PipeEvent) => void;
  readonly #onClosed: () => void;
  readonly #unread = new ReceiveBuffer();
  /** Remaining send window. */
  #windowBytes = WINDOW_BYTES;
  /** Bytes read since the last window update. An update per read would double the number of messages. */
  #unacknowledgedBytes = 0;
  #isClosed = false;
  #wakeReader: (() => void) | undefined;
  #wakeWriter: (() => void) | undefined;

  constructor(send: (event: PipeEvent) => void, onClosed: () => void) {
    this.#send = send;
    this.#onClosed = onClosed;
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    while (this.#unread.length === 0) {
      if (this.#isClosed) return null;
      await new Promise<void>((wake) => this.#wakeReader = wake);
    }
    const byteCount = this.#unread.readInto(buffer);
    this.#unacknowledgedBytes += byteCount;
    if (this.#unacknowledgedBytes >= WINDOW_BYTES / 2) {
      this.#send(this.#unacknowledgedBytes);
      this.#unacknowledgedBytes = 0;
    }
    return byteCount;
  }

  async write(bytes: Uint8Array): Promise<number> {
    if (this.#windowBytes === 0 && !this.#isClosed) {
      await new Promise<void>((wake) => this.#wakeWriter = wake);
    }
    if (this.#isClosed) throw new ConnectionClosedError("the connection is closed");
    // Copy, because posting a view clones its whole buffer.
    const chunk = bytes.slice(0, this.#windowBytes);
    this.#windowBytes -= chunk.length;
    this.#send(chunk);
    return chunk.length;
  }

  close(): void {
    this.#unread.clear();
    if (this.#isClosed) return;
    this.#send(null);
    this.handle(null);
  }

  handle(event: PipeEvent): void {
    if (event === null) {
      this.#isClosed = true;
      this.#wakeReader?.();
      this.#wakeWriter?.();
      this.#onClosed();
    } else if (typeof event === "number") {
      this.#windowBytes += event;
      this.#wakeWriter?.();
    } else {
      this.#unread.push(event);
      this.#wakeReader?.();
    }
  }
}

/** Resolves when either connection closes. */
async function copy(from: LocalConnection, to: LocalConnection): Promise<void> {
  const buffer = new Uint8Array(COPY_BYTES);
  try {
    for (let count = await from.read(buffer); count !== null; count = await from.read(buffer)) {
      for (let at = 0; at < count;) at += await to.write(buffer.subarray(at, count));
    }
  } catch (error) {
    if (!(error instanceof ConnectionClosedError)) throw error;
  }
}
