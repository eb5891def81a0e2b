/**
 * Writes that are in the leader's log, each waiting for its entry to be applied.
 *
 * @module
 */
import { type ClientRequest, Fifo } from "../../../packraft/mod.ts";

/** The askers that wait for the commands of one entry, in order. Each request has one place in the arrays. */
export class Writes<Asker> {
  readonly askers: Asker[] = [];
  /** What each has asked for. */
  readonly types: ClientRequest["type"][] = [];
  /** How many commands there are up to the end of each request. */
  readonly ends: number[] = [];
  commandCount = 0;
  /** How many of the askers have their answer. */
  answeredCount = 0;
  /** What became of the commands of the next one so far: the index at which each was done, or 0. */
  doneAt: number[] = [];
  /** The index of the first command; 0 until the entry is in the log. */
  index = 0;
  /** The term of the entry: another leader's entry may take its place. */
  term = 0;
  /** When it came into the log. */
  sinceMs = 0;

  add(asker: Asker, type: ClientRequest["type"], commandCount = 1): void {
    this.askers.push(asker);
    this.types.push(type);
    this.ends.push(this.commandCount += commandCount);
  }

  /** The index that the asker at this place waits for: that of its last command. */
  indexAt(place: number): number {
    return this.index + (this.ends[place] ?? 0) - 1;
  }
}

/** A request whose commands have all been applied, or replaced by those of another leader. */
export interface AppliedWrite<Asker> extends Pick<Writes<Asker>, "term" | "doneAt"> {
  readonly asker: Asker;
  readonly type: ClientRequest["type"] | undefined;
}

/** Somebody who waits. */
export interface WaitingRequest<Asker> {
  readonly asker: Asker;
  /** To be put after "waits for ". */
  readonly what: string;
  /** Since when, where that is known. */
  readonly sinceMs: number | undefined;
}

export class LoggedWrites<Asker> {
  /** In the order of the log, which is that of insertion. */
  readonly #queue = new Fifo<Writes<Asker>>();
  #size = 0;

  /** How many commands wait. */
  get size(): number {
    return this.#size;
  }

  /** The one that waits for the lowest entry; index 0 if none does. */
  get oldest(): { readonly index: number; readonly sinceMs: number } {
    const { first } = this.#queue;
    if (first === undefined) return { index: 0, sinceMs: 0 };
    return { index: first.indexAt(first.answeredCount), sinceMs: first.sinceMs };
  }

  /** Each with the index that it waits for. */
  *[Symbol.iterator](): Generator<{ asker: Asker; index: number; sinceMs: number }> {
    for (const writes of this.#queue) {
      const { askers, answeredCount, sinceMs } = writes;
      for (const [place, asker] of askers.entries()) {
        if (place >= answeredCount) yield { asker, index: writes.indexAt(place), sinceMs };
      }
    }
  }

  /** @throws RangeError if some already wait for that entry or a later one: the log only grows while this leads */
  add(writes: Writes<Asker>): void {
    const { last } = this.#queue;
    if (last !== undefined && last.index + last.commandCount > writes.index) {
      throw new RangeError(`a write for entry ${writes.index} after one for entry ${last.index}`);
    }
    this.#queue.push(writes);
    this.#size += writes.commandCount;
  }

  /**
   * The command at `index` was applied; `doneAt` is the index that its result names, or 0. Entries are applied in order.
   * Returns the request that is complete with it, and that waits no longer.
   */
  take(index: number, doneAt: number): AppliedWrite<Asker> | undefined {
    const { first } = this.#queue;
    if (first === undefined || index < first.index) return undefined;
    first.doneAt.push(doneAt);
    return index === first.indexAt(first.answeredCount) ? this.#takeNext(first) : undefined;
  }

  /** Takes out all that wait for entries up to `index`. */
  takeUpTo(index: number): Asker[] {
    const taken: Asker[] = [];
    for (let { first } = this.#queue; first !== undefined; { first } = this.#queue) {
      if (first.indexAt(first.answeredCount) > index) break;
      taken.push(this.#takeNext(first).asker);
    }
    return taken;
  }

  #takeNext(writes: Writes<Asker>): AppliedWrite<Asker> {
    const { askers, types, ends, term, doneAt } = writes;
    const place = writes.answeredCount++;
    writes.doneAt = [];
    this.#size -= (ends[place] ?? 0) - (place === 0 ? 0 : ends[place - 1] ?? 0);
    if (writes.answeredCount === askers.length) this.#queue.shift();
    return { asker: askers[place] as Asker, type: types[place], term, doneAt };
  }
}
