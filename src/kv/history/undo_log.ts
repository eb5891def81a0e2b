/**
 * The changes of a database in order, each with the entry that it replaced. A change's number is its
 * *position*.
 *
 * A read of the past needs one key's first change from some position on, without scanning the changes of all
 * other keys. Each change therefore links to its key's previous one. If a key changed at 3, 8 and 20, a read
 * at position 5 follows the link from 20 to 8, sees that 3 is too early, and returns what 8 replaced. A
 * second, longer link per change keeps this search logarithmic for a key that changes often.
 *
 * Each change is an entry of an `EntryStore`, which provides the digest and the snapshot read view:
 *
 * ```
 * key       the position (8 bytes, big-endian)
 * value     bytes key; varint revision, version, elapsed time, wall-clock time, distance to the key's previous change
 *           (0 for none); unless CREATED, the old entry: bytes value; 1 byte encoding; varint version, create revision,
 *           modification revision, write count; 1 byte leased; 8 bytes alias if leased, or else varint expiry time
 * version   the position
 * encoding  the kind of change
 * ```
 *
 * @module
 */
import {
  bool,
  ByteReader,
  ByteWriter,
  compareBytes,
  type HistoryEntry,
  int64,
} from "../../../packraft/mod.ts";
import { hashBytes } from "../../state_machine/mod.ts";
import { ENCODINGS } from "../engine/entry_records.ts";
import { type EntryStore, type EntryView, type ScanRange } from "../engine/entry_store.ts";
import type { ExpirySpec } from "../expiry/key_expiry.ts";
import type { StoreTime } from "../expiry/leases.ts";
import { SET } from "../watch/change_log.ts";
import { RetainedChanges } from "./retention.ts";

interface UndoLogHost {
  readonly maxRetainedBytes: number;
  createStore(): EntryStore;
}

/**
 * The kind of a change that creates a key. The other kinds are the watch buffer's `SET` (which in an undo log
 * means an overwrite), `DELETED` and `EXPIRED`.
 */
export const CREATED = 3;
export const NO_BYTES: Uint8Array = new Uint8Array();
const POSITION_BYTES = 8;
const CHUNK_POSITIONS = 1_024;
/**
 * The offsets of the words that the index keeps for each change: its record number in the store, the distance
 * back to the same key's previous change, the distance of a longer jump back along that key's changes, and
 * how many of those changes the jump spans.
 */
const RECORD = 0, PREVIOUS = 1, JUMP = 2, JUMP_COUNT = 3, WORDS = 4;

/** When a change happened. Only `timeMs` can decrease along the log, if the clock is set back. */
export interface ChangeTime {
  readonly revision: number;
  readonly version: number;
  readonly elapsedMs: number;
  readonly timeMs: number;
}

/** A decoded change from the undo log. Its bytes are valid until the next write. */
export interface Change extends ChangeTime {
  readonly position: number;
  readonly kind: number;
  readonly key: Uint8Array;
  readonly previousDistance: number;
  /** The change's encoded record. The entry that the change replaced starts at `oldOffset` in it. */
  readonly bytes: Uint8Array;
  readonly oldOffset: number;
}

export class UndoLog {
  readonly store: EntryStore;
  /**
   * The keys whose last change is a deletion in this log. An entry's version field holds the position of that
   * deletion.
   */
  readonly tombstones: EntryStore;
  /** The position of the oldest change. */
  start: number;
  /**
   * The index from each position to its record and its links to earlier changes. It is kept in chunks, so
   * that neither appending nor trimming ever copies the whole index.
   */
  readonly #chunks = new Map<number, Uint32Array>();
  #oldest: ChangeTime | undefined;
  readonly #host: UndoLogHost;
  #retained: RetainedChanges | undefined;

  constructor(host: UndoLogHost, start: number) {
    this.#host = host;
    this.store = host.createStore();
    this.store.hasIndex = false;
    this.tombstones = host.createStore();
    this.start = start;
  }

  /**
   * The position of the oldest change that can be read. Unlike `start`, it includes the trimmed changes that
   * this node retains for readers in progress.
   */
  get readableStart(): number {
    return this.#retained?.start ?? this.start;
  }

  /** The position of the next change. */
  get end(): number {
    return this.start + this.store.size;
  }

  get usedBytes(): number {
    return this.store.usedBytes + this.tombstones.usedBytes;
  }

  get oldest(): ChangeTime | undefined {
    return this.store.size === 0 ? undefined : this.#oldest ??= this.at(this.start);
  }

  /** @param last the position of the key's last change, or 0 */
  append(
    kind: number,
    key: Uint8Array,
    revision: number,
    now: StoreTime,
    last: number,
    old?: HistoryEntry,
  ): void {
    const position = this.end;
    const distance = last < this.start ? 0 : position - last;
    valueWriter.reset();
    valueWriter.bytes(key);
    valueWriter.varint(revision);
    valueWriter.varint(now.index);
    valueWriter.varint(now.elapsedMs);
    valueWriter.varint(now.timeMs);
    valueWriter.varint(distance);
    if (old !== undefined) writePrevious(valueWriter, old);
    this.#index(
      position,
      putEntry(this.store, encodePosition(position), valueWriter.view(), position, kind),
      last < this.readableStart ? 0 : position - last,
    );
    if (kind === CREATED) this.#retained?.tombstones.delete(key, now);
    if (isDeletion(kind)) putEntry(this.tombstones, key, NO_BYTES, position);
    else if (kind === CREATED && distance > 0) this.tombstones.delete(key, now);
  }

  removeOldest(now: StoreTime, shouldRetain: boolean): void {
    const { start, readableStart } = this;
    const key = this.#findTombstone(start);
    if (shouldRetain) {
      const retained = this.#retained ??= new RetainedChanges(
        start,
        this.#host.createStore(),
        this.#host.maxRetainedBytes,
      );
      retained.add(this.#entryAt(start), this.oldest!.revision);
      if (key !== undefined) putEntry(retained.tombstones, key, NO_BYTES, start);
    } else this.#retained = undefined;
    if (key !== undefined) this.tombstones.delete(key, now);
    this.store.deleteRecord(this.#word(start, RECORD), now);
    this.#oldest = undefined;
    this.start++;
    this.#dropChunksFrom(readableStart);
  }

  /**
   * Frees this node's copies of trimmed changes before `position`, and further copies if they exceed
   * `limitBytes`.
   */
  releaseBefore(position: number, limitBytes: number): void {
    const { readableStart } = this;
    if (position >= this.start || this.#retained?.enforceLimit(limitBytes)) this.#retained = undefined;
    this.#retained?.dropBefore(position);
    this.#dropChunksFrom(readableStart);
  }

  #dropChunksFrom(position: number): void {
    const end = Math.floor(this.readableStart / CHUNK_POSITIONS);
    for (let number = Math.floor(position / CHUNK_POSITIONS); number < end; number++) {
      this.#chunks.delete(number);
    }
  }

  /**
   * The position at which a key that does not exist was deleted; below `readableStart` if the log has no such
   * deletion.
   */
  findDeletion(key: Uint8Array): number {
    return (this.tombstones.peek(key) ?? this.#retained?.tombstones.peek(key))?.version ?? 0;
  }

  /**
   * The first `limit` keys of a range that were deleted at `position` or later and have not been created
   * again.
   */
  keysDeletedSince(position: number, range: ScanRange, limit: number): Uint8Array[] {
    const keys = this.tombstones.keysAddedSince(position, range, limit);
    if (position >= this.start || this.#retained === undefined) return keys;
    return keys.concat(this.#retained.tombstones.keysAddedSince(position, range, limit))
      .sort((a, b) => range.isReverse ? compareBytes(b, a) : compareBytes(a, b)).slice(0, limit);
  }

  /**
   * Rebuilds the index of positions after `store` has been loaded from a snapshot, which numbers the records
   * from 0.
   */
  endLoading(): void {
    for (let record = 0; record < this.store.size; record++) {
      this.#index(this.start + record, record, parseChange(this.store.entryAt(record)).previousDistance);
    }
  }

  /** The position must be in `[readableStart, end)`. */
  at(position: number): Change {
    return parseChange(this.#entryAt(position));
  }

  #entryAt(position: number): EntryView {
    return position < this.start
      ? this.#retained!.at(position)
      : this.store.entryAt(this.#word(position, RECORD));
  }

  kindAt(position: number): number {
    if (position < this.start) return this.#entryAt(position).encoding;
    return this.store.encodingAt(this.#word(position, RECORD));
  }

  /**
   * The position of a key's first change at or after `position`, found in logarithmic time. `later` is the
   * position of any change of that key at or after `position`.
   */
  findFirst(position: number, later: number): number {
    for (let at = later;;) {
      const jump = this.#follow(at, JUMP);
      const next = jump >= position ? jump : this.findPrevious(at);
      if (next < position) return at;
      at = next;
    }
  }

  /** The position of the previous change of the key that changed at `position`, or 0 if the log has none. */
  findPrevious(position: number): number {
    return this.#follow(position, PREVIOUS);
  }

  /** The position of the first change after a revision, version or time. */
  positionAfter(clock: keyof ChangeTime, value: number, start = this.start): number {
    let low = start;
    let high = this.end;
    // Most searches are for the present or for the compacted revision, which are at the ends of the log.
    if (low < high && this.at(high - 1)[clock] <= value) return high;
    if (low < high && this.at(low)[clock] > value) return low;
    while (low < high) {
      const middle = low + Math.floor((high - low) / 2);
      if (this.at(middle)[clock] <= value) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #findTombstone(position: number): Uint8Array | undefined {
    const key = isDeletion(this.kindAt(position)) ? this.at(position).key : undefined;
    return key && this.tombstones.peek(key)?.version === position ? key : undefined;
  }

  /** Reads one word of a position's index entry; 0 for a position that can no longer be read. */
  #word(position: number, word: number): number {
    if (position < this.readableStart) return 0;
    return this.#chunks.get(
      Math.floor(position / CHUNK_POSITIONS),
    )![position % CHUNK_POSITIONS * WORDS + word]!;
  }

  #follow(position: number, link: number): number {
    const target = position - this.#word(position, link);
    return target < position && target >= this.readableStart ? target : 0;
  }

  /**
   * Adds a change to the index, with a link to its key's previous change and a longer jump link. Two adjacent
   * jumps of equal length merge into one (Myers, "An applicative random-access stack", 1983).
   */
  #index(position: number, record: number, distance: number): void {
    const number = Math.floor(position / CHUNK_POSITIONS);
    const chunk = this.#chunks.getOrInsertComputed(number, () => new Uint32Array(CHUNK_POSITIONS * WORDS));
    const middle = this.#follow(position - distance, JUMP);
    const count = this.#word(position - distance, JUMP_COUNT);
    const target = count === this.#word(middle, JUMP_COUNT) ? this.#follow(middle, JUMP) : 0;
    const at = position % CHUNK_POSITIONS * WORDS;
    chunk[at + RECORD] = record;
    chunk[at + PREVIOUS] = distance;
    chunk[at + JUMP] = target > 0 ? position - target : distance;
    chunk[at + JUMP_COUNT] = target > 0 ? 2 * count + 1 : 1;
  }
}

const valueWriter = new ByteWriter(4_096);
const entryWriter = new ByteWriter(4_096);
const positionKey = new Uint8Array(POSITION_BYTES);
const positionView = new DataView(positionKey.buffer);

/** Valid until the next call. */
function encodePosition(position: number): Uint8Array {
  positionView.setUint32(0, position / 2 ** 32);
  positionView.setUint32(4, position);
  return positionKey;
}

/** Encodes a key and a value and puts them in a store. Returns the entry's record number. */
export function putEntry(
  store: EntryStore,
  key: Uint8Array,
  value: Uint8Array,
  version: number,
  encoding = 0,
  expiry?: ExpirySpec,
): number {
  entryWriter.reset();
  entryWriter.bytes(key);
  entryWriter.bytes(value);
  const entry = entryWriter.view();
  return store.put(entry, hashBytes(entry), version, encoding, expiry);
}

export function isDeletion(kind: number): boolean {
  return kind !== SET && kind !== CREATED;
}

function parseChange({ bytes, version: position, encoding: kind }: EntryView): Change {
  const reader = new ByteReader(bytes, 1 + POSITION_BYTES);
  reader.varint(); // skip the value's length prefix
  return {
    position,
    kind,
    key: reader.bytes(bytes.length),
    revision: reader.varint(),
    version: reader.varint(),
    elapsedMs: reader.varint(),
    timeMs: reader.varint(),
    previousDistance: reader.varint(),
    bytes,
    oldOffset: reader.offset,
  };
}

function writePrevious(writer: ByteWriter, entry: HistoryEntry): void {
  writer.bytes(entry.value);
  writer.u8(ENCODINGS.indexOf(entry.encoding));
  writer.varint(entry.version);
  writer.varint(entry.createRevision);
  writer.varint(entry.modRevision);
  writer.varint(entry.writeCount);
  bool.write(writer, entry.leased);
  if (entry.leased) int64.write(writer, entry.lease);
  else writer.varint(entry.expiresAtMs);
}

export function parsePrevious({ kind, key, bytes, oldOffset }: Change): HistoryEntry | undefined {
  if (kind === CREATED) return undefined;
  const reader = new ByteReader(bytes, oldOffset);
  const entry = {
    key,
    value: reader.bytes(bytes.length),
    encoding: ENCODINGS[reader.u8()] ?? "bytes",
    version: reader.varint(),
    createRevision: reader.varint(),
    modRevision: reader.varint(),
    writeCount: reader.varint(),
    lease: 0n,
    leased: bool.read(reader),
    expiresAtMs: 0,
  };
  if (entry.leased) entry.lease = int64.read(reader);
  else entry.expiresAtMs = reader.varint();
  return entry;
}
