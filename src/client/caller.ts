/**
 * Gets an answer to a request. In the usual case the leader is known and answers at once. Every other case is a
 * {@linkcode Pursuit}.
 *
 * @module
 */
import type { ClientRequest } from "../../packraft/mod.ts";
import { isFinal, isWrite, needsLeader, readModeOf } from "./answers.ts";
import { type CallLimits, limitsOf } from "./call_limits.ts";
import type { Outcome } from "./connection.ts";
import { RequestProgress } from "./decisions.ts";
import { clientClosed, RequestError } from "./errors.ts";
import { LeaderSearch } from "./leader_search.ts";
import type { CallOptions } from "./options.ts";
import { isPage, type PageQueue } from "./page_queue.ts";
import type { ServerAddress } from "./platform.ts";
import { type Call, type CallUser, Pursuit, type Shared } from "./pursuit.ts";
import { PutGroup } from "./put_group.ts";
import { Servers, type ServersOptions } from "./servers.ts";
import { Troubles } from "./troubles.ts";

export interface CallerOptions extends ServersOptions {
  readonly timeoutMs: number;
  readonly onRedirect: Shared["onRedirect"];
  readonly onRetry?: Shared["onRetry"];
  /** Decides what follows each attempt. Only the simulator passes another class: one with a bug. */
  readonly Progress?: typeof RequestProgress;
}

export class Caller {
  readonly #options: CallerOptions;
  readonly #shared: Shared;
  readonly #firstServer: ServerAddress;
  /** The limits of the last call without options. Hundreds of calls begin in one turn and share them. */
  #limits: CallLimits = { deadlineMs: 0, timeoutMs: 0, signal: undefined };
  /** The puts of this turn that have not left yet. */
  #group: PutGroup<CallUser> | undefined;

  constructor(options: CallerOptions) {
    const { platform, onRedirect, onRetry, servers: [first] } = options;
    if (first === undefined) throw new RequestError("servers is empty; give at least one address");
    this.#options = options;
    this.#firstServer = first;
    const servers = new Servers(options);
    this.#shared = {
      platform,
      servers,
      search: new LeaderSearch(platform),
      troubles: new Troubles(),
      onRedirect,
      onRetry,
    };
  }

  /** The limits of a call that begins now. */
  limits(options?: CallOptions): CallLimits {
    const { timeoutMs } = this.#options;
    const nowMs = this.#shared.servers.turnMs;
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
    this.#shared.platform.soon(this.#sendGroup);
  }

  /**
   * The same for an answer that may be long. All its pages go into `pages` as they come.
   *
   * @param serverNumber which server to ask first, from 0; by default one that suits the request
   */
  stream(request: ClientRequest, limits: CallLimits, pages: PageQueue, serverNumber?: number): void {
    this.#sendGroup();
    const server = serverNumber === undefined ? undefined : this.#options.servers[serverNumber];
    const user: CallUser = {
      answered([last]) {
        if (last !== undefined && isPage(last)) pages.push(last);
        pages.end({});
      },
      failed: (error) => pages.end({ error }),
    };
    this.#pursuit({ request, limits, user, pages }).begin(server ?? this.#serverToBeginWith(request));
  }

  /** Throws if the caller has given up on a call, or has closed the client. */
  throwIfOver({ signal }: CallLimits): void {
    signal?.throwIfAborted();
    if (this.#shared.servers.isClosed) throw clientClosed();
  }

  /** The next request for the leader goes to this server first. */
  expectLeaderAt(server: ServerAddress): void {
    this.#shared.search.found(server);
  }

  /** Closes all connections. Requests that are under way fail. */
  close(): void {
    this.#shared.servers.close();
    this.#shared.search.stop();
  }

  // ------------------------------------------------------------------------------------------- within

  #send(request: ClientRequest, limits: CallLimits, user: CallUser): void {
    const ended = (server: ServerAddress, outcome: Outcome) =>
      this.#goOn(request, limits, user, server, outcome);
    if (this.#askLeader(request, limits, ended)) return;
    this.#pursuit({ request, limits, user }).begin(this.#serverToBeginWith(request));
  }

  readonly #sendGroup = (): void => {
    const group = this.#group;
    if (group === undefined) return;
    this.#group = undefined;
    const { limits } = group;
    const ended = (server: ServerAddress, ofAll: Outcome) =>
      group.forEach((put, user, place) => {
        const outcome = group.outcomeAt(place, ofAll);
        if (outcome === undefined) this.#send(put, limits, user);
        else this.#goOn(put, limits, user, server, outcome);
      });
    if (group.size > 1 && this.#askLeader(group.request, limits, ended)) return;
    group.forEach((put, user) => this.#send(put, limits, user));
  };

  /** The usual case, kept short. Returns false if nothing was sent: a pursuit then sends it, or finds out why not. */
  #askLeader(
    request: ClientRequest,
    limits: CallLimits,
    ended: (leader: ServerAddress, outcome: Outcome) => void,
  ): boolean {
    const { servers, search: { leader } } = this.#shared;
    if (leader === undefined || !needsLeader(request) || this.#options.isOneShot) return false;
    const leftMs = limits.deadlineMs - servers.turnMs;
    if (leftMs <= 0 || servers.isClosed || limits.signal?.aborted === true) return false;
    try {
      servers.attempt(leader, request, leftMs, (outcome) => ended(leader, outcome));
      return true;
    } catch {
      return false; // it cannot be encoded
    }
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
    else this.#pursuit({ request, limits, user }).goOn(server, outcome);
  }

  #pursuit(call: Call): Pursuit {
    const { servers, platform, Progress = RequestProgress } = this.#options;
    return new Pursuit(
      this.#shared,
      call,
      new Progress(isWrite(call.request), servers, () => platform.random()),
    );
  }

  /** The first server to ask. Reads that any node can serve are spread over all nodes. */
  #serverToBeginWith(request: ClientRequest): ServerAddress {
    // Any node has news, and the client already has a connection to this one.
    if (request.type === "SubscribeRequest") return this.#shared.search.leader ?? this.#firstServer;
    if (readModeOf(request) !== "any") return this.#firstServer;
    const { servers, platform } = this.#options;
    return servers[Math.floor(platform.random() * servers.length)] ?? this.#firstServer;
  }
}
