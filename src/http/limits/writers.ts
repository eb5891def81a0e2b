/**
 * Knows which connections write, so that no limit closes them too soon.
 *
 * A client sends again a write whose answer was lost, and the protocol does not mark the repetition. So a connection is
 * not closed while it writes, and then gets `idle_timeout_ms` to take those answers.
 *
 * @module
 */
import type { ClientLine } from "../exchange.ts";
import { Refusal } from "../http_error.ts";
import type { Clock } from "../kv_connect/clock.ts";
import { refusalOf } from "../kv_connect/rejections.ts";

interface Writer {
  underWayCount: number;
  /** When the last write has ended that may have been done. */
  wroteMs: number;
}

export class Writers {
  readonly #clock: Clock;
  readonly #idleTimeoutMs: number;
  readonly #known = new WeakMap<ClientLine, Writer>();

  constructor(clock: Clock, idleTimeoutMs: number) {
    this.#clock = clock;
    this.#idleTimeoutMs = idleTimeoutMs;
  }

  /**
   * Keeps a connection open while one of its writes is under way.
   *
   * @throws {Refusal} if it was closed while the body came. Its client will send that write again.
   */
  async whileWriting<Result>(line: ClientLine, write: () => Promise<Result>): Promise<Result> {
    if (line.isClosed) throw new Refusal("notDone", "the connection is closed; nothing was done");
    let writer = this.#known.get(line);
    if (writer === undefined) this.#known.set(line, writer = { underWayCount: 0, wroteMs: -Infinity });
    writer.underWayCount++;
    let mayBeDone = true;
    try {
      return await write();
    } catch (error) {
      // Else a token that may only read could keep its connection from ever being closed.
      mayBeDone = refusalOf(error).fault !== "sender";
      throw error;
    } finally {
      writer.underWayCount--;
      if (mayBeDone) writer.wroteMs = this.#clock.nowMs();
    }
  }

  /** Whether a connection has ever sent a write that may have been done. */
  hasWritten(line: ClientLine): boolean {
    return (this.#known.get(line)?.wroteMs ?? -Infinity) > -Infinity;
  }

  /** Whether the client of a connection has had time for the answers to all its writes. */
  mayClose(line: ClientLine): boolean {
    const writer = this.#known.get(line);
    if (writer === undefined) return true;
    return writer.underWayCount === 0 && this.#clock.nowMs() - writer.wroteMs > this.#idleTimeoutMs;
  }

  /**
   * Closes a connection after `idle_timeout_ms`, or later if it writes. The returned function prevents that.
   *
   * @param why gets that time in seconds
   */
  closeLater(line: ClientLine, why: (limitS: number) => string): () => void {
    const wait = (): () => void =>
      this.#clock.after(this.#idleTimeoutMs, () => {
        if (this.mayClose(line)) {
          line.closeAsStalled(`${why(this.#idleTimeoutMs / 1_000)} (limits.idle_timeout_ms)`);
        } else cancel = wait();
      });
    let cancel = wait();
    return () => cancel();
  }
}
