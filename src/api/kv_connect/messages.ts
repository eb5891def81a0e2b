/**
 * Encodes and decodes KV Connect's protobuf messages.
 *
 * A request body can hold a million empty list elements. Decoding it in one call would take hundreds of
 * megabytes and block the event loop for a second. So lists are decoded element by element, stopping one past
 * the limit, which is enough for `limits.ts` to reject the request.
 *
 * @module
 */
import {
  create,
  type DescMessage,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import {
  type ByteWriter,
  errorMessage,
  MAX_CHECKS,
  MAX_MUTATIONS,
  MAX_RANGES,
  MAX_UNDELIVERED_KEYS,
  type ReadResult,
  type StoredEntry,
  varintBytes,
} from "../../../packraft/mod.ts";
import { badRequest } from "../../net/http/mod.ts";
import {
  AtomicWriteOutputSchema,
  AtomicWriteStatus,
  CheckSchema,
  type Enqueue,
  EnqueueSchema,
  MutationSchema,
  ReadRangeSchema,
  SnapshotReadOutputSchema,
  SnapshotReadStatus,
  WatchKeySchema,
  WatchOutputSchema,
} from "./datapath_pb.ts";
import {
  MAX_BACKOFF_INTERVALS,
  MAX_WATCHED_KEYS,
  type ReadMessage,
  type WatchMessage,
  type WriteMessage,
} from "./limits.ts";
import { WIRE_ENCODINGS } from "./values.ts";
import { countFields } from "../http/limits/protobuf.ts";

/** Size of a watch frame's little-endian length prefix. */
export const FRAME_LENGTH_BYTES = 4;

/** Skip fields from newer protocol versions. */
const READ_OPTIONS = { readUnknownFields: false };
/**
 * The most fields that one element of a request's list may have, such as a mutation, and also the most
 * unknown fields of a request. A valid element has at most 23.
 */
const MAX_FIELDS = 64;
const MAX_FIELD_HEADER_BYTES = 6;
/**
 * The encoded size of a `KvEntry`'s `encoding` and `versionstamp` fields, including their protobuf headers.
 */
const ENTRY_METADATA_BYTES = 14;

export function decodeRead(body: Uint8Array): ReadMessage {
  return decodeOrReject("SnapshotRead", () => {
    const [ranges] = splitRepeatedFields(body, [MAX_RANGES]);
    return { ranges: decodeList(ReadRangeSchema, ranges) };
  });
}

export function decodeWrite(body: Uint8Array): WriteMessage {
  return decodeOrReject("AtomicWrite", () => {
    const [checks, mutations, enqueues = []] = splitRepeatedFields(body, [
      MAX_CHECKS,
      MAX_MUTATIONS,
      MAX_MUTATIONS,
    ]);
    return {
      checks: decodeList(CheckSchema, checks),
      mutations: decodeList(MutationSchema, mutations),
      enqueues: enqueues.map(decodeEnqueue),
    };
  });
}

function decodeEnqueue(bytes: Uint8Array): Enqueue {
  const enqueue = decodeElement(EnqueueSchema, bytes);
  if (enqueue.keysIfUndelivered.length > MAX_UNDELIVERED_KEYS) {
    throw new Error(`too many keys_if_undelivered (max ${MAX_UNDELIVERED_KEYS})`);
  }
  if (enqueue.backoffSchedule.length > MAX_BACKOFF_INTERVALS) {
    throw new Error(`backoff_schedule is too long (max ${MAX_BACKOFF_INTERVALS} intervals)`);
  }
  return enqueue;
}

export function decodeWatch(body: Uint8Array): WatchMessage {
  return decodeOrReject("Watch", () => {
    const [keys] = splitRepeatedFields(body, [MAX_WATCHED_KEYS]);
    return { keys: decodeList(WatchKeySchema, keys) };
  });
}

/** The fields of a `SnapshotReadOutput` that follow its ranges. */
export const READ_OUTPUT_END = encode(SnapshotReadOutputSchema, {
  readIsStronglyConsistent: true,
  status: SnapshotReadStatus.SR_SUCCESS,
});

/**
 * Encodes the ranges of a `SnapshotReadOutput` page by page, which the protobuf library cannot do. Each range
 * starts with its length, so every page must be measured before the first is encoded.
 */
export class RangeEncoder {
  readonly #rangeBytes: number[] = [];
  #startedCount = 0;

  /**
   * Adds these pages to the lengths of their ranges, and returns an upper bound on their encoded size in
   * bytes.
   */
  measure(pages: readonly ReadResult[]): number {
    return pages.reduce((totalBytes, { range, entries }) => {
      const sizeBytes = entries.reduce((sum, entry) => sum + countFieldBytes(countEntryBytes(entry)), 0);
      this.#rangeBytes[range] = (this.#rangeBytes[range] ?? 0) + sizeBytes;
      return totalBytes + MAX_FIELD_HEADER_BYTES + sizeBytes;
    }, 0);
  }

  encode(writer: ByteWriter, pages: readonly ReadResult[]): void {
    for (const { range, entries } of pages) {
      if (range === this.#startedCount) writeHeader(writer, 1, this.#rangeBytes[this.#startedCount++]!);
      for (const entry of entries) {
        writeHeader(writer, 1, countEntryBytes(entry));
        writeBytes(writer, 1, entry.key);
        writeBytes(writer, 2, entry.value);
        writeHeader(writer, 3, WIRE_ENCODINGS[entry.encoding], WireType.Varint);
        writeBytes(writer, 4, encodeVersionstamp(entry.version));
      }
    }
  }
}

function writeHeader(
  writer: ByteWriter,
  field: number,
  value: number,
  type = WireType.LengthDelimited,
): void {
  writer.u8(field << 3 | type);
  writer.varint(value);
}

function writeBytes(writer: ByteWriter, field: number, bytes: Uint8Array): void {
  if (bytes.length > 0) writeHeader(writer, field, bytes.length);
  writer.raw(bytes);
}

/**
 * The encoded size of a protobuf field with `length` bytes of content, including its tag and length prefix.
 * It is 0 for an empty field, which is omitted.
 */
function countFieldBytes(length: number): number {
  return length && 1 + varintBytes(length) + length;
}

function countEntryBytes({ key, value }: StoredEntry): number {
  return countFieldBytes(key.length) + countFieldBytes(value.length) + ENTRY_METADATA_BYTES;
}

export function encodeWriteSuccess(version: number): Uint8Array<ArrayBuffer> {
  return encode(AtomicWriteOutputSchema, {
    status: AtomicWriteStatus.AW_SUCCESS,
    versionstamp: encodeVersionstamp(version),
  });
}

export function encodeCheckFailure(failedChecks: number[]): Uint8Array<ArrayBuffer> {
  return encode(AtomicWriteOutputSchema, { status: AtomicWriteStatus.AW_CHECK_FAILURE, failedChecks });
}

/** A length-prefixed `WatchOutput` that marks every key as changed. */
export function encodeWatchFrame(entries: readonly (StoredEntry | undefined)[]): Uint8Array<ArrayBuffer> {
  const body = encode(WatchOutputSchema, {
    status: SnapshotReadStatus.SR_SUCCESS,
    keys: entries.map((entry) => ({ changed: true, entryIfChanged: entry && toWireEntry(entry) })),
  });
  const frame = new Uint8Array(FRAME_LENGTH_BYTES + body.length);
  new DataView(frame.buffer).setUint32(0, body.length, true);
  frame.set(body, FRAME_LENGTH_BYTES);
  return frame;
}

function encode<Schema extends DescMessage>(schema: Schema, fields: MessageInitShape<Schema>) {
  return toBinary(schema, create(schema, fields));
}

function toWireEntry({ key, value, encoding, version }: StoredEntry) {
  return { key, value, encoding: WIRE_ENCODINGS[encoding], versionstamp: encodeVersionstamp(version) };
}

/** The version as a big-endian 64-bit integer, and two zero bytes. */
function encodeVersionstamp(version: number): Uint8Array {
  const bytes = new Uint8Array(10);
  for (let at = 7; version > 0; at--, version = Math.floor(version / 256)) bytes[at] = version % 256;
  return bytes;
}

function decodeOrReject<Message>(name: string, decode: () => Message): Message {
  try {
    return decode();
  } catch (error) {
    throw badRequest(`request body is not a valid KV Connect ${name} message: ${errorMessage(error)}`);
  }
}

function decodeList<Schema extends DescMessage>(
  schema: Schema,
  list: readonly Uint8Array[] = [],
): MessageShape<Schema>[] {
  return list.map((bytes) => decodeElement(schema, bytes));
}

function decodeElement<Schema extends DescMessage>(schema: Schema, bytes: Uint8Array): MessageShape<Schema> {
  // A field takes at least two bytes, so a short message cannot exceed the limit and needs no counting.
  if (bytes.length > 2 * MAX_FIELDS && countFields(schema, bytes, MAX_FIELDS) > MAX_FIELDS) {
    throw new Error(`too many fields and list items in one ${schema.name} (max ${MAX_FIELDS})`);
  }
  return fromBinary(schema, bytes, READ_OPTIONS);
}

/**
 * Splits out the encoded elements of repeated fields 1, 2, and so on. Stops once a list exceeds its limit.
 */
function splitRepeatedFields(body: Uint8Array, maxCounts: readonly number[]): Uint8Array[][] {
  const lists = maxCounts.map((): Uint8Array[] => []);
  let unknownCount = 0;
  for (const reader = new BinaryReader(body); reader.pos < reader.len;) {
    const [field, wireType] = reader.tag();
    const list = lists[field - 1];
    if (list === undefined && wireType !== WireType.StartGroup) {
      if (++unknownCount > MAX_FIELDS) throw new Error(`too many unknown fields (max ${MAX_FIELDS})`);
      reader.skip(wireType, field);
    } else if (list === undefined || wireType !== WireType.LengthDelimited) {
      throw new Error(`field ${field} cannot have wire type ${wireType}`);
    } else if (list.push(reader.bytes()) > (maxCounts[field - 1] ?? 0)) break;
  }
  return lists;
}
