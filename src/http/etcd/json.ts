/**
 * etcd's JSON gateway: protobuf's JSON mapping with the original field names. A stream is a sequence of objects, and each
 * response in it is wrapped in `result` or `error`.
 *
 * @module
 */
import { create, type DescMessage, fromJson, type JsonObject, ScalarType, toJson } from "@bufbuild/protobuf";
import type { Sliced } from "../../encodings/mod.ts";
import { file_etcd_etcd } from "./etcd_pb.ts";
import { MAX_DEPTH, MAX_FIELDS, type Protocol, tooComplex } from "./protocol.ts";
import { groupBySize, type Init, isLarge, joinParts, splitMessage } from "./slices.ts";

const HEADERS = {
  "content-type": "application/json",
  "x-content-type-options": "nosniff",
  "x-accel-buffering": "no",
};
const READ_OPTIONS = { ignoreUnknownFields: true, recursionLimit: MAX_DEPTH };
/** Parsing a bigint takes more than linear time. */
const MAX_NUMBER_LENGTH = 32;
const FIELDS_BY_NAME = new Map(
  file_etcd_etcd.messages.filter(({ name }) => !name.endsWith("Response")).flatMap(({ fields }) => fields)
    .flatMap((field) => [[field.name, field], [field.jsonName, field]] as const),
);
const encoder = new TextEncoder();
const decoder = new TextDecoder();
const [QUOTE, BACKSLASH, COMMA, OPEN_BRACE, CLOSE_BRACE, OPEN_BRACKET, CLOSE_BRACKET] = encoder.encode(
  '"\\,{}[]',
);

export const JSON_GATEWAY: Protocol = {
  headers: HEADERS,
  maxBodyBytes: 3 * 1024 * 1024,
  findEnd,
  decode(schema, bytes) {
    const text = decoder.decode(bytes.subarray(0, findEnd(bytes)));
    return fromJson(schema, JSON.parse(text.trim() || "{}", revive), READ_OPTIONS);
  },
  encode(schema, message, isStream) {
    const result = toObject(schema, message);
    return encoder.encode(`${JSON.stringify(isStream ? { result } : result)}\n`);
  },
  *encodeInSlices(schema, message, isStream) {
    const parts: Uint8Array[] = [];
    const write = (text: string) => void parts.push(encoder.encode(text));
    if (isStream) write('{"result":');
    yield* writeMessage(write, schema, message);
    write(isStream ? "}\n" : "\n");
    return yield* joinParts(parts);
  },
  reject: ({ code, message, httpStatus }) => ({
    status: httpStatus,
    headers: HEADERS,
    body: `${JSON.stringify({ error: message, code, message })}\n`,
  }),
  interrupt: ({ code, message, httpStatus }) => ({
    chunk: encoder.encode(
      `${JSON.stringify({ error: { grpc_code: code, http_code: httpStatus, message } })}\n`,
    ),
  }),
};

/** Also enforces the limits on fields and nesting. */
function findEnd(bytes: Uint8Array): number | undefined {
  let [depth, fieldCount] = [0, 0];
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at];
    if (byte === QUOTE) {
      for (at++; at < bytes.length && bytes[at] !== QUOTE; at++) if (bytes[at] === BACKSLASH) at++;
    } else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) {
      if (--depth <= 0) return at + 1;
    } else if (byte === OPEN_BRACE || byte === OPEN_BRACKET || byte === COMMA) {
      if (byte !== COMMA) depth++;
      if (++fieldCount > MAX_FIELDS || depth > MAX_DEPTH) throw tooComplex();
    }
  }
  return undefined;
}

function revive(name: string, value: unknown, context?: { source?: string }): unknown {
  const field = FIELDS_BY_NAME.get(name);
  // When it ignores unknown fields, the library would read a misspelled comparison as the default one.
  const names = field?.enum?.values.map(({ name }) => name);
  if (names && [value].flat().some((item) => typeof item === "string" && !names.includes(item))) {
    throw new Error(`${name} must be one of ${names.join(", ")}`);
  }
  // Unlike etcd, the library accepts missing padding, so it would decode most unencoded words to garbage.
  if (field?.scalar === ScalarType.BYTES && typeof value === "string") {
    const isWrapped = value.includes("\n"); // as base64(1) does
    if (!isWrapped && value.length % 4 !== 0) throw new Error(`${name} must be base64 with padding`);
  }
  if (field?.scalar !== ScalarType.INT64 && field?.scalar !== ScalarType.UINT64) return value;
  const source = context?.source ?? "";
  if (source.length > MAX_NUMBER_LENGTH) throw new Error(`${name} must be a 64-bit integer`);
  // Some clients send lease ids as numbers, which a double would round.
  return typeof value === "number" && !Number.isSafeInteger(value) ? source : value;
}

function toObject(schema: DescMessage, message: Init): JsonObject {
  return toJson(schema, create(schema, message), { useProtoFieldName: true }) as JsonObject;
}

function* writeMessage(write: (text: string) => void, schema: DescMessage, message: Init): Sliced {
  const { rest, large } = splitMessage(schema, message);
  const start = JSON.stringify(toObject(schema, rest)).slice(0, -1);
  write(start);
  for (const [index, { field, items }] of large.entries()) {
    const isList = field.fieldKind === "list";
    let prefix = `${index === 0 && start === "{" ? "" : ","}"${field.name}":${isList ? "[" : ""}`;
    for (const group of groupBySize(items)) {
      yield;
      write(prefix);
      prefix = ",";
      if (field.message !== undefined && isLarge(group[0])) {
        yield* writeMessage(write, field.message, group[0] as Init);
      } else write(JSON.stringify(toObject(schema, { [field.localName]: group })[field.name]).slice(1, -1));
    }
    if (isList) write("]");
  }
  write("}");
}
