/**
 * gRPC. A message is a compression flag (1 byte), its length (4 bytes, big-endian) and its protobuf encoding. The status
 * of a call is in its trailers.
 *
 * @module
 */
import { create, type DescMessage, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { Sliced } from "../../encodings/mod.ts";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { ByteWriter, MAX_COMMAND_BYTES } from "../../../packraft/mod.ts";
import { countFields } from "../limits/protobuf.ts";
import type { Fields } from "../message.ts";
import { readU32 } from "../transport/http2_frames.ts";
import { GrpcError } from "./errors.ts";
import { MAX_DEPTH, MAX_FIELDS, type Protocol, tooComplex } from "./protocol.ts";
import { countBytes, groupBySize, type Init, isLarge, joinParts, splitMessage } from "./slices.ts";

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
    if (
      message.length > UNCHECKED_BYTES && countFields(schema, message, MAX_FIELDS, MAX_DEPTH) > MAX_FIELDS
    ) throw tooComplex();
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
