/**
 * Accepts the connections of the HTTP port one by one, and lets Deno's server speak HTTP on each.
 *
 * `Deno.serve` would accept them itself, without any limit: it keeps connections that never send a request, and when
 * they have used up the descriptors of the process, it ends the process. (People have asked for timeouts in Deno since
 * 2019: denoland/deno#3515.) The function for one connection is a part of Deno that it does not document, and a test
 * notices if it changes.
 *
 * @module
 */
import type { Limits } from "../../config/mod.ts";
import { type ConnectionCounts, ConnectionTable, numbersFrom } from "../../node/connection_table.ts";
import { TrackedConnection } from "../../node/tracked_connection.ts";
import { acceptAll } from "../../platform/deno/accepting_port.ts";
import { ListenError } from "../../platform/deno/listen.ts";
import { closeQuietly } from "../../platform/deno/socket_stream.ts";
import type { Exchange } from "./exchange.ts";
import { Handshakes } from "./handshakes.ts";
import { Refusal } from "./refusal.ts";
import { sentence } from "./route.ts";
import { StrangerBudget } from "./stranger_budget.ts";

/** Deno does not tell when a short answer has left. So long after it was made, its connection makes room for no other. */
const LEAVING_MS = 1_000;

type Handler = (
  request: Request,
  info: { readonly remoteAddr: Deno.NetAddr; readonly completed: Promise<void> },
) => Response | Promise<Response>;

/** Deno's server for one connection. */
interface ConnectionServer {
  readonly finished: Promise<void>;
  /** Takes no more requests. Resolves when those under way have their answers. The signal has no effect from then on. */
  shutdown(): Promise<void>;
  /** Lets the process end although the connection is open. */
  unref(): void;
}

type ServeConnection = (
  connection: Deno.Conn,
  signal: Pick<AbortSignal, "addEventListener">,
  handler: Handler,
  onError: (error: unknown) => Response,
  onListen: () => void,
) => ConnectionServer;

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
  readonly #serve = serveConnection();
  #listener: Deno.TcpListener | Deno.TlsListener;
  /** The certificate with which the port was last opened. */
  #lastUsable: HttpConnectionsOptions["certificate"];
  #isClosed = false;
  #renewal = Promise.resolve();
  readonly #table: ConnectionTable<HttpConnection>;
  readonly #handshakes: Handshakes;
  readonly #strangers = new StrangerBudget<HttpConnection>(() => performance.now());
  #count = 0;

  /** @throws the error of `Deno.listen` if the port cannot be opened */
  constructor(options: HttpConnectionsOptions) {
    const { limits, onTrouble } = options;
    this.#options = options;
    this.#listener = this.#open(options.port, options.certificate);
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
      ({ message, isShortage }) => {
        this.#options.onTrouble("accept", `http port: cannot accept: ${message}`);
        if (isShortage) this.#table.makeRoom();
      },
    );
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
    this.#handshakes.close();
    await Promise.all([...this.#table].map((connection) => connection.shutdown()));
  }

  /** Closes all connections, whatever is under way. */
  close(): void {
    closeQuietly(this.#listener);
    this.#handshakes.close();
    this.#table.closeAll();
  }

  #handleConnection(socket: Deno.Conn | Deno.TlsConn): void {
    const connection = new HttpConnection(`http-connection-${++this.#count}`, socket);
    this.#table.add(connection);
    const begin = (isSound: boolean) => {
      try {
        if (isSound && !connection.isClosed) return this.#serveOn(connection, socket);
      } catch (error) {
        // After a handshake nobody else would catch it, and the node would end.
        this.#options.onTrouble("accept", `http port: cannot accept: ${error}`);
      }
      closeQuietly(socket);
      this.#table.delete(connection);
    };
    if ("handshake" in socket) this.#handshakes.begin(socket, begin);
    else begin(true);
  }

  #serveOn(connection: HttpConnection, socket: Deno.Conn): void {
    const { handler, isKnown } = this.#options;
    const line = { closeAsStalled: (why: string) => this.#table.closeAs("stalled", connection, why) };
    connection.server = this.#serve(
      socket,
      connection.stream.signal,
      (request, info) => {
        // Deno still hands over what it had read. No answer would arrive, and the client would send its write again.
        if (connection.isClosed) return new Response(null, { status: 503 });
        const peerHost = info.remoteAddr.hostname;
        connection.heard(true, 0);
        connection.isKnown ||= isKnown(request, peerHost);
        if (!connection.isKnown && !this.#strangers.allows(connection)) {
          this.#table.closeAs("crowded", connection, "too many requests without a token");
          return new Response(null, { status: 429 });
        }
        const whenSent = () => info.completed.catch(() => {});
        return connection.owe(handler(request, { peerHost, line, whenSent }));
      },
      (error) => this.#answerTo(error),
      () => {},
    );
    const gone = () => this.#table.delete(connection);
    connection.server.finished.then(gone, gone);
  }

  #answerTo(error: unknown): Response {
    if (error instanceof Refusal) return sentence(error.status, error.message, error.headers);
    this.#options.onTrouble("internal", `http port: answers 500: ${error}`);
    return sentence(500, "internal error");
  }
}

class HttpConnection extends TrackedConnection<ServedSocket> {
  server: ConnectionServer | undefined;
  /** Whether one of its requests was from somebody whom the cluster knows. */
  isKnown = false;
  #owedCount = 0;
  #answeredMs = -Infinity;
  readonly #answered = () => {
    this.#owedCount--;
    this.tookAll();
    this.#answeredMs = this.heardMs;
  };

  constructor(luid: string, socket: Deno.Conn) {
    super(luid, new ServedSocket(socket), () => performance.now());
  }

  /** Keeps the connection until the answer has left. A client sends again a write whose answer was lost. */
  owe(answer: Response | Promise<Response>): Response | Promise<Response> {
    if (answer instanceof Promise) {
      this.#owedCount++;
      answer.then(this.#answered, this.#answered);
    }
    return answer;
  }

  override isOwedAnAnswer(): boolean {
    return this.isKnown && (this.#owedCount > 0 || performance.now() < this.#answeredMs + LEAVING_MS);
  }

  override isStranger(): boolean {
    return this.hasSpoken && !this.isKnown;
  }

  async shutdown(): Promise<void> {
    // Deno would wait for the rest of a first request, or for its beginning.
    if (this.hasSpoken) await this.server?.shutdown();
    else this.close();
  }

  override close(): void {
    super.close();
    // After a shutdown only the other side can end the connection. It must not keep the process alive.
    this.server?.unref();
  }
}

/** A socket that belongs to Deno's server. Only a signal closes it. */
class ServedSocket {
  readonly remoteHost: string;
  #end: () => void = () => {};

  constructor({ remoteAddr }: Deno.Conn) {
    this.remoteHost = "hostname" in remoteAddr ? remoteAddr.hostname : "";
  }

  /**
   * What the server needs of a signal. A whole one costs more, and it would end the process with an error if the
   * connection has just ended by itself.
   */
  readonly signal = {
    addEventListener: (_type: string, listener: unknown) => {
      if (typeof listener === "function") this.#end = () => listener();
    },
  };

  close(): void {
    closeQuietly({ close: this.#end });
  }
}

function serveConnection(): ServeConnection {
  const internals: unknown = Reflect.get(Deno, Reflect.get(Deno, "internal"));
  const serve: unknown = Object(internals).serveHttpOnConnection;
  if (typeof serve === "function") return serve as ServeConnection;
  throw new ListenError(
    `Deno ${Deno.version.deno} cannot serve HTTP with limits: use the one that README.md names, or leave out http_port`,
  );
}

function after(delayMs: number, run: () => void): () => void {
  const timer = setTimeout(run, delayMs);
  return () => clearTimeout(timer);
}
