/**
 * The variants of `put`, `get` and `delete` that involve versions, conditions, TTLs or databases.
 *
 * @module
 */
import { hasPlainKeys, parseVersionstamp } from "../../../../packraft/mod.ts";
import { type CommitResult, type Entry, type ExpiryOptions } from "../../../client/mod.ts";
import { AYE } from "../../../observability/log/courtesy.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { parseRevisionOption, revisionsToJson } from "./history_actions.ts";
import { noSuchKey } from "./missing_key.ts";
import { formatSize } from "../../formats/render.ts";
import { createStore } from "./store_access.ts";
import { keyToJson, parseAmount, type ParsedKey } from "../../../formats/mod.ts";
import { formatKey, parseKey } from "../../formats/key_syntax.ts";
import { formatRawValue, parseValue, valueToJson } from "../../formats/value_syntax.ts";
import { parseTtlMs, validateVersion } from "../../values.ts";

export async function putEntry(
  context: ActionContext,
  { database, bytes: key }: ParsedKey,
  input: Uint8Array | string,
): Promise<number> {
  const { args } = context;
  const operation = createStore(context, database).atomic();
  const version = parseExpectedVersion(args);
  if (version !== undefined) operation.check(key, version);
  const committed = await operation.set(key, parseValue(args, database, input), parseExpiry(args)).commit();
  const exitCode = reportCommit(context, committed, { database, bytes: key }, "OK");
  // Other stores use version 0 to mean that the key does not exist.
  if (!context.isJson && /^0+$/.test(version ?? "")) {
    context.io.err(
      `version ${version} never matches; use --if-absent to write only if the key does not exist\n`,
    );
  }
  return exitCode;
}

export async function deleteEntry(context: ActionContext, key: ParsedKey): Promise<number> {
  const { args } = context;
  const store = createStore(context, key.database);
  const expected = parseExpectedVersion(args);
  if (expected !== undefined) {
    const committed = await store.atomic().check(key.bytes, expected).delete(key.bytes).commit();
    return reportCommit(context, committed, key, "deleted");
  }
  // A commit does not report whether the key existed, so use a compare-and-swap loop.
  for (;;) {
    const entry = await store.get(key.bytes);
    if (entry === undefined) {
      if (context.isJson) context.io.out(jsonLine({ ok: true, found: false }));
      return noSuchKey(context, key.bytes, key.database);
    }
    const committed = await store.atomic().check(key.bytes, entry.version).delete(key.bytes).commit();
    if (committed.ok) return reportCommit(context, committed, key, "deleted");
  }
}

export async function deletePrefix(context: ActionContext, word: string): Promise<number> {
  const { io, isJson, args } = context;
  if (args.values.has("if-version")) {
    throw new UsageError("--if-version and --prefix are mutually exclusive");
  }
  const { database, bytes } = parseKey(args, word);
  const count = await createStore(context, database).deleteRange({ prefix: bytes });
  io.out(isJson ? jsonLine({ ok: true, deleted: count }) : `deleted ${count}\n`);
  return EXIT_CODES.success;
}

export async function getEntry(context: ActionContext, key: ParsedKey): Promise<number> {
  const stale = context.args.flags.has("stale");
  const revision = parseRevisionOption(context.args);
  const store = createStore(context, key.database);
  const entry = revision === undefined
    ? await store.get(key.bytes, { stale })
    : await store.history.get(key.bytes, { revision });
  return printEntry(context, key, entry);
}

export async function increment(
  context: ActionContext,
  [word = "", amount = "1"]: readonly string[],
): Promise<number> {
  const { io, isJson, args } = context;
  const { database, bytes } = parseKey(args, word);
  const store = createStore(context, database);
  const by = parseAmount(amount);
  // In a database the amount's type becomes that of a new counter, and applications expect a number.
  const value = !hasPlainKeys(database) && Number.isSafeInteger(Number(by))
    ? await store.increment(bytes, Number(by), parseExpiry(args))
    : await store.increment(bytes, by, parseExpiry(args));
  io.out(isJson ? jsonLine({ ok: true, value: String(value) }) : `${value}\n`);
  return EXIT_CODES.success;
}

export function printEntry(
  context: ActionContext,
  { database, bytes: key }: ParsedKey,
  entry: Entry | undefined,
): number {
  const { io, isJson, args } = context;
  const isVersion = args.flags.has("print-version");
  const out = args.values.get("out");
  const path = out === "-" ? undefined : out;
  if (entry !== undefined && path !== undefined) io.save(path, outputBytes(entry));
  if (isJson) {
    const content = path === undefined
      ? { value: entry === undefined ? null : valueToJson(entry) }
      : { file: entry === undefined ? null : path };
    const version = entry?.version ?? null;
    const metadata = { found: entry !== undefined, version, ...revisionsToJson(entry) };
    io.out(jsonLine({ key: keyToJson(database, key), ...content, ...metadata }));
  } else if (entry !== undefined) {
    if (isVersion) io.out(`${entry.version}\n`);
    else if (path !== undefined) io.out(`${path}: ${formatSize(outputBytes(entry).length)}\n`);
    else {
      io.out(outputBytes(entry));
      if (!args.flags.has("raw") && out !== "-") io.out("\n");
    }
  }
  return entry === undefined ? noSuchKey(context, key, database) : EXIT_CODES.success;
}

function outputBytes(entry: Entry): Uint8Array {
  const value = formatRawValue(entry);
  return typeof value === "string" ? new TextEncoder().encode(value) : value;
}

/** Returns null if the key must not exist, and undefined if the write is unconditional. */
function parseExpectedVersion({ flags, values }: ActionContext["args"]): string | null | undefined {
  const version = values.get("if-version");
  if (!flags.has("if-absent")) {
    return version === undefined ? undefined : validateVersion("--if-version", version);
  }
  if (version === undefined) return null;
  throw new UsageError("--if-absent and --if-version are mutually exclusive");
}

export function parseExpiry({ values }: ActionContext["args"]): ExpiryOptions {
  const ttl = values.get("ttl");
  return ttl === undefined ? {} : { ttlMs: parseTtlMs("ttl", ttl) };
}

function reportCommit(
  { io, isJson, isPolite }: ActionContext,
  committed: CommitResult,
  { database, bytes }: ParsedKey,
  successMessage: string,
): number {
  if (committed.ok) {
    const { version } = committed;
    const result = { ok: true, index: parseVersionstamp(version), version };
    io.out(isJson ? jsonLine(result) : isPolite ? `${AYE}\n` : `${successMessage}\n`);
    return EXIT_CODES.success;
  }
  const version = committed.failed[0]?.version ?? null;
  if (isJson) io.out(jsonLine({ ok: false, key: keyToJson(database, bytes), version }));
  else {
    const state = version === null ? "does not exist" : `has version ${version}`;
    io.err(`${formatKey(database, bytes)} ${state}: nothing was changed\n`);
  }
  return EXIT_CODES.failure;
}
