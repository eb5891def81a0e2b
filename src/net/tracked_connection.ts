/**
 * Per-connection activity state, which `ConnectionTable` uses for timeouts and eviction.
 *
 * @module
 */
import type { ByteStream } from "../runtime/mod.ts";

type ClosableStream = Pick<ByteStream, "remoteHost" | "close">;

export class TrackedConnection<Stream extends ClosableStream = ClosableStream> {
  readonly luid: string;
  readonly stream: Stream;
  readonly #now: () => number;
  /** Time of the last read or completed write. Initially the time of connecting. */
  lastContactMs: number;
  /** Start time, time of the latest read and received size of the current incomplete frame. */
  incomplete: { readonly sinceMs: number; progressMs: number; bytes: number } | undefined;
  #isEstablished = false;
  /** When the write in flight last made progress. Undefined if there is none. */
  writeProgressMs: number | undefined;
  /** When the write in flight started. */
  writeStartMs: number | undefined;
  /** Called with the signed change in the incomplete frame's size. Set by the table. */
  onIncompleteBytes: (bytes: number) => void = () => {};
  /** Set by the table. */
  onEstablished: () => void = () => {};
  /** Called once, after closing. Set by the connection's reader. */
  onClose: () => void = () => {};
  #isClosed = false;

  constructor(luid: string, stream: Stream, now: () => number) {
    this.luid = luid;
    this.stream = stream;
    this.#now = now;
    this.lastContactMs = now();
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Closes the connection immediately. Idempotent. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.stream.close();
    this.onClose();
  }

  recordRead(completedFrame: boolean, pendingBytes: number): void {
    const before = this.incomplete?.bytes ?? 0;
    this.lastContactMs = this.#now();
    if (completedFrame) {
      this.incomplete = undefined;
      if (!this.#isEstablished && this.isAccepted()) {
        this.#isEstablished = true;
        this.onEstablished();
      }
    }
    if (pendingBytes === 0) this.incomplete = undefined;
    else {
      const progressMs = this.lastContactMs;
      this.incomplete = { sinceMs: this.incomplete?.sinceMs ?? progressMs, progressMs, bytes: pendingBytes };
    }
    if (pendingBytes !== before) this.onIncompleteBytes(pendingBytes - before);
  }

  recordWriteStart(): void {
    this.writeStartMs = this.writeProgressMs = this.#now();
  }

  recordWriteProgress(): void {
    this.writeProgressMs = this.#now();
  }

  /** Also restarts the idle timeout, since the client was waiting for this write. */
  recordWriteComplete(): void {
    this.writeStartMs = this.writeProgressMs = undefined;
    this.lastContactMs = this.#now();
  }

  /**
   * Whether a complete frame has been accepted. The connection then stops counting as new and may idle
   * longer.
   */
  get isEstablished(): boolean {
    return this.#isEstablished;
  }

  /** Whether the input so far was accepted rather than rejected. */
  isAccepted(): boolean {
    return true;
  }

  /** Whether the client is waiting for this node, which exempts it from eviction and the idle timeout. */
  hasPendingResponses(): boolean {
    return false;
  }
}
