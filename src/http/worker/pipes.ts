/**
 * Connections between two threads. Each thread has one end of each, under the same number.
 *
 * Messages between threads queue without a limit. So a writer waits when the other end has a window full of unread
 * bytes, as at a socket. Else the node could not slow down its HTTP port, nor the port its node.
 *
 * @module
 */
import { ConnectionClosedError, type LocalConnection, UnreadBytes } from "../../node/mod.ts";

export const WINDOW_BYTES = 256 * 1024;
const COPY_BYTES = 64 * 1024;

/** What one end tells the other: bytes, how many bytes it has read, or with null that it is closed. */
export type PipeEvent = Uint8Array | number | null;

/** The ends in one thread. */
export class Pipes {
  readonly #send: (pipe: number, event: PipeEvent) => void;
  readonly #ends = new Map<number, PipeEnd>();

  /** @param send has `handle` called in the other thread */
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

  /** Lets the other thread use a connection of this one. */
  lend(pipe: number, connection: LocalConnection): void {
    const end = this.open(pipe, () => connection.close());
    void copy(end, connection);
    // Only this direction closes the pipe: the last answers must still get through.
    void copy(connection, end).then(() => end.close());
  }
}

class PipeEnd implements LocalConnection {
  readonly #send: (event: PipeEvent) => void;
  readonly #onClosed: () => void;
  readonly #unread = new UnreadBytes();
  /** How much this end may still write. */
  #roomBytes = WINDOW_BYTES;
  /** How much it has read without telling. A message for each read would double their number. */
  #untoldBytes = 0;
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
    this.#untoldBytes += byteCount;
    if (this.#untoldBytes >= WINDOW_BYTES / 2) {
      this.#send(this.#untoldBytes);
      this.#untoldBytes = 0;
    }
    return byteCount;
  }

  async write(bytes: Uint8Array): Promise<number> {
    if (this.#roomBytes === 0 && !this.#isClosed) await new Promise<void>((wake) => this.#wakeWriter = wake);
    if (this.#isClosed) throw new ConnectionClosedError("the connection is closed");
    // A copy, because a view would take its whole buffer along.
    const piece = bytes.slice(0, this.#roomBytes);
    this.#roomBytes -= piece.length;
    this.#send(piece);
    return piece.length;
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
      this.#roomBytes += event;
      this.#wakeWriter?.();
    } else {
      this.#unread.push(event);
      this.#wakeReader?.();
    }
  }
}

/** Resolves when one of the two is closed. */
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
