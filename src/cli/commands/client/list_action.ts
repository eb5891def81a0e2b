/**
 * `drafty list` prints keys and their values in order, or their number.
 *
 * @module
 */
import type { Entry, Selector } from "../../../client/mod.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { JsonArray, jsonLine } from "../../formats/json.ts";
import { printable } from "../../formats/render.ts";
import { shellWord } from "../../formats/shell_quoting.ts";
import { ignoreForbidden, storeOf } from "./store_access.ts";
import { jsonOfKey, keyText, spaceOf, typedKeys } from "../../formats/key_syntax.ts";
import { valueJson, valueLine } from "../../formats/value_syntax.ts";
import { wholeNumber } from "../../values.ts";

const PAGE_SIZE = 1_000;
/** The output is written in pieces of about this many characters. */
const PIECE_LENGTH = 64 * 1024;

export async function list(context: ActionContext, words: readonly string[]): Promise<number> {
  const { io, isJson, given: { flags, values } } = context;
  const { space, selector } = rangeOf(context.given, words[0]);
  const limit = values.get("limit");
  if (flags.has("count")) {
    const other = ["keys", "reverse"].find((name) => flags.has(name)) ??
      (limit === undefined ? undefined : "limit");
    if (other !== undefined) throw new UsageError(`--count and --${other} exclude each other; leave one out`);
    const count = await storeOf(context, space).count(selector);
    io.out(isJson ? jsonLine({ count }) : `${count}\n`);
    return EXIT_CODES.done;
  }
  const entries = storeOf(context, space).list(selector, {
    pageSize: PAGE_SIZE,
    reverse: flags.has("reverse"),
    keysOnly: flags.has("keys"),
    ...(limit === undefined ? {} : { limit: wholeNumber("limit", limit, 1, Number.MAX_SAFE_INTEGER) }),
  });
  return await print(context, entries, space, flags.has("keys"));
}

/** Prints a whole database as it is at one moment, as `data` does for the plain keys. */
export async function listAll(context: ActionContext): Promise<number> {
  if (context.given.flags.has("stale")) {
    throw new UsageError("--stale goes with plain keys, and not with --db");
  }
  const space = spaceOf(context.given);
  return await print(context, storeOf(context, space).list({}, { consistent: true }), space, false);
}

async function print(
  context: ActionContext,
  entries: AsyncIterable<Entry>,
  space: string,
  isKeysOnly: boolean,
): Promise<number> {
  const { io, isJson } = context;
  const array = new JsonArray();
  const textOf = (entry: Entry) => {
    if (isJson) return array.item(entryJson(space, entry, isKeysOnly));
    const key = keyText(space, entry.key);
    return isKeysOnly ? `${key}\n` : `${key} = ${valueLine(entry)}\n`;
  };
  let piece = "";
  let isEmpty = true;
  for await (const entry of entries) {
    isEmpty = false;
    piece += textOf(entry);
    if (piece.length < PIECE_LENGTH) continue;
    await io.print(piece);
    piece = "";
  }
  await io.print(isJson ? piece + array.end() : piece);
  if (isEmpty && space === "") await tellOtherKeys(context);
  return EXIT_CODES.done;
}

/** Says where the keys are if there are no plain ones. Otherwise a user of Deno KV would believe that all is lost. */
export async function tellOtherKeys(context: ActionContext): Promise<void> {
  if (context.isJson) return;
  const store = storeOf(context);
  if (await store.count({}).catch(ignoreForbidden) !== 0) return;
  const filled = (await store.databases().catch(ignoreForbidden) ?? []).filter(({ keyCount }) =>
    keyCount > 0
  );
  if (filled.length === 0) return;
  const names = filled.map(({ name, keyCount }) => `${name} has ${keyCount}`).join(", ");
  const advice = `drafty list --db ${shellWord(filled[0]?.name ?? "")}`;
  context.io.err(`${printable(`there are no plain keys; of the databases ${names}: ${advice}`)}\n`);
}

function entryJson(space: string, entry: Entry, isKeysOnly: boolean): Record<string, unknown> {
  const { expiresAt, ttlMs, version } = entry;
  return {
    key: jsonOfKey(space, entry.key),
    ...(isKeysOnly ? {} : { value: valueJson(entry) }),
    version,
    ...(expiresAt === undefined ? {} : { expires_at: expiresAt.toISOString() }),
    ...(ttlMs === undefined ? {} : { ttl_ms: ttlMs }),
  };
}

/** The range that `PREFIX`, `--from` and `--before` select. Without them, everything. */
function rangeOf(
  given: ActionContext["given"],
  prefix: string | undefined,
): { readonly space: string; readonly selector: Selector } {
  const named = [["prefix", prefix], ["start", given.values.get("from")], ["end", given.values.get("before")]]
    .filter((one): one is [string, string] => one[1] !== undefined && one[1] !== "");
  const { space, keys } = typedKeys(given, named.map(([, word]) => word));
  return { space, selector: Object.fromEntries(named.map(([name], at) => [name, keys[at]])) };
}
