/**
 * The messages of every get and set, in protobuf by hand. The library looks up each field in a description of the
 * message, which takes several times as long. The frames of watches are here too: the library copies each value once
 * for each message around it.
 *
 * This reads only what the two clients write. For everything else, such as unknown fields, broken bytes or lists that
 * are too long, it returns undefined; then `messages.ts` decides.
 *
 * @module
 */
import {
  ByteArena,
  ByteReader,
  ByteWriter,
  MAX_CHECKS,
  MAX_MUTATIONS,
  MAX_RANGES,
  PackraftError,
  type StoredPair,
} from "../../../packraft/mod.ts";
import { AtomicWriteStatus, SnapshotReadStatus, ValueEncoding } from "./datapath_pb.ts";
import { WIRE_ENCODINGS } from "./values.ts";

/** A `SnapshotRead`. */
export interface ReadMessage {
  readonly ranges: readonly RangeMessage[];
}

export interface RangeMessage {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  readonly limit: number;
  readonly reverse: boolean;
}

/** A `Watch`. */
export interface WatchMessage {
  readonly keys: readonly { readonly key: Uint8Array }[];
}

/** An `AtomicWrite`. */
export interface WriteMessage {
  readonly checks: readonly CheckMessage[];
  readonly mutations: readonly MutationMessage[];
  readonly enqueues: readonly unknown[];
}

export interface CheckMessage {
  readonly key: Uint8Array;
  readonly versionstamp: Uint8Array;
}

export interface MutationMessage {
  readonly key: Uint8Array;
  readonly value?: ValueMessage;
  readonly mutationType: number;
  readonly expireAtMs: bigint;
  readonly sumMin: Uint8Array;
  readonly sumMax: Uint8Array;
  readonly sumClamp: boolean;
}

interface ValueMessage {
  readonly data: Uint8Array;
  readonly encoding: ValueEncoding;
}

// ------------------------------------------------------------------------------------------ reading

/** A tag is the number of a field, and in its lowest three bits how the field is written. */
const VARINT = 0, BYTES = 2;
const ONE = 1 << 3, TWO = 2 << 3, THREE = 3 << 3, FOUR = 4 << 3, FIVE = 5 << 3, SIX = 6 << 3, SEVEN = 7 << 3;
const EIGHT = 8 << 3;
const MAX_INT32 = 2 ** 31 - 1;
const NO_BYTES: Uint8Array = new Uint8Array();

/** Thrown, and caught here, when the library has to read a message. */
const UNUSUAL = new PackraftError("invalidValue", "a field that the two clients do not write");

/** The body of a `snapshot_read`. */
export function readMessageOf(body: Uint8Array): ReadMessage | undefined {
  return ifUsual(() => {
    const ranges: RangeMessage[] = [];
    for (const reader = new ByteReader(body); reader.remaining > 0;) {
      if (reader.varint() !== (ONE | BYTES)) return undefined;
      if (ranges.push(rangeIn(partOf(body, reader))) > MAX_RANGES) return undefined;
    }
    return { ranges };
  });
}

/** The body of an `atomic_write`. */
export function writeMessageOf(body: Uint8Array): WriteMessage | undefined {
  return ifUsual(() => {
    const checks: CheckMessage[] = [];
    const mutations: MutationMessage[] = [];
    for (const reader = new ByteReader(body); reader.remaining > 0;) {
      const tag = reader.varint();
      if (tag === (TWO | BYTES)) mutations.push(mutationIn(body, partOf(body, reader)));
      else if (tag === (ONE | BYTES)) checks.push(checkIn(partOf(body, reader)));
      else return undefined;
      if (mutations.length > MAX_MUTATIONS || checks.length > MAX_CHECKS) return undefined;
    }
    return { checks, mutations, enqueues: [] };
  });
}

function ifUsual<Message>(read: () => Message | undefined): Message | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof PackraftError) return undefined;
    throw error;
  }
}

/** The message that is the next field of a reader of `body`. */
function partOf(body: Uint8Array, reader: ByteReader): ByteReader {
  const length = reader.skipBytes(reader.remaining);
  return new ByteReader(body, reader.offset - length, reader.offset);
}

function bytesIn(reader: ByteReader): Uint8Array {
  return reader.bytes(reader.remaining);
}

function int32In(reader: ByteReader): number {
  const number = reader.varint();
  if (number > MAX_INT32) throw UNUSUAL;
  return number;
}

function boolIn(reader: ByteReader): boolean {
  return int32In(reader) !== 0;
}

function rangeIn(reader: ByteReader): RangeMessage {
  const range = { start: NO_BYTES, end: NO_BYTES, limit: 0, reverse: false };
  while (reader.remaining > 0) {
    const tag = reader.varint();
    if (tag === (ONE | BYTES)) range.start = bytesIn(reader);
    else if (tag === (TWO | BYTES)) range.end = bytesIn(reader);
    else if (tag === (THREE | VARINT)) range.limit = int32In(reader);
    else if (tag === (FOUR | VARINT)) range.reverse = boolIn(reader);
    else throw UNUSUAL;
  }
  return range;
}

function checkIn(reader: ByteReader): CheckMessage {
  const check = { key: NO_BYTES, versionstamp: NO_BYTES };
  while (reader.remaining > 0) {
    const tag = reader.varint();
    if (tag === (ONE | BYTES)) check.key = bytesIn(reader);
    else if (tag === (TWO | BYTES)) check.versionstamp = bytesIn(reader);
    else throw UNUSUAL;
  }
  return check;
}

function mutationIn(body: Uint8Array, reader: ByteReader): MutationMessage {
  let key = NO_BYTES, sumMin = NO_BYTES, sumMax = NO_BYTES;
  let value: ValueMessage | undefined;
  let mutationType = 0;
  let expireAtMs = 0n;
  let sumClamp = false;
  while (reader.remaining > 0) {
    const tag = reader.varint();
    if (tag === (ONE | BYTES)) key = bytesIn(reader);
    else if (tag === (TWO | BYTES) && value === undefined) value = valueIn(partOf(body, reader));
    else if (tag === (THREE | VARINT)) mutationType = int32In(reader);
    else if (tag === (FOUR | VARINT)) expireAtMs = BigInt(reader.varint());
    else if (tag === (FIVE | BYTES)) sumMin = bytesIn(reader);
    else if (tag === (SIX | BYTES)) sumMax = bytesIn(reader);
    else if (tag === (SEVEN | VARINT)) sumClamp = boolIn(reader);
    else throw UNUSUAL;
  }
  return { key, value, mutationType, expireAtMs, sumMin, sumMax, sumClamp };
}

function valueIn(reader: ByteReader): ValueMessage {
  const value = { data: NO_BYTES, encoding: ValueEncoding.VE_UNSPECIFIED };
  while (reader.remaining > 0) {
    const tag = reader.varint();
    if (tag === (ONE | BYTES)) value.data = bytesIn(reader);
    else if (tag === (TWO | VARINT)) value.encoding = int32In(reader);
    else throw UNUSUAL;
  }
  return value;
}

// ------------------------------------------------------------------------------------------ writing

/** A versionstamp is the version in eight bytes, and two zeros. */
const VERSIONSTAMP_BYTES = 10;
/** In a `KvEntry` the tags and the lengths of bytes, without the longer lengths, and the fields of known size. */
const TAG_BYTES = 1;
const ENCODING_BYTES = 2;
export const FRAME_LENGTH_BYTES = 4;
/** Up to this size a message is put together here and then copied: memory of its own would cost more. */
const SHORT_BYTES = 4 * 1024;
const shared = new ByteWriter(SHORT_BYTES);
const arena = new ByteArena();

function written(sizeBytes: number, write: (writer: ByteWriter) => void): Uint8Array<ArrayBuffer> {
  const isShort = sizeBytes <= SHORT_BYTES;
  const writer = isShort ? shared : new ByteWriter(sizeBytes);
  writer.reset();
  write(writer);
  return isShort ? arena.copy(writer.view()) : writer.view();
}

/** The answer to a `snapshot_read`: a `SnapshotReadOutput`. */
export function readOutputOf(
  ranges: readonly { readonly pairs: readonly StoredPair[] }[],
): Uint8Array<ArrayBuffer> {
  const sizes = ranges.map(({ pairs }) => pairs.reduce((sum, pair) => sum + fieldBytes(entryBytes(pair)), 0));
  const sizeBytes = sizes.reduce((sum, size) => sum + fieldBytes(size), 2 * (TAG_BYTES + 1));
  return written(sizeBytes, (writer) => {
    for (const [number, { pairs }] of ranges.entries()) {
      writer.u8(ONE | BYTES);
      writer.varint(sizes[number] ?? 0);
      for (const pair of pairs) writeEntry(writer, ONE, pair);
    }
    writer.u8(FOUR | VARINT); // it is strongly consistent
    writer.u8(1);
    writer.u8(EIGHT | VARINT);
    writer.u8(SnapshotReadStatus.SR_SUCCESS);
  });
}

/** A frame of a watch: its length in four bytes, little-endian, and a `WatchOutput` that calls every key changed. */
export function watchFrameOf(pairs: readonly (StoredPair | undefined)[]): Uint8Array<ArrayBuffer> {
  const sizes = pairs.map((pair) => TAG_BYTES + 1 + (pair === undefined ? 0 : fieldBytes(entryBytes(pair))));
  const sizeBytes = sizes.reduce((sum, size) => sum + fieldBytes(size), TAG_BYTES + 1);
  return written(FRAME_LENGTH_BYTES + sizeBytes, (writer) => {
    for (let place = 0; place < FRAME_LENGTH_BYTES; place++) writer.u8(sizeBytes >>> 8 * place & 0xff);
    writer.u8(ONE | VARINT);
    writer.u8(SnapshotReadStatus.SR_SUCCESS);
    for (const [number, pair] of pairs.entries()) {
      writer.u8(TWO | BYTES);
      writer.varint(sizes[number] ?? 0);
      writer.u8(ONE | VARINT); // it has changed
      writer.u8(1);
      if (pair !== undefined) writeEntry(writer, TWO, pair);
    }
  });
}

/** The answer to an `atomic_write` that was done: an `AtomicWriteOutput`. */
export function doneOutputOf(version: number): Uint8Array<ArrayBuffer> {
  return written(2 * (TAG_BYTES + 1) + VERSIONSTAMP_BYTES, (writer) => {
    writer.u8(ONE | VARINT);
    writer.u8(AtomicWriteStatus.AW_SUCCESS);
    writer.u8(TWO | BYTES);
    writeVersionstamp(writer, version);
  });
}

/** The size of a field whose content has `length` bytes. */
function fieldBytes(length: number): number {
  let bytes = TAG_BYTES + 1 + length;
  for (let rest = length; rest > 0x7f; rest = Math.floor(rest / 0x80)) bytes++;
  return bytes;
}

function entryBytes({ key, value }: StoredPair): number {
  return fieldBytes(key.length) + (value.length === 0 ? 0 : fieldBytes(value.length)) + ENCODING_BYTES +
    fieldBytes(VERSIONSTAMP_BYTES);
}

/** A `KvEntry`. An empty field is left out. */
function writeEntry(writer: ByteWriter, field: number, pair: StoredPair): void {
  const { key, value, encoding, version } = pair;
  writer.u8(field | BYTES);
  writer.varint(entryBytes(pair));
  writer.u8(ONE | BYTES);
  writer.bytes(key);
  if (value.length > 0) {
    writer.u8(TWO | BYTES);
    writer.bytes(value);
  }
  writer.u8(THREE | VARINT);
  writer.u8(WIRE_ENCODINGS[encoding]);
  writer.u8(FOUR | BYTES);
  writeVersionstamp(writer, version);
}

function writeVersionstamp(writer: ByteWriter, version: number): void {
  writer.u8(VERSIONSTAMP_BYTES);
  writer.u32(Math.floor(version / 2 ** 32));
  writer.u32(version % 2 ** 32);
  writer.u16(0);
}
