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
import {
  type AcceptFailure,
  type CloseKind,
  type ConnectionCounts,
  ConnectionTable,
  numbersFrom,
} from "../../node/mod.ts";
import type { ShareReport } from "../../observability/metrics/mod.ts";
import {
  acceptAll,
  closeQuietly,
  connectionServer,
  failureOf,
  type SecureSocket,
  type ServerCertificate,
  TlsAcceptor,
} from "../../platform/deno/mod.ts";
import type { ClientLine, Exchange } from "../exchange.ts";
import { Refusal } from "../http_error.ts";
import { sentence } from "../route.ts";
import { HttpConnection } from "./connection.ts";
import { type NearEnd, SocketPairs } from "./socket_pairs.ts";
import { StrangerBytes } from "./unauthenticated_bytes.ts";
import { Strangers } from "./unauthenticated_connections.ts";

/** How many handshakes there may be for each connection that the port may have: each takes descriptors. */
const PER_CONNECTION = 4;

/** So many requests of a connection are served at once however full the room is: else a few could lock all others out. */
const OWN_REQUESTS = 4;
/** So much of needless frames does not count. It is more than a real client has, with all its streams open. */
const OWN_SURPLUS_BYTES = 128 * 1024;
const SURPLUS_PART = 1 / 4;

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

type Close = (kind: CloseKind, connection: HttpConnection, why: string) => void;

/**
 * Limits what Deno's server holds for all connections of HTTP/2 together. Strangers do not count: they have a
 * limit of their own, and must not use up the room of clients.
 *
 * Beyond the limit requests are refused. That is better than to close their connection, whose client would send again
 * a write whose answer was lost.
 */
class HttpBacklogs {
  readonly #roomBytes: number;
  readonly #surplus: StrangerBytes<HttpConnection>;
  #bytes = 0;

  constructor(roomBytes: number, close: Close) {
    this.#roomBytes = roomBytes;
    const why = "too many frames that no request needs have come, and most on this one (limits.memory_bytes)";
    this.#surplus = new StrangerBytes((most) => close("capacity", most, why), roomBytes * SURPLUS_PART);
  }

  get memory(): ShareReport {
    return { share: "http_streams", bytes: this.#bytes, limitBytes: this.#roomBytes };
  }

  /** Whether the next request of a connection may be served. */
  admits({ backlog }: HttpConnection): boolean {
    return this.#bytes <= this.#roomBytes || backlog.admittedCount < OWN_REQUESTS;
  }

  /** Call it after each change of a backlog, and when its connection is closed. */
  note(connection: HttpConnection): void {
    const { backlog } = connection;
    const counts = connection.isKnown && !connection.isClosed;
    const bytes = counts ? backlog.bytes : 0;
    this.#bytes += bytes - connection.countedBytes;
    connection.countedBytes = bytes;
    const surplusBytes = counts ? backlog.streams.surplusBytes - OWN_SURPLUS_BYTES : 0;
    if (surplusBytes > 0) this.#surplus.note(connection, surplusBytes, 0);
    else this.#surplus.forget(connection);
  }
}

/**
 * Waits until Deno's server has read what was written to it.
 *
 * That server does not tell, and a timer proves nothing: a busy Deno rings many before it looks at its sockets (see
 * docs/internals/design/scheduling.md). But when a byte that was written later has come through another pair, it has
 * looked.
 */
export class Echo {
  #near: NearEnd | undefined;
  #far: Deno.Conn | undefined;
  /** The last byte that was asked for. */
  #last = Promise.resolve();
  /** The same, until it is sent. All who ask meanwhile share it, so a crowd holds nobody up. */
  #unsent: Promise<void> | undefined;
  #isClosed = false;

  /** Makes its pair at once: when it is needed, a flood may have taken all descriptors. */
  constructor(pairs: Pick<SocketPairs, "open">) {
    pairs.open((far) => this.#far = far).then((near) => {
      this.#near = near;
      if (this.#isClosed) near.close();
      else near.socket.setNoDelay(true);
    }).catch(() => {});
  }

  /** Never rejects. Without its pair it does not wait. */
  heard(): Promise<void> {
    return this.#unsent ??= this.#last = this.#last.then(() => this.#send());
  }

  close(): void {
    this.#isClosed = true;
    this.#near?.close();
    if (this.#far !== undefined) closeQuietly(this.#far);
  }

  async #send(): Promise<void> {
    this.#unsent = undefined;
    if (this.#near === undefined || this.#far === undefined) return;
    try {
      // The read begins first, so that it has to wait for the system.
      await Promise.all([this.#far.read(new Uint8Array(1)), this.#near.socket.write(new Uint8Array(1))]);
    } catch {
      // The port is closed.
    }
  }
}

type Socket = Pick<Deno.Conn, "closeWrite" | "close">;

/**
 * Limits the TLS handshakes that the port for HTTPS has begun and not ended.
 *
 * Each has a time limit, and where they are too many the oldest is closed, as at the other ports with TLS. A client needs
 * a few round trips, so a flood of silent connections only replaces itself.
 *
 * The same holds at the other end of a connection: a client need not take the last bytes. So the goodbye of TLS counts
 * as a handshake too.
 */
export class Handshakes {
  readonly #maxCount: number;
  readonly #limitMs: number;
  /** Each with the timer that closes it, the oldest first. */
  readonly #open = new Map<Socket, ReturnType<typeof setTimeout>>();

  constructor(limits: Pick<Limits, "httpConnections" | "newConnections" | "frameTimeoutMs">) {
    this.#maxCount = Math.min(limits.newConnections, PER_CONNECTION * limits.httpConnections);
    this.#limitMs = limits.frameTimeoutMs;
  }

  begin(socket: Socket & { handshake(): Promise<unknown> }, ended: (isSound: boolean) => void): void {
    this.#add(socket);
    void socket.handshake().then(() => true, () => false).then((isSound) => {
      const isWanted = this.#forget(socket);
      ended(isSound && isWanted);
    });
  }

  /** Closes a socket whose handshake is done, when its last bytes have left. */
  end(socket: Socket): void {
    this.#add(socket);
    void socket.closeWrite().catch(() => {}).then(() => this.#drop(socket));
  }

  /** Closes the older half, because the system has no descriptor left. */
  makeRoom(): void {
    for (const socket of [...this.#open.keys()].slice(0, this.#open.size >>> 1)) this.#drop(socket);
  }

  #add(socket: Socket): void {
    this.#open.set(socket, setTimeout(() => this.#drop(socket), this.#limitMs));
    const [oldest = socket] = this.#open.keys();
    if (this.#open.size > this.#maxCount) this.#drop(oldest);
  }

  #drop(socket: Socket): void {
    closeQuietly(socket);
    this.#forget(socket);
  }

  #forget(socket: Socket): boolean {
    clearTimeout(this.#open.get(socket));
    return this.#open.delete(socket);
  }

  /** Stops waiting for all, so that they do not keep the process alive. */
  close(): void {
    for (const socket of this.#open.keys()) this.#drop(socket);
  }
}
