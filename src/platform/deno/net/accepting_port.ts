/**
 * Accepts connections until the port is closed.
 *
 * @module
 */
import type { Traffic } from "../../../observability/metrics/mod.ts";
import type { AcceptFailure, ByteStream, Port } from "../../../node/mod.ts";
import { closeQuietly, isSocketError, SocketStream } from "./socket_stream.ts";
import { after } from "../timers.ts";

/** The codes for a lack of descriptors or memory. An immediate retry would fail immediately. */
const SHORTAGE_CODES = ["EMFILE", "ENFILE", "ENOBUFS", "ENOMEM"];
/** How long to wait after such a failure. */
const PAUSE_MS = 50;
/**
 * After this many connections, everything else gets a turn. In a flood, connections come without a pause, and closed
 * ones give their descriptors back only in that turn.
 */
const CONNECTIONS_PER_TURN = 32;
/** Or after this much work. The first connections of a crowd meet cold code, and each may have to close another. */
const WORK_MS_PER_TURN = 1;

/** One port, which may be open at several addresses. */
export class AcceptingPort implements Port {
  readonly listeners: readonly Deno.TcpListener[];
  /** Of all its connections. */
  readonly traffic: Traffic = { receivedBytes: 0, sentBytes: 0 };
  #ended: Promise<unknown> = Promise.resolve();

  constructor(listeners: readonly Deno.TcpListener[]) {
    this.listeners = listeners;
  }

  begin(serve: (stream: ByteStream) => void, failed: (failure: AcceptFailure) => void): void {
    const serveConnection = (connection: Deno.TcpConn) => {
      // The connection may have been reset already.
      try {
        connection.setNoDelay(true);
      } catch (error) {
        if (!isSocketError(error)) throw error;
        return closeQuietly(connection);
      }
      serve(new SocketStream(connection, this.traffic));
    };
    this.#ended = Promise.all(
      this.listeners.map((listener) => acceptAll(listener, serveConnection, failed)),
    );
  }

  close(freed: () => void = () => {}): void {
    for (const listener of this.listeners) closeQuietly(listener);
    void this.#ended.then(freed);
  }
}

/**
 * Hands each connection to `serve`. It reports a failed accept and tries again: the port must survive a flood.
 *
 * Most failures concern only one connection, for example because its client has reset it. So the next one is accepted
 * at once. If the loop paused for each failure, ten such clients would keep a leader from hearing its followers until
 * it lost its leadership.
 */
export async function acceptAll<Connection>(
  listener: { accept(): Promise<Connection> },
  serve: (connection: Connection) => void,
  failed: (failure: AcceptFailure) => void,
): Promise<void> {
  for (let count = 1, workedMs = 0;; count++) {
    if (count === CONNECTIONS_PER_TURN || workedMs >= WORK_MS_PER_TURN) {
      count = workedMs = 0;
      await pause(0);
    }
    try {
      const connection = await listener.accept();
      const beganMs = performance.now();
      serve(connection);
      workedMs += performance.now() - beganMs;
    } catch (error) {
      if (error instanceof Deno.errors.BadResource || error instanceof Deno.errors.Interrupted) return;
      const failure = failureOf(error);
      failed(failure);
      if (failure.isShortage) await pause(PAUSE_MS);
    }
  }
}

/** What an error of `accept` or `connect` means for a port. */
export function failureOf(error: unknown): AcceptFailure {
  if (!(error instanceof Error)) return { message: String(error), isShortage: false };
  const isShortage = "code" in error && SHORTAGE_CODES.includes(String(error.code));
  return { message: error.message, isShortage };
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => after(ms, resolve));
}
