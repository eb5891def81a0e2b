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
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import {
  MAX_CHECKS,
  MAX_MUTATIONS,
  MAX_RANGES,
  type StoredPair,
  versionstampOf,
} from "../../../packraft/mod.ts";
import {
  AtomicWriteOutputSchema,
  AtomicWriteStatus,
  CheckSchema,
  MutationSchema,
  ReadRangeSchema,
  SnapshotReadOutputSchema,
  SnapshotReadStatus,
  WatchKeySchema,
  WatchOutputSchema,
} from "./datapath_pb.ts";
import { MAX_WATCHED_KEYS, type ReadMessage, type WatchMessage, type WriteMessage } from "./limits.ts";
import { badRequest } from "./rejections.ts";
import { WIRE_ENCODINGS } from "./values.ts";

/** Size of a watch frame's little-endian length prefix. */
export const FRAME_LENGTH_BYTES = 4;

/** Fields of later versions are skipped. */
const READ_OPTIONS = { readUnknownFields: false };

export function decodedRead(body: Uint8Array): ReadMessage {
  return asMessage("SnapshotRead", () => {
    const [ranges] = listsIn(body, [MAX_RANGES]);
    return { ranges: decoded(ReadRangeSchema, ranges) };
  });
}

export function decodedWrite(body: Uint8Array): WriteMessage {
  return asMessage("AtomicWrite", () => {
    const [checks, mutations, enqueues = []] = listsIn(body, [MAX_CHECKS, MAX_MUTATIONS, 0]);
    // An enqueue stays as it is: it will be refused, and it has lists of its own.
    return { checks: decoded(CheckSchema, checks), mutations: decoded(MutationSchema, mutations), enqueues };
  });
}

export function decodedWatch(body: Uint8Array): WatchMessage {
  return asMessage("Watch", () => {
    const [keys] = listsIn(body, [MAX_WATCHED_KEYS]);
    return { keys: decoded(WatchKeySchema, keys) };
  });
}

export function encodeReadOutput(
  ranges: readonly { readonly pairs: readonly StoredPair[] }[],
): Uint8Array<ArrayBuffer> {
  return encode(SnapshotReadOutputSchema, {
    ranges: ranges.map(({ pairs }) => ({ values: pairs.map(toWireEntry) })),
    readIsStronglyConsistent: true,
    status: SnapshotReadStatus.SR_SUCCESS,
  });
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
export function encodeWatchFrame(entries: readonly (StoredPair | undefined)[]): Uint8Array<ArrayBuffer> {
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

function toWireEntry({ key, value, encoding, version }: StoredPair) {
  return { key, value, encoding: WIRE_ENCODINGS[encoding], versionstamp: encodeVersionstamp(version) };
}

function encodeVersionstamp(version: number): Uint8Array {
  return Uint8Array.fromHex(versionstampOf(version));
}

function asMessage<Message>(name: string, decode: () => Message): Message {
  try {
    return decode();
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw badRequest(`the body is no ${name} of KV Connect: ${why}`);
  }
}

function decoded<Schema extends DescMessage>(
  schema: Schema,
  list: readonly Uint8Array[] = [],
): MessageShape<Schema>[] {
  return list.map((bytes) => fromBinary(schema, bytes, READ_OPTIONS));
}

/** The bytes of the messages in the fields 1, 2 and so on. It stops when a list is longer than allowed. */
function listsIn(body: Uint8Array, maxCounts: readonly number[]): Uint8Array[][] {
  const lists = maxCounts.map((): Uint8Array[] => []);
  for (const reader = new BinaryReader(body); reader.pos < reader.len;) {
    const [field, form] = reader.tag();
    const list = lists[field - 1];
    if (list === undefined) reader.skip(form, field);
    else if (form !== WireType.LengthDelimited) {
      throw new Error(`field ${field} cannot have wire type ${form}`);
    } else if (list.push(reader.bytes()) > (maxCounts[field - 1] ?? 0)) break;
  }
  return lists;
}
