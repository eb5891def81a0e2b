/**
 * The outbound connection to one peer. It opens on demand and closes after an idle period (the linger).
 * Without the linger, every message would cost a connection and leave a port in TIME_WAIT for a minute.
 *
 * Connections are stateless, so any message may use a new one. The link reconnects when the peer has closed
 * the connection or gone silent. After a partition heals, an old connection looks open but is stuck in TCP
 * retransmission backoff, whereas a new one works immediately.
 *
 * On an open connection, `send` writes to the socket synchronously, so the peer can process the message while
 * this node waits for its own fsync.
 *
 * A link never blocks its caller. It drops what it cannot deliver, which Raft tolerates. Each peer has its
 * own bounded queue, so a dead or slow peer does not affect the others.
 *
 * @module
 */
import { ByteWriter, PacketReader } from "../../../packraft/mod.ts";
import type { ByteStream, Platform, SocketError, StreamHandler } from "../../runtime/mod.ts";

/**
 * Maximum connection age, in multiples of `stallMs`; an older one is replaced at the next lull. Only
 * reconnecting reveals that a host name now resolves to a different host, or to two.
 */
const MAX_AGE_FACTOR = 5;
/**
 * The maximum age of a TLS connection, in multiples of `stallMs`. It is longer than without TLS, because
 * handshakes are expensive and the certificate already identifies the peer.
 */
const MAX_TLS_AGE_FACTOR = 60;
const QUIET_MS = 20;
/**
 * The lowest assumed rate at which the socket buffer drains. It is used to estimate when a completed write
 * has actually been sent.
 */
const MIN_BYTES_PER_MS = 1_000;
/**
 * The connect timeout, in multiples of `stallMs`: TLS takes two round trips, and either host may pause. This
 * does not delay recovery from a partition, because TCP repeats its SYN after a second.
 */
const CONNECT_FACTOR = 2;
/**
 * The write timeout while the peer keeps responding, in multiples of `stallMs`. It is long because a full
 * socket buffer reports progress only every megabyte or so.
 */
const SLOW_WRITE_FACTOR = 5;
/**
 * The size of a link's read buffer. A rejection is the only thing that a peer ever sends on an outbound
 * connection.
 */
const MAX_REJECTION_BYTES = 1024;
/** A buffer that grew beyond this during a burst is not reused. */
const MAX_REUSED_BUFFER_BYTES = 4 * 1024 * 1024;

export interface PeerLinkOptions {
  readonly host: string;
  readonly port: number;
  readonly platform: Pick<Platform, "now" | "after" | "connect">;
  /** How long an idle connection stays open. 0 makes the link strictly one-shot. */
  readonly lingerMs: number;
  /** Timeout for lack of contact from the peer. The other timeouts are multiples of it. */
  readonly stallMs: number;
  readonly maxQueuedBytes: number;
  /** Returns an error message if the remote side is not the intended node. */
  readonly verifyPeer?: (stream: ByteStream) => string | undefined;
  /**
   * Called when messages are dropped. `messageCount` is an upper bound: part of a failed write may have
   * arrived.
   */
  readonly onLoss: (reason: string, messageCount: number, code?: string) => void;
  /** In one-shot mode, called when a connection has written its messages and closed. */
  readonly onOneShot?: ((messageCount: number) => void) | undefined;
}

export class PeerLink implements StreamHandler {
  readonly #options: PeerLinkOptions;
  #queue = new ByteWriter();
  #queuedCount = 0;
  readonly #unsentListeners: (() => void)[] = [];
  /** The write in flight. It is swapped with `#queue`, so that sending does not allocate. */
  #currentWrite = new ByteWriter();
  #isClosed = false;
  #stream: ByteStream | undefined;
  /** Set while a connection attempt is in progress. */
  #cancelConnect: (() => void) | undefined;
  /** Number of messages in the write in flight. */
  #inFlightCount = 0;
  /** Number of messages that the current connection has written. */
  #writtenCount = 0;
  /** When a write last started or made progress. */
  #lastWriteMs = 0;
  /** When the peer last sent a message on any connection, or when this connection opened. */
  #lastContactMs = 0;
  /** When the last connection attempt ended. `#connectMs` is how long the last successful one took. */
  #openedMs = 0;
  #connectMs = 0;
  /** When the bytes written so far have presumably left the socket buffer. */
  #drainedMs = 0;
  #cancelTimer: (() => void) | undefined;
  readonly #rejection: Uint8Array;

  constructor(options: PeerLinkOptions) {
    this.#options = options;
    this.#rejection = new Uint8Array(options.lingerMs > 0 ? MAX_REJECTION_BYTES : 0);
  }

  /**
   * Sends a frame on a best-effort basis. The frame is copied before this returns.
   *
   * @param onUnsent called if the frame is dropped before any of it was written, so that it cannot arrive
   */
  send(frame: Uint8Array, onUnsent?: () => void): void {
    if (this.#isClosed) return onUnsent?.();
    if (this.#queue.length + frame.length > this.#options.maxQueuedBytes) {
      this.#options.onLoss(`send queue is full (${this.#queue.length} B)`, 1);
      return onUnsent?.();
    }
    if (onUnsent !== undefined) this.#unsentListeners.push(onUnsent);
    this.#queue.raw(frame);
    this.#queuedCount++;
    if (this.#inFlightCount > 0) return;
    const nowMs = this.#options.platform.now();
    if (this.#stream !== undefined && this.#isPeerSilent(nowMs)) this.#disconnect();
    // Keep using an old connection until its replacement is open. On a slow link, a pause in heartbeats while
    // reconnecting would cause an election.
    const needsConnection = this.#stream === undefined || this.#isDueForReplacement(nowMs);
    if (needsConnection && this.#cancelConnect === undefined) this.#connect();
    if (this.#stream !== undefined) this.#write(this.#stream);
  }

  /**
   * Whether the peer has been silent for so long that the connection should be reopened. The timeout allows
   * for the round trip, and for the connection that the peer must open to respond.
   */
  #isPeerSilent(nowMs: number): boolean {
    return nowMs - this.#lastContactMs > this.#options.stallMs + 2 * this.#connectMs;
  }

  /**
   * Whether the connection has reached its maximum age and is quiet. Replacing it must wait for a lull,
   * because switching connections could reorder messages, and the peer rejects out-of-order appends.
   */
  #isDueForReplacement(nowMs: number): boolean {
    const ageFactor = this.#stream?.verification === undefined ? MAX_AGE_FACTOR : MAX_TLS_AGE_FACTOR;
    return nowMs - this.#openedMs > this.#options.stallMs * ageFactor && nowMs - this.#drainedMs > QUIET_MS;
  }

  /** Records that the peer is alive and reachable. */
  recordContact(): void {
    this.#lastContactMs = this.#options.platform.now();
  }

  report(): { isOpen: boolean; messageCount: number; bytes: number } {
    return {
      isOpen: this.#stream !== undefined,
      messageCount: this.#queuedCount + this.#inFlightCount,
      bytes: this.#queue.length,
    };
  }

  /** Drops the queue, and closes the connection or stops connecting. */
  close(): void {
    this.#isClosed = true;
    this.#dropQueue();
    this.#cancelConnect?.();
    this.#disconnect();
  }

  #connect(): void {
    const { platform, host, port, stallMs } = this.#options;
    const startMs = platform.now();
    const timeoutMs = stallMs * CONNECT_FACTOR;
    const cleanUp = () => {
      this.#openedMs = platform.now();
      cancelTimeout();
      this.#cancelConnect = undefined;
    };
    const cancelTimeout = platform.after(timeoutMs, () => {
      this.#cancelConnect?.();
      this.#fail(`connect timed out after ${timeoutMs} ms`);
    });
    const cancel = platform.connect(host, port, {
      onConnect: (stream) => {
        cleanUp();
        this.#connectMs = this.#openedMs - startMs;
        this.#onConnect(stream);
      },
      onError: (reason) => {
        cleanUp();
        this.#fail(reason.message, reason.code);
      },
    });
    this.#cancelConnect = () => {
      cleanUp();
      cancel();
    };
  }

  #onConnect(stream: ByteStream): void {
    // If the old connection became busy while this replacement was connecting, discard the replacement and
    // try again later. Switching now could reorder messages.
    const isBusy = this.#inFlightCount > 0 || this.#drainedMs > this.#openedMs + QUIET_MS;
    if (this.#stream !== undefined && isBusy) return stream.close();
    this.#disconnect();
    this.#stream = stream;
    this.#writtenCount = 0;
    this.#lastContactMs = this.#openedMs;
    stream.start(this);
    const problem = this.#options.verifyPeer?.(stream);
    if (problem !== undefined) return this.#fail(`peer verification failed: ${problem}`);
    // Keep a read pending, to notice when the peer closes the connection. Otherwise the next message would be
    // written to the closed connection and lost.
    if (this.#options.lingerMs > 0) stream.read(this.#rejection);
    this.#write(stream);
    this.#armTimer();
  }

  #write(stream: ByteStream): void {
    if (this.#queuedCount === 0) return;
    const frames = this.#queue;
    this.#queue = this.#currentWrite;
    this.#currentWrite = frames;
    this.#lastWriteMs = this.#options.platform.now();
    this.#drainedMs = Math.min(
      Math.max(this.#drainedMs, this.#lastWriteMs) + frames.length / MIN_BYTES_PER_MS,
      this.#lastWriteMs + this.#options.stallMs * SLOW_WRITE_FACTOR,
    );
    this.#inFlightCount = this.#queuedCount;
    this.#queuedCount = this.#unsentListeners.length = 0;
    this.#armTimer();
    stream.write(frames.view());
  }

  onWritten(bytesLeft: number): void {
    this.#lastWriteMs = this.#options.platform.now();
    if (bytesLeft > 0) return;
    this.#writtenCount += this.#inFlightCount;
    this.#inFlightCount = 0;
    this.#currentWrite = resetWriter(this.#currentWrite);
    if (this.#queuedCount > 0 && this.#stream !== undefined) this.#write(this.#stream);
    else if (this.#options.lingerMs === 0) {
      this.#disconnect();
      this.#options.onOneShot?.(this.#writtenCount);
    }
  }

  /** A read completes only on EOF or with a rejection. */
  onRead(byteCount: number | null): void {
    if (byteCount !== null) this.#fail(parseRejection(this.#rejection.subarray(0, byteCount)));
    else if (this.#inFlightCount === 0) this.#disconnect();
    else this.#fail("connection closed by peer", "EPIPE");
  }

  onError(reason: SocketError): void {
    if (this.#inFlightCount === 0) this.#disconnect();
    else this.#fail(reason.message, reason.code);
  }

  #fail(reason: string, code?: string): void {
    // Count at least one lost message even if none is queued or in flight: the peer may have rejected a
    // message whose write had already completed.
    const lostCount = Math.max(1, this.#queuedCount + this.#inFlightCount);
    this.#dropQueue();
    this.#disconnect();
    if (!this.#isClosed) this.#options.onLoss(reason, lostCount, code);
  }

  #disconnect(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    // Allocate a new buffer, because the socket may still be reading the old one for the write in flight.
    if (this.#inFlightCount > 0) this.#currentWrite = new ByteWriter();
    this.#inFlightCount = 0;
    this.#stream?.close();
    this.#stream = undefined;
  }

  /**
   * Handles the linger and the write timeout with one self-renewing timer. A timer per message would cost as
   * much as sending it.
   */
  #armTimer(): void {
    if (this.#cancelTimer !== undefined || this.#stream === undefined) return;
    const { lingerMs, platform } = this.#options;
    const idleMs = platform.now() - this.#lastWriteMs;
    const remainingMs = this.#inFlightCount > 0 || lingerMs === 0
      ? this.#writeTimeoutMs - idleMs
      : lingerMs - idleMs;
    // Never sleep longer than `lingerMs`: the write in flight may finish at any moment, and the connection
    // must close once it has then been idle for that long.
    const delayMs = lingerMs === 0 ? remainingMs : Math.min(remainingMs, lingerMs);
    this.#cancelTimer = platform.after(Math.max(1, delayMs), () => {
      this.#cancelTimer = undefined;
      if (this.#stream === undefined) return;
      const currentIdleMs = platform.now() - this.#lastWriteMs;
      if (this.#inFlightCount > 0 && currentIdleMs >= this.#writeTimeoutMs) {
        this.#fail(`write stalled for ${Math.round(this.#writeTimeoutMs)} ms`);
      } else if (this.#inFlightCount === 0 && currentIdleMs >= lingerMs) this.#disconnect();
      else this.#armTimer();
    });
  }

  get #writeTimeoutMs(): number {
    const { stallMs } = this.#options;
    return Math.min(
      Math.max(0, this.#lastContactMs - this.#lastWriteMs) + stallMs,
      stallMs * SLOW_WRITE_FACTOR,
    );
  }

  #dropQueue(): void {
    this.#queue = resetWriter(this.#queue);
    this.#queuedCount = 0;
    for (const onUnsent of this.#unsentListeners.splice(0)) onUnsent();
  }
}

function resetWriter(writer: ByteWriter): ByteWriter {
  if (writer.length > MAX_REUSED_BUFFER_BYTES) return new ByteWriter();
  writer.reset();
  return writer;
}

function parseRejection(bytes: Uint8Array): string {
  const reader = new PacketReader({ families: ["response"], copiesPackets: true });
  try {
    reader.push(bytes);
    const message = reader.next()?.message;
    if (message?.type === "ErrorResponse") return message.message;
  } catch {
    // Not a packraft response.
  } finally {
    reader.close();
  }
  return "unexpected response; check that this is a peer port";
}
