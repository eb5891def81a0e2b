/**
 * `put`, `get` and `delete` for everything beyond bytes under a plain key: versions, conditions, lifetimes and
 * databases.
 *
 * @module
 */
import { versionOf } from "../../../../packraft/mod.ts";
import { type CommitResult, type Entry, type ExpiryOptions } from "../../../client/mod.ts";
import { AYE } from "../../../observability/log/courtesy.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { noSuchKey } from "./missing_key.ts";
import { sizeOf } from "../../formats/render.ts";
import { storeOf } from "./store_access.ts";
import { jsonOfKey, keyText, type TypedKey, typedKey } from "../../formats/key_syntax.ts";
import { typedValue, valueAlone, valueJson } from "../../formats/value_syntax.ts";
import { lifetimeMs, versionstamp } from "../../values.ts";

export async function putEntry(
  context: ActionContext,
  { space, bytes: key }: TypedKey,
  typed: Uint8Array | string,
): Promise<number> {
  const { given } = context;
  const operation = storeOf(context, space).atomic();
  const version = conditionOf(given);
  if (version !== undefined) operation.check(key, version);
  const committed = await operation.set(key, typedValue(given, space, typed), lifetimeOf(given)).commit();
  const exitCode = told(context, committed, { space, bytes: key }, "OK");
  // In other stores, version 0 stands for a key that does not exist.
  if (!context.isJson && /^0+$/.test(version ?? "")) {
    context.io.err(`no key ever has version ${version}; to put a key only if it is new, give --if-absent\n`);
  }
  return exitCode;
}

/** Removes a key. With a required version, it removes the key only if it has that version. */
export async function deleteEntry(context: ActionContext, key: TypedKey): Promise<number> {
  const { given } = context;
  const store = storeOf(context, key.space);
  const wanted = conditionOf(given);
  if (wanted !== undefined) {
    const committed = await store.atomic().check(key.bytes, wanted).delete(key.bytes).commit();
    return told(context, committed, key, "deleted");
  }
  // Only a version shows whether the key existed. So the key is removed in the version that was read, and read again if
  // it has changed.
  for (;;) {
    const entry = await store.get(key.bytes);
    if (entry === undefined) {
      if (context.isJson) context.io.out(jsonLine({ ok: true, found: false }));
      return noSuchKey(context, key.bytes, key.space);
    }
    const committed = await store.atomic().check(key.bytes, entry.version).delete(key.bytes).commit();
    if (committed.ok) return told(context, committed, key, "deleted");
  }
}

export async function deletePrefix(context: ActionContext, word: string): Promise<number> {
  const { io, isJson, given } = context;
  if (given.values.has("if-version")) {
    throw new UsageError("--if-version is about one key, and --prefix about many; give one of them");
  }
  const { space, bytes } = typedKey(given, word);
  const count = await storeOf(context, space).deleteRange({ prefix: bytes });
  io.out(isJson ? jsonLine({ ok: true, deleted: count }) : `deleted ${count}\n`);
  return EXIT_CODES.done;
}

export async function getEntry(context: ActionContext, key: TypedKey): Promise<number> {
  if (context.given.flags.has("stale")) {
    throw new UsageError("--stale goes with the values of plain keys; leave it out");
  }
  return tellEntry(context, key, await storeOf(context, key.space).get(key.bytes));
}

export function tellEntry(
  context: ActionContext,
  { space, bytes: key }: TypedKey,
  entry: Entry | undefined,
): number {
  const { io, isJson, given } = context;
  const isVersion = given.flags.has("print-version");
  const out = given.values.get("out");
  const path = out === "-" ? undefined : out;
  if (entry !== undefined && path !== undefined) io.save(path, bytesOf(entry));
  if (isJson) {
    const content = path === undefined
      ? { value: entry === undefined ? null : valueJson(entry) }
      : { file: entry === undefined ? null : path };
    const version = entry?.version ?? null;
    io.out(jsonLine({ key: jsonOfKey(space, key), ...content, found: entry !== undefined, version }));
  } else if (entry !== undefined) {
    if (isVersion) io.out(`${entry.version}\n`);
    else if (path !== undefined) io.out(`${path}: ${sizeOf(bytesOf(entry).length)}\n`);
    else {
      io.out(bytesOf(entry));
      if (!given.flags.has("raw") && out !== "-") io.out("\n");
    }
  }
  return entry === undefined ? noSuchKey(context, key, space) : EXIT_CODES.done;
}

function bytesOf(entry: Entry): Uint8Array {
  const value = valueAlone(entry);
  return typeof value === "string" ? new TextEncoder().encode(value) : value;
}

/** The version that the key must have. Null if the key must not exist; undefined if there is no condition. */
function conditionOf({ flags, values }: ActionContext["given"]): string | null | undefined {
  const version = values.get("if-version");
  if (!flags.has("if-absent")) {
    return version === undefined ? undefined : versionstamp("--if-version", version);
  }
  if (version === undefined) return null;
  throw new UsageError("--if-absent and --if-version exclude each other; give one of them");
}

function lifetimeOf({ values }: ActionContext["given"]): ExpiryOptions {
  const ttl = values.get("ttl");
  return ttl === undefined ? {} : { ttlMs: lifetimeMs("ttl", ttl) };
}

function told(
  { io, isJson, isPolite }: ActionContext,
  committed: CommitResult,
  { space, bytes }: TypedKey,
  done: string,
): number {
  if (committed.ok) {
    const { version } = committed;
    const result = { ok: true, index: versionOf(version), version };
    io.out(isJson ? jsonLine(result) : isPolite ? `${AYE}\n` : `${done}\n`);
    return EXIT_CODES.done;
  }
  const version = committed.failed[0]?.version ?? null;
  if (isJson) io.out(jsonLine({ ok: false, key: jsonOfKey(space, bytes), version }));
  else {
    const state = version === null ? "does not exist" : `has version ${version}`;
    io.err(`${keyText(space, bytes)} ${state}: nothing was changed\n`);
  }
  return EXIT_CODES.no;
}
