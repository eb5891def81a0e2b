/**
 * Encodes and decodes KV Connect's protobuf messages.
 *
 * A request body can hold a million empty list elements. Decoding it in one call would take hundreds of megabytes and
 * block the event loop for a second. So lists are decoded element by element, stopping one past the limit, which is
 * enough for `limits.ts` to reject the request.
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
import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { concat } from "@std/bytes";
import {
  formatVersionstamp,
  MAX_BACKOFF_INTERVALS,
  MAX_CHECKS,
  MAX_MUTATIONS,
  MAX_RANGES,
  MAX_UNDELIVERED_KEYS,
  type StoredEntry,
} from "../../../packraft/mod.ts";
import { badRequest, type ConnectionHandle } from "../../net/http/mod.ts";
import {
  AtomicWriteOutputSchema,
  AtomicWriteStatus,
  CheckSchema,
  type Enqueue,
  EnqueueSchema,
  MutationSchema,
  ReadRangeOutputSchema,
  ReadRangeSchema,
  SnapshotReadOutputSchema,
  SnapshotReadStatus,
  WatchKeySchema,
  WatchOutputSchema,
} from "./datapath_pb.ts";
import { MAX_WATCHED_KEYS, type ReadMessage, type WatchMessage, type WriteMessage } from "./limits.ts";
import { WIRE_ENCODINGS } from "./values.ts";
import { countFields } from "../http/limits/protobuf.ts";
import { runStep } from "../http/limits/slicing.ts";

/** Size of a watch frame's little-endian length prefix. */
export const FRAME_LENGTH_BYTES = 4;

/** Skip fields from newer protocol versions. */
const READ_OPTIONS = { readUnknownFields: false };
/** The most fields of a list element, and the most unknown fields of a request. A valid element has at most 23. */
const MAX_FIELDS = 64;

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

export function encodeReadOutput(
  ranges: readonly { readonly entries: readonly StoredEntry[] }[],
): Uint8Array<ArrayBuffer> {
  return encode(SnapshotReadOutputSchema, {
    ranges: ranges.map(({ entries }) => ({ values: entries.map(toWireEntry) })),
    readIsStronglyConsistent: true,
    status: SnapshotReadStatus.SR_SUCCESS,
  });
}

/** At most a megabyte. */
export const ENTRIES_PER_SLICE = 16;

/**
 * Like {@linkcode encodeReadOutput}, in slices, since a response can be 67 MB. It relies on the
 * concatenation of protobuf messages being their merge.
 */
export async function encodeReadOutputInSlices(
  ranges: readonly { readonly entries: readonly StoredEntry[] }[],
  connection: ConnectionHandle,
): Promise<Uint8Array<ArrayBuffer>> {
  const parts: Uint8Array[] = [];
  for (const { entries } of ranges) {
    const slices: Uint8Array[] = [];
    for (let start = 0; start < entries.length; start += ENTRIES_PER_SLICE) {
      const values = entries.slice(start, start + ENTRIES_PER_SLICE).map(toWireEntry);
      const encodeSlice = () => encode(ReadRangeOutputSchema, { values });
      slices.push(await runStep(connection, "bulk", encodeSlice));
    }
    const header = new BinaryWriter().tag(
      SnapshotReadOutputSchema.field.ranges.number,
      WireType.LengthDelimited,
    )
      .uint32(slices.reduce((sum, { length }) => sum + length, 0));
    parts.push(header.finish(), ...slices);
  }
  return concat([...parts, encodeReadOutput([])]);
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

function encodeVersionstamp(version: number): Uint8Array {
  return Uint8Array.fromHex(formatVersionstamp(version));
}

function decodeOrReject<Message>(name: string, decode: () => Message): Message {
  try {
    return decode();
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw badRequest(`request body is not a valid KV Connect ${name} message: ${reason}`);
  }
}

function decodeList<Schema extends DescMessage>(
  schema: Schema,
  list: readonly Uint8Array[] = [],
): MessageShape<Schema>[] {
  return list.map((bytes) => decodeElement(schema, bytes));
}

function decodeElement<Schema extends DescMessage>(schema: Schema, bytes: Uint8Array): MessageShape<Schema> {
  // A field takes at least two bytes.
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
