/**
 * Stores pairs. It finds them by key and walks them in key order. A walk can show one moment while writes go on.
 *
 * Such a moment is a capture. It takes the order of the records (`key_order.ts`), which is copied piece by piece when
 * it changes, and keeps the pairs that are overwritten or removed (`read_views.ts`). It ends when its walk reaches the end
 * or is returned from. If a walk is abandoned, the garbage collector ends its capture at some time.
 *
 * @module
 */
import { type Capture, type CapturedBytes, Captures } from "./read_views.ts";
import { DELETED, EXPIRED, SET } from "../watch/change_log.ts";
import { KeyIndex } from "./key_index.ts";
import { KeyOrder, runsIn } from "./key_order.ts";
import type { Moment } from "../expiry/leases.ts";
import { OldData } from "./retained_data.ts";
import { type EndSpec, PairEnd, PairEnds } from "../expiry/key_expiry.ts";
import { keyLengthAt, PairRecords, type PairStamp, stampedDigest, startOfKey } from "./entry_records.ts";
import type { SpaceChanges } from "../watch/watches.ts";

/** How many kept pairs a write frees at least, after a capture has ended. */
const TIDIED_AT_ONCE = 16;
/** A loaded pair gets its digest when it goes. Longer ones get it at once, or one delete might have to read gigabytes. */
const MAX_UNDIGESTED_BYTES = 8 * 1024;

/** A pair during a walk. */
export interface SeenPair extends PairStamp {
  /** A PAIR of packraft. Valid until the next pair is taken, or the next write. */
  readonly bytes: Uint8Array;
}

/** The range of a walk: all keys from `from` on and before `before`. An empty bound is none. */
export interface Part {
  readonly from: Uint8Array;
  readonly before: Uint8Array;
  /** Whether the last key comes first. */
  readonly isReverse?: boolean;
}

const ABANDONED = new FinalizationRegistry<() => void>((end) => end());

export class PairStore {
  readonly #records = new PairRecords();
  readonly #index: KeyIndex;
  readonly #changes: SpaceChanges | undefined;
  readonly #order = new KeyOrder(this.#records);
  readonly #ends: PairEnds;
  readonly #captures = new Captures(this.#records);
  readonly #oldData: OldData<PairStore>;
  #isDiscarded = false;
  #orderChanges = 0;
  #size = 0;
  #digest = 0;
  #contentBytes = 0;
  /** During the loading of a snapshot: the position of the next pair, and the last record. */
  #loading = { page: 0, next: 0, last: -1 };

  /**
   * @param hashSeed a number that clients do not know
   * @param changes hears of all changes
   * @param oldData shared by all stores of a machine
   */
  constructor(hashSeed = 0, changes?: SpaceChanges, oldData: OldData<PairStore> = new OldData()) {
    this.#oldData = oldData;
    this.#index = new KeyIndex(this.#records, hashSeed);
    this.#changes = changes;
    this.#ends = new PairEnds(this.#records, changes?.name ?? "");
  }

  get size(): number {
    return this.#size;
  }

  /** The sum of the digests of all pairs, to 32 bits. */
  get digest(): number {
    return this.#digest >>> 0;
  }

  /** The size of all keys and values in bytes. */
  get contentBytes(): number {
    return this.#contentBytes;
  }

  /** The memory that the store holds, without the objects of captures. */
  get heldBytes(): number {
    return this.#records.heldBytes + this.#index.heldBytes + this.#order.heldBytes;
  }

  get capturedBytes(): CapturedBytes {
    const { heldBytes, copyBytes } = this.#captures.bytesAt(this.#orderChanges);
    if (!this.#isDiscarded) return { heldBytes, copyBytes };
    return { heldBytes: Math.max(heldBytes, this.heldBytes), copyBytes: Math.max(copyBytes, this.heldBytes) };
  }

  /** The store is no part of the state any more. All its memory now counts for its captures, and goes with them. */
  discard(): void {
    this.#isDiscarded = true;
    this.#oldData.untidy.delete(this);
  }

  get captureCount(): number {
    return this.#captures.openCount;
  }

  /** The pairs that expire, and their ends. */
  get ends(): PairEnds {
    return this.#ends;
  }

  /** The value of a key without a copy. Valid until the next write. */
  get(key: Uint8Array, now: Moment): Uint8Array | undefined {
    const record = this.#find(key, now);
    return record < 0 ? undefined : valueIn(this.#records.bytesOf(record), key.length);
  }

  /** The pair of a key. Valid until the next write. */
  seen(key: Uint8Array, now: Moment): SeenPair | undefined {
    const record = this.#find(key, now);
    return record < 0 ? undefined : this.#seen(record);
  }

  /** The version of a key; 0 if the key does not exist. */
  versionOf(key: Uint8Array, now: Moment): number {
    const record = this.#find(key, now);
    return record < 0 ? 0 : this.#records.versionOf(record);
  }

  prepare(pairs: readonly Uint8Array[]): void {
    this.#index.prepare(pairs);
  }

  prepareKeys(keys: readonly Uint8Array[]): void {
    this.#index.prepareKeys(keys);
  }

  #find(key: Uint8Array, now: Moment): number {
    const record = this.#index.find(this.#index.hashOf(key, 0, key.length), key, 0, key.length);
    return record >= 0 && this.#records.endOf(record)?.isPast(now) === true ? -1 : record;
  }

  #seen(record: number): SeenPair {
    const records = this.#records;
    return {
      bytes: records.bytesOf(record),
      version: records.versionOf(record),
      encoding: records.encodingOf(record),
      end: records.endOf(record),
    };
  }

  /** Sets a pair, given as a PAIR of packraft. `bytesDigest` is the digest of its bytes. */
  put(pair: Uint8Array, bytesDigest: number, version: number, encoding = 0, end?: EndSpec): void {
    if (this.#oldData.untidy.size > 0) this.#tidy(pair.length);
    const { epoch } = this.#captures;
    const keyLength = keyLengthAt(pair, 0);
    const keyStart = startOfKey(keyLength);
    const hash = this.#index.hashOf(pair, keyStart, keyLength);
    const digest = stampedDigest(bytesDigest, version, encoding, end);
    let record = this.#index.find(hash, pair, keyStart, keyLength);
    if (record < 0) {
      record = this.#records.add(pair, digest, epoch);
      this.#index.add(hash, record);
      this.#order.add(record, pair, keyStart, keyLength);
      this.#orderChanges++;
      this.#size++;
    } else {
      const ending = this.#records.endOf(record);
      if (ending) this.#changes?.replace(ending, version, hash, pair.subarray(0, keyStart + keyLength));
      this.#uncount(record, keyLength);
      const keeper = this.#captures.keeperOf(record);
      if (keeper === undefined) this.#records.overwrite(record, pair, digest, epoch);
      else this.#captures.keep(keeper, record, this.#records.keepAndWrite(record, pair, digest, epoch));
    }
    this.#stamp(record, version, encoding, end);
    this.#digest = (this.#digest + digest) | 0;
    this.#contentBytes += contentBytesOf(pair.length, keyLength);
    this.#changes?.add(SET, encoding, version, hash, pair);
  }

  #stamp(record: number, version: number, encoding: number, spec: EndSpec | undefined): void {
    const end = spec === undefined ? undefined : new PairEnd(record, version, spec);
    this.#records.stamp(record, version, encoding, end);
    if (end !== undefined) this.#ends.add(end);
  }

  /** Removes a key. Returns whether it existed; a pair that had ended did not. */
  delete(key: Uint8Array, now: Moment): boolean {
    if (this.#oldData.untidy.size > 0) this.#tidy(key.length);
    const record = this.#index.find(this.#index.hashOf(key, 0, key.length), key, 0, key.length);
    return record >= 0 && this.#remove(record, now);
  }

  /**
   * Removes the first pairs of a range, at most `limit`. Returns how many there were without those that had ended.
   *
   * @param stays whether a key is left out
   */
  deletePart(part: Part, limit: number, now: Moment, stays?: (key: Uint8Array) => boolean): number {
    const records = this.#order.firstIn(this.#order.spanOf(part.from, part.before), limit);
    let count = 0;
    for (const record of records) {
      if (stays?.(this.#records.keyOf(record)) !== true && this.#remove(record, now)) count++;
    }
    return count;
  }

  /** Removes a pair whose end has come. */
  deleteEnded({ record }: PairEnd, now: Moment): void {
    this.#remove(record, now);
  }

  /** Removes a pair. Returns false if it had ended before. */
  #remove(record: number, now: Moment): boolean {
    const isPast = this.#records.endOf(record)?.isPast(now) === true;
    const pair = this.#records.bytesOf(record);
    const keyLength = keyLengthAt(pair, 0);
    const keyStart = startOfKey(keyLength);
    const hash = this.#index.hashOf(pair, keyStart, keyLength);
    this.#changes?.add(
      isPast ? EXPIRED : DELETED,
      0,
      now.index,
      hash,
      pair.subarray(0, keyStart + keyLength),
    );
    this.#uncount(record, keyLength);
    this.#index.remove(hash, record);
    this.#order.remove(record, pair, keyStart, keyLength);
    this.#orderChanges++;
    this.#size--;
    const keeper = this.#captures.keeperOf(record);
    if (keeper === undefined) this.#records.remove(record);
    else this.#captures.keep(keeper, record, "removed");
    return !isPast;
  }

  /** Begins a page of pairs from a snapshot. The store may keep its memory. */
  beginPage(bytes: Uint8Array, count: number): void {
    const { page, first } = this.#records.addPage(bytes, count);
    this.#loading = { page, next: first, last: this.#loading.last };
  }

  /** Loads the next pair of the page. Returns false if its key does not come after the one before. */
  load(
    bytes: Uint8Array,
    offset: number,
    sizeBytes: number,
    version: number,
    encoding = 0,
    end?: EndSpec,
  ): boolean {
    const loading = this.#loading;
    const keyLength = keyLengthAt(bytes, offset);
    const keyStart = offset + startOfKey(keyLength);
    if (loading.last >= 0 && this.#records.compareKey(loading.last, bytes, keyStart, keyLength) >= 0) {
      return false;
    }
    const record = loading.next++;
    this.#records.place(record, loading.page, offset, sizeBytes);
    this.#index.add(this.#index.hashOf(bytes, keyStart, keyLength), record);
    this.#order.append(record);
    this.#stamp(record, version, encoding, end);
    if (sizeBytes > MAX_UNDIGESTED_BYTES) this.#records.digestOf(record);
    loading.last = record;
    this.#size++;
    this.#contentBytes += contentBytesOf(sizeBytes, keyLength);
    return true;
  }

  /** Ends the loading. `digest` is the sum of the digests of all pairs. */
  endLoading(digest: number): void {
    this.#digest = digest | 0;
  }

  /** The number of pairs in a range, with those that have ended and are not removed yet. */
  countIn({ from, before }: Part): number {
    return this.#order.countIn(this.#order.spanOf(from, before));
  }

  /** The first pairs of a range; undefined if they have more than `maxBytes`. Valid until the next write. */
  firstIn({ from, before, isReverse }: Part, limit: number, maxBytes: number): SeenPair[] | undefined {
    const records = this.#order.firstIn(this.#order.spanOf(from, before), limit, isReverse);
    const sizeBytes = records.reduce((sum, record) => sum + this.#records.sizeBytesOf(record), 0);
    return sizeBytes > maxBytes ? undefined : records.map((record) => this.#seen(record));
  }

  /** The pairs of a range as they are now, whatever is written during the walk. By default all pairs. */
  capture(part: Part = ALL): Generator<SeenPair> {
    const capture = this.#captures.begin({
      pairCount: this.#size,
      contentBytes: this.#contentBytes,
      orderChanges: this.#orderChanges,
    });
    this.#oldData.captured.add(this);
    const walk = this.#walk(capture, part);
    walk.next(); // now it has the order, and ends the capture should it be given up before its first pair
    ABANDONED.register(walk, this.#end.bind(this, capture), capture); // a closure might hold on to the walk
    return walk;
  }

  *#walk(capture: Capture, { from, before, isReverse = false }: Part): Generator<SeenPair> {
    try {
      const span = this.#order.spanOf(from, before);
      const runs = this.#order.capture();
      yield NO_PAIR;
      for (const { records, start, end } of runsIn(runs, span, isReverse)) {
        for (let i = start; i < end; i++) {
          const record = records[isReverse ? start + end - 1 - i : i] ?? 0;
          yield this.#seenBy(capture, record);
          this.#captures.pass(capture, record);
        }
      }
    } finally {
      this.#end(capture);
    }
  }

  #seenBy(capture: Capture, record: number): SeenPair {
    const old = this.#captures.oldPairOf(capture, record);
    if (old === undefined) return this.#seen(record);
    const { version, encoding, end } = old;
    return { bytes: this.#records.keptBytes(old), version, encoding, end };
  }

  #end(capture: Capture): void {
    ABANDONED.unregister(capture);
    this.#captures.end(capture);
    if (this.#captures.openCount === 0) this.#oldData.captured.delete(this);
    if (!this.#isDiscarded && !this.#captures.isTidy) this.#oldData.untidy.add(this);
  }

  /** No limit counts what ended captures keep. So a write tidies at least as much as it brings, and that cannot pile up. */
  #tidy(writtenBytes: number): void {
    const { untidy } = this.#oldData;
    for (let leftBytes = writtenBytes; leftBytes >= 0 && untidy.size > 0;) {
      const [store = this] = untidy;
      leftBytes -= store.#captures.tidy(TIDIED_AT_ONCE);
      if (store.#captures.isTidy) untidy.delete(store);
    }
  }

  /** Subtracts a pair that is about to be removed from the sums. */
  #uncount(record: number, keyLength: number): void {
    const end = this.#records.endOf(record);
    if (end !== undefined) this.#ends.remove(end);
    this.#digest = (this.#digest - this.#records.digestOf(record)) | 0;
    this.#contentBytes -= contentBytesOf(this.#records.sizeBytesOf(record), keyLength);
  }
}

const NO_BYTES = new Uint8Array();
const NO_PAIR: SeenPair = { bytes: NO_BYTES, version: 0, encoding: 0, end: undefined };
const ALL: Part = { from: NO_BYTES, before: NO_BYTES };

/** The length of key and value together, without their length fields. */
function contentBytesOf(pairBytes: number, keyLength: number): number {
  const valueWithLength = pairBytes - keyLength - startOfKey(keyLength);
  return keyLength + valueWithLength - lengthBytesOf(valueWithLength);
}

/** The length of the varint before a value, computed from the length of both together. A value has at most 1 MiB. */
function lengthBytesOf(valueWithLength: number): number {
  return valueWithLength <= 0x80 ? 1 : valueWithLength <= 0x4001 ? 2 : 3;
}

function valueIn(pair: Uint8Array, keyLength: number): Uint8Array {
  const lengthStart = startOfKey(keyLength) + keyLength;
  return pair.subarray(lengthStart + lengthBytesOf(pair.length - lengthStart));
}

/** The key and the value of a pair. They share its memory. */
export function partsOfPair(pair: Uint8Array): { key: Uint8Array; value: Uint8Array } {
  const keyLength = keyLengthAt(pair, 0);
  const keyStart = startOfKey(keyLength);
  return { key: pair.subarray(keyStart, keyStart + keyLength), value: valueIn(pair, keyLength) };
}
