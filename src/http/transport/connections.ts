/**
 * Accepts HTTP connections and runs Deno's server on each one.
 *
 * `Deno.serve` has no connection limit or timeout (denoland/deno#3515): it keeps connections that never send
 * a request, and exits the process when file descriptors run out. It does not limit buffered input either, so
 * a relay sits in front of it (`relay.ts`).
 *
 * @module
 */
import type { Identity } from "../../auth/mod.ts";
import type { Limits } from "../../config/mod.ts";
import {
  type AcceptFailure,
  type CloseKind,
  type ConnectionCounts,
  ConnectionTable,
  getConnectionLimits,
} from "../../node/mod.ts";
import type { PoolReport } from "../../observability/metrics/mod.ts";
import {
  acceptAll,
  closeQuietly,
  connectionServer,
  type SecureSocket,
  type ServerCertificate,
  TlsAcceptor,
  toAcceptFailure,
} from "../../platform/deno/mod.ts";
import type { ConnectionHandle, Exchange } from "../exchange.ts";
import { HttpError } from "../http_error.ts";
import { textResponse } from "../route.ts";
import { HttpConnection } from "./connection.ts";
import { type NearEnd, SocketPairs } from "./socket_pairs.ts";
import { UnauthenticatedBytes } from "./unauthenticated_bytes.ts";
import { UnauthenticatedConnections } from "./unauthenticated_connections.ts";

/** Pending handshakes per allowed connection. Each uses file descriptors. */
const HANDSHAKES_PER_CONNECTION = 4;

/**
 * Concurrent requests allowed per connection even over budget, so that a few clients cannot lock out the
 * rest.
 */
const RESERVED_REQUESTS = 4;
/**
 * Allowance for surplus frames per connection. A legitimate client stays below it with all its streams open.
 */
const SURPLUS_ALLOWANCE_BYTES = 128 * 1024;
const SURPLUS_FRACTION = 1 / 4;

const PROTOCOLS = ["h2", "http/1.1"];
const BACKLOG_ERROR = new HttpError(
  "overloaded",
  "too many open requests or unread responses (limits.memory_bytes); request not applied",
);

export interface HttpConnectionsOptions {
  readonly hostname: string;
  /** 0 picks a free port. */
  readonly port: number;
  /** The current certificate and key, in PEM. If set, only HTTPS is accepted. */
  readonly certificate?: ServerCertificate | undefined;
  readonly limits: Limits;
  /** Memory budget for all HTTP/2 streams in Deno's server. */
  readonly backlogBytes: number;
  readonly handler: (request: Request, exchange: Exchange) => Response | Promise<Response>;
  /** Returns undefined if the request is unauthenticated. */
  readonly identify: (request: Request, peerHost: string) => Identity | undefined;
  /** Called when a connection is evicted or cannot be accepted. `kind` groups warnings by cause. */
  readonly onWarning: (kind: string, message: string) => void;
}

/** The open connections of the HTTP port. */
export class HttpConnections {
  readonly #options: HttpConnectionsOptions;
  readonly #serve = connectionServer();
  readonly #pairs: SocketPairs;
  readonly #pollBarrier: PollBarrier;
  readonly #listener: Deno.TcpListener;
  #tls: TlsAcceptor | undefined;
  readonly #table: ConnectionTable<HttpConnection>;
  readonly #handshakes: Handshakes;
  readonly #unauthenticated = new UnauthenticatedConnections((connection, reason) =>
    this.#table.closeAs("capacity", connection, reason)
  );
  readonly #backlogs: HttpBacklogs;
  #count = 0;

  /** @throws the error of `Deno.listen` if the port cannot be opened */
  constructor(options: HttpConnectionsOptions) {
    const { hostname, port, certificate, limits, onWarning } = options;
    this.#options = options;
    this.#tls = certificate && new TlsAcceptor(certificate, PROTOCOLS);
    this.#listener = Deno.listen({ hostname, port });
    try {
      this.#pairs = new SocketPairs((failure) => this.#acceptFailed(failure));
    } catch (error) {
      closeQuietly(this.#listener);
      throw error;
    }
    this.#pollBarrier = new PollBarrier(this.#pairs);
    this.#backlogs = new HttpBacklogs(options.backlogBytes, (...closing) => this.#table.closeAs(...closing));
    this.#handshakes = new Handshakes(limits);
    this.#table = new ConnectionTable({
      ...getConnectionLimits(limits, "http_connections"),
      maxIncompleteBytes: Infinity, // bodies have a limit of their own
      frameTimeoutMs: limits.frameTimeoutMs,
      // A watch may be idle for days, so a connection that has sent a request is evicted only at capacity.
      idleTimeoutMs: Infinity,
      timers: { now: () => performance.now(), after },
      onClosed: (kind, luid, detail) => onWarning(kind, `${luid}: closed, ${detail}`),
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
    this.#options.onWarning("accept", `http port: accept failed: ${message}`);
    if (!isShortage) return;
    this.#table.shedConnections();
    this.#handshakes.evictOldest();
  }

  /** Uses the current certificate for new connections. Open connections are unaffected. */
  reloadCertificate(): void {
    const { certificate, onWarning } = this.#options;
    try {
      this.#tls = certificate && new TlsAcceptor(certificate, PROTOCOLS);
    } catch (error) {
      // A bad certificate is rolled out to every node and must not crash them all.
      onWarning("certificate", `http port: certificate reload failed, keeping the previous one: ${error}`);
    }
  }

  /** The bound port. */
  get port(): number {
    return this.#listener.addr.port;
  }

  get counts(): ConnectionCounts {
    return this.#table.counts;
  }

  /** Estimated memory of the HTTP/2 streams in Deno's server. */
  get memory(): PoolReport {
    return this.#backlogs.memory;
  }

  /** Stops accepting connections and requests. Resolves when in-flight requests have drained. */
  async shutdown(): Promise<void> {
    closeQuietly(this.#listener);
    this.#pairs.close();
    this.#handshakes.close();
    await Promise.all([...this.#table].map((connection) => connection.shutdown()));
  }

  /** Closes all connections immediately. */
  close(): void {
    closeQuietly(this.#listener);
    this.#pairs.close();
    this.#pollBarrier.close();
    this.#table.closeAll();
    this.#handshakes.close(); // last, because it also aborts those connections' TLS shutdowns
  }

  #handleConnection(socket: Deno.TcpConn | SecureSocket): void {
    const connection = new HttpConnection(`http-connection-${++this.#count}`, socket);
    this.#table.add(connection);
    connection.onClose = () => {
      this.#unauthenticated.remove(connection);
      this.#backlogs.update(connection);
    };
    const start = (succeeded: boolean) => {
      if (succeeded && !connection.isClosed) return this.#relay(connection);
      closeQuietly(socket);
      this.#table.delete(connection);
    };
    if ("handshake" in socket) this.#handshakes.start(socket, start);
    else start(true);
  }

  #relay(connection: HttpConnection): void {
    const { backlog } = connection;
    backlog.onChange = () => this.#backlogs.update(connection);
    connection.stream.start(this.#pairs, {
      readAllowance: () => connection.readAllowance(),
      onRead: (bytes) => {
        this.#unauthenticated.recordBytes(connection, bytes.length);
        return backlog.onRead(bytes);
      },
      whenServerHasRead: () => this.#pollBarrier.wait(),
      onWriteStart: () => backlog.onWriteStart(),
      onWritten: (bytes) => backlog.onWritten(bytes),
      serve: (far) => this.#serveOn(connection, far),
      closeClient: (socket) =>
        "handshake" in socket ? this.#handshakes.shutdown(socket) : closeQuietly(socket),
      onError: (error) => this.#acceptFailed(toAcceptFailure(error)),
      onClose: () => {
        this.#table.delete(connection);
        connection.close();
      },
    });
  }

  #serveOn(connection: HttpConnection, far: Deno.Conn): void {
    const { identify, handler } = this.#options;
    const { backlog } = connection;
    // Deno's server sees only the relay's loopback address.
    const peerHost = connection.stream.remoteHost;
    const onBodyRead = () => backlog.onBodyRead();
    const handle: ConnectionHandle = {
      closeAsStalled: (reason) => this.#table.closeAs("stalled", connection, reason),
      get isClosed() {
        return connection.isClosed;
      },
      get sendProgress() {
        return backlog.streams.isHttp2 ? backlog.streams : undefined;
      },
    };
    connection.server = this.#serve(far, (request, info) => {
      // Deno still delivers buffered requests. The response would be lost, and the client would repeat its
      // write.
      if (connection.isClosed) return new Response(null, { status: 503 });
      connection.onRequest();
      if (!connection.isAuthenticated) {
        const identity = identify(request, peerHost);
        const exceededLimit = identity && this.#table.admit(connection, identity);
        if (identity !== undefined && exceededLimit === undefined) this.#onAuthenticated(connection);
        else if (!this.#unauthenticated.admit(connection, request)) {
          return new Response(null, { status: 429 });
        }
        if (exceededLimit !== undefined) return this.#rejectConnection(connection, exceededLimit);
      }
      if (!this.#backlogs.admits(connection)) return connection.trackResponse(this.#rejectForBacklog());
      const whenSent = () => backlog.trackStream(info.completed);
      const response = handler(request, { peerHost, connection: handle, whenSent, onBodyRead });
      backlog.onServed(request, response);
      return connection.trackResponse(response);
    }, (error) => connection.trackResponse(this.#errorResponse(error)));
  }

  /** Has no body: a client could block it through flow control, and Deno would retain the request. */
  #rejectForBacklog(): Response {
    const { code, status, message, headers } = BACKLOG_ERROR;
    this.#options.onWarning(code, `http port: responding with ${status}: ${message}`);
    return new Response(null, { status, headers });
  }

  /** The connection stays unauthenticated, so it is evicted first if the client keeps it open. */
  #rejectConnection(connection: HttpConnection, detail: string): Response {
    this.#options.onWarning("capacity", `${connection.luid}: responding with 503: ${detail}`);
    void connection.shutdown();
    return connection.trackResponse(this.#errorResponse(new HttpError("overloaded", detail)));
  }

  #onAuthenticated(connection: HttpConnection): void {
    connection.markAuthenticated();
    this.#unauthenticated.remove(connection);
  }

  #errorResponse(error: unknown): Response {
    if (error instanceof HttpError) return textResponse(error.status, error.message, error.headers);
    this.#options.onWarning("internal", `http port: responding with 500: ${error}`);
    return textResponse(500, "internal error");
  }
}

function after(delayMs: number, run: () => void): () => void {
  const timer = setTimeout(run, delayMs);
  return () => clearTimeout(timer);
}

type Close = (kind: CloseKind, connection: HttpConnection, reason: string) => void;

/**
 * Global budget for the memory that Deno's server holds for HTTP/2 connections. Unauthenticated connections
 * have a separate limit so that they cannot exhaust this one.
 *
 * Requests over budget are rejected. Closing the connection instead could lose a write's response and cause a
 * duplicate write.
 */
class HttpBacklogs {
  readonly #budgetBytes: number;
  readonly #surplus: UnauthenticatedBytes<HttpConnection>;
  #bytes = 0;

  constructor(budgetBytes: number, close: Close) {
    this.#budgetBytes = budgetBytes;
    const reason = "too many surplus HTTP/2 frames; this connection sent the most (limits.memory_bytes)";
    this.#surplus = new UnauthenticatedBytes(
      (heaviest) => close("capacity", heaviest, reason),
      budgetBytes * SURPLUS_FRACTION,
    );
  }

  get memory(): PoolReport {
    return { pool: "http_streams", bytes: this.#bytes, limitBytes: this.#budgetBytes };
  }

  /** Whether the next request of a connection may be served. */
  admits({ backlog }: HttpConnection): boolean {
    return this.#bytes <= this.#budgetBytes || backlog.admittedCount < RESERVED_REQUESTS;
  }

  /** Call whenever the backlog changes and when the connection closes. */
  update(connection: HttpConnection): void {
    const { backlog } = connection;
    const counts = connection.isAuthenticated && !connection.isClosed;
    const bytes = counts ? backlog.bytes : 0;
    this.#bytes += bytes - connection.chargedBytes;
    connection.chargedBytes = bytes;
    const retainedBytes = counts ? backlog.streams.retainedBytes - SURPLUS_ALLOWANCE_BYTES : 0;
    if (retainedBytes > 0) this.#surplus.record(connection, retainedBytes, 0);
    else this.#surplus.remove(connection);
  }
}

/**
 * Waits until Deno's server has read everything written to it.
 *
 * The server gives no such signal, and a timer proves nothing, because under load Deno fires many timers
 * between socket polls (docs/internals/design/scheduling.md). But once a byte written later has passed
 * through another socket pair, a poll must have happened.
 */
export class PollBarrier {
  #near: NearEnd | undefined;
  #far: Deno.Conn | undefined;
  /** The most recently requested probe. */
  #last = Promise.resolve();
  /** That probe until it is sent. Concurrent callers share it instead of queueing. */
  #unsent: Promise<void> | undefined;
  #isClosed = false;

  /** Opens the socket pair eagerly, because a flood may exhaust file descriptors before it is needed. */
  constructor(pairs: Pick<SocketPairs, "open">) {
    pairs.open((far) => this.#far = far).then((near) => {
      this.#near = near;
      if (this.#isClosed) near.close();
      else near.socket.setNoDelay(true);
    }).catch(() => {});
  }

  /** Never rejects. Resolves immediately if the socket pair is unavailable. */
  wait(): Promise<void> {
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
      // Start the read first so that it has to wait for a poll.
      await Promise.all([this.#far.read(new Uint8Array(1)), this.#near.socket.write(new Uint8Array(1))]);
    } catch {
      // The port is closed.
    }
  }
}

type Socket = Pick<Deno.Conn, "closeWrite" | "close">;

/**
 * Limits pending TLS handshakes on the HTTPS port.
 *
 * As on the other TLS ports, each has a timeout and the oldest is evicted at capacity. A real client needs
 * only a few round trips, so a flood of idle connections mostly evicts itself. TLS shutdowns count too,
 * because a client may never read the final bytes.
 */
export class Handshakes {
  readonly #maxCount: number;
  readonly #timeoutMs: number;
  /** Sockets and their timeouts, oldest first. */
  readonly #open = new Map<Socket, ReturnType<typeof setTimeout>>();

  constructor(limits: Pick<Limits, "httpConnections" | "pendingConnections" | "frameTimeoutMs">) {
    this.#maxCount = Math.min(limits.pendingConnections, HANDSHAKES_PER_CONNECTION * limits.httpConnections);
    this.#timeoutMs = limits.frameTimeoutMs;
  }

  start(socket: Socket & { handshake(): Promise<unknown> }, onDone: (succeeded: boolean) => void): void {
    this.#add(socket);
    void socket.handshake().then(() => true, () => false).then((succeeded) => {
      const wasPending = this.#remove(socket);
      onDone(succeeded && wasPending);
    });
  }

  /** Flushes and closes an established TLS socket. */
  shutdown(socket: Socket): void {
    this.#add(socket);
    void socket.closeWrite().catch(() => {}).then(() => this.#drop(socket));
  }

  /** Closes the older half. Called when file descriptors run out. */
  evictOldest(): void {
    for (const socket of [...this.#open.keys()].slice(0, this.#open.size >>> 1)) this.#drop(socket);
  }

  #add(socket: Socket): void {
    this.#open.set(socket, setTimeout(() => this.#drop(socket), this.#timeoutMs));
    const [oldest = socket] = this.#open.keys();
    if (this.#open.size > this.#maxCount) this.#drop(oldest);
  }

  #drop(socket: Socket): void {
    closeQuietly(socket);
    this.#remove(socket);
  }

  #remove(socket: Socket): boolean {
    clearTimeout(this.#open.get(socket));
    return this.#open.delete(socket);
  }

  /** Closes all pending sockets so that they do not keep the process alive. */
  close(): void {
    for (const socket of this.#open.keys()) this.#drop(socket);
  }
}
