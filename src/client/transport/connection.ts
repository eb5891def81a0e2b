/**
 * A pipelined connection to a node's client port. Transaction ids match responses to requests.
 *
 * A request allocates no promise, timer or buffer here, since that would dominate at 100,000 requests per
 * second. Requests from one event loop iteration share a socket write, and later ones accumulate while it is
 * in flight. One timer checks all timeouts. Responses are delivered before the next read, so the read buffer
 * can be reused.
 *
 * A node sends keepalives while it has a pending request, so only silence counts as a failure of the connection.
 *
 * @module
 */
import {
  appendPacket,
  ByteArena,
  ByteWriter,
  type ClientRequest,
  type ClientResponse,
  type Packet,
  PacketReader,
  PackraftError,
} from "../../../packraft/mod.ts";
import { ClientError, formatCause } from "../../calls/mod.ts";
import type { Attempt } from "../routing/retry_policy.ts";
import type { EventPlatform, EventStream, StreamEvents } from "./event_platform.ts";
import { type ExpectedCluster, Handshake, HELLO_ID, type TokenSource } from "./handshake.ts";
import { hasMore, isPage, type Page } from "./page_queue.ts";
import type { ServerAddress } from "./platform.ts";
import { Dialer } from "./dialer.ts";

const DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz";
const RADIX = DIGITS.length;
const ZERO = "0".charCodeAt(0);
const NINE = "9".charCodeAt(0);
const A = "a".charCodeAt(0);

const INITIAL_SLOTS = 16;
const MAX_SLOTS = 1_024;

/**
 * The read buffer starts small, since many connections carry one response, and doubles whenever a read fills
 * it.
 */
const INITIAL_READ_BYTES = 4 * 1024;
const MAX_READ_BYTES = 256 * 1024;
const INITIAL_WRITE_BYTES = 1024;
const NO_BYTES = new Uint8Array();
/** Value arenas are small, because one retained value pins its whole block. */
const VALUE_ARENA_BYTES = 8 * 1024;
/** Pages with up to this many results are copied too, so that they don't pin a whole read buffer. */
const MAX_COPIED_RESULTS = 8;
/** A connection with this many requests counts as busy. */
const MANY_REQUESTS = 1_000;
/** The minimum interval between timeout sweeps. A timeout can be late by this much. */
const MIN_SWEEP_MS = 20;
/** The maximum interval, which bounds how late an idle subscription is probed. */
const MAX_SWEEP_MS = 1_000;
/** A sweep this late means that the client process itself was paused. */
const CLIENT_PAUSE_MS = 50;
/**
 * Requests wait for this fraction of the attempt timeout at a connection that is already overdue. A call then cycles
 * quickly through the servers, and finds the one that connects first.
 */
const OVERDUE_WAIT_FRACTION = 0.25;
/** A connection that carries only subscriptions is pinged after this much idle time. */
const SUBSCRIPTION_PROBE_MS = 2_000;
/** Nodes send a progress notification every five seconds on an idle subscription. */
const SUBSCRIPTION_TIMEOUT_MS = 12_000;
/** A backup cannot fail over once it has started, so giving up early on a slow link gains nothing. */
const BACKUP_PAGE_TIMEOUT_MS = 60_000;
/** The same goes for any paged response, as long as the node shows that it is alive. */
const MAX_PAGE_WAIT_MS = 60_000;
/** Many other servers react like this to a binary request. */
const CLOSED_WITHOUT_RESPONSE = "connection closed without a response; is this the client port?";

/** The result of a request. `responses` has one element unless the response is paged. */
export type Outcome =
  | { readonly kind: "responded"; readonly responses: readonly ClientResponse[] }
  | Exclude<Attempt, { kind: "responded" }>;

/** The failure details that affect retries. A `ClientError` is permanent. */
type Cause = "unresponsive" | "slow" | "tooManyConnections" | "wrongPort" | ClientError;

/** On the platform's monotonic clock. A write's deadline can advance while the write is pending. */
export interface Deadline {
  readonly deadlineMs: number;
}

interface PendingRequest {
  /** Sequential per connection, starting at 1. */
  readonly number: number;
  /** `number` in base 36. */
  readonly transactionId: string;
  readonly type: ClientRequest["type"];
  /** When the request was issued, or its latest page arrived. */
  sinceMs: number;
  expiresMs: number;
  /** The upper bound for extensions of `expiresMs`. */
  deadline: Deadline;
  /** How long to wait for a node that is alive. */
  maxWaitMs: number;
  /** How long to wait for a node that is silent. */
  limitMs: number;
  /** The pages received so far. */
  pages: ClientResponse[] | undefined;
  readonly settle: (outcome: Outcome) => void;
  /** If set, receives every page but the last instead of `pages`. */
  readonly onPage: ((page: Page) => void) | undefined;
}

export class Connection implements StreamEvents {
  readonly address: ServerAddress;
  readonly #platform: EventPlatform;
  readonly #stallMs: number;
  readonly #handshake: Handshake;
  readonly #pending = new RequestTable<PendingRequest>();
  readonly #ids = new TransactionIds();
  readonly #dialer: Dialer;
  /** Until when requests wait for connecting, then for forwarding. Infinity once requests can be sent. */
  #readyByMs: number;
  #readySinceMs = -Infinity;
  readonly #unsent = new ByteWriter(INITIAL_WRITE_BYTES);
  readonly #values = new ByteArena(VALUE_ARENA_BYTES);
  readonly #reader = new PacketReader({ families: ["response"] });
  #stream: EventStream | undefined;
  #buffer = NO_BYTES;
  /** The bytes of the socket write in flight. */
  #writing = NO_BYTES;
  #hasReceived = false;
  /** Whether the server has sent a valid packet. */
  #isPackraft = false;
  /** Whether a delivered response references the read buffer. */
  #isBufferShared = false;
  /** The latest request issued, and the latest that may have reached the socket. */
  #lastNumber = 0;
  #sentUpTo = 0;
  #isWriting = false;
  /** The target node, until forwarding is confirmed. Requests wait, so that a failure leaves no outcome unknown. */
  #pendingForward: number | undefined;
  #isProbing = false;
  #isClosed = false;
  #lastContactMs: number;
  /**
   * When the latest response or page arrived, and the earliest request to receive one since the last sweep.
   */
  #lastResponseMs = 0;
  #firstResponded = Infinity;
  #cancelSweep: (() => void) | undefined;
  /** When the next sweep is due. */
  #sweepMs = Infinity;
  /** The end of the grace period after a client pause. Reset whenever data arrives. */
  #graceUntilMs = -Infinity;

  /**
   * @param stallMs how long the node may send nothing while a response is pending
   * @param cluster the expected cluster; the handshake fills in a missing uid
   */
  constructor(
    address: ServerAddress,
    platform: EventPlatform,
    stallMs: number,
    cluster: ExpectedCluster,
    token?: TokenSource,
    connectTimeoutMs = stallMs,
  ) {
    this.address = address;
    this.#platform = platform;
    this.#stallMs = stallMs;
    this.#lastContactMs = platform.now();
    this.#readyByMs = this.#lastContactMs + connectTimeoutMs;
    this.#handshake = new Handshake(cluster, token);
    this.#pendingForward = address.forward?.node;
    // Requests are pipelined behind the handshake. That is safe, because a node of another cluster rejects
    // both.
    this.#handshake.appendTo(this.#unsent);
    this.#dialer = new Dialer(platform, address, {
      onConnect: (stream) => this.#onConnect(stream),
      onError: (error) => this.#fail(formatCause(error), error instanceof ClientError ? error : undefined),
    });
  }

  /** When the oldest request that is not an established subscription started waiting. */
  get waitingSinceMs(): number {
    return this.#pending.all().find(({ limitMs }) => limitMs !== SUBSCRIPTION_TIMEOUT_MS)?.sinceMs ??
      Infinity;
  }

  get isIdle(): boolean {
    return this.#pending.size === 0;
  }

  /** What the pending requests are waiting for. */
  describeWait(): string {
    if (this.#readyByMs < Infinity) return "connecting";
    const isAlive = this.#hasReceived && this.#platform.now() - this.#lastContactMs < this.#stallMs;
    return isAlive ? "running, but no result yet" : "no response yet";
  }

  get isConnecting(): boolean {
    return this.#stream === undefined && !this.#isClosed;
  }

  /** How long the lookup and the handshakes took. Undefined unless they have succeeded. */
  get connectDurationMs(): number | undefined {
    return this.#stream && this.#dialer.durationMs;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * Sends a request, returns its transaction id, and later calls `settle` once. It times out after `limitMs`
   * of silence, after `maxWaitMs` unless it is queued behind other responses, or at the deadline.
   * Throws a `PackraftError` if the request cannot be encoded.
   */
  send(
    request: ClientRequest,
    limitMs: number,
    nowMs: number,
    settle: (outcome: Outcome) => void,
    onPage?: (page: Page) => void,
    deadline: Deadline = { deadlineMs: nowMs + limitMs },
    maxWaitMs = limitMs,
  ): string {
    if (this.#isClosed) {
      settle({ kind: "unreachable", reason: "the connection is closed" });
      return "";
    }
    if (this.isConnecting && this.isIdle && this.#platform.now() >= this.#readyByMs) {
      this.#readyByMs = this.#platform.now() + OVERDUE_WAIT_FRACTION * this.#stallMs;
      this.#dialer.redial(this.#stallMs);
    }
    if (this.#handshake.isOutdated) this.#handshake.appendTo(this.#unsent);
    const number = this.#lastNumber + 1;
    const transactionId = this.#ids.format(number);
    appendPacket(this.#unsent, { family: "request", envelope: { transactionId }, message: request });
    this.#lastNumber = number;
    if (number === MANY_REQUESTS) this.#platform.expectMany?.();
    this.#pending.add({
      number,
      transactionId,
      type: request.type,
      sinceMs: nowMs,
      expiresMs: nowMs + limitMs,
      deadline,
      maxWaitMs,
      limitMs,
      pages: undefined,
      settle,
      onPage,
    });
    this.#scheduleWrite();
    if (nowMs + limitMs + MIN_SWEEP_MS < this.#sweepMs) this.#scheduleSweep(nowMs + limitMs);
    return transactionId;
  }

  /** Cancels the subscription with this transaction id. */
  unsubscribe(subscription: string): void {
    const pending = this.#pending.get(parseTransactionId(subscription));
    if (pending === undefined) return;
    this.#pending.delete(pending);
    pending.settle({ kind: "responded", responses: [END_OF_SUBSCRIPTION] });
    this.#sendUnsubscribe(subscription);
  }

  #sendUnsubscribe(subscription: string): void {
    this.send({ type: "UnsubscribeRequest", subscription }, this.#stallMs, this.#platform.now(), () => {});
  }

  /** Closes the connection and fails its pending requests. */
  close(): void {
    this.#fail("the connection was closed");
  }

  #onConnect(stream: EventStream): void {
    this.#stream = stream;
    this.#lastContactMs = this.#platform.now();
    this.#handshake.onConnect(this.#unsent);
    stream.start(this);
    if (this.#pendingForward !== undefined) {
      // The node must connect to the target, and then wait for its response.
      this.#readyByMs = this.#lastContactMs + 2 * this.#stallMs;
      this.#isWriting = true;
      stream.write(this.#handshake.encodeForward(this.#pendingForward));
    } else this.#onReady();
    stream.read(this.#buffer = new Uint8Array(INITIAL_READ_BYTES));
  }

  #onReady(): void {
    this.#readyByMs = Infinity;
    this.#readySinceMs = this.#lastContactMs;
    if (this.#lastNumber > 0) this.#scheduleWrite();
  }

  /** Defers the write, to coalesce all requests of this iteration. */
  #scheduleWrite(): void {
    if (this.#isWriting || this.#stream === undefined) return;
    this.#isWriting = true;
    this.#platform.soon(this.#write);
  }

  readonly #write = (): void => {
    this.#isWriting = this.#unsent.length > 0 && !this.#isClosed && this.#pendingForward === undefined;
    if (!this.#isWriting) return;
    this.#sentUpTo = this.#lastNumber;
    this.#stream?.write(this.#writing = this.#unsent.take());
  };

  onWritten(bytesLeft: number): void {
    if (bytesLeft > 0) return;
    this.#unsent.recycle(this.#writing);
    this.#writing = NO_BYTES;
    this.#write();
  }

  onRead(byteCount: number | null): void {
    if (byteCount === null) {
      return this.#fail(this.#hasReceived ? "the node closed the connection" : CLOSED_WITHOUT_RESPONSE);
    }
    this.#hasReceived = true;
    this.#graceUntilMs = -Infinity;
    this.#lastContactMs = this.#platform.now();
    const { length } = this.#buffer;
    this.#reader.push(this.#buffer.subarray(0, byteCount));
    for (let packet = this.#nextPacket(); packet !== undefined; packet = this.#nextPacket()) {
      this.#isPackraft = true;
      this.#handle(packet);
    }
    if (this.#isClosed) return;
    if (this.#reader.pendingBytes > byteCount) {
      // A large response is arriving slowly, and all others are queued behind it.
      this.#lastResponseMs = this.#lastContactMs;
      this.#firstResponded = 0;
    }
    // Complete responses have been delivered and the reader has copied any partial frame.
    const isFilled = byteCount === length && length < MAX_READ_BYTES;
    if (isFilled || this.#isBufferShared) this.#buffer = new Uint8Array(length * (isFilled ? 2 : 1));
    this.#isBufferShared = false;
    this.#stream?.read(this.#buffer);
  }

  onError(reason: unknown): void {
    this.#fail(formatCause(reason));
  }

  /** A decoding error fails the connection. */
  #nextPacket(): Packet | undefined {
    if (this.#isClosed || this.#reader.unreadBytes === 0) return undefined;
    try {
      return this.#reader.next();
    } catch (error) {
      if (this.#isPackraft || !(error instanceof PackraftError) || error.code !== "badMagic") {
        this.#fail(formatCause(error));
      } else if (error.detected === "http") this.#fail("this is an HTTP port", "wrongPort");
      // Unrecognized bytes could also be a corrupted response, so the outcome remains unknown.
      else this.#fail(`${error.message}; is this the client port?`);
    }
  }

  #handle({ envelope, message }: Packet): void {
    if (!("transactionId" in envelope)) return; // the reader only accepts responses
    let response = message as ClientResponse;
    if (response.type === "KeepAliveResponse") return;
    const { transactionId } = envelope;
    if (transactionId === "") {
      // A connection-level error, not tied to any request. The node will close the connection.
      if (response.type !== "ErrorResponse") return this.#fail("unsolicited response");
      return this.#fail(
        response.message,
        response.reason === "tooManyConnections" || response.reason === "wrongPort"
          ? response.reason
          : undefined,
      );
    }
    if (this.#pendingForward !== undefined) return this.#handleForwardResponse(response);
    if (transactionId === HELLO_ID) {
      if (!this.#handshake.needsNewToken(response)) return this.#handshake.handleResponse(response);
      return this.#closeWith(() => ({ kind: "responded", responses: [message as ClientResponse] }));
    }
    const number = parseTransactionId(transactionId);
    if (response.type !== "SubscribeResponse") {
      this.#lastResponseMs = this.#lastContactMs;
      if (number < this.#firstResponded) this.#firstResponded = number;
    }
    const pending = this.#pending.get(number);
    if (pending?.transactionId !== transactionId) return; // already timed out
    if (this.#handshake.isDueAfter(response)) {
      this.#handshake.appendTo(this.#unsent);
      this.#scheduleWrite();
    }
    if (response.type === "GetResponse") {
      response = { ...response, value: this.#values.copy(response.value) };
    } else if (response.type === "SubmitResponse") {
      response = { ...response, result: this.#values.copy(response.result) };
    } else if (response.type === "QueryResponse" && response.results.length <= MAX_COPIED_RESULTS) {
      const { type, more, appliedIndex, isAgeKnown, ageMs } = response;
      const results = response.results.map((result) => this.#values.copy(result));
      response = { type, more, appliedIndex, isAgeKnown, ageMs, results };
    } else if (response.type === "SubscribeResponse" && response.events.length <= MAX_COPIED_RESULTS) {
      const { type, done, progressVersion } = response;
      response = {
        type,
        done,
        progressVersion,
        events: response.events.map((event) => this.#values.copy(event)),
      };
    } else if (!WITHOUT_BYTES.has(response.type)) this.#isBufferShared = true;
    if (isPage(response) && hasMore(response)) {
      if (response.type === "SubscribeResponse") pending.limitMs = SUBSCRIPTION_TIMEOUT_MS;
      if (pending.type === "BackupRequest") pending.limitMs = BACKUP_PAGE_TIMEOUT_MS;
      if (pending.onPage === undefined) (pending.pages ??= []).push(response);
      else pending.onPage(response);
      pending.sinceMs = this.#lastContactMs;
      pending.expiresMs = pending.sinceMs + pending.limitMs;
      pending.maxWaitMs = response.type === "SubscribeResponse" ? pending.limitMs : MAX_PAGE_WAIT_MS;
      pending.deadline = { deadlineMs: pending.sinceMs + pending.maxWaitMs };
      return;
    }
    this.#pending.delete(pending);
    // An error or redirect discards the pages before it.
    const responses = pending.pages !== undefined && isPage(response)
      ? [...pending.pages, response]
      : [response];
    pending.settle({ kind: "responded", responses });
  }

  #handleForwardResponse(response: ClientResponse): void {
    const error = response.type === "ErrorResponse" ? response : undefined;
    // An authentication error is repeated for every request, which then fails with the right code.
    if (response.type !== "PingResponse" && error?.code !== "unauthenticated") {
      const cause = error?.reason === "tooManyConnections" ? error.reason : undefined;
      return this.#fail(error?.message ?? `unexpected ${response.type}`, cause);
    }
    this.#pendingForward = undefined;
    this.#onReady();
  }

  get #connectedByMs(): number {
    return Math.max(this.#readyByMs, this.#graceUntilMs);
  }

  #scheduleSweep(dueMs: number): void {
    const nowMs = this.#platform.now(); // the cached time may be stale
    const remainingMs = Math.ceil(Math.min(dueMs, this.#connectedByMs) - nowMs);
    const delayMs = Math.max(MIN_SWEEP_MS, Math.min(remainingMs, MAX_SWEEP_MS));
    this.#cancelSweep?.();
    this.#sweepMs = nowMs + delayMs;
    this.#cancelSweep = this.#platform.after(delayMs, this.#onSweepDue);
  }

  readonly #onSweepDue = (): void => {
    const nowMs = this.#platform.now();
    this.#sweep(nowMs);
    this.#sweepMs = Infinity;
    if (this.#pending.size === 0) return;
    const all = this.#pending.all();
    const onlySubscriptions = all.every(({ limitMs }) => limitMs === SUBSCRIPTION_TIMEOUT_MS);
    const probeMs = onlySubscriptions ? this.#lastContactMs + SUBSCRIPTION_PROBE_MS : Infinity;
    const isProbeDue = probeMs <= nowMs;
    this.#scheduleSweep(
      all.reduce((dueMs, { expiresMs }) => Math.min(dueMs, expiresMs), isProbeDue ? Infinity : probeMs),
    );
    if (isProbeDue) this.#probe(nowMs);
  };

  /**
   * Fails the connection if the ping times out. A new connection may work, for example after a NAT timeout.
   */
  #probe(nowMs: number): void {
    if (this.#isProbing || this.#stream === undefined) return;
    this.#isProbing = true;
    this.send({ type: "PingRequest" }, this.#stallMs, nowMs, () => this.#isProbing = false);
  }

  #sweep(nowMs: number): void {
    this.#compensateForPause(nowMs);
    if (nowMs >= this.#connectedByMs) {
      if (this.isConnecting) return this.#releaseRequests();
      const timeoutMs = Math.round(this.#readyByMs - this.#lastContactMs);
      return this.#fail(`forwarding timed out after ${timeoutMs} ms`, "unresponsive");
    }
    this.#extendTimeouts();
    // A stall cannot be detected before at least one request has expired.
    if (this.#pending.every(({ expiresMs }) => expiresMs > nowMs)) return;
    const expired: PendingRequest[] = [];
    for (const pending of this.#pending.all()) {
      // Fail the whole connection if the node has stalled, so that other requests don't each wait out their
      // timeout. A request with a longer timeout may still use all of it.
      const timeoutMs = Math.max(this.#stallMs, pending.limitMs);
      const idleSinceMs = Math.max(this.#lastContactMs, pending.sinceMs);
      const stalledMs = this.#readyByMs < Infinity
        ? this.#connectedByMs
        : Math.max(idleSinceMs + timeoutMs, this.#graceUntilMs);
      if (nowMs >= stalledMs) {
        return this.#fail(`no response within ${Math.round(timeoutMs)} ms`, "unresponsive");
      }
      // The connection opens just after its first request, so the stall deadline is slightly later. Wait for
      // it: expiring the request alone would keep the connection, and the next request would stall on it too.
      if (pending.expiresMs <= nowMs && stalledMs > pending.expiresMs + MIN_SWEEP_MS) expired.push(pending);
    }
    withdraw(expired.filter(({ number }) => number > this.#sentUpTo), this.#unsent);
    for (const pending of expired) this.#pending.delete(pending);
    for (const pending of expired) {
      if (this.isConnecting) {
        pending.settle(STILL_CONNECTING);
        continue;
      }
      // A node that has sent other data meanwhile is merely slow.
      const isResponsive = this.#hasReceived && this.#lastContactMs + pending.limitMs > pending.expiresMs;
      const waitedMs = Math.round(pending.expiresMs - pending.sinceMs);
      const reason = isResponsive
        ? `running, but no result within ${waitedMs} ms`
        : `no response within ${waitedMs} ms`;
      pending.settle(this.#failureOutcome(pending, reason, isResponsive ? "slow" : "unresponsive"));
      if (pending.onPage !== undefined) this.#sendUnsubscribe(pending.transactionId); // the node may still start it
      // Requests with short timeouts never wait long enough to detect a dead connection.
      if (!isResponsive) this.#probe(nowMs);
    }
  }

  /** Lets the waiting requests try other servers. Connecting continues, for their next attempt or a later call. */
  #releaseRequests(): void {
    const waiting = this.#pending.all();
    this.#pending.clear();
    this.#unsent.reset();
    this.#handshake.appendTo(this.#unsent);
    this.#graceUntilMs = -Infinity;
    for (const pending of waiting) pending.settle(STILL_CONNECTING);
  }

  /**
   * A paused client did no I/O, so that time should not count against the node. Granted only once until data
   * arrives; otherwise a busy client would never leave a frozen node.
   */
  #compensateForPause(nowMs: number): void {
    const lateMs = nowMs - this.#sweepMs;
    if (lateMs < CLIENT_PAUSE_MS || this.#graceUntilMs !== -Infinity) return;
    const alive = this.#pending.all().filter(({ deadline }) => deadline.deadlineMs > nowMs);
    // The node may really be frozen, so leave each request most of its time for failover.
    const remainingMs = alive.reduce(
      (least, { deadline }) => Math.min(least, deadline.deadlineMs - nowMs),
      Infinity,
    );
    this.#graceUntilMs = nowMs + Math.min(lateMs, this.#stallMs, remainingMs / 4);
    for (const pending of this.#pending.all()) {
      // A call whose deadline passed during the pause gets the same time, since its response may be half read.
      const { deadlineMs } = pending.deadline;
      if (deadlineMs > nowMs) extend(pending, this.#graceUntilMs);
      else if (deadlineMs + MIN_SWEEP_MS >= this.#sweepMs) pending.expiresMs = this.#graceUntilMs;
    }
  }

  /**
   * Extends timeouts while the node is alive, and while responses to earlier requests keep arriving. Retrying would
   * duplicate work and lengthen the queue until every request timed out.
   */
  #extendTimeouts(): void {
    for (const pending of this.#pending.all()) {
      if (this.#readyByMs < Infinity) extend(pending, this.#readyByMs);
      const waitUntilMs = Math.max(pending.sinceMs, this.#readySinceMs) + pending.maxWaitMs;
      extend(pending, Math.min(this.#lastContactMs + pending.limitMs, waitUntilMs));
      if (pending.number > this.#firstResponded) extend(pending, this.#lastResponseMs + pending.limitMs);
    }
    this.#firstResponded = Infinity;
  }

  #fail(reason: string, cause?: Cause): void {
    this.#closeWith((pending) => this.#failureOutcome(pending, reason, cause));
  }

  #closeWith(toOutcome: (pending: PendingRequest) => Outcome): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#dialer.cancel();
    this.#cancelSweep?.();
    this.#unsent.reset();
    this.#stream?.close();
    this.#reader.close();
    const pending = this.#pending.all();
    this.#pending.clear();
    for (const one of pending) one.settle(toOutcome(one));
  }

  #failureOutcome(pending: PendingRequest, reason: string, cause?: Cause): Outcome {
    if (cause === "tooManyConnections") return { kind: "unreachable", reason, atConnectionLimit: true };
    if (cause === "wrongPort") return { kind: "unreachable", reason, isWrongPort: true };
    const isUnresponsive = cause === "unresponsive";
    if (isUnresponsive && this.#stream !== undefined && !this.#hasReceived) {
      reason += "; a stalled node, or not a client port?";
    }
    const isLate = isUnresponsive || cause === "slow";
    if (pending.number <= this.#sentUpTo) return { kind: "noResponse", reason, isUnresponsive, isLate };
    if (cause instanceof ClientError) return { kind: "fatal", reason, error: cause };
    return { kind: "unreachable", reason, isUnresponsive };
  }
}

function extend(pending: PendingRequest, untilMs: number): void {
  pending.expiresMs = Math.max(pending.expiresMs, Math.min(untilMs, pending.deadline.deadlineMs));
}

const STILL_CONNECTING: Outcome = { kind: "unreachable", reason: "connect timed out", isUnresponsive: true };

const END_OF_SUBSCRIPTION = {
  type: "SubscribeResponse",
  done: true,
  progressVersion: 0,
  events: [],
} as const;

/** Responses without bytes, which cannot share memory with the read buffer. */
const WITHOUT_BYTES: ReadonlySet<ClientResponse["type"]> = new Set([
  "PutResponse",
  "PutManyResponse",
  "DeleteResponse",
  "RedirectResponse",
  "ErrorResponse",
]);

/**
 * Removes requests from the send buffer. They are reported as having had no effect, so they must never be
 * sent.
 */
function withdraw(requests: readonly { readonly transactionId: string }[], unsent: ByteWriter): void {
  if (requests.length === 0) return;
  const ids = new Set(requests.map(({ transactionId }) => transactionId));
  const reader = new PacketReader({ families: ["request"] });
  reader.push(unsent.take());
  for (let packet = reader.next(); packet?.family === "request"; packet = reader.next()) {
    // An UnsubscribeRequest is never retried, and is harmless however late it arrives.
    const isKept = !ids.has(packet.envelope.transactionId) || packet.message.type === "UnsubscribeRequest";
    if (isKept) appendPacket(unsent, packet);
  }
}

interface Numbered {
  readonly number: number;
}

/**
 * Pending requests by number. Numbers are sequential and responses arrive roughly in order, so a ring buffer
 * works, and its lookups are ten times faster than a `Map`'s.
 */
export class RequestTable<Request extends Numbered> {
  #ring: (Request | undefined)[] = new Array(INITIAL_SLOTS).fill(undefined);
  /** Long-lived requests, such as watches, whose slot has been reused. */
  readonly #overflow = new Map<number, Request>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Request numbers must increase. */
  add(request: Request): void {
    let slot = request.number % this.#ring.length;
    if (this.#ring[slot] !== undefined && this.#ring.length < MAX_SLOTS) {
      this.#grow();
      slot = request.number % this.#ring.length;
    }
    const earlier = this.#ring[slot];
    if (earlier !== undefined) this.#overflow.set(earlier.number, earlier);
    this.#ring[slot] = request;
    this.#size++;
  }

  get(number: number): Request | undefined {
    const request = this.#ring[number % this.#ring.length];
    return request?.number === number ? request : this.#overflow.get(number);
  }

  delete({ number }: Request): void {
    const slot = number % this.#ring.length;
    if (this.#ring[slot]?.number === number) this.#ring[slot] = undefined;
    else if (!this.#overflow.delete(number)) return;
    this.#size--;
  }

  clear(): void {
    this.#ring.fill(undefined);
    this.#overflow.clear();
    this.#size = 0;
  }

  every(predicate: (request: Request) => boolean): boolean {
    return this.#ring.every((request) => request === undefined || predicate(request)) &&
      [...this.#overflow.values()].every(predicate);
  }

  /** Oldest first. */
  all(): Request[] {
    const inRing = this.#ring.filter((request) => request !== undefined);
    return [...this.#overflow.values(), ...inRing].sort((a, b) => a.number - b.number);
  }

  #grow(): void {
    const requests = this.#ring;
    this.#ring = new Array(4 * requests.length).fill(undefined);
    for (const request of requests) {
      if (request !== undefined) this.#ring[request.number % this.#ring.length] = request;
    }
  }
}

/**
 * Formats sequential request numbers in base 36, caching all digits but the last. `toString(36)` and
 * `parseInt` are slower because they call into the V8 runtime.
 */
export class TransactionIds {
  #upper = 0;
  #upperDigits = "";

  format(number: number): string {
    const upper = Math.floor(number / RADIX);
    if (upper !== this.#upper) {
      this.#upper = upper;
      this.#upperDigits = upper.toString(RADIX);
    }
    return this.#upperDigits + DIGITS.charAt(number % RADIX);
  }
}

/** Does not validate: callers must compare the id of the request that they find. */
export function parseTransactionId(id: string): number {
  let number = 0;
  for (let i = 0; i < id.length; i++) {
    const unit = id.charCodeAt(i);
    number = number * RADIX + (unit <= NINE ? unit - ZERO : unit - A + 10);
  }
  return number;
}
