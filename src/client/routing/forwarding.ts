/**
 * Decides whether to follow a redirect directly or to have the redirecting node forward the connection.
 * Behind a tunnel or load balancer, the leader's advertised address is unreachable or belongs to something
 * else.
 *
 * @module
 */
import type { ClientResponseOf } from "../../../packraft/mod.ts";
import { formatServerAddress, isSameServer, type Route } from "../transport/platform.ts";
import type { LeaderSearch } from "./leader_search.ts";
import type { Attempt } from "./retry_policy.ts";
import { NO_DEADLINE, type Servers } from "./servers.ts";

/**
 * How long a leader's address that is configured, or has responded before, must keep failing before the
 * client asks another node to forward the connection. Such a leader has usually crashed, and forwarding to it
 * would only add load during the election.
 */
const FAILOVER_GRACE_MS = 1_000;
/**
 * The minimum interval between attempts to find a better route: pinging a forwarded node directly, or
 * reconnecting through a load balancer.
 */
const PROBE_INTERVAL_MS = 1_000;

export class Forwarding {
  readonly #servers: Servers;
  readonly #search: Pick<LeaderSearch, "lost">;
  readonly #hasOneAddress: boolean;
  /** The addresses that are configured or have responded. */
  readonly #known: Set<string>;
  readonly #failingSinceMs = new Map<string, number>();
  /**
   * Whether to use forwarding right away for a leader address that is not configured and has never responded.
   * Once forwarding has been necessary, the next leader's address is not worth a connect timeout.
   */
  #isPreferred = false;
  #probeAtMs = -Infinity;
  #reconnectAtMs: number | undefined;

  constructor(configured: readonly Route[], servers: Servers, search: Pick<LeaderSearch, "lost">) {
    this.#known = new Set(configured.map(formatServerAddress));
    this.#hasOneAddress = configured.length === 1;
    this.#servers = servers;
    this.#search = search;
  }

  /**
   * Records whether `server` was reachable, and returns the attempt as the retry policy should see it. In
   * particular, a redirect gets the `route` by which to follow it: direct or forwarded.
   */
  review(server: Route, attempt: Attempt): Attempt {
    const name = formatServerAddress(server);
    const response = attempt.kind === "responded" ? attempt.response : undefined;
    const code = response?.type === "ErrorResponse" ? response.code : undefined;
    const hasResponded = response !== undefined && code !== "clusterMismatch";
    if (server.forward !== undefined) {
      if (hasResponded) this.#isPreferred = true;
      // The leader could not be reached through the forwarding node either. Forget the failures of the
      // leader's own address, which is what made this client stop connecting to it directly.
      else this.#failingSinceMs.delete(formatServerAddress(server.forward.address));
    } else if (hasResponded || (attempt.kind === "unreachable" && attempt.atConnectionLimit === true)) {
      this.#markReachable(name);
    } else if (!this.#failingSinceMs.has(name) && !(attempt.kind === "noResponse" && this.#known.has(name))) {
      this.#failingSinceMs.set(name, this.#servers.cachedNowMs);
    }
    if (code === "noLeader" && this.#hasOneAddress) this.#maybeReconnect(server);
    if (response?.type === "RedirectResponse") {
      return { kind: "responded", response, route: this.#chooseRoute(server, response) };
    }
    // A "fatal" attempt, such as one that lacks a permission, would fail the call. If the address came from a
    // redirect, report it as "unreachable" instead, so that forwarding is tried next. The client may be
    // permitted to connect, or to send its token, only to its configured address.
    const canForward = attempt.kind === "fatal" && server.forward === undefined && !this.#known.has(name);
    return canForward ? { kind: "unreachable", reason: attempt.reason } : attempt;
  }

  /** If `route` is forwarded, pings its target directly, and abandons the route if that works. */
  probe(route: Route | undefined): void {
    if (route?.forward === undefined) return;
    const { node, address } = route.forward;
    const servers = this.#servers;
    if (servers.cachedNowMs < this.#probeAtMs || servers.isClosed || !servers.isTrusted(address)) return;
    this.#probeAtMs = Infinity;
    servers.attempt(address, { type: "PingRequest" }, NO_DEADLINE, (outcome) => {
      this.#probeAtMs = servers.cachedNowMs + PROBE_INTERVAL_MS;
      const response = outcome.kind === "responded" ? outcome.responses[0] : undefined;
      if (response?.type !== "PingResponse" || response.node !== node) return;
      this.#markReachable(formatServerAddress(address));
      this.#isPreferred = false;
      this.#search.lost(route);
    });
  }

  #markReachable(name: string): void {
    this.#known.add(name);
    this.#failingSinceMs.delete(name);
  }

  #chooseRoute(source: Route, redirect: ClientResponseOf<"RedirectResponse">): Route {
    const address = { host: redirect.host, port: redirect.clientPort };
    const name = formatServerAddress(address);
    const failingMs = this.#servers.cachedNowMs - (this.#failingSinceMs.get(name) ?? Infinity);
    const isUnreachable = this.#known.has(name)
      ? failingMs >= FAILOVER_GRACE_MS
      : failingMs >= 0 || this.#isPreferred;
    // Connect to the leader directly, unless its address is unreachable or is the one that sent this
    // redirect. The latter happens when a tunnel to a follower has the same local address that the leader
    // advertises. In both cases, have `source` forward the connection.
    if (!isUnreachable && !isSameServer(address, source)) return address;
    const route = { host: source.host, port: source.port, forward: { node: redirect.leader, address } };
    if (this.#isPreferred) this.probe(route);
    return route;
  }

  /**
   * Closes the idle connection to the only configured server, at most about once a second, after a "no
   * leader" response. That address may be a load balancer that has picked a partitioned node, and picks again
   * only for a new connection.
   */
  #maybeReconnect(server: Route): void {
    const nowMs = this.#servers.cachedNowMs;
    this.#reconnectAtMs ??= nowMs + PROBE_INTERVAL_MS;
    if (nowMs >= this.#reconnectAtMs && this.#servers.closeIfIdle(server)) this.#reconnectAtMs = undefined;
  }
}
