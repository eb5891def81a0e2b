/**
 * The results of one client, in the order of their sequences. Nearly always a new one has the highest sequence, and the
 * lowest are forgotten. So they stand in a row: adding to a map and deleting from it took a sixth of applying a put.
 *
 * @module
 */

/** This many places of forgotten results may always stay at the front, so that a short row is not moved each time. */
const KEPT_GONE = 8;

export class KeptResults<Result> {
  /** Those before `#first` are forgotten. */
  #sequences: number[] = [];
  #results: (Result | undefined)[] = [];
  #first = 0;

  get size(): number {
    return this.#sequences.length - this.#first;
  }

  /** The lowest sequence; `Infinity` if there is none. */
  get lowest(): number {
    return this.#sequences[this.#first] ?? Infinity;
  }

  get(sequence: number): Result | undefined {
    const place = this.#placeOf(sequence);
    return this.#sequences[place] === sequence ? this.#results[place] : undefined;
  }

  /** Adds the result of a sequence that has none. */
  add(sequence: number, result: Result): void {
    const place = this.#placeOf(sequence);
    if (place === this.#sequences.length) {
      this.#sequences.push(sequence);
      this.#results.push(result);
    } else {
      this.#sequences.splice(place, 0, sequence);
      this.#results.splice(place, 0, result);
    }
  }

  /** Takes out the result with the lowest sequence. */
  shift(): Result | undefined {
    const result = this.#results[this.#first];
    if (result === undefined) return undefined;
    this.#results[this.#first++] = undefined;
    if (this.#first >= KEPT_GONE && this.#first >= this.size) this.#copyFrom(this);
    return result;
  }

  copy(): KeptResults<Result> {
    const copy = new KeptResults<Result>();
    copy.#copyFrom(this);
    return copy;
  }

  forEach(visit: (sequence: number, result: Result) => void): void {
    for (let place = this.#first; place < this.#results.length; place++) {
      visit(this.#sequences[place] ?? 0, this.#results[place] as Result);
    }
  }

  #copyFrom(other: KeptResults<Result>): void {
    this.#sequences = other.#sequences.slice(other.#first);
    this.#results = other.#results.slice(other.#first);
    this.#first = 0;
  }

  /** Where this sequence stands, or would stand. */
  #placeOf(sequence: number): number {
    let low = this.#first;
    let high = this.#sequences.length;
    if (low === high || sequence > (this.#sequences[high - 1] ?? 0)) return high;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#sequences[middle] ?? 0) < sequence) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
