/**
 * The changes of a database, each with the entry that it replaced. They can be found by position, or by key and
 * position. Each is an entry of an `EntryStore`, which provides the ordered index, digest and snapshot read view:
 *
 * ```
 * key       the changed key with 00 escaped as 00 ff, then 00 00, then the position (8 bytes, big-endian)
 * value     varint revision, version, elapsed time; unless CREATED, the old HistoryEntry with an empty key
 * version   the position
 * encoding  the kind of change
 * ```
 *
 * @module
 */
import {
  ByteArena,
  ByteReader,
  ByteWriter,
  HISTORY_ENTRY,
  type HistoryEntry,
  type KeyRange,
} from "../../../packraft/mod.ts";
import { hashBytes } from "../../state_machine/mod.ts";
import { entryKey } from "../engine/entry_records.ts";
import { type EntryStore, type EntryView, splitEntry } from "../engine/entry_store.ts";
import type { StoreTime } from "../expiry/leases.ts";

/** A kind of change, besides the watch history's `SET` (here an overwrite), `DELETED` and `EXPIRED`. */
export const CREATED = 3;
export const NO_BYTES: Uint8Array = new Uint8Array();

const SUFFIX_BYTES = 10;
const CHUNK_POSITIONS = 1_024;

/** When a change happened. No field ever decreases along the log. */
export interface ChangeTime {
  readonly revision: number;
  readonly version: number;
  readonly elapsedMs: number;
}

export class UndoLog {
  readonly store: EntryStore;
  /** The position of the oldest change. */
  start: number;
  /** Record numbers by position, in chunks, so that neither end ever copies the whole log. */
  readonly #chunks = new Map<number, Uint32Array>();
  #oldest: ChangeTime | undefined;

  constructor(store: EntryStore, start: number) {
    this.store = store;
    this.start = start;
  }

  /** The position of the next change. */
  get end(): number {
    return this.start + this.store.size;
  }

  get oldest(): ChangeTime | undefined {
    return this.store.size === 0 ? undefined : this.#oldest ??= parseTime(this.at(this.start));
  }

  append(kind: number, key: Uint8Array, time: ChangeTime, previous: HistoryEntry | undefined): void {
    const position = this.end;
    valueWriter.reset();
    valueWriter.varint(time.revision);
    valueWriter.varint(time.version);
    valueWriter.varint(time.elapsedMs);
    if (previous !== undefined) HISTORY_ENTRY.write(valueWriter, { ...previous, key: NO_BYTES });
    entryWriter.reset();
    entryWriter.bytes(encodeKey(key, position));
    entryWriter.bytes(valueWriter.view());
    const entry = entryWriter.view();
    this.#index(position, this.store.put(entry, hashBytes(entry), position, kind));
  }

  removeOldest(now: StoreTime): void {
    this.store.delete(entryKey(this.at(this.start).bytes), now);
    this.#oldest = undefined;
    if (++this.start % CHUNK_POSITIONS === 0) this.#chunks.delete(this.start / CHUNK_POSITIONS - 1);
  }

  /** Call after loading the store from a snapshot, which numbers the records from 0. */
  endLoading(): void {
    for (let record = 0; record < this.store.size; record++) {
      this.#index(this.store.entryAt(record).version, record);
    }
  }

  /** The position must be in `[start, end)`. */
  at(position: number): EntryView {
    const chunk = this.#chunks.get(Math.floor(position / CHUNK_POSITIONS));
    return this.store.entryAt(chunk?.[position % CHUNK_POSITIONS] as number);
  }

  /** The key's first change in the positions `[start, end)`, or its last if `isReverse`. */
  find(key: Uint8Array, start: number, end: number, isReverse = false): EntryView | undefined {
    if (start >= end) return undefined;
    const range = { from: encodeKey(key, start), before: encodeKey(key, end), isReverse };
    return this.store.firstIn(range, 1, Infinity)?.[0];
  }

  /** The position of the first change after a revision or version. */
  positionAfter(clock: "revision" | "version", value: number): number {
    let [low, high] = [this.start, this.end];
    while (low < high) {
      const middle = low + Math.floor((high - low) / 2);
      if (parseTime(this.at(middle))[clock] <= value) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #index(position: number, record: number): void {
    const number = Math.floor(position / CHUNK_POSITIONS);
    let chunk = this.#chunks.get(number);
    if (chunk === undefined) this.#chunks.set(number, chunk = new Uint32Array(CHUNK_POSITIONS));
    chunk[position % CHUNK_POSITIONS] = record;
  }
}

const valueWriter = new ByteWriter(4_096);
const entryWriter = new ByteWriter(4_096);
const arena = new ByteArena();

function encodeKey(key: Uint8Array, position: number): Uint8Array {
  const bytes = escapeKey(key, SUFFIX_BYTES);
  for (let at = bytes.length - 1, left = position; left > 0; at--, left = Math.floor(left / 256)) {
    bytes[at] = left % 256;
  }
  return bytes;
}

/** Escaping keeps the changes of "a" apart from those of "a\0", and preserves the key order. */
function escapeKey(key: Uint8Array, paddingBytes: number): Uint8Array {
  let length = key.length + paddingBytes;
  for (let i = 0; i < key.length; i++) if (key[i] === 0) length++;
  const bytes = arena.allocate(length);
  for (let i = 0, at = 0; i < key.length; i++) {
    bytes[at++] = key[i] ?? 0;
    if (key[i] === 0) bytes[at++] = 0xff;
  }
  return bytes;
}

/** The part of the log's store that holds the changes of a key range. */
export function toLogRange({ from, before }: KeyRange): KeyRange {
  return { from: escapeKey(from, 0).slice(), before: escapeKey(before, 0).slice() };
}

export function parseKey({ bytes }: EntryView): Uint8Array {
  const escaped = entryKey(bytes).subarray(0, -SUFFIX_BYTES);
  return escaped.includes(0) ? escaped.filter((_, at) => escaped[at - 1] !== 0) : escaped;
}

export function parseTime({ bytes }: EntryView): ChangeTime {
  return readTime(new ByteReader(splitEntry(bytes).value));
}

export function parsePrevious(
  { bytes, encoding: kind }: EntryView,
  key: Uint8Array,
): HistoryEntry | undefined {
  if (kind === CREATED) return undefined;
  const reader = new ByteReader(splitEntry(bytes).value);
  readTime(reader);
  return { ...HISTORY_ENTRY.read(reader), key };
}

function readTime(reader: ByteReader): ChangeTime {
  return { revision: reader.varint(), version: reader.varint(), elapsedMs: reader.varint() };
}
