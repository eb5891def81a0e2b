/**
 * Gets an answer to a request: it finds the leader, follows redirects, and tries again until the time is up.
 * `decisions.ts` decides; this file does it.
 *
 * @module
 */
import type { ClientRequest, ClientResponse } from "../../packraft/mod.ts";
import { attemptOf, isFinal, isWrite, needsLeader, readModeOf } from "./answers.ts";
import { type CallLimits, limitsOf } from "./call_limits.ts";
import { Connection, type MeantCluster, type Outcome } from "./connection.ts";
import { type Attempt, doesNotLead, RequestProgress } from "./decisions.ts";
import { ClientClosedError, NoAnswerError, OutcomeUnknownError, RequestError } from "./errors.ts";
import { LeaderSearch } from "./leader_search.ts";
import type { CallOptions } from "./options.ts";
import { isPage, type Page, type PageQueue } from "./page_queue.ts";
import { type ClientPlatform, nameOf, type ServerAddress } from "./platform.ts";
import { PutGroup } from "./put_group.ts";
import { Troubles } from "./troubles.ts";
import { atEndOfTurn, TurnClock } from "./turn_clock.ts";

/**
 * With less time left than this, the client begins no further attempt after a failure. The deadline would cut the
 * attempt short and leave the outcome of a write unknown, although all earlier attempts surely did nothing.
 */
const LAST_ATTEMPT_MS = 50;

export interface CallerOptions {
  readonly servers: readonly ServerAddress[];
  readonly timeoutMs: number;
  readonly attemptTimeoutMs: number;
  readonly isOneShot: boolean;
  readonly cluster: MeantCluster;
  readonly token?: string | undefined;
  readonly onRedirect: ((leader: number, address: ServerAddress) => void) | undefined;
  readonly platform: ClientPlatform;
}

/** Hears how a call has ended: one of the two is called, once. */
export interface CallUser {
  /** With the whole answer of one node. */
  answered(responses: readonly ClientResponse[]): void;
  failed(error: unknown): void;
}

export class Caller {
  readonly #options: CallerOptions;
  readonly #platform: ClientPlatform;
  readonly #firstServer: ServerAddress;
  readonly #clock: TurnClock;
  readonly #connections = new Map<string, Connection>();
  /** The connection used last. The next request almost always needs the same. */
  #last: { readonly server: ServerAddress; readonly connection: Connection } | undefined;
  readonly #search: LeaderSearch;
  readonly #troubles = new Troubles();
  /** The names of the servers that the token may go to. */
  readonly #trusted: Set<string>;
  /** The limits of the last call without options. Hundreds of calls begin in one turn and share them. */
  #limits: CallLimits = { deadlineMs: 0, timeoutMs: 0, signal: undefined };
  /** The puts of this turn that have not left yet. */
  #group: PutGroup<CallUser> | undefined;
  #isClosed = false;

  constructor(options: CallerOptions) {
    const [first] = options.servers;
    if (first === undefined) throw new RequestError("servers is empty; give at least one address");
    this.#options = options;
    this.#platform = options.platform;
    this.#firstServer = first;
    this.#clock = new TurnClock(options.platform);
    this.#search = new LeaderSearch(options.platform);
    this.#trusted = new Set(options.servers.map(nameOf));
  }

  /** The limits of a call that begins now. */
  limits(options?: CallOptions): CallLimits {
    const { timeoutMs } = this.#options;
    const nowMs = this.#clock.now();
    if (options !== undefined) return limitsOf(nowMs, timeoutMs, options);
    const deadlineMs = nowMs + timeoutMs;
    if (this.#limits.deadlineMs !== deadlineMs) this.#limits = { deadlineMs, timeoutMs, signal: undefined };
    return this.#limits;
  }

  /** Sends a request, in as many attempts as it needs, and tells `user` how it ended. */
  call(request: ClientRequest, limits: CallLimits, user: CallUser): void {
    if (request.type === "PutRequest" && this.#group?.add(request, limits, user) === true) return;
    this.#sendGroup(); // requests leave in the order of the calls
    if (request.type !== "PutRequest") return this.#send(request, limits, user);
    this.#group = new PutGroup(request, limits, user);
    atEndOfTurn(this.#sendGroup);
  }

  #send(request: ClientRequest, limits: CallLimits, user: CallUser): void {
    const ended = (server: ServerAddress, outcome: Outcome) =>
      this.#goOn(request, limits, user, server, outcome);
    try {
      if (!this.#askLeader(request, limits, ended)) tell(user, this.#pursue(request, limits));
    } catch (error) {
      user.failed(error);
    }
  }

  readonly #sendGroup = (): void => {
    // A put that fails at once lets the next one begin, and with it another group.
    for (let group = this.#group; group !== undefined; group = this.#group) {
      this.#group = undefined;
      this.#sendTogether(group);
    }
  };

  #sendTogether(group: PutGroup<CallUser>): void {
    const { limits } = group;
    const ended = (server: ServerAddress, ofAll: Outcome) =>
      group.forEach((put, user, place) => {
        const outcome = group.outcomeAt(place, ofAll);
        if (outcome === undefined) this.#send(put, limits, user);
        else this.#goOn(put, limits, user, server, outcome);
      });
    try {
      if (group.size > 1 && this.#askLeader(group.request, limits, ended)) return;
    } catch {
      // Nothing was sent. Each put finds out below why not.
    }
    group.forEach((put, user) => this.#send(put, limits, user));
  }

  /** The usual case, kept short: the leader is known. Returns false if it is not that case. */
  #askLeader(
    request: ClientRequest,
    limits: CallLimits,
    ended: (leader: ServerAddress, outcome: Outcome) => void,
  ): boolean {
    const leader = needsLeader(request) ? this.#search.leader : undefined;
    const limitMs = this.#limitMs(request, this.#remainingMs(limits, false));
    if (leader === undefined || this.#options.isOneShot) return false;
    this.#connectionTo(leader).ask(request, limitMs, this.#clock.now(), (outcome) => ended(leader, outcome));
    return true;
  }

  /** The first attempt has ended. */
  #goOn(
    request: ClientRequest,
    limits: CallLimits,
    user: CallUser,
    server: ServerAddress,
    outcome: Outcome,
  ): void {
    if (isFinal(request, outcome)) user.answered(outcome.responses);
    else tell(user, this.#pursue(request, limits, { server, outcome }));
  }

  /**
   * The same for an answer that may be long. All its pages go into `pages` as they come.
   *
   * @param serverNumber which server to ask first, from 0; by default one that suits the request
   */
  stream(request: ClientRequest, limits: CallLimits, pages: PageQueue, serverNumber?: number): void {
    this.#sendGroup();
    const server = serverNumber === undefined ? undefined : this.#options.servers[serverNumber];
    this.#pursue(request, limits, server && { server }, pages).then(([last]) => {
      if (last !== undefined && isPage(last)) pages.push(last);
      pages.end({});
    }, (error) => pages.end({ error }));
  }

  /** Handles all other cases. `first` is an attempt that was made already, or the server for the first one. */
  async #pursue(
    request: ClientRequest,
    limits: CallLimits,
    first?: { readonly server: ServerAddress; readonly outcome?: Outcome },
    pages?: PageQueue,
  ): Promise<readonly ClientResponse[]> {
    const { deadlineMs } = limits;
    const progress = new RequestProgress(isWrite(request), this.#options.servers, this.#platform.random);
    const isForLeader = needsLeader(request);
    let server = first?.server ?? this.#serverToBeginWith(request);
    let outcome = first?.outcome;
    try {
      // Other requests already look for the leader. This one waits, and makes its first attempt at the leader that they
      // find.
      if (outcome === undefined && isForLeader && this.#search.isUnderWay) {
        await this.#search.pause(progress, 0, deadlineMs - this.#platform.now());
        const leftMs = deadlineMs - this.#platform.now();
        // The search was given up, and it is too late to begin another.
        const isLate = this.#search.leader === undefined && leftMs < LAST_ATTEMPT_MS;
        if (isLate && this.#troubles.isKnownSince(beganMs(limits))) {
          await this.#search.sleep(leftMs);
        }
        server = this.#search.leader ?? server;
      }
      for (;;) {
        const leftMs = () => this.#remainingMs(limits, progress.mayHaveTakenEffect);
        outcome ??= await this.#attempt(server, request, leftMs(), pages);
        if (pages?.isBegun === true && !isFinal(request, outcome)) throw brokenOff(server, outcome);
        const attempt = attemptOf(request, outcome);
        const decision = progress.after(server, attempt);
        this.#noteTrouble(server, attempt, limits);
        this.#learn(server, attempt, isForLeader && decision.kind === "done");
        switch (decision.kind) {
          case "done":
            return outcome.kind === "answered" ? outcome.responses : [];
          case "fail":
            throw decision.error;
          case "try":
            if (decision.leader !== undefined && !this.#isTrusted(decision.server)) {
              await this.#learnMembers(server, leftMs());
              if (!this.#isTrusted(decision.server)) throw progress.strange(server, decision.server);
            }
            if (decision.leader !== undefined) this.#options.onRedirect?.(decision.leader, decision.server);
            server = decision.server;
            break;
          case "pause":
            await this.#pause(progress, decision.pauseMs, leftMs(), isForLeader);
            server = (isForLeader ? this.#search.leader : undefined) ?? decision.server;
            break;
        }
        outcome = undefined;
      }
    } finally {
      this.#search.ended(progress);
    }
  }

  /** The first server to ask. Reads that any node can serve are spread over all nodes. */
  #serverToBeginWith(request: ClientRequest): ServerAddress {
    // Any node has news, and the client already has a connection to this one.
    if (request.type === "SubscribeRequest") return this.#search.leader ?? this.#firstServer;
    if (readModeOf(request) !== "any") return this.#firstServer;
    const { servers } = this.#options;
    return servers[Math.floor(this.#platform.random() * servers.length)] ?? this.#firstServer;
  }

  /** Closes all connections. Requests that are under way fail. */
  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
    this.#last = undefined;
    this.#search.stop();
  }

  /**
   * How long the next attempt may take, in ms. Throws if the time is up, the call was aborted or the client is closed.
   */
  #remainingMs(limits: CallLimits, mayHaveTakenEffect: boolean): number {
    limits.signal?.throwIfAborted();
    if (this.#isClosed) {
      throw mayHaveTakenEffect
        ? new OutcomeUnknownError("the client was closed, outcome unknown: the write may have taken effect")
        : new ClientClosedError("the client was closed");
    }
    const leftMs = limits.deadlineMs - this.#clock.now();
    if (leftMs <= 0) throw this.#troubles.timedOut(limits.timeoutMs, beganMs(limits), mayHaveTakenEffect);
    return leftMs;
  }

  /** Waits before the next attempt; until the deadline, if the attempt would begin too late. */
  #pause(progress: RequestProgress, pauseMs: number, leftMs: number, isForLeader: boolean): Promise<void> {
    const ms = leftMs - pauseMs < LAST_ATTEMPT_MS ? leftMs : pauseMs;
    return isForLeader ? this.#search.pause(progress, ms, leftMs) : this.#search.sleep(ms);
  }

  /**
   * Notes a failure. An attempt that the deadline cut short is no news about a server that this request already has a
   * result from.
   */
  #noteTrouble(server: ServerAddress, attempt: Attempt, limits: CallLimits): void {
    const nowMs = this.#platform.now();
    const isCutShort = attempt.kind === "unanswered" && nowMs >= limits.deadlineMs;
    const isKnown = this.#troubles.isKnownSince(beganMs(limits), nameOf(server));
    if (!isCutShort || !isKnown) this.#troubles.note(nameOf(server), attempt, nowMs);
  }

  #learn(server: ServerAddress, attempt: Attempt, isFromLeader: boolean): void {
    if (isFromLeader) {
      this.#search.found(server);
      this.#troubles.clear();
    } else if (doesNotLead(attempt)) {
      this.#search.lost(server);
    }
  }

  async #attempt(
    server: ServerAddress,
    request: ClientRequest,
    leftMs: number,
    pages: PageQueue | undefined,
  ): Promise<Outcome> {
    // A long answer gets a connection of its own, so that other requests do not wait behind it and the client can end
    // it. News comes in small pieces and can be ended separately.
    const isForNews = request.type === "SubscribeRequest";
    const isOneShot = this.#options.isOneShot || (pages !== undefined && !isForNews);
    const connection = isOneShot ? this.#connect(server) : this.#connectionTo(server);
    try {
      const limitMs = this.#limitMs(request, leftMs);
      const onPage = pages && ((page: Page) => pages.push(page));
      return await new Promise((settle) => {
        const id = connection.ask(request, limitMs, this.#clock.now(), settle, onPage);
        if (pages !== undefined) {
          pages.cancel = () => isForNews ? connection.unsubscribe(id) : connection.close();
        }
      });
    } finally {
      if (isOneShot) connection.close();
    }
  }

  /** How long one attempt may take, in ms. */
  #limitMs(request: ClientRequest, leftMs: number): number {
    // A snapshot may use all the time that is left: another node would only begin another snapshot.
    return request.type === "SnapshotRequest" ? leftMs : Math.min(leftMs, this.#options.attemptTimeoutMs);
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
    const { attemptTimeoutMs, cluster, token } = this.#options;
    return new Connection(server, this.#platform, attemptTimeoutMs, cluster, token);
  }

  /** Whether the token may go to this server: the client was told of it, or a server that it was told of names it. */
  #isTrusted(server: ServerAddress): boolean {
    return this.#options.token === undefined || this.#trusted.has(nameOf(server));
  }

  /** Asks a server for the members, because it has named one as the leader that is new to this client. */
  async #learnMembers(server: ServerAddress, leftMs: number): Promise<void> {
    const outcome = await this.#attempt(server, { type: "ExplainRequest" }, leftMs, undefined);
    const response = outcome.kind === "answered" ? outcome.responses.at(-1) : undefined;
    if (response?.type !== "ExplainResponse") return;
    for (const { host, clientPort } of response.configuration.members) {
      this.#trusted.add(nameOf({ host, port: clientPort }));
    }
  }
}

function tell(user: CallUser, answer: Promise<readonly ClientResponse[]>): void {
  answer.then((responses) => user.answered(responses), (error) => user.failed(error));
}

function beganMs({ deadlineMs, timeoutMs }: CallLimits): number {
  return deadlineMs - timeoutMs;
}

/** The error when an answer breaks off after a part was handed out: another node cannot continue it. */
function brokenOff(server: ServerAddress, outcome: Outcome): NoAnswerError {
  const why = outcome.kind === "answered" ? "it answered with something else" : outcome.reason;
  return new NoAnswerError(`the answer of ${nameOf(server)} broke off (${why}); ask again for all of it`);
}
