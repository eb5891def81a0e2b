/**
 * The order of a client's unfinished writes (docs/internals/design/client.md).
 *
 * Each attempt names the write that it must follow, and the cluster applies it only after that one. That is
 * what guarantees the order. The client also holds back an attempt that would overtake its predecessor, but
 * only to save a log entry and a round trip.
 *
 * @module
 */
import { encodeAfter } from "../../../packraft/mod.ts";
import { isSameServer, type Route } from "../transport/platform.ts";

/** The ordered writes that have neither succeeded nor failed, as a linked list in call order. */
export class WriteOrder<Write = unknown> {
  first: Place<Write> | undefined;
  last: Place<Write> | undefined;
  size = 0;
  /** The number of attempts that the writes have made. */
  attemptCount = 0;
  /** Attempts up to this number may be out of order, because one that was in flight with them has failed. */
  suspectUpTo = 0;
  /** Set from when the session turns out to be evicted until the writes move to a new one. */
  isSessionLost = false;
  /** Called whenever the store has put a write off, and has done a part of the work that it waits for. */
  onProgress: () => void = () => {};

  *[Symbol.iterator](): Generator<Place<Write>> {
    for (let place = this.first; place !== undefined; place = place.next) yield place;
  }
}

/** A write's position in its client's order. */
export class Place<Write = unknown> {
  readonly write: Write;
  previous: Place<Write> | undefined;
  next: Place<Write> | undefined;
  /** 0 until the write's session window has started it. */
  sequence = 0;
  /** Where the write's attempt is in flight, if one is. */
  server: Route | undefined;
  /** Resumes the write if it is waiting for its predecessor. */
  wake: (() => void) | undefined;
  readonly #order: WriteOrder<Write>;
  /** The order's `attemptCount` as of this write's latest attempt. */
  #attempt = 0;
  /** Whether the store has put the write off. It may do so many more times, and refuse each successor. */
  #wasPutOff = false;

  /** Appends `write` to `order`. */
  constructor(order: WriteOrder<Write>, write: Write) {
    this.write = write;
    this.#order = order;
    this.previous = order.last;
    if (order.last === undefined) order.first = this;
    else order.last.next = this;
    order.last = this;
    order.size++;
  }

  get isSessionLost(): boolean {
    return this.#order.isSessionLost;
  }

  /** The envelope headers for an attempt that is sent now. */
  get headers(): Uint8Array {
    return encodeAfter(this.previous?.sequence ?? 0);
  }

  /**
   * Whether an attempt that is sent to `server` now would arrive behind its predecessor's, and that one is
   * likely to be applied. If writes followed suspect attempts too, each write of a steady stream would be out
   * of order because the one before it is, and that would never end.
   */
  canFollowTo(server: Route): boolean {
    const { previous } = this;
    if (previous === undefined) return true;
    return !previous.#wasPutOff && previous.#attempt > this.#order.suspectUpTo &&
      isSameServer(server, previous.server);
  }

  /** Whether the write has made an attempt. */
  get wasSent(): boolean {
    return this.#attempt > 0;
  }

  onSent(server: Route): void {
    this.server = server;
    this.#attempt = ++this.#order.attemptCount;
    this.next?.wake?.();
  }

  onAttemptFailed(): void {
    this.server = undefined;
    // A suspect attempt was expected to fail, and says nothing about those that were sent since.
    if (this.#attempt > this.#order.suspectUpTo) this.#order.suspectUpTo = this.#order.attemptCount;
  }

  onPutOff(): void {
    this.#wasPutOff = true;
    this.#order.onProgress();
  }

  /** Removes the write from the order, so that no later write waits for it. Call it once. */
  leave(): void {
    const { previous, next } = this;
    const order = this.#order;
    if (previous === undefined) order.first = next;
    else previous.next = next;
    if (next === undefined) order.last = previous;
    else next.previous = previous;
    order.size--;
    this.previous = this.next = undefined;
    this.wake?.();
    next?.wake?.();
  }
}
