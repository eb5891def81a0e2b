/**
 * A number of places for all, and a few for each holder however full they are: else one could keep all others out.
 *
 * @module
 */

export class Places {
  readonly maxCount: number;
  readonly #ownCount: number;
  readonly #countsByHolder = new WeakMap<object, number>();
  #count = 0;

  constructor(maxCount: number, ownCount: number) {
    this.maxCount = Math.floor(maxCount);
    this.#ownCount = ownCount;
  }

  /** How many are taken. */
  get count(): number {
    return this.#count;
  }

  /** Returns the function that gives the place back, to be called once. Undefined if there is no place. */
  take(holder: object): (() => void) | undefined {
    const isFull = this.#count >= this.maxCount;
    if (isFull && (this.#countsByHolder.get(holder) ?? 0) >= this.#ownCount) return undefined;
    this.#add(holder, 1);
    return () => this.#add(holder, -1);
  }

  #add(holder: object, more: 1 | -1): void {
    this.#count += more;
    this.#countsByHolder.set(holder, (this.#countsByHolder.get(holder) ?? 0) + more);
  }
}
