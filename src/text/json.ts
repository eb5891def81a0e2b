/**
 * The JSON conventions of the HTTP API and the CLI: snake_case keys and enum values, null for missing or
 * unknown values, and consistent field names.
 *
 * @module
 */
import { snakeCase } from "../../packraft/snake_case.ts";

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Returns undefined for invalid UTF-8. */
export function tryDecodeUtf8(bytes: Uint8Array): string | undefined {
  try {
    return decoder.decode(bytes);
  } catch {
    return undefined;
  }
}

/** Returns a string for valid UTF-8, otherwise `{ hex }`. */
export function bytesToJson(bytes: Uint8Array): string | { readonly hex: string } {
  return tryDecodeUtf8(bytes) ?? { hex: bytes.toHex() };
}

/** Fields that hold enum values rather than user data. */
const ENUM_FIELDS: ReadonlySet<string> = new Set([
  "kind",
  "use",
  "diskState",
  "role",
  "roleReasonCode",
  "mode",
  "result",
  "rejection",
]);

/** Node ids and log indexes for which 0 means none. */
const NONE_AT_ZERO: ReadonlySet<string> = new Set(["leader", "votedFor", "transferTo", "oldestWriteIndex"]);

type SnakeCase<Name> = Name extends `${infer First}${infer Rest}`
  ? `${First extends Lowercase<First> ? First : `_${Lowercase<First>}`}${SnakeCase<Rest>}`
  : Name;

/** The type that `toJsonValue` returns for a `T`. */
export type Json<T> = T extends readonly (infer Item)[] ? Json<Item>[]
  : T extends object
    ? { [Name in keyof T as Name extends "id" ? "node" : SnakeCase<Name>]: JsonField<Name, T[Name]> }
  : T;
type JsonField<Name, T> = Name extends "leader" ? T | null
  : Name extends "role" | "kind" ? SnakeCase<T>
  : Json<T>;

/**
 * Converts an internal value to the JSON conventions of drafty's output, recursively: snake_case keys and
 * enum values, `node` for `id`, and null for 0 in the `NONE_AT_ZERO` fields.
 */
export function toJsonValue(value: unknown): unknown {
  if (value instanceof Uint8Array) return bytesToJson(value);
  if (Array.isArray(value)) return value.map(toJsonValue);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, member]) => {
      // A member's `id` is called `node` in all output.
      const key = name === "id" ? "node" : snakeCase(name);
      if (member === 0 && NONE_AT_ZERO.has(name)) return [key, null];
      const isEnum = ENUM_FIELDS.has(name) && typeof member === "string";
      return [key, isEnum ? snakeCase(member) : toJsonValue(member)];
    }),
  );
}
