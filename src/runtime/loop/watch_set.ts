/**
 * Watch delivery, for every API. A stream has one set of watches, and takes messages from it only while it
 * can send them. Until then a watch is just a position in a log, so a slow client needs no queue.
 *
 * @module
 */
import { Fifo } from "../../../packraft/mod.ts";
import type { Timers } from "../platform.ts";

/**
 * The default interval at which idle watches are checked. A watch that sends nothing for one to two intervals
 * is due for a progress notification.
 */
const TICK_MS = 2_500;

/** One watch: a cursor into the changes, which each API subclasses to encode them as its own messages. */
export abstract class Watch<Message> {
  /**
   * Where the last `read` left the watch: caught up ("idle"), with more to send ("ready"), or in the middle
   * of a message ("reading").
   */
  state: "idle" | "ready" | "reading" = "idle";
  /**
   * Whether the watch is in the ready queue of its `WatchSet`. The set maintains this field, `isRemoved` and
   * `idleTicks`.
   */
  isQueued = false;
  isRemoved = false;
  idleTicks = 0;

  constructor(readonly wantsProgress: boolean) {}

  /** Does less than a millisecond of work, sets `state`, and returns a message if one is complete. */
  abstract read(isProgressDue: boolean): Message | undefined;
  abstract close(): void;
}

export class WatchSet<Id, Message, Member extends Watch<Message> = Watch<Message>> {
  /** The watches, by id. Change this map only through `add` and `remove`. */
  readonly watches = new Map<Id, Member>();
  readonly #timers: Pick<Timers, "after">;
  readonly #wake: () => void;
  readonly #getTickMs: (() => number) | undefined;
  /** The watches that may have something to send, in round-robin order. */
  readonly #ready = new Fifo<Member>();
  #cancelTick: (() => void) | undefined;

  /**
   * @param wake asks for a call to `take`. It may run while a command is being applied, so it must only
   * schedule that call.
   */
  constructor(timers: Pick<Timers, "after">, wake: () => void, getTickMs?: () => number) {
    this.#timers = timers;
    this.#wake = wake;
    this.#getTickMs = getTickMs;
  }

  get hasReady(): boolean {
    return this.#ready.length > 0;
  }

  add(id: Id, watch: Member): void {
    this.watches.set(id, watch);
    if (watch.wantsProgress && this.#cancelTick === undefined) this.#scheduleTick();
    this.markReady(watch);
  }

  /** Closes and returns the watch, if it exists. */
  remove(id: Id): Member | undefined {
    const watch = this.watches.get(id);
    if (watch === undefined) return undefined;
    this.watches.delete(id);
    watch.isRemoved = true;
    watch.close();
    if (this.watches.size === 0) {
      this.#cancelTick?.();
      this.#cancelTick = undefined;
      this.#ready.clear();
    } else if (this.#ready.length > 2 * this.watches.size) this.#dropRemoved();
    return watch;
  }

  markReady(watch: Member): void {
    if (watch.isQueued || watch.isRemoved) return;
    watch.isQueued = true;
    this.#ready.push(watch);
    this.#wake();
  }

  /**
   * Reads the first ready watch and returns its message. Returns "paused" if no message is complete, and the
   * caller should call again. Returns undefined if no watch is ready; `wake` is called when one is. Call this
   * through `Scheduler.runReader`, so that no command is partly applied.
   */
  take(): Message | "paused" | undefined {
    const watch = this.#ready.first;
    if (watch === undefined) return undefined;
    const message = watch.isRemoved ? undefined : watch.read(watch.idleTicks >= 2);
    if (message !== undefined) watch.idleTicks = 0;
    // For fairness, a watch leaves the front of the queue after one message, and goes to the back if it has
    // more. Check that it is still first: a watch that removed itself in `read` may have left the queue
    // already.
    if ((watch.isRemoved || watch.state !== "reading") && this.#ready.first === watch) {
      this.#ready.shift();
      watch.isQueued = watch.state === "ready" && !watch.isRemoved;
      if (watch.isQueued) this.#ready.push(watch);
    }
    return message ?? "paused";
  }

  /**
   * Drops removed watches from the queue. Otherwise a client that keeps replacing its watches could fill the
   * queue while nothing is taken.
   */
  #dropRemoved(): void {
    for (let count = this.#ready.length; count > 0; count--) {
      const watch = this.#ready.shift()!;
      if (!watch.isRemoved) this.#ready.push(watch);
    }
  }

  #scheduleTick(): void {
    this.#cancelTick = this.#timers.after(this.#getTickMs?.() ?? TICK_MS, () => {
      this.#scheduleTick();
      for (const watch of this.watches.values()) {
        if (watch.wantsProgress && ++watch.idleTicks >= 2) this.markReady(watch);
      }
    });
  }
}
