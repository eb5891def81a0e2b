/**
 * Decides when a connection gives up on a request or on its node. It does no I/O and reads no clock: the
 * connection reports what happens, and calls `check()` from one timer.
 *
 * A dead node should be left quickly, but leaving a busy one only repeats the work. To tell them apart, a
 * node sends a keepalive every 150 ms while it owes a response. Take a request that is issued at 0 s on an
 * open connection, with an attempt timeout of 1 s and a deadline at 5 s:
 *
 * - **Silent node.** Nothing arrives. At 1 s the connection fails, with all its requests.
 * - **Slow node.** Only keepalives arrive. A read that another node can serve expires at 1 s (its
 *   `maxWaitMs`), and the connection stays open. A write needs this node, so it keeps waiting. So does any
 *   request while responses to earlier ones keep arriving, since it is merely queued behind them.
 * - **Deadline.** At 5 s the request expires, however alive the node is.
 * - **Paused process.** The client is frozen from 0.1 s to 3 s. The check that was due at 1 s runs before the
 *   socket is read, so the node seems silent. The check sees that it is late, and waits until 3.5 s: a
 *   quarter of the time that is left, and at most one attempt timeout. Only such a pause can take a request
 *   past its deadline.
 *
 * Had the connection still been opening at 1 s, the request would have left for another node without being
 * sent. Once a response's first page has arrived, other limits apply; see {@linkcode RequestKind}.
 *
 * Giving up ends one attempt, not the call, which is retried until its deadline. Whether the attempt can have
 * taken effect does not depend on why it ended, only on whether it was written to the socket; see
 * `connection.ts`.
 *
 * @module
 */

/**
 * The minimum interval between a connection's checks for timed-out requests. A timeout can be late by this
 * much.
 */
const MIN_CHECK_INTERVAL_MS = 20;
/**
 * The maximum interval between a connection's checks for timed-out requests. It bounds how late an idle
 * subscription is probed.
 */
const MAX_CHECK_INTERVAL_MS = 1_000;
/**
 * If a check for timed-out requests runs at least this late, the client process itself is taken to have been
 * paused.
 */
const CLIENT_PAUSE_MS = 50;
/**
 * If a connection is still not established after its connect timeout, a new request waits for it for only
 * this fraction of the attempt timeout. A call then cycles quickly through the servers, and finds the one
 * that connects first.
 */
const OVERDUE_WAIT_FRACTION = 0.25;
/** A connection that carries only subscriptions is pinged after this much idle time. */
const SUBSCRIPTION_PROBE_MS = 2_000;
/**
 * How long a subscription waits for its next event or progress notification before it fails. Nodes send a
 * progress notification every five seconds on an idle subscription.
 */
const SUBSCRIPTION_TIMEOUT_MS = 12_000;
/**
 * How long a paged read or a backup waits for its next page from a live node, unless `maxPageSilenceMs` is
 * longer. A response cannot move to another node once it has started, so giving up early gains nothing.
 */
const PAGE_TIMEOUT_MS = 60_000;

/**
 * When a call times out, on the platform's monotonic clock. A write's deadline can advance while the write is
 * pending.
 */
export interface Deadline {
  readonly deadlineMs: number;
}

/** How long a request waits for its next response or page. */
export interface WaitLimits {
  /** When the request was issued, or its latest page arrived. */
  readonly sinceMs: number;
  /** How long to wait for a node that is silent. */
  readonly maxSilenceMs: number;
  /** How long to wait for a node that is alive. */
  readonly maxWaitMs: number;
  readonly deadline: Deadline;
  /** Replaces `maxSilenceMs` from the first page on. Only for a request with a connection of its own. */
  readonly maxPageSilenceMs?: number | undefined;
}

/** Returns the limits of a request that waits for `timeoutMs`, whether or not the node is alive. */
export function fixedLimits(sinceMs: number, timeoutMs: number): WaitLimits {
  const deadline = { deadlineMs: sinceMs + timeoutMs };
  return { sinceMs, maxSilenceMs: timeoutMs, maxWaitMs: timeoutMs, deadline };
}

/**
 * Selects the timeouts that apply to a pending request. Every request is a `call` until a page arrives that
 * is not its last. From then on, the deadline that it was sent with does not apply.
 */
export type RequestKind =
  /** Waits within the limits that it was sent with. */
  | "call"
  /** Waits a minute for each page, unless the node is silent for longer than its limits allow. */
  | "pagedRead"
  /** Waits a minute for each page, even in silence. */
  | "backup"
  /** Waits 12 s for each event or progress notification. */
  | "subscription";

/** The part of a pending request that its timeout depends on. Only this module changes it. */
export interface TimedRequest {
  /** Sequential per connection, starting at 1. */
  readonly number: number;
  kind: RequestKind;
  limits: WaitLimits;
  /**
   * When the request times out. Starts at `sinceMs + maxSilenceMs`, and is postponed while there is a reason
   * to keep waiting, such as keepalives from the node.
   */
  expiresMs: number;
}

export interface Expiry<Request> {
  readonly request: Request;
  readonly waitedMs: number;
  /** Whether the node had sent data recently when the request expired, and so is slow rather than silent. */
  readonly isNodeAlive: boolean;
}

/**
 * The result of a timeout check: which requests the connection gives up on, or whether it fails altogether.
 */
export type CheckResult<Request> =
  /** Give up on all requests, because connecting or forwarding is taking too long. */
  | { readonly kind: "notOpen"; readonly waitedMs: number }
  /**
   * The node is silent, so fail the whole connection. Its other requests then don't each wait out their
   * timeout.
   */
  | { readonly kind: "silent"; readonly waitedMs: number }
  /** Give up on only the requests in `expiries`, which is usually empty. */
  | { readonly kind: "expired"; readonly expiries: readonly Expiry<Request>[] };

export class Timeouts {
  readonly attemptTimeoutMs: number;
  /** Until when requests wait for connecting, then for forwarding. Infinity once the connection is open. */
  #openByMs: number;
  #openSinceMs = -Infinity;
  /** When data last arrived. Before that, when connecting started or succeeded. */
  #lastContactMs: number;
  #hasReceived = false;
  /** When the latest response or page arrived. Keepalives and subscription events don't count. */
  #lastResponseMs = 0;
  /**
   * The lowest number of any request that has received a response or page since the last check, or Infinity
   * if none has. Requests with higher numbers count as queued behind it, and keep waiting.
   */
  #firstResponded = Infinity;
  #nextCheckMs = Infinity;
  /** The end of the grace period after a pause of this process. Reset whenever data arrives. */
  #graceUntilMs = -Infinity;

  constructor(nowMs: number, attemptTimeoutMs: number, connectTimeoutMs: number) {
    this.attemptTimeoutMs = attemptTimeoutMs;
    this.#lastContactMs = nowMs;
    this.#openByMs = nowMs + connectTimeoutMs;
  }

  /** Whether the node has ever sent a byte. */
  get hasReceived(): boolean {
    return this.#hasReceived;
  }

  isNodeAlive(nowMs: number): boolean {
    return this.#hasReceived && nowMs - this.#lastContactMs < this.attemptTimeoutMs;
  }

  /** If connecting is already overdue, gives it a little more time for a new request, and returns true. */
  extendOverdueConnect(nowMs: number): boolean {
    if (nowMs < this.#openByMs) return false;
    this.#openByMs = nowMs + OVERDUE_WAIT_FRACTION * this.attemptTimeoutMs;
    return true;
  }

  /**
   * Records that the socket is connected, and that forwarding is being set up. That gets two attempt
   * timeouts, because the node must connect to the target node and then wait for the target's response.
   */
  onForwarding(nowMs: number): void {
    this.#lastContactMs = nowMs;
    this.#openByMs = nowMs + 2 * this.attemptTimeoutMs;
  }

  /** Records that the connection is open, so that requests can be sent from now on. */
  onOpen(nowMs: number): void {
    this.#lastContactMs = nowMs;
    this.#openSinceMs = nowMs;
    this.#openByMs = Infinity;
  }

  onData(nowMs: number): void {
    this.#hasReceived = true;
    this.#lastContactMs = nowMs;
    this.#graceUntilMs = -Infinity;
  }

  /**
   * Records that the latest data held a response or page for the request with this number. Later requests
   * have then moved up the node's queue, so they keep waiting.
   */
  onResponse(number: number): void {
    this.#lastResponseMs = this.#lastContactMs;
    if (number < this.#firstResponded) this.#firstResponded = number;
  }

  /**
   * Records that part of a large response has arrived. All pending requests count as queued behind that
   * response, so they keep waiting.
   */
  onPartialResponse(): void {
    // Record a response to request 0. Real requests are numbered from 1, so all count as queued behind it.
    this.onResponse(0);
  }

  /** Starts the wait for the request's next page. */
  onPage(request: TimedRequest, kind: Exclude<RequestKind, "call">): void {
    const maxSilenceMs = request.limits.maxPageSilenceMs ?? request.limits.maxSilenceMs;
    const timeoutMs = kind === "subscription"
      ? SUBSCRIPTION_TIMEOUT_MS
      : Math.max(PAGE_TIMEOUT_MS, maxSilenceMs);
    const limits = fixedLimits(this.#lastContactMs, timeoutMs);
    request.kind = kind;
    request.limits = kind === "pagedRead" ? { ...limits, maxSilenceMs } : limits;
    request.expiresMs = limits.sinceMs + request.limits.maxSilenceMs;
  }

  /** Whether the next check would come too late for this new request. */
  needsEarlierCheck({ expiresMs }: TimedRequest): boolean {
    return expiresMs + MIN_CHECK_INTERVAL_MS < this.#nextCheckMs;
  }

  /**
   * Returns in how many milliseconds `check()` must be called for these requests, or undefined if there are
   * none.
   */
  planCheck(nowMs: number, requests: readonly TimedRequest[]): number | undefined {
    if (requests.length === 0) {
      this.#nextCheckMs = Infinity;
      return undefined;
    }
    let dueMs = this.#openWithGraceByMs;
    for (const { expiresMs } of requests) dueMs = Math.min(dueMs, expiresMs);
    const probeMs = this.probeDueMs(requests);
    if (probeMs > nowMs) dueMs = Math.min(dueMs, probeMs);
    const delayMs = Math.max(
      MIN_CHECK_INTERVAL_MS,
      Math.min(Math.ceil(dueMs - nowMs), MAX_CHECK_INTERVAL_MS),
    );
    this.#nextCheckMs = nowMs + delayMs;
    return delayMs;
  }

  /**
   * When to ping the node, or Infinity unless all pending requests are subscriptions. Subscriptions get no
   * keepalives, so without the ping they would take 12 s to notice a dead node.
   */
  probeDueMs(requests: readonly TimedRequest[]): number {
    const onlySubscriptions = requests.length > 0 && requests.every(({ kind }) => kind === "subscription");
    return onlySubscriptions ? this.#lastContactMs + SUBSCRIPTION_PROBE_MS : Infinity;
  }

  /** Decides what to give up on, given all pending requests. */
  check<Request extends TimedRequest>(nowMs: number, requests: readonly Request[]): CheckResult<Request> {
    this.#allowForPause(nowMs, requests);
    if (nowMs >= this.#openWithGraceByMs) {
      // Reset the grace period, so that later requests can get one if this process is paused again.
      this.#graceUntilMs = -Infinity;
      return { kind: "notOpen", waitedMs: Math.round(this.#openByMs - this.#lastContactMs) };
    }
    this.#allowForProgress(requests);
    if (requests.every(({ expiresMs }) => expiresMs > nowMs)) return { kind: "expired", expiries: [] };

    const expiries: Expiry<Request>[] = [];
    for (const request of requests) {
      const { expiresMs, limits: { sinceMs, maxSilenceMs } } = request;
      // Fail the connection only after it has been silent for the attempt timeout, even if this request's own
      // limit is shorter. If the request allows a longer silence, wait for that long.
      const silenceMs = Math.max(this.attemptTimeoutMs, maxSilenceMs);
      const connectionFailsMs = this.#connectionFailsMs(sinceMs, silenceMs);
      if (nowMs >= connectionFailsMs) return { kind: "silent", waitedMs: Math.round(silenceMs) };
      // Don't expire a request if its connection is about to time out too; a later check fails both. Expiring
      // only the request would keep the dead connection, and the next request would stall on it.
      if (expiresMs > nowMs || connectionFailsMs <= expiresMs + MIN_CHECK_INTERVAL_MS) continue;
      // The node counts as alive if it sent data less than `maxSilenceMs` before the expiry. In that case the
      // request expired because of `maxWaitMs` or its deadline, not because of silence.
      const isNodeAlive = this.#hasReceived && this.#lastContactMs + maxSilenceMs > expiresMs;
      expiries.push({ request, waitedMs: Math.round(expiresMs - sinceMs), isNodeAlive });
    }
    return { kind: "expired", expiries };
  }

  get #isOpen(): boolean {
    return this.#openByMs === Infinity;
  }

  get #openWithGraceByMs(): number {
    return Math.max(this.#openByMs, this.#graceUntilMs);
  }

  /**
   * When a request that has been waiting since `sinceMs` gives up on the whole connection, if nothing more
   * arrives.
   */
  #connectionFailsMs(sinceMs: number, silenceMs: number): number {
    if (!this.#isOpen) return this.#openWithGraceByMs;
    const silentSinceMs = Math.max(this.#lastContactMs, sinceMs);
    return Math.max(silentSinceMs + silenceMs, this.#graceUntilMs);
  }

  /**
   * Grants the requests a grace period if this check is so late that the client process must have been
   * paused. A paused client did no I/O, so that time should not count against the node. The grace period is
   * granted only once until data arrives; otherwise a busy client would never leave a frozen node.
   */
  #allowForPause(nowMs: number, requests: readonly TimedRequest[]): void {
    const lateMs = nowMs - this.#nextCheckMs;
    if (lateMs < CLIENT_PAUSE_MS || this.#graceUntilMs !== -Infinity) return;
    let graceMs = Math.min(lateMs, this.attemptTimeoutMs);
    for (const { limits } of requests) {
      // Use at most a quarter of any request's remaining time. The node may really be frozen, and the request
      // then needs the rest to try another node.
      const remainingMs = limits.deadline.deadlineMs - nowMs;
      if (remainingMs > 0) graceMs = Math.min(graceMs, remainingMs / 4);
    }
    this.#graceUntilMs = nowMs + graceMs;
    for (const request of requests) {
      const { deadlineMs } = request.limits.deadline;
      if (deadlineMs > nowMs) {
        postpone(request, this.#graceUntilMs);
      } else if (deadlineMs + MIN_CHECK_INTERVAL_MS >= this.#nextCheckMs) {
        // The deadline passed while this process was paused. Let the request wait beyond it, since the
        // response may already be in the socket.
        request.expiresMs = this.#graceUntilMs;
      }
    }
  }

  /**
   * Postpones the expiry of requests, within their limits, while the connection is still opening, or the node
   * is alive or is responding to earlier requests. Retrying at a node that makes progress would duplicate
   * work, and lengthen its queue until every request timed out.
   */
  #allowForProgress(requests: readonly TimedRequest[]): void {
    for (const request of requests) {
      const { sinceMs, maxSilenceMs, maxWaitMs } = request.limits;
      // The time spent opening the connection does not count towards a request's wait limits.
      if (!this.#isOpen) postpone(request, this.#openByMs);
      const waitUntilMs = Math.max(sinceMs, this.#openSinceMs) + maxWaitMs;
      postpone(request, Math.min(this.#lastContactMs + maxSilenceMs, waitUntilMs));
      const isQueued = request.number > this.#firstResponded;
      if (isQueued) postpone(request, this.#lastResponseMs + maxSilenceMs);
    }
    this.#firstResponded = Infinity;
  }
}

/** Postpones a request's expiry until `untilMs`, but never beyond its deadline. */
function postpone(request: TimedRequest, untilMs: number): void {
  request.expiresMs = Math.max(request.expiresMs, Math.min(untilMs, request.limits.deadline.deadlineMs));
}
