/**
 * One request whose leader is not known, or whose first attempt has failed. It follows redirects and tries again until
 * it has an answer or its time is up. `retry_policy.ts` decides; this file does it.
 *
 * @module
 */
import type { ClientRequest, ClientResponse } from "../../../packraft/mod.ts";
import { attemptOf, isFinal, isWrite, needsLeader, readModeOf } from "./response_types.ts";
import { beganMs, type CallLimits } from "./call_limits.ts";
import type { Outcome } from "../transport/connection.ts";
import { type Attempt, doesNotLead, isSilence, type RequestProgress } from "./retry_policy.ts";
import { clientClosed, OutcomeUnknownError, RequestError, TimeoutError } from "../errors.ts";
import type { EventPlatform } from "../transport/event_platform.ts";
import type { LeaderSearch } from "./leader_search.ts";
import type { PageQueue } from "../transport/page_queue.ts";
import { nameOf, type ServerAddress } from "../transport/platform.ts";
import type { ServerOrder } from "./server_order.ts";
import type { Servers } from "./servers.ts";
import type { Troubles } from "./attempt_errors.ts";
import type { WaitingReads } from "./pending_reads.ts";

/**
 * With less time left than this, the client begins no further attempt after a failure. The deadline would cut the
 * attempt short and leave the outcome of a write unknown, although all earlier attempts surely did nothing.
 */
const LAST_ATTEMPT_MS = 50;

/** Hears how a call has ended: one of the two is called, once. */
export interface CallUser {
  /** With the whole answer of one node. */
  answered(responses: readonly ClientResponse[]): void;
  failed(error: unknown): void;
}

/** What all requests of a client share. */
export interface Shared {
  readonly platform: EventPlatform;
  readonly servers: Servers;
  readonly search: LeaderSearch<Call>;
  readonly order: ServerOrder;
  readonly waitingReads: WaitingReads;
  readonly troubles: Troubles;
  readonly onRedirect: ((leader: number, address: ServerAddress) => void) | undefined;
  /** Called after each attempt that another one follows, if there is time. */
  readonly onRetry: (() => void) | undefined;
}

export interface Call {
  readonly request: ClientRequest;
  readonly limits: CallLimits;
  readonly user: CallUser;
  /** Takes the pages of a long answer as they come. */
  readonly pages?: PageQueue | undefined;
}

export class Pursuit {
  readonly #shared: Shared;
  readonly #call: Call;
  readonly #progress: RequestProgress;
  readonly #isForLeader: boolean;
  /** Whether it is a read that any node serves, as long as there is a leader. */
  readonly #isForAny: boolean;
  /** The servers that have got the request since the last pause, and have not denied that they lead. */
  readonly #possibleLeaders: ServerAddress[] = [];

  constructor(shared: Shared, call: Call, progress: RequestProgress) {
    this.#shared = shared;
    this.#call = call;
    this.#progress = progress;
    this.#isForLeader = needsLeader(call.request);
    this.#isForAny = readModeOf(call.request) === "any";
  }

  /** Makes the first attempt. If other requests already look for the leader, it waits for what they find. */
  begin(server: ServerAddress): void {
    this.#step(() => {
      if (this.#isForLeader && this.#shared.search.isUnderWay) this.#awaitSearch(server);
      else this.#attempt(server);
    });
  }

  /** Goes on after an attempt at `server`. */
  goOn(server: ServerAddress, outcome: Outcome): void {
    this.#step(() => this.#decide(server, outcome));
  }

  /** Whatever a step throws ends the call. */
  #step(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.#end(() => this.#call.user.failed(error));
    }
  }

  /** The user hears of the end in a step of its own: it may begin the next call, and its errors are not this one's. */
  #end(tell: () => void): void {
    this.#shared.search.ended(this.#call);
    this.#shared.platform.soon(tell);
  }

  #awaitSearch(server: ServerAddress): void {
    const { platform, search, troubles } = this.#shared;
    const { limits } = this.#call;
    const attempt = () => this.#step(() => this.#attempt(this.#leaderOr(server)));
    search.pause(this.#call, 0, this.#leftMs(), () => {
      const leftMs = limits.deadlineMs - platform.now();
      // The search was given up, and it is too late to begin another.
      const isLate = search.leader === undefined && leftMs < LAST_ATTEMPT_MS;
      if (isLate && troubles.isKnownSince(beganMs(limits))) search.sleep(leftMs, attempt);
      else attempt();
    });
  }

  #attempt(server: ServerAddress): void {
    const { platform, servers } = this.#shared;
    // In a later step: the connection that tells the outcome is in the middle of its own work.
    const ended = (outcome: Outcome) => platform.soon(() => this.goOn(server, outcome));
    const { request, limits, pages } = this.#call;
    if (request.type === "SnapshotRequest") {
      return servers.attemptSnapshot(server, this.#leftMs(), limits.signal, ended);
    }
    // Other calls must not wait for the last page: it may take long, or the reader may never want it.
    if (pages !== undefined) {
      pages.onBegun = (response) => this.#learn(server, { kind: "answered", response }, this.#isForLeader);
    }
    servers.attempt(server, request, this.#leftMs(), ended, pages);
  }

  #decide(server: ServerAddress, outcome: Outcome): void {
    const { request, pages, user } = this.#call;
    const attempt = attemptOf(request, outcome);
    if (pages?.isBegun === true && !isFinal(request, outcome)) {
      if (isSilence(attempt)) this.#learn(server, attempt, false); // or a watch would begin there again
      throw this.#shared.servers.isClosed ? clientClosed() : brokenOff(server, request, outcome);
    }
    const decision = this.#progress.after(server, attempt);
    // Not after a broken connection: each ping would end the pause, and the next attempt would break at once.
    const mayLead = attempt.kind === "unanswered" ? attempt.isLate === true : !doesNotLead(attempt);
    if (this.#isForLeader && mayLead) this.#possibleLeaders.push(server);
    this.#noteTrouble(server, attempt);
    this.#learn(server, attempt, this.#isForLeader && decision.kind === "done");
    if (decision.kind === "try" || decision.kind === "pause") this.#shared.onRetry?.();
    switch (decision.kind) {
      case "done":
        return this.#end(() => user.answered(outcome.kind === "answered" ? outcome.responses : []));
      case "fail":
        throw decision.error;
      case "try":
        if (decision.leader === undefined) return this.#attempt(decision.server);
        return this.#redirect(server, decision.leader, decision.server);
      case "pause":
        return this.#pause(decision.pauseMs, decision.server, attempt);
    }
  }

  #redirect(namedBy: ServerAddress, leader: number, address: ServerAddress): void {
    const { platform, servers, onRedirect } = this.#shared;
    const follow = () => {
      if (!servers.isTrusted(address)) {
        // Usually transient: the redirecting node has died, or the membership is changing. Retry at the other servers.
        const reason = `not contacted because ${nameOf(namedBy)} did not confirm that it is a member`;
        return this.#decide(address, { kind: "unreachable", reason });
      }
      onRedirect?.(leader, address);
      this.#attempt(address);
    };
    if (servers.isTrusted(address)) follow();
    else servers.learnMembers(namedBy, this.#leftMs(), () => platform.soon(() => this.#step(follow)));
  }

  /** Waits before the next attempt; until the deadline, if the attempt would begin too late. */
  #pause(pauseMs: number, next: ServerAddress, last: Attempt): void {
    const { search, waitingReads } = this.#shared;
    const leftMs = this.#leftMs();
    const ms = leftMs - pauseMs < LAST_ATTEMPT_MS ? leftMs : pauseMs;
    const attempt = () => this.#step(() => this.#attempt(this.#leaderOr(next)));
    if (this.#isForLeader) {
      search.pause(this.#call, ms, leftMs, attempt);
      const servers = this.#possibleLeaders.splice(0);
      if (servers.length > 0) {
        search.whenAwaited(this.#call, (other) => this.#maybeAskWhoLeads(servers, other));
      }
      return;
    }
    const lineUp = () =>
      this.#step(() => waitingReads.wait(this.#leftMs(), this.#call.limits.signal, attempt));
    search.sleep(ms, this.#isForAny && doesNotLead(last) ? lineUp : attempt);
  }

  /**
   * The trouble may lie in this request: the leader takes long for it, or has no room for it. Then it would never find
   * the leader, and all other requests would wait for it in vain. Returns whether it has asked.
   */
  #maybeAskWhoLeads(servers: readonly ServerAddress[], other: Call): boolean {
    // A leader that cannot commit this write would only leave the outcome of others unknown too.
    if (this.#progress.mayHaveTakenEffect && isWrite(other.request)) return false;
    const { search, order } = this.#shared;
    for (const server of servers) {
      order.ping(server, (response) => {
        const leads = response?.type === "PingResponse" && response.role === "leader";
        if (leads && search.leader === undefined) search.found(server);
      });
    }
    return true;
  }

  #leaderOr(server: ServerAddress): ServerAddress {
    return (this.#isForLeader ? this.#shared.search.leader : undefined) ?? server;
  }

  /** How long the call may still take, in ms. Throws if its time is up, it was aborted, or the client is closed. */
  #leftMs(): number {
    const { servers, troubles } = this.#shared;
    const { limits } = this.#call;
    const { mayHaveTakenEffect } = this.#progress;
    limits.signal?.throwIfAborted();
    if (servers.isClosed) {
      throw mayHaveTakenEffect
        ? new OutcomeUnknownError("the client was closed, outcome unknown: the write may have taken effect")
        : clientClosed();
    }
    const leftMs = limits.deadlineMs - servers.turnMs;
    if (leftMs <= 0) throw troubles.timedOut(limits.timeoutMs, beganMs(limits), mayHaveTakenEffect);
    return leftMs;
  }

  /**
   * Notes a failure. An attempt that the deadline cut short is no news about a server that this request already has a
   * result from.
   */
  #noteTrouble(server: ServerAddress, attempt: Attempt): void {
    const { platform, troubles } = this.#shared;
    const { limits } = this.#call;
    const [name, nowMs] = [nameOf(server), platform.now()];
    const isCutShort = attempt.kind === "unanswered" && nowMs >= limits.deadlineMs;
    if (!isCutShort || !troubles.isKnownSince(beganMs(limits), name)) troubles.note(name, attempt, nowMs);
  }

  #learn(server: ServerAddress, attempt: Attempt, isFromLeader: boolean): void {
    const { search, troubles, order, waitingReads } = this.#shared;
    order.note(server, attempt);
    if (this.#isForAny && !doesNotLead(attempt)) waitingReads.open();
    if (isFromLeader) {
      search.found(server);
      troubles.clear();
    } else if (doesNotLead(attempt)) {
      search.lost(server);
    }
  }
}

/** The error when an answer breaks off after a part was handed out: another node cannot continue it. */
function brokenOff(
  server: ServerAddress,
  request: ClientRequest,
  outcome: Outcome,
): TimeoutError | RequestError {
  const last = outcome.kind === "answered" ? outcome.responses.at(-1) : undefined;
  // The state machine has failed. It would do the same for whoever asks again.
  if (last?.type === "ErrorResponse" && last.code === "badRequest") {
    return new RequestError(last.message, last.reason);
  }
  const why = outcome.kind === "answered" ? reasonIn(last) : outcome.reason;
  const fix = request.type === "SubscribeRequest"
    ? "watch() resumes automatically; after subscribe(), subscribe again and expect missed events"
    : "ask again for all of it";
  return new TimeoutError(`the answer of ${nameOf(server)} broke off (${why}); ${fix}`);
}

function reasonIn(last: ClientResponse | undefined): string {
  return last?.type === "ErrorResponse" ? last.message : "it answered with something else";
}
