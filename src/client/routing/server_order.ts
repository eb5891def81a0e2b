/**
 * Orders the servers for a call. Unresponsive servers come last until they respond again.
 *
 * A powered-off host does not refuse connections, so an attempt there runs into its timeout. Starting there
 * would add a second to every call, and calls with shorter timeouts would never reach a live node. A refused
 * connection does not count as unresponsive, but it costs a round trip, so a leader search starts from the
 * latest redirect.
 *
 * @module
 */
import type { ClientRequest, ClientResponse } from "../../../packraft/mod.ts";
import { getReadMode, needsLeader } from "./response_types.ts";
import { NearestServers } from "./nearest_servers.ts";
import type { Outcome } from "../transport/connection.ts";
import { type Attempt, isUnresponsive } from "./retry_policy.ts";
import type { EventPlatform } from "../transport/event_platform.ts";
import { formatServerAddress, isSameServer, type ServerAddress } from "../transport/platform.ts";
import { NO_DEADLINE, type Servers } from "./servers.ts";

/** The delay before an unresponsive server is probed again. */
const PING_AFTER_MS = 1_000;
/**
 * The delay before a follower that was too slow to serve a read is probed again. It is longer than for an
 * unresponsive server, because a follower responds to the ping whether or not it has caught up.
 */
const LAGGING_PING_AFTER_MS = 10_000;

interface UnresponsiveServer {
  readonly server: ServerAddress;
  /** When the server may next be pinged. Infinity while a ping is in flight. */
  pingAtMs: number;
}

export class ServerOrder {
  readonly #configured: readonly ServerAddress[];
  readonly #servers: Servers;
  readonly #platform: Pick<EventPlatform, "now">;
  readonly #nearest: NearestServers;
  readonly #prefersFirst: boolean;
  /** Keyed by address, with the most recent failure last. */
  readonly #unresponsive = new Map<string, UnresponsiveServer>();
  #responsive: readonly ServerAddress[];
  #hasResponse = false;
  /**
   * Where a leader search starts: the target and then the source of the latest redirect, unless they have
   * failed since.
   */
  #leaderHints: readonly ServerAddress[] = [];

  constructor(
    listed: readonly ServerAddress[],
    servers: Servers,
    platform: EventPlatform,
    prefersFirst = false,
  ) {
    this.#prefersFirst = prefersFirst;
    this.#configured = this.#responsive = listed;
    this.#servers = servers;
    this.#platform = platform;
    this.#nearest = new NearestServers(servers, platform);
  }

  /** True if no server has responded yet, or all are unresponsive. */
  get isUnverified(): boolean {
    return !this.#hasResponse || this.#responsive.length === 0;
  }

  /**
   * Returns the configured servers in the order to try them, and pings skipped unresponsive ones when due.
   *
   * @param first the server to start with, if already chosen
   */
  serversFor(request: ClientRequest, first: ServerAddress | undefined): readonly ServerAddress[] {
    const start = this.#startIndex(request, first);
    const order = this.#responsive.map((_, index, all) => all[(start + index) % all.length] as ServerAddress);
    for (const entry of this.#unresponsive.values()) {
      // Ping the unresponsive server to learn whether it is back. Skip the ping if `order` is empty, because
      // this call then tries that server first anyway. Skip it too if the call needs the leader: should that
      // server be the leader, the others will redirect to it.
      if (order.length > 0 && !needsLeader(request)) this.#maybePing(entry);
      order.push(entry.server);
    }
    return order;
  }

  record(server: ServerAddress, attempt: Attempt | Outcome): void {
    if (isUnresponsive(attempt)) return this.markUnresponsive(server);
    this.#hasResponse ||= attempt.kind === "responded";
    if ("response" in attempt && attempt.response.type === "RedirectResponse") {
      this.#leaderHints = [{ host: attempt.response.host, port: attempt.response.clientPort }, server];
    } else if (attempt.kind !== "responded") {
      this.#leaderHints = this.#leaderHints.filter((hint) => !isSameServer(hint, server));
    }
    if (this.#unresponsive.size > 0 && this.#unresponsive.delete(formatServerAddress(server))) {
      this.#updateResponsive();
    }
  }

  /**
   * Records the duration of a read that any node can serve, which guides the choice of server for later
   * reads. See {@linkcode NearestServers.recordRead}.
   */
  recordRead(server: ServerAddress, durationMs: number): void {
    this.#nearest.recordRead(server, durationMs);
  }

  markLagging(server: ServerAddress): void {
    this.markUnresponsive(server, LAGGING_PING_AFTER_MS);
  }

  markUnresponsive(server: ServerAddress, pingAfterMs = PING_AFTER_MS): void {
    if (!this.#configured.some((one) => isSameServer(one, server))) return;
    const name = formatServerAddress(server);
    this.#unresponsive.delete(name);
    this.#unresponsive.set(name, { server, pingAtMs: this.#platform.now() + pingAfterMs });
    this.#updateResponsive();
  }

  /** Pings a server and records the outcome. */
  ping(server: ServerAddress, onDone?: (response: ClientResponse | undefined) => void): void {
    if (this.#servers.isClosed) return onDone?.(undefined);
    this.#servers.attempt(server, { type: "PingRequest" }, NO_DEADLINE, (outcome) => {
      this.record(server, outcome);
      onDone?.(outcome.kind === "responded" ? outcome.responses[0] : undefined);
    });
  }

  #updateResponsive(): void {
    this.#responsive = this.#configured.filter((one) => !this.#unresponsive.has(formatServerAddress(one)));
  }

  #startIndex(request: ClientRequest, first: ServerAddress | undefined): number {
    if (first !== undefined) return this.#findIndex([first]);
    if (needsLeader(request)) return this.#findIndex(this.#leaderHints);
    if (this.#prefersFirst || getReadMode(request) !== "any") return 0;
    if (this.#responsive.length <= 1) return 0;
    return this.#responsive.indexOf(this.#nearest.choose(this.#responsive));
  }

  /**
   * Finds the first of `servers` that is responsive, and returns its index in `#responsive`. Returns 0 if
   * there is none.
   */
  #findIndex(servers: readonly ServerAddress[]): number {
    const indexes = servers.map((server) => this.#responsive.findIndex((one) => isSameServer(one, server)));
    return indexes.find((index) => index >= 0) ?? 0;
  }

  #maybePing(entry: UnresponsiveServer): void {
    if (this.#servers.cachedNowMs < entry.pingAtMs) return;
    entry.pingAtMs = Infinity;
    this.ping(entry.server);
  }
}
