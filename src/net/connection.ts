/**
 * Moves bytes between a socket and its session, for every protocol: reading and buffered writing within the
 * scheduler, backpressure in both directions, memory accounting, and closing without losing the last
 * response.
 *
 * Output is double-buffered: it accumulates in one buffer while the other is being written. An idle
 * connection holds none.
 *
 * @module
 */
import type { ByteWriter } from "../../packraft/mod.ts";
import type { Credentials, Identity } from "../auth/mod.ts";
import {
  Account,
  type ByteStream,
  type Pool,
  type Scheduler,
  type ShareHolder,
  type StreamHandler,
  type Timers,
  UNAUTHENTICATED,
} from "../runtime/mod.ts";
import { free, type ReadBuffers, type ResponseBuffers } from "./buffers.ts";

/**
 * Reads of this size or more can be deferred as bulk work, so that a single request does not queue behind
 * thousands. `SMALL_WRITE_BYTES` is the threshold for output.
 */
const SMALL_READ_BYTES = 4 * 1024;
const SMALL_WRITE_BYTES = 32 * 1024;
/**
 * Input of up to this size on a Raft connection is processed immediately, without waiting for the scheduler.
 * It is enough for a heartbeat, a vote or an acknowledgement.
 */
const LONE_MESSAGE_BYTES = 512;
/**
 * The CPU cost that is charged to the scheduler for each frame or write, in addition to its size. It is given
 * as the number of bytes that take as long to process.
 */
const STEP_COST_BYTES = 256;
/**
 * How long a finished connection keeps discarding input before it closes. Closing a socket with unread input
 * resets it, and the client could lose the last response (RFC 9112, 9.6).
 */
const LINGER_MS = 250;
/**
 * The estimated bytes of memory per byte of buffered output. Buffers grow by doubling, and the outgrown ones
 * occupy memory until the next GC.
 */
export const MEMORY_PER_BYTE = 2;

/** The protocol state of a connection. It does no I/O: it appends to `Connection.output` and calls `wake`. */
export interface Session {
  /**
   * Consumes a bounded part of the input and returns the new offset. Returning `start` applies backpressure
   * until the next `wake`. The bytes are overwritten once all have been consumed.
   */
  receive(bytes: Uint8Array, start: number, end: number): number;
  /** Called at the end of the input. */
  receiveEnd?(): void;
  /** Called whenever the socket can take a write. Large responses and watches are produced only then. */
  fill?(): void;
  /** Appends a keepalive message that clients ignore to the output, if the protocol has one. */
  ping?(): void;
  /**
   * Stops accepting requests, and finishes the session once the open ones are done. If a session lacks this
   * method, its connection is closed immediately.
   */
  shutdown?(): void;
  /** Releases everything that the session holds. */
  close?(): void;
  /** What to send before closing at a connection limit, if anything. */
  encodeRejection?(detail: string): Uint8Array | undefined;
  /** Size of the incomplete frame or header section. */
  readonly pendingBytes?: number;
  /** Whether to close the connection once the output has been written. */
  readonly isFinished?: boolean;
  /**
   * Whether the client may still be sending when the session finishes. If so, the connection lingers briefly
   * before it closes.
   */
  readonly expectsInput?: boolean;
  /** Whether the client has authenticated. It then gets larger buffers and longer timeouts. */
  readonly isAccepted?: boolean;
  /** Whether the client is waiting for this node, which exempts it from eviction and the idle timeout. */
  readonly hasPendingResponses?: boolean;
  /** Whether the session's input is scheduled with Raft's priority. */
  readonly isRaft?: boolean;
}

/** What a connection needs from the `Listener` that accepted it. */
export interface ConnectionHost {
  readonly timers: Timers;
  readonly scheduler: Scheduler;
  readonly pool: Pool;
  readonly readBuffers: ReadBuffers;
  readonly writeBuffers: ResponseBuffers;
  /** Reading pauses at this much buffered output, or a client that never reads could accumulate responses. */
  readonly maxBufferedBytes: number;
  /** Called with the change in the size of the incomplete frame. */
  onInput(connection: Connection, deltaBytes: number): void;
  onClose(connection: Connection): void;
  onFailure(connection: Connection, error: unknown): void;
  /**
   * Evicts connections while unauthenticated clients hold too much memory. It may close any connection, so it
   * is never called from within a session.
   */
  enforceMemoryLimit(): void;
  evict(connection: Connection, kind: "capacity" | "stalled", detail: string): void;
  warn(kind: string, message: string, luid?: string): void;
}

/**
 * The placeholder session of a connection that is closing or has no session yet. It discards the input while
 * the last output is sent.
 */
const FINISHED: Session = { receive: (_bytes, _start, end) => end, isFinished: true, expectsInput: true };

export class Connection implements StreamHandler {
  readonly luid: string;
  readonly stream: ByteStream;
  readonly host: ConnectionHost;
  /** The memory account for the connection's incomplete frame and for what its session holds. */
  readonly account: Account;
  /**
   * The memory account for the connection's buffered output. A session may replace it with an account of its
   * own before it writes.
   */
  outputAccount: Account;
  /**
   * The client's credentials, if the protocol authenticates the whole connection and not each request.
   * Invalid credentials may become valid after a token reload.
   */
  credentials: Credentials | undefined;
  /**
   * Every identity that this connection has authenticated as, if the protocol authenticates whole
   * connections. Requests started under an earlier one may still be active.
   */
  identities: readonly Identity[] = [];
  /** Time of the last read or completed write. Initially the time of connecting. */
  lastContactMs: number;
  /**
   * When the last write other than a keepalive started. `writeCount` is the number of writes that have
   * started.
   */
  lastWriteMs = -Infinity;
  writeCount = 0;
  /** Start time, time of the latest read and received size of the current incomplete frame. */
  incomplete: { readonly sinceMs: number; progressMs: number; bytes: number } | undefined;
  hasCompletedFrame = false;
  /** Whether backpressure has paused reading. */
  isPaused = false;
  isClosed = false;
  #session = FINISHED;
  /**
   * The connection's read buffers, smallest first. The last is in use, and its unprocessed input is between
   * `#start` and `#end`.
   */
  readonly #inputs: Uint8Array[] = [];
  #start = 0;
  #end = 0;
  #hasInputEnded = false;
  #nextWrite: ByteWriter | undefined;
  #currentWrite: ByteWriter | undefined;
  /** The number of the last write that has watch events, as `writeCount` counts it. */
  #lastEventWrite = -1;
  #lastWriteBytes = 0;
  #chargedOutputBytes = 0;
  #isFlushDue = false;
  #keptAliveMs = -Infinity;
  #cancelLinger: (() => void) | undefined;

  constructor(luid: string, stream: ByteStream, host: ConnectionHost) {
    this.luid = luid;
    this.stream = stream;
    this.host = host;
    this.lastContactMs = host.timers.now();
    this.account = this.outputAccount = new Account(host.pool.share(UNAUTHENTICATED), {
      evict: (reason) => host.evict(this, "capacity", reason),
    });
    stream.start(this);
    stream.read(host.readBuffers.adapt(this.#inputs, 0, true));
  }

  get session(): Session {
    return this.#session;
  }

  /** Replaces the session and closes the previous one. The new session gets the rest of the input. */
  set session(session: Session) {
    const previous = this.#session;
    this.#session = session;
    previous.close?.();
  }

  /** The buffer for the next write, to which the session appends its output. */
  get output(): ByteWriter {
    if (this.#nextWrite !== undefined) return this.#nextWrite;
    const { share } = this.outputAccount;
    const isMemoryLow = !share.isHalfFree || share.maxEventBytes < Infinity;
    return this.#nextWrite = this.host.writeBuffers.acquire(isMemoryLow);
  }

  /** The number of buffered output bytes, including the write in flight. */
  get unsentBytes(): number {
    return (this.#nextWrite?.length ?? 0) + (this.#currentWrite?.length ?? 0);
  }

  get hasUnsentEvents(): boolean {
    return this.#lastEventWrite >= this.writeCount + (this.#currentWrite === undefined ? 1 : 0);
  }

  /**
   * Marks the next write as containing watch events. Call it before adding events to `output`. For memory
   * accounting, all buffered output counts as events until that write has completed.
   */
  startEvents(): void {
    this.#lastEventWrite = this.writeCount + 1;
  }

  get isFlushDue(): boolean {
    return this.#isFlushDue;
  }

  /** Moves this connection's memory to the shares of another token. */
  chargeTo(holder: ShareHolder): void {
    for (const account of [this.account, this.outputAccount]) {
      account.moveTo(account.share.pool.share(holder));
    }
  }

  warn(kind: string, message: string): void {
    this.host.warn(kind, `${this.luid}: ${message}`, this.luid);
  }

  // Input

  onRead(byteCount: number | null): void {
    if (byteCount === null) {
      return this.#schedule(false, () => {
        this.#hasInputEnded = true;
        this.#session.receiveEnd?.();
        this.flush();
      });
    }
    this.#end = byteCount;
    this.#scheduleInput();
  }

  /**
   * Closes the connection after a socket error. The close goes through the scheduler, because a proxy that
   * fails ends thousands of connections together.
   */
  onError(): void {
    this.#schedule(false, () => this.close());
  }

  #scheduleInput(): void {
    this.isPaused = false;
    this.#schedule(this.#end >= SMALL_READ_BYTES, this.#processInput);
  }

  readonly #processInput = (): void => {
    const { host } = this;
    const input = this.#inputs.at(-1)!;
    let completedFrame = false;
    do {
      const start = this.#start;
      if (this.#session.isFinished) this.#start = this.#end;
      else if ((this.#nextWrite?.length ?? 0) < host.maxBufferedBytes) {
        this.#start = this.#session.receive(input, start, this.#end);
      }
      this.isPaused = this.#start === start;
      completedFrame ||= !this.#session.pendingBytes;
      host.scheduler.spend(STEP_COST_BYTES + this.#start - start);
      host.enforceMemoryLimit();
      if (this.isClosed) return;
    } while (this.#start < this.#end && !this.isPaused && host.scheduler.hasTime());
    this.recordRead(completedFrame, this.#session.pendingBytes ?? 0);
    if (this.isClosed || this.isPaused) return;
    if (this.#start < this.#end) return this.#scheduleInput();
    const buffer = host.readBuffers.adapt(this.#inputs, this.#end, this.#session.isAccepted === true);
    this.#start = this.#end = 0;
    this.stream.read(buffer);
  };

  /**
   * Records that input has been processed, and updates the incomplete frame's timing and memory charge. Only
   * an incomplete frame starts the frame timeout. Input that this node has not processed yet does not, so
   * that the node's own delay cannot time a client out.
   */
  recordRead(completedFrame: boolean, pendingBytes: number): void {
    const deltaBytes = pendingBytes - (this.incomplete?.bytes ?? 0);
    const progressMs = this.lastContactMs = this.host.timers.now();
    const sinceMs = completedFrame ? progressMs : this.incomplete?.sinceMs ?? progressMs;
    this.hasCompletedFrame ||= completedFrame;
    this.incomplete = pendingBytes === 0 ? undefined : { sinceMs, progressMs, bytes: pendingBytes };
    this.account.charge(deltaBytes);
    this.host.onInput(this, deltaBytes);
  }

  // Output

  /**
   * Schedules a `flush`. It is deferred, so that all responses that are ready in this iteration share one
   * write.
   */
  wake(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.host.timers.soon(this.#scheduleFlush);
  }

  readonly #scheduleFlush = (): void => this.#schedule(this.#lastWriteBytes > SMALL_WRITE_BYTES, this.flush);

  /**
   * Pulls from the session and writes, unless a write is in flight. Then resumes the input if that was
   * paused.
   */
  readonly flush = (): void => {
    if (this.isClosed) return;
    if (this.#currentWrite === undefined) this.#write();
    this.#isFlushDue = false;
    this.chargeOutput();
    const session = this.#session;
    if (session.isFinished && this.#currentWrite === undefined) {
      if (this.#hasInputEnded || !(session.expectsInput || this.#start < this.#end)) return this.close();
      this.#cancelLinger ??= this.host.timers.after(LINGER_MS, () => this.close());
    }
    this.host.enforceMemoryLimit();
    if (this.isPaused) this.#scheduleInput();
  };

  #write(): void {
    this.#session.fill?.();
    const writer = this.#nextWrite;
    this.#nextWrite = undefined;
    this.#lastWriteBytes = writer?.length ?? 0;
    if (writer === undefined) return;
    if (writer.length === 0) return this.host.writeBuffers.release(writer);
    this.#currentWrite = writer;
    this.lastWriteMs = this.host.timers.now();
    this.writeCount++;
    this.host.scheduler.spend(STEP_COST_BYTES + writer.length);
    this.stream.write(writer.view());
  }

  onWritten(bytesLeft: number): void {
    this.outputAccount.stalledMs = 0;
    if (bytesLeft > 0 || this.#currentWrite === undefined) return;
    // Restart the idle timeout: a client that was waiting for this write was not idle.
    this.lastContactMs = this.host.timers.now();
    this.host.writeBuffers.release(this.#currentWrite);
    this.#currentWrite = undefined;
    this.wake();
  }

  /** Accounts for the output now, rather than at the next flush. */
  chargeOutput(): void {
    const bytes = this.isClosed ? 0 : estimateMemory(this.#nextWrite) + estimateMemory(this.#currentWrite);
    const deltaBytes = bytes - this.#chargedOutputBytes;
    this.#chargedOutputBytes = bytes;
    this.outputAccount.charge(deltaBytes);
    this.outputAccount.eventBytes = this.hasUnsentEvents ? bytes : 0;
  }

  // Keepalive

  get quietSinceMs(): number {
    return Math.max(this.lastContactMs, this.#keptAliveMs);
  }

  /**
   * Makes a quiet connection carry traffic. No response is awaited: the kernel of a paused client still
   * acknowledges it, whereas TCP fails the socket if the host has vanished.
   */
  keepAlive(): void {
    this.#keptAliveMs = this.host.timers.now();
    this.host.scheduler.run("background", () => this.guard(() => this.#sendKeepAlive()));
  }

  #sendKeepAlive(): void {
    this.stream.enableKeepAlive?.();
    if (this.#session.ping === undefined || this.unsentBytes > 0 || this.#isFlushDue) return;
    const { lastWriteMs } = this;
    this.#session.ping();
    this.flush();
    // Restore the time of the last write. A recent write protects a connection from eviction, and a ping must
    // not.
    this.lastWriteMs = lastWriteMs;
  }

  // Closing

  /** Stops accepting requests, and closes once the open ones have their responses. */
  shutdown(): void {
    if (this.#session.shutdown === undefined) return this.close();
    this.#session.shutdown();
    this.wake();
  }

  /** Ends the session, and closes once the buffered output and `lastBytes` have been sent. */
  finish(lastBytes: Uint8Array): void {
    if (this.isClosed) return;
    this.session = FINISHED;
    this.output.raw(lastBytes);
    this.flush();
  }

  /** Closes the connection immediately, and discards unsent output. Idempotent. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.stream.close();
    this.#cancelLinger?.();
    this.host.onClose(this);
    this.session = FINISHED;
    this.host.readBuffers.release(this.#inputs);
    // Free the write buffers instead of returning them to the pool: the OS may still be reading the write in
    // flight.
    for (const writer of [this.#nextWrite, this.#currentWrite]) if (writer !== undefined) free(writer);
    this.#nextWrite = this.#currentWrite = undefined;
    this.chargeOutput();
    this.account.charge(-(this.incomplete?.bytes ?? 0));
  }

  #schedule(isLarge: boolean, work: () => void): void {
    const { scheduler } = this.host;
    const run = () => this.guard(work);
    if (this.#session.isRaft) {
      if (this.#end <= LONE_MESSAGE_BYTES) scheduler.runNow("raft", run);
      else scheduler.run("raft", run);
    } else if (isLarge && !scheduler.hasTime("request")) scheduler.runLater("bulk", run);
    else scheduler.run("request", run);
  }

  /**
   * Runs `work` unless the connection has closed. If `work` throws, this reports the error and closes the
   * connection, so that a bug that a client can trigger affects only that client.
   */
  guard(work: () => void): void {
    try {
      if (!this.isClosed) work();
    } catch (error) {
      this.host.onFailure(this, error);
      this.close();
    }
  }
}

function estimateMemory(writer: ByteWriter | undefined): number {
  return writer === undefined ? 0 : Math.max(writer.capacity, MEMORY_PER_BYTE * writer.length);
}
