/**
 * Gets an answer to a request. In the usual case the leader is known and answers at once. Every other case is a
 * {@linkcode Pursuit}.
 *
 * @module
 */
import type { ClientRequest } from "../../../packraft/mod.ts";
import { isFinal, isWrite, needsLeader } from "./response_types.ts";
import { beganMs, type CallLimits, limitsOf } from "./call_limits.ts";
import type { Outcome } from "../transport/connection.ts";
import { RequestProgress } from "./retry_policy.ts";
import { clientClosed, type ClientError, RequestError } from "../errors.ts";
import { LeaderSearch } from "./leader_search.ts";
import type { CallOptions } from "../options.ts";
import { isPage, type PageQueue } from "../transport/page_queue.ts";
import type { ServerAddress } from "../transport/platform.ts";
import { type Call, type CallUser, Pursuit, type Shared } from "./retrying_call.ts";
import { PutGroup } from "../session/put_batch.ts";
import { RollCall } from "./server_probe.ts";
import { ServerOrder } from "./server_order.ts";
import { Servers, type ServersOptions } from "./servers.ts";
import { Troubles } from "./attempt_errors.ts";
import { WaitingReads } from "./pending_reads.ts";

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
  readonly #rollCall: RollCall;
  /** The limits of the last call without options. Hundreds of calls begin in one turn and share them. */
  #limits: CallLimits = { deadlineMs: 0, timeoutMs: 0, signal: undefined };
  /** The puts of this turn that have not left yet. */
  #group: PutGroup<CallUser> | undefined;

  constructor(options: CallerOptions) {
    const { platform, onRedirect, onRetry } = options;
    if (options.servers.length === 0) throw new RequestError("servers is empty; give at least one address");
    this.#options = options;
    const servers = new Servers(options);
    this.#shared = {
      platform,
      servers,
      search: new LeaderSearch(platform),
      order: new ServerOrder(options.servers, servers, platform),
      waitingReads: new WaitingReads(platform),
      troubles: new Troubles(),
      onRedirect,
      onRetry,
    };
    this.#rollCall = new RollCall(options, this.#shared.order);
  }

  /** The limits of a call that begins now. */
  limits(options?: CallOptions): CallLimits {
    const { timeoutMs } = this.#options;
    const nowMs = this.#shared.servers.callMs();
    if (options) return limitsOf(nowMs, timeoutMs, options);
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
    this.#pursue({ request, limits, user, pages }, server);
  }

  /** Throws if the caller has given up on a call, or has closed the client. */
  throwIfOver({ signal }: CallLimits): void {
    signal?.throwIfAborted();
    if (this.#shared.servers.isClosed) throw clientClosed();
  }

  /** The error for a call whose time was up before it was sent. */
  timedOutUnsent(limits: CallLimits): ClientError {
    return this.#shared.troubles.timedOut(limits.timeoutMs, beganMs(limits), false);
  }

  /** The leader's address, if known. */
  get leader(): ServerAddress | undefined {
    return this.#shared.search.leader;
  }

  /** The next request for the leader goes to this server first. */
  expectLeaderAt(server: ServerAddress): void {
    this.#shared.search.found(server);
  }

  /** Closes all connections. Requests that are under way fail. */
  close(): void {
    this.#shared.servers.close();
    this.#shared.search.stop();
    this.#shared.waitingReads.open();
  }

  // ------------------------------------------------------------------------------------------- within

  #send(request: ClientRequest, limits: CallLimits, user: CallUser): void {
    const ended = (server: ServerAddress, outcome: Outcome) =>
      this.#goOn(request, limits, user, server, outcome);
    if (this.#askLeader(request, limits, ended)) return;
    this.#pursue({ request, limits, user });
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
    if (leader === undefined || !needsLeader(request) || this.#options.oneShot) return false;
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
    if (isFinal(request, outcome)) return user.answered(outcome.responses);
    const servers = this.#shared.order.serversFor(request, server);
    this.#pursuit({ request, limits, user }, servers).goOn(server, outcome);
  }

  /** Begins a pursuit: at `chosen`, else at the leader if the request is for it, else at the first server in the order. */
  #pursue(call: Call, chosen?: ServerAddress): void {
    const { search } = this.#shared;
    // Any node has news, but the client already has a connection to the leader.
    const prefersLeader = needsLeader(call.request) || call.request.type === "SubscribeRequest";
    const first = chosen ?? (prefersLeader ? search.leader : undefined);
    if (first !== undefined || !this.#rollCall.isNeededFor(call.limits)) return this.#beginAt(first, call);
    const leftMs = Math.max(0, call.limits.deadlineMs - this.#shared.servers.turnMs);
    this.#rollCall.find(leftMs / 2, (found) => this.#beginAt(found, call));
  }

  #beginAt(first: ServerAddress | undefined, call: Call): void {
    const servers = this.#shared.order.serversFor(call.request, first);
    this.#pursuit(call, servers).begin(first ?? servers[0] as ServerAddress);
  }

  #pursuit(call: Call, servers: readonly ServerAddress[]): Pursuit {
    const { platform, Progress = RequestProgress } = this.#options;
    return new Pursuit(
      this.#shared,
      call,
      new Progress(isWrite(call.request), servers, () => platform.random(), needsLeader(call.request)),
    );
  }
}
