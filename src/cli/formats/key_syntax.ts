/**
 * Parses and formats keys. A key that starts with `[` is a Deno KV tuple key, written as JSON. Any other key
 * is a path of strings in the database `--db`, or else a plain key, encoded as UTF-8.
 *
 * @module
 */
import { DEFAULT_DATABASE, hasPlainKeys } from "../../../packraft/mod.ts";
import { checkedDatabase } from "../../calls/mod.ts";
import type { KeyUse } from "../../encodings/mod.ts";
import { encodeKeyText, keyToJson, type ParsedKey, requirePrefix } from "../../formats/mod.ts";
import { UsageError } from "../errors.ts";
import type { KeyArguments } from "../options.ts";
import { escapeBytes, jsonText, unescapeBytes } from "./render.ts";

const encoder = new TextEncoder();

/** The database to use when no key implies one: `--db`, or "" for plain keys. */
export function selectedDatabase(args: KeyArguments): string {
  if (args.native && args.db !== undefined) {
    throw new UsageError(
      "--native and --db are mutually exclusive: database keys are always tuples",
    );
  }
  return args.db ?? "";
}

export function parseKey(args: KeyArguments, word: string, use: KeyUse = "key"): ParsedKey {
  const dbOption = selectedDatabase(args) || args.db;
  if (dbOption && hasPlainKeys(dbOption)) return { database: dbOption, bytes: parseBytes(args, word) };
  const isTuple = word.startsWith("[") && !args.native && !args.escaped;
  if (isTuple) {
    return {
      database: dbOption ?? DEFAULT_DATABASE,
      bytes: encodeKeyText(word, use, ", or --native for a plain key"),
    };
  }
  if (dbOption === undefined) return { database: "", bytes: parseBytes(args, word) };
  if (!args.escaped) return { database: checkedDatabase(dbOption), bytes: encodeKeyText(word, use) };
  throw new UsageError(
    `--escaped is for plain keys; in database ${dbOption}, write bytes as '[{"hex":"00ff"}]'`,
  );
}

/**
 * Parses several key arguments, which must be all plain keys or all tuples. If `prefix` is given, it comes
 * last in `keys`.
 */
export function parseKeys(
  args: KeyArguments,
  words: readonly string[],
  prefix?: string,
): { database: string; keys: Uint8Array[] } {
  const keys = words.map((word) => parseKey(args, word));
  if (prefix !== undefined) keys.push(parseKey(args, prefix, "prefix"));
  const [first] = keys;
  if (keys.some(({ database }) => database !== first?.database)) {
    throw new UsageError("cannot mix tuple keys and plain keys; use --native to treat all as plain keys");
  }
  return { database: first?.database ?? selectedDatabase(args), keys: keys.map(({ bytes }) => bytes) };
}

/** Encodes an argument as UTF-8, interpreting escape sequences with `--escaped`. */
export function parseBytes(args: KeyArguments, word: string): Uint8Array {
  if (!args.escaped) return encoder.encode(word);
  const bytes = unescapeBytes(word);
  if (bytes !== undefined) return bytes;
  throw new UsageError(`invalid escape sequence in ${word}; expected \\xNN, \\n, \\t, \\r or \\\\`);
}

/** Formats a key in command-line syntax. */
export function formatKey(database: string, key: Uint8Array): string {
  return hasPlainKeys(database) ? escapeBytes(key) : jsonText(keyToJson(database, key));
}

/**
 * Parses the target of a command that takes exactly one of a key, `--prefix` and `--all`. With `--all`, the
 * returned key is empty.
 */
export function parseSelection(
  command: string,
  args: KeyArguments & { readonly prefix?: string; readonly all?: boolean },
  word: string | undefined,
): ParsedKey {
  if ([word, args.prefix, args.all].filter((given) => given !== undefined).length !== 1) {
    throw new UsageError(`${command} requires exactly one of a key, --prefix and --all`);
  }
  if (args.prefix === undefined) return parseKey(args, word ?? "");
  return requirePrefix(parseKey(args, args.prefix, "prefix"), "--all");
}
