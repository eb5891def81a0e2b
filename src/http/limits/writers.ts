/**
 * Tracks which connections have written, to protect them from early eviction.
 *
 * Clients resend a write whose response was lost, and the protocol cannot deduplicate it. A connection is
 * therefore not closed while it has writes in flight, nor for `idle_timeout_ms` afterwards.
 *
 * @module
 */
import type { ConnectionHandle } from "../exchange.ts";
import { HttpError } from "../http_error.ts";
import type { Clock } from "../kv_connect/clock.ts";
import { toHttpError } from "../kv_connect/rejections.ts";

interface Writer {
  inFlightCount: number;
  /** Completion time of the last write that may have been applied. */
  lastWriteMs: number;
}

export class Writers {
  readonly #clock: Clock;
  readonly #idleTimeoutMs: number;
  readonly #byConnection = new WeakMap<ConnectionHandle, Writer>();

  constructor(clock: Clock, idleTimeoutMs: number) {
    this.#clock = clock;
    this.#idleTimeoutMs = idleTimeoutMs;
  }

  /**
   * Protects the connection from eviction while `write` runs.
   *
   * @throws {HttpError} if the connection closed while the body was being read. The client will resend that
   * write.
   */
  async whileWriting<Result>(connection: ConnectionHandle, write: () => Promise<Result>): Promise<Result> {
    if (connection.isClosed) throw new HttpError("notDone", "the connection is closed; request not applied");
    let writer = this.#byConnection.get(connection);
    if (writer === undefined) {
      this.#byConnection.set(connection, writer = { inFlightCount: 0, lastWriteMs: -Infinity });
    }
    writer.inFlightCount++;
    let mayBeApplied = true;
    try {
      return await write();
    } catch (error) {
      // Rejected writes don't count, or a read-only token could avoid eviction forever.
      mayBeApplied = toHttpError(error).fault !== "sender";
      throw error;
    } finally {
      writer.inFlightCount--;
      if (mayBeApplied) writer.lastWriteMs = this.#clock.nowMs();
    }
  }

  /** Whether the connection has ever sent a write that may have been applied. */
  hasWritten(connection: ConnectionHandle): boolean {
    return (this.#byConnection.get(connection)?.lastWriteMs ?? -Infinity) > -Infinity;
  }

  /** Whether the client has had time to read the responses to all its writes. */
  mayClose(connection: ConnectionHandle): boolean {
    const writer = this.#byConnection.get(connection);
    if (writer === undefined) return true;
    return writer.inFlightCount === 0 && this.#clock.nowMs() - writer.lastWriteMs > this.#idleTimeoutMs;
  }

  /**
   * Closes the connection after `idle_timeout_ms`, or later if it keeps writing. Returns a cancel function.
   *
   * @param reason formats the log message from the timeout in seconds
   */
  closeLater(connection: ConnectionHandle, reason: (timeoutSeconds: number) => string): () => void {
    const wait = (): () => void =>
      this.#clock.after(this.#idleTimeoutMs, () => {
        if (this.mayClose(connection)) {
          connection.closeAsStalled(`${reason(this.#idleTimeoutMs / 1_000)} (limits.idle_timeout_ms)`);
        } else cancel = wait();
      });
    let cancel = wait();
    return () => cancel();
  }
}
