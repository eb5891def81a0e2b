/**
 * `drafty list` prints or counts the keys in a range.
 *
 * @module
 */
import type { Entry, Selector } from "../../../client/mod.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { JsonArray, jsonLine } from "../../formats/json.ts";
import { printable } from "../../formats/render.ts";
import { shellWord } from "../../formats/shell_quoting.ts";
import { noSuchKey } from "./missing_key.ts";
import { createStore, ignoreForbidden } from "./store_access.ts";
import { formatKey, parseKeys, selectedDatabase } from "../../formats/key_syntax.ts";
import { formatValue, readEntryToJson } from "../../formats/value_syntax.ts";
import { parseInteger, parsePointOption } from "../../values.ts";

const PAGE_SIZE = 1_000;
/** Approximate size of each write, in characters. */
const CHUNK_LENGTH = 64 * 1024;

export async function list(context: ActionContext, words: readonly string[]): Promise<number> {
  const { io, isJson, args: { flags, values } } = context;
  const { database, selector } = parseRange(context.args, words[0]);
  const limit = values.get("limit");
  const read = { at: parsePointOption(context.args, "at"), stale: flags.has("stale") };
  if (flags.has("count")) {
    const other = ["keys", "reverse"].find((name) => flags.has(name)) ??
      (limit === undefined ? undefined : "limit");
    if (other !== undefined) throw new UsageError(`--count and --${other} are mutually exclusive`);
    const count = await createStore(context, database).count(selector, read);
    io.out(isJson ? jsonLine({ count }) : `${count}\n`);
    return EXIT_CODES.success;
  }
  const store = createStore(context, database);
  const options = {
    reverse: flags.has("reverse"),
    keysOnly: flags.has("keys"),
    ...(limit === undefined ? {} : { limit: parseInteger("limit", limit, 1, Number.MAX_SAFE_INTEGER) }),
  };
  const entries = store.list(selector, { ...options, ...read, pageSize: PAGE_SIZE });
  return await print(context, entries, database, flags.has("keys"));
}

export async function getMany(context: ActionContext, words: readonly string[]): Promise<number> {
  const { database, keys } = parseKeys(context.args, words);
  const entries = await createStore(context, database).getMany(keys, {
    stale: context.args.flags.has("stale"),
  });
  let exitCode = await print(context, entries.filter((entry) => entry !== undefined), database, false);
  for (const [i, key] of keys.entries()) {
    if (entries[i] === undefined) exitCode = noSuchKey(context, key, database);
  }
  return exitCode;
}

/** `data --db` and `data --json`: prints a consistent view of a whole database. */
export async function listAll(context: ActionContext): Promise<number> {
  const stale = context.args.flags.has("stale");
  const database = selectedDatabase(context.args);
  return await print(
    context,
    createStore(context, database).list({}, { consistent: true, stale }),
    database,
    false,
  );
}

async function print(
  context: ActionContext,
  entries: AsyncIterable<Entry> | Iterable<Entry>,
  database: string,
  isKeysOnly: boolean,
): Promise<number> {
  const { io, isJson } = context;
  const array = new JsonArray();
  const formatEntry = (entry: Entry) => {
    if (isJson) return array.item(readEntryToJson(database, entry, isKeysOnly));
    const key = formatKey(database, entry.key);
    return isKeysOnly ? `${key}\n` : `${key} = ${formatValue(entry)}\n`;
  };
  let chunk = "";
  let isEmpty = true;
  for await (const entry of entries) {
    isEmpty = false;
    chunk += formatEntry(entry);
    if (chunk.length < CHUNK_LENGTH) continue;
    await io.print(chunk);
    chunk = "";
  }
  await io.print(isJson ? chunk + array.end() : chunk);
  if (isEmpty && database === "") await suggestDatabases(context);
  return EXIT_CODES.success;
}

/**
 * If there are no plain keys, points to the databases, so that Deno KV users don't think their data is lost.
 */
export async function suggestDatabases(context: ActionContext): Promise<void> {
  if (context.isJson || context.args.flags.has("stale")) return;
  const store = createStore(context);
  if (await store.count({}).catch(ignoreForbidden) !== 0) return;
  const nonEmpty = (await store.databases().catch(ignoreForbidden) ?? []).filter(({ keyCount }) =>
    keyCount > 0
  );
  if (nonEmpty.length === 0) return;
  const names = nonEmpty.map(({ name, keyCount }) => `${name} (${keyCount})`).join(", ");
  const advice = `drafty list --db ${shellWord(nonEmpty[0]?.name ?? "")}`;
  context.io.err(`${printable(`no plain keys, but these databases have keys: ${names}; try ${advice}`)}\n`);
}

/** The range selected by `PREFIX`, `--start` and `--end`. Defaults to all keys. */
function parseRange(
  args: ActionContext["args"],
  prefix: string | undefined,
): { readonly database: string; readonly selector: Selector } {
  const bounds = [["prefix", prefix], ["start", args.values.get("start")], ["end", args.values.get("end")]]
    .filter((item): item is [string, string] => item[1] !== undefined && item[1] !== "");
  const { database, keys } = parseKeys(args, bounds.map(([, word]) => word));
  return { database, selector: Object.fromEntries(bounds.map(([name], i) => [name, keys[i]])) };
}
