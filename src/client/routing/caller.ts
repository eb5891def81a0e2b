/**
 * Routes requests. The fast path is a single attempt at the known leader; everything else goes through a
 * {@linkcode RetryingCall}.
 *
 * @module
 */
import type { ClientRequest } from "../../../packraft/mod.ts";
import { isFinal, isWrite, needsLeader } from "./response_types.ts";
import { BurstLimits, type CallLimits, callStartMs, createCallLimits } from "./call_limits.ts";
import type { Outcome } from "../transport/connection.ts";
import { RetryPolicy } from "./retry_policy.ts";
import { type CallOptions, clientClosed, type ClientError, RequestError } from "../../calls/mod.ts";
import { Forwarding } from "./forwarding.ts";
import { LeaderSearch } from "./leader_search.ts";
import { isPage, type PageQueue } from "../transport/page_queue.ts";
import type { Route, ServerAddress } from "../transport/platform.ts";
import { type Call, type CallHandler, RetryingCall, type RoutingState } from "./retrying_call.ts";
import { PutBatch } from "../session/put_batch.ts";
import type { Place } from "../session/write_order.ts";
import { ServerProbe } from "./server_probe.ts";
import { ServerOrder } from "./server_order.ts";
import { Servers, type ServersOptions } from "./servers.ts";
import { WaitMonitor } from "./wait_monitor.ts";
import { AttemptErrors, type FailureSummary, SIGNIFICANT_WAIT_MS } from "./attempt_errors.ts";
import { PendingReads } from "./pending_reads.ts";

export interface CallerOptions extends ServersOptions {
  readonly timeoutMs: number;
  readonly onRedirect: RoutingState["onRedirect"];
  readonly onRetry?: RoutingState["onRetry"];
  /**
   * Called with a description of the delay when calls are pending and none has succeeded for 2 s, and then
   * every 10 s.
   */
  readonly onWaiting?: ((reason: string) => void) | undefined;
  /** Whether reads that any node can serve start at the first server, instead of a random one. */
  readonly prefersFirstServer?: boolean;
  /**
   * Replaces the `RetryPolicy` class, so that the simulator can inject a deliberately faulty one (a mutant).
   */
  readonly Policy?: typeof RetryPolicy;
}

export class Caller {
  readonly waits: WaitMonitor | undefined;
  readonly #options: CallerOptions;
  readonly #shared: RoutingState;
  readonly #probe: ServerProbe;
  /**
   * The cached limits that are shared by the calls without options that start in the same event loop
   * iteration. There are often hundreds of such calls.
   */
  #limits: BurstLimits | undefined;
  /** The puts of the current event loop iteration that are waiting to be sent as one request. */
  #batch: PutBatch<CallHandler> | undefined;

  constructor(options: CallerOptions) {
    const { platform, onRedirect, onRetry, onWaiting } = options;
    if (options.servers.length === 0) throw new RequestError("servers is empty; give at least one address");
    this.#options = options;
    const servers = new Servers(options);
    const search = new LeaderSearch<Call>(platform);
    this.#shared = {
      platform,
      servers,
      search,
      forwarding: new Forwarding(options.servers, servers, search),
      order: new ServerOrder(options.servers, servers, platform, options.prefersFirstServer),
      pendingReads: new PendingReads(platform),
      attemptErrors: new AttemptErrors(),
      onRedirect,
      onRetry,
    };
    this.#probe = new ServerProbe(options, this.#shared.order);
    this.waits = onWaiting && new WaitMonitor(platform, (sinceMs) => onWaiting(this.describeWait(sinceMs)));
  }

  /** What has delayed requests since `sinceMs`, per server. */
  describeWait(sinceMs: number): string {
    const pending = this.#shared.servers.describeWaits(this.nowMs - SIGNIFICANT_WAIT_MS);
    if (pending.length > 0) return pending.join(", ");
    return this.recentFailures(sinceMs)?.description ?? "no response yet";
  }

  recentFailures(sinceMs: number): FailureSummary | undefined {
    return this.#shared.attemptErrors.summarize(sinceMs);
  }

  /** Returns the limits for a call that starts now. */
  limits(options?: CallOptions): CallLimits {
    const { timeoutMs } = this.#options;
    const start = this.#shared.servers.newCallTime();
    if (options) return createCallLimits(start, timeoutMs, options);
    if (this.#limits?.start !== start) this.#limits = new BurstLimits(start, timeoutMs);
    return this.#limits;
  }

  /** The time of the current event loop iteration. */
  get nowMs(): number {
    return this.#shared.servers.cachedNowMs;
  }

  /** Sends a request, retrying as needed, and reports the result to `handler`. */
  call(request: ClientRequest, limits: CallLimits, handler: CallHandler): void {
    if (this.waits !== undefined) handler = endingWait(handler, this.waits.start());
    if (request.type === "PutRequest" && this.#batch?.add(request, limits, handler) === true) return;
    this.#flushBatch(); // send the earlier puts first, to preserve call order
    if (request.type !== "PutRequest") return this.#send(request, limits, handler);
    this.#batch = new PutBatch(request, limits, handler);
    this.#shared.platform.soon(this.#flushBatch);
  }

  /**
   * Like `call()`, but pushes the response into `pages` as it arrives.
   *
   * @param serverIndex the server to try first; by default it depends on the request
   */
  stream(request: ClientRequest, limits: CallLimits, pages: PageQueue, serverIndex?: number): void {
    this.#flushBatch();
    const server = serverIndex === undefined ? undefined : this.#options.servers[serverIndex];
    const handler: CallHandler = {
      onResponse([last]) {
        if (last !== undefined && isPage(last)) pages.push(last);
        pages.end({});
      },
      onError: (error) => pages.end({ error }),
    };
    this.#startRetrying({ request, limits, handler, pages }, server);
  }

  /** Throws if the call was aborted or the client is closed. */
  throwIfCancelled({ signal }: CallLimits): void {
    signal?.throwIfAborted();
    if (this.#shared.servers.isClosed) throw clientClosed();
  }

  /** The error for a call that timed out before it was sent. */
  timedOutUnsent(limits: CallLimits): ClientError {
    return this.#shared.attemptErrors.timedOut(limits.timeoutMs, callStartMs(limits), false);
  }

  /** The leader's address, if known. */
  get leader(): Route | undefined {
    return this.#shared.search.leader;
  }

  /** Takes `server` to be the leader, so that the next request for the leader goes there first. */
  expectLeaderAt(server: Route): void {
    this.#shared.search.found(server);
  }

  /** Closes all connections and fails pending requests. */
  close(): void {
    this.#shared.servers.close();
    this.#shared.search.stop();
    this.#shared.pendingReads.releaseAll();
  }

  #send(request: ClientRequest, limits: CallLimits, handler: CallHandler): void {
    const onDone = (server: ServerAddress, outcome: Outcome) =>
      this.#afterFirstAttempt(request, limits, handler, server, outcome);
    const { place } = handler;
    const leader = this.#sendToLeader(request, limits, place, onDone);
    if (leader === undefined) this.#startRetrying({ request, limits, handler });
    else place?.onSent(leader);
  }

  readonly #flushBatch = (): void => {
    const batch = this.#batch;
    if (batch === undefined) return;
    this.#batch = undefined;
    const { limits } = batch;
    const onDone = (server: ServerAddress, batchOutcome: Outcome) =>
      batch.forEach((put, handler, index) => {
        const outcome = batch.outcomeAt(index, batchOutcome);
        if (outcome !== undefined) return this.#afterFirstAttempt(put, limits, handler, server, outcome);
        handler.place?.onAttemptFailed();
        this.#send(put, limits, handler);
      });
    const leader = batch.size > 1
      ? this.#sendToLeader(batch.request, limits, batch.firstHandler.place, onDone)
      : undefined;
    if (leader === undefined) batch.forEach((put, handler) => this.#send(put, limits, handler));
    else batch.forEach((_put, { place }) => place?.onSent(leader));
  };

  /**
   * Makes one attempt at the known leader, without creating any retry state, and returns that leader.
   * Returns undefined if nothing was sent; the caller must then send the request another way, ultimately
   * through a `RetryingCall`.
   */
  #sendToLeader(
    request: ClientRequest,
    limits: CallLimits,
    place: Place | undefined,
    onDone: (leader: ServerAddress, outcome: Outcome) => void,
  ): ServerAddress | undefined {
    const { servers, forwarding, search: { leader } } = this.#shared;
    forwarding.probe(leader);
    if (leader === undefined || !needsLeader(request) || this.#options.oneShot) return undefined;
    if (place !== undefined && (place.isSessionLost || !place.canFollowTo(leader))) return undefined;
    const remainingMs = limits.deadlineMs - servers.cachedNowMs;
    if (remainingMs <= 0 || servers.isClosed || limits.signal?.aborted === true) return undefined;
    try {
      servers.attempt(leader, request, limits, (outcome) => onDone(leader, outcome), place?.headers);
      return leader;
    } catch {
      return undefined; // the request cannot be encoded; the slow path will report that
    }
  }

  #afterFirstAttempt(
    request: ClientRequest,
    limits: CallLimits,
    handler: CallHandler,
    server: ServerAddress,
    outcome: Outcome,
  ): void {
    if (isFinal(request, outcome)) return handler.onResponse(outcome.responses);
    const servers = this.#shared.order.serversFor(request, server);
    this.#createRetryingCall({ request, limits, handler }, servers).resume(server, outcome);
  }

  /**
   * Starts a call with retries. The first attempt goes to `chosen` if given, or else to the known leader if
   * the request prefers the leader. Otherwise `ServerOrder` picks the server, unless the call needs a probe
   * (`isNeededFor`): then it first waits for a server to respond to a ping.
   */
  #startRetrying(call: Call, chosen?: ServerAddress): void {
    const { search } = this.#shared;
    // Any node can serve a subscription, but prefer the leader, to which a connection is already open.
    const prefersLeader = needsLeader(call.request) || call.request.type === "SubscribeRequest";
    const first = chosen ?? (prefersLeader ? search.leader : undefined);
    if (first !== undefined || !this.#probe.isNeededFor(call.limits)) return this.#startAt(first, call);
    const remainingMs = Math.max(0, call.limits.deadlineMs - this.#shared.servers.cachedNowMs);
    this.#probe.find(remainingMs / 2, (found) => this.#startAt(found, call));
  }

  #startAt(first: ServerAddress | undefined, call: Call): void {
    const servers = this.#shared.order.serversFor(call.request, first);
    this.#createRetryingCall(call, servers).start(first ?? servers[0] as ServerAddress);
  }

  #createRetryingCall(call: Call, servers: readonly ServerAddress[]): RetryingCall {
    const { platform, Policy = RetryPolicy } = this.#options;
    const outageMs = this.#shared.attemptErrors.outageMs(this.nowMs);
    return new RetryingCall(
      this.#shared,
      call,
      new Policy(
        isWrite(call.request),
        servers,
        () => platform.random(),
        needsLeader(call.request),
        outageMs,
      ),
    );
  }
}

function endingWait(handler: CallHandler, endWait: (isProgress: boolean) => void): CallHandler {
  return {
    place: handler.place,
    onResponse(responses) {
      // Status and ping responses do not count as progress. A node sends them even without a leader, so the
      // REPL's background polling would hide that other calls are stuck.
      endWait(responses[0]?.type !== "StatusResponse" && responses[0]?.type !== "PingResponse");
      handler.onResponse(responses);
    },
    onError(error) {
      endWait(false);
      handler.onError(error);
    },
  };
}
