/**
 * gRPC. A message is a compression flag (1 byte), its length (4 bytes, big-endian) and its protobuf encoding.
 * The status of a call is in its trailers.
 *
 * @module
 */
import { type DescMessage, fromBinary } from "@bufbuild/protobuf";
import { WireType } from "@bufbuild/protobuf/wire";
import { readU32 } from "../../../packraft/bytes/byte_reader.ts";
import { ByteWriter, MAX_COMMAND_BYTES, varintBytes } from "../../../packraft/mod.ts";
import { countFields } from "../http/limits/protobuf.ts";
import type { Fields } from "../../net/http/mod.ts";
import { GrpcError } from "./errors.ts";
import {
  Deferred,
  Encoded,
  type Init,
  MAX_COPIED_BYTES,
  MAX_DEPTH,
  MAX_FIELDS,
  OUTPUT,
  type Protocol,
  tooComplex,
} from "./protocol.ts";

const PREFIX_BYTES = 5;
const PADDING_FIELD = 15;
const HEADERS = Object.freeze({ "content-type": "application/grpc" });
const READ_OPTIONS = { readUnknownFields: false, recursionLimit: MAX_DEPTH };
/**
 * A message up to this size is decoded without counting its fields first, because it is cheap to decode
 * whatever it contains.
 */
const UNCHECKED_BYTES = 1_024;
const TIMEOUT_UNITS_MS: Record<string, number> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

const encoder = new TextEncoder();

export const GRPC: Protocol = {
  headers: HEADERS,
  trailers: Object.freeze({ "grpc-status": "0" }),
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
  encode(schema, messages) {
    for (const message of Array.isArray(messages) ? messages : [messages]) {
      OUTPUT.writer.u8(0);
      OUTPUT.writer.u32(addMessage(schema, message));
      writeTokens(OUTPUT.writer);
    }
    return OUTPUT.finish();
  },
  separatorBytes: 0,
  measureItems(field, items) {
    const sizeBytes = addField(field.number, field.message, items);
    tokens.fill(0, 0, tokenCount);
    tokenCount = 0;
    return sizeBytes;
  },
  pad(sizeBytes) {
    // Pad with a protobuf field number that no response uses, so that clients skip it. The field's tag and
    // five-byte length take 6 bytes. `sizeBytes` is at least 6, because the padding stands in for at least
    // one key-value entry that could not be read.
    const length = sizeBytes - 6;
    const digits = [0, 7, 14, 21].map((shift) => length >>> shift & 0x7f | 0x80);
    const parts = [Uint8Array.of(PADDING_FIELD << 3 | WireType.LengthDelimited, ...digits, length >>> 28)];
    const zeros = new Uint8Array(Math.min(length, MAX_COPIED_BYTES));
    for (let left = length; left > 0; left -= zeros.length) {
      parts.push(left < zeros.length ? zeros.subarray(0, left) : zeros);
    }
    return parts;
  },
  encodeItems(field, items, buffer) {
    const sizeBytes = addField(field.number, field.message, items);
    const writer = buffer || sizeBytes > MAX_COPIED_BYTES ? new ByteWriter(sizeBytes) : OUTPUT.writer;
    if (buffer && sizeBytes <= buffer.length) writer.recycle(buffer);
    writeTokens(writer);
    return new Encoded(writer === OUTPUT.writer ? OUTPUT.take() : writer.view());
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

// A custom protobuf encoder, for the types in etcd.proto only. The protobuf library cannot embed items that
// are already encoded, and copies a value once per level of nesting. A message's length precedes its content,
// so encoding takes two passes: the `add` functions list the varints and byte strings in `tokens`, and
// `writeTokens` writes them.
const tokens: (number | Uint8Array | Encoded | Deferred)[] = [];
let tokenCount = 0;

/**
 * Appends the fields of a message to `tokens`, for `writeTokens` to write. Returns their encoded size in
 * bytes.
 */
function addMessage(schema: DescMessage, message: Init): number {
  let sizeBytes = 0;
  for (const field of schema.fields) {
    const value = message[field.localName];
    if (value && !(value instanceof Uint8Array && value.length === 0)) {
      sizeBytes += addField(field.number, field.message, value);
    }
  }
  return sizeBytes;
}

function addField(number: number, schema: DescMessage | undefined, value: unknown): number {
  if (typeof value === "string") value = encoder.encode(value);
  if (typeof value !== "object") {
    const integer = Number(value);
    const isSafe = integer >= 0 && integer <= Number.MAX_SAFE_INTEGER;
    return addVarint(number << 3) + (isSafe ? addVarint(integer) : addInt64(value as bigint));
  }
  if (value instanceof Encoded || value instanceof Deferred) return addBytes(value);
  if (Array.isArray(value)) return value.reduce((sum, item) => sum + addField(number, schema, item), 0);
  const tagBytes = addVarint(number << 3 | WireType.LengthDelimited);
  const lengthAt = tokenCount;
  addVarint(0);
  const length = schema ? addMessage(schema, value as Init) : addBytes(value as Uint8Array);
  return tagBytes + addVarint(length, lengthAt) + length;
}

function addBytes(bytes: Uint8Array | Encoded | Deferred): number {
  tokens[tokenCount++] = bytes;
  return bytes.length;
}

function addVarint(value: number, at = tokenCount++): number {
  tokens[at] = value;
  return varintBytes(value);
}

function writeTokens(writer: ByteWriter): void {
  for (let at = 0; at < tokenCount; at++) {
    const token = tokens[at]!;
    tokens[at] = 0; // so that the reused array does not keep byte strings alive
    if (typeof token === "number") writer.varint(token);
    else if (token instanceof Uint8Array) writer.raw(token);
    else OUTPUT.append(token instanceof Encoded ? token.bytes : token);
  }
  tokenCount = 0;
}

/** Adds a negative or large integer, whose varint has at least eight bytes, as two parts that are numbers. */
function addInt64(value: number | bigint): number {
  const unsigned = BigInt.asUintN(64, BigInt(value));
  const low = Number(unsigned & 0xfffffffn);
  return addBytes(Uint8Array.of(low | 0x80, low >> 7 | 0x80, low >> 14 | 0x80, low >> 21 | 0x80)) +
    addVarint(Number(unsigned >> 28n));
}
