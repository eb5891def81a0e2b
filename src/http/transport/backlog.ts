/**
 * Estimates the memory that Deno's server holds for one connection (docs/internals/design/http.md).
 *
 * With HTTP/1.1 the server buffers pipelined input without limit, so the relay applies backpressure. With
 * HTTP/2 the relay must keep reading to pass on window updates, so open streams are counted instead.
 *
 * @module
 */
import { Http2Streams } from "./http2_streams.ts";

/**
 * HTTP/1.1 read-ahead allowed in addition to the bodies being read. Refilled once the server has consumed it.
 */
const READ_AHEAD_BYTES = 64 * 1024;
/** An unblocked server that is idle for this many event loop iterations has consumed its input. */
const IDLE_ITERATIONS = 3;
/**
 * Charge per stream without a response. Lower than the gateway's, so that its more detailed rejection comes
 * first.
 */
const REQUEST_STREAM_BYTES = 4 * 1024;
/** Charge per stream with a response, assuming the largest one that the gateway does not account for. */
const RESPONSE_STREAM_BYTES = 24 * 1024;

export class HttpBacklog {
  readonly streams = new Http2Streams();
  /** Called whenever `bytes` may have changed. */
  onChange = () => {};
  /** Whether a write to the client is pending. */
  #isWriting = false;
  /** Responses being built and being streamed. The gateway limits the latter. */
  #buildingCount = 0;
  #streamingCount = 0;
  /** Whether the current HTTP/1.1 request is waiting for its body. */
  #isBodyAwaited = false;
  /** Remaining HTTP/1.1 read allowance. */
  #allowanceBytes = READ_AHEAD_BYTES;
  #admittedCount = 0;
  #idleIterations = 0;
  #wake: (() => void) | undefined;
  readonly #onResponse = () => {
    this.#buildingCount--;
    this.#changed();
  };

  /** Bytes currently charged. While a write is pending, any stream may have a response buffered behind it. */
  get bytes(): number {
    const held = this.#heldCount;
    const responded = this.#isWriting
      ? held
      : Math.max(0, this.streams.respondedCount - this.#streamingCount);
    return (held - responded) * REQUEST_STREAM_BYTES + responded * RESPONSE_STREAM_BYTES;
  }

  /** Upper bound on the open streams that were admitted rather than rejected. */
  get admittedCount(): number {
    return this.#admittedCount;
  }

  /** How many bytes may be read next. */
  readAllowance(): number | Promise<number> {
    return this.streams.isHttp2
      ? Infinity
      : this.#allowanceBytes > 0
      ? this.#allowanceBytes
      : this.#waitForAllowance();
  }

  /** Returns the offsets at which the relay must wait for the server to catch up. */
  onRead(bytes: Uint8Array): readonly number[] | undefined {
    this.#allowanceBytes -= bytes.length;
    const stops = this.streams.onRead(bytes);
    this.#changed();
    return stops;
  }

  onWriteStart(): void {
    this.#isWriting = true;
    this.#changed();
  }

  onWritten(bytes: Uint8Array): void {
    this.#isWriting = false;
    this.streams.onWritten(bytes);
    this.#changed();
  }

  /** Records a handler call and its return value. */
  onServed(request: Request, response: Response | Promise<Response>): void {
    this.#admittedCount++;
    this.#isBodyAwaited = request.bodyUsed;
    // The body's reader has already charged for it. Content-Length cannot be trusted with chunked encoding.
    if (request.bodyUsed && !request.headers.has("transfer-encoding")) {
      this.#allowanceBytes += Number(request.headers.get("content-length")) || 0;
    }
    if (response instanceof Promise) {
      this.#buildingCount++;
      response.then(this.#onResponse, this.#onResponse);
    }
    this.#changed();
  }

  onBodyRead(): void {
    this.#isBodyAwaited = false;
  }

  /** Tracks a streamed response. Resolves when it has been sent or aborted. */
  trackStream(completed: Promise<void>): Promise<void> {
    this.#streamingCount++;
    return completed.catch(() => {}).then(() => {
      this.#streamingCount--;
      this.#changed();
    });
  }

  get #heldCount(): number {
    return Math.max(0, this.streams.openCount - this.#streamingCount);
  }

  #changed(): void {
    this.#admittedCount = Math.min(this.#admittedCount, this.#heldCount);
    this.#idleIterations = 0;
    this.#wake?.();
    this.onChange();
  }

  async #waitForAllowance(): Promise<number> {
    while (this.#allowanceBytes <= 0) {
      const isBusy = this.#isWriting || this.#streamingCount > 0 ||
        (this.#buildingCount > 0 && !this.#isBodyAwaited);
      if (isBusy) await new Promise<void>((resolve) => this.#wake = resolve);
      else if (this.#idleIterations++ < IDLE_ITERATIONS) {
        await new Promise((resolve) => setTimeout(resolve, 0));
      } else this.#allowanceBytes = READ_AHEAD_BYTES;
    }
    return this.#allowanceBytes;
  }
}
