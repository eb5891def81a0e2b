/**
 * The client's connection pool, which performs single attempts.
 *
 * @module
 */
import type { ClientRequest } from "../../../packraft/mod.ts";
import { onAbort } from "../abort_listeners.ts";
import { needsLeader } from "./response_types.ts";
import type { BurstTime } from "./call_limits.ts";
import { Connection, type ConnectionOptions, type Outcome } from "../transport/connection.ts";
import { type Deadline, fixedLimits, type WaitLimits } from "../transport/timeouts.ts";
import type { Page, PageQueue } from "../transport/page_queue.ts";
import { formatServerAddress, type ServerAddress } from "../transport/platform.ts";

/**
 * A new call refreshes the cached current time if it is older than this. A call can therefore lose this much
 * of its timeout.
 */
const MAX_CACHED_TIME_AGE_MS = 10;

export const NO_DEADLINE: Deadline = { deadlineMs: Infinity };

export interface ServersOptions extends ConnectionOptions {
  readonly servers: readonly ServerAddress[];
  readonly oneShot: boolean;
}

export class Servers {
  readonly #options: ServersOptions;
  readonly #connections = new Map<string, Connection>();
  /** The connections that serve one request each. */
  readonly #oneShots = new Set<Connection>();
  /**
   * Per server, a one-shot (single-request) connection that was still being opened when its request gave up.
   * The next request that needs a one-shot connection to that server takes it over.
   */
  readonly #spares = new Map<string, Connection>();
  /**
   * How long the latest one-shot (single-request) connection took to open. This is added to the connect
   * timeout of the next one, because with slow DNS each connection needs that time again.
   */
  #oneShotConnectMs = 0;
  /**
   * The pooled connection that was looked up last. The next request almost always goes to the same server,
   * and without this cache a get takes the client 8 % more CPU time.
   */
  #last: { readonly server: ServerAddress; readonly connection: Connection } | undefined;
  /** The addresses to which the token may be sent. */
  readonly #trusted: Set<string>;
  #cachedTime: BurstTime | undefined;
  #isClosed = false;

  constructor(options: ServersOptions) {
    this.#options = options;
    this.#trusted = new Set(options.servers.map(formatServerAddress));
  }

  /** Whether every request has its own connection, so that requests may arrive in any order. */
  get isOneShot(): boolean {
    return this.#options.oneShot;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * The current monotonic time. It is cached per event loop iteration, because one socket read can trigger
   * hundreds of requests.
   */
  get cachedNowMs(): number {
    return (this.#cachedTime ?? this.newCallTime()).nowMs;
  }

  /**
   * Returns the start time for a new call, which all calls of this event loop iteration share. Refreshes the
   * cached time if it is stale, since the application may have blocked for seconds after it was cached.
   */
  newCallTime(): BurstTime {
    const nowMs = this.#options.platform.now();
    if (this.#cachedTime === undefined) {
      this.#cachedTime = { nowMs };
      this.#options.platform.soon(this.#clearCachedTime);
    } else if (nowMs - this.#cachedTime.nowMs > MAX_CACHED_TIME_AGE_MS) this.#cachedTime.nowMs = nowMs;
    return this.#cachedTime;
  }

  readonly #clearCachedTime = (): void => {
    // The calls made in this event loop iteration share `#cachedTime` as their start time, so update it once
    // more before dropping it. If the application made a call and then computed for 5 s, the request is only
    // being sent now, and those 5 s must not count against its timeout.
    this.newCallTime();
    this.#cachedTime = undefined;
  };

  /**
   * Sends a request once and calls `onDone` once. All pages but the last go to `pages`. Throws a
   * `PackraftError` if the request cannot be encoded.
   *
   * @param headers for the request's envelope
   * @param timeoutCount how many of the call's earlier attempts timed out
   */
  attempt(
    server: ServerAddress,
    request: ClientRequest,
    deadline: Deadline,
    onDone: (outcome: Outcome) => void,
    headers?: Uint8Array,
    pages?: PageQueue,
    timeoutCount = 0,
  ): void {
    const { attemptTimeoutMs, servers } = this.#options;
    // Give up on a slow but live node only if another node can serve the request. Double the wait after each
    // timeout, because the other node may be just as slow.
    const hasAlternative = servers.length > 1 && !needsLeader(request);
    const maxWaitMs = hasAlternative ? attemptTimeoutMs * 2 ** timeoutCount : Infinity;
    const limits = this.#limits(deadline, maxWaitMs, pages?.maxSilenceMs);
    const onPage = pages && ((page: Page) => pages.push(page));
    // A streamed response gets a dedicated connection, to avoid head-of-line blocking and allow cancellation.
    // Subscriptions don't need one: their pages are small, and they can unsubscribe.
    const isSubscription = request.type === "SubscribeRequest";
    const oneShot = this.#options.oneShot || (pages !== undefined && !isSubscription);
    const connection = oneShot ? this.#openOneShot(server) : this.#connectionTo(server);
    try {
      const settle = oneShot ? this.#releasingFirst(connection, onDone, pages) : onDone;
      const id = connection.send(request, limits, settle, onPage, headers);
      if (pages !== undefined) {
        pages.cancel = () => isSubscription ? connection.unsubscribe(id) : connection.close();
        pages.source = connection;
      }
    } catch (error) {
      if (this.#oneShots.delete(connection)) connection.close();
      throw error;
    }
  }

  /**
   * Asks `server` once to take a Raft snapshot, and calls `onDone` with the outcome. The attempt may use all
   * of `remainingMs`, since failing over would only start another snapshot. It runs on a dedicated
   * connection, which other requests' timeouts cannot close. If there are other servers to fail over to, a
   * ping verifies the connection first.
   */
  attemptSnapshot(
    server: ServerAddress,
    remainingMs: number,
    signal: AbortSignal | undefined,
    onDone: (outcome: Outcome) => void,
  ): void {
    const deadlineMs = this.cachedNowMs + remainingMs;
    const connection = this.#openOneShot(server);
    const stopListening = onAbort(signal, () => connection.close());
    const settle = this.#releasingFirst(connection, (outcome) => {
      stopListening();
      onDone(outcome);
    });
    const send = () => {
      const timeoutMs = Math.max(0, deadlineMs - this.cachedNowMs);
      connection.send({ type: "SnapshotRequest" }, fixedLimits(this.cachedNowMs, timeoutMs), settle);
    };
    // Ping first, so that a dead server is given up on after `attemptTimeoutMs` instead of at the deadline.
    // Skip the ping if there is no other server to fail over to.
    if (this.#options.servers.length === 1) return send();
    const limits = this.#limits({ deadlineMs }, this.#options.attemptTimeoutMs);
    const onPing = (outcome: Outcome) =>
      outcome.kind === "responded" && outcome.responses[0]?.type === "PingResponse"
        ? send()
        : settle(outcome);
    connection.send({ type: "PingRequest" }, limits, onPing);
  }

  /**
   * Whether the client may connect to `server`. A client with a token sends it only to configured servers and
   * to members that a trusted server has reported. A client without a token trusts every address.
   */
  isTrusted(server: ServerAddress): boolean {
    return this.#options.token === undefined || this.#trusted.has(formatServerAddress(server));
  }

  /**
   * Fetches the membership from `server`, and trusts the members' addresses with the token from then on.
   * Called after `server` has redirected to an address that is not trusted yet.
   */
  learnMembers(server: ServerAddress, deadline: Deadline, onDone: () => void): void {
    this.attempt(server, { type: "StatusRequest", includeActivity: false }, deadline, (outcome) => {
      const response = outcome.kind === "responded" ? outcome.responses.at(-1) : undefined;
      const members = response?.type === "StatusResponse" ? response.configuration.members : [];
      for (const { host, clientPort } of members) {
        this.#trusted.add(formatServerAddress({ host, port: clientPort }));
      }
      onDone();
    });
  }

  /** Describes each server that has had a request pending since `sinceMs` or earlier. */
  describeWaits(sinceMs: number): string[] {
    const waits = [...this.#connections.values(), ...this.#oneShots]
      .filter(({ waitingSinceMs }) => waitingSinceMs <= sinceMs)
      .map((connection) => `${formatServerAddress(connection.address)}: ${connection.describeWait()}`);
    return [...new Set(waits)];
  }

  /** Closes the pooled connection unless it has pending requests. Returns whether it did. */
  closeIfIdle(server: ServerAddress): boolean {
    const connection = this.#connections.get(formatServerAddress(server));
    if (connection?.isIdle !== true) return false;
    connection.close();
    return true;
  }

  /** Closes all connections and fails their pending requests. */
  close(): void {
    this.#isClosed = true;
    for (const connection of [...this.#connections.values(), ...this.#oneShots, ...this.#spares.values()]) {
      connection.close();
    }
    this.#spares.clear();
    this.#connections.clear();
    this.#last = undefined;
  }

  #limits(deadline: Deadline, maxWaitMs: number, maxPageSilenceMs?: number): WaitLimits {
    const sinceMs = this.cachedNowMs;
    const maxSilenceMs = Math.min(deadline.deadlineMs - sinceMs, this.#options.attemptTimeoutMs);
    return { sinceMs, maxSilenceMs, maxWaitMs, deadline, maxPageSilenceMs };
  }

  #connectionTo(server: ServerAddress): Connection {
    if (this.#last?.server === server && !this.#last.connection.isClosed) return this.#last.connection;
    const name = formatServerAddress(server);
    let connection = this.#connections.get(name);
    if (connection === undefined || connection.isClosed) {
      connection = new Connection(server, { ...this.#options, onSilent: () => this.#closeDormant() });
      this.#connections.set(name, connection);
    }
    this.#last = { server, connection };
    return connection;
  }

  /**
   * Closes the pooled connections that are idle and have received nothing lately. Called when one connection
   * has fallen silent, because a NAT or firewall that has dropped one idle connection has usually dropped
   * them all. A call that fails over would wait a second at each dead connection, whereas reconnecting takes
   * a few round trips.
   */
  #closeDormant(): void {
    for (const connection of this.#connections.values()) {
      if (connection.isDormant) connection.close();
    }
  }

  #openOneShot(server: ServerAddress): Connection {
    const name = formatServerAddress(server);
    const spare = this.#spares.get(name);
    this.#spares.delete(name);
    const connection = spare?.isClosed === false
      ? spare
      : new Connection(server, this.#options, this.#options.attemptTimeoutMs + this.#oneShotConnectMs);
    this.#oneShots.add(connection);
    return connection;
  }

  #releasingFirst(
    connection: Connection,
    onDone: (outcome: Outcome) => void,
    pages?: PageQueue,
  ): (outcome: Outcome) => void {
    return (outcome) => {
      this.#oneShots.delete(connection);
      this.#oneShotConnectMs = connection.connectDurationMs ?? this.#oneShotConnectMs;
      // `pages.cancel` closes the connection, so clear it. A connection that is still being established is
      // kept as a spare below, and another request may be using it by the time this one is cancelled.
      if (pages !== undefined) pages.cancel = pages.source = undefined;
      const name = formatServerAddress(connection.address);
      if (connection.isConnecting && !this.#spares.has(name)) this.#spares.set(name, connection);
      else connection.close();
      onDone(outcome);
    };
  }
}
