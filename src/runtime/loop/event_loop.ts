/**
 * The node's event loop. Each iteration handles all available input and then flushes it as one batch. It never
 * waits for the disk: a completed fsync is an input like any other.
 *
 * Iterations can run back to back without the runtime polling other sockets. After a slow batch, applying is
 * therefore paused until a fresh timer fires. In the meantime, iterations only persist, send and respond.
 *
 * @module
 */
import type { Replica } from "../../replica/mod.ts";
import { formatLuid, type LuidSource } from "../luids.ts";
import type { Platform, Timers } from "../platform.ts";
import type { LoopClock } from "./loop_clock.ts";
import type { StallDetector } from "./stall_detector.ts";

export type LoopReplica = Pick<
  Replica<unknown>,
  | "advance"
  | "flush"
  | "shouldYield"
  | "isApplyPaused"
  | "nextWakeMs"
  | "hasWork"
  | "work"
  | "isLeader"
  | "recordInputDelay"
>;

export interface EventLoopOptions {
  readonly platform: Pick<Platform, "now" | "monotonicNow" | "wallNow" | "after" | "soon" | "onBacklog">;
  readonly clock: Pick<LoopClock, "exactNow">;
  readonly luids: LuidSource;
  readonly stallDetector: StallDetector;
  /** Called on a fatal error, such as a failed disk write. */
  readonly fail: (error: unknown) => void;
  readonly onFlush?: () => void;
}

export class EventLoop {
  readonly #options: EventLoopOptions;
  readonly #timer: DeadlineTimer;
  #replica: LoopReplica | undefined;
  #iterationNumber: number;
  /** Wall-clock time at the start of the current or most recent iteration. */
  wallMs = 0;
  #isFlushDue = false;
  /** Cancels the next slice of background work, if one is scheduled. */
  #cancelWork: (() => void) | undefined;
  #cancelBacklogListener: (() => void) | undefined;
  #lastWorkDurationMs = 0;
  isStopped = false;

  constructor(options: EventLoopOptions) {
    this.#options = options;
    this.#iterationNumber = options.luids.nextNumber("iteration");
    this.#timer = new DeadlineTimer(() => {
      if (this.#replica !== undefined) this.#replica.isApplyPaused = false;
      this.wake();
    }, options.platform);
  }

  /** The luid of the current or most recent iteration. */
  get iteration(): string {
    return formatLuid("iteration", this.#iterationNumber);
  }

  start(replica: LoopReplica): void {
    this.#replica = replica;
    this.#cancelBacklogListener = this.#options.platform.onBacklog?.((durationMs) => {
      // The iteration sends any heartbeat that is due. On a follower, it could start an election instead.
      if (replica.isLeader) this.handle("a socket backlog", () => replica.recordInputDelay(durationMs));
    });
    this.wake();
  }

  /** Stops the loop. Further input is ignored. */
  stop(): void {
    this.isStopped = true;
    this.#timer.cancel();
    this.#cancelWork?.();
    this.#cancelBacklogListener?.();
  }

  wake(label = "a timer"): void {
    this.handle(label, () => {});
  }

  /**
   * Handles one input and schedules a flush for the end of the iteration. Passing `args` separately avoids
   * allocating a closure per request.
   */
  handle<Args extends unknown[]>(
    label: string,
    handler: (...args: Args) => void,
    ...args: Args
  ): void {
    if (this.isStopped || this.#replica === undefined) return;
    try {
      if (!this.#isFlushDue) this.#startIteration(label, this.#replica);
      this.#options.stallDetector.countInput();
      handler(...args);
    } catch (error) {
      this.#options.fail(error);
    }
  }

  #startIteration(label: string, replica: LoopReplica): void {
    const { platform, clock, luids, stallDetector } = this.#options;
    this.#iterationNumber = luids.nextNumber("iteration");
    this.#isFlushDue = true;
    const nowMs = clock.exactNow();
    this.wallMs = platform.wallNow();
    stallDetector.begin(label, nowMs);
    replica.advance(nowMs, platform.monotonicNow(), this.wallMs);
    platform.soon(this.#flush);
  }

  readonly #flush = (): void => {
    const replica = this.#replica;
    this.#isFlushDue = false;
    if (this.isStopped || replica === undefined) return;
    try {
      replica.flush();
      this.#options.onFlush?.();
      replica.isApplyPaused ||= replica.shouldYield;
      // -Infinity forces a fresh timer. The old one may be overdue and fire before any socket is polled.
      this.#timer.setDeadline(replica.isApplyPaused ? -Infinity : replica.nextWakeMs());
      this.#scheduleWork(replica);
      this.#options.stallDetector.end(this.#getIterationLuid);
    } catch (error) {
      this.#options.fail(error);
    }
  };

  readonly #getIterationLuid = (): string => this.iteration;

  /** Background work runs after pending input and gets at most half of the time. */
  #scheduleWork(replica: LoopReplica): void {
    if (this.#cancelWork !== undefined || !replica.hasWork) return;
    const { platform } = this.#options;
    this.#cancelWork = platform.after(Math.ceil(this.#lastWorkDurationMs), () => {
      this.#cancelWork = undefined;
      const startMs = platform.now();
      this.handle("a snapshot", () => replica.work());
      this.#lastWorkDurationMs = platform.now() - startMs;
    });
  }
}

/** A single timer for a moving deadline, so that the replica need not be polled. */
export class DeadlineTimer {
  readonly #onDeadline: () => void;
  readonly #timers: Pick<Timers, "now" | "after">;
  #cancelTimer: (() => void) | undefined;
  #deadlineMs = Infinity;
  #armedForMs = Infinity;

  constructor(onDeadline: () => void, timers: Pick<Timers, "now" | "after">) {
    this.#onDeadline = onDeadline;
    this.#timers = timers;
  }

  /**
   * Fires once at `deadlineMs`. Postponing the deadline leaves the underlying timer alone: a follower does so
   * on every message from its leader, and re-arming after an early wakeup is cheaper than a timer per
   * message.
   */
  setDeadline(deadlineMs: number): void {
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
    // Round up, or a timer that fires a fraction early would spin.
    const delayMs = Math.max(0, Math.ceil(this.#deadlineMs - this.#timers.now()));
    this.#cancelTimer = this.#timers.after(delayMs, () => {
      this.#armedForMs = Infinity;
      if (this.#timers.now() < this.#deadlineMs) this.#arm();
      else this.#onDeadline();
    });
  }
}
