/**
 * One client's cached results, ordered by sequence number. Inserts are nearly always at the end and evictions
 * at the front, so this uses arrays: a `Map` took a sixth of the time to apply a put.
 *
 * @module
 */

/**
 * The arrays are compacted only after this many evictions, so that short arrays are not copied every time.
 */
const MIN_COMPACTION_SLOTS = 8;

export class ResultCache<Result> {
  /** The sequence numbers of `#results`, in ascending order. Slots before `#first` have been evicted. */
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
    const index = this.#search(sequence);
    return this.#sequences[index] === sequence ? this.#results[index] : undefined;
  }

  /** `sequence` must not be in the cache yet. */
  add(sequence: number, result: Result): void {
    const index = this.#search(sequence);
    if (index === this.#sequences.length) {
      this.#sequences.push(sequence);
      this.#results.push(result);
    } else {
      this.#sequences.splice(index, 0, sequence);
      this.#results.splice(index, 0, result);
    }
  }

  /** Removes and returns the result with the lowest sequence number. */
  shift(): Result | undefined {
    const result = this.#results[this.#first];
    if (result === undefined) return undefined;
    this.#results[this.#first++] = undefined;
    if (this.#first >= MIN_COMPACTION_SLOTS && this.#first >= this.size) this.#copyFrom(this);
    return result;
  }

  copy(): ResultCache<Result> {
    const copy = new ResultCache<Result>();
    copy.#copyFrom(this);
    return copy;
  }

  forEach(visit: (sequence: number, result: Result) => void): void {
    for (let index = this.#first; index < this.#results.length; index++) {
      visit(this.#sequences[index] ?? 0, this.#results[index] as Result);
    }
  }

  #copyFrom(other: ResultCache<Result>): void {
    this.#sequences = other.#sequences.slice(other.#first);
    this.#results = other.#results.slice(other.#first);
    this.#first = 0;
  }

  /** The index of `sequence`, or its insertion point. */
  #search(sequence: number): number {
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
