/**
 * Finds records by their keys. It is a hash table of hashes and record numbers, and stores no keys.
 *
 * It consists of {@linkcode SHARD_COUNT} tables, chosen by the highest bits of the hash. A full table is copied into
 * one of twice the size, and no entry can be applied meanwhile, so each table must be small. Within a table, a key
 * takes the first free place from its hash on. When a key is removed, those after it move up.
 *
 * @module
 */
import { keyLengthAt, type PairRecords, startOfKey } from "./entry_records.ts";

const SHARD_BITS = 8;
const SHARD_COUNT = 1 << SHARD_BITS;
const FIRST_CAPACITY = 8;

/**
 * Each place has two words: the hash, and the number of the record plus 1. A 0 as the second word marks a free place.
 */
interface Shard {
  words: Uint32Array;
  mask: number;
  count: number;
}

export class KeyIndex {
  readonly #records: PairRecords;
  readonly #seed: number;
  readonly #shards: (Shard | undefined)[] = new Array(SHARD_COUNT).fill(undefined);
  #heldBytes = 0;
  /** Kept only so that no compiler leaves out what {@linkcode KeyIndex.prepare} reads. */
  #prepared = 0;

  /** @param seed a number that clients do not know */
  constructor(records: PairRecords, seed: number) {
    this.#records = records;
    this.#seed = seed;
  }

  hashOf(bytes: Uint8Array, start: number, length: number): number {
    return keyHash(this.#seed, bytes, start, length);
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** The record with this key, whose hash is `hash`; -1 if there is none. */
  find(hash: number, bytes: Uint8Array, start: number, length: number): number {
    const shard = this.#shards[hash >>> (32 - SHARD_BITS)];
    if (shard === undefined) return -1;
    const { words, mask } = shard;
    for (let place = hash & mask;; place = (place + 1) & mask) {
      const entry = words[2 * place + 1] ?? 0;
      if (entry === 0) return -1;
      if (words[2 * place] === hash && this.#records.hasKey(entry - 1, bytes, start, length)) {
        return entry - 1;
      }
    }
  }

  /**
   * Reads what the next writes of these keys will need: first the index for all of them, then the records, then the
   * pairs. The processor then fetches many from memory at the same time. Without this it waits for one after the other.
   *
   * @param pairs each begins with a key and its length
   */
  prepare(pairs: readonly Uint8Array[]): void {
    this.#prepareHashes(pairs.map((bytes) => {
      const length = Math.min(keyLengthAt(bytes, 0), bytes.length); // it may also be no pair at all
      return this.hashOf(bytes, startOfKey(length), length) | 0;
    }));
  }

  /** The same for keys that will be read. */
  prepareKeys(keys: readonly Uint8Array[]): void {
    this.#prepareHashes(keys.map((key) => this.hashOf(key, 0, key.length) | 0));
  }

  #prepareHashes(hashes: readonly number[]): void {
    // No decision in this loop depends on what it reads. So the processor does not wait before it reads the next.
    let sum = 0;
    for (const hash of hashes) {
      const shard = this.#shards[hash >>> (32 - SHARD_BITS)];
      if (shard !== undefined) sum ^= shard.words[2 * (hash & shard.mask)] ?? 0;
    }
    this.#prepared = sum;
    this.#records.prepare(hashes.map((hash) => this.#firstRecordWith(hash >>> 0)));
  }

  /** The first record with this hash, which nearly always has the key too; -1 if there is none. */
  #firstRecordWith(hash: number): number {
    const shard = this.#shards[hash >>> (32 - SHARD_BITS)];
    if (shard === undefined) return -1;
    const { words, mask } = shard;
    for (let place = hash & mask;; place = (place + 1) & mask) {
      const entry = words[2 * place + 1] ?? 0;
      if (entry === 0 || words[2 * place] === hash) return entry - 1;
    }
  }

  /** Adds a record whose key is not in the index yet. */
  add(hash: number, record: number): void {
    const shard = this.#shards[hash >>> (32 - SHARD_BITS)] ??= this.#newShard(FIRST_CAPACITY);
    if (4 * (shard.count + 1) > 3 * (shard.mask + 1)) this.#grow(shard);
    insert(shard, hash, record + 1);
    shard.count++;
  }

  remove(hash: number, record: number): void {
    const shard = this.#shards[hash >>> (32 - SHARD_BITS)];
    if (shard === undefined) return;
    const { words, mask } = shard;
    let hole = hash & mask;
    while (words[2 * hole + 1] !== record + 1) {
      if (words[2 * hole + 1] === 0) return;
      hole = (hole + 1) & mask;
    }
    for (let place = (hole + 1) & mask;; place = (place + 1) & mask) {
      const entry = words[2 * place + 1] ?? 0;
      if (entry === 0) break;
      const home = (words[2 * place] ?? 0) & mask;
      // A record may move up only if the hole does not lie before its first possible place.
      if (((place - home) & mask) < ((place - hole) & mask)) continue;
      words[2 * hole] = words[2 * place] ?? 0;
      words[2 * hole + 1] = entry;
      hole = place;
    }
    words[2 * hole + 1] = 0;
    shard.count--;
    // The table shrinks much later than it grows, so that a store near a limit does not do both in turn.
    if (shard.mask >= FIRST_CAPACITY && 8 * shard.count < shard.mask) this.#resize(shard, (mask + 1) / 2);
  }

  #newShard(capacity: number): Shard {
    this.#heldBytes += capacity * 8;
    return { words: new Uint32Array(2 * capacity), mask: capacity - 1, count: 0 };
  }

  #grow(shard: Shard): void {
    this.#resize(shard, 2 * (shard.mask + 1));
  }

  #resize(shard: Shard, capacity: number): void {
    const { words } = shard;
    this.#heldBytes += 8 * capacity - words.byteLength;
    shard.words = new Uint32Array(2 * capacity);
    shard.mask = capacity - 1;
    for (let at = 0; at < words.length; at += 2) {
      const entry = words[at + 1] ?? 0;
      if (entry !== 0) insert(shard, words[at] ?? 0, entry);
    }
  }
}

function insert({ words, mask }: Shard, hash: number, entry: number): void {
  let place = hash & mask;
  while (words[2 * place + 1] !== 0) place = (place + 1) & mask;
  words[2 * place] = hash;
  words[2 * place + 1] = entry;
}

/**
 * FNV-1a with a secret start and an additional step: keys that collide for one start do not collide for another. The
 * last step is that of MurmurHash3, so that every bit of the hash depends on every byte.
 */
export function keyHash(seed: number, bytes: Uint8Array, start: number, length: number): number {
  let hash = (0x811c9dc5 ^ seed) >>> 0;
  for (let i = start; i < start + length; i++) {
    hash = Math.imul(hash ^ (bytes[i] ?? 0), 0x01000193);
    hash ^= hash >>> 15;
  }
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
