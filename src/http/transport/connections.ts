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
import type { ShareReport } from "../../observability/metrics/mod.ts";
import { type ConnectionCounts, ConnectionTable, numbersFrom } from "../../node/net/connection_table.ts";
import type { AcceptFailure } from "../../node/platform.ts";
import { acceptAll, failureOf } from "../../platform/deno/net/accepting_port.ts";
import { closeQuietly } from "../../platform/deno/net/socket_stream.ts";
import {
  type SecureSocket,
  type ServerCertificate,
  TlsAcceptor,
} from "../../platform/deno/tls/tls_acceptor.ts";
import { HttpBacklogs } from "./backlogs.ts";
import { HttpConnection } from "./connection.ts";
import { connectionServer } from "../../platform/deno/workarounds/http_server.ts";
import { Echo } from "./echo.ts";
import type { ClientLine, Exchange } from "../exchange.ts";
import { Handshakes } from "./handshakes.ts";
import { Refusal } from "../http_error.ts";
import { sentence } from "../route.ts";
import { SocketPairs } from "./socket_pairs.ts";
import { Strangers } from "./unauthenticated_connections.ts";

const PROTOCOLS = ["h2", "http/1.1"];
const BACKLOG_REFUSAL = new Refusal(
  "overloaded",
  "too many requests are open, or their answers are not taken (limits.memory_bytes); nothing was done",
);

export interface HttpConnectionsOptions {
  readonly hostname: string;
  /** 0 for any that is free. */
  readonly port: number;
  /** The certificate and its key, in PEM, as they are at present. With them the port serves HTTPS only. */
  readonly certificate?: ServerCertificate | undefined;
  readonly limits: Limits;
  /** How much Deno's server may hold for all streams of HTTP/2. */
  readonly backlogBytes: number;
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
  readonly #echo: Echo;
  readonly #listener: Deno.TcpListener;
  #tls: TlsAcceptor | undefined;
  readonly #table: ConnectionTable<HttpConnection>;
  readonly #handshakes: Handshakes;
  readonly #strangers = new Strangers((connection, why) => this.#table.closeAs("capacity", connection, why));
  readonly #backlogs: HttpBacklogs;
  #count = 0;

  /** @throws the error of `Deno.listen` if the port cannot be opened */
  constructor(options: HttpConnectionsOptions) {
    const { hostname, port, certificate, limits, onTrouble } = options;
    this.#options = options;
    this.#tls = certificate && new TlsAcceptor(certificate, PROTOCOLS);
    this.#listener = Deno.listen({ hostname, port });
    try {
      this.#pairs = new SocketPairs((failure) => this.#acceptFailed(failure));
    } catch (error) {
      closeQuietly(this.#listener);
      throw error;
    }
    this.#echo = new Echo(this.#pairs);
    this.#backlogs = new HttpBacklogs(options.backlogBytes, (...closing) => this.#table.closeAs(...closing));
    this.#handshakes = new Handshakes(limits);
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

  #acceptAll(): Promise<void> {
    return acceptAll(
      this.#listener,
      (connection) => this.#handleConnection(this.#tls?.accept(connection) ?? connection),
      (failure) => this.#acceptFailed(failure),
    );
  }

  #acceptFailed({ message, isShortage }: AcceptFailure): void {
    this.#options.onTrouble("accept", `http port: cannot accept: ${message}`);
    if (!isShortage) return;
    this.#table.makeRoom();
    this.#handshakes.makeRoom();
  }

  /** Takes the certificate as it is now. Connections that are open stay. */
  renew(): void {
    const { certificate, onTrouble } = this.#options;
    try {
      this.#tls = certificate && new TlsAcceptor(certificate, PROTOCOLS);
    } catch (error) {
      // One renewal reaches all nodes, and must not end them all.
      onTrouble("certificate", `http port: goes back to the certificate that it had: ${error}`);
    }
  }

  /** The port that was opened. */
  get port(): number {
    return this.#listener.addr.port;
  }

  get counts(): ConnectionCounts {
    return this.#table.counts;
  }

  /** What Deno's server holds for streams of HTTP/2. */
  get memory(): ShareReport {
    return this.#backlogs.memory;
  }

  /** Accepts no more connections or requests. Resolves when those under way have their answers. */
  async shutdown(): Promise<void> {
    closeQuietly(this.#listener);
    this.#pairs.close();
    this.#handshakes.close();
    await Promise.all([...this.#table].map((connection) => connection.shutdown()));
  }

  /** Closes all connections, whatever is under way. */
  close(): void {
    closeQuietly(this.#listener);
    this.#pairs.close();
    this.#echo.close();
    this.#table.closeAll();
    this.#handshakes.close(); // last, for it also ends the goodbyes of those connections
  }

  #handleConnection(socket: Deno.TcpConn | SecureSocket): void {
    const connection = new HttpConnection(`http-connection-${++this.#count}`, socket);
    this.#table.add(connection);
    connection.onClose = () => {
      this.#strangers.forget(connection);
      this.#backlogs.note(connection);
    };
    const begin = (isSound: boolean) => {
      if (isSound && !connection.isClosed) return this.#relay(connection);
      closeQuietly(socket);
      this.#table.delete(connection);
    };
    if ("handshake" in socket) this.#handshakes.begin(socket, begin);
    else begin(true);
  }

  #relay(connection: HttpConnection): void {
    const { backlog } = connection;
    backlog.onChange = () => this.#backlogs.note(connection);
    connection.stream.begin(this.#pairs, {
      room: () => connection.room(),
      came: (bytes) => {
        this.#strangers.noteBytes(connection, bytes.length);
        return backlog.noteRead(bytes);
      },
      whenServerHasRead: () => this.#echo.heard(),
      writes: () => backlog.noteWriting(),
      left: (bytes) => backlog.noteWritten(bytes),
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
    const { isKnown, handler } = this.#options;
    const { backlog } = connection;
    // Not what the server says: to it every client is on this machine.
    const peerHost = connection.stream.remoteHost;
    const bodyCame = () => backlog.noteBody();
    const line: ClientLine = {
      closeAsStalled: (why) => this.#table.closeAs("stalled", connection, why),
      get isClosed() {
        return connection.isClosed;
      },
      get outflow() {
        return backlog.streams.isHttp2 ? backlog.streams : undefined;
      },
    };
    connection.server = this.#serve(far, (request, info) => {
      // Deno still hands over what it had read. No answer would arrive, and the client would send its write again.
      if (connection.isClosed) return new Response(null, { status: 503 });
      connection.noteRequest();
      if (!connection.isKnown) {
        if (isKnown(request, peerHost)) this.#welcome(connection);
        else if (!this.#strangers.admit(connection, request)) return new Response(null, { status: 429 });
      }
      if (!this.#backlogs.admits(connection)) return connection.owe(this.#refusalForBacklog());
      const whenSent = () => backlog.noteStream(info.completed);
      const answer = handler(request, { peerHost, line, whenSent, bodyCame });
      backlog.noteServed(request, answer);
      return connection.owe(answer);
    }, (error) => connection.owe(this.#answerTo(error)));
  }

  /** It has no body: a client can hold that back, and Deno would keep the request with it. */
  #refusalForBacklog(): Response {
    const { code, status, message, headers } = BACKLOG_REFUSAL;
    this.#options.onTrouble(code, `http port: answers ${status}: ${message}`);
    return new Response(null, { status, headers });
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
