/**
 * What is in the store, for the page: databases, keys with their values, and changes as they happen.
 *
 * @module
 */
import { versionstampOf } from "../../../packraft/mod.ts";
import type { Scope } from "../../auth/mod.ts";
import {
  Client,
  type EncodedValue,
  Entry,
  type RpcClient,
  type Selector,
  StoreCalls,
} from "../../client/mod.ts";
import { textOf } from "../../diagnostics/mod.ts";
import { previewV8, tupleIn } from "../../encodings/mod.ts";
import { Semaphore } from "../../node/mod.ts";
import { limitConcurrency, type Route, type Visit } from "../route.ts";
import { Refusal } from "../http_error.ts";
import { BadQuestion, type Identify, routeFor, TIMEOUT_MS, type Way } from "./user_client.ts";

/** A longer value is cut: the page is for looking, and a value may have a megabyte. */
const MAX_CHARACTERS = 2_000;
/** In UTF-8. */
const MAX_CHARACTER_BYTES = 4;

/** For looking, and again for changes: a person who watches those has a visit open all the time. */
const MAX_VISITS = 16;
const PAGE_SIZE = 50;
/** A value may have a megabyte, and comes whole. So few lists are read at once, and each in small steps. */
const LISTS_AT_ONCE = 2;
const ENTRIES_AT_ONCE = 4;
/** How long a question for changes waits for the first, and then for others that come with it. */
const PATIENCE_MS = 3_000;
const GATHER_MS = 250;
/** The page shows only some changes of a busy store: telling all would cost the node as much as making them. */
const MAX_CHANGES = 30;

type Answer = (calls: StoreCalls, query: URLSearchParams, visit: Visit) => Promise<unknown>;

export function storeRoutes(way: Way, identify?: Identify): readonly Route[] {
  const get = (path: string, answer: Answer) =>
    routeFor(way, { path, method: "GET", audience: "read" }, (client: RpcClient, visit) => {
      const url = URL.parse(visit.request.url);
      if (url === null) throw new BadQuestion("malformed request URL or Host header");
      return answer(new StoreCalls(client, way.platform), url.searchParams, visit);
    });
  const lists = new Semaphore(LISTS_AT_ONCE);
  const looking = [
    get("/page/databases", async (calls, _query, visit) => {
      const { scopes = "everywhere" } = identify?.(visit) ?? {};
      // A token with scopes may not know which other databases there are.
      return scopes === "everywhere" ? await calls.spaces() : scopes.map(shownScope);
    }),
    get("/page/keys", (calls, query) => {
      const space = query.get("database") ?? "";
      const selector = selectorOf(space, query.get("prefix") ?? "", query.get("from") ?? "");
      const deadlineMs = way.platform.now() + TIMEOUT_MS;
      return lists.run(1, () => {
        if (way.platform.now() < deadlineMs) return pairsIn(new Client(calls, space), selector);
        throw new Refusal("notDone", `waited ${TIMEOUT_MS / 1_000} s behind other lists; try again`);
      });
    }),
  ];
  const watching = [
    get("/page/changes", async (calls, query) => {
      const space = query.get("database") ?? "";
      const selector = selectorOf(space, query.get("prefix") ?? "", "");
      const after = query.get("after") || versionstampOf(await calls.version());
      return await changesIn(new Client(calls, space), selector, after, way);
    }),
  ];
  return [...limitConcurrency(MAX_VISITS, looking), ...limitConcurrency(MAX_VISITS, watching)];
}

/** A scope, with its prefix as a visitor would type it. */
function shownScope({ space, prefix }: Scope) {
  if (prefix.length === 0) return { space, prefix: "" };
  return { space, prefix: space === "" ? textOf(prefix) : JSON.stringify(tupleIn(prefix)) };
}

/** One page of pairs, and the key with which the next begins. Only what is shown of an entry is kept. */
async function pairsIn(store: Client, selector: Selector) {
  const pairs: ShownPair[] = [];
  for await (const entry of store.list(selector, { limit: PAGE_SIZE + 1, pageSize: ENTRIES_AT_ONCE })) {
    if (pairs.length === PAGE_SIZE) return { pairs, next: entry.key.toHex() };
    pairs.push(shownPair(store.databaseName, entry));
  }
  return { pairs, next: "" };
}

/** The next changes after a version. The page asks again from where they end, or from then on if there were too many. */
async function changesIn(store: Client, selector: Selector, after: string, { platform }: Way) {
  const over = new AbortController();
  let cancel = platform.after(PATIENCE_MS, () => over.abort());
  const changes: { kind: string; key: string; value: string }[] = [];
  let last = after;
  for await (const change of store.watch(selector, { after, signal: over.signal })) {
    if (changes.length === 0) {
      cancel();
      cancel = platform.after(GATHER_MS, () => over.abort());
    }
    const value = change.kind === "set" ? shownValue(change) : "";
    changes.push({ kind: change.kind, key: shownKey(store.databaseName, change.key), value });
    last = change.version;
    if (changes.length === MAX_CHANGES) break;
  }
  cancel();
  return { changes, after: changes.length === MAX_CHANGES ? "" : last };
}

/** @param from the bytes of the first key, as hex digits */
function selectorOf(space: string, prefix: string, from: string): Selector {
  const start = from === "" ? {} : { start: bytesOf(from) };
  if (prefix === "") return start;
  return { prefix: space === "" ? prefix : tupleOf(prefix), ...start };
}

function bytesOf(hex: string): Uint8Array {
  if (/^([0-9a-f]{2})+$/.test(hex)) return Uint8Array.fromHex(hex);
  throw new BadQuestion("from is no row of hex digits");
}

function tupleOf(text: string): (string | number | boolean)[] {
  try {
    const tuple = JSON.parse(text);
    if (Array.isArray(tuple)) return tuple;
  } catch {
    // said below
  }
  throw new BadQuestion('keys in a database are tuples: they begin with one such as ["users"]');
}

/** A pair for the page. */
interface ShownPair {
  readonly key: string;
  readonly value: string;
  /** How long it has left; null if it has no such end. */
  readonly ttlMs: number | null;
}

// Keys and values as a person reads them: plain ones as text, those of a database as a program would write them.

function shownPair(space: string, entry: Entry): ShownPair {
  return {
    key: shownKey(space, entry.key),
    value: shownValue(entry),
    ttlMs: entry.ttlMs ?? null,
  };
}

function shownKey(space: string, key: Uint8Array): string {
  const tuple = space === "" ? undefined : tupleIn(key);
  return tuple === undefined ? shownBytes(key) : shownData(tuple);
}

export function shownValue({ value, encoding }: EncodedValue): string {
  if (encoding === "bytes") return cut(shownBytes(beginningOf(value)));
  if (encoding === "v8") return previewV8(value, MAX_CHARACTERS);
  return `${new DataView(value.buffer, value.byteOffset).getBigUint64(0, true)}`;
}

/** Enough bytes for more characters than are shown. They end between two characters, or text would look like bytes. */
function beginningOf(value: Uint8Array): Uint8Array {
  const least = MAX_CHARACTER_BYTES * (MAX_CHARACTERS + 1);
  const goesOn = (at: number) => ((value[at] ?? 0) & 0xc0) === 0x80;
  let end = least;
  while (end < least + MAX_CHARACTER_BYTES && goesOn(end)) end++;
  return value.subarray(0, end);
}

function shownBytes(bytes: Uint8Array): string {
  return textOf(bytes) ?? `bytes ${bytes.toHex()}`;
}

function shownData(data: unknown): string {
  return Deno.inspect(data, { compact: true, breakLength: Infinity, strAbbreviateSize: MAX_CHARACTERS });
}

/** A copy: in V8 a slice keeps the whole text in memory. */
function cut(text: string): string {
  return text.length > MAX_CHARACTERS ? structuredClone(`${text.slice(0, MAX_CHARACTERS)}…`) : text;
}
