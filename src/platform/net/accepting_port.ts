/**
 * The TCP accept loop.
 *
 * @module
 */
import type { AcceptFailure, ByteStream, Port, Schedule, Traffic } from "../../runtime/mod.ts";
import { trySocketOption } from "../../sockets/mod.ts";
import { closeQuietly, SocketStream } from "./socket_stream.ts";
import { after } from "../timers.ts";

/**
 * The `accept` errors that mean a shortage of file descriptors or memory. They need a backoff, since an
 * immediate retry would fail too.
 */
const SHORTAGE_CODES = ["EMFILE", "ENFILE", "ENOBUFS", "ENOMEM"];
const BACKOFF_MS = 50;

/** A port bound on one or more addresses. */
export class AcceptingPort implements Port {
  readonly listeners: readonly Deno.TcpListener[];
  /** Total over all accepted connections. */
  readonly traffic: Traffic = { receivedBytes: 0, sentBytes: 0 };
  #acceptLoops: Promise<unknown> = Promise.resolve();

  constructor(listeners: readonly Deno.TcpListener[]) {
    this.listeners = listeners;
  }

  start(
    serve: (stream: ByteStream) => void,
    onError: (failure: AcceptFailure) => void,
    schedule?: Schedule,
  ): void {
    const serveConnection = (connection: Deno.TcpConn) => {
      trySocketOption(() => connection.setNoDelay(true));
      serve(new SocketStream(connection, this.traffic));
    };
    this.#acceptLoops = Promise.all(
      this.listeners.map((listener) => acceptAll(listener, serveConnection, onError, schedule)),
    );
  }

  close(onClosed: () => void = () => {}): void {
    for (const listener of this.listeners) closeQuietly(listener);
    void this.#acceptLoops.then(onClosed);
  }
}

/**
 * Passes each connection to `serve` until the listener closes. Failures are reported and retried.
 *
 * Only resource exhaustion triggers a backoff. Most failures, such as a reset, affect one connection; backing
 * off on those would let ten clients cut a leader off from its followers long enough to depose it.
 */
export async function acceptAll<Connection>(
  listener: { accept(): Promise<Connection> },
  serve: (connection: Connection) => void,
  onError: (failure: AcceptFailure) => void,
  schedule: Schedule = (step) => step(),
): Promise<void> {
  const run = (step: () => void) => new Promise((resolve) => schedule(() => resolve(Promise.try(step))));
  for (;;) {
    try {
      const connection = await listener.accept();
      await run(() => serve(connection));
    } catch (error) {
      if (error instanceof Deno.errors.BadResource || error instanceof Deno.errors.Interrupted) return;
      const failure = toAcceptFailure(error);
      await run(() => onError(failure));
      if (failure.isShortage) await new Promise<void>((resume) => after(BACKOFF_MS, resume));
    }
  }
}

function toAcceptFailure(error: unknown): AcceptFailure {
  if (!(error instanceof Error)) return { message: String(error), isShortage: false };
  const isShortage = "code" in error && SHORTAGE_CODES.includes(String(error.code));
  return { message: error.message, isShortage };
}
