/**
 * A simulated process, which is the {@linkcode Platform} of the program in it. It has one thread and does nothing else
 * while it waits for the disk. So handling an input takes time, and what is sent after a sync leaves later. Inputs that
 * arrive meanwhile wait, and are handed over in one turn.
 *
 * @module
 */
import type { Connecting, Platform, Proof } from "../../node/mod.ts";
import type { FileSystem } from "../../storage/mod.ts";
import type { EventQueue } from "./event_queue.ts";
import type { LocalClock } from "./local_clock.ts";
import type { End } from "./network.ts";
import type { Random } from "./random.ts";

/**
 * Timers ring this much late. If they were early, the process would wake just before a deadline again and again, for
 * ever.
 */
const TIMER_LATE_MS = 0.05;
/** A timer of 0 ms lets all others have their turns first. It rings after at most this time. */
const NEXT_TURN_MS = 20;

/** How a process connects to another. */
export type Connect = (process: Process, port: number, on: Connecting) => () => void;

export interface ProcessParts {
  /** The end of the network at which the process is. */
  readonly end: End;
  /** The name of its machine in the network. */
  readonly name: string;
  readonly files: FileSystem;
  readonly queue: EventQueue;
  readonly clock: LocalClock;
  readonly random: Random;
  readonly connect: Connect;
  /** What its certificate proves to others. With one, its connections use TLS. */
  readonly proof?: Proof | undefined;
}

interface Timer {
  /** When the timer is due, by the clock of the process. */
  readonly dueMs: number;
  readonly run: () => void;
  /** How often the timer was set. It is set again when somebody changes the clock. */
  settings: number;
}

export class Process implements Platform {
  readonly end: End;
  readonly name: string;
  readonly files: FileSystem;
  readonly proof: Proof | undefined;
  readonly #parts: ProcessParts;
  readonly #timers = new Set<Timer>();
  #isAlive = true;
  /** The process takes in nothing before this time. */
  #blockedUntilMs = 0;
  #waiting: (() => void)[] = [];
  #isTurnDue = false;
  #isInTurn = false;
  /** The steps that follow in the present turn; empty between turns. */
  #following: (() => void)[] = [];
  /** How far the machine's clock was set back in all. The time of a process never goes back. */
  #setBackMs = 0;
  /** The time at the end of the last turn. Its wait may be cut short since, or the clock slowed down. */
  #shownMs = -Infinity;
  /** How long the present turn has waited for the disk, or for slow work. */
  #waitedMs = 0;

  constructor(parts: ProcessParts) {
    this.end = parts.end;
    this.name = parts.name;
    this.files = parts.files;
    this.proof = parts.proof;
    this.#parts = parts;
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  /** The true time of the present step. */
  get trueMs(): number {
    return this.#parts.queue.nowMs + this.#waitedMs;
  }

  // -------------------------------------------------------------------------------------- as a platform

  now(): number {
    return this.#parts.clock.at(this.trueMs) + this.#setBackMs;
  }

  steadyNow(): number {
    return this.#parts.clock.steadyAt(this.trueMs);
  }

  wallNow(): number {
    return this.#parts.clock.wall.nowMs;
  }

  random(): number {
    return this.#parts.random.next();
  }

  randomBytes(count: number): Uint8Array<ArrayBuffer> {
    return new Uint8Array(count).map(() => this.#parts.random.below(256));
  }

  after(delayMs: number, run: () => void): () => void {
    const lateMs = delayMs > 0 ? TIMER_LATE_MS : this.#parts.random.next() * NEXT_TURN_MS;
    const timer = { dueMs: this.now() + delayMs + lateMs, run, settings: 0 };
    this.#timers.add(timer);
    this.#set(timer);
    return () => this.#timers.delete(timer);
  }

  soon(run: () => void): void {
    this.#following.push(run);
  }

  connect(_host: string, port: number, on: Connecting): () => void {
    return this.#parts.connect(this, port, on);
  }

  // ------------------------------------------------------------------------------ what is done to it

  /** An input arrives. It runs now, or as soon as the process can take it. */
  handle(input: () => void): void {
    if (!this.#isAlive) return;
    if (this.#isInTurn) return this.soon(input);
    const canRun = this.#parts.queue.nowMs >= this.#blockedUntilMs;
    if (canRun && this.#waiting.length === 0) {
      this.#beginTurn();
      input();
      return this.#endTurn();
    }
    this.#waiting.push(input);
    if (canRun) this.#turn();
    else this.#turnLater();
  }

  /** The present turn waits for the disk, or for slow work. */
  wait(forMs: number): void {
    this.#waitedMs += forMs;
  }

  /** The process takes in nothing for a while: it was stopped, or collects garbage. */
  pause(forMs: number): void {
    this.#blockedUntilMs = Math.max(this.#blockedUntilMs, this.#parts.queue.nowMs + forMs);
  }

  /** A pause ends. */
  wake(): void {
    this.#blockedUntilMs = this.#parts.queue.nowMs;
    this.handle(() => {});
  }

  /** The machine's clock was set when this process showed `beforeMs`. The timers follow the clock. */
  clockWasSet(beforeMs: number): void {
    this.#setBackMs += Math.max(0, beforeMs - this.now());
    for (const timer of this.#timers) this.#set(timer);
  }

  /** Ends the process at once. It learns nothing more of what it had begun. */
  kill(): void {
    this.#isAlive = false;
    this.#timers.clear();
    this.#waiting = [];
    this.#following = [];
    this.#waitedMs = 0;
  }

  // ------------------------------------------------------------------------------------------- within

  #set(timer: Timer): void {
    const { clock, queue } = this.#parts;
    const setting = ++timer.settings;
    queue.at(clock.trueMs(timer.dueMs - this.#setBackMs), () => {
      if (timer.settings !== setting || !this.#timers.has(timer)) return;
      // While the process is blocked, the timer waits behind other inputs. One of them may still cancel it.
      this.handle(() => {
        if (this.#timers.delete(timer)) timer.run();
      });
    });
  }

  #turnLater(): void {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    const { queue } = this.#parts;
    queue.at(this.#blockedUntilMs, () => {
      if (!this.#isAlive) return;
      this.#isTurnDue = false;
      // The process may have been blocked for longer meanwhile.
      if (queue.nowMs < this.#blockedUntilMs) this.#turnLater();
      else this.#turn();
    });
  }

  /** Hands over all inputs that wait, and runs the steps that follow from them. */
  #turn(): void {
    const inputs = this.#waiting;
    this.#waiting = [];
    this.#beginTurn();
    for (const input of inputs) if (this.#isAlive) input();
    this.#endTurn();
  }

  #beginTurn(): void {
    this.#isInTurn = true;
    this.#waitedMs = 0;
    if (this.now() < this.#shownMs) this.clockWasSet(this.#shownMs);
  }

  #endTurn(): void {
    // A step may add further steps to the same turn.
    for (let i = 0; this.#isAlive && i < this.#following.length; i++) this.#following[i]?.();
    if (this.#following.length > 0) this.#following = [];
    this.#blockedUntilMs = Math.max(this.#blockedUntilMs, this.trueMs);
    this.#shownMs = this.now();
    this.#waitedMs = 0;
    this.#isInTurn = false;
  }
}
