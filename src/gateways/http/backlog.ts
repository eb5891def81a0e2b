/**
 * What Deno's server holds for one connection, as far as the relay and the handler can tell (decision 0063).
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

export class Backlog {
  readonly streams = new Http2Streams();
  /** Whether bytes wait for the client to take them. */
  isWriting = false;
  /** The answers that are being made, and those that leave as streams. The gateway limits the latter. */
  makingCount = 0;
  streamingCount = 0;
  /** Whether the present request of HTTP/1.1 waits for its body. */
  isBodyAwaited = false;
  /** How many more bytes of HTTP/1.1 may be read. */
  roomBytes = AHEAD_BYTES;
  /** How many of the open streams were served, and not refused; at most. */
  admittedCount = 0;
  /** What it counts in the limit for all. */
  countedBytes = 0;
  #quietTurns = 0;
  #wake: (() => void) | undefined;

  /** Returns what the streams count now. Behind a write that waits, any of them may have its answer. */
  changed(): number {
    const { openCount, answeredCount } = this.streams;
    const held = Math.max(0, openCount - this.streamingCount);
    const answered = this.isWriting ? held : Math.max(0, answeredCount - this.streamingCount);
    this.admittedCount = Math.min(this.admittedCount, held);
    this.#quietTurns = 0;
    this.#wake?.();
    return (held - answered) * ASKED_BYTES + answered * ANSWERED_BYTES;
  }

  /** How many bytes may be read next. */
  room(): number | Promise<number> {
    return this.streams.isHttp2 ? Infinity : this.roomBytes > 0 ? this.roomBytes : this.#whenRoom();
  }

  async #whenRoom(): Promise<number> {
    while (this.roomBytes <= 0) {
      const isBusy = this.isWriting || this.streamingCount > 0 ||
        (this.makingCount > 0 && !this.isBodyAwaited);
      if (isBusy) await new Promise<void>((resolve) => this.#wake = resolve);
      else if (this.#quietTurns++ < QUIET_TURNS) await new Promise((resolve) => setTimeout(resolve, 0));
      else this.roomBytes = AHEAD_BYTES;
    }
    return this.roomBytes;
  }
}
