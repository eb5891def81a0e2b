/**
 * One end of a simulated connection.
 *
 * @module
 */
import { ByteArena } from "../../packraft/mod.ts";
import type { ByteStream, CertificateVerification, StreamHandler } from "../../src/runtime/mod.ts";
import { ReceiveBuffer } from "../../src/net/mod.ts";
import type { Process } from "./process.ts";

/** Holds copies of written bytes, because writers reuse their buffers. */
const IN_FLIGHT_BYTES = new ByteArena();

/**
 * The error of a connection that was reset. It is preallocated, because capturing a stack trace costs as much
 * as ten simulated events.
 */
export const RESET = Object.assign(new Error("Connection reset by peer"), { code: "ECONNRESET" });

/** Carries a stream's writes and its close to the remote end. */
export interface StreamTransport {
  /** Takes ownership of `bytes`. */
  send(bytes: Uint8Array): void;
  close(): void;
}

/** The flow control window: a write blocks while more than this many bytes are unread. */
const WINDOW_BYTES = 256 * 1024;

export class Stream implements ByteStream {
  readonly remoteHost: string;
  readonly localHost: string;
  readonly verification: CertificateVerification | undefined;
  /** Carries this end's writes and its close to the remote end. Undefined until the connection is set up. */
  transport: StreamTransport | undefined;
  remote: Stream | undefined;
  /** Whether a slow remote reader blocks this end's writes. */
  hasFlowControl = false;
  /**
   * The size of the socket buffer. If it is finite, a write sends only what fits in addition to the bytes
   * that the remote end has not read yet, and sends the rest later.
   */
  bufferBytes = Infinity;
  /**
   * Called when a write from this end arrives over an unreliable connection that this end opened. If it
   * returns false, the write is discarded.
   */
  shouldDeliver: () => boolean = () => true;
  readonly process: Process;
  #handler: StreamHandler | undefined;
  #isOpen = true;
  /** The buffer of the pending read. */
  #buffer: Uint8Array | undefined;
  readonly #unread = new ReceiveBuffer();
  #isEof = false;
  #isWriting = false;
  /** The rest of a partial write, still in the writer's buffer. */
  #unsent: Uint8Array | undefined;
  #writtenBytes = 0;
  #readBytes = 0;

  constructor(process: Process, remote: Process | undefined) {
    this.process = process;
    this.localHost = process.name;
    this.remoteHost = remote?.name ?? "";
    this.verification = remote?.verification;
  }

  get isOpen(): boolean {
    return this.#isOpen && this.process.isAlive;
  }

  // ByteStream implementation

  start(handler: StreamHandler): void {
    this.#handler = handler;
  }

  read(buffer: Uint8Array): void {
    this.#buffer = buffer;
    if (this.#unread.length > 0 || this.#isEof) this.process.soon(() => this.#deliver());
  }

  write(bytes: Uint8Array): void {
    if (this.#unsent !== undefined) throw new Error("a write is already in flight");
    this.#send(bytes);
    this.#isWriting = true;
    this.process.soon(this.#maybeCompleteWrite);
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#handler = undefined;
    this.#unread.clear();
    this.transport?.close();
  }

  // Network events

  receive(bytes: Uint8Array): void {
    if (!this.#isOpen) return;
    const buffer = this.#buffer;
    if (buffer !== undefined && this.#unread.length === 0 && bytes.length <= buffer.length) {
      // Fast path: a read is pending and everything fits.
      buffer.set(bytes);
      return this.#completeRead(bytes.length);
    }
    this.#unread.push(bytes);
    this.#deliver();
  }

  /** Signals EOF from the remote end. */
  end(): void {
    this.#isEof = true;
    this.#deliver();
    if (this.hasFlowControl) this.#maybeCompleteWrite();
  }

  /** Fails the connection. */
  fail(reason: Error): void {
    if (!this.#isOpen) return;
    const handler = this.#handler;
    this.close();
    handler?.onError(reason);
  }

  // Internals

  /** Sent, but not yet read by the remote end. */
  get #inFlightBytes(): number {
    return this.hasFlowControl && this.remote !== undefined ? this.#writtenBytes - this.remote.#readBytes : 0;
  }

  /** Sends as much as fits, and returns the number of bytes left. */
  #send(bytes: Uint8Array): number {
    const count = Math.min(bytes.length, this.bufferBytes - this.#inFlightBytes);
    this.#unsent = count < bytes.length ? bytes.subarray(count) : undefined;
    this.#writtenBytes += count;
    if (count > 0) {
      this.transport?.send(IN_FLIGHT_BYTES.copy(this.#unsent ? bytes.subarray(0, count) : bytes));
    }
    return bytes.length - count;
  }

  #deliver(): void {
    const buffer = this.#buffer;
    if (buffer === undefined || !this.#isOpen) return;
    if (this.#unread.length === 0) {
      if (!this.#isEof) return;
      this.#buffer = undefined;
      return this.#handler?.onRead(null);
    }
    this.#completeRead(this.#unread.readInto(buffer));
  }

  #completeRead(byteCount: number): void {
    this.#readBytes += byteCount;
    this.#buffer = undefined;
    this.remote?.onRemoteRead();
    this.#handler?.onRead(byteCount);
  }

  /** Called when the remote end has read, which may unblock the write in flight. */
  onRemoteRead(): void {
    if (this.#isWriting) this.process.handle(this.#maybeCompleteWrite);
  }

  readonly #maybeCompleteWrite = (): void => {
    if (!this.#isWriting || !this.#isOpen) return;
    if (this.#unsent ? this.#inFlightBytes >= this.bufferBytes : this.#inFlightBytes > WINDOW_BYTES) {
      if (this.#isEof) this.fail(RESET); // the remote end closed with data unread
      return;
    }
    const bytesLeft = this.#unsent ? this.#send(this.#unsent) : 0;
    this.#isWriting = bytesLeft > 0;
    this.#handler?.onWritten(bytesLeft);
  };
}
