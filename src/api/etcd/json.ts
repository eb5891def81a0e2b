/**
 * etcd's JSON gateway: protobuf's JSON mapping with the original field names. A stream is a sequence of
 * objects, and each response in it is wrapped in `result` or `error`.
 *
 * @module
 */
import { type DescField, type DescMessage, fromJson, ScalarType } from "@bufbuild/protobuf";
import { checkRepeatedFields } from "../../formats/mod.ts";
import { REASON_PHRASES } from "../../net/http/mod.ts";
import type { GrpcError } from "./errors.ts";
import { file_etcd_etcd } from "./etcd_pb.ts";
import {
  Deferred,
  Encoded,
  type Init,
  MAX_DEPTH,
  MAX_FIELDS,
  OUTPUT,
  type Protocol,
  tooComplex,
} from "./protocol.ts";

const HEADERS = {
  "content-type": "application/json",
  "x-content-type-options": "nosniff",
  "x-accel-buffering": "no",
};
const READ_OPTIONS = { ignoreUnknownFields: true, recursionLimit: MAX_DEPTH };
/**
 * The most characters of a 64-bit integer in a JSON request. The limit exists because parsing a bigint takes
 * more than linear time.
 */
const MAX_NUMBER_LENGTH = 32;
/** The estimated size of one JSON field with a typical name and a numeric value. */
const FIELD_BYTES = 24;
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
    const json = JSON.parse(text.trim() || "{}", (...args) => revive(schema, ...args));
    checkRepeatedFields(text, "the body");
    return fromJson(schema, json, READ_OPTIONS);
  },
  encode(schema, messages, isStream) {
    for (const message of [messages].flat()) {
      write(appendMessage(isStream ? '{"result":' : "", schema, message) + (isStream ? "}\n" : "\n"));
    }
    return OUTPUT.finish();
  },
  encodeItems: (field, items) => new Encoded(encoder.encode(appendItems(",", field, items))),
  measureItems: (_, items) => items.reduce((sum, item) => sum + estimateBytes(item), 0),
  separatorBytes: 1,
  reject: (error, isStream) => ({
    status: error.httpStatus,
    headers: HEADERS,
    body: formatError(error, isStream),
  }),
  interrupt: (error) => ({ chunk: encoder.encode(formatError(error, true)) }),
};

function formatError({ code, message, httpStatus }: GrpcError, isStream = false): string {
  const error = { grpc_code: code, http_code: httpStatus, message, http_status: REASON_PHRASES[httpStatus] };
  return `${JSON.stringify(isStream ? { error } : { error: message, code, message })}\n`;
}

/**
 * Returns the length of the first JSON message in `bytes`, or undefined if it is incomplete. Throws if the
 * message exceeds the limits on fields or nesting.
 */
function findEnd(bytes: Uint8Array): number | undefined {
  let depth = 0;
  let fieldCount = 0;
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

function revive(schema: DescMessage, name: string, value: unknown, context?: { source?: string }): unknown {
  // Look the field up in the request's own schema before the table of all fields, because a name can have two
  // types: "name" is a string in Authenticate, and bytes in other messages.
  const field = Object.hasOwn(schema.field, name) ? schema.field[name] : FIELDS_BY_NAME.get(name);
  // Reject unknown enum names. The protobuf library is set to ignore unknown fields, so it would silently
  // read a misspelled comparison as the default one.
  const names = field?.enum?.values.map(({ name }) => name);
  if (names && [value].flat().some((item) => typeof item === "string" && !names.includes(item))) {
    throw new Error(`${name} must be one of ${names.join(", ")}`);
  }
  // Require base64 padding, as etcd does. The protobuf library does not, so it would decode most words that
  // the user forgot to encode into garbage.
  if (field?.scalar === ScalarType.BYTES && typeof value === "string") {
    const isWrapped = value.includes("\n"); // the `base64` command wraps long lines
    if (!isWrapped && value.length % 4 !== 0) throw new Error(`${name} must be base64 with padding`);
  }
  if (field?.scalar !== ScalarType.INT64 && field?.scalar !== ScalarType.UINT64) return value;
  const source = context?.source ?? "";
  if (source.length > MAX_NUMBER_LENGTH) throw new Error(`${name} must be a 64-bit integer`);
  // Use the source text of a large integer. Some clients send 64-bit lease ids as JSON numbers, which parsing
  // rounds.
  return typeof value === "number" && !Number.isSafeInteger(value) ? source : value;
}

function estimateBytes(value: unknown): number {
  if (value instanceof Uint8Array) return FIELD_BYTES + 4 * Math.ceil(value.length / 3);
  if (typeof value !== "object") return value ? FIELD_BYTES : 0;
  return Object.values(value!).reduce((sum: number, field) => sum + estimateBytes(field), FIELD_BYTES);
}

function write(text: string): void {
  if (text !== "") OUTPUT.append(encoder.encode(text));
}

/**
 * Appends a message as JSON to `text`, the output that has not been written to `OUTPUT` yet. Returns the text
 * that is still unwritten afterwards.
 */
function appendMessage(text: string, schema: DescMessage, message: Init): string {
  text += "{";
  let separator = "";
  for (const field of schema.fields) {
    const value = message[field.localName];
    if (!value || (value as { length?: number }).length === 0) continue;
    text += `${separator}"${field.name}":`;
    separator = ",";
    text = Array.isArray(value)
      ? `${appendItems(`${text}[`, field, value)}]`
      : appendItems(text, field, [value]);
  }
  return `${text}}`;
}

function appendItems(text: string, field: DescField, items: readonly unknown[]): string {
  for (const [at, item] of items.entries()) {
    if (item instanceof Encoded || item instanceof Deferred) {
      write(text);
      text = "";
      if (item instanceof Deferred) OUTPUT.append(item);
      // Encoded items start with a separating comma, which the first item in a list must not have.
      else OUTPUT.append(at > 0 ? item.bytes : item.bytes.subarray(1));
      continue;
    }
    if (at > 0) text += ",";
    if (field.message) text = appendMessage(text, field.message, item as Init);
    else if (item instanceof Uint8Array) text += `"${item.toBase64()}"`;
    else if (field.enum) text += `"${field.enum.value[item as number]?.name}"`;
    else text += typeof item === "boolean" ? item : JSON.stringify(`${item}`);
  }
  return text;
}
