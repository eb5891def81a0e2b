/**
 * The `put`, `set`, `delete`, `data` and `putrnd` commands.
 *
 * @module
 */
import { formatVersionstamp, MAX_VALUE_BYTES } from "../../../../packraft/mod.ts";
import { readAge } from "../../../calls/mod.ts";
import { AYE } from "../../../observability/log/courtesy.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { jsonLine } from "../../formats/json.ts";
import { noSuchKey } from "./missing_key.ts";
import { escapeBytes } from "../../formats/render.ts";
import { parseKey } from "../../formats/key_syntax.ts";
import { printStaleness } from "./store_access.ts";

const CONSONANTS = "bcdfghjklmnprstvwz";
const VOWELS = "aeiou";
/** Approximate size of each write, in characters. The full output may exceed the maximum string length. */
const CHUNK_LENGTH = 64 * 1024;

export async function put(context: ActionContext, words: readonly string[]): Promise<number> {
  const [key = "", word] = words;
  const path = context.args.values.get("from");
  if (word === undefined && path === undefined) {
    throw new UsageError(`put ${key}: missing value; pass a value, - for standard input, or --from FILE`);
  }
  if (word !== undefined && path !== undefined) {
    throw new UsageError("a value argument and --from are mutually exclusive");
  }
  const value = path !== undefined || word === "-" ? readValue(path ?? "-", context.io) : word ?? "";
  return await write(context, key, value);
}

/** Options that require an atomic operation instead of a plain put. */
const ENTRY_OPTIONS = ["if-version", "ttl", "as"];

export function set(context: ActionContext, words: readonly string[]): Promise<number> {
  const [key = "", ...value] = words;
  return write(context, key, value.join(" "));
}

async function write(context: ActionContext, key: string, value: Uint8Array | string): Promise<number> {
  const { client, io, isJson, isPolite, args } = context;
  const { database, bytes } = parseKey(args, key);
  const isEntry = database !== "" || args.flags.has("if-absent") ||
    ENTRY_OPTIONS.some((option) => args.values.has(option));
  if (isEntry) {
    return await (await import("./entry_actions.ts")).putEntry(context, { database, bytes }, value);
  }
  const { index } = await client.put(bytes, value);
  io.out(
    isJson
      ? jsonLine({ ok: true, index, version: formatVersionstamp(index) })
      : isPolite
      ? `${AYE}\n`
      : "OK\n",
  );
  return EXIT_CODES.success;
}

function readValue(path: string, io: CliIo): Uint8Array {
  const bytes = io.input(path, MAX_VALUE_BYTES + 1);
  if (bytes.length <= MAX_VALUE_BYTES) return bytes;
  const location = path === "-" ? "standard input" : path;
  throw new UsageError(`${location} exceeds the maximum value size of ${MAX_VALUE_BYTES} B`);
}

export async function remove(context: ActionContext, words: readonly string[]): Promise<number> {
  const { client, io, isJson, isPolite, args } = context;
  const [word] = words;
  const prefix = args.values.get("prefix");
  if ([word !== undefined, prefix !== undefined, args.flags.has("all")].filter(Boolean).length !== 1) {
    throw new UsageError("delete requires exactly one of a key, --prefix and --all");
  }
  if (word === undefined) {
    return await (await import("./entry_actions.ts")).deleteRange(context, prefix);
  }
  const { database, bytes: key } = parseKey(args, word);
  if (database !== "" || args.values.has("if-version")) {
    return await (await import("./entry_actions.ts")).deleteEntry(context, { database, bytes: key });
  }
  const { found, index } = await client.delete(key);
  if (isJson) io.out(jsonLine({ ok: true, index, version: formatVersionstamp(index), found }));
  else if (found) io.out(isPolite ? `${AYE}\n` : "deleted\n");
  return found ? EXIT_CODES.success : noSuchKey(context, key);
}

export async function data(context: ActionContext): Promise<number> {
  const { client, io, isJson, args } = context;
  if (isJson || args.values.has("db")) return await (await import("./list_action.ts")).listAll(context);
  const stale = args.flags.has("stale");
  const mode = stale ? "stale" : client.readFrom;
  let isFirst = true;
  let isEmpty = true;
  let chunk = "";
  for await (const page of client.stream({ type: "DataRequest", mode }, "DataResponse")) {
    if (isFirst && stale) printStaleness(io, readAge(page));
    isFirst = false;
    for (const entry of page.entries) {
      isEmpty = false;
      chunk += `${escapeBytes(entry.key)} = ${escapeBytes(entry.value)}\n`;
      if (chunk.length < CHUNK_LENGTH) continue;
      await io.print(chunk);
      chunk = "";
    }
  }
  await io.print(chunk);
  if (isEmpty && !stale) await (await import("./list_action.ts")).suggestDatabases(context);
  return EXIT_CODES.success;
}

export async function putRandom({ client, io, isJson }: ActionContext): Promise<number> {
  const pick = (letters: string) => letters[Math.floor(Math.random() * letters.length)] ?? "";
  const key = pick(CONSONANTS) + pick(VOWELS) + pick(CONSONANTS);
  const value = `${Math.floor(Math.random() * 1_000)}`;
  const { index } = await client.put(key, value);
  io.out(
    isJson
      ? jsonLine({ ok: true, index, version: formatVersionstamp(index), key, value })
      : `put ${key}=${value}\n`,
  );
  return EXIT_CODES.success;
}
