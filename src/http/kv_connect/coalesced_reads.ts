/**
 * Joins short reads that begin at the same time: the store gets one question for up to ten of them.
 *
 * @module
 */
import { MAX_RANGES, type Range, type Read, type StoredPair } from "../../../packraft/mod.ts";
import { Refusal } from "../mod.ts";

type Found = readonly { readonly pairs: readonly StoredPair[] }[];

interface Waiting {
  readonly read: Read;
  readonly resolve: (found: Found) => void;
  readonly reject: (error: unknown) => void;
}

export class JoinedReads {
  readonly #ask: (read: Read) => Promise<Found>;
  #waiting: Waiting[] = [];

  /** @param ask reads up to {@linkcode MAX_RANGES} ranges of one space */
  constructor(ask: (read: Read) => Promise<Found>) {
    this.#ask = ask;
  }

  read(read: Read): Promise<Found> {
    return new Promise((resolve, reject) => {
      if (this.#waiting.push({ read, resolve, reject }) === 1) queueMicrotask(() => this.#askAll());
    });
  }

  #askAll(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    let group: Waiting[] = [];
    let ranges: Range[] = [];
    let space = "";
    for (const one of waiting) {
      const isFull = ranges.length + one.read.ranges.length > MAX_RANGES;
      if (group.length > 0 && (isFull || space !== one.read.space)) {
        this.#askFor(group, { space, ranges });
        [group, ranges] = [[], []];
      }
      space = one.read.space;
      group.push(one);
      ranges.push(...one.read.ranges);
    }
    this.#askFor(group, { space, ranges });
  }

  #askFor(group: readonly Waiting[], read: Read): void {
    this.#ask(read).then((found) => {
      let at = 0;
      for (const { read, resolve } of group) resolve(found.slice(at, at += read.ranges.length));
    }, (error) => {
      // One of them may not be allowed, and the others must not suffer from that.
      const isForOne = error instanceof Refusal && group.length > 1;
      for (const one of group) {
        if (isForOne) this.#askFor([one], one.read);
        else one.reject(error);
      }
    });
  }
}
