/**
 * A counter with one label. Label values must come from the code, never from input, because each one creates
 * a time series.
 *
 * @module
 */
export class LabeledCounter {
  readonly #counts = new Map<string, number>();

  add(labelValue: string): void {
    this.#counts.set(labelValue, (this.#counts.get(labelValue) ?? 0) + 1);
  }

  [Symbol.iterator](): Iterator<[string, number]> {
    return this.#counts.entries();
  }
}
