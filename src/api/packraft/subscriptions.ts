/**
 * A connection's subscriptions, keyed by transaction id. Events are encoded only when the connection can send
 * them; until then a subscription is just a position in the state machine's changes.
 *
 * @module
 */
import { appendPacket, type ByteWriter } from "../../../packraft/mod.ts";
import type { WatchStream } from "../../replica/mod.ts";
import type { Timers } from "../../runtime/mod.ts";

/** A subscription that is idle for one to two intervals gets a progress notification. */
const PROGRESS_INTERVAL_MS = 2_500;

interface ActiveSubscription {
  readonly transactionId: string;
  readonly events: WatchStream;
  readonly onDone: () => void;
  /** Whether nothing was sent since the last check. */
  isIdle: boolean;
}

export class Subscriptions {
  readonly #timers: Pick<Timers, "after">;
  readonly #all = new Map<string, ActiveSubscription>();
  /** Subscriptions with something to send, in round-robin order. */
  readonly #ready = new Set<ActiveSubscription>();
  #onEvents: () => void = () => {};
  #cancelProgressTimer: (() => void) | undefined;

  constructor(timers: Pick<Timers, "after">) {
    this.#timers = timers;
  }

  get size(): number {
    return this.#all.size;
  }

  transactionIds(): string[] {
    return [...this.#all.keys()];
  }

  /** Whether {@linkcode Subscriptions.fill} has something to write. */
  get hasEvents(): boolean {
    return this.#ready.size > 0;
  }

  /**
   * @param onEvents called when there are events to send
   * @param onDone called once, when the subscription ends
   */
  add(transactionId: string, events: WatchStream, onEvents: () => void, onDone: () => void = () => {}): void {
    const subscription = { transactionId, events, onDone, isIdle: false };
    this.#onEvents = onEvents;
    this.#all.set(transactionId, subscription);
    this.#ready.add(subscription);
    events.onEvents = () => this.#markReady(subscription);
    this.#cancelProgressTimer ??= this.#timers.after(PROGRESS_INTERVAL_MS, () => this.#notifyIdle());
  }

  /** Cancels a subscription and encodes its final message. Returns whether it existed. */
  cancel(transactionId: string, writer: () => ByteWriter): boolean {
    const subscription = this.#all.get(transactionId);
    if (subscription === undefined) return false;
    this.#remove(subscription);
    appendPacket(writer(), {
      family: "response",
      envelope: { transactionId },
      message: subscription.events.close(),
    });
    return true;
  }

  /**
   * Encodes events until the writer holds about `maxBytes` or `hasTime`, checked after each message, returns
   * false. Returns the number of subscriptions that finished.
   */
  fill(writer: ByteWriter, maxBytes: number, hasTime: () => boolean): number {
    let finishedCount = 0;
    // At most one message per subscription, for fairness.
    let leftCount = this.#ready.size;
    for (const subscription of this.#ready) {
      if (leftCount-- === 0 || writer.length >= maxBytes) break;
      const { transactionId, events } = subscription;
      const message = events.take();
      appendPacket(writer, { family: "response", envelope: { transactionId }, message });
      subscription.isIdle = false;
      this.#ready.delete(subscription);
      if (events.hasEvents) this.#ready.add(subscription); // requeue at the back
      if (events.isClosed) {
        this.#remove(subscription);
        finishedCount++;
      }
      if (!hasTime()) break;
    }
    return finishedCount;
  }

  /** Cancels all subscriptions without sending final messages. */
  close(): void {
    for (const subscription of [...this.#all.values()]) {
      this.#remove(subscription);
      subscription.events.close();
    }
  }

  #markReady(subscription: ActiveSubscription): void {
    this.#ready.add(subscription);
    this.#onEvents();
  }

  #remove(subscription: ActiveSubscription): void {
    this.#all.delete(subscription.transactionId);
    this.#ready.delete(subscription);
    subscription.onDone();
    if (this.#all.size > 0) return;
    this.#cancelProgressTimer?.();
    this.#cancelProgressTimer = undefined;
  }

  #notifyIdle(): void {
    this.#cancelProgressTimer = this.#timers.after(PROGRESS_INTERVAL_MS, () => this.#notifyIdle());
    const idle = [...this.#all.values()].filter(({ isIdle }) => isIdle);
    for (const subscription of this.#all.values()) subscription.isIdle = true;
    for (const subscription of idle) this.#ready.add(subscription);
    if (idle.length > 0) this.#onEvents();
  }
}
