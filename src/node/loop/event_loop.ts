/**
 * Runs the turns of a node. A turn takes in everything that has arrived, and then flushes it together with one sync. So
 * the busier a node is, the more writes share a sync.
 *
 * Turns can follow each other without a look at the other sockets. So after a batch that took too long, the state
 * machine rests until a new timer has rung. Meanwhile turns only write, send and answer.
 *
 * @module
 */
import type { Replica } from "../../replica/mod.ts";
import { luidOf, type LuidSource } from "../luids.ts";
import type { Platform, Timers } from "../platform.ts";
import type { TurnClock } from "./loop_clock.ts";
import type { TurnWatch } from "./stall_detector.ts";

export type LoopedReplica = Pick<
  Replica<unknown>,
  "advance" | "flush" | "needsRest" | "isResting" | "nextWakeMs" | "hasWork" | "work"
>;

export interface TurnLoopOptions {
  readonly platform: Pick<Platform, "now" | "steadyNow" | "wallNow" | "after" | "soon">;
  readonly clock: Pick<TurnClock, "exactNow">;
  readonly luids: LuidSource;
  readonly watch: TurnWatch;
  /** Called when the node cannot go on, for example because it no longer knows what its disk holds. */
  readonly fail: (error: unknown) => void;
}

export class TurnLoop {
  readonly #options: TurnLoopOptions;
  readonly #alarm: Alarm;
  #replica: LoopedReplica | undefined;
  /** The number of the present turn, or of the last one. */
  #turnNumber: number;
  /** The time of day when it began. */
  wallMs = 0;
  #isFlushDue = false;
  /** Cancels the next slice of work that is not urgent; undefined if none waits. */
  #cancelWork: (() => void) | undefined;
  #workTookMs = 0;
  #hasEnded = false;

  constructor(options: TurnLoopOptions) {
    this.#options = options;
    this.#turnNumber = options.luids.nextNumber("turn");
    this.#alarm = new Alarm(() => {
      if (this.#replica !== undefined) this.#replica.isResting = false;
      this.wake();
    }, options.platform);
  }

  /** The name of the present turn, or of the last one. */
  get turn(): string {
    return luidOf("turn", this.#turnNumber);
  }

  /** Begins the turns. */
  begin(replica: LoopedReplica): void {
    this.#replica = replica;
    this.wake();
  }

  /** Ends the turns: nothing more is taken in. */
  end(): void {
    this.#hasEnded = true;
    this.#alarm.cancel();
    this.#cancelWork?.();
  }

  wake(): void {
    this.handle("a timer", () => {});
  }

  /**
   * Takes something in. A flush follows after everything else that arrives in this turn. `handler` is called with `things`,
   * so that each request needs no closure of its own.
   */
  handle<Things extends unknown[]>(
    what: string,
    handler: (...things: Things) => void,
    ...things: Things
  ): void {
    if (this.#hasEnded || this.#replica === undefined) return;
    try {
      if (!this.#isFlushDue) this.#beginTurn(what, this.#replica);
      this.#options.watch.countInput();
      handler(...things);
    } catch (error) {
      this.#options.fail(error);
    }
  }

  #beginTurn(what: string, replica: LoopedReplica): void {
    const { platform, clock, luids, watch } = this.#options;
    this.#turnNumber = luids.nextNumber("turn");
    this.#isFlushDue = true;
    const nowMs = clock.exactNow();
    this.wallMs = platform.wallNow();
    watch.begin(what, nowMs);
    replica.advance(nowMs, platform.steadyNow(), this.wallMs);
    platform.soon(this.#flush);
  }

  readonly #flush = (): void => {
    const replica = this.#replica;
    this.#isFlushDue = false;
    if (this.#hasEnded || replica === undefined) return;
    try {
      replica.flush();
      replica.isResting ||= replica.needsRest;
      // The earliest deadline makes a new timer. The old one may be overdue, and ring before any socket is read.
      this.#alarm.setBy(replica.isResting ? -Infinity : replica.nextWakeMs());
      this.#scheduleWork(replica);
      this.#options.watch.end(this.#nameTurn);
    } catch (error) {
      this.#options.fail(error);
    }
  };

  readonly #nameTurn = (): string => this.turn;

  /** Work that is not urgent gets at most half of the time, and always comes after what has arrived. */
  #scheduleWork(replica: LoopedReplica): void {
    if (this.#cancelWork !== undefined || !replica.hasWork) return;
    const { platform } = this.#options;
    this.#cancelWork = platform.after(Math.ceil(this.#workTookMs), () => {
      this.#cancelWork = undefined;
      const startMs = platform.now();
      this.handle("a snapshot", () => replica.work());
      this.#workTookMs = platform.now() - startMs;
    });
  }
}

/** One timer for a deadline that moves. The server says when it needs to be woken next, so nothing has to poll. */
export class Alarm {
  readonly #ring: () => void;
  readonly #timers: Pick<Timers, "now" | "after">;
  #cancelTimer: (() => void) | undefined;
  /** The last deadline that was set, and the time for which the timer is set. */
  #deadlineMs = Infinity;
  #armedForMs = Infinity;

  constructor(ring: () => void, timers: Pick<Timers, "now" | "after">) {
    this.#ring = ring;
    this.#timers = timers;
  }

  /**
   * Rings once, at `deadlineMs`. If the deadline moves to a later time, the timer stays as it is: a follower moves it
   * with every message of its leader. A timer that rings too early and is set again costs less than a new timer for
   * each message.
   */
  setBy(deadlineMs: number): void {
    this.#deadlineMs = deadlineMs;
    if (deadlineMs < this.#armedForMs) this.#arm();
  }

  cancel(): void {
    this.#cancelTimer?.();
    this.#armedForMs = Infinity;
  }

  #arm(): void {
    this.cancel();
    this.#armedForMs = this.#deadlineMs;
    // Rounded up: a timer that rings a fraction early would ring again at once, several times.
    const delayMs = Math.max(0, Math.ceil(this.#deadlineMs - this.#timers.now()));
    this.#cancelTimer = this.#timers.after(delayMs, () => {
      this.#armedForMs = Infinity;
      if (this.#timers.now() < this.#deadlineMs) this.#arm();
      else this.#ring();
    });
  }
}
