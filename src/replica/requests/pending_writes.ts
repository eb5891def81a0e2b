/**
 * Tracks the writes that are in the leader's log but not yet applied.
 *
 * @module
 */
import { type ClientRequest, Fifo } from "../../../packraft/mod.ts";

/** The requests whose commands share one log entry, in order, as parallel arrays. */
export class EntryWrites<Requester> {
  readonly requesters: Requester[] = [];
  readonly types: ClientRequest["type"][] = [];
  /** The cumulative command count at the end of each request. */
  readonly ends: number[] = [];
  commandCount = 0;
  respondedCount = 0;
  /** For each command of the current request so far, the index at which it took effect, or 0. */
  resultIndexes: number[] = [];
  /** The index of the first command; 0 until the entry is in the log. */
  index = 0;
  /** The term in which the entry was appended, used to detect that another leader's entry has replaced it. */
  term = 0;
  /** When the entry was appended. */
  sinceMs = 0;

  add(requester: Requester, type: ClientRequest["type"], commandCount = 1): void {
    this.requesters.push(requester);
    this.types.push(type);
    this.ends.push(this.commandCount += commandCount);
  }

  /** The log index of the last command of the request at `position`. */
  indexAt(position: number): number {
    return this.index + (this.ends[position] ?? 0) - 1;
  }
}

/** A request whose commands have all been applied, or overwritten by another leader. */
export interface AppliedWrite<Requester> extends Pick<EntryWrites<Requester>, "term" | "resultIndexes"> {
  readonly requester: Requester;
  readonly type: ClientRequest["type"] | undefined;
}

/** Describes a pending request for the console. */
export interface PendingRequestInfo<Requester> {
  readonly requester: Requester;
  /** Completes the phrase "is waiting for ". */
  readonly waitingFor: string;
  readonly sinceMs: number | undefined;
}

export class PendingWrites<Requester> {
  /** In log order. */
  readonly #queue = new Fifo<EntryWrites<Requester>>();
  #size = 0;

  /** The number of pending commands. */
  get size(): number {
    return this.#size;
  }

  /** The oldest pending write; index 0 if there is none. */
  get oldest(): { readonly index: number; readonly sinceMs: number } {
    const { first } = this.#queue;
    if (first === undefined) return { index: 0, sinceMs: 0 };
    return { index: first.indexAt(first.respondedCount), sinceMs: first.sinceMs };
  }

  *[Symbol.iterator](): Generator<{ requester: Requester; index: number; sinceMs: number }> {
    for (const writes of this.#queue) {
      const { requesters, respondedCount, sinceMs } = writes;
      for (const [position, requester] of requesters.entries()) {
        if (position >= respondedCount) yield { requester, index: writes.indexAt(position), sinceMs };
      }
    }
  }

  /** @throws RangeError if writes are added out of order; a leader's log is append-only */
  add(writes: EntryWrites<Requester>): void {
    const { last } = this.#queue;
    if (last !== undefined && last.index + last.commandCount > writes.index) {
      throw new RangeError(`pending write out of order: entry ${writes.index} after entry ${last.index}`);
    }
    this.#queue.push(writes);
    this.#size += writes.commandCount;
  }

  /**
   * Records that the command at `index` was applied; call it in log order. `resultIndex` is the index in the
   * command's result, or 0. Removes and returns the request if this was its last command.
   */
  take(index: number, resultIndex: number): AppliedWrite<Requester> | undefined {
    const { first } = this.#queue;
    if (first === undefined || index < first.index) return undefined;
    first.resultIndexes.push(resultIndex);
    return index === first.indexAt(first.respondedCount) ? this.#takeNext(first) : undefined;
  }

  /** Removes the requests that end at or before `index`. */
  takeUpTo(index: number): Requester[] {
    const taken: Requester[] = [];
    for (let { first } = this.#queue; first !== undefined; { first } = this.#queue) {
      if (first.indexAt(first.respondedCount) > index) break;
      taken.push(this.#takeNext(first).requester);
    }
    return taken;
  }

  #takeNext(writes: EntryWrites<Requester>): AppliedWrite<Requester> {
    const { requesters, types, ends, term, resultIndexes } = writes;
    const position = writes.respondedCount++;
    writes.resultIndexes = [];
    this.#size -= (ends[position] ?? 0) - (position === 0 ? 0 : ends[position - 1] ?? 0);
    if (writes.respondedCount === requesters.length) this.#queue.shift();
    return { requester: requesters[position] as Requester, type: types[position], term, resultIndexes };
  }
}
