/**
 * The node's event loop. Each iteration handles all available input and then flushes it as one batch. It
 * never waits for the disk: a completed fsync is an input like any other.
 *
 * An iteration always persists and sends. It applies entries only while the scheduler has time for that.
 *
 * @module
 */
import type { Replica } from "./replica.ts";
import {
  formatLuid,
  type LoopClock,
  type LuidSource,
  type Platform,
  type Scheduler,
  type StallDetector,
  type Timers,
} from "../runtime/mod.ts";

export type LoopReplica = Pick<
  Replica<unknown>,
  | "advance"
  | "flush"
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
  readonly scheduler: Scheduler;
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
  #startMs = 0;
  /** Whether the scheduler has a flush, or a slice of a snapshot, in its queue. */
  #isFlushQueued = false;
  #isWorkQueued = false;
  #cancelBacklogListener: (() => void) | undefined;
  isStopped = false;

  constructor(options: EventLoopOptions) {
    this.#options = options;
    this.#iterationNumber = options.luids.nextNumber("iteration");
    this.#timer = new DeadlineTimer(() => this.wake(), options.platform);
  }

  /** The locally unique id (luid) of the current or most recent iteration, such as "iteration-7". */
  get iteration(): string {
    return formatLuid("iteration", this.#iterationNumber);
  }

  start(replica: LoopReplica): void {
    this.#replica = replica;
    this.#cancelBacklogListener = this.#options.platform.onBacklog?.((durationMs) => {
      // While busy sockets delay timers, run an extra iteration so that the leader still sends its
      // heartbeats. Don't do this on a follower, where the iteration could start an election while the
      // leader's messages are still unread.
      if (replica.isLeader) this.handle("a socket backlog", () => replica.recordInputDelay(durationMs));
    });
    this.wake();
  }

  /** Stops the loop. Further input is ignored. */
  stop(): void {
    this.isStopped = true;
    this.#timer.cancel();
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
    const nowMs = this.#startMs = clock.exactNow();
    this.wallMs = platform.wallNow();
    stallDetector.begin(label, nowMs);
    replica.advance(nowMs, platform.monotonicNow(), this.wallMs);
    platform.soon(this.#endIteration);
  }

  readonly #endIteration = (): void => this.#options.scheduler.runNow("apply", this.#flush);

  readonly #flush = (): void => {
    const replica = this.#replica;
    this.#isFlushDue = false;
    if (this.isStopped || replica === undefined) return;
    try {
      replica.isApplyPaused = !this.#options.scheduler.hasTime("apply");
      replica.flush();
      this.#options.onFlush?.();
      this.#scheduleFlush(replica.nextWakeMs());
      this.#scheduleWork(replica);
      this.#options.stallDetector.end(this.#getIterationLuid);
    } catch (error) {
      this.#options.fail(error);
    }
  };

  readonly #getIterationLuid = (): string => this.iteration;

  #scheduleFlush(dueMs: number): void {
    if (dueMs > this.#startMs) return this.#timer.setDeadline(dueMs);
    if (this.#isFlushQueued) return;
    this.#isFlushQueued = true;
    this.#options.scheduler.runLater("apply", () => {
      this.#isFlushQueued = false;
      this.wake("committed entries");
    });
  }

  #scheduleWork(replica: LoopReplica): void {
    if (this.#isWorkQueued || !replica.hasWork) return;
    this.#isWorkQueued = true;
    this.#options.scheduler.runLater("background", () => {
      this.#isWorkQueued = false;
      this.handle("a snapshot", () => replica.work());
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
   * Sets when the timer fires, once. Postponing the deadline leaves the underlying timer alone: a follower
   * postpones it on every message from its leader, and re-arming after an early wakeup is cheaper than a
   * timer per message.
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
