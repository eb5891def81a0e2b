/**
 * gRPC. A message is a compression flag (1 byte), its length (4 bytes, big-endian) and its protobuf encoding. The status
 * of a call is in its trailers.
 *
 * @module
 */
import { create, type DescMessage, fromBinary, ScalarType, toBinary } from "@bufbuild/protobuf";
import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { ByteWriter, MAX_COMMAND_BYTES } from "../../../packraft/mod.ts";
import type { Fields } from "../message.ts";
import { readU32 } from "../transport/http2_frames.ts";
import { GrpcError } from "./errors.ts";
import { MAX_DEPTH, MAX_FIELDS, type Protocol, tooComplex } from "./protocol.ts";
import {
  countBytes,
  groupBySize,
  type Init,
  isLarge,
  joinParts,
  type Sliced,
  splitMessage,
} from "./slices.ts";

const PREFIX_BYTES = 5;
const HEADERS = { "content-type": "application/grpc" };
const READ_OPTIONS = { readUnknownFields: false, recursionLimit: MAX_DEPTH };
/** A message of this size is cheap to decode whatever it contains. */
const UNCHECKED_BYTES = 1_024;
const TIMEOUT_UNITS_MS: Record<string, number> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

export const GRPC: Protocol = {
  headers: HEADERS,
  trailers: { "grpc-status": "0" },
  maxBodyBytes: MAX_COMMAND_BYTES,
  findEnd(bytes) {
    const end = bytes.length < PREFIX_BYTES ? Infinity : PREFIX_BYTES + readU32(bytes, 1);
    return end <= bytes.length ? end : undefined;
  },
  decode(schema, bytes) {
    if (this.findEnd(bytes) !== bytes.length) throw new Error("the body must be exactly one gRPC message");
    if (bytes[0] !== 0) {
      throw new GrpcError("Unimplemented", "gRPC compression is not supported; turn it off");
    }
    const message = bytes.subarray(PREFIX_BYTES);
    if (message.length > UNCHECKED_BYTES) countFields(schema, message, 0, 1);
    return fromBinary(schema, message, READ_OPTIONS);
  },
  encode(schema, message) {
    const bytes = toBinary(schema, create(schema, message));
    const writer = startMessage(bytes.length, PREFIX_BYTES + bytes.length);
    writer.raw(bytes);
    return writer.view();
  },
  *encodeInSlices(schema, message) {
    const parts: Uint8Array[] = [];
    yield* appendMessage(parts, schema, message);
    return yield* joinParts([startMessage(countBytes(parts), PREFIX_BYTES).view(), ...parts]);
  },
  reject: (error) => ({ status: 200, headers: { ...HEADERS, ...formatStatus(error) } }),
  interrupt: (error) => ({ trailers: formatStatus(error) }),
};

/** Parses a `grpc-timeout` field. Infinity if it is missing or malformed. */
export function parseTimeoutMs(text = ""): number {
  const unitMs = TIMEOUT_UNITS_MS[text.slice(-1)] ?? NaN;
  return Math.ceil(Number(text.slice(0, -1)) * unitMs) || Infinity;
}

function formatStatus({ code, message }: GrpcError): Fields {
  return {
    "grpc-status": `${code}`,
    "grpc-message": message.trim().replace(/[^ -~]+|%/g, encodeURIComponent),
  };
}

function startMessage(lengthBytes: number, capacityBytes: number): ByteWriter {
  const writer = new ByteWriter(capacityBytes);
  writer.u8(0);
  writer.u32(lengthBytes);
  return writer;
}

/**
 * Adds a message's fields to `count`, and throws at the limits. The library ignores wire types and lets a field overrun
 * its parent. Both are rejected here, so that it cannot find fields that were not counted.
 */
function countFields(schema: DescMessage, bytes: Uint8Array, count: number, depth: number): number {
  for (const reader = new BinaryReader(bytes); reader.pos < reader.len;) {
    if (++count > MAX_FIELDS || depth > MAX_DEPTH) throw tooComplex();
    const [number, wireType] = reader.tag();
    const field = schema.fields.find((field) => field.number === number);
    const isDelimited = wireType === WireType.LengthDelimited;
    if (field?.message !== undefined && isDelimited) {
      count = countFields(field.message, reader.bytes(), count, depth + 1);
    } else if (field?.fieldKind === "list" && isDelimited) {
      for (const packed = new BinaryReader(reader.bytes()); packed.pos < packed.len; packed.int32()) {
        if (++count > MAX_FIELDS) throw tooComplex();
      }
    } else {
      const hasLength = field?.message || field?.scalar === ScalarType.BYTES ||
        field?.scalar === ScalarType.STRING;
      const expected = hasLength ? WireType.LengthDelimited : WireType.Varint;
      if (field === undefined ? wireType === WireType.StartGroup : wireType !== expected) {
        throw new Error(`field ${number} cannot have wire type ${wireType}`);
      }
      reader.skip(wireType, number);
    }
  }
  return count;
}

/** Relies on the concatenation of protobuf messages being their merge. */
function* appendMessage(parts: Uint8Array[], schema: DescMessage, message: Init): Sliced {
  const { rest, large } = splitMessage(schema, message);
  parts.push(toBinary(schema, create(schema, rest)));
  for (const { field, items } of large) {
    for (const group of groupBySize(items)) {
      yield;
      if (field.message !== undefined && isLarge(group[0])) {
        const start = parts.length;
        yield* appendMessage(parts, field.message, group[0] as Init);
        const prefix = new BinaryWriter().tag(field.number, WireType.LengthDelimited);
        parts.splice(start, 0, prefix.uint32(countBytes(parts.slice(start))).finish());
      } else parts.push(toBinary(schema, create(schema, { [field.localName]: group })));
    }
  }
}
