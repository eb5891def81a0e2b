/**
 * What Deno's server holds for one connection, as far as the relay and the handler can tell
 * (docs/internals/design/http.md).
 *
 * In HTTP/1.1 that server reads on while it answers, and keeps it all. So the relay stops when a client is too far ahead.
 * In HTTP/2 it must go on, because a client says there how much of its answers it takes. So the streams are counted.
 *
 * @module
 */
import { Http2Streams } from "./http2_streams.ts";

/** How much a client of HTTP/1.1 may send beyond the bodies that are read, until the server has used it up. */
const AHEAD_BYTES = 64 * 1024;
/** A server that waits for nothing else, and has done nothing for so many turns of the loop, has used it up. */
const QUIET_TURNS = 3;
/** What a stream counts before its answer. It is less than in the gateway, whose refusal can say more and comes first. */
const ASKED_BYTES = 4 * 1024;
/** And with the longest answer that the gateway does not count. */
const ANSWERED_BYTES = 24 * 1024;

export class HttpBacklog {
  readonly streams = new Http2Streams();
  /** Is called whenever `bytes` may have changed. */
  onChange = () => {};
  /** Whether bytes wait for the client to take them. */
  #isWriting = false;
  /** The answers that are being made, and those that leave as streams. The gateway limits the latter. */
  #makingCount = 0;
  #streamingCount = 0;
  /** Whether the present request of HTTP/1.1 waits for its body. */
  #isBodyAwaited = false;
  /** How many more bytes of HTTP/1.1 may be read. */
  #roomBytes = AHEAD_BYTES;
  #admittedCount = 0;
  #quietTurns = 0;
  #wake: (() => void) | undefined;
  readonly #answered = () => {
    this.#makingCount--;
    this.#changed();
  };

  /** What the streams count now. Behind a write that waits, any of them may have its answer. */
  get bytes(): number {
    const held = this.#heldCount;
    const answered = this.#isWriting ? held : Math.max(0, this.streams.answeredCount - this.#streamingCount);
    return (held - answered) * ASKED_BYTES + answered * ANSWERED_BYTES;
  }

  /** How many of the open streams were served, and not refused; at most. */
  get admittedCount(): number {
    return this.#admittedCount;
  }

  /** How many bytes may be read next. */
  room(): number | Promise<number> {
    return this.streams.isHttp2 ? Infinity : this.#roomBytes > 0 ? this.#roomBytes : this.#whenRoom();
  }

  /** Returns the offsets at which the server has to read before it gets more. */
  noteRead(bytes: Uint8Array): readonly number[] | undefined {
    this.#roomBytes -= bytes.length;
    const stops = this.streams.came(bytes);
    this.#changed();
    return stops;
  }

  noteWriting(): void {
    this.#isWriting = true;
    this.#changed();
  }

  noteWritten(bytes: Uint8Array): void {
    this.#isWriting = false;
    this.streams.left(bytes);
    this.#changed();
  }

  /** The handler has been called with this request, and has returned this. */
  noteServed(request: Request, answer: Response | Promise<Response>): void {
    this.#admittedCount++;
    this.#isBodyAwaited = request.bodyUsed;
    // Whoever reads a body has counted it. With chunks, the length may be a lie.
    if (request.bodyUsed && !request.headers.has("transfer-encoding")) {
      this.#roomBytes += Number(request.headers.get("content-length")) || 0;
    }
    if (answer instanceof Promise) {
      this.#makingCount++;
      answer.then(this.#answered, this.#answered);
    }
    this.#changed();
  }

  noteBody(): void {
    this.#isBodyAwaited = false;
  }

  /** An answer leaves as a stream. Resolves when it has left, or never will. */
  noteStream(completed: Promise<void>): Promise<void> {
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
    this.#quietTurns = 0;
    this.#wake?.();
    this.onChange();
  }

  async #whenRoom(): Promise<number> {
    while (this.#roomBytes <= 0) {
      const isBusy = this.#isWriting || this.#streamingCount > 0 ||
        (this.#makingCount > 0 && !this.#isBodyAwaited);
      if (isBusy) await new Promise<void>((resolve) => this.#wake = resolve);
      else if (this.#quietTurns++ < QUIET_TURNS) await new Promise((resolve) => setTimeout(resolve, 0));
      else this.#roomBytes = AHEAD_BYTES;
    }
    return this.#roomBytes;
  }
}
