/**
 * Accepts the connections of the HTTP port one by one, and lets Deno's server speak HTTP on each.
 *
 * `Deno.serve` would accept them itself, without any limit: it keeps connections that never send a request, and when
 * they have used up the descriptors of the process, it ends the process. (People have asked for timeouts in Deno since
 * 2019: denoland/deno#3515.) Nor does it limit what it reads, so a relay stands before it (`relay.ts`).
 *
 * @module
 */
import type { Limits } from "../../config/mod.ts";
import { type ConnectionCounts, ConnectionTable, numbersFrom } from "../../node/connection_table.ts";
import type { AcceptFailure } from "../../node/platform.ts";
import { acceptAll, failureOf } from "../../platform/deno/accepting_port.ts";
import { closeQuietly } from "../../platform/deno/socket_stream.ts";
import { HttpConnection } from "./connection.ts";
import { connectionServer } from "./deno_server.ts";
import type { Exchange } from "./exchange.ts";
import { Handshakes } from "./handshakes.ts";
import { Refusal } from "./refusal.ts";
import { sentence } from "./route.ts";
import { SocketPairs } from "./socket_pairs.ts";
import { Strangers } from "./strangers.ts";

export interface HttpConnectionsOptions {
  readonly hostname: string;
  /** 0 for any that is free. */
  readonly port: number;
  /** The certificate and its key, in PEM, as they are at present. With them the port serves HTTPS only. */
  readonly certificate?: { readonly cert: string; readonly key: string } | undefined;
  readonly limits: Limits;
  readonly handler: (request: Request, exchange: Exchange) => Response | Promise<Response>;
  /** Whether a request is from somebody whom the cluster knows. */
  readonly isKnown: (request: Request, peerHost: string) => boolean;
  /** Called for each connection that is closed, and each that cannot be accepted. Equal kinds have the same cause. */
  readonly onTrouble: (kind: string, what: string) => void;
}

/** The open connections of the HTTP port. */
export class HttpConnections {
  readonly #options: HttpConnectionsOptions;
  readonly #serve = connectionServer();
  readonly #pairs: SocketPairs;
  #listener: Deno.TcpListener | Deno.TlsListener;
  /** The certificate with which the port was last opened. */
  #lastUsable: HttpConnectionsOptions["certificate"];
  #isClosed = false;
  #renewal = Promise.resolve();
  readonly #table: ConnectionTable<HttpConnection>;
  readonly #handshakes: Handshakes;
  readonly #strangers = new Strangers((connection, why) => this.#table.closeAs("crowded", connection, why));
  #count = 0;

  /** @throws the error of `Deno.listen` if the port cannot be opened */
  constructor(options: HttpConnectionsOptions) {
    const { limits, onTrouble } = options;
    this.#options = options;
    this.#listener = this.#open(options.port, options.certificate);
    try {
      this.#pairs = new SocketPairs((failure) => this.#acceptFailed(failure));
    } catch (error) {
      closeQuietly(this.#listener);
      throw error;
    }
    this.#handshakes = new Handshakes(
      limits.httpConnections,
      (what) => onTrouble("handshakes", `http port: ${what}`),
    );
    this.#table = new ConnectionTable({
      ...numbersFrom(limits, "http_connections"),
      maxIncompleteBytes: Infinity, // bodies have a limit of their own
      frameLimitMs: limits.frameTimeoutMs,
      // A watch may have nothing to say for days. So a connection that has sent a request is closed only when there are
      // too many.
      idleLimitMs: Infinity,
      timers: { now: () => performance.now(), after },
      onClosed: (kind, luid, detail) => onTrouble(kind, `${luid}: closed, ${detail}`),
    });
    void this.#acceptAll();
  }

  #open(
    port: number,
    certificate: HttpConnectionsOptions["certificate"],
  ): Deno.TcpListener | Deno.TlsListener {
    const { hostname } = this.#options;
    if (certificate === undefined) return Deno.listen({ hostname, port });
    const { cert, key } = certificate;
    const listener = Deno.listenTls({ hostname, port, cert, key, alpnProtocols: ["h2", "http/1.1"] });
    this.#lastUsable = { cert, key };
    return listener;
  }

  #acceptAll(): Promise<void> {
    const listener = this.#listener;
    return acceptAll<Deno.Conn>(
      { accept: () => this.#handshakes.whenRoom().then<Deno.Conn>(() => listener.accept()) },
      (connection) => this.#handleConnection(connection),
      (failure) => this.#acceptFailed(failure),
    );
  }

  #acceptFailed({ message, isShortage }: AcceptFailure): void {
    this.#options.onTrouble("accept", `http port: cannot accept: ${message}`);
    if (isShortage) this.#table.makeRoom();
  }

  /**
   * Opens the port anew, for another certificate. Two listeners cannot have one port, so there is none for a moment.
   * Connections that are open stay.
   */
  renew(): void {
    this.#renewal = this.#renewal.then(() => this.#reopen());
  }

  async #reopen(): Promise<void> {
    const { port } = this;
    let { certificate } = this.#options;
    let pauseMs = 1;
    closeQuietly(this.#listener);
    while (!this.#isClosed) {
      try {
        this.#listener = this.#open(port, certificate);
        return void this.#acceptAll();
      } catch (error) {
        if (error instanceof Deno.errors.AddrInUse) pauseMs = 1;
        else {
          // One renewal reaches all nodes, and must not end them all.
          this.#options.onTrouble(
            "certificate",
            `http port: goes back to the certificate that it had: ${error}`,
          );
          [certificate, pauseMs] = [this.#lastUsable, Math.min(10 * pauseMs, 1_000)];
        }
      }
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }

  /** The port that was opened. */
  get port(): number {
    return (this.#listener.addr as Deno.NetAddr).port;
  }

  get counts(): ConnectionCounts {
    return this.#table.counts;
  }

  /** Accepts no more connections or requests. Resolves when those under way have their answers. */
  async shutdown(): Promise<void> {
    this.#isClosed = true;
    closeQuietly(this.#listener);
    this.#pairs.close();
    this.#handshakes.close();
    await Promise.all([...this.#table].map((connection) => connection.shutdown()));
  }

  /** Closes all connections, whatever is under way. */
  close(): void {
    closeQuietly(this.#listener);
    this.#pairs.close();
    this.#table.closeAll();
    this.#handshakes.close(); // last, for it also ends the goodbyes of those connections
  }

  #handleConnection(socket: Deno.Conn | Deno.TlsConn): void {
    const connection = new HttpConnection(`http-connection-${++this.#count}`, socket);
    this.#table.add(connection);
    connection.onClose = () => this.#strangers.forget(connection);
    const begin = (isSound: boolean) => {
      if (isSound && !connection.isClosed) return this.#relay(connection);
      closeQuietly(socket);
      this.#table.delete(connection);
    };
    if ("handshake" in socket) this.#handshakes.begin(socket, begin);
    else begin(true);
  }

  #relay(connection: HttpConnection): void {
    connection.stream.begin(this.#pairs, {
      room: () => connection.room(),
      came: (byteCount) => this.#strangers.noteBytes(connection, byteCount),
      serve: (far) => this.#serveOn(connection, far),
      hangUp: (socket) => "handshake" in socket ? this.#handshakes.end(socket) : closeQuietly(socket),
      failed: (error) => this.#acceptFailed(failureOf(error)),
      ended: () => {
        this.#table.delete(connection);
        connection.close();
      },
    });
  }

  #serveOn(connection: HttpConnection, far: Deno.Conn): void {
    const { handler, isKnown } = this.#options;
    // Not what the server says: to it every client is on this machine.
    const peerHost = connection.stream.remoteHost;
    const line = { closeAsStalled: (why: string) => this.#table.closeAs("stalled", connection, why) };
    connection.server = this.#serve(far, (request, info) => {
      // Deno still hands over what it had read. No answer would arrive, and the client would send its write again.
      if (connection.isClosed) return new Response(null, { status: 503 });
      connection.noteRequest();
      if (!connection.isKnown) {
        if (isKnown(request, peerHost)) this.#welcome(connection);
        else if (!this.#strangers.admit(connection, request)) return new Response(null, { status: 429 });
      }
      const whenSent = () => info.completed.catch(() => {});
      return connection.owe(handler(request, { peerHost, line, whenSent }));
    }, (error) => connection.owe(this.#answerTo(error)));
  }

  #welcome(connection: HttpConnection): void {
    connection.becomeKnown();
    this.#strangers.forget(connection);
  }

  #answerTo(error: unknown): Response {
    if (error instanceof Refusal) return sentence(error.status, error.message, error.headers);
    this.#options.onTrouble("internal", `http port: answers 500: ${error}`);
    return sentence(500, "internal error");
  }
}

function after(delayMs: number, run: () => void): () => void {
  const timer = setTimeout(run, delayMs);
  return () => clearTimeout(timer);
}
