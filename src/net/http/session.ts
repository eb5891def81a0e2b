/**
 * A connection to the HTTP port. Its first bytes select HTTP/1.1 or HTTP/2.
 *
 * @module
 */
import type { ByteWriter } from "../../../packraft/mod.ts";
import type { Account, Scheduler } from "../../runtime/mod.ts";
import type { Connection, HttpCertificate, Session } from "../mod.ts";
import type { Exchange, Framing, SessionHost } from "./exchange.ts";
import { Http1Session } from "./http1.ts";
import { Http2Session } from "./http2.ts";
import { PREFACE } from "./http2_frames.ts";

/**
 * The first bytes of HTTP/2's connection preface, which identify the protocol: no HTTP/1.1 method starts like
 * this.
 */
const HTTP2_PREFIX = PREFACE.subarray(0, 3);
/**
 * How long after its last write an idle connection that holds a slot is protected from eviction. A client
 * that was just served may be sending its next request, and if the connection closed, it could not tell
 * whether that request was applied.
 */
const REUSE_GRACE_MS = 1_000;

/** The server, as its connections see it. */
export interface HttpHost {
  readonly idleTimeoutMs: number;
  formatDate(): string;
  hasQueue(): boolean;
  onRequest(session: HttpSession, exchange: Exchange): void;
}

export class HttpSession implements Session, SessionHost {
  readonly connection: Connection;
  readonly account: Account;
  readonly scheduler: Scheduler;
  readonly peerHost: string;
  readonly certificate: HttpCertificate | undefined;
  /**
   * Whether the connection holds one of the port's slots for authenticated connections. A queued connection
   * has authenticated and is waiting for a slot, and its input is not processed.
   */
  state: "unauthenticated" | "queued" | "holdingSlot" = "unauthenticated";
  /**
   * The number of requests whose handler is running. `responseCount` and `streamingCount` count the finite
   * and the open-ended responses that are being sent.
   */
  handlerCount = 0;
  responseCount = 0;
  streamingCount = 0;
  /** The number of open-ended responses in progress for requests without a token. */
  unauthenticatedStreamCount = 0;
  readonly #host: HttpHost;
  #framing: Framing | undefined;
  /** How much of `HTTP2_PREFIX` has arrived. */
  #prefixBytes = 0;

  constructor(connection: Connection, certificate: HttpCertificate | undefined, host: HttpHost) {
    this.connection = connection;
    this.account = connection.account;
    this.scheduler = connection.host.scheduler;
    this.peerHost = connection.stream.remoteHost;
    this.certificate = certificate;
    this.#host = host;
  }

  // Called by the connection

  get pendingBytes(): number {
    return this.#framing?.pendingBytes ?? this.#prefixBytes;
  }

  get isFinished(): boolean | undefined {
    return this.#framing?.isFinished;
  }

  get expectsInput(): boolean | undefined {
    return this.#framing?.expectsInput;
  }

  get isAccepted(): boolean {
    return this.state === "holdingSlot";
  }

  /**
   * Whether the client may be waiting for a response, which protects the connection from eviction. Clients
   * resend a write whose response was lost.
   */
  get hasPendingResponses(): boolean {
    if (this.state !== "holdingSlot") return this.state === "queued";
    const { unsentBytes, isFlushDue, lastWriteMs } = this.connection;
    const isSending = this.responseCount + this.streamingCount + unsentBytes > 0;
    const graceMs = isSending ? this.#host.idleTimeoutMs : REUSE_GRACE_MS;
    return this.handlerCount > 0 || isFlushDue || this.now() < lastWriteMs + graceMs;
  }

  receive(bytes: Uint8Array, start: number, end: number): number {
    if (this.#framing === undefined) {
      // Detect HTTP/2 by its connection preface. Clients send it whether or not they negotiated h2 with ALPN.
      const matches = bytes[start] === HTTP2_PREFIX[this.#prefixBytes];
      if (matches && this.#prefixBytes < HTTP2_PREFIX.length - 1) return (this.#prefixBytes++, start + 1);
      this.#framing = matches ? new Http2Session(this) : new Http1Session(this);
      if (this.#prefixBytes > 0) this.#framing.receive(HTTP2_PREFIX, 0, this.#prefixBytes);
    }
    return this.state === "queued" ? start : this.#framing.receive(bytes, start, end);
  }

  receiveEnd(): void {
    this.#framing?.receiveEnd?.();
    this.shutdown();
  }

  fill(): void {
    this.#framing?.fill?.();
  }

  ping(): void {
    this.#framing?.ping?.();
  }

  shutdown(): void {
    if (this.#framing === undefined) this.connection.close();
    else this.#framing.shutdown?.();
  }

  close(): void {
    this.#framing?.close?.();
  }

  // Called by the HTTP/1.1 and HTTP/2 code, and by request handlers

  get output(): ByteWriter {
    return this.connection.output;
  }

  get date(): string {
    return this.#host.formatDate();
  }

  get isSlotWanted(): boolean {
    return this.state === "holdingSlot" && this.#host.hasQueue();
  }

  get isMultiplexed(): boolean {
    return this.#framing instanceof Http2Session;
  }

  now(): number {
    return this.connection.host.timers.now();
  }

  wake(): void {
    this.connection.wake();
  }

  onRequest(exchange: Exchange): void {
    this.#host.onRequest(this, exchange);
  }

  warn(kind: string, message: string): void {
    this.connection.warn(kind, message);
  }
}
