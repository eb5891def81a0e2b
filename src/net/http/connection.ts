/**
 * Moves bytes between a stream and its HTTP session, within the port's event loop budgets.
 *
 * @module
 */
import type { ByteWriter } from "../../../packraft/mod.ts";
import type { ByteStream, LoopBudget, Semaphore, StreamHandler, Timers } from "../../runtime/mod.ts";
import { type HttpCertificate, type ResponseBuffers, TrackedConnection } from "../mod.ts";
import { type Exchange, type Session, type SessionHost, WRITE_BYTES } from "./exchange.ts";
import { Http1Session } from "./http1.ts";
import { Http2Session } from "./http2.ts";
import { PREFACE } from "./http2_frames.ts";

/** The read buffer of an admitted connection grows whenever a read fills it. */
const INITIAL_READ_BYTES = 4 * 1024;
/** Beyond this size, it needs one of the port's `largeBuffers`. */
const OWN_READ_BYTES = 16 * 1024;
const MAX_READ_BYTES = 64 * 1024;
/** No HTTP/1.1 method starts like this. */
const HTTP2_PREFIX = PREFACE.subarray(0, 3);
/** Budget charge for a frame or a write, in addition to its size. */
const STEP_COST_BYTES = 256;
/** Closing a socket with unread input resets it, and the client could lose the last response (RFC 9112, 9.6). */
const LINGER_MS = 250;
/** A client that was just served may be sending its next request, and could not tell whether that was applied. */
const REUSE_GRACE_MS = 1_000;

/** What the connections of a port share. */
export interface PortContext {
  readonly timers: Timers;
  readonly idleTimeoutMs: number;
  readonly readBudget: LoopBudget;
  readonly writeBudget: LoopBudget;
  readonly buffers: ResponseBuffers;
  readonly largeBuffers: Semaphore;
  readonly unauthenticatedMemory: Semaphore;
  formatDate(): string;
  hasQueue(): boolean;
  /** May close any connection, so it is never called from within a session. */
  enforceMemoryLimit(): void;
  onRequest(connection: HttpConnection, exchange: Exchange): void;
  onWarning(kind: string, message: string): void;
}

export class HttpConnection extends TrackedConnection<ByteStream> implements SessionHost, StreamHandler {
  readonly peerHost: string;
  readonly certificate: HttpCertificate | undefined;
  /** A queued connection has authenticated and is waiting for a slot. Its input is not processed. */
  state: "unauthenticated" | "queued" | "admitted" = "unauthenticated";
  /** Requests whose handler is running, and responses that are being sent. */
  handlerCount = 0;
  responseCount = 0;
  streamingCount = 0;
  chargedBytes = 0;
  readonly #port: PortContext;
  #memory: Semaphore;
  #session: Session | undefined;
  /** The unprocessed input is between `#start` and `#end`. */
  #input = new Uint8Array(INITIAL_READ_BYTES);
  #start = 0;
  #end = 0;
  #isInputPaused = false;
  #hasInputEnded = false;
  #nextWrite: ByteWriter | undefined;
  #currentWrite: ByteWriter | undefined;
  #outputBytes = 0;
  #lastWriteMs = -Infinity;
  #isFlushDue = false;
  #releaseBuffer: (() => void) | undefined;
  #cancelLinger: (() => void) | undefined;

  constructor(luid: string, stream: ByteStream, certificate: HttpCertificate | undefined, port: PortContext) {
    super(luid, stream, () => port.timers.now());
    this.peerHost = stream.remoteHost;
    this.certificate = certificate;
    this.#port = port;
    this.#memory = port.unauthenticatedMemory;
    stream.start(this);
    stream.read(this.#input);
  }

  get output(): ByteWriter {
    return this.#nextWrite ??= this.#port.buffers.acquire();
  }

  get date(): string {
    return this.#port.formatDate();
  }

  get isSlotWanted(): boolean {
    return this.state === "admitted" && this.#port.hasQueue();
  }

  get memory(): Semaphore {
    return this.#memory;
  }

  get isMultiplexed(): boolean {
    return this.#session instanceof Http2Session;
  }

  now(): number {
    return this.#port.timers.now();
  }

  charge(deltaBytes: number): void {
    this.chargedBytes += deltaBytes;
    this.#memory.adjust(deltaBytes);
  }

  /** Moves this connection's charges to another pool. */
  chargeTo(memory: Semaphore): void {
    this.#memory.adjust(-this.chargedBytes);
    this.#memory = memory;
    memory.adjust(this.chargedBytes);
  }

  onRequest(exchange: Exchange): void {
    this.#port.onRequest(this, exchange);
  }

  warn(kind: string, message: string): void {
    this.#port.onWarning(kind, `${this.luid}: ${message}`);
  }

  runInBudget(work: () => void): void {
    this.#run(this.#port.readBudget, work, true);
  }

  /** Clients resend a write whose response was lost, so a connection that may have one is not evicted. */
  override hasPendingResponses(): boolean {
    if (this.state !== "admitted") return this.state === "queued";
    const isSending = this.responseCount + this.streamingCount + this.#outputBytes > 0;
    const graceMs = isSending ? this.#port.idleTimeoutMs : REUSE_GRACE_MS;
    return this.handlerCount > 0 || this.#isFlushDue || this.now() < this.#lastWriteMs + graceMs;
  }

  /** Stops accepting requests, and closes once the open ones have their responses. */
  shutdown(): void {
    if (this.#session === undefined) return this.close();
    this.#session.shutdown();
    this.wake();
  }

  override close(): void {
    if (this.isClosed) return;
    super.close();
    this.#cancelLinger?.();
    this.#releaseBuffer?.();
    this.#session?.close();
    // Don't return these to the pool: the OS may still be reading the write in flight.
    this.#nextWrite = this.#currentWrite = undefined;
    this.charge(-this.#outputBytes);
  }

  /** Within the budget, like the end of the input: a proxy that fails ends thousands of connections together. */
  onError(): void {
    this.runInBudget(() => this.close());
  }

  onRead(byteCount: number | null): void {
    if (byteCount === null) {
      return this.runInBudget(() => {
        if (this.isClosed) return;
        this.#hasInputEnded = true;
        this.#session?.receiveEnd();
        this.shutdown();
      });
    }
    this.#end += byteCount;
    if (this.#session === undefined) {
      if (this.#end < HTTP2_PREFIX.length) return this.stream.read(this.#input.subarray(this.#end));
      // A client that negotiated h2 with ALPN sends the same preface as one with prior knowledge.
      const isHttp2 = HTTP2_PREFIX.every((byte, i) => byte === this.#input[i]);
      this.#session = isHttp2 ? new Http2Session(this) : new Http1Session(this);
    }
    this.#scheduleInput();
  }

  #scheduleInput(): void {
    this.#isInputPaused = false;
    this.#run(this.#port.readBudget, this.#processInput, this.#end < INITIAL_READ_BYTES);
  }

  readonly #processInput = (): void => {
    const session = this.#session;
    if (session === undefined || this.isClosed) return;
    const { readBudget } = this.#port;
    let completedFrame = false;
    while (this.#start < this.#end && !this.#isInputPaused && readBudget.checkCapacity()) {
      const start = this.#start;
      // Without this backpressure, a client that never reads could accumulate acknowledgements and rejections.
      const canRespond = this.state !== "queued" && (this.#nextWrite?.length ?? 0) < WRITE_BYTES;
      if (session.isFinished) this.#start = this.#end;
      else if (canRespond) this.#start = session.receive(this.#input, start, this.#end);
      this.#isInputPaused = this.#start === start;
      completedFrame ||= session.pendingBytes === 0;
      readBudget.spend(STEP_COST_BYTES + this.#start - start);
      this.#port.enforceMemoryLimit();
      if (this.isClosed) return;
    }
    this.recordRead(completedFrame, session.pendingBytes);
    if (this.isClosed || this.#isInputPaused) return;
    if (this.#start < this.#end) return this.#scheduleInput();
    if (this.#end === this.#input.length && this.#end < MAX_READ_BYTES && this.state === "admitted") {
      if (this.#end === OWN_READ_BYTES) this.#releaseBuffer = this.#port.largeBuffers.tryAcquire(1);
      if (this.#end < OWN_READ_BYTES || this.#releaseBuffer) this.#input = new Uint8Array(4 * this.#end);
    }
    this.#start = this.#end = 0;
    this.stream.read(this.#input);
  };

  /** Deferred, so that all responses that are ready in this iteration share one write. */
  wake(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#port.timers.soon(() => this.#run(this.#port.writeBudget, this.#flush, this.#outputBytes === 0));
  }

  readonly #flush = (): void => {
    const session = this.#session;
    if (session === undefined || this.isClosed) return;
    if (this.#currentWrite === undefined) this.#write(session);
    this.#isFlushDue = false;
    const outputBytes = (this.#currentWrite?.capacity ?? 0) + (this.#nextWrite?.capacity ?? 0);
    this.charge(outputBytes - this.#outputBytes);
    this.#outputBytes = outputBytes;
    if (session.isFinished && this.#currentWrite === undefined) {
      if (this.#hasInputEnded || !(session.expectsInput || this.#start < this.#end)) return this.close();
      this.#cancelLinger ??= this.#port.timers.after(LINGER_MS, () => this.close());
    }
    this.#port.enforceMemoryLimit();
    if (this.#isInputPaused) this.#scheduleInput();
  };

  #write(session: Session): void {
    session.fill();
    const writer = this.#nextWrite;
    this.#nextWrite = undefined;
    if (writer === undefined) return;
    if (writer.length === 0) return this.#port.buffers.release(writer);
    this.#currentWrite = writer;
    this.#lastWriteMs = this.now();
    this.#port.writeBudget.spend(STEP_COST_BYTES + writer.length);
    this.stream.write(writer.view());
  }

  onWritten(bytesLeft: number): void {
    if (bytesLeft > 0 || this.#currentWrite === undefined) return;
    this.recordWriteComplete();
    this.#port.buffers.release(this.#currentWrite);
    this.#currentWrite = undefined;
    this.wake();
  }

  /** A bug that a client can trigger must cost only its connection, not the node. */
  #run(budget: LoopBudget, work: () => void, isShort: boolean): void {
    if (!budget.hasCapacity) return budget.whenAvailable(() => this.#run(budget, work, isShort), isShort);
    try {
      budget.measure(work);
    } catch (error) {
      this.warn("internal", `closed, internal error: ${error}`);
      this.close();
    }
  }
}
