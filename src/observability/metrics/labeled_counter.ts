/**
 * Counts things by a word, such as the reason of a refusal. The words come from the code, never from outside: each
 * becomes a series that a monitoring system keeps for months.
 *
 * @module
 */
export class Tally {
  readonly #counts = new Map<string, number>();

  add(word: string): void {
    this.#counts.set(word, (this.#counts.get(word) ?? 0) + 1);
  }

  [Symbol.iterator](): Iterator<[string, number]> {
    return this.#counts.entries();
  }
}
