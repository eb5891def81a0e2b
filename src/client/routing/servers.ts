/**
 * The connections of a client to its servers, and one attempt of a request on them.
 *
 * @module
 */
import type { ClientRequest } from "../../../packraft/mod.ts";
import { onAbort } from "../abort_listeners.ts";
import { Connection, type Outcome } from "../transport/connection.ts";
import type { MeantCluster } from "../transport/handshake.ts";
import type { EventPlatform } from "../transport/event_platform.ts";
import type { Page, PageQueue } from "../transport/page_queue.ts";
import { nameOf, type ServerAddress } from "../transport/platform.ts";

/** After so long, a turn looks up the time anew. A call can lose as much of its limit. */
const LONG_TURN_MS = 10;

export interface ServersOptions {
  readonly servers: readonly ServerAddress[];
  readonly attemptTimeoutMs: number;
  readonly oneShot: boolean;
  readonly cluster: MeantCluster;
  readonly token?: string | undefined;
  readonly platform: EventPlatform;
}

export class Servers {
  readonly #options: ServersOptions;
  readonly #connections = new Map<string, Connection>();
  /** The connections that serve one request each. */
  readonly #oneShots = new Set<Connection>();
  /** The connection used last. The next request almost always needs the same. */
  #last: { readonly server: ServerAddress; readonly connection: Connection } | undefined;
  /** The names of the servers that the token may go to. */
  readonly #trusted: Set<string>;
  #turnMs: number | undefined;
  #isClosed = false;

  constructor(options: ServersOptions) {
    this.#options = options;
    this.#trusted = new Set(options.servers.map(nameOf));
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** The time, looked up once in a turn: when one read brings hundreds of answers, hundreds of requests follow. */
  get turnMs(): number {
    if (this.#turnMs === undefined) {
      this.#turnMs = this.#options.platform.now();
      this.#options.platform.soon(this.#forgetTime);
    }
    return this.#turnMs;
  }

  /** The time for a call that begins now. The program may have computed for seconds since its last call in this turn. */
  callMs(): number {
    if (this.#turnMs === undefined) return this.turnMs;
    const nowMs = this.#options.platform.now();
    if (nowMs - this.#turnMs > LONG_TURN_MS) this.#turnMs = nowMs;
    return this.#turnMs;
  }

  readonly #forgetTime = (): void => {
    this.#turnMs = undefined;
  };

  /**
   * Sends a request to a server once, and calls `ended` once. All pages of a long answer but the last go into `pages`.
   * Throws a `PackraftError` if the request cannot be encoded.
   */
  attempt(
    server: ServerAddress,
    request: ClientRequest,
    leftMs: number,
    ended: (outcome: Outcome) => void,
    pages?: PageQueue,
  ): void {
    const limitMs = Math.min(leftMs, this.#options.attemptTimeoutMs);
    const onPage = pages && ((page: Page) => pages.push(page));
    // A long answer gets a connection of its own, so that other requests do not wait behind it and the client can end
    // it. News comes in small pieces and can be ended separately.
    const isForNews = request.type === "SubscribeRequest";
    const oneShot = this.#options.oneShot || (pages !== undefined && !isForNews);
    const connection = oneShot ? this.#connect(server) : this.#connectionTo(server);
    if (oneShot) this.#oneShots.add(connection);
    try {
      const settle = oneShot ? this.#closingFirst(connection, ended) : ended;
      const id = connection.ask(request, limitMs, this.turnMs, settle, onPage, leftMs);
      if (pages !== undefined) {
        pages.cancel = () => isForNews ? connection.unsubscribe(id) : connection.close();
      }
    } catch (error) {
      if (this.#oneShots.delete(connection)) connection.close();
      throw error;
    }
  }

  /**
   * The same for a snapshot. It may use all the time that is left, because another node would only begin another one.
   * So it has its own connection, which the limits of other requests cannot end. A ping proves that connection first.
   */
  attemptSnapshot(
    server: ServerAddress,
    leftMs: number,
    signal: AbortSignal | undefined,
    ended: (outcome: Outcome) => void,
  ): void {
    const deadlineMs = this.turnMs + leftMs;
    const connection = this.#connect(server);
    this.#oneShots.add(connection);
    const stopListening = onAbort(signal, () => connection.close());
    const settle = this.#closingFirst(connection, (outcome) => {
      stopListening();
      ended(outcome);
    });
    const ask = () =>
      void connection.ask(
        { type: "SnapshotRequest" },
        Math.max(0, deadlineMs - this.turnMs),
        this.turnMs,
        settle,
      );
    if (this.#options.servers.length === 1) return ask(); // there is no other to go to
    const limitMs = Math.min(leftMs, this.#options.attemptTimeoutMs);
    const pinged = (outcome: Outcome) =>
      outcome.kind === "answered" && outcome.responses[0]?.type === "PingResponse" ? ask() : settle(outcome);
    connection.ask({ type: "PingRequest" }, limitMs, this.turnMs, pinged, undefined, leftMs);
  }

  /** Whether the token may go to this server: the client was told of it, or a server that it was told of names it. */
  isTrusted(server: ServerAddress): boolean {
    return this.#options.token === undefined || this.#trusted.has(nameOf(server));
  }

  /** Asks a server for the members, because it has named one as the leader that is new to this client. */
  learnMembers(server: ServerAddress, leftMs: number, ended: () => void): void {
    this.attempt(server, { type: "StatusRequest", includeActivity: false }, leftMs, (outcome) => {
      const response = outcome.kind === "answered" ? outcome.responses.at(-1) : undefined;
      const members = response?.type === "StatusResponse" ? response.configuration.members : [];
      for (const { host, clientPort } of members) this.#trusted.add(nameOf({ host, port: clientPort }));
      ended();
    });
  }

  /** Closes all connections. Their requests end without an answer. */
  close(): void {
    this.#isClosed = true;
    for (const connection of [...this.#connections.values(), ...this.#oneShots]) connection.close();
    this.#connections.clear();
    this.#last = undefined;
  }

  #connectionTo(server: ServerAddress): Connection {
    if (this.#last?.server === server && !this.#last.connection.isClosed) return this.#last.connection;
    const name = nameOf(server);
    let connection = this.#connections.get(name);
    if (connection === undefined || connection.isClosed) {
      connection = this.#connect(server);
      this.#connections.set(name, connection);
    }
    this.#last = { server, connection };
    return connection;
  }

  #connect(server: ServerAddress): Connection {
    const { platform, attemptTimeoutMs, cluster, token } = this.#options;
    return new Connection(server, platform, attemptTimeoutMs, cluster, token);
  }

  #closingFirst(connection: Connection, ended: (outcome: Outcome) => void): (outcome: Outcome) => void {
    return (outcome) => {
      this.#oneShots.delete(connection);
      connection.close();
      ended(outcome);
    };
  }
}
