/**
 * Stores pairs by number. A record is seven numbers in a large array; the bytes of the pair are in a slab. They have
 * the form of commands and snapshots (PAIR of packraft: key length, key, value length, value), so a pair comes in and
 * goes out with one copy. The garbage collector does not see a million pairs as a million objects.
 *
 * ```
 * word 0  the page of the slab          word 3  the digest of all that is known; 0 if it has not been computed
 *      1  where in it the bytes begin   word 4  the epoch in which the record was last written
 *      2  how many bytes
 *      5  the lower 32 bits of the version
 *      6  the upper 21 bits of it, and the encoding in 2 bits
 * ```
 *
 * @module
 */
import { digestOf, mixed, scrambled } from "../../state_machine/mod.ts";
import type { EndSpec, PairEnd } from "../expiry/key_expiry.ts";
import { Slab } from "./slab.ts";

const WORDS = 7;
const PAGE = 0, OFFSET = 1, BYTES = 2, DIGEST = 3, EPOCH = 4, VERSION = 5, MARKS = 6;
const VERSION_BITS = 21, ENCODING_BITS = 2;
const VERSION_MASK = (1 << VERSION_BITS) - 1, ENCODING_MASK = (1 << ENCODING_BITS) - 1;
/** Records are added in chunks. To copy a single growing array would take milliseconds. */
const CHUNK_BITS = 10;
const CHUNK_RECORDS = 1 << CHUNK_BITS;

const CACHE_LINE_BYTES = 64;
/** The processor fetches longer pairs ahead by itself, once it has read this much of them. */
const MAX_PREPARED_BYTES = 512;

/** What the store knows of a pair besides its bytes. */
export interface PairStamp {
  readonly version: number;
  /** The position in ENCODING of packraft. */
  readonly encoding: number;
  readonly end: PairEnd | undefined;
}

/**
 * A digest of a pair with its version, encoding and end. It is never 0. `bytesDigest` is the digest of the bytes alone.
 */
export function stampedDigest(
  bytesDigest: number,
  version: number,
  encoding: number,
  end: EndSpec | undefined,
): number {
  let digest = mixed(bytesDigest, version);
  if (encoding > 0) digest = mixed(digest, encoding);
  if (end !== undefined) digest = mixed(mixed(digest, end.kind), end.lease?.id ?? end.atMs);
  return scrambled(digest) || 1;
}

/** The old bytes of a pair, kept for a capture after its record got new ones. */
export interface KeptPair extends PairStamp {
  readonly page: number;
  readonly offset: number;
  readonly sizeBytes: number;
  readonly epoch: number;
}

export class PairRecords {
  readonly #chunks: Uint32Array[] = [];
  readonly #slab = new Slab();
  readonly #unused: number[] = [];
  /** The ends, for each chunk that has had one. One map for all would stop the node each time it grows or shrinks. */
  readonly #ends: ((PairEnd | undefined)[] | undefined)[] = [];
  #count = 0;
  /** Kept only so that no compiler leaves out what {@linkcode PairRecords.prepare} reads. */
  #prepared = 0;

  /** The memory of the slab and of the records, in bytes. */
  get heldBytes(): number {
    return this.#slab.heldBytes + this.#chunks.length * CHUNK_RECORDS * WORDS * 4;
  }

  /** Makes a record for these bytes. */
  add(pair: Uint8Array, digest: number, epoch: number): number {
    const record = this.#unused.pop() ?? this.#new();
    this.#put(record, pair, digest, epoch);
    return record;
  }

  /** Makes the records for a page of pairs, in an epoch before all others. Call `place` for each of them. */
  addPage(page: Uint8Array, count: number): { page: number; first: number } {
    const first = this.#count;
    const owners = new Uint32Array(count);
    for (let i = 0; i < count; i++) owners[i] = this.#new();
    return { page: this.#slab.adopt(page, owners), first };
  }

  /** Sets where the bytes of a record from {@linkcode PairRecords.addPage} are. */
  place(record: number, page: number, offset: number, sizeBytes: number): void {
    const words = this.#chunkOf(record);
    const at = atOf(record);
    words[at + PAGE] = page;
    words[at + OFFSET] = offset;
    words[at + BYTES] = sizeBytes;
    words[at + DIGEST] = 0;
    words[at + EPOCH] = 0;
  }

  /** Replaces the bytes of a record, for the same key. The old bytes are lost. */
  overwrite(record: number, pair: Uint8Array, digest: number, epoch: number): void {
    const words = this.#chunkOf(record);
    const at = atOf(record);
    const page = words[at + PAGE] ?? 0;
    const sizeBytes = words[at + BYTES] ?? 0;
    if (this.#slab.fits(page, pair.length)) {
      this.#slab.bytesOf(page).set(pair, words[at + OFFSET]);
      words[at + BYTES] = pair.length;
      words[at + DIGEST] = digest;
      words[at + EPOCH] = epoch;
      return;
    }
    const offset = words[at + OFFSET] ?? 0;
    this.#put(record, pair, digest, epoch);
    this.#release(page, offset, sizeBytes);
  }

  /** Gives a record new bytes for the same key. The old bytes stay until they are released. */
  keepAndWrite(record: number, pair: Uint8Array, digest: number, epoch: number): KeptPair {
    const words = this.#chunkOf(record);
    const at = atOf(record);
    const kept = {
      page: words[at + PAGE] ?? 0,
      offset: words[at + OFFSET] ?? 0,
      sizeBytes: words[at + BYTES] ?? 0,
      epoch: words[at + EPOCH] ?? 0,
      version: this.versionOf(record),
      encoding: this.encodingOf(record),
      end: this.endOf(record),
    };
    this.#put(record, pair, digest, epoch);
    return kept;
  }

  release({ page, offset, sizeBytes }: KeptPair): void {
    this.#release(page, offset, sizeBytes);
  }

  remove(record: number): void {
    const words = this.#chunkOf(record);
    const at = atOf(record);
    const page = words[at + PAGE] ?? 0;
    words[at + PAGE] = NO_PAGE;
    this.#setEnd(record, undefined);
    this.#unused.push(record);
    this.#release(page, words[at + OFFSET] ?? 0, words[at + BYTES] ?? 0);
  }

  epochOf(record: number): number {
    return this.#chunkOf(record)[atOf(record) + EPOCH] ?? 0;
  }

  setEpoch(record: number, epoch: number): void {
    this.#chunkOf(record)[atOf(record) + EPOCH] = epoch;
  }

  versionOf(record: number): number {
    const words = this.#chunkOf(record);
    const at = atOf(record);
    return ((words[at + MARKS] ?? 0) & VERSION_MASK) * 2 ** 32 + (words[at + VERSION] ?? 0);
  }

  encodingOf(record: number): number {
    return ((this.#chunkOf(record)[atOf(record) + MARKS] ?? 0) >>> VERSION_BITS) & ENCODING_MASK;
  }

  endOf(record: number): PairEnd | undefined {
    return this.#ends[record >>> CHUNK_BITS]?.[placeOf(record)];
  }

  #setEnd(record: number, end: PairEnd | undefined): void {
    const chunk = record >>> CHUNK_BITS;
    if (end === undefined && this.#ends[chunk] === undefined) return;
    (this.#ends[chunk] ??= new Array(CHUNK_RECORDS))[placeOf(record)] = end;
  }

  /** Sets the version, the encoding and the end of a pair that was just written. */
  stamp(record: number, version: number, encoding: number, end: PairEnd | undefined): void {
    const words = this.#chunkOf(record);
    const at = atOf(record);
    this.#setEnd(record, end);
    const versionAbove = version <= 0xffffffff ? 0 : Math.floor(version / 2 ** 32);
    words[at + VERSION] = version;
    words[at + MARKS] = versionAbove | (encoding << VERSION_BITS);
  }

  /** The digest of the pair with its version, encoding and end. */
  digestOf(record: number): number {
    const words = this.#chunkOf(record);
    const at = atOf(record);
    return words[at + DIGEST] || (words[at + DIGEST] = this.#newDigestOf(record));
  }

  #newDigestOf(record: number): number {
    const bytesDigest = digestOf(this.bytesOf(record));
    return stampedDigest(bytesDigest, this.versionOf(record), this.encodingOf(record), this.endOf(record));
  }

  /** Reads the records, and then the bytes of their pairs, up to a limit. A number below 0 is none. */
  prepare(records: readonly number[]): void {
    let sum = 0;
    for (const record of records) if (record >= 0) sum += this.sizeBytesOf(record);
    for (const record of records) {
      if (record < 0) continue;
      const words = this.#chunkOf(record);
      const at = atOf(record);
      const bytes = this.#slab.bytesOf(words[at + PAGE] ?? 0);
      const offset = words[at + OFFSET] ?? 0;
      const end = offset + Math.min(words[at + BYTES] ?? 0, MAX_PREPARED_BYTES);
      for (let place = offset; place < end; place += CACHE_LINE_BYTES) sum += bytes[place] ?? 0;
      sum += bytes[end - 1] ?? 0; // a pair seldom begins where a line does
    }
    this.#prepared = sum;
  }

  sizeBytesOf(record: number): number {
    return this.#chunkOf(record)[atOf(record) + BYTES] ?? 0;
  }

  /** The key of a pair without a copy. Valid until the next write. */
  keyOf(record: number): Uint8Array {
    return keyIn(this.bytesOf(record));
  }

  /** The bytes of a pair without a copy. Valid until the next write. */
  bytesOf(record: number): Uint8Array {
    const words = this.#chunkOf(record);
    const at = atOf(record);
    const offset = words[at + OFFSET] ?? 0;
    return this.#slab.bytesOf(words[at + PAGE] ?? 0).subarray(offset, offset + (words[at + BYTES] ?? 0));
  }

  keptBytes({ page, offset, sizeBytes }: KeptPair): Uint8Array {
    return this.#slab.bytesOf(page).subarray(offset, offset + sizeBytes);
  }

  hasKey(record: number, bytes: Uint8Array, start: number, length: number): boolean {
    const words = this.#chunkOf(record);
    const at = atOf(record);
    const own = this.#slab.bytesOf(words[at + PAGE] ?? 0);
    const offset = words[at + OFFSET] ?? 0;
    if (keyLengthAt(own, offset) !== length) return false;
    const ownStart = offset + (length < 0x80 ? 1 : 2);
    for (let i = 0; i < length; i++) if (own[ownStart + i] !== bytes[start + i]) return false;
    return true;
  }

  /** Below 0 if the key of record `a` comes before that of `b`, above 0 if after. */
  compareRecords(a: number, b: number): number {
    const words = this.#chunkOf(b);
    const page = this.#slab.bytesOf(words[atOf(b) + PAGE] ?? 0);
    const offset = words[atOf(b) + OFFSET] ?? 0;
    const length = keyLengthAt(page, offset);
    return this.compareKey(a, page, offset + startOfKey(length), length);
  }

  /** Below 0 if the key of the record comes before these bytes, above 0 if after. */
  compareKey(record: number, bytes: Uint8Array, start: number, length: number): number {
    const words = this.#chunkOf(record);
    const at = atOf(record);
    const own = this.#slab.bytesOf(words[at + PAGE] ?? 0);
    const offset = words[at + OFFSET] ?? 0;
    const ownLength = keyLengthAt(own, offset);
    const ownStart = offset + (ownLength < 0x80 ? 1 : 2);
    const shorter = Math.min(length, ownLength);
    for (let i = 0; i < shorter; i++) {
      const difference = (own[ownStart + i] ?? 0) - (bytes[start + i] ?? 0);
      if (difference !== 0) return difference;
    }
    return ownLength - length;
  }

  #put(record: number, pair: Uint8Array, digest: number, epoch: number): void {
    const page = this.#slab.allocate(pair.length, record);
    const { offset } = this.#slab;
    this.#slab.bytesOf(page).set(pair, offset);
    const words = this.#chunkOf(record);
    const at = atOf(record);
    words[at + PAGE] = page;
    words[at + OFFSET] = offset;
    words[at + BYTES] = pair.length;
    words[at + DIGEST] = digest;
    words[at + EPOCH] = epoch;
  }

  #release(page: number, offset: number, sizeBytes: number): void {
    this.#slab.release(page, offset, sizeBytes);
    const sparse = this.#slab.sparsePage(page);
    if (sparse !== undefined) this.#evacuate(sparse);
  }

  /**
   * Moves the bytes out of a page, so that the page can be freed. Bytes that are kept for captures stay, and so does
   * the page until they go.
   */
  #evacuate(page: number): void {
    const bytes = this.#slab.bytesOf(page);
    for (const record of this.#slab.ownersOf(page)) {
      const words = this.#chunkOf(record);
      const at = atOf(record);
      if (words[at + PAGE] !== page) continue;
      const offset = words[at + OFFSET] ?? 0;
      const sizeBytes = words[at + BYTES] ?? 0;
      this.#put(
        record,
        bytes.subarray(offset, offset + sizeBytes),
        words[at + DIGEST] ?? 0,
        words[at + EPOCH] ?? 0,
      );
      this.#slab.release(page, offset, sizeBytes);
    }
  }

  #new(): number {
    const record = this.#count++;
    if (record >>> CHUNK_BITS === this.#chunks.length) {
      this.#chunks.push(new Uint32Array(CHUNK_RECORDS * WORDS));
      this.#ends.push(undefined);
    }
    return record;
  }

  #chunkOf(record: number): Uint32Array {
    return this.#chunks[record >>> CHUNK_BITS] ?? NO_WORDS;
  }
}

/** Marks a record that is not in use: no page has this number. */
const NO_PAGE = 0xffffffff;
const NO_WORDS = new Uint32Array();

/** The position of a record among those of its chunk. */
function placeOf(record: number): number {
  return record & (CHUNK_RECORDS - 1);
}

function atOf(record: number): number {
  return placeOf(record) * WORDS;
}

/** The length of a key, from the varint before it. No key needs more than two bytes for that. */
export function keyLengthAt(bytes: Uint8Array, offset: number): number {
  const first = bytes[offset] ?? 0;
  return first < 0x80 ? first : first - 0x80 + (bytes[offset + 1] ?? 0) * 0x80;
}

/** The key of a pair. It shares the memory of the pair. */
export function keyIn(pair: Uint8Array): Uint8Array {
  const length = keyLengthAt(pair, 0);
  const start = startOfKey(length);
  return pair.subarray(start, start + length);
}

/** Where the bytes of a key begin, after its length field. */
export function startOfKey(keyLength: number): number {
  return keyLength < 0x80 ? 1 : 2;
}
