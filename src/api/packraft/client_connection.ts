/**
 * The write side of a client connection. It applies backpressure: the node stops reading a client's requests
 * while too many of its responses are unsent.
 *
 * Responses are double-buffered: they accumulate in one buffer while the other is being written. An idle
 * connection holds no buffers.
 *
 * @module
 */
import { appendPacket, type ByteWriter, type ClientResponse } from "../../../packraft/mod.ts";
import { ANONYMOUS, type Credentials, type Identity, IN_PROCESS } from "../../auth/mod.ts";
import { free, type ResponseBuffers, TrackedConnection } from "../../net/mod.ts";
import type {
  ByteStream,
  Holder,
  LoopBudget,
  Pool,
  Share,
  StallDetector,
  Timers,
} from "../../runtime/mod.ts";
import type { Principal } from "../../state_machine/mod.ts";
import type { Cluster, WatchStream } from "../../replica/mod.ts";
import type { Relay } from "./relay.ts";
import type { SlowReaders } from "./slow_readers.ts";
import { Subscriptions } from "./subscriptions.ts";

/** Reading pauses once this many response bytes are buffered. */
const MAX_BUFFERED_BYTES = 1024 * 1024;
/** It also pauses at this many pending requests, or this many with streaming responses. */
const MAX_REQUESTS_IN_FLIGHT = 4_096;
const MAX_STREAMING_RESPONSES = 64;
/** Clients without valid credentials count as one token. */
const UNAUTHENTICATED: Holder = { name: "(unauthenticated)", role: "read" };
/** Target size of one write of a streaming response. */
const WRITE_BYTES = 256 * 1024;
/** Budget charge for an empty page, which costs CPU time but almost no bytes. */
const EMPTY_PAGE_COST_BYTES = 64 * 1024;
/** Buffers grow by doubling, and the outgrown ones occupy memory until the next GC. */
export const MEMORY_PER_BYTE = 2;

/** Write resources shared by all of a node's client connections. */
export interface WriteResources {
  /** Limits how much streaming output is encoded per event loop iteration. */
  readonly budget: LoopBudget;
  /** Accounts for the memory of encoded but unsent responses. */
  readonly unsent: Pool;
  /** Accounts for the requests of streaming responses, whose lifetime the client controls. */
  readonly queuedReads: Pool;
  readonly buffers: ResponseBuffers;
  /** Tracks the connections that are partway through a streaming response. */
  readonly readers?: Pick<SlowReaders<ClientConnection>, "add" | "delete">;
  readonly stallDetector: Pick<StallDetector, "measure">;
}

/** A multi-page response. Pages are generated lazily, as the budget allows. */
interface StreamingResponse {
  readonly transactionId: string;
  readonly responses: Iterator<ClientResponse>;
  readonly onDone: (() => void) | undefined;
}

export class ClientConnection extends TrackedConnection<ByteStream> {
  /** Responses for the next write. */
  #nextWrite: ByteWriter | undefined;
  /** The write in flight. */
  #currentWrite: ByteWriter | undefined;
  readonly #streamingResponses: StreamingResponse[] = [];
  readonly #timers: Pick<Timers, "soon">;
  readonly #subscriptions: Subscriptions;
  readonly #shared: WriteResources;
  /** The current identity's share of the response pool, and this connection's contribution to it. */
  #unsent: Share;
  #unsentBytes = 0;
  /** If set, the response to every request: the client expects another cluster or lacks the required TLS. */
  rejection: ClientResponse | undefined;
  /** The cluster the client expects, kept until this node learns its own UID and can compare. */
  unverifiedCluster: Cluster | undefined;
  /** The latest credentials presented. Invalid ones may become valid after a token reload. */
  credentials: Credentials = {};
  /** Set if this node forwards the connection. The relay then does all reading and writing. */
  relay: Relay | undefined;
  /** Set if another node forwarded the connection here: the client's address, as far as it can be trusted. */
  forwardedFor: string | undefined;
  /** The requests read so far, including the current one. */
  requestCount = 0;
  /** Undefined while unauthenticated. */
  #identity: Identity | undefined;
  #principal: Principal | undefined;
  /** Every identity used on this connection. Requests started under an earlier one may still be active. */
  readonly identities = new Set<Identity>();
  /** The identity whose connection limits this connection counts against. */
  admittedAs: Identity | undefined;
  /** The transaction id for keepalives, if the client accepts them. */
  keepAliveId: string | undefined;
  /** Whether backpressure has paused reading. */
  isPaused = false;
  /** Number of socket writes started. */
  writeCount = 0;
  #inFlight = 0;
  /** Number of responses whose last packet is in `#nextWrite`. */
  #bufferedResponses = 0;
  /** Whether a write is scheduled or in flight. */
  #isWriting = false;
  /** Whether streaming output is blocked on the loop budget or the memory pool. */
  #isThrottled = false;
  #isClosed = false;
  #readWaiters: (() => void)[] = [];
  #idleWaiters: (() => void)[] = [];
  #drainWaiters: (() => void)[] = [];

  constructor(
    luid: string,
    stream: ByteStream,
    timers: Pick<Timers, "now" | "after" | "soon">,
    shared: WriteResources,
  ) {
    super(luid, stream, () => timers.now());
    this.#timers = timers;
    this.#subscriptions = new Subscriptions(timers);
    this.#shared = shared;
    this.#unsent = shared.unsent.share(this.holder);
  }

  get identity(): Identity | undefined {
    return this.#identity;
  }

  set identity(identity: Identity | undefined) {
    this.#identity = identity;
    this.#principal = identity && toPrincipal(identity);
    if (identity !== undefined) this.identities.add(identity);
    this.#unsent.adjust(-this.#unsentBytes);
    this.#unsent = this.#shared.unsent.share(this.holder);
    this.#unsent.adjust(this.#unsentBytes);
  }

  /** Whose shares of the pools this connection uses. */
  get holder(): Holder {
    return this.#identity ?? UNAUTHENTICATED;
  }

  get hasStreamingResponses(): boolean {
    return this.#streamingResponses.length > 0;
  }

  /** The identity in the form that is logged with each write. */
  get principal(): Principal | undefined {
    return this.#principal;
  }

  /**
   * Rejections don't count as pending responses; otherwise unauthenticated clients could hold every
   * connection slot by never reading. A relay cannot see requests, so the idle timeout always applies to it.
   */
  override hasPendingResponses(): boolean {
    return this.#inFlight > 0 && this.isAccepted() && this.relay === undefined;
  }

  get hasRequestsInFlight(): boolean {
    return this.#inFlight > 0;
  }

  override isAccepted(): boolean {
    return this.rejection === undefined && this.#identity !== undefined;
  }

  /** Whether the client is waiting for more than subscription events. */
  get isWaiting(): boolean {
    return !this.#isClosed && (this.isPaused || this.#inFlight > this.#subscriptions.size);
  }

  /** Does nothing during a write, so keepalives cannot pile up for a client that does not read. */
  sendKeepAlive(): void {
    if (this.keepAliveId === undefined || this.#currentWrite !== undefined || !this.isAccepted()) return;
    this.startRequest();
    if (this.enqueue(this.keepAliveId, [{ type: "KeepAliveResponse" }])) this.write();
  }

  startRequest(): void {
    this.#inFlight++;
  }

  /**
   * Queues a response. An array is encoded immediately; any other iterable is streamed.
   *
   * @param onDone for streaming responses: called once, after the last page is encoded or the connection
   * closes
   * @returns true if the caller must call `write` by the end of this event loop iteration
   */
  enqueue(transactionId: string, responses: Iterable<ClientResponse>, onDone?: () => void): boolean {
    if (this.#isClosed) {
      onDone?.();
      return false;
    }
    if (Array.isArray(responses)) {
      for (const message of responses) {
        appendPacket(this.#buffer(), { family: "response", envelope: { transactionId }, message });
      }
      this.#bufferedResponses++;
      this.#updateUnsentBytes();
    } else {
      this.#streamingResponses.push({ transactionId, responses: responses[Symbol.iterator](), onDone });
    }
    return this.#claimWrite();
  }

  /** Bytes queued for the next write. */
  get bufferedBytes(): number {
    return this.#nextWrite?.length ?? 0;
  }

  get subscriptionCount(): number {
    return this.#subscriptions.size;
  }

  /**
   * Starts a subscription. `scheduleWrite` must arrange a call to `write`. `onDone` is called once, when the
   * subscription ends.
   */
  subscribe(transactionId: string, events: WatchStream, scheduleWrite: () => void, onDone: () => void): void {
    if (this.#isClosed) {
      events.close();
      return onDone();
    }
    this.unsubscribe(transactionId); // replaces any subscription with the same id
    const onEvents = () => {
      if (this.#claimWrite()) scheduleWrite();
    };
    this.#subscriptions.add(transactionId, events, onEvents, onDone);
    onEvents();
  }

  /** Cancels a subscription and buffers its final message, which needs a subsequent `write`. */
  unsubscribe(transactionId: string): void {
    if (this.#subscriptions.cancel(transactionId, () => this.#buffer())) this.#bufferedResponses++;
  }

  /** Called on EOF, after which the client can no longer unsubscribe. */
  unsubscribeAll(): void {
    const all = this.#subscriptions.transactionIds();
    for (const transactionId of all) this.unsubscribe(transactionId);
    if (all.length > 0 && this.#claimWrite()) this.write();
  }

  #buffer(): ByteWriter {
    return this.#nextWrite ??= this.#shared.buffers.acquire();
  }

  #claimWrite(): boolean {
    // A single response must not wait behind throttled streaming output.
    const mustSchedule = !this.#isWriting || this.#isThrottled;
    this.#isWriting = true;
    return mustSchedule;
  }

  get canRead(): boolean {
    return this.#isClosed || this.#hasCapacity();
  }

  whenCanRead(run: () => void): void {
    if (this.canRead) run();
    else this.#readWaiters.push(run);
  }

  /** Calls `run` once every request has completed and its response has been written. */
  whenIdle(run: () => void): void {
    if (this.#isClosed || (this.#inFlight <= 0 && !this.#isWriting)) run();
    else this.#idleWaiters.push(run);
  }

  /** Calls `run` once the buffered output has been written. */
  whenDrained(run: () => void): void {
    if (this.#isClosed || !this.#isWriting) run();
    else this.#drainWaiters.push(run);
  }

  /** Closes the connection and discards unsent responses. */
  override close(): void {
    super.close();
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.relay?.close();
    this.#updateUnsentBytes();
    for (const { responses, onDone } of this.#streamingResponses.splice(0)) {
      responses.return?.();
      onDone?.();
    }
    this.#shared.readers?.delete(this);
    this.#subscriptions.close();
    // Don't return these to the pool: the OS may still be reading the write in flight.
    for (const writer of [this.#nextWrite, this.#currentWrite]) if (writer !== undefined) free(writer);
    this.#nextWrite = this.#currentWrite = undefined;
    for (const waiters of [this.#readWaiters, this.#idleWaiters, this.#drainWaiters]) wake(waiters);
  }

  /**
   * Even when the response pool is full, a client may have one request in flight on top of its streaming
   * responses and subscriptions. Those can be idle for seconds, and capacity is rechecked only on a write.
   */
  #hasCapacity(): boolean {
    if (this.hasStreamingResponses && !this.#shared.queuedReads.share(this.holder).hasCapacity) return false;
    return this.#inFlight - this.#subscriptions.size < MAX_REQUESTS_IN_FLIGHT &&
      this.#streamingResponses.length < MAX_STREAMING_RESPONSES &&
      this.bufferedBytes < MAX_BUFFERED_BYTES &&
      (this.#inFlight <= this.#streamingResponses.length + this.#subscriptions.size ||
        this.#unsent.hasCapacity);
  }

  #updateUnsentBytes(): void {
    const bytes = this.#isClosed
      ? 0
      : estimateBufferMemory(this.#nextWrite) + estimateBufferMemory(this.#currentWrite);
    const delta = bytes - this.#unsentBytes;
    this.#unsentBytes = bytes;
    this.#unsent.adjust(delta);
  }

  /** Writes until no responses are left, including those queued in the meantime. */
  write(): void {
    if (this.#isClosed || this.#currentWrite !== undefined) return;
    if (!this.#encodeWithinBudget()) return this.#waitForCapacity();
    if (this.#isClosed) return;
    const writer = this.#nextWrite;
    this.#nextWrite = undefined;
    if (writer === undefined || writer.length === 0) return this.#finishWriting(writer);
    this.#currentWrite = writer;
    this.#markResponsesSent();
    this.recordWriteStart();
    this.writeCount++;
    this.stream.write(writer.view());
  }

  onWritten(bytesLeft: number): void {
    if (bytesLeft > 0) return this.recordWriteProgress();
    this.recordWriteComplete(); // don't blame the client if the next write is throttled
    if (this.#currentWrite !== undefined) this.#shared.buffers.release(this.#currentWrite);
    this.#currentWrite = undefined;
    this.#updateUnsentBytes();
    this.write();
  }

  #finishWriting(unused: ByteWriter | undefined): void {
    if (unused !== undefined) {
      this.#shared.buffers.release(unused);
      this.#updateUnsentBytes();
    }
    this.#markResponsesSent(); // a streaming response can complete without producing bytes
    this.#isWriting = false;
    this.recordWriteComplete();
    wake(this.#drainWaiters);
    if (this.#inFlight <= 0) wake(this.#idleWaiters);
  }

  /**
   * Encodes subscription events and then streaming pages, as the budget allows. Returns false if throttled
   * with nothing to write.
   */
  #encodeWithinBudget(): boolean {
    if (this.#streamingResponses.length === 0 && !this.#subscriptions.hasEvents) return true;
    const { budget, stallDetector } = this.#shared;
    // Recheck after waiting: another connection may have used up the capacity first.
    if (!budget.hasCapacity || !this.#unsent.hasCapacity) return this.bufferedBytes > 0;
    const before = this.bufferedBytes;
    budget.measure(() =>
      stallDetector.measure(this.luid, "a streaming response chunk", () => this.#encodeChunks())
    );
    budget.spend(this.bufferedBytes - before);
    this.#updateUnsentBytes();
    return true;
  }

  #encodeChunks(): void {
    const buffer = this.#buffer();
    const { budget } = this.#shared;
    this.#bufferedResponses += this.#subscriptions.fill(buffer, WRITE_BYTES, budget.checkCapacity);
    for (const { transactionId, responses, onDone } of [...this.#streamingResponses]) {
      while (buffer.length < WRITE_BYTES) {
        const { done, value } = responses.next();
        if (done === true) {
          this.#streamingResponses.shift();
          onDone?.();
          this.#shared.readers?.delete(this);
          this.#bufferedResponses++;
          break;
        }
        appendPacket(buffer, { family: "response", envelope: { transactionId }, message: value });
        if (!("more" in value && value.more)) continue;
        this.#shared.readers?.add(this);
        if (isEmptyPage(value)) return budget.spend(EMPTY_PAGE_COST_BYTES);
        if (!budget.checkCapacity()) return; // a page of small results costs time without filling the buffer
      }
      // Never yield with an empty buffer: only a completed write resumes this loop.
      if (buffer.length >= WRITE_BYTES || (buffer.length > 0 && !budget.checkCapacity())) return;
    }
  }

  #waitForCapacity(): void {
    if (this.#isThrottled) return;
    this.#isThrottled = true;
    const [{ budget }, unsent] = [this.#shared, this.#unsent];
    const resume = () => {
      this.#isThrottled = false;
      this.write();
    };
    if (unsent.hasCapacity) budget.whenAvailable(resume);
    else unsent.whenAvailable(() => this.#timers.soon(resume));
  }

  #markResponsesSent(): void {
    this.#inFlight -= this.#bufferedResponses;
    this.#bufferedResponses = 0;
    if (this.#hasCapacity()) wake(this.#readWaiters);
  }
}

/**
 * What the log records about an identity. The built-in identities have no principal: a token could have the same name,
 * and an embedded client must keep its session when it follows the leader from its own node to another.
 */
export function toPrincipal(identity: Identity): Principal | undefined {
  if (identity === ANONYMOUS || identity === IN_PROCESS) return undefined;
  return { name: identity.name, isAdmin: identity.role === "admin" };
}

/** An empty page means that the state machine yielded after a long scan without results. */
function isEmptyPage(response: ClientResponse): boolean {
  if (response.type === "QueryResponse") return response.more && response.results.length === 0;
  return response.type === "DataResponse" && response.more && response.entries.length === 0;
}

function estimateBufferMemory(writer: ByteWriter | undefined): number {
  return writer === undefined ? 0 : Math.max(writer.capacity, MEMORY_PER_BYTE * writer.length);
}

function wake(waiters: (() => void)[]): void {
  if (waiters.length === 0) return;
  for (const run of waiters.splice(0)) run();
}
