/**
 * A stream with a single watch by version, for the JSON API, Deno KV and long polls.
 *
 * @module
 */
import { type ClientResponse, formatVersionstamp, type Watch as WatchQuery } from "../../packraft/mod.ts";
import type { Identity } from "../auth/mod.ts";
import { clientClosed, CompactedError, encodeQuery, toClientError } from "../calls/mod.ts";
import type { LoggedChange, WatchCursor, WatchSubscription } from "../kv/mod.ts";
import { Watch, WatchSet } from "../runtime/mod.ts";
import type { WatchStream } from "../replica/mod.ts";
import type { ReplicaReader } from "./replica_reader.ts";

const CACHE_BYTES = 4 * 1024 * 1024;
const CACHE_ENTRY_BYTES = 256;
/**
 * The event cache is cleared when an event is added more than this long after the last clearing. Watchers
 * that keep up have received their events by then, so older events would only hold memory.
 */
const CACHE_LIFETIME_MS = 2_000;
/**
 * How many log positions the event cache remembers as requested. It is about as many events as the cache can
 * hold, and a prime, because positions in the watch buffer advance by the size of a change.
 */
const REQUEST_SLOTS = 16_381;
/** The most changes that a watch reads in one scheduler slice, which is less than a millisecond of work. */
const SLICE_CHANGES = 128;
/**
 * The CPU cost that is charged to the scheduler's time budget for each watch message, as the number of bytes
 * that take as long to process. A message runs a chain of promises that the scheduler cannot time, and one
 * write can wake 100,000 watches.
 */
const MESSAGE_COST_BYTES = 4 * 1024;
/**
 * The approximate limit on keepalives from all idle watch streams together. A stream's interval grows to
 * respect it, but only up to `MAX_KEEP_ALIVE_MS`, which is within the timeout of a typical proxy.
 */
const KEEP_ALIVES_PER_SECOND = 2_000;
const MAX_KEEP_ALIVE_MS = 25_000;

/**
 * Encodes a watch's changes as the messages of one API. Both methods run in one scheduler step, during which
 * bytes from the store stay valid.
 */
export interface WatchEncoder<Message> {
  /**
   * Adds a change to the current message, advances the cursor and returns true. Returning false leaves the
   * change for the next message. Without this method, changes are only counted.
   */
  add?(change: LoggedChange, cursor: WatchCursor): boolean;
  /**
   * Completes the current message. Returns undefined if there is nothing to send.
   *
   * @param progressVersion all changes up to this version have been added; 0 if more are pending
   */
  finish(changeCount: number, progressVersion: number, isProgressDue: boolean): Message | undefined;
}

export class StoreWatch<Message extends object | boolean | number> extends Watch<Message> {
  readonly #reader: ReplicaReader;
  readonly #stream: WatchStream;
  readonly #encoder: WatchEncoder<Message>;
  readonly #set: WatchSet<0, Message>;
  #resume: (() => void) | undefined;

  /**
   * @param keepAliveMs how long the stream may stay silent, or longer on a node with very many watches; 0 for
   * no keepalives
   */
  constructor(
    reader: ReplicaReader,
    identity: Identity,
    query: WatchQuery,
    encoder: WatchEncoder<Message>,
    keepAliveMs = 0,
  ) {
    super(keepAliveMs > 0);
    const { backend, platform } = this.#reader = reader;
    const stream = backend.subscribe(identity, {
      type: "SubscribeRequest",
      query: encodeQuery("watch", query),
    });
    if (stream === undefined || "type" in stream) throw toError(stream);
    this.#stream = stream;
    this.#encoder = encoder;
    const getTickMs = () =>
      Math.max(
        keepAliveMs,
        Math.min(MAX_KEEP_ALIVE_MS, 1_000 * backend.watchCount / KEEP_ALIVES_PER_SECOND),
      ) /
      2;
    this.#set = new WatchSet(platform, () => this.#resume?.(), getTickMs);
    this.#set.add(0, this);
    stream.onEvents = () => this.markReady();
    backend.watchCount++;
  }

  /**
   * Waits for the next message, or resolves to undefined once the watch is closed. Rejects with a
   * `CompactedError`, or if the node is cut off from its cluster.
   */
  async next(): Promise<Message | undefined> {
    while (!this.isRemoved) {
      if (!this.#set.hasReady) await new Promise<void>((resume) => this.#resume = resume);
      const message = await this.#reader.runSlice("bulk", () => this.#set.take());
      if (message !== "paused" && message !== undefined) return message;
    }
  }

  /** Makes the watch call its encoder again, even if nothing has changed. */
  markReady(): void {
    this.#set.markReady(this);
  }

  override read(isProgressDue: boolean): Message | undefined {
    const stream = this.#stream;
    const encoder = this.#encoder;
    const { cursor } = stream.subscription as WatchSubscription;
    if (cursor.isClosed) return void this.close();
    this.#reader.backend.scheduler.spend(MESSAGE_COST_BYTES);
    let change = cursor.peek();
    let count = 0;
    for (; typeof change === "object" && count < SLICE_CHANGES; change = cursor.peek(), count++) {
      if (encoder.add === undefined) cursor.advance(change);
      else if (!encoder.add(change, cursor)) break;
    }
    if (change === "compacted" && count === 0) {
      throw new CompactedError(formatVersionstamp(cursor.source.compactedVersion));
    }
    const progressVersion = stream.finishRead(change === "idle", count);
    if (typeof progressVersion !== "number") throw toError(progressVersion);
    this.state = stream.hasEvents ? "ready" : "idle";
    return encoder.finish(count, progressVersion, isProgressDue);
  }

  /** Idempotent. */
  override close(): void {
    if (this.#set.remove(0) === undefined) return;
    this.#stream.close();
    this.#reader.backend.watchCount--;
    this.#resume?.();
  }
}

function toError(response: ClientResponse | undefined): Error {
  return response?.type === "ErrorResponse" ? toClientError(response) : clientClosed();
}

/** Recently encoded events, for the other watchers that get the same bytes. */
export class EventCache<Event extends { readonly length: number }> {
  readonly #events = new Map<number | string, Event>();
  readonly #nowMs: () => number;
  /** The positions that `isWorthCaching` saw last, each in the slot given by its remainder. */
  #requested: Float64Array | undefined;
  #sizeBytes = 0;
  #clearedMs = -Infinity;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /**
   * Records that a watcher needs the change at a log position, and returns whether it should use the cache.
   * Caching costs more than encoding a small event, which a watcher that replays alone would never get back.
   * So the cache is only for the first event of a message, and for events that another watcher recently
   * needed. A wrong result only wastes work, so the positions of different logs need not be told apart.
   */
  isWorthCaching(position: number, isFirstInMessage: boolean): boolean {
    if (isFirstInMessage) return true;
    const requested = this.#requested ??= new Float64Array(REQUEST_SLOTS);
    const slot = position % REQUEST_SLOTS;
    const isRepeated = requested[slot] === position;
    requested[slot] = position;
    return isRepeated;
  }

  get(id: number | string): Event | undefined {
    return this.#events.get(id);
  }

  add(id: number | string, event: Event): Event {
    const nowMs = this.#nowMs();
    if (this.#sizeBytes > CACHE_BYTES || nowMs - this.#clearedMs > CACHE_LIFETIME_MS) {
      this.#events.clear();
      this.#sizeBytes = 0;
      this.#clearedMs = nowMs;
    }
    this.#sizeBytes += CACHE_ENTRY_BYTES + (typeof id === "string" ? id.length : 0) + event.length;
    this.#events.set(id, event);
    return event;
  }
}
