/**
 * Accounts for one token's watches and other long-lived streams, of any protocol, and ends them when it is revoked.
 *
 * What a stream holds while it is idle is charged to one pool, and its unsent events to another. A token that has as
 * many watches as it may therefore still receives their events.
 *
 * @module
 */
import type { Holder, NodeLimits, Pool, Share } from "../../../runtime/mod.ts";
import { HttpError, type HttpRequest, overloaded } from "../../../net/http/mod.ts";
import type { Clock } from "./clock.ts";

/** An idle stream with at most one cursor, excluding its keys and what the transport charges. */
const STREAM_BYTES = 6 * 1024;
/** Small messages, such as keepalives, need nothing from the event pool. */
const FREE_EVENT_BYTES = 1024;
/** Events are charged in these units, so that most do not touch the pool. */
const BLOCK_BYTES = 4 * 1024;
const EVICTION_INTERVAL_MS = 500;

/** Shared by the streams of all tokens. */
export interface StreamPools {
  readonly watches: Pool;
  readonly events: Pool;
  readonly limits: Pick<NodeLimits, "frameTimeoutMs" | "idleTimeoutMs">;
}

export class Streams {
  readonly watches: Share;
  readonly events: Share;
  readonly #limits: StreamPools["limits"];
  readonly #clock: Clock;
  /** Includes streams that have ended but whose last frame is unsent. */
  readonly #accounts = new Set<StreamAccount>();
  #nextEvictionMs = -Infinity;
  #isClosed = false;

  constructor(holder: Holder, { watches, events, limits }: StreamPools, clock: Clock) {
    this.watches = watches.share(holder);
    this.events = events.share(holder);
    this.#limits = limits;
    this.#clock = clock;
  }

  /**
   * Charges a stream until its request closes.
   *
   * @param end called if the node shuts down or the token is revoked
   * @param retainedBytes its keys, and whatever else depends on the request
   * @throws {HttpError} if it exceeds the token's share
   */
  open(request: HttpRequest, end: () => void, retainedBytes = 0): StreamAccount {
    if (this.#isClosed) throw new HttpError("notDone", "this node is not accepting new watches");
    const account = new StreamAccount(this, request, end);
    account.reserve(STREAM_BYTES + retainedBytes);
    request.keepOpen(this.watches);
    this.#accounts.add(account);
    request.onClose(() => {
      this.#accounts.delete(account);
      account.close();
    });
    return account;
  }

  /** Called while events wait for memory. Cancels the streams that hold some and send nothing. */
  evictStalled(): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs < this.#nextEvictionMs) return;
    this.#nextEvictionMs = nowMs + EVICTION_INTERVAL_MS;
    const { frameTimeoutMs } = this.#limits;
    for (const account of this.#accounts) {
      if (account.measureStallMs(nowMs) <= frameTimeoutMs) continue;
      account.request.abort(`unread for ${frameTimeoutMs / 1_000} s, and ${this.events.describeLimit()}`);
    }
  }

  /** Ends all streams and rejects new ones. */
  close(): void {
    this.#isClosed = true;
    for (const { end } of this.#accounts) end();
  }

  /** Ends all streams because their token was revoked. A client that never drains them would hold memory forever. */
  revoke(): void {
    this.close();
    const { idleTimeoutMs } = this.#limits;
    const reason = `watch still unread ${idleTimeoutMs / 1_000} s after its token was revoked`;
    for (const { request } of this.#accounts) {
      request.onClose(this.#clock.after(idleTimeoutMs, () => request.abort(reason)));
    }
  }
}

/** The memory of one stream. Positive amounts are charged and negative ones released. */
export class StreamAccount {
  readonly #streams: Streams;
  #retainedBytes = 0;
  #eventBytes = 0;
  #blockCount = 0;
  #stalledSinceMs: number | undefined;
  #isClosed = false;

  constructor(streams: Streams, readonly request: HttpRequest, readonly end: () => void) {
    this.#streams = streams;
  }

  /** For a watch. @throws {HttpError} if it exceeds the token's share, in which case nothing is charged */
  reserve(deltaBytes: number): void {
    const { watches } = this.#streams;
    if (deltaBytes > Math.max(0, watches.available)) throw overloaded(watches);
    this.retain(deltaBytes);
  }

  /** For input that has already been received. */
  retain(deltaBytes: number): void {
    if (this.#isClosed) return;
    this.#retainedBytes += deltaBytes;
    this.#streams.watches.adjust(deltaBytes);
  }

  /** For unsent events. Returns false, and charges nothing, if they must wait. */
  tryCharge(deltaBytes: number): boolean {
    if (this.#isClosed) return true;
    const { events } = this.#streams;
    const blockCount = Math.floor(
      (this.#eventBytes + deltaBytes + BLOCK_BYTES - FREE_EVENT_BYTES - 1) / BLOCK_BYTES,
    );
    if (blockCount > this.#blockCount && !events.hasCapacity) {
      queueMicrotask(() => this.#streams.evictStalled()); // it may close the caller's stream
      return false;
    }
    if (blockCount !== this.#blockCount) events.adjust((blockCount - this.#blockCount) * BLOCK_BYTES);
    this.#blockCount = blockCount;
    this.#eventBytes += deltaBytes;
    this.#stalledSinceMs = undefined;
    return true;
  }

  /** How long it has held part of the event pool without sending, counted from the first call that saw this. */
  measureStallMs(nowMs: number): number {
    if (this.#blockCount === 0) return 0;
    this.request.onProgress ??= () => this.#stalledSinceMs = undefined;
    return nowMs - (this.#stalledSinceMs ??= nowMs);
  }

  close(): void {
    this.retain(-this.#retainedBytes);
    this.tryCharge(-this.#eventBytes);
    this.#isClosed = true;
  }
}
