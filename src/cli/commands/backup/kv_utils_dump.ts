/**
 * Parses the NDJSON that `exportEntries` of `@deno/kv-utils` writes. Every key part and value has a type tag:
 *
 * ```
 * {"key":[{"type":"string","value":"a"}],"value":{"type":"bigint","value":"7"},"versionstamp":"00000000000000010000"}
 * ```
 *
 * @module
 */
import { errorMessage } from "../../../../packraft/mod.ts";
import { encodeKvValue, encodeTupleKey, KvU64, type TupleKey } from "../../../client/mod.ts";
import { UsageError } from "../../errors.ts";
import { jsonExcerpt, type JsonObject } from "../../../formats/mod.ts";
import type { ImportedEntry } from "./deno_kv_file.ts";

const ERRORS = [Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError];
const VIEWS: readonly (new (buffer: ArrayBuffer) => ArrayBufferView)[] = [
  DataView,
  Int8Array,
  Uint8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float16Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
];

/**
 * Whether a line comes from a `@deno/kv-utils` dump, in which `value` has a type tag. In drafty's own
 * exports, `value` is a string or `{"hex":…}`.
 */
export function isKvUtilsEntry({ key, value }: JsonObject): boolean {
  return Array.isArray(key) && isObject(value) && "type" in value;
}

export function parseKvUtilsEntry(
  { key, value, versionstamp }: JsonObject,
  location: string,
): Pick<ImportedEntry, "key" | "value"> & { readonly version: number | undefined } {
  try {
    const hasVersion = typeof versionstamp === "string" && /^[0-9a-f]{20}$/.test(versionstamp);
    return {
      key: encodeTupleKey((key as unknown[]).map(parseTagged) as TupleKey),
      value: encodeKvValue(parseTagged(value)),
      version: hasVersion ? Number.parseInt(versionstamp.slice(0, 16), 16) : undefined,
    };
  } catch (error) {
    throw new UsageError(`${location} is not a valid @deno/kv-utils entry: ${errorMessage(error)}`);
  }
}

function parseTagged(json: unknown): unknown {
  const { type, value } = isObject(json) ? json : {} as JsonObject;
  if (type === "undefined") return undefined;
  if (type === "null") return null;
  if (type === "Date" && value === null) return new Date(NaN);
  if (type !== "object" && type === typeof value) return value;
  let parsed: unknown;
  if (typeof value === "string") parsed = parseString(type, value);
  else if (Array.isArray(value)) parsed = parseCollection(type, value);
  else if (isObject(value)) parsed = parseRecord(type, value);
  if (parsed === undefined) {
    throw new TypeError(`unknown type or malformed value for type ${jsonExcerpt(type)}`);
  }
  return parsed;
}

function parseString(type: unknown, text: string): unknown {
  const decodeBuffer = () => Uint8Array.fromBase64(text, { alphabet: "base64url" }).slice().buffer;
  switch (type) {
    case "number":
      return /^(NaN|-?Infinity)$/.test(text) ? Number(text) : undefined;
    case "bigint":
      return /^-?\d+$/.test(text) ? BigInt(text) : undefined;
    case "KvU64":
      return /^\d+$/.test(text) ? new KvU64(BigInt(text)) : undefined;
    case "Date":
      return Number.isNaN(Date.parse(text)) ? undefined : new Date(text);
    case "RegExp": {
      const [, source, flags] = /^\/(.*)\/(\w*)$/s.exec(text) ?? [];
      return source === undefined ? undefined : new RegExp(source, flags);
    }
    case "ArrayBuffer":
      return decodeBuffer();
    default: {
      const View = VIEWS.find(({ name }) => name === type);
      return View && new View(decodeBuffer());
    }
  }
}

function parseCollection(type: unknown, items: unknown[]): unknown {
  if (type === "Set") return new Set(items.map(parseTagged));
  if (type === "Map" && items.every((item): item is unknown[] => Array.isArray(item) && item.length === 2)) {
    return new Map(items.map(([key, value]) => [parseTagged(key), parseTagged(value)]));
  }
  if (type !== "Array") return undefined;
  // An untagged null is a hole in a sparse array.
  const array = new Array(items.length);
  for (const [i, item] of items.entries()) if (item !== null) array[i] = parseTagged(item);
  return array;
}

function parseRecord(type: unknown, fields: JsonObject): unknown {
  if (type === "object") {
    return Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, parseTagged(field)]));
  }
  const ErrorClass = ERRORS.find(({ name }) => name === type);
  const { message, cause, stack } = fields;
  if (ErrorClass === undefined || typeof message !== "string") return undefined;
  return Object.assign(new ErrorClass(message, cause === undefined ? {} : { cause: parseTagged(cause) }), {
    stack,
  });
}

function isObject(json: unknown): json is JsonObject {
  return typeof json === "object" && json !== null && !Array.isArray(json);
}
