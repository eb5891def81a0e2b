/**
 * Decides what a client does after each attempt, without a socket or a clock.
 *
 * A write keeps its client id and its sequence through all attempts, so it is always safe to ask again. The client must
 * only remember whether an attempt may have reached a leader: a failure is then "outcome unknown", and else "not done".
 *
 * Between two pauses the client tries each server at most once. When a leader dies, its followers still name it until
 * an election timeout has passed. Without this rule a client would follow their redirects in a circle, and take the
 * processors that the election needs.
 *
 * @module
 */
import type { ClientResponse, ClientResponseOf } from "../../../packraft/mod.ts";
import {
  type ClientError,
  ClusterMismatchError,
  FailedPreconditionError,
  ForbiddenError,
  NoSpaceError,
  OutcomeUnknownError,
  RequestError,
  SessionLostError,
  UnauthenticatedError,
} from "../errors.ts";
import { isSameServer, type ServerAddress } from "../transport/platform.ts";

/** How an attempt ended. */
export type Attempt =
  /** `response` is the last response of the answer. */
  | { readonly kind: "answered"; readonly response: ClientResponse }
  /** The connection failed or the node rejected it, so the request was not executed. */
  | {
    readonly kind: "unreachable";
    readonly reason: string;
    readonly isSilence?: boolean;
    readonly atConnectionLimit?: boolean;
  }
  /** No connection was made, and a retry cannot help: this program may not connect there, or its options are wrong. */
  | { readonly kind: "hopeless"; readonly reason: string; readonly error: ClientError }
  /** The request was sent. Then the connection broke, or no answer came in time (`isLate`). */
  | {
    readonly kind: "unanswered";
    readonly reason: string;
    readonly isLate?: boolean;
    readonly isSilence?: boolean;
  };

/** What to do next. */
export type Decision =
  | { readonly kind: "done" }
  | { readonly kind: "fail"; readonly error: ClientError }
  /** Try this server now. `leader` is its node id if another node sent us there. */
  | { readonly kind: "try"; readonly server: ServerAddress; readonly leader?: number }
  /** Wait, then try the leader if it has become known, else this server. */
  | { readonly kind: "pause"; readonly pauseMs: number; readonly server: ServerAddress };

/** Whether an attempt has used up its time, and was neither answered nor refused. */
export function isSilence(attempt: Pick<Attempt, "kind"> & { readonly isSilence?: boolean }): boolean {
  return attempt.isSilence === true;
}

/** Whether an attempt shows that the server does not lead, at least not now. */
export function doesNotLead(attempt: Attempt): boolean {
  if (attempt.kind !== "answered") return true;
  const { response } = attempt;
  if (response.type !== "ErrorResponse") return response.type === "RedirectResponse";
  return response.code === "noLeader" || response.code === "leadershipLost" ||
    response.code === "shuttingDown" || response.code === "clusterMismatch";
}

/** Limits how many redirects the client follows in a row; no cluster has so many nodes. */
const MAX_REDIRECTS_IN_A_ROW = 10;
/** After so many refusals a read leaves a busy node. Not at once: the next one may be frozen. */
const MAX_BUSY_ANSWERS = 4;
const MIN_PAUSE_MS = 10;
const MAX_PAUSE_MS = 20;
/**
 * A pause may grow to this part of the time already paused. After a long wait, a client may notice the new leader a
 * little later. Without this, every client would ask nodes without a leader fifty times a second, for as long as there
 * is none.
 */
const PAUSE_PER_PAUSED = 0.1;
const MAX_LATE_PAUSE_MS = 250;

/** The state of one request through its attempts. */
export class RequestProgress {
  readonly #isWrite: boolean;
  readonly #isForLeader: boolean;
  readonly #servers: readonly ServerAddress[];
  readonly #random: () => number;
  #triedSincePause: ServerAddress[] = [];
  /** Servers that belong to another cluster. */
  readonly #strangers: ServerAddress[] = [];
  #redirectsInARow = 0;
  #busyCount = 0;
  #pauseCount = 0;
  #pausedMs = 0;
  #mayHaveTakenEffect = false;

  /** @param servers the servers known from the start; at least one */
  constructor(isWrite: boolean, servers: readonly ServerAddress[], random: () => number, isForLeader = true) {
    this.#isForLeader = isForLeader;
    this.#isWrite = isWrite;
    this.#servers = servers;
    this.#random = random;
  }

  /** Whether an attempt may have changed something. A failure then leaves the outcome unknown. */
  get mayHaveTakenEffect(): boolean {
    return this.#mayHaveTakenEffect;
  }

  /** What to do after this attempt at `server`. */
  after(server: ServerAddress, attempt: Attempt): Decision {
    this.#triedSincePause.push(server);
    switch (attempt.kind) {
      case "unreachable":
        return this.#next(server);
      case "hopeless":
        return {
          kind: "fail",
          error: this.#mayHaveTakenEffect
            ? this.#failure(OutcomeUnknownError, attempt.reason)
            : attempt.error,
        };
      case "unanswered":
        this.#mayHaveTakenEffect ||= this.#isWrite;
        return this.#next(server);
      case "answered":
        return this.#afterResponse(server, attempt.response);
    }
  }

  #afterResponse(server: ServerAddress, response: ClientResponse): Decision {
    switch (response.type) {
      case "RedirectResponse":
        return this.#redirect(server, response);
      case "ErrorResponse":
        return this.#afterError(server, response);
      default:
        return { kind: "done" };
    }
  }

  #redirect(server: ServerAddress, response: ClientResponseOf<"RedirectResponse">): Decision {
    const to = { host: response.host, port: response.clientPort };
    this.#redirectsInARow++;
    const isCircle = isAmong(to, this.#triedSincePause) || this.#redirectsInARow > MAX_REDIRECTS_IN_A_ROW;
    return isCircle ? this.#next(server) : { kind: "try", server: to, leader: response.leader };
  }

  #afterError(server: ServerAddress, response: ClientResponseOf<"ErrorResponse">): Decision {
    // This is read before the answer itself counts: the outcome in the answer concerns the session, not this write.
    const isRetry = this.#mayHaveTakenEffect;
    if (response.outcome === "unknown") this.#mayHaveTakenEffect ||= this.#isWrite;
    switch (response.code) {
      case "badRequest":
        // Another node may have accepted an earlier attempt.
        return { kind: "fail", error: this.#failure(RequestError, response.message, response.reason) };
      case "staleSequence":
        return {
          kind: "fail",
          error: new SessionLostError(`outcome unknown: ${response.message}`, isRetry),
        };
      case "noSpace":
        // A write tries again: space may become free in time, or another leader may have more.
        if (!this.#isWrite) {
          return { kind: "fail", error: new NoSpaceError(response.message, response.reason) };
        }
        return { ...this.#pause(server), pauseMs: response.retryAfterMs };
      case "busy": {
        const stays = this.#isForLeader || ++this.#busyCount % MAX_BUSY_ANSWERS > 0;
        const next = stays ? server : this.#listedAfter(server);
        return { ...this.#pause(next), pauseMs: response.retryAfterMs * (1 + this.#random() / 2) };
      }
      case "failedPrecondition":
        // The leader has given up the transfer, but its successor may still be elected.
        if (response.reason === "notInTime" && response.outcome === "unknown") {
          return {
            kind: "fail",
            error: new FailedPreconditionError(response.message, response.reason, true),
          };
        }
        return {
          kind: "fail",
          error: this.#failure(FailedPreconditionError, response.message, response.reason),
        };
      case "unauthenticated":
        return { kind: "fail", error: this.#failure(UnauthenticatedError, response.message) };
      case "forbidden":
        return { kind: "fail", error: this.#failure(ForbiddenError, response.message) };
      case "clusterMismatch":
        return this.#afterStranger(server, response.message);
      case "noLeader":
      case "leadershipLost":
      case "shuttingDown":
        return this.#next(server);
    }
  }

  /** Tries the other servers first: one address may have moved to another cluster while the others are right. */
  #afterStranger(server: ServerAddress, message: string): Decision {
    if (!isAmong(server, this.#strangers)) this.#strangers.push(server);
    if (this.#servers.some((known) => !isAmong(known, this.#strangers))) return this.#next(server);
    return { kind: "fail", error: this.#failure(ClusterMismatchError, message) };
  }

  #failure(
    Refusal: new (message: string, reason: string) => ClientError,
    message: string,
    reason = "",
  ): ClientError {
    return this.#mayHaveTakenEffect
      ? new OutcomeUnknownError(`outcome unknown: ${message}`, reason)
      : new Refusal(message, reason);
  }

  /** The next server that has not been tried since the last pause. If there is none, a pause. */
  #next(server: ServerAddress): Decision {
    for (let step = 1; step <= this.#servers.length; step++) {
      const candidate = this.#listedAfter(server, step);
      if (!isAmong(candidate, this.#triedSincePause)) return { kind: "try", server: candidate };
    }
    return this.#pause(this.#listedAfter(server));
  }

  #listedAfter(server: ServerAddress, steps = 1): ServerAddress {
    const place = this.#servers.findIndex((known) => isSameServer(known, server));
    return this.#servers[(place + steps) % this.#servers.length] ?? server;
  }

  /** Pauses grow up to a limit. Chance keeps many clients from asking at the same moment. */
  #pause(server: ServerAddress): Extract<Decision, { kind: "pause" }> {
    this.#triedSincePause = [];
    this.#redirectsInARow = 0;
    const longestMs = Math.min(MIN_PAUSE_MS * 2 ** Math.min(this.#pauseCount++, 8), MAX_PAUSE_MS);
    const lateMs = Math.min(this.#pausedMs * PAUSE_PER_PAUSED, MAX_LATE_PAUSE_MS);
    const pauseMs = Math.max(longestMs, lateMs) * (0.5 + this.#random() / 2);
    this.#pausedMs += pauseMs;
    return { kind: "pause", pauseMs, server };
  }
}

function isAmong(server: ServerAddress, servers: readonly ServerAddress[]): boolean {
  return servers.some((one) => isSameServer(one, server));
}
