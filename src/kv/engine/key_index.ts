/**
 * A hash index from keys to records. It stores only hashes and record numbers, using linear probing with
 * backward-shift deletion.
 *
 * Resizing blocks the apply loop, so the index is split into {@linkcode SHARD_COUNT} small tables, selected
 * by the top bits of the hash.
 *
 * @module
 */
import { type EntryRecords, keyLengthAt, keyPrefixBytes } from "./entry_records.ts";

const SHARD_BITS = 8;
const SHARD_COUNT = 1 << SHARD_BITS;
const INITIAL_CAPACITY = 8;

/**
 * One hash table of the index. Each slot has two words: the hash, and the record number plus 1 (0 marks a
 * free slot).
 */
interface Shard {
  words: Uint32Array;
  mask: number;
  count: number;
}

export class KeyIndex {
  readonly #records: EntryRecords;
  readonly #seed: number;
  readonly #shards: (Shard | undefined)[] = new Array(SHARD_COUNT).fill(undefined);
  #heldBytes = 0;
  /** Keeps the compiler from eliminating the prefetch loads as dead code. */
  #prefetchSink = 0;

  /** @param seed must be secret from clients */
  constructor(records: EntryRecords, seed: number) {
    this.#records = records;
    this.#seed = seed;
  }

  hashOf(bytes: Uint8Array, start: number, length: number): number {
    return keyHash(this.#seed, bytes, start, length);
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Returns the key's record, or -1. */
  find(hash: number, bytes: Uint8Array, start: number, length: number): number {
    const shard = this.#shards[hash >>> (32 - SHARD_BITS)];
    if (shard === undefined) return -1;
    const { words, mask } = shard;
    for (let slot = hash & mask;; slot = (slot + 1) & mask) {
      const entry = words[2 * slot + 1] ?? 0;
      if (entry === 0) return -1;
      if (words[2 * slot] === hash && this.#records.hasKey(entry - 1, bytes, start, length)) {
        return entry - 1;
      }
    }
  }

  /**
   * Warms the CPU cache for upcoming writes in three passes (slots, records, data), so that cache misses
   * overlap.
   *
   * @param entries each starts with a length-prefixed key
   */
  prefetch(entries: readonly Uint8Array[]): void {
    this.#prefetchHashes(entries.map((bytes) => {
      // Clamp the key length: the command has not been validated yet, so its length prefix may be too large.
      const length = Math.min(keyLengthAt(bytes, 0), bytes.length);
      return this.hashOf(bytes, keyPrefixBytes(length), length) | 0;
    }));
  }

  /** Like `prefetch`, for keys without a length prefix. */
  prefetchKeys(keys: readonly Uint8Array[]): void {
    this.#prefetchHashes(keys.map((key) => this.hashOf(key, 0, key.length) | 0));
  }

  #prefetchHashes(hashes: readonly number[]): void {
    // No branch depends on the loaded words, so the CPU can issue the loads in parallel.
    let sum = 0;
    for (const hash of hashes) {
      const shard = this.#shards[hash >>> (32 - SHARD_BITS)];
      if (shard !== undefined) sum ^= shard.words[2 * (hash & shard.mask)] ?? 0;
    }
    this.#prefetchSink = sum;
    this.#records.prefetch(hashes.map((hash) => this.#firstRecordWith(hash >>> 0)));
  }

  /** The first record with this hash, or -1. Does not compare keys. */
  #firstRecordWith(hash: number): number {
    const shard = this.#shards[hash >>> (32 - SHARD_BITS)];
    if (shard === undefined) return -1;
    const { words, mask } = shard;
    for (let slot = hash & mask;; slot = (slot + 1) & mask) {
      const entry = words[2 * slot + 1] ?? 0;
      if (entry === 0 || words[2 * slot] === hash) return entry - 1;
    }
  }

  /** Adds a record whose key is not in the index yet. */
  add(hash: number, record: number): void {
    const shard = this.#shards[hash >>> (32 - SHARD_BITS)] ??= this.#newShard(INITIAL_CAPACITY);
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
    for (let slot = (hole + 1) & mask;; slot = (slot + 1) & mask) {
      const entry = words[2 * slot + 1] ?? 0;
      if (entry === 0) break;
      const home = (words[2 * slot] ?? 0) & mask;
      // Leave this record in place if the hole lies before its home slot, where a lookup starts probing.
      if (((slot - home) & mask) < ((slot - hole) & mask)) continue;
      words[2 * hole] = words[2 * slot] ?? 0;
      words[2 * hole + 1] = entry;
      hole = slot;
    }
    words[2 * hole + 1] = 0;
    shard.count--;
    // Shrink at a much lower load factor than the one for growing, to avoid thrashing.
    if (shard.mask >= INITIAL_CAPACITY && 8 * shard.count < shard.mask) this.#resize(shard, (mask + 1) / 2);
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
  let slot = hash & mask;
  while (words[2 * slot + 1] !== 0) slot = (slot + 1) & mask;
  words[2 * slot] = hash;
  words[2 * slot + 1] = entry;
}

/**
 * FNV-1a with a secret seed and an extra xorshift, so that collisions for one seed do not carry over to
 * another. MurmurHash3's finalizer makes every output bit depend on every input byte.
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
