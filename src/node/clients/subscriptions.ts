/**
 * The subscriptions of one connection, by the transaction ids of their requests. News is made only when the connection
 * has room for it. Until then, a subscription is only a position in the history of the state machine.
 *
 * @module
 */
import { appendPacket, type ByteWriter } from "../../../packraft/mod.ts";
import type { NewsStream } from "../../replica/mod.ts";
import type { Timers } from "../platform.ts";

/** A subscription without news for one to two of these intervals gets a message that nothing has happened. */
const SILENCE_MS = 2_500;

interface Subscribed {
  readonly transactionId: string;
  readonly news: NewsStream;
  readonly ended: () => void;
  /** Whether nothing was sent since the last check. */
  isSilent: boolean;
}

export class Subscriptions {
  readonly #timers: Pick<Timers, "after">;
  readonly #all = new Map<string, Subscribed>();
  /** The subscriptions with news, in the order of their turns. */
  readonly #ready = new Set<Subscribed>();
  #onNews: () => void = () => {};
  #cancelLook: (() => void) | undefined;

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
  get hasNews(): boolean {
    return this.#ready.size > 0;
  }

  /** @param onNews called when there is news to send; `ended` once, when the subscription is over */
  add(transactionId: string, news: NewsStream, onNews: () => void, ended: () => void = () => {}): void {
    const subscribed = { transactionId, news, ended, isSilent: false };
    this.#onNews = onNews;
    this.#all.set(transactionId, subscribed);
    this.#ready.add(subscribed);
    news.onNews = () => this.#tell(subscribed);
    this.#cancelLook ??= this.#timers.after(SILENCE_MS, () => this.#look());
  }

  /** Ends a subscription and writes its last message into the writer. Returns whether it existed. */
  end(transactionId: string, writer: () => ByteWriter): boolean {
    const subscribed = this.#all.get(transactionId);
    if (subscribed === undefined) return false;
    this.#forget(subscribed);
    appendPacket(writer(), {
      family: "response",
      envelope: { transactionId },
      message: subscribed.news.end(),
    });
    return true;
  }

  /**
   * Writes news, up to about `maxBytes` in the writer, and after the first only while there is time. Returns how many
   * subscriptions have ended with it.
   */
  fill(writer: ByteWriter, maxBytes: number, hasTime: () => boolean): number {
    let overCount = 0;
    // Each subscription gets one turn; one with more news gets another turn later.
    for (const subscribed of [...this.#ready]) {
      if (writer.length >= maxBytes) break;
      const { transactionId, news } = subscribed;
      const message = news.take();
      appendPacket(writer, { family: "response", envelope: { transactionId }, message });
      subscribed.isSilent = false;
      this.#ready.delete(subscribed);
      if (news.hasNews) this.#ready.add(subscribed); // behind the others
      if (news.isOver) {
        this.#forget(subscribed);
        overCount++;
      }
      if (!hasTime()) break;
    }
    return overCount;
  }

  /** Ends all subscriptions, because the connection has gone. */
  close(): void {
    for (const subscribed of [...this.#all.values()]) {
      this.#forget(subscribed);
      subscribed.news.end();
    }
  }

  #tell(subscribed: Subscribed): void {
    this.#ready.add(subscribed);
    this.#onNews();
  }

  #forget(subscribed: Subscribed): void {
    this.#all.delete(subscribed.transactionId);
    this.#ready.delete(subscribed);
    subscribed.ended();
    if (this.#all.size > 0) return;
    this.#cancelLook?.();
    this.#cancelLook = undefined;
  }

  #look(): void {
    this.#cancelLook = this.#timers.after(SILENCE_MS, () => this.#look());
    const silent = [...this.#all.values()].filter(({ isSilent }) => isSilent);
    for (const subscribed of this.#all.values()) subscribed.isSilent = true;
    for (const subscribed of silent) this.#ready.add(subscribed);
    if (silent.length > 0) this.#onNews();
  }
}
