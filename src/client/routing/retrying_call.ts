/**
 * The slow path of a request: follows redirects and retries until it succeeds or times out, as directed by
 * `retry_policy.ts`.
 *
 * @module
 */
import type { ClientRequest, ClientResponse } from "../../../packraft/mod.ts";
import { getReadMode, isFinal, isWrite, needsLeader, toAttempt } from "./response_types.ts";
import { type CallLimits, callStartMs } from "./call_limits.ts";
import type { Outcome } from "../transport/connection.ts";
import {
  type Attempt,
  isNotLeader,
  isOutOfOrder,
  isSlow,
  isUnresponsive,
  type RetryPolicy,
} from "./retry_policy.ts";
import {
  clientClosed,
  OutcomeUnknownError,
  RequestError,
  SessionLostError,
  TimeoutError,
} from "../../calls/mod.ts";
import type { EventPlatform } from "../transport/event_platform.ts";
import type { Forwarding } from "./forwarding.ts";
import type { LeaderSearch } from "./leader_search.ts";
import type { PageQueue } from "../transport/page_queue.ts";
import { formatServerAddress, isSameServer, type Route, type ServerAddress } from "../transport/platform.ts";
import type { ServerOrder } from "./server_order.ts";
import type { Servers } from "./servers.ts";
import { type AttemptErrors, SIGNIFICANT_WAIT_MS } from "./attempt_errors.ts";
import type { PendingReads } from "./pending_reads.ts";
import type { Place } from "../session/write_order.ts";

/**
 * No retry starts with less time left than this. The deadline would interrupt it, turning a write's definite
 * failure into an unknown outcome.
 */
const MIN_ATTEMPT_MS = 50;

/** Receives the result of a call. Exactly one of the methods is called, once. */
export interface CallHandler {
  /** Set for an ordered write. */
  readonly place?: Place | undefined;
  /** Receives all pages of one node's response. */
  onResponse(responses: readonly ClientResponse[]): void;
  onError(error: unknown): void;
}

/** State shared by all of a client's requests. */
export interface RoutingState {
  readonly platform: EventPlatform;
  readonly servers: Servers;
  readonly search: LeaderSearch<Call>;
  readonly order: ServerOrder;
  readonly forwarding: Forwarding;
  readonly pendingReads: PendingReads;
  readonly attemptErrors: AttemptErrors;
  readonly onRedirect: ((leader: number, address: ServerAddress) => void) | undefined;
  /** Called whenever the policy decides to retry. */
  readonly onRetry: ((isRedirect: boolean) => void) | undefined;
}

export interface Call {
  readonly request: ClientRequest;
  readonly limits: CallLimits;
  readonly handler: CallHandler;
  /** Receives the pages of a streamed response. */
  readonly pages?: PageQueue | undefined;
}

export class RetryingCall {
  readonly #shared: RoutingState;
  readonly #call: Call;
  readonly #policy: RetryPolicy;
  readonly #isForLeader: boolean;
  /** Whether this is a linearizable read that followers may serve. */
  readonly #allowFollower: boolean;
  /** Servers that received the request since the last pause and did not deny being the leader. */
  readonly #possibleLeaders: ServerAddress[] = [];
  #timeoutCount = 0;
  #attemptStartMs = -Infinity;

  constructor(shared: RoutingState, call: Call, policy: RetryPolicy) {
    this.#shared = shared;
    this.#call = call;
    this.#policy = policy;
    this.#isForLeader = needsLeader(call.request);
    this.#allowFollower = getReadMode(call.request) === "any";
  }

  /** Makes the first attempt, after waiting for any leader search in progress. */
  start(server: ServerAddress): void {
    this.#step(() => {
      if (this.#isForLeader && this.#shared.search.isInProgress) this.#awaitSearch(server);
      else this.#attempt(server);
    });
  }

  /** Continues after an attempt at `server`. */
  resume(server: ServerAddress, outcome: Outcome): void {
    this.#step(() => this.#decide(server, outcome));
  }

  /** Runs one step of the call. If `step` throws, the call fails with that error. */
  #step(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.#finish(() => this.#call.handler.onError(error));
    }
  }

  /**
   * Ends the call, and schedules `notify`, which passes the result to the handler. The handler runs later
   * because it may start another call, or throw errors that are unrelated to this call.
   */
  #finish(notify: () => void): void {
    this.#shared.search.onRequestDone(this.#call);
    this.#shared.platform.soon(notify);
  }

  #awaitSearch(server: ServerAddress): void {
    const { platform, search, attemptErrors } = this.#shared;
    const { limits } = this.#call;
    const attempt = () => this.#step(() => this.#attempt(this.#leaderOr(server)));
    search.pause(this.#call, 0, this.#remainingMs(), () => {
      const remainingMs = limits.deadlineMs - platform.now();
      // If no leader was found and there is too little time for an attempt, wait for the deadline. The call
      // then times out with the failures that the search has recorded.
      const isLate = search.leader === undefined && remainingMs < MIN_ATTEMPT_MS;
      if (isLate && attemptErrors.hasFailedSince(callStartMs(limits))) search.sleep(remainingMs, attempt);
      else attempt();
    });
  }

  #attempt(server: ServerAddress): void {
    const { platform, servers } = this.#shared;
    // Handle the outcome later, so that a retry does not call into the connection from inside its own
    // callback.
    const onDone = (outcome: Outcome) => platform.soon(() => this.resume(server, outcome));
    const { request, limits, pages, handler: { place } } = this.#call;
    const remainingMs = this.#remainingMs();
    if (place?.isSessionLost) {
      const { mayHaveTakenEffect } = this.#policy;
      throw new SessionLostError("outcome unknown: the cluster has evicted this session", mayHaveTakenEffect);
    }
    if (place !== undefined && this.#mustWait(place, server)) {
      return this.#awaitPredecessor(place, remainingMs);
    }
    this.#attemptStartMs = servers.cachedNowMs;
    if (request.type === "SnapshotRequest") {
      return servers.attemptSnapshot(server, remainingMs, limits.signal, onDone);
    }
    // Update the routing on the first page, so that calls that wait for a leader can proceed. The last page
    // may be slow to arrive, or never be consumed.
    if (pages !== undefined) {
      pages.onFirstPage = (response) =>
        this.#updateRouting(server, { kind: "responded", response }, this.#isForLeader);
    }
    servers.attempt(server, request, limits, onDone, place?.headers, pages, this.#timeoutCount);
    place?.onSent(server);
  }

  /**
   * Whether an attempt of an ordered write at `server` would probably arrive ahead of its predecessor. While
   * the leader is unknown no write waits, because the search needs the write that has the most time left.
   */
  #mustWait(place: Place, server: ServerAddress): boolean {
    const { search, servers } = this.#shared;
    if (place.previous === undefined || !isSameServer(server, search.leader)) return false;
    // One-shot connections race with each other, so pipelined retries could be out of order again and again.
    return !place.canFollowTo(server) || (servers.isOneShot && place.wasSent);
  }

  /** Starts over when the write's predecessor is sent or has finished. */
  #awaitPredecessor(place: Place, remainingMs: number): void {
    const { search, order } = this.#shared;
    place.wake = search.sleep(remainingMs, () => {
      place.wake = undefined;
      const server = search.leader ?? place.previous?.server;
      this.start(server ?? order.serversFor(this.#call.request, undefined)[0] as ServerAddress);
    });
  }

  #decide(server: ServerAddress, outcome: Outcome): void {
    const { request, pages, handler } = this.#call;
    const attempt = this.#shared.forwarding.review(server, toAttempt(request, outcome));
    if (pages?.hasStarted === true && !isFinal(request, outcome)) {
      // A partly delivered response cannot be retried. If the server fell silent, record that, so that a
      // watch that subscribes again picks another server.
      if (isUnresponsive(attempt)) this.#updateRouting(server, attempt, false);
      throw this.#shared.servers.isClosed ? clientClosed() : interruptedError(server, request, outcome);
    }
    if (isUnresponsive(attempt) || isSlow(attempt)) this.#timeoutCount++;
    const decision = this.#policy.after(server, attempt);
    if (decision.kind !== "done") handler.place?.onAttemptFailed();
    if (isOutOfOrder(attempt, "putOff")) handler.place?.onPutOff();
    // Remember the server if it may be the leader. During the next backoff it may be pinged, and a response
    // from the leader ends the backoff. Include a server that timed out (`isLate`), but not one whose
    // connection broke: its ping might succeed every time, only for the retry to fail again without any
    // backoff.
    const mayLead = attempt.kind === "noResponse" ? attempt.isLate === true : !isNotLeader(attempt);
    if (this.#isForLeader && mayLead) this.#possibleLeaders.push(server);
    this.#recordError(server, attempt);
    const isServed = decision.kind === "done" || isOutOfOrder(attempt);
    this.#updateRouting(server, attempt, this.#isForLeader && isServed);
    if (decision.kind === "try" || decision.kind === "pause") {
      this.#shared.onRetry?.(decision.kind === "try" && decision.leader !== undefined);
    }
    switch (decision.kind) {
      case "done":
        return this.#finish(() => handler.onResponse(outcome.kind === "responded" ? outcome.responses : []));
      case "fail":
        throw decision.error;
      case "try":
        if (decision.leader === undefined) return this.#attempt(decision.server);
        return this.#redirect(server, decision.leader, decision.server);
      case "pause":
        return this.#pause(decision.pauseMs, decision.server, attempt);
      default:
        decision satisfies never;
    }
  }

  #redirect(source: ServerAddress, leader: number, route: Route): void {
    const address = route.forward?.address ?? route;
    const { platform, servers, onRedirect } = this.#shared;
    const follow = () => {
      if (!servers.isTrusted(address)) {
        // Do not send the token to an address that is not confirmed as a member. Try the other servers
        // instead of failing, since usually the redirecting node has just died, or the membership is
        // changing.
        const reason = `not contacted because ${
          formatServerAddress(source)
        } did not confirm that it is a member`;
        return this.#decide(route, { kind: "unreachable", reason });
      }
      onRedirect?.(leader, address);
      this.#attempt(route);
    };
    if (servers.isTrusted(address)) return follow();
    servers.learnMembers(
      source,
      { deadlineMs: servers.cachedNowMs + this.#remainingMs() },
      () => platform.soon(() => this.#step(follow)),
    );
  }

  /** Backs off. If that leaves too little time for an attempt, waits out the deadline. */
  #pause(pauseMs: number, next: ServerAddress, last: Attempt): void {
    const { search, pendingReads } = this.#shared;
    const remainingMs = this.#remainingMs();
    const ms = remainingMs - pauseMs < MIN_ATTEMPT_MS ? remainingMs : pauseMs;
    const attempt = () => this.#step(() => this.#attempt(this.#leaderOr(next)));
    if (this.#isForLeader) {
      search.pause(this.#call, ms, remainingMs, attempt);
      const servers = this.#possibleLeaders.splice(0);
      if (servers.length > 0) {
        search.onWaiter(this.#call, (other) => this.#maybeProbeLeaders(servers, other));
      }
      return;
    }
    const enqueue = () =>
      this.#step(() => pendingReads.wait(this.#remainingMs(), this.#call.limits.signal, attempt));
    search.sleep(ms, this.#allowFollower && isNotLeader(last) ? enqueue : attempt);
  }

  /**
   * Pings `servers`, which may be the leader, on behalf of `other`, a call that is waiting for this call to
   * find the leader. Returns whether it pinged them. The leader may be slow or out of capacity for this
   * request only, and without the pings the search would then never finish and would block all other
   * requests.
   */
  #maybeProbeLeaders(servers: readonly ServerAddress[], other: Call): boolean {
    // `other` is waiting for this call to find the leader, and a successful ping would let it be sent. Keep
    // it waiting if it is a write and this call's own write has an unknown outcome. The leader may be unable
    // to commit, and then `other` would end with an unknown outcome too, instead of a definite failure.
    if (this.#policy.mayHaveTakenEffect && isWrite(other.request)) return false;
    const { search, order } = this.#shared;
    for (const server of servers) {
      order.ping(server, (response) => {
        const isLeader = response?.type === "PingResponse" && response.role === "leader";
        if (isLeader && search.leader === undefined) search.found(server);
      });
    }
    return true;
  }

  #leaderOr(server: ServerAddress): ServerAddress {
    return (this.#isForLeader ? this.#shared.search.leader : undefined) ?? server;
  }

  /**
   * Returns the time left until the call's deadline. Throws if the call has timed out or was aborted, or the
   * client is closed.
   */
  #remainingMs(): number {
    const { servers, attemptErrors } = this.#shared;
    const { limits } = this.#call;
    const { mayHaveTakenEffect } = this.#policy;
    limits.signal?.throwIfAborted();
    if (servers.isClosed) {
      throw mayHaveTakenEffect
        ? new OutcomeUnknownError("the client was closed, outcome unknown: the write may have taken effect")
        : clientClosed();
    }
    const remainingMs = limits.deadlineMs - servers.cachedNowMs;
    if (remainingMs <= 0) {
      throw attemptErrors.timedOut(limits.timeoutMs, callStartMs(limits), mayHaveTakenEffect);
    }
    return remainingMs;
  }

  /**
   * Records the result of an attempt at `server`, for use in timeout errors. A brief attempt that the
   * deadline interrupted does not overwrite an earlier, more informative error.
   */
  #recordError(server: ServerAddress, attempt: Attempt): void {
    const { platform, attemptErrors } = this.#shared;
    const { limits } = this.#call;
    const name = formatServerAddress(server);
    const nowMs = platform.now();
    const isCutShort = attempt.kind === "noResponse" && nowMs >= limits.deadlineMs &&
      nowMs - this.#attemptStartMs < SIGNIFICANT_WAIT_MS;
    if (!isCutShort || !attemptErrors.hasFailedSince(callStartMs(limits), name)) {
      attemptErrors.record(name, attempt, nowMs);
    }
  }

  #updateRouting(server: ServerAddress, attempt: Attempt, isFromLeader: boolean): void {
    const { search, attemptErrors, order, pendingReads } = this.#shared;
    if (this.#allowFollower) {
      const isServed = attempt.kind === "responded" && attempt.response.type !== "ErrorResponse" &&
        attempt.response.type !== "RedirectResponse";
      order.recordRead(server, isServed ? this.#shared.servers.cachedNowMs - this.#attemptStartMs : Infinity);
    }
    if (this.#allowFollower && isSlow(attempt)) order.markLagging(server);
    else order.record(server, attempt);
    if (this.#allowFollower && !isNotLeader(attempt)) pendingReads.releaseAll();
    if (isFromLeader) {
      search.found(server);
      attemptErrors.clear();
    } else if (isNotLeader(attempt)) {
      search.lost(server);
    }
  }
}

/** The error for a partly delivered response, which another node cannot resume. */
function interruptedError(
  server: ServerAddress,
  request: ClientRequest,
  outcome: Outcome,
): TimeoutError | RequestError {
  const last = outcome.kind === "responded" ? outcome.responses.at(-1) : undefined;
  // The state machine failed midway. Report a permanent error, since it would fail again on a retry.
  if (last?.type === "ErrorResponse" && last.code === "badRequest") {
    return new RequestError(last.message, last.reason);
  }
  const reason = outcome.kind === "responded" ? describeResponse(last) : outcome.reason;
  const message = `response from ${formatServerAddress(server)} was interrupted (${reason})`;
  // Give no advice for a subscription. Watches, locks and queue workers resubscribe automatically, and the
  // public `subscribe()` adds its own advice.
  const fix = request.type === "SubscribeRequest" ? "" : "; restart the request";
  return new TimeoutError(message + fix, "interrupted");
}

function describeResponse(last: ClientResponse | undefined): string {
  return last?.type === "ErrorResponse" ? last.message : "unexpected response type";
}
