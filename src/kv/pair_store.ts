/**
 * Stores pairs. It finds them by key and walks them in key order. A walk can show one moment while writes go on.
 *
 * Such a moment is a capture. It takes the order of the records (`key_order.ts`), which is copied piece by piece when
 * it changes. When a record that a capture may see is written to, it gets new bytes, and the newest capture keeps the
 * old ones; older captures find them there. A removed pair leaves its record and its bytes to the newest capture. Each
 * capture begins a new epoch, so it sees exactly what was written in earlier epochs.
 *
 * A capture ends when its walk reaches the end or is returned from. What it kept then goes to the capture before it, if
 * that one may see it. The rest is freed, a little with each write. While there is only one capture, it frees what it
 * has passed. If a walk is abandoned, the garbage collector ends its capture at some time. Until then, and as long as a
 * walk stands still, a capture costs at most a second copy of what existed when it began.
 *
 * @module
 */
import { type Capture, type CapturedBytes, capturedBytesOf, handOver, keep, takeOver } from "./capture.ts";
import { DELETED, EXPIRED, SET } from "./change_log.ts";
import { KeyIndex } from "./key_index.ts";
import { KeyOrder, runsIn } from "./key_order.ts";
import type { Moment } from "./leases.ts";
import { OldData } from "./old_data.ts";
import { type EndSpec, PairEnd, PairEnds } from "./pair_ends.ts";
import { keyLengthAt, PairRecords, type PairStamp, stampedDigest, startOfKey } from "./pair_records.ts";
import type { SpaceChanges } from "./watches.ts";

/** How many kept pairs each write frees after a capture has ended. */
const RELEASED_AT_ONCE = 16;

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
  /** The captures that have not ended, the oldest first. */
  readonly #captures: Capture[] = [];
  /** The captures that have ended and have not freed everything yet. */
  readonly #ended: Capture[] = [];
  readonly #oldData: OldData<PairStore>;
  #isDiscarded = false;
  #orderChanges = 0;
  #epoch = 0;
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
    const { heldBytes, copyBytes } = capturedBytesOf(this.#captures, this.#orderChanges);
    if (!this.#isDiscarded) return { heldBytes, copyBytes };
    return { heldBytes: Math.max(heldBytes, this.heldBytes), copyBytes: Math.max(copyBytes, this.heldBytes) };
  }

  /** The store is no part of the state any more. All its memory now counts for its captures, and goes with them. */
  discard(): void {
    this.#isDiscarded = true;
    this.#oldData.untidy.delete(this);
  }

  get captureCount(): number {
    return this.#captures.length;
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
    if (this.#oldData.untidy.size > 0) this.#tidy();
    const keyLength = keyLengthAt(pair, 0);
    const keyStart = startOfKey(keyLength);
    const hash = this.#index.hashOf(pair, keyStart, keyLength);
    const digest = stampedDigest(bytesDigest, version, encoding, end);
    let record = this.#index.find(hash, pair, keyStart, keyLength);
    if (record < 0) {
      record = this.#records.add(pair, digest, this.#epoch);
      this.#index.add(hash, record);
      this.#order.add(record, pair, keyStart, keyLength);
      this.#orderChanges++;
      this.#size++;
    } else {
      const ending = this.#records.endOf(record);
      if (ending) this.#changes?.replace(ending, version, hash, pair.subarray(0, keyStart + keyLength));
      this.#uncount(record, keyLength);
      const newest = this.#captures.at(-1);
      if (newest === undefined || this.#records.epochOf(record) >= newest.epoch) {
        this.#records.overwrite(record, pair, digest, this.#epoch);
      } else {
        keep(newest, record, this.#records.keepAndWrite(record, pair, digest, this.#epoch));
      }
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
    if (this.#oldData.untidy.size > 0) this.#tidy();
    const record = this.#index.find(this.#index.hashOf(key, 0, key.length), key, 0, key.length);
    return record >= 0 && this.#remove(record, now);
  }

  /** Removes the first pairs of a range, at most `limit`. Returns how many there were without those that had ended. */
  deletePart(part: Part, limit: number, now: Moment): number {
    const records = this.#order.firstIn(this.#order.spanOf(part.from, part.before), limit);
    let count = 0;
    for (const record of records) if (this.#remove(record, now)) count++;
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
    const newest = this.#captures.at(-1);
    if (newest !== undefined && this.#records.epochOf(record) < newest.epoch) {
      this.#keepRemoved(newest, record);
    } else this.#records.remove(record);
    return !isPast;
  }

  #keepRemoved(capture: Capture, record: number): void {
    capture.removed.add(record);
    capture.removedBytes += this.#records.sizeBytesOf(record);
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
  capture({ from, before, isReverse = false }: Part = ALL): Generator<SeenPair> {
    const epoch = ++this.#epoch;
    const capture: Capture = {
      epoch,
      span: this.#order.spanOf(from, before),
      isReverse,
      runs: this.#order.capture(),
      kept: new Map(),
      removed: new Set(),
      keptBytes: 0,
      removedBytes: 0,
      pairCount: this.#size,
      contentBytes: this.#contentBytes,
      orderChanges: this.#orderChanges,
    };
    this.#captures.push(capture);
    this.#oldData.captured.add(this);
    const walk = this.#walk(capture);
    walk.next(); // to where it ends the capture, should it be given up before its first pair
    ABANDONED.register(walk, endOf(this, capture), capture);
    return walk;
  }

  *#walk(capture: Capture): Generator<SeenPair> {
    try {
      yield NO_PAIR;
      const { isReverse } = capture;
      for (const { records, start, end } of runsIn(capture.runs, capture.span, isReverse)) {
        for (let i = start; i < end; i++) {
          const record = records[isReverse ? start + end - 1 - i : i] ?? 0;
          yield this.#seenBy(capture, record);
          if (this.#captures.length === 1) this.#pass(capture, record);
        }
      }
    } finally {
      this.end(capture);
    }
  }

  /** A capture sees the oldest bytes that it or a newer capture has kept. */
  #seenBy(capture: Capture, record: number): SeenPair {
    for (const { epoch, kept } of this.#captures) {
      const old = epoch < capture.epoch || kept.size === 0 ? undefined : kept.get(record);
      if (old !== undefined && old.epoch < capture.epoch) {
        const { version, encoding, end } = old;
        return { bytes: this.#records.keptBytes(old), version, encoding, end };
      }
    }
    return this.#seen(record);
  }

  /** The only capture has passed this record and no longer needs its old bytes. */
  #pass(capture: Capture, record: number): void {
    const kept = capture.kept.get(record);
    if (kept !== undefined) {
      capture.kept.delete(record);
      capture.keptBytes -= kept.sizeBytes;
      this.#records.release(kept);
    } else if (capture.removed.delete(record)) {
      capture.removedBytes -= this.#records.sizeBytesOf(record);
      this.#records.remove(record);
    } else if (this.#records.epochOf(record) < capture.epoch) {
      this.#records.setEpoch(record, capture.epoch);
    }
  }

  /** Ends a capture, unless it has ended already. */
  end(capture: Capture): void {
    const place = this.#captures.indexOf(capture);
    if (place < 0) return;
    ABANDONED.unregister(capture);
    this.#captures.splice(place, 1);
    if (this.#captures.length === 0) this.#oldData.captured.delete(this);
    const before = this.#captures[place - 1];
    if (before !== undefined) {
      if (before.kept.size < capture.kept.size) takeOver(before, capture);
      else handOver(capture, before);
      for (const record of capture.removed) {
        if (this.#records.epochOf(record) >= before.epoch) continue;
        this.#keepRemoved(before, record);
        capture.removed.delete(record);
      }
    }
    if (this.#isDiscarded || capture.kept.size + capture.removed.size === 0) return;
    this.#ended.push(capture);
    this.#oldData.untidy.add(this);
  }

  #tidy(): void {
    const [store = this] = this.#oldData.untidy;
    store.#releaseSome();
    if (store.#ended.length === 0) this.#oldData.untidy.delete(store);
  }

  #releaseSome(): void {
    const capture = this.#ended.at(-1);
    if (capture === undefined) return;
    let left = RELEASED_AT_ONCE;
    for (const [record, kept] of capture.kept) {
      capture.kept.delete(record);
      this.#records.release(kept);
      if (--left === 0) return;
    }
    for (const record of capture.removed) {
      capture.removed.delete(record);
      this.#records.remove(record);
      if (--left === 0) return;
    }
    this.#ended.pop();
  }

  /** Subtracts a pair that is about to be removed from the sums. */
  #uncount(record: number, keyLength: number): void {
    const end = this.#records.endOf(record);
    if (end !== undefined) this.#ends.remove(end);
    this.#digest = (this.#digest - this.#records.digestOf(record)) | 0;
    this.#contentBytes -= contentBytesOf(this.#records.sizeBytesOf(record), keyLength);
  }
}

/** A separate function: a closure made in `capture()` might hold on to the walk, which would then never be collected. */
function endOf(pairs: PairStore, capture: Capture): () => void {
  return () => pairs.end(capture);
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
