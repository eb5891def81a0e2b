/**
 * Abbreviated keys, which let a search in a leaf of the key order (`key_order.ts`) read few records. Reading
 * a record's key costs several cache misses, while a leaf's abbreviations are adjacent in memory.
 *
 * A key's abbreviation is its four bytes after the prefix that all keys of the leaf share. In a leaf from
 * "/pods/api-1" to "/pods/web-9", the key "/pods/cache-7" is abbreviated to "cach". Different abbreviations
 * sort as their keys do. Only if they are equal must the keys themselves be compared.
 *
 * @module
 */

/** The part of `EntryRecords` that abbreviations are computed from. */
export interface KeySource {
  keyOf(record: number): Uint8Array;
  /** The result of {@linkcode abbreviate} for a record's key without its first `prefixBytes`. */
  abbreviateKey(record: number, prefixBytes: number): number;
}

/** The half-open range of a leaf's offsets whose keys a search must still compare. */
export interface Candidates {
  readonly low: number;
  readonly high: number;
  /** How many leading bytes each of those keys is known to share with the wanted key. */
  readonly equalBytes: number;
}

const ABBREVIATION_BYTES = 4;

/** The abbreviations of one leaf's keys, in key order. */
export class AbbreviatedKeys {
  readonly #prefix: Uint8Array;
  readonly #abbreviations: Int32Array;
  #count: number;

  /** Abbreviates the first `count` of `records`, with space for as many keys as `records` has. */
  constructor(source: KeySource, records: Uint32Array, count: number) {
    const first = source.keyOf(records[0]!);
    const last = source.keyOf(records[count - 1]!);
    let prefixBytes = 0;
    while (prefixBytes < first.length && first[prefixBytes] === last[prefixBytes]) prefixBytes++;
    this.#prefix = first.slice(0, prefixBytes);
    this.#abbreviations = new Int32Array(records.length);
    this.#count = count;
    for (let i = 0; i < count; i++) this.#abbreviations[i] = source.abbreviateKey(records[i]!, prefixBytes);
  }

  /** Narrows a search for a key. Keys at lower offsets sort before it, and those at higher ones after it. */
  findCandidates(bytes: Uint8Array, start: number, length: number): Candidates {
    const abbreviations = this.#abbreviations;
    const count = this.#count;
    const equalBytes = this.#prefix.length;
    const order = this.#compareToPrefix(bytes, start, length);
    let low = order > 0 ? count : 0;
    let high = low;
    if (order === 0) {
      const wanted = abbreviate(bytes, start + equalBytes, start + length);
      for (let end = count; low < end;) {
        const middle = (low + end) >>> 1;
        if (abbreviations[middle]! < wanted) low = middle + 1;
        else end = middle;
      }
      high = low;
      for (let end = count; high < end;) {
        const middle = (high + end) >>> 1;
        if (abbreviations[middle] === wanted) high = middle + 1;
        else end = middle;
      }
    }
    return { low, high, equalBytes };
  }

  /** Inserts a key's abbreviation. Returns false, and inserts nothing, if the key lacks the leaf's prefix. */
  tryInsert(offset: number, bytes: Uint8Array, start: number, length: number): boolean {
    if (this.#compareToPrefix(bytes, start, length) !== 0) return false;
    if (offset < this.#count) this.#abbreviations.copyWithin(offset + 1, offset, this.#count);
    this.#abbreviations[offset] = abbreviate(bytes, start + this.#prefix.length, start + length);
    this.#count++;
    return true;
  }

  remove(offset: number): void {
    this.#abbreviations.copyWithin(offset, offset + 1, this.#count--);
  }

  /** 0 if a key starts with the prefix; otherwise negative if it sorts before it, and positive if after. */
  #compareToPrefix(bytes: Uint8Array, start: number, length: number): number {
    const prefix = this.#prefix;
    const shorter = Math.min(length, prefix.length);
    for (let i = 0; i < shorter; i++) {
      const difference = bytes[start + i]! - prefix[i]!;
      if (difference !== 0) return difference;
    }
    return shorter - prefix.length;
  }
}

/** The four bytes from `start`, padded with zeros from `end` on, as an int32 that sorts as they do. */
export function abbreviate(bytes: Uint8Array, start: number, end: number): number {
  let word = 0;
  for (let at = start; at < start + ABBREVIATION_BYTES; at++) word = word << 8 | (at < end ? bytes[at]! : 0);
  return word ^ 0x80000000;
}
