/**
 * A simulated single-threaded process that implements {@linkcode Platform}. Slow work blocks it, so a message
 * sent afterwards departs later. Inputs that arrive while it is blocked are queued and dispatched
 * together in one iteration.
 *
 * @module
 */
import type { CertificateVerification, ConnectCallbacks, Platform } from "../../src/runtime/mod.ts";
import {
  type CallDisk,
  type DiskCall,
  type FileSystem,
  FileSystemError,
  invoke,
} from "../../src/storage/mod.ts";
import type { EventQueue } from "./event_queue.ts";
import type { LocalClock } from "./local_clock.ts";
import type { HostId } from "./network.ts";
import type { Random } from "./random.ts";

/** How late a timer fires. If timers fired early, a process could spin forever just short of a deadline. */
const TIMER_LATE_MS = 0.05;
/** A 0 ms timer yields to other work, modelled as a random delay of up to this long. */
const MAX_YIELD_MS = 20;
const HUNG_DISK_POLL_MS = 50;

export type Connect = (process: Process, port: number, callbacks: ConnectCallbacks) => () => void;

export interface ProcessOptions {
  readonly hostId: HostId;
  /** The host name. */
  readonly name: string;
  readonly files: FileSystem;
  /** How long a background disk call takes; `Infinity` while the disk hangs. Defaults to 0. */
  readonly diskLatencyMs?: (call: DiskCall) => number;
  readonly queue: EventQueue;
  readonly clock: LocalClock;
  readonly random: Random;
  readonly connect: Connect;
  /**
   * The result that peers get when they verify this process's certificate. If set, the process's connections
   * count as TLS.
   */
  readonly verification?: CertificateVerification | undefined;
}

interface Timer {
  /** In the process's local time. */
  readonly dueMs: number;
  readonly run: () => void;
  /** Incremented on each rescheduling after a clock change, which invalidates the earlier queue event. */
  generation: number;
}

export class Process implements Platform {
  readonly hostId: HostId;
  readonly name: string;
  readonly files: FileSystem;
  readonly verification: CertificateVerification | undefined;
  /** The background disk calls in flight. */
  readonly diskCalls: DiskCall[] = [];
  hasIoError = false;
  readonly #options: ProcessOptions;
  readonly #timers = new Set<Timer>();
  #isAlive = true;
  #blockedUntilMs = 0;
  #pendingInputs: (() => void)[] = [];
  #isIterationScheduled = false;
  #isInIteration = false;
  /** Callbacks queued by `soon` for the current iteration. */
  #microtasks: (() => void)[] = [];
  /** Sum of the host clock's backward steps, added so that `now` never decreases. */
  #setBackMs = 0;
  /**
   * The value of `now` at the end of the last iteration. It is a lower bound for `now` in the next iteration,
   * in case the process is woken early or the clock slows down.
   */
  #lastNowMs = -Infinity;
  /** Time that the current iteration has spent on disk I/O or slow work. */
  #waitedMs = 0;
  /** The true time at which the work that was passed to `block` ends. */
  #busyUntilMs = 0;

  constructor(options: ProcessOptions) {
    this.hostId = options.hostId;
    this.name = options.name;
    this.files = options.files;
    this.verification = options.verification;
    this.#options = options;
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  /** The timers that have neither fired nor been cancelled. */
  get timerCount(): number {
    return this.#timers.size;
  }

  /** The true time at which a pause or disk operation ends. */
  get blockedUntilMs(): number {
    return this.#blockedUntilMs;
  }

  /** True time, including the time spent in the current iteration. */
  get trueMs(): number {
    return Math.max(this.#options.queue.nowMs, this.#busyUntilMs) + this.#waitedMs;
  }

  // Platform implementation

  now(): number {
    return this.#options.clock.at(this.trueMs) + this.#setBackMs;
  }

  monotonicNow(): number {
    return this.#options.clock.monotonicAt(this.trueMs);
  }

  wallNow(): number {
    return this.#options.clock.wall.nowMs;
  }

  random(): number {
    return this.#options.random.next();
  }

  randomBytes(count: number): Uint8Array<ArrayBuffer> {
    return new Uint8Array(count).map(() => this.#options.random.below(256));
  }

  after(delayMs: number, run: () => void): () => void {
    const lateMs = delayMs > 0 ? TIMER_LATE_MS : this.#options.random.next() * MAX_YIELD_MS;
    const timer = { dueMs: this.now() + delayMs + lateMs, run, generation: 0 };
    this.#timers.add(timer);
    this.#schedule(timer);
    return () => this.#timers.delete(timer);
  }

  soon(run: () => void): void {
    this.#microtasks.push(run);
  }

  connect(_host: string, port: number, callbacks: ConnectCallbacks): () => void {
    return this.#options.connect(this, port, callbacks);
  }

  /**
   * Runs a disk call in the background, after the disk's latency. The call takes effect only when that time
   * is over, so a crash during an fsync leaves the fsync incomplete.
   */
  readonly callDisk: CallDisk = (call, onResult, onError) => {
    const { queue, diskLatencyMs } = this.#options;
    const latencyMs = diskLatencyMs?.(call) ?? 0;
    this.diskCalls.push(call);
    queue.at(this.trueMs + (latencyMs === Infinity ? HUNG_DISK_POLL_MS : latencyMs), () => {
      if (!this.#isAlive) return;
      this.diskCalls.splice(this.diskCalls.indexOf(call), 1);
      if (latencyMs === Infinity) return this.callDisk(call, onResult, onError);
      let result: unknown;
      try {
        result = invoke(call);
      } catch (error) {
        this.hasIoError ||= error instanceof FileSystemError && error.code === "io";
        return this.handle(() => onError(error));
      }
      this.handle(() => onResult(result));
    });
  };

  // Simulator controls

  /** Whether the process's own thread is running, as opposed to a background disk call. */
  get isInIteration(): boolean {
    return this.#isInIteration;
  }

  /** Runs `input` now, or queues it if the process is busy or paused. */
  handle(input: () => void): void {
    if (!this.#isAlive) return;
    if (this.#isInIteration) return this.soon(input);
    const canRun = this.#options.queue.nowMs >= this.#blockedUntilMs;
    if (canRun && this.#pendingInputs.length === 0) {
      this.#startIteration();
      input();
      return this.#finishIteration();
    }
    this.#pendingInputs.push(input);
    if (canRun) this.#runIteration();
    else this.#scheduleIteration();
  }

  /** Charges time for disk I/O or slow work to the current iteration, if any. */
  wait(durationMs: number): void {
    if (this.#isInIteration) this.#waitedMs += durationMs;
  }

  /**
   * Keeps the process busy for `durationMs`. Use this instead of `wait` for slow work in a promise
   * continuation, which runs between iterations.
   */
  block(durationMs: number): void {
    if (this.#isInIteration) throw new Error("block() was called in an iteration; use wait()");
    this.#busyUntilMs = this.trueMs + durationMs;
    this.#blockedUntilMs = Math.max(this.#blockedUntilMs, this.#busyUntilMs);
  }

  /** Pauses the process, as SIGSTOP or a GC pause would. An infinite pause lasts until `wake`. */
  pause(durationMs: number): void {
    this.#blockedUntilMs = Math.max(this.#blockedUntilMs, this.#options.queue.nowMs + durationMs);
  }

  /** Ends a pause early. */
  wake(): void {
    this.#blockedUntilMs = this.#options.queue.nowMs;
    this.handle(() => {});
  }

  /** Reschedules the timers after a clock change. `beforeMs` is the value of `now` just before it. */
  onClockChange(beforeMs: number): void {
    this.#setBackMs += Math.max(0, beforeMs - this.now());
    for (const timer of this.#timers) this.#schedule(timer);
  }

  /** Kills the process. No further callbacks run. */
  kill(): void {
    this.#isAlive = false;
    this.diskCalls.length = 0;
    this.#timers.clear();
    this.#pendingInputs = [];
    this.#microtasks = [];
    this.#waitedMs = 0;
  }

  // Internals

  #schedule(timer: Timer): void {
    const { clock, queue } = this.#options;
    const generation = ++timer.generation;
    queue.at(clock.trueMs(timer.dueMs - this.#setBackMs), () => {
      if (timer.generation !== generation || !this.#timers.has(timer)) return;
      // In a blocked process, the timer queues behind other inputs, which may still cancel it.
      this.handle(() => {
        if (this.#timers.delete(timer)) timer.run();
      });
    });
  }

  #scheduleIteration(): void {
    if (this.#isIterationScheduled || this.#blockedUntilMs === Infinity) return;
    this.#isIterationScheduled = true;
    const { queue } = this.#options;
    queue.at(this.#blockedUntilMs, () => {
      if (!this.#isAlive) return;
      this.#isIterationScheduled = false;
      // The pause may have been extended in the meantime.
      if (queue.nowMs < this.#blockedUntilMs) this.#scheduleIteration();
      else this.#runIteration();
    });
  }

  #runIteration(): void {
    const inputs = this.#pendingInputs;
    this.#pendingInputs = [];
    this.#startIteration();
    for (const input of inputs) if (this.#isAlive) input();
    this.#finishIteration();
  }

  #startIteration(): void {
    this.#isInIteration = true;
    this.#waitedMs = 0;
    if (this.now() < this.#lastNowMs) this.onClockChange(this.#lastNowMs);
  }

  #finishIteration(): void {
    // Microtasks can queue further microtasks.
    for (let i = 0; this.#isAlive && i < this.#microtasks.length; i++) this.#microtasks[i]?.();
    if (this.#microtasks.length > 0) this.#microtasks = [];
    this.#blockedUntilMs = Math.max(this.#blockedUntilMs, this.trueMs);
    this.#lastNowMs = this.now();
    this.#waitedMs = 0;
    this.#isInIteration = false;
  }
}
