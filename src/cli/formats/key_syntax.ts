/**
 * Parses and formats keys. A key that starts with `[` is a Deno KV tuple key, written as JSON. Any other key
 * is a plain key, encoded as UTF-8.
 *
 * @module
 */
import { DEFAULT_DATABASE } from "../../../packraft/mod.ts";
import { encodeTupleKey, type KeyPart, tryDecodeTupleKey } from "../../encodings/mod.ts";
import type { Arguments } from "../arguments.ts";
import { UsageError } from "../errors.ts";
import { bytesToJson } from "./json.ts";
import { escapeBytes, jsonExcerpt, jsonText, unescapeBytes } from "./render.ts";

export interface ParsedKey {
  /** "" for plain keys. */
  readonly database: string;
  readonly bytes: Uint8Array;
}

type OptionArgs = Pick<Arguments, "flags" | "values">;

const encoder = new TextEncoder();

/** The database to use when no key implies one: `--db`, or "" for plain keys. */
export function selectedDatabase({ values }: OptionArgs): string {
  return values.get("db") ?? "";
}

export function parseKey(args: OptionArgs, word: string): ParsedKey {
  const { flags, values } = args;
  const dbOption = values.get("db");
  if (flags.has("native") && dbOption !== undefined) {
    throw new UsageError(
      "--native and --db are mutually exclusive: database keys are always tuples",
    );
  }
  const isTuple = word.startsWith("[") && !flags.has("native") && !flags.has("escaped");
  if (isTuple) return { database: dbOption ?? DEFAULT_DATABASE, bytes: encodeTupleKey(parseTuple(word)) };
  if (dbOption === undefined) return { database: "", bytes: parseBytes(args, word) };
  throw new UsageError(`invalid key ${word}: database ${dbOption} requires a tuple, such as '["${word}"]'`);
}

/** The keys must be all plain or all tuples. */
export function parseKeys(
  args: OptionArgs,
  words: readonly string[],
): { database: string; keys: Uint8Array[] } {
  const keys = words.map((word) => parseKey(args, word));
  const [first] = keys;
  if (keys.some(({ database }) => database !== first?.database)) {
    throw new UsageError("cannot mix tuple keys and plain keys; use --native to treat all as plain keys");
  }
  return { database: first?.database ?? selectedDatabase(args), keys: keys.map(({ bytes }) => bytes) };
}

/** Encodes an argument as UTF-8, interpreting escape sequences with `--escaped`. */
export function parseBytes({ flags }: Pick<Arguments, "flags">, word: string): Uint8Array {
  if (!flags.has("escaped")) return encoder.encode(word);
  const bytes = unescapeBytes(word);
  if (bytes !== undefined) return bytes;
  throw new UsageError(`invalid escape sequence in ${word}; expected \\xNN, \\n, \\t, \\r or \\\\`);
}

/** Formats a key in command-line syntax. */
export function formatKey(database: string, key: Uint8Array): string {
  return database === "" ? escapeBytes(key) : jsonText(keyToJson(database, key));
}

/** Parts that JSON cannot represent become tagged objects, such as `{"bigint":"7"}`. */
export function keyPartToJson(part: KeyPart): unknown {
  if (typeof part === "bigint") return { bigint: `${part}` };
  if (part instanceof Uint8Array) return { hex: part.toHex() };
  const isJsonSafe = typeof part !== "number" || (Number.isFinite(part) && !Object.is(part, -0));
  return isJsonSafe ? part : { number: Object.is(part, -0) ? "-0" : `${part}` };
}

function parseTuple(word: string): KeyPart[] {
  let parts: unknown;
  try {
    parts = JSON.parse(word);
  } catch {
    throw new UsageError(
      `tuple key ${word} is not valid JSON; use the form '["users",1]', or --native for a plain key`,
    );
  }
  const tuple = (parts as unknown[]).map((part) => keyPartFromJson(part, word));
  const rounded = tuple.find((part) =>
    Number.isInteger(part) && !Number.isSafeInteger(part) && !word.includes(`${part}`)
  );
  if (rounded === undefined) return tuple;
  throw new UsageError(`${word} contains a number that would be rounded to ${rounded}; use {"bigint":"..."}`);
}

/** `location` is used in error messages. */
export function keyPartFromJson(part: unknown, location: string): KeyPart {
  if (typeof part === "string" || typeof part === "number" || typeof part === "boolean") return part;
  const [[name, value] = [], ...others] = Object.entries(part ?? {});
  if (typeof value === "string" && others.length === 0) {
    if (name === "bigint" && /^-?\d+$/.test(value)) return BigInt(value);
    if (name === "hex" && /^([0-9a-f]{2})*$/i.test(value)) return Uint8Array.fromHex(value);
    if (name === "number" && /^(-0|NaN|-?Infinity)$/.test(value)) return Number(value);
  }
  throw new UsageError(
    `${location}: invalid key part ${jsonExcerpt(part)}; expected a string, number, boolean, ` +
      '{"bigint":"7"} or {"hex":"00ff"}',
  );
}

/** A string, `{"hex":...}` or an array. Tolerates malformed tuples, so that one key cannot abort a backup. */
export function keyToJson(database: string, key: Uint8Array): unknown {
  return database === ""
    ? bytesToJson(key)
    : tryDecodeTupleKey(key)?.map(keyPartToJson) ?? { invalid_tuple: key.toHex() };
}
