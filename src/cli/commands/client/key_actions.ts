/**
 * The client's commands for keys: `put`, `set`, `get`, `delete`, `data` and `putrnd`.
 *
 * @module
 */
import { MAX_VALUE_BYTES, type Pair } from "../../../../packraft/mod.ts";
import { checkedKey, readAge, type RpcClient } from "../../../client/mod.ts";
import { AYE } from "../../../observability/log/courtesy.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { JsonArray, jsonLine, jsonOf } from "../../formats/json.ts";
import { noSuchKey } from "./missing_key.ts";
import { lineOf, sizeOf } from "../../formats/render.ts";
import { storeOf } from "./store_access.ts";
import { typedKey } from "../../formats/key_syntax.ts";

const CONSONANTS = "bcdfghjklmnprstvwz";
const VOWELS = "aeiou";
const U64_BYTES = 8;
/** Values that V8 has serialised begin with these two bytes. No text begins with the first one. */
const V8_START = 0xff;
const V8_VERSIONS = [13, 14, 15, 16];
/** Long answers are written in pieces of about this many characters, because one string could not hold them. */
const PIECE_LENGTH = 64 * 1024;

export async function put(context: ActionContext, words: readonly string[]): Promise<number> {
  const [key = "", word] = words;
  const path = context.given.values.get("from");
  if (word === undefined && path === undefined) {
    throw new UsageError(`put ${key} has no value; give one, or - for standard input, or --from FILE`);
  }
  if (word !== undefined && path !== undefined) {
    throw new UsageError(`a value and --from exclude each other; give one of them`);
  }
  const value = path !== undefined || word === "-" ? valueFrom(path ?? "-", context.io) : word ?? "";
  return await write(context, key, value);
}

/** With one of these options, a write becomes an atomic operation. */
const ENTRY_OPTIONS = ["if-version", "ttl", "as"];

export function set(context: ActionContext, words: readonly string[]): Promise<number> {
  const [key = "", ...value] = words;
  return write(context, key, value.join(" "));
}

async function write(context: ActionContext, key: string, value: Uint8Array | string): Promise<number> {
  const { client, io, isJson, isPolite, given } = context;
  const { space, bytes } = typedKey(given, key);
  const isEntry = space !== "" || given.flags.has("if-absent") ||
    ENTRY_OPTIONS.some((option) => given.values.has(option));
  if (isEntry) return await (await import("./entry_actions.ts")).putEntry(context, { space, bytes }, value);
  const { index } = await client.put(bytes, value);
  io.out(isJson ? jsonLine({ ok: true, index }) : isPolite ? `${AYE}\n` : "OK\n");
  return EXIT_CODES.done;
}

function valueFrom(path: string, io: CliIo): Uint8Array {
  const bytes = io.input(path, MAX_VALUE_BYTES + 1);
  if (bytes.length <= MAX_VALUE_BYTES) return bytes;
  const where = path === "-" ? "standard input" : path;
  throw new UsageError(`${where} holds more than a value may have, ${MAX_VALUE_BYTES} B; give less`);
}

export async function get(context: ActionContext, words: readonly string[]): Promise<number> {
  const { client, io, isJson, given } = context;
  const { space, bytes: key } = typedKey(given, words[0] ?? "");
  const out = given.values.get("out");
  if (given.flags.has("raw") && (isJson || out !== undefined)) {
    throw new UsageError(`--raw and --${isJson ? "json" : "out"} exclude each other; give one of them`);
  }
  if (space !== "" || given.flags.has("print-version")) {
    return await (await import("./entry_actions.ts")).getEntry(context, { space, bytes: key });
  }
  // "-" stands for a standard stream here too.
  const path = out === "-" ? undefined : out;
  const isRaw = given.flags.has("raw") || out === "-";
  const { value, ...age } = given.flags.has("stale")
    ? await getStale(client, key)
    : { value: await client.get(key) };
  if (value !== undefined && mayBeData(value) && !given.flags.has("stale")) {
    const entry = await storeOf(context).get(key);
    if (entry !== undefined && entry.encoding !== "bytes") {
      return (await import("./entry_actions.ts")).tellEntry(context, { space, bytes: key }, entry);
    }
  }
  if (value !== undefined && path !== undefined) io.save(path, value);
  if (isJson) {
    const found = value !== undefined;
    const content = path === undefined
      ? { value: found ? jsonOf(value) : null }
      : { file: found ? path : null, bytes: value?.length ?? null };
    io.out(jsonLine({ key: jsonOf(key), ...content, found, ...ageJsonOf(age) }));
  } else {
    if (value !== undefined && path !== undefined) io.out(`${path}: ${sizeOf(value.length)}\n`);
    // Pipes and files get exactly the stored bytes.
    else if (value !== undefined) io.out(value);
    if (value !== undefined && path === undefined && !isRaw) io.out("\n");
    tellAge(io, age);
  }
  return value === undefined ? noSuchKey(context, key) : EXIT_CODES.done;
}

async function getStale(client: RpcClient, key: Uint8Array) {
  const [response] = await client.call(
    { type: "GetRequest", key: checkedKey(key), mode: "stale" },
    "GetResponse",
  );
  return { value: response.found ? response.value : undefined, ...readAge(response) };
}

/**
 * Whether a value may be a 64-bit number or data of JavaScript. A plain get returns only the bytes, so the encoding
 * needs another request.
 */
function mayBeData(value: Uint8Array): boolean {
  return value.length === U64_BYTES || (value[0] === V8_START && V8_VERSIONS.includes(value[1] ?? 0));
}

export async function remove(context: ActionContext, words: readonly string[]): Promise<number> {
  const { client, io, isJson, isPolite, given } = context;
  const [word] = words;
  const prefix = given.values.get("prefix");
  if ((word === undefined) === (prefix === undefined)) {
    throw new UsageError(
      "delete takes a key, or --prefix with what the keys begin with; give one of them",
    );
  }
  if (word === undefined) {
    return await (await import("./entry_actions.ts")).deletePrefix(context, prefix ?? "");
  }
  const { space, bytes: key } = typedKey(given, word);
  if (space !== "" || given.values.has("if-version")) {
    return await (await import("./entry_actions.ts")).deleteEntry(context, { space, bytes: key });
  }
  const { found, index } = await client.delete(key);
  if (isJson) io.out(jsonLine({ ok: true, index, found }));
  else if (found) io.out(isPolite ? `${AYE}\n` : "deleted\n");
  return found ? EXIT_CODES.done : noSuchKey(context, key);
}

export async function data(context: ActionContext): Promise<number> {
  const { client, io, isJson, given } = context;
  if (given.values.has("db")) return await (await import("./list_action.ts")).listAll(context);
  const stale = given.flags.has("stale");
  const mode = stale ? "stale" : client.readFrom;
  const array = new JsonArray();
  const textOf = ({ key, value }: Pair) =>
    isJson ? array.item({ key: jsonOf(key), value: jsonOf(value) }) : `${lineOf(key)} = ${lineOf(value)}\n`;
  let isFirst = true;
  let isEmpty = true;
  let piece = "";
  for await (const page of client.stream({ type: "DataRequest", mode }, "DataResponse")) {
    if (isFirst && stale && !isJson) tellAge(io, readAge(page));
    isFirst = false;
    for (const pair of page.pairs) {
      isEmpty = false;
      piece += textOf(pair);
      if (piece.length < PIECE_LENGTH) continue;
      await io.print(piece);
      piece = "";
    }
  }
  await io.print(isJson ? piece + array.end() : piece);
  if (isEmpty && !stale) await (await import("./list_action.ts")).tellOtherKeys(context);
  return EXIT_CODES.done;
}

export async function putRandom({ client, io, isJson }: ActionContext): Promise<number> {
  const one = (letters: string) => letters[Math.floor(Math.random() * letters.length)] ?? "";
  const key = one(CONSONANTS) + one(VOWELS) + one(CONSONANTS);
  const value = `${Math.floor(Math.random() * 1_000)}`;
  const { index } = await client.put(key, value);
  io.out(isJson ? jsonLine({ ok: true, index, key, value }) : `put ${key}=${value}\n`);
  return EXIT_CODES.done;
}

/** The age of a stale read. Empty for a current one. */
interface ReadAge {
  readonly appliedIndex?: number;
  readonly ageMs?: number | undefined;
}

export function tellAge(io: CliIo, { appliedIndex, ageMs }: ReadAge): void {
  if (appliedIndex === undefined) return;
  const age = ageMs === undefined
    ? "how old that is the node cannot tell yet"
    : `with every write that was answered more than ${ageMs} ms before`;
  io.err(`as of entry ${appliedIndex}, ${age}\n`);
}

function ageJsonOf({ appliedIndex, ageMs }: ReadAge): Record<string, unknown> {
  return appliedIndex === undefined ? {} : { last_applied: appliedIndex, age_ms: ageMs ?? null };
}
