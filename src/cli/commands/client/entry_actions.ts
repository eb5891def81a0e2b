/**
 * `get`, `increment` and `touch`, and the variants of `put` and `delete` that involve versions, conditions, TTLs or databases.
 *
 * @module
 */
import {
  ETCD_DATABASE,
  formatVersionstamp,
  MUTATION_DEFAULTS,
  parseVersionstamp,
} from "../../../../packraft/mod.ts";
import {
  checkedDatabase,
  commitIncrement,
  keyBytes,
  readAge,
  toRejectedError,
  versionToCheck,
} from "../../../calls/mod.ts";
import { type CommitResult, Entry, type ExpiryOptions, type ReadAge } from "../../../client/mod.ts";
import { AYE } from "../../../observability/log/courtesy.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { noSuchKey } from "./missing_key.ts";
import { formatSize } from "../../formats/render.ts";
import { createStore, createStoreCalls, printStaleness } from "./store_access.ts";
import {
  keyToJson,
  metadataToJson,
  type ParsedKey,
  parseIncrement,
  requirePrefix,
} from "../../../formats/mod.ts";
import { formatKey, parseKey } from "../../formats/key_syntax.ts";
import { formatRawValue, parseValue, valueToJson } from "../../formats/value_syntax.ts";
import { parsePointOption, parseTtlMs, validateVersion } from "../../values.ts";

const HINT_TIMEOUT_MS = 5_000;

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
  const exitCode = reportCommit(context, committed, { database, bytes: key });
  // Other stores use version 0 to mean that the key does not exist.
  if (!context.isJson && /^0+$/.test(version ?? "")) {
    context.io.err(
      `version ${version} never matches; use --if-absent to write only if the key does not exist\n`,
    );
  }
  return exitCode;
}

export async function deleteEntry(context: ActionContext, parsed: ParsedKey): Promise<number> {
  const { io, isJson, isPolite, args } = context;
  const { database } = parsed;
  const key = keyBytes(database, parsed.bytes);
  const expected = parseExpectedVersion(args);
  // Unlike the library's result, the store's reports whether the key existed.
  const { version: index, result } = await createStoreCalls(context).write({
    database,
    checks: expected === undefined ? [] : [{ key, version: versionToCheck(expected) }],
    mutations: [{ ...MUTATION_DEFAULTS, kind: "delete", key }],
  });
  if (result.status === "rejected") throw toRejectedError(result);
  const [failed] = result.failed;
  if (failed) {
    return reportConflict(context, parsed, failed.version ? formatVersionstamp(failed.version) : null);
  }
  const found = result.deletedCount > 0;
  if (isJson) io.out(jsonLine({ ok: true, index, version: formatVersionstamp(index), found }));
  else if (found) io.out(isPolite ? `${AYE}\n` : "deleted\n");
  return found ? EXIT_CODES.success : noSuchKey(context, key, database);
}

/** @param word the prefix; undefined for `--all` */
export async function deleteRange(context: ActionContext, word: string | undefined): Promise<number> {
  const { io, isJson, args } = context;
  if (args.values.has("if-version")) {
    throw new UsageError(
      `--if-version and --${word === undefined ? "all" : "prefix"} are mutually exclusive`,
    );
  }
  const prefix = parseKey(args, word ?? "");
  const count = await createStore(context, prefix.database).deleteRange(
    word === undefined ? { all: true } : { prefix: requirePrefix(prefix, "--all").bytes },
  );
  io.out(isJson ? jsonLine({ ok: true, deleted: count }) : `deleted ${count}\n`);
  return EXIT_CODES.success;
}

export async function get(context: ActionContext, [word = ""]: readonly string[]): Promise<number> {
  const { client, isJson, args } = context;
  const parsed = parseKey(args, word);
  if (args.flags.has("raw") && (isJson || args.values.has("out"))) {
    throw new UsageError(`--raw and --${isJson ? "json" : "out"} are mutually exclusive`);
  }
  const { database, bytes: key } = parsed;
  const [at, stale] = [parsePointOption(args, "at"), args.flags.has("stale")];
  if (at !== undefined) {
    return printEntry(context, parsed, await createStore(context, database).get(key, { at, stale }));
  }
  const response = await client.readKey(database && checkedDatabase(database), keyBytes(database, key), {
    stale,
  });
  const exitCode = printEntry(
    context,
    parsed,
    response.found ? new Entry({ ...response, key }) : undefined,
    readAge(response),
  );
  if (
    !response.found && database === "" && !isJson && !context.isPolite && await isInEtcdDatabase(context, key)
  ) {
    context.io.err(`it exists in the database that etcd clients use; add --db ${ETCD_DATABASE}\n`);
  }
  return exitCode;
}

/** Only for a hint, so it must neither fail nor wait long. */
function isInEtcdDatabase({ client, args }: ActionContext, key: Uint8Array): Promise<boolean> {
  return client.readKey(ETCD_DATABASE, key, { stale: args.flags.has("stale"), timeoutMs: HINT_TIMEOUT_MS })
    .then(({ found }) => found, () => false);
}

export async function touch(context: ActionContext, [word = ""]: readonly string[]): Promise<number> {
  const { args } = context;
  if (!args.values.has("ttl")) throw new UsageError("touch requires --ttl, such as --ttl 30s");
  const key = parseKey(args, word);
  const ifVersion = parseExpectedVersion(args);
  const options = { ...parseExpiry(args), ...ifVersion && { ifVersion } };
  return reportCommit(context, await createStore(context, key.database).touch(key.bytes, options), key);
}

export async function increment(
  context: ActionContext,
  [word = "", amount = "1"]: readonly string[],
): Promise<number> {
  const { io, isJson, args } = context;
  const { database, bytes } = parseKey(args, word);
  const by = parseIncrement(database, amount);
  const { value, version } = await commitIncrement(
    createStoreCalls(context),
    database,
    bytes,
    by,
    parseExpiry(args),
  );
  io.out(isJson ? jsonLine({ ok: true, version, value: String(value) }) : `${value}\n`);
  return EXIT_CODES.success;
}

function printEntry(
  context: ActionContext,
  { database, bytes: key }: ParsedKey,
  entry: Entry | undefined,
  age?: ReadAge,
): number {
  const { io, isJson, args } = context;
  const isVersion = args.flags.has("print-version");
  const out = args.values.get("out");
  const path = out === "-" ? undefined : out;
  if (entry !== undefined && path !== undefined) io.save(path, outputBytes(entry));
  if (isJson) {
    const content = path === undefined
      ? { value: entry === undefined ? null : valueToJson(entry) }
      : { file: entry === undefined ? null : path, bytes: entry ? outputBytes(entry).length : null };
    const metadata = {
      found: entry !== undefined,
      ...metadataToJson(entry),
      last_applied: age?.appliedIndex ?? null,
      age_ms: age?.ageMs ?? null,
    };
    io.out(jsonLine({ key: keyToJson(database, key), ...content, ...metadata }));
  } else if (entry !== undefined) {
    if (isVersion) io.out(`${entry.version}\n`);
    else if (path !== undefined) io.out(`${path}: ${formatSize(outputBytes(entry).length)}\n`);
    else {
      io.out(outputBytes(entry));
      if (!args.flags.has("raw") && out !== "-") io.out("\n");
    }
  }
  if (age && !isJson && args.flags.has("stale")) printStaleness(io, age);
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

function reportCommit(context: ActionContext, committed: CommitResult, key: ParsedKey): number {
  if (!committed.ok) return reportConflict(context, key, committed.failed[0]?.version ?? null);
  const { io, isJson, isPolite } = context;
  const { version } = committed;
  io.out(
    isJson
      ? jsonLine({ ok: true, index: parseVersionstamp(version), version })
      : isPolite
      ? `${AYE}\n`
      : "OK\n",
  );
  return EXIT_CODES.success;
}

function reportConflict(
  { io, isJson }: ActionContext,
  { database, bytes }: ParsedKey,
  version: string | null,
): number {
  if (isJson) io.out(jsonLine({ ok: false, key: keyToJson(database, bytes), version }));
  else {
    const state = version === null ? "does not exist" : `has version ${version}`;
    io.err(`${formatKey(database, bytes)} ${state}: nothing was changed\n`);
  }
  return EXIT_CODES.failure;
}
