/**
 * The change filter of one watch. After a failover, a thousand watches may rescan the same changes, so it
 * matches bytes in place without allocating.
 *
 * @module
 */
import type { KeyRange, Watch } from "../../../packraft/mod.ts";
import { compareBytes, isBeforeEnd } from "../../../packraft/bytes/byte_order.ts";
import type { ChangeFilter } from "./change_log.ts";
import { keyHash } from "../engine/key_index.ts";
import { keyLengthAt, keyPrefixBytes } from "../engine/entry_records.ts";
import { disjoint } from "./range_tree.ts";

const ALL: KeyRange = { from: new Uint8Array(), before: new Uint8Array() };
const encoder = new TextEncoder();
/**
 * The most recently encoded database name, for reuse. Most watches are in the same database, and a copy of
 * the name would take 200 B per watch.
 */
let lastDatabase = { name: "", bytes: new Uint8Array() };

export class WatchedKeys implements ChangeFilter {
  /** The hashes of the individually watched keys. */
  readonly hashes: readonly number[];
  /** Sorted and disjoint. */
  readonly ranges: readonly KeyRange[];
  readonly afterVersion: number;
  readonly #keys: readonly Uint8Array[];
  readonly #database: Uint8Array;

  /** A watch without keys or ranges matches all keys. */
  constructor({ database, keys, ranges, afterVersion }: Watch, hashSeed: number) {
    this.hashes = keys.map((key) => keyHash(hashSeed, key, 0, key.length));
    this.ranges = keys.length + ranges.length === 0
      ? [ALL]
      // `slice()` drops the array's spare capacity, to save memory per watch.
      : disjoint(ranges.filter(({ from, before }) => isBeforeEnd(from, before))).slice();
    this.afterVersion = afterVersion;
    this.#keys = keys;
    if (lastDatabase.name !== database) lastDatabase = { name: database, bytes: encoder.encode(database) };
    this.#database = lastDatabase.bytes;
  }

  hasDatabase(bytes: Uint8Array, start: number, length: number): boolean {
    return compareBytes(bytes, this.#database, start, length) === 0;
  }

  hasKey(hash: number, bytes: Uint8Array, entryStart: number): boolean {
    const length = keyLengthAt(bytes, entryStart);
    const start = entryStart + keyPrefixBytes(length);
    for (let i = 0; i < this.hashes.length; i++) {
      if (this.hashes[i] === hash && compareBytes(bytes, this.#keys[i] as Uint8Array, start, length) === 0) {
        return true;
      }
    }
    return isInRanges(this.ranges, bytes, start, length);
  }
}

/** @param ranges sorted and disjoint */
export function isInRanges(
  ranges: readonly KeyRange[],
  bytes: Uint8Array,
  start = 0,
  length = bytes.length,
): boolean {
  for (let low = 0, high = ranges.length; low < high;) {
    const middle = (low + high) >>> 1;
    const { from, before } = ranges[middle] as KeyRange;
    if (compareBytes(bytes, from, start, length) < 0) high = middle;
    else if (before.length > 0 && compareBytes(bytes, before, start, length) >= 0) low = middle + 1;
    else return true;
  }
  return false;
}
