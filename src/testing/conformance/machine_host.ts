/**
 * Calls a state machine the way a node does (`src/state_machine/replicated_state.ts`). Every rule uses this
 * host, because more convenient arguments would hide bugs that appear in a cluster. Inputs are copied to
 * protect the samples.
 *
 * @module
 */
import {
  advanceTimeSync,
  type EntryContext,
  hashBytes,
  NO_TIME,
  PageSource,
  readDeadline,
  restoreSync,
  type StateMachine,
  type Subscription,
} from "../../state_machine/mod.ts";

/** Copies a command, query or page before it is passed to the state machine. */
export type CopyInput = (bytes: Uint8Array) => Uint8Array;

/**
 * How many unrelated bytes surround an input on each side, when it is passed as a view into a larger buffer.
 * The number is odd, because a node does not align its buffers.
 */
const MARGIN_BYTES = 19;
const FOREIGN_BYTE = 0x5a;

/**
 * Copies bytes into the middle of a larger buffer, and returns a view of them. On a node, commands, queries
 * and pages may be such views.
 */
export function inLargerBuffer(bytes: Uint8Array): Uint8Array {
  const end = MARGIN_BYTES + bytes.length;
  const buffer = new Uint8Array(end + MARGIN_BYTES).fill(FOREIGN_BYTE, 0, MARGIN_BYTES).fill(
    FOREIGN_BYTE,
    end,
  );
  buffer.set(bytes, MARGIN_BYTES);
  return buffer.subarray(MARGIN_BYTES, end);
}

const INITIAL_CONTEXT: EntryContext = { index: 0, ...NO_TIME };

export class MachineHost {
  /**
   * The state machine under test, limited to the members that take no arguments and so are safe to use
   * directly.
   */
  readonly machine: Pick<StateMachine, "name" | "digest" | "sizeBytes" | "nextDeadline" | "snapshot">;
  readonly #machine: StateMachine;
  readonly #copyInput: CopyInput;
  #appliedCount = 0;
  /** The log index and times of the last applied entry. */
  #context = INITIAL_CONTEXT;

  constructor(machine: StateMachine, copyInput: CopyInput = inLargerBuffer) {
    this.machine = this.#machine = machine;
    this.#copyInput = copyInput;
  }

  /**
   * Applies a command as the next log entry. Time advances first, unless the command shares its timestamp
   * with the previous one, as commands in a batch do.
   */
  apply(command: Uint8Array): Uint8Array {
    this.wait();
    return this.#callApply(command);
  }

  /** Applies an entry that has a timestamp but no command. */
  wait(): void {
    const { elapsedMs } = this.#context;
    this.#seek(this.#appliedCount + 1);
    const deadline = this.#context.elapsedMs === elapsedMs ? undefined : readDeadline(this.#machine);
    if (
      deadline !== undefined &&
      (deadline.timeMs <= this.#context.timeMs || deadline.elapsedMs <= this.#context.elapsedMs)
    ) {
      advanceTimeSync(this.#machine, { ...this.#context });
    }
  }

  /**
   * Applies a command as the next log entry without advancing time, so that any state change comes from the
   * command.
   */
  applyWithoutTime(command: Uint8Array): Uint8Array {
    this.#context = { ...this.#context, index: entryContextAt(this.#appliedCount++).index };
    return this.#callApply(command);
  }

  applyAll(commands: readonly Uint8Array[]): Uint8Array[] {
    return commands.map((command) => this.apply(command));
  }

  prefetch(commands: readonly Uint8Array[]): void {
    this.#machine.prefetch?.(commands.map((command) => this.#copyInput(command)));
  }

  requiredLevel(command: Uint8Array): number {
    return this.#machine.requiredLevel === undefined
      ? 0
      : this.#machine.requiredLevel(this.#copyInput(command));
  }

  query(query: Uint8Array): Iterable<Uint8Array> {
    return this.#machine.query(this.#copyInput(query));
  }

  /**
   * Subscribes to the state machine, if it supports subscriptions. As on a node, the query gets its own
   * buffer, because the state machine may retain it.
   */
  subscribe(query: Uint8Array, changed: () => void): Subscription | undefined {
    return this.#machine.subscribe?.(new Uint8Array(query), changed);
  }

  /**
   * Restores from a single-use iterable. Returns whether all pages were consumed, which a node requires.
   *
   * @param appliedCount the number of commands that the snapshot covers
   */
  restore(pages: Iterable<Uint8Array>, appliedCount: number): boolean {
    const source = new PageSource(this.#copyPages(pages));
    this.#seek(appliedCount);
    restoreSync(this.#machine, source, this.#context.index);
    return source.next() === undefined;
  }

  /** Restores the initial state, as a node does after `restore` fails. */
  reset(): void {
    this.#seek(0);
    restoreSync(this.#machine, []);
  }

  #seek(appliedCount: number): void {
    this.#appliedCount = appliedCount;
    this.#context = appliedCount === 0 ? INITIAL_CONTEXT : entryContextAt(appliedCount - 1);
  }

  #callApply(command: Uint8Array): Uint8Array {
    return this.#machine.apply(this.#copyInput(command), { ...this.#context, digest: hashBytes(command) });
  }

  *#copyPages(pages: Iterable<Uint8Array>): Generator<Uint8Array> {
    for (const page of pages) yield this.#copyInput(page);
  }
}

/**
 * The simulated time between commands, which grows by `factor` per command and starts over after `count`
 * commands. The gaps range from 1 ms to several weeks, so that both short and long timers fire.
 */
const PAUSES = { factor: 1.45, count: 60 };

/**
 * Which commands are simulated as a batch with one timestamp: the last `length` commands in each group of
 * `every`.
 */
const BATCHES = { every: 7, length: 3 };

/** Wall-clock time moves back once in this many commands, as it does when clocks are corrected. */
const CLOCK_SET_BACK_EVERY = 23;

/** The log index and time of the command with this zero-based number. */
function entryContextAt(number: number): EntryContext {
  const { factor, count } = PAUSES;
  const inBatch = Math.max(0, number % BATCHES.every - (BATCHES.every - BATCHES.length));
  const first = number - inBatch;
  const pausedMs = Math.floor(Math.floor(first / count) * factor ** count + factor ** (first % count));
  const index = 3 * first + 1;
  const timeMs = first % CLOCK_SET_BACK_EVERY === 0 ? 500 * index : 1_000 * index + pausedMs;
  return { index: index + inBatch, timeMs, elapsedMs: 10 * index + pausedMs };
}
