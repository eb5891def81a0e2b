/**
 * The lifecycle of an exactly-once write.
 *
 * A pending write is a single object. By the time its response arrives it has left the CPU cache, so every
 * closure on the way to its promise would cost another cache miss.
 *
 * A write has one of three deadlines. If the call has its own `timeoutMs`, it has a **fixed deadline**, which
 * nothing moves. Otherwise the client's default timeout applies, and restarts with progress so that a bulk
 * load does not time out behind itself. While the write waits for the session window, its **queue deadline**
 * restarts whenever any write is acknowledged (`Writer.acknowledgedMs`). Once it is sent, its **in-flight
 * deadline** restarts only when the oldest pending write is acknowledged (`Writer.progressMs`), or later
 * writes would keep a stuck one from ever timing out. Both also restart whenever the store has put a purge
 * off, since each such response stands for a batch of work.
 *
 * @module
 */
import {
  CLIENT_ID_BYTES,
  type ClientRequestOf,
  type ClientResponse,
  Fifo,
  type MachineField,
} from "../../../packraft/mod.ts";
import {
  type QueueClock,
  SessionLostError,
  type SessionWrite,
  type SubmitOptions,
  type SubmitResult,
  WriteQueue,
  type WriteSession,
  WriteWindow,
} from "../../calls/mod.ts";
import { onAbort } from "../abort_listeners.ts";
import type { CallLimits } from "../routing/call_limits.ts";
import type { Caller } from "../routing/caller.ts";
import { expectResponse } from "../routing/response_types.ts";
import type { CallHandler } from "../routing/retrying_call.ts";
import type { EventPlatform } from "../transport/event_platform.ts";
import { Place, WriteOrder } from "./write_order.ts";

/** Builds the request and parses the response for one kind of write. `subject` is the key or command. */
export interface WriteKind<Result> {
  /** Whether writes of this kind overtake queued writes and barriers. If so, they must be `unordered`. */
  readonly urgent?: boolean;
  /** Whether writes of this kind are exempt from the order of the client's calls. */
  readonly unordered?: boolean;
  createRequest(
    session: WriteSession,
    subject: Uint8Array,
    value: Uint8Array,
  ): ClientRequestOf<"PutRequest" | "DeleteRequest" | "SubmitRequest">;
  parseResponse(response: ClientResponse | undefined): Result;
}

export const PUT: WriteKind<{ index: number }> = {
  createRequest: ({ clientId, sequence, acknowledgedUpTo }, key, value) => ({
    type: "PutRequest",
    clientId,
    sequence,
    acknowledgedUpTo,
    key,
    value,
  }),
  parseResponse: (response) => ({ index: expectResponse(response, "PutResponse").index }),
};

export const DELETE: WriteKind<{ found: boolean; index: number }> = {
  createRequest: ({ clientId, sequence, acknowledgedUpTo }, key) => ({
    type: "DeleteRequest",
    clientId,
    sequence,
    acknowledgedUpTo,
    key,
  }),
  parseResponse(response) {
    const { found, index } = expectResponse(response, "DeleteResponse");
    return { found, index };
  },
};

export function submitTo(
  machine: MachineField,
  { urgent = false, unordered = false }: SubmitOptions = {},
): WriteKind<SubmitResult> {
  return {
    urgent,
    unordered: unordered || urgent,
    createRequest: ({ clientId, sequence, acknowledgedUpTo }, command) => ({
      type: "SubmitRequest",
      clientId,
      sequence,
      acknowledgedUpTo,
      command,
      ...machine,
    }),
    parseResponse(response) {
      if (response?.type === "ClaimResponse") {
        return { result: response.result, index: response.index, messages: response.messages };
      }
      const { result, index } = expectResponse(response, "SubmitResponse");
      return { result, index };
    },
  };
}

const NO_VALUE = new Uint8Array();

type WriterPlatform = QueueClock & Pick<EventPlatform, "randomBytes">;

/**
 * The limits of a write that has been sent and has no timeout of its own. Its deadline restarts whenever the
 * client's oldest pending write is acknowledged, so that a bulk load does not time out behind itself.
 */
class ProgressLimits implements CallLimits {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  readonly #base: CallLimits;
  readonly #writer: Writer;

  constructor(base: CallLimits, writer: Writer) {
    this.timeoutMs = base.timeoutMs;
    this.signal = base.signal;
    this.#base = base;
    this.#writer = writer;
  }

  get deadlineMs(): number {
    return Math.max(this.#base.deadlineMs, this.#writer.progressMs + this.timeoutMs);
  }
}

/** An ordered write, as its `Writer` sees it. */
interface OrderedWrite extends SessionWrite {
  /** Whether the write is waiting for a new session, with no attempt in flight. */
  needsSession: boolean;
  addTo(window: WriteWindow): void;
}

/** State shared by a client's writes. */
export class Writer {
  readonly caller: Caller;
  readonly hasFixedId: boolean;
  readonly barriers = new WriteBarriers();
  readonly order = new WriteOrder<OrderedWrite>();
  /** When a write was last acknowledged. */
  acknowledgedMs = -Infinity;
  /**
   * When a write was last acknowledged while it was the oldest pending one. The default timeouts of the
   * writes in flight restart from this time.
   */
  progressMs = -Infinity;
  #window: WriteWindow | undefined;
  /**
   * The session of the ordered writes. It differs from `#window` if an unordered write has abandoned the
   * session. That write's error does not prove that no ordered write can still be applied there.
   */
  #orderedWindow: WriteWindow | undefined;
  /** Times out the ordered writes that are waiting for a new session. */
  readonly #sessionless: WriteQueue<OrderedWrite>;
  #sessionlessCount = 0;
  #extendedLimits: CallLimits | undefined;
  readonly #platform: WriterPlatform;

  constructor(caller: Caller, clientId: Uint8Array | undefined, platform: WriterPlatform) {
    this.caller = caller;
    this.hasFixedId = clientId !== undefined;
    this.#platform = platform;
    this.#sessionless = new WriteQueue(platform);
    this.order.onProgress = () => this.acknowledgedMs = this.progressMs = caller.nowMs;
    if (clientId !== undefined) this.#window = new WriteWindow(new Uint8Array(clientId), platform);
  }

  /**
   * The current session. Its client id is chosen at the first write, because a process may create its client
   * and then be copied, as from a memory snapshot. If the copies shared an id, the cluster would drop one
   * copy's write as a duplicate of another's.
   */
  get window(): WriteWindow {
    return this.#window ??= new WriteWindow(this.#platform.randomBytes(CLIENT_ID_BYTES), this.#platform);
  }

  /**
   * Defers a write, and calls `send` once the current write barriers are released. The write's timeout
   * runs as in the session's queue.
   */
  defer(write: SessionWrite, send: () => void): void {
    const cancelSend = this.barriers.defer(() => {
      cancelTimer();
      send();
    });
    const startTimer = () => this.#platform.after(Math.max(0, deadlineMs - this.#platform.now()), onTimer);
    const onTimer = (): void => {
      if (write.deadlineMs > deadlineMs) {
        deadlineMs = write.deadlineMs;
        cancelTimer = startTimer();
        return;
      }
      // The write has timed out. With a fixed client id, still let `send` run later, so that the write uses
      // up a sequence number. The cluster deduplicates by client id and sequence number, so a rerun of the
      // program must give each write the same number as this run.
      if (!this.hasFixedId) cancelSend();
      write.expire();
    };
    let { deadlineMs } = write;
    let cancelTimer = startTimer();
  }

  /** The deadline of a write that has not been sent. */
  queueDeadlineMs({ deadlineMs, timeoutMs, hasOwnTimeout }: CallLimits): number {
    return hasOwnTimeout ? deadlineMs : Math.max(deadlineMs, this.acknowledgedMs + timeoutMs);
  }

  /**
   * Returns the limits for a write that is leaving the queue to be sent. A write with its own timeout keeps
   * its limits. For other writes, the deadline is extended as earlier writes are acknowledged, and
   * consecutive writes with equal limits share one object, which lets puts be batched.
   */
  extendLimits(limits: CallLimits): CallLimits {
    if (limits.hasOwnTimeout) return limits;
    const { timeoutMs, signal } = limits;
    const deadlineMs = this.queueDeadlineMs(limits);
    const base = deadlineMs === limits.deadlineMs ? limits : { deadlineMs, timeoutMs, signal };
    const last = this.#extendedLimits;
    if (last?.deadlineMs === deadlineMs && last.signal === signal) return last;
    return this.#extendedLimits = new ProgressLimits(base, this);
  }

  /** Returns a writer for a separate session with this client id, on the same connections. */
  withClientId(clientId: Uint8Array): Writer {
    return new Writer(this.caller, clientId, this.#platform);
  }

  /** Abandons the current session, so that later writes get a new random client id. */
  startSession(): void {
    this.#window = undefined;
  }

  /**
   * Continues the session of a client that is being closed, so that its abandoned writes cannot take effect
   * after this writer's. Not with a fixed client id, whose sequence numbers a rerun of the program needs.
   */
  takeOver(closing: Writer): void {
    if (!closing.hasFixedId) this.#window = closing.#orderedWindow?.createSuccessor();
  }

  /** Adds a write that has its place in `order` to the session's window. */
  addOrdered(write: OrderedWrite): void {
    if (this.order.isSessionLost) this.awaitNewSession(write);
    else write.addTo(this.#orderedWindow ??= this.window);
  }

  /**
   * Sets aside an ordered write that was not applied, because the cluster has evicted the session. All
   * ordered writes move to a new session together, once none has an attempt in flight in the old one.
   */
  awaitNewSession(write: OrderedWrite): void {
    write.needsSession = true;
    this.#sessionlessCount++;
    this.#sessionless.push(write);
    if (!this.order.isSessionLost) {
      this.order.isSessionLost = true;
      for (const { wake } of this.order) wake?.();
    }
    this.#maybeMoveToNewSession();
  }

  /** Removes a write that has succeeded or failed from `order`. */
  removeOrdered(place: Place<OrderedWrite>): void {
    place.leave();
    if (place.write.needsSession) this.#sessionlessCount--;
    this.#maybeMoveToNewSession();
  }

  #maybeMoveToNewSession(): void {
    if (!this.order.isSessionLost || this.#sessionlessCount < this.order.size) return;
    this.order.isSessionLost = false;
    this.#window = this.#orderedWindow = undefined;
    this.#sessionlessCount = 0;
    while (!this.#sessionless.isEmpty) this.#sessionless.shift();
    for (const { write } of this.order) {
      write.needsSession = false;
      this.addOrdered(write);
    }
  }
}

export class Write<Result> implements OrderedWrite, CallHandler {
  /**
   * The size of the key or command, plus the value. It is stored rather than computed, because the caller may
   * shrink its buffers after an abort.
   */
  sizeBytes = 0;
  /** Set while an ordered write is unfinished, from when it has passed the write barriers. */
  place: Place<OrderedWrite> | undefined;
  needsSession = false;
  readonly #writer: Writer;
  readonly #kind: WriteKind<Result>;
  readonly #limits: CallLimits;
  readonly #resolve: (result: Result) => void;
  readonly #reject: (error: unknown) => void;
  #subject: Uint8Array = NO_VALUE;
  #value: Uint8Array = NO_VALUE;
  #window: WriteWindow;
  #sequence = 0;
  #isResent = false;
  #isExpired = false;
  #removeAbortListener: (() => void) | undefined;

  constructor(
    writer: Writer,
    kind: WriteKind<Result>,
    limits: CallLimits,
    resolve: (result: Result) => void,
    reject: (error: unknown) => void,
  ) {
    this.#writer = writer;
    this.#kind = kind;
    this.#limits = limits;
    this.#resolve = resolve;
    this.#reject = reject;
    this.#window = writer.window;
  }

  get deadlineMs(): number {
    return this.#writer.queueDeadlineMs(this.#limits);
  }

  get urgent(): boolean {
    return this.#kind.urgent === true;
  }

  /** Sends the write as soon as the session window has capacity. */
  send(subject: Uint8Array, value: Uint8Array = NO_VALUE): void {
    this.#subject = subject;
    this.#value = value;
    this.sizeBytes = subject.length + value.length;
    // Deferred writes are not enqueued yet, or they could fill the session's window of in-flight writes and
    // block those that are exempt, such as lease renewals.
    const isDeferred = this.#writer.barriers.isBlocking && !this.#kind.urgent;
    if (isDeferred) this.#writer.defer(this, () => this.#enqueue());
    else this.#enqueue();
  }

  #enqueue(): void {
    const { signal } = this.#limits;
    // A write that has already failed is never sent. It only uses up its sequence number.
    if (this.#kind.unordered || this.#isExpired || signal?.aborted) return this.addTo(this.#writer.window);
    this.place = new Place<OrderedWrite>(this.#writer.order, this);
    // An aborted call fails at once, while its attempt or backoff goes on.
    if (signal !== undefined) this.#removeAbortListener = onAbort(signal, () => this.#leaveOrder());
    this.#writer.addOrdered(this);
  }

  addTo(window: WriteWindow): void {
    this.#window = window;
    window.add(this);
  }

  #leaveOrder(): void {
    const { place } = this;
    if (place === undefined) return;
    this.place = undefined;
    this.#removeAbortListener?.();
    this.#writer.removeOrdered(place);
  }

  start(session: WriteSession): void {
    if (this.#isExpired) return this.#window.finish(session.sequence, false, this.sizeBytes);
    this.#sequence = session.sequence;
    if (this.place !== undefined) this.place.sequence = session.sequence;
    this.#writer.caller.call(
      this.#kind.createRequest(session, this.#subject, this.#value),
      this.#writer.extendLimits(this.#limits),
      this,
    );
  }

  expire(): void {
    if (this.#isExpired) return;
    this.#isExpired = true;
    this.#leaveOrder();
    this.#reject(this.#writer.caller.timedOutUnsent(this.#limits));
  }

  onResponse(responses: readonly ClientResponse[]): void {
    // Record the progress, which extends the deadlines of other writes. Urgent writes do not count: they skip
    // the queue, so they do not show that it is moving.
    if (!this.urgent) {
      this.#writer.acknowledgedMs = this.#writer.caller.nowMs;
      if (this.#window.isOldest(this.#sequence)) this.#writer.progressMs = this.#writer.acknowledgedMs;
    }
    this.#leaveOrder();
    this.#window.finish(this.#sequence, true, this.sizeBytes);
    this.#resolve(this.#kind.parseResponse(responses[0]));
  }

  onError(error: unknown): void {
    const writer = this.#writer;
    // If the cluster has evicted the session, switch to a new client id, unless the application fixed the id.
    const isEvicted = error instanceof SessionLostError && !writer.hasFixedId;
    if (isEvicted && this.#kind.unordered && this.#window === writer.window) writer.startSession();
    // If no earlier attempt can have been applied, resend the write under a new client id, so that a client
    // whose session was evicted while it was idle sees no error.
    const mustResend = isEvicted && !error.isRetry && !this.#isResent && !this.#limits.signal?.aborted;
    if (!mustResend) this.#leaveOrder();
    this.#window.finish(this.#sequence, false, this.sizeBytes);
    if (!mustResend) return this.#reject(error);
    this.#isResent = true;
    if (this.#kind.unordered) this.send(this.#subject, this.#value);
    else writer.awaitNewSession(this);
  }
}

interface Barrier {
  released: boolean;
  readonly sends: Set<() => void>;
}

/**
 * Orders a client's writes after the reads that determine where its new watches start. Sending the read first
 * is not enough: a linearizable read may include a concurrent write, and the watch would then skip that
 * write.
 *
 * A write waits only for the barriers that precede it, so a steady stream of new watches cannot starve it.
 */
export class WriteBarriers {
  readonly #barriers = new Fifo<Barrier>();

  get isBlocking(): boolean {
    return this.#barriers.length > 0;
  }

  /** Adds a barrier and returns the idempotent function that releases it. */
  add(): () => void {
    const barrier: Barrier = { released: false, sends: new Set() };
    this.#barriers.push(barrier);
    return () => {
      barrier.released = true;
      for (let first = this.#barriers.first; first?.released;) {
        for (const send of first.sends) send();
        this.#barriers.shift();
        first = this.#barriers.first;
      }
    };
  }

  /**
   * Calls `send` once all current barriers are released. `isBlocking` must be true. Returns a function that
   * cancels the call of `send`.
   */
  defer(send: () => void): () => void {
    const sends = this.#barriers.last?.sends.add(send);
    return () => sends?.delete(send);
  }
}
