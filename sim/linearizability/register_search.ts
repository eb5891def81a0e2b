/**
 * Searches for a linearization of one key: a total order in which (1) an operation that returned before
 * another was called precedes it, and (2) every response matches a register that is initially missing.
 *
 * This is Wing and Gong's backtracking search (1993). An operation is *minimal* if it was called before the
 * earliest return among the unplaced operations, and only a minimal operation may be placed next. Lowe (2017)
 * adds memoization: paths that reach the same set of placed operations and the same value are equivalent.
 * Four register-specific rules prune the search further without affecting its result:
 *
 * 1. *Place observers eagerly.* A minimal operation that matches the current value and does not change it (a
 *    get, or a delete that found nothing) is placed immediately. Any order that is valid with it later is
 *    valid with it now.
 * 2. *Place unknown writes lazily.* A write without a response is optional, and can be omitted if nothing
 *    observes it before the next write. It is placed only directly before a completed get or delete that
 *    would not fit without it.
 * 3. *Prune dominated states.* Of two paths to the same set and value, one that used a subset of the other's
 *    unknown writes dominates. Unknown writes of the same value are used in call order. Without rules 2 and
 *    3, each unknown write would double the work.
 * 4. *Keep needed values.* A value that completed operations have yet to observe cannot be overwritten unless
 *    a remaining operation writes it again. With unique values, this eliminates almost all backtracking.
 *
 * Sources: J. Wing, C. Gong, "Testing and verifying concurrent objects", JPDC 17 (1993); G. Lowe, "Testing
 * for linearizability", Concurrency and Computation 29 (2017).
 *
 * @module
 */
import { EventList } from "./event_list.ts";
import type { Operation } from "./history.ts";
import {
  type CompletedOperation,
  createRegisterModel,
  MISSING,
  NEEDS_ANY_VALUE,
  NEEDS_NOTHING,
  WRITES_NOTHING,
} from "./register_model.ts";

const NO_UNKNOWN = -1;

export type SearchResult =
  /**
   * `order` is a valid linearization. Operations with an unknown outcome that `order` omits had no effect.
   */
  | { readonly outcome: "linearizable"; readonly order: Operation[]; readonly steps: number }
  | { readonly outcome: "violation" | "undecided"; readonly steps: number };

/** A choice point for backtracking. */
interface Frame {
  /**
   * The length of the search's trail of placed operations at this choice point. Backtracking undoes
   * placements down to this length.
   */
  readonly mark: number;
  /**
   * The alternatives at this point, as flattened pairs: the index of a completed operation to place next, and
   * the value of an unanswered write to place just before it, or `NO_UNKNOWN`.
   */
  readonly choices: readonly number[];
  nextChoice: number;
}

/**
 * Searches for a linearization of operations on one key, trying at most `maxSteps` placements. Events with
 * equal numbers count as concurrent.
 */
export function searchOrder(operations: readonly Operation[], maxSteps: number): SearchResult {
  return new RegisterSearch(operations).run(maxSteps);
}

class RegisterSearch {
  /**
   * The operations that have a response, in call order. The search identifies them by their index in this
   * array.
   */
  readonly #completed: readonly CompletedOperation[];
  /**
   * The writes with an unknown outcome, indexed by the number of the value that they write. Each list is in
   * call order.
   */
  readonly #unknown: readonly (readonly Operation[])[];
  /** The numbers of the values that puts with an unknown outcome write. */
  readonly #unknownPuts: readonly number[];
  /**
   * For each value, the position in the bit set `#used` of its first write with an unknown outcome. The
   * value's other such writes have the following bits.
   */
  readonly #firstBit: number[] = [];

  // Current search state.
  #value = MISSING;
  #left: number;
  /** The calls and returns of the completed operations that are not yet placed in the order. */
  readonly #events: EventList;
  readonly #placed: Uint16Array;
  #used = 0n;
  readonly #usedOfValue: number[];
  /**
   * Per value, how many unplaced operations need to observe it. `#writersLeft` counts how many could still
   * write it.
   */
  readonly #readersLeft: number[];
  readonly #writersLeft: number[];

  /**
   * The order built so far. Each item is the index of a completed operation, or `-1 - value` for a write of
   * `value` with an unknown outcome.
   */
  readonly #trail: number[] = [];
  /** The register's value before each placement. */
  readonly #valuesBefore: number[] = [];
  /**
   * The memoization table. For each visited combination of register value and placed operations
   * (`#configuration`), it holds the minimal bit sets of unanswered writes that were used to get there.
   */
  readonly #seen = new Map<string, bigint[]>();

  constructor(operations: readonly Operation[]) {
    const { completed, unknown } = createRegisterModel(operations);
    const valueCount = unknown.length;
    this.#completed = completed;
    this.#unknown = unknown;
    this.#unknownPuts = unknown.flatMap((writes, value) =>
      value !== MISSING && writes.length > 0 ? [value] : []
    );
    this.#readersLeft = new Array<number>(valueCount).fill(0);
    this.#writersLeft = this.#unknown.map((writes) => writes.length);
    let bit = 0;
    for (const writes of this.#unknown) {
      this.#firstBit.push(bit);
      bit += writes.length;
    }
    this.#usedOfValue = new Array<number>(valueCount).fill(0);
    for (const each of completed) this.#count(each, 1);
    this.#left = this.#completed.length;
    this.#placed = new Uint16Array((this.#left >>> 4) + 1);
    this.#events = new EventList(this.#completed);
  }

  run(maxSteps: number): SearchResult {
    let steps = 0;
    if (this.#readersLeft.some((_, value) => value !== MISSING && this.#isLost(value))) {
      return { outcome: "violation", steps }; // a value was read but never written
    }
    const frames: Frame[] = [];
    while (true) {
      this.#placeObservers();
      if (this.#left === 0) return { outcome: "linearizable", order: this.#order(), steps };
      const choices = this.#isKnown() ? [] : this.#choices();
      frames.push({ mark: this.#trail.length, choices, nextChoice: 0 });
      let isPlaced = false;
      while (!isPlaced) {
        const frame = frames.at(-1);
        if (frame === undefined) return { outcome: "violation", steps };
        const completed = frame.choices[frame.nextChoice];
        if (completed === undefined) {
          frames.pop();
          continue;
        }
        if (steps === maxSteps) return { outcome: "undecided", steps };
        steps++;
        this.#undo(frame.mark);
        isPlaced = this.#tryPlace(completed, frame.choices[frame.nextChoice + 1] ?? NO_UNKNOWN);
        frame.nextChoice += 2;
      }
    }
  }

  /**
   * Places every operation that may come next and only observes the current value (rule 1 in the module
   * comment). The value does not change, so one pass is enough.
   */
  #placeObservers(): void {
    for (let i = this.#events.first; i !== undefined; i = this.#events.after(i)) {
      // Operations that need a specific value (a get, or a delete that found nothing) never change it.
      if (at(this.#completed, i).needs === this.#value) this.#placeCompleted(i);
    }
  }

  /**
   * The operations that may be placed next, in the format of `Frame.choices`. Call this after
   * `#placeObservers`.
   */
  #choices(): number[] {
    const choices: number[] = [];
    const firstReturnAt = at(this.#completed, this.#events.firstToReturn).returnedAt;
    const tryAfterUnknown = (i: number, value: number) => {
      const spare = this.#unknown[value]?.[at(this.#usedOfValue, value)];
      if (spare !== undefined && spare.invokedAt <= firstReturnAt) choices.push(i, value);
    };
    for (let i = this.#events.first; i !== undefined; i = this.#events.after(i)) {
      const { needs } = at(this.#completed, i);
      if (needs === NEEDS_NOTHING || (needs === NEEDS_ANY_VALUE && this.#value !== MISSING)) {
        choices.push(i, NO_UNKNOWN);
      } else if (needs === NEEDS_ANY_VALUE) {
        for (const value of this.#unknownPuts) tryAfterUnknown(i, value);
      } else {
        tryAfterUnknown(i, needs);
      }
    }
    return choices;
  }

  /**
   * Places a completed operation, after an unanswered write of `unknownValue` unless that is `NO_UNKNOWN`.
   * Returns false at a dead end: a value that is still needed was overwritten and cannot be written again
   * (rule 4 in the module comment).
   */
  #tryPlace(completed: number, unknownValue: number): boolean {
    const before = this.#value;
    if (unknownValue !== NO_UNKNOWN) this.#placeUnknown(unknownValue);
    const between = this.#value;
    this.#placeCompleted(completed);
    return [before, between].every((value) => value === this.#value || !this.#isLost(value));
  }

  /** Whether a value is still needed, but no operation is left to write it. */
  #isLost(value: number): boolean {
    return at(this.#readersLeft, value) > 0 && at(this.#writersLeft, value) === 0;
  }

  #placeCompleted(i: number): void {
    const completed = at(this.#completed, i);
    this.#trail.push(i);
    this.#valuesBefore.push(this.#value);
    if (completed.writes !== WRITES_NOTHING) this.#value = completed.writes;
    this.#count(completed, -1);
    this.#flip(i);
    this.#left--;
    this.#events.remove(i);
  }

  #placeUnknown(value: number): void {
    this.#trail.push(-1 - value);
    this.#valuesBefore.push(this.#value);
    this.#value = value;
    add(this.#writersLeft, value, -1);
    this.#used ^= this.#bitOfSpare(value);
    add(this.#usedOfValue, value, 1);
  }

  /** Backtracks until the trail has length `mark`. */
  #undo(mark: number): void {
    while (this.#trail.length > mark) {
      const placed = this.#trail.pop() ?? 0;
      this.#value = this.#valuesBefore.pop() ?? MISSING;
      if (placed < 0) {
        const value = -1 - placed;
        add(this.#usedOfValue, value, -1);
        this.#used ^= this.#bitOfSpare(value);
        add(this.#writersLeft, value, 1);
      } else {
        this.#events.restore(placed);
        this.#left++;
        this.#flip(placed);
        this.#count(at(this.#completed, placed), 1);
      }
    }
  }

  #bitOfSpare(value: number): bigint {
    return 1n << BigInt(at(this.#firstBit, value) + at(this.#usedOfValue, value));
  }

  #flip(i: number): void {
    this.#placed[i >>> 4] = (this.#placed[i >>> 4] ?? 0) ^ (1 << (i & 15));
  }

  #count({ needs, writes }: CompletedOperation, change: number): void {
    if (needs >= 0) add(this.#readersLeft, needs, change);
    // A delete that found nothing needs the value it writes, so it cannot supply it.
    if (writes >= 0 && writes !== needs) add(this.#writersLeft, writes, change);
  }

  /**
   * Whether the search has already reached this value and set of placed operations using a subset of the
   * unanswered writes used now (rule 3 in the module comment). If not, records the current state.
   */
  #isKnown(): boolean {
    const configuration = this.#configuration();
    const known = this.#seen.get(configuration) ?? [];
    if (known.some((used) => (used & this.#used) === used)) return true;
    this.#seen.set(configuration, [
      ...known.filter((used) => (used & this.#used) !== this.#used),
      this.#used,
    ]);
    return false;
  }

  /**
   * Exact cache key for the value and the set of placed operations. Everything before the first unplaced call
   * is placed, and nothing called after the first unplaced return is, so only the bits in between are
   * encoded.
   */
  #configuration(): string {
    const firstWord = (this.#events.first ?? 0) >>> 4;
    const lastWord = this.#events.callsBeforeReturn(this.#events.firstToReturn) >>> 4;
    const value = this.#value;
    let text = String.fromCharCode(value & 0xffff, value >>> 16, firstWord & 0xffff, firstWord >>> 16);
    for (let word = firstWord; word <= lastWord; word++) text += String.fromCharCode(this.#placed[word] ?? 0);
    return text;
  }

  #order(): Operation[] {
    const usedOfValue = new Array<number>(this.#unknown.length).fill(0);
    return this.#trail.map((placed) => {
      if (placed >= 0) return at(this.#completed, placed).operation;
      const value = -1 - placed;
      const operation = at(at(this.#unknown, value), at(usedOfValue, value));
      add(usedOfValue, value, 1);
      return operation;
    });
  }
}

function at<T>(items: readonly T[], index: number): T {
  const item = items[index];
  if (item === undefined) throw new RangeError(`no item ${index} of ${items.length}`);
  return item;
}

function add(counts: number[], index: number, change: number): void {
  counts[index] = at(counts, index) + change;
}
