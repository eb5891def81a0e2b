/**
 * Converts keys between typed text and bytes. A key that begins with `[` is a tuple in a database, written as JSON;
 * Deno's KV clients see the same key. Any other is a plain key, and its bytes are the UTF-8 of the text.
 *
 * @module
 */
import { DEFAULT_DATABASE } from "../../../packraft/mod.ts";
import { encodeTupleKey, type KeyPart, tupleIn } from "../../encodings/mod.ts";
import type { Arguments } from "../arguments.ts";
import { UsageError } from "../errors.ts";
import { jsonOf } from "./json.ts";
import { bytesOfLine, jsonExcerpt, jsonText, lineOf } from "./render.ts";

export interface TypedKey {
  /** "" for plain keys, else the name of a database. */
  readonly space: string;
  readonly bytes: Uint8Array;
}

type Given = Pick<Arguments, "flags" | "values">;

const encoder = new TextEncoder();

/** The space of the keys if they do not show it themselves: the plain keys, or the database of `--db`. */
export function spaceOf({ values }: Given): string {
  return values.get("db") ?? "";
}

export function typedKey(given: Given, word: string): TypedKey {
  const { flags, values } = given;
  const database = values.get("db");
  if (flags.has("native") && database !== undefined) {
    throw new UsageError(
      "--native and --db exclude each other: a database has tuples for keys; leave one out",
    );
  }
  const isTuple = word.startsWith("[") && !flags.has("native") && !flags.has("escaped");
  if (isTuple) return { space: database ?? DEFAULT_DATABASE, bytes: encodeTupleKey(tupleOf(word)) };
  if (database === undefined) return { space: "", bytes: typedBytes(given, word) };
  throw new UsageError(`${word} is no tuple, and database ${database} has no other keys; give '["${word}"]'`);
}

/** Several keys, which must belong to one space. */
export function typedKeys(given: Given, words: readonly string[]): { space: string; keys: Uint8Array[] } {
  const keys = words.map((word) => typedKey(given, word));
  const [first] = keys;
  if (keys.some(({ space }) => space !== first?.space)) {
    throw new UsageError("tuples and plain keys are in different places; give either, or --native for both");
  }
  return { space: first?.space ?? spaceOf(given), keys: keys.map(({ bytes }) => bytes) };
}

/** The bytes of a typed key, or of another typed value. */
export function typedBytes({ flags }: Pick<Arguments, "flags">, word: string): Uint8Array {
  if (!flags.has("escaped")) return encoder.encode(word);
  const bytes = bytesOfLine(word);
  if (bytes !== undefined) return bytes;
  throw new UsageError(`${word} has a backslash that begins no escape; give \\xNN, \\n, \\t, \\r or \\\\`);
}

/** A key in the form in which people can type it. */
export function keyText(space: string, key: Uint8Array): string {
  return space === "" ? lineOf(key) : jsonText(jsonOfKey(space, key));
}

/** A part of a key as JSON. What JSON cannot express becomes an object with one member. */
export function jsonOfPart(part: KeyPart): unknown {
  if (typeof part === "bigint") return { bigint: `${part}` };
  if (part instanceof Uint8Array) return { hex: part.toHex() };
  const isInJson = typeof part !== "number" || (Number.isFinite(part) && !Object.is(part, -0));
  return isInJson ? part : { number: Object.is(part, -0) ? "-0" : `${part}` };
}

function tupleOf(word: string): KeyPart[] {
  let parts: unknown;
  try {
    parts = JSON.parse(word);
  } catch {
    throw new UsageError(
      `${word} begins as a tuple and is no JSON; give '["users",1]', or --native with a plain key`,
    );
  }
  const tuple = (parts as unknown[]).map((part) => partOf(part, word));
  const rounded = tuple.find((part) =>
    Number.isInteger(part) && !Number.isSafeInteger(part) && !word.includes(`${part}`)
  );
  if (rounded === undefined) return tuple;
  throw new UsageError(`${word} has a number that would be rounded to ${rounded}; give {"bigint":"..."}`);
}

/** A part of a key from its JSON. `where` is the place that errors name. */
export function partOf(part: unknown, where: string): KeyPart {
  if (typeof part === "string" || typeof part === "number" || typeof part === "boolean") return part;
  const [[name, value] = [], ...others] = Object.entries(part ?? {});
  if (typeof value === "string" && others.length === 0) {
    if (name === "bigint" && /^-?\d+$/.test(value)) return BigInt(value);
    if (name === "hex" && /^([0-9a-f]{2})*$/i.test(value)) return Uint8Array.fromHex(value);
    if (name === "number" && /^(-0|NaN|-?Infinity)$/.test(value)) return Number(value);
  }
  throw new UsageError(
    `${where} has ${
      jsonExcerpt(part)
    } for a part; give text, a number, true or false, {"bigint":"7"} or {"hex":"00ff"}`,
  );
}

/** A key for programs: text, `{"hex":...}`, or an array. One odd key in a database must not end a backup. */
export function jsonOfKey(space: string, key: Uint8Array): unknown {
  return space === "" ? jsonOf(key) : tupleIn(key)?.map(jsonOfPart) ?? { no_tuple: key.toHex() };
}
