/**
 * Lets requests gather while others are under way. The nodes exchange messages, and for a write sync their disks, once
 * for all requests that come together. But the requests of an HTTP connection come one by one.
 *
 * @module
 */

/** After a batch of this many requests, the next one begins at least a millisecond later. */
const MANY = 4;
const SHORTEST_MS = 1;
/** Nobody waits longer than this for the answers of others: their nodes may have no majority. */
const LONGEST_MS = 20;

/** Requests that began together. */
interface Batch {
  /** Whether the next batch may begin: this one has an answer, and its shortest time is over. */
  isAnswered: boolean;
  isLongEnough: boolean;
}

export class Gathering {
  readonly #after: (delayMs: number, run: () => void) => unknown;
  #waiting: ((batch: Batch) => void)[] = [];
  #last: Batch = { isAnswered: true, isLongEnough: true };
  /** Whether a timer will end the batch that is the last one then. */
  #isTimed = false;

  /** @param after calls a function once after some milliseconds */
  constructor(after: (delayMs: number, run: () => void) => unknown) {
    this.#after = after;
  }

  /** Runs a request: at once if no other is under way, else together with those that come meanwhile. */
  async run<Result>(request: () => Promise<Result>): Promise<Result> {
    const batch = await new Promise<Batch>((begin) => {
      if (this.#waiting.push(begin) === 1) queueMicrotask(() => this.#beginSoon());
    });
    try {
      return await request();
    } finally {
      // One answer is enough: usually the others come with it, and if not, nobody has to wait for a slow one.
      this.#end(batch);
    }
  }

  #beginSoon(): void {
    this.#maybeBegin();
    if (this.#waiting.length === 0 || this.#isTimed) return;
    this.#isTimed = true;
    this.#after(LONGEST_MS, () => {
      this.#isTimed = false;
      this.#end(this.#last);
    });
  }

  #end(batch: Batch): void {
    batch.isAnswered = true;
    if (batch === this.#last) this.#maybeBegin();
  }

  #maybeBegin(): void {
    const { isAnswered, isLongEnough } = this.#last;
    if (!isAnswered || !isLongEnough || this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    const batch = { isAnswered: false, isLongEnough: waiting.length < MANY };
    this.#waiting = [];
    this.#last = batch;
    for (const begin of waiting) begin(batch);
    if (batch.isLongEnough) return;
    this.#after(SHORTEST_MS, () => {
      batch.isLongEnough = true;
      this.#maybeBegin();
    });
  }
}
