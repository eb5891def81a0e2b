/**
 * Decides what to do after each attempt. Uses no I/O or clock.
 *
 * A write keeps its client id and sequence number across attempts, so retrying is always safe. If any attempt
 * may have reached a leader, a failure is reported as "outcome unknown".
 *
 * Each server is tried at most once between pauses. Followers keep redirecting to a dead leader until their
 * election timeout, so the client would otherwise spin and take CPU time away from the election.
 *
 * @module
 */
import type { ClientResponse, ClientResponseOf } from "../../../packraft/mod.ts";
import {
  type ClientError,
  ClusterMismatchError,
  NoSpaceError,
  OutcomeUnknownError,
  toClientError,
  UnreachableError,
} from "../../calls/mod.ts";
import { formatServerAddress, isSameServer, type ServerAddress } from "../transport/platform.ts";

/** The result of one attempt. */
export type Attempt =
  /** For a paged response, `response` is the last page. `route` overrides the address in a redirect. */
  | { readonly kind: "responded"; readonly response: ClientResponse; readonly route?: ServerAddress }
  /** The connection failed or the node rejected it, so the request was not executed. */
  | {
    readonly kind: "unreachable";
    readonly reason: string;
    readonly isUnresponsive?: boolean;
    readonly atConnectionLimit?: boolean;
    readonly isWrongPort?: boolean;
  }
  /** Connecting failed permanently, because of a missing permission or invalid options. */
  | { readonly kind: "fatal"; readonly reason: string; readonly error: ClientError }
  /** The request was sent, but the connection broke or the attempt timed out (`isLate`). */
  | {
    readonly kind: "noResponse";
    readonly reason: string;
    readonly isLate?: boolean;
    readonly isUnresponsive?: boolean;
  };

/** What to do next. */
export type Decision =
  | { readonly kind: "done" }
  | { readonly kind: "fail"; readonly error: ClientError }
  /** Retry immediately. `leader` is set when following a redirect. */
  | { readonly kind: "try"; readonly server: ServerAddress; readonly leader?: number }
  /** Back off, then try the leader if it is known by then, otherwise `server`. */
  | { readonly kind: "pause"; readonly pauseMs: number; readonly server: ServerAddress };

/** Whether the attempt timed out with nothing received from the server. */
export function isUnresponsive(
  attempt: Pick<Attempt, "kind"> & { readonly isUnresponsive?: boolean },
): boolean {
  return attempt.isUnresponsive === true;
}

/** Whether the attempt timed out at a server that is alive. */
export function isSlow(attempt: Attempt): boolean {
  return attempt.kind === "noResponse" && attempt.isLate === true && !isUnresponsive(attempt);
}

/** Whether the attempt shows that the server is not currently a usable leader. */
export function isNotLeader(attempt: Attempt): boolean {
  if (attempt.kind !== "responded") return true;
  const { response } = attempt;
  if (response.type !== "ErrorResponse") return response.type === "RedirectResponse";
  return response.code === "noLeader" || response.code === "leadershipLost" ||
    response.code === "shuttingDown" || response.code === "clusterMismatch";
}

/**
 * Whether a leader has committed the write, but not applied it: its predecessor was missing, or the store has
 * put it off.
 *
 * @param reason requires this reason in the response
 */
export function isOutOfOrder(attempt: Attempt, reason?: "putOff"): boolean {
  return attempt.kind === "responded" && attempt.response.type === "ErrorResponse" &&
    attempt.response.code === "outOfOrder" && (reason === undefined || attempt.response.reason === reason);
}

/**
 * The most redirects that a request follows without pausing. Beyond that, it ignores the redirect and moves
 * on to the next configured server.
 */
const MAX_REDIRECTS_IN_A_ROW = 10;
/**
 * A request that any node can serve moves to the next server after this many "busy" responses. It does not
 * move after the first, since the next node may be frozen.
 */
const MAX_BUSY_RESPONSES = 4;
const MIN_PAUSE_MS = 10;
const MAX_PAUSE_MS = 20;
/**
 * The backoff may grow to this fraction of the outage so far. That delays recovery slightly after
 * a long outage, but keeps every client from polling a leaderless cluster 50 times a second.
 */
const BACKOFF_FRACTION = 0.1;
const MAX_LATE_PAUSE_MS = 250;

/** The retry state of one request. */
export class RetryPolicy {
  readonly #isWrite: boolean;
  readonly #isForLeader: boolean;
  readonly #servers: readonly ServerAddress[];
  readonly #random: () => number;
  #triedSincePause: ServerAddress[] = [];
  /** Servers that belong to another cluster. */
  readonly #foreignServers: ServerAddress[] = [];
  /**
   * The error text for each address that has turned out not to be a client port, such as "this is an HTTP
   * port".
   */
  readonly #wrongPorts = new Map<string, string>();
  #redirectsInARow = 0;
  #busyCount = 0;
  #pauseCount = 0;
  #pausedMs: number;
  #mayHaveTakenEffect = false;

  /**
   * @param servers the configured servers; at least one
   * @param outageMs how long the client's earlier requests have been failing, so that each does not restart
   * the backoff
   */
  constructor(
    isWrite: boolean,
    servers: readonly ServerAddress[],
    random: () => number,
    isForLeader = true,
    outageMs = 0,
  ) {
    this.#pausedMs = outageMs;
    this.#isForLeader = isForLeader;
    this.#isWrite = isWrite;
    this.#servers = servers;
    this.#random = random;
  }

  /**
   * Whether the request is a write that one of its attempts may have applied. If so, a failure leaves the
   * outcome unknown.
   */
  get mayHaveTakenEffect(): boolean {
    return this.#mayHaveTakenEffect;
  }

  after(server: ServerAddress, attempt: Attempt): Decision {
    this.#triedSincePause.push(server);
    switch (attempt.kind) {
      case "unreachable":
        return attempt.isWrongPort ? this.#afterWrongPort(server, attempt.reason) : this.#next(server);
      case "fatal":
        return {
          kind: "fail",
          error: this.#mayHaveTakenEffect
            ? this.#failure(OutcomeUnknownError, attempt.reason)
            : attempt.error,
        };
      case "noResponse":
        this.#mayHaveTakenEffect ||= this.#isWrite;
        return this.#next(server);
      case "responded":
        return this.#afterResponse(server, attempt.response, attempt.route);
    }
  }

  #afterResponse(server: ServerAddress, response: ClientResponse, route?: ServerAddress): Decision {
    switch (response.type) {
      case "RedirectResponse":
        return this.#redirect(
          server,
          response.leader,
          route ?? { host: response.host, port: response.clientPort },
        );
      case "ErrorResponse":
        return this.#afterError(server, response);
      default:
        return { kind: "done" };
    }
  }

  #redirect(server: ServerAddress, leader: number, to: ServerAddress): Decision {
    this.#redirectsInARow++;
    const isLoop = isAmong(to, this.#triedSincePause) || this.#redirectsInARow > MAX_REDIRECTS_IN_A_ROW;
    return isLoop ? this.#next(server) : { kind: "try", server: to, leader };
  }

  #afterError(server: ServerAddress, response: ClientResponseOf<"ErrorResponse">): Decision {
    const isRetry = this.#mayHaveTakenEffect;
    if (response.outcome === "unknown") this.#mayHaveTakenEffect ||= this.#isWrite;
    switch (response.code) {
      case "badRequest":
      case "staleSequence":
      case "quotaExceeded":
      case "failedPrecondition":
      case "unauthenticated":
      case "forbidden":
        return { kind: "fail", error: toClientError(response, isRetry) };
      case "noSpace":
        // A read fails immediately. A write is retried: space may be freed, or another node may become
        // leader.
        if (!this.#isWrite) {
          return { kind: "fail", error: new NoSpaceError(response.message, response.reason) };
        }
        return { ...this.#pause(server), pauseMs: response.retryAfterMs };
      case "busy": {
        const stays = this.#isForLeader || ++this.#busyCount % MAX_BUSY_RESPONSES > 0;
        const next = stays ? server : this.#listedAfter(server);
        return { ...this.#pause(next), pauseMs: response.retryAfterMs * (1 + this.#random() / 2) };
      }
      case "outOfOrder":
        // No backoff is needed: the call waits for its predecessor before it makes the attempt.
        return { kind: "try", server };
      case "clusterMismatch":
        return this.#afterClusterMismatch(server, response.message);
      case "noLeader":
      case "leadershipLost":
      case "shuttingDown":
        return this.#next(server);
    }
  }

  /**
   * Decides what to do after `server` has turned out to belong to another cluster. The request fails only
   * once all configured servers have, since a single address may have been reassigned.
   */
  #afterClusterMismatch(server: ServerAddress, message: string): Decision {
    if (!isAmong(server, this.#foreignServers)) this.#foreignServers.push(server);
    if (this.#servers.some((known) => !isAmong(known, this.#foreignServers))) return this.#next(server);
    return { kind: "fail", error: this.#failure(ClusterMismatchError, message) };
  }

  #afterWrongPort(server: ServerAddress, reason: string): Decision {
    const found = this.#wrongPorts.set(formatServerAddress(server), reason);
    if (this.#servers.some((known) => !found.has(formatServerAddress(known)))) return this.#next(server);
    const ports = [...found].map((entry) => entry.join(": ")).join(", ");
    const message = `wrong port (${ports}): use the node's client_port (default 9001)`;
    return { kind: "fail", error: this.#failure(UnreachableError, message, "wrongPort") };
  }

  #failure(
    ErrorClass: new (message: string, reason: string) => ClientError,
    message: string,
    reason = "",
  ): ClientError {
    return this.#mayHaveTakenEffect
      ? new OutcomeUnknownError(`outcome unknown: ${message}`, reason)
      : new ErrorClass(message, reason);
  }

  /** Picks the next server not tried since the last pause, or pauses if there is none. */
  #next(server: ServerAddress): Decision {
    for (let step = 1; step <= this.#servers.length; step++) {
      const candidate = this.#listedAfter(server, step);
      if (!isAmong(candidate, this.#triedSincePause)) return { kind: "try", server: candidate };
    }
    return this.#pause(this.#listedAfter(server));
  }

  #listedAfter(server: ServerAddress, steps = 1): ServerAddress {
    const index = this.#servers.findIndex((known) => isSameServer(known, server));
    return this.#servers[(index + steps) % this.#servers.length] ?? server;
  }

  /** Capped exponential backoff with jitter. */
  #pause(server: ServerAddress): Extract<Decision, { kind: "pause" }> {
    this.#triedSincePause = [];
    this.#redirectsInARow = 0;
    const longestMs = Math.min(MIN_PAUSE_MS * 2 ** Math.min(this.#pauseCount++, 8), MAX_PAUSE_MS);
    const lateMs = Math.min(this.#pausedMs * BACKOFF_FRACTION, MAX_LATE_PAUSE_MS);
    const pauseMs = Math.max(longestMs, lateMs) * (0.5 + this.#random() / 2);
    this.#pausedMs += pauseMs;
    return { kind: "pause", pauseMs, server };
  }
}

function isAmong(server: ServerAddress, servers: readonly ServerAddress[]): boolean {
  return servers.some((one) => isSameServer(one, server));
}
