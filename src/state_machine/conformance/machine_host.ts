/**
 * Calls a state machine as a node does (`src/state_machine/replicated_state.ts`). Every rule goes through it: a machine that
 * got handier arguments here than on a node would pass the check, and fail in a cluster.
 *
 * The machine gets only copies, so it cannot change the samples.
 *
 * @module
 */
import {
  digestOf,
  dueOf,
  type EntryPlace,
  NO_TIME,
  passTimeAtOnce,
  restoreAtOnce,
  type StateMachine,
  type Subscription,
} from "../mod.ts";
import { PageSource } from "../page_source.ts";

/** Makes the copy of a command, a question or a page that a machine gets. */
export type Lend = (bytes: Uint8Array) => Uint8Array;

/** Odd, because a node aligns nothing. */
const MARGIN_BYTES = 19;
const FOREIGN_BYTE = 0x5a;

/** On a node a command is a part of an entry, a question lies among others, and a page in a piece of a file. */
export function inLargerBuffer(bytes: Uint8Array): Uint8Array {
  const end = MARGIN_BYTES + bytes.length;
  const buffer = new Uint8Array(end + MARGIN_BYTES).fill(FOREIGN_BYTE, 0, MARGIN_BYTES).fill(
    FOREIGN_BYTE,
    end,
  );
  buffer.set(bytes, MARGIN_BYTES);
  return buffer.subarray(MARGIN_BYTES, end);
}

const BEGINNING: EntryPlace = { index: 0, ...NO_TIME };

export class MachineHost {
  /** For what takes no arguments. */
  readonly machine: Pick<StateMachine, "name" | "digest" | "sizeBytes" | "due" | "capture">;
  readonly #machine: StateMachine;
  readonly #lend: Lend;
  #appliedCount = 0;
  /** Of the last command. */
  #place = BEGINNING;

  constructor(machine: StateMachine, lend: Lend = inLargerBuffer) {
    this.machine = this.#machine = machine;
    this.#lend = lend;
  }

  /** Applies a command as the next entry, and returns the result. Time passes before the first of a batch. */
  apply(command: Uint8Array): Uint8Array {
    this.wait();
    return this.#applyHere(command);
  }

  /** The next entry has no command: a leader has only logged the time. */
  wait(): void {
    const { elapsedMs } = this.#place;
    this.#goTo(this.#appliedCount + 1);
    const due = this.#place.elapsedMs === elapsedMs ? undefined : dueOf(this.#machine);
    if (due !== undefined && (due.timeMs <= this.#place.timeMs || due.elapsedMs <= this.#place.elapsedMs)) {
      passTimeAtOnce(this.#machine, { ...this.#place });
    }
  }

  /** No time passes since the last command, so only this one can change the state. */
  applyAtOnce(command: Uint8Array): Uint8Array {
    this.#place = { ...this.#place, index: placeOf(this.#appliedCount++).index };
    return this.#applyHere(command);
  }

  applyAll(commands: readonly Uint8Array[]): Uint8Array[] {
    return commands.map((command) => this.apply(command));
  }

  prepare(commands: readonly Uint8Array[]): void {
    this.#machine.prepare?.(commands.map((command) => this.#lend(command)));
  }

  /** 0 if the machine has no levels. */
  levelOf(command: Uint8Array): number {
    return this.#machine.levelOf === undefined ? 0 : this.#machine.levelOf(this.#lend(command));
  }

  query(question: Uint8Array): Iterable<Uint8Array> {
    return this.#machine.query(this.#lend(question));
  }

  /** A node gives this question a buffer of its own, because the machine may keep it for long. */
  subscribe(question: Uint8Array, changed: () => void): Subscription | undefined {
    return this.#machine.subscribe?.(new Uint8Array(question), changed);
  }

  /**
   * Hands over pages that can be walked once. Returns whether the machine took them all: a node refuses the snapshot
   * if it did not.
   *
   * @param appliedCount after how many commands the pages were captured
   */
  restore(pages: Iterable<Uint8Array>, appliedCount: number): boolean {
    const source = new PageSource(this.#lent(pages));
    this.#goTo(appliedCount);
    restoreAtOnce(this.#machine, source, this.#place.index);
    return source.next() === undefined;
  }

  /** What a node does after `restore` has failed. */
  reset(): void {
    this.#goTo(0);
    restoreAtOnce(this.#machine, []);
  }

  #goTo(appliedCount: number): void {
    this.#appliedCount = appliedCount;
    this.#place = appliedCount === 0 ? BEGINNING : placeOf(appliedCount - 1);
  }

  #applyHere(command: Uint8Array): Uint8Array {
    return this.#machine.apply(this.#lend(command), { ...this.#place, digest: digestOf(command) });
  }

  *#lent(pages: Iterable<Uint8Array>): Generator<Uint8Array> {
    for (const page of pages) yield this.#lend(page);
  }
}

/** Pauses grow by this factor, from a millisecond to some weeks, and then begin anew. So short and long timers ring. */
const PAUSES = { factor: 1.45, count: 60 };

/** Of every so many commands, the last few are one batch: they have the same time, and only their order differs. */
const BATCHES = { every: 7, length: 3 };

/** Wall-clock time moves back once in this many commands, as it does when clocks are corrected. */
const CLOCK_SET_BACK_EVERY = 23;

/** Where the command with this number stands in the log, counted from 0, and what time it is there. */
function placeOf(number: number): EntryPlace {
  const { factor, count } = PAUSES;
  const inBatch = Math.max(0, number % BATCHES.every - (BATCHES.every - BATCHES.length));
  const first = number - inBatch;
  const pausedMs = Math.floor(Math.floor(first / count) * factor ** count + factor ** (first % count));
  const index = 3 * first + 1;
  const timeMs = first % CLOCK_SET_BACK_EVERY === 0 ? 500 * index : 1_000 * index + pausedMs;
  return { index: index + inBatch, timeMs, elapsedMs: 10 * index + pausedMs };
}
