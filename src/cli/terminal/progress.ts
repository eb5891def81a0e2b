/**
 * Shows the progress of a long command. A quick one shows nothing.
 *
 * @module
 */

const PAUSE_MS = 2_000;

export class Progress {
  readonly #did: string;
  readonly #tell: (text: string) => void;
  readonly #now: () => number;
  #toldMs: number;
  #count = 0;
  #expected = 0;

  /** @param did the verb for the pairs, such as "exported" */
  constructor(did: string, tell: (text: string) => void, now: () => number = () => performance.now()) {
    this.#did = did;
    this.#tell = tell;
    this.#now = now;
    this.#toldMs = now();
  }

  /** Adds to the number of expected pairs. */
  expect(count: number): void {
    this.#expected += count;
  }

  did(count: number): void {
    this.#count += count;
    if (this.#now() - this.#toldMs < PAUSE_MS) return;
    this.#toldMs = this.#now();
    const of = this.#expected === 0 ? "" : ` of ${this.#expected}`;
    this.#tell(`${this.#did} ${this.#count}${of} pairs\n`);
  }
}
