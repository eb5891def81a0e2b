/**
 * API routes for the dashboard's key browser: databases, keys and live changes.
 *
 * @module
 */
import { formatVersionstamp } from "../../../packraft/mod.ts";
import type { Scope } from "../../auth/mod.ts";
import {
  Client,
  type EncodedValue,
  Entry,
  type RpcClient,
  type Selector,
  StoreCalls,
} from "../../client/mod.ts";
import { tryDecodeUtf8 } from "../../diagnostics/mod.ts";
import { previewV8, tryDecodeTupleKey } from "../../encodings/mod.ts";
import { Semaphore } from "../../node/mod.ts";
import { limitConcurrency, type RequestContext, type Route } from "../route.ts";
import { HttpError } from "../http_error.ts";
import { type ApiOptions, BadInputError, createApiRoute, type Identify, TIMEOUT_MS } from "./user_client.ts";

/** Longer values are truncated for display. */
const MAX_CHARACTERS = 2_000;
/** In UTF-8. */
const MAX_CHARACTER_BYTES = 4;

/** Applies separately to browsing and to watching, since each watcher always has a long poll open. */
const MAX_REQUESTS = 16;
const PAGE_SIZE = 50;
/** Values of up to 1 MB are fetched in full, so limit both the concurrent lists and their batch size. */
const MAX_CONCURRENT_LISTS = 2;
const LIST_BATCH_SIZE = 4;
/** A long poll waits this long for the first change, and then `BATCH_WINDOW_MS` for more. */
const LONG_POLL_MS = 3_000;
const BATCH_WINDOW_MS = 250;
/** A busy store's changes are sampled, because reporting all would cost as much as applying them. */
const MAX_CHANGES = 30;

type Handler = (calls: StoreCalls, query: URLSearchParams, context: RequestContext) => Promise<unknown>;

export function storeRoutes(options: ApiOptions, identify?: Identify): readonly Route[] {
  const get = (path: string, handler: Handler) =>
    createApiRoute(options, { path, method: "GET", role: "read" }, (client: RpcClient, context) => {
      const url = URL.parse(context.request.url);
      if (url === null) throw new BadInputError("malformed request URL or Host header");
      return handler(new StoreCalls(client, options.platform), url.searchParams, context);
    });
  const lists = new Semaphore(MAX_CONCURRENT_LISTS);
  const browsing = [
    get("/dashboard/databases", async (calls, _query, context) => {
      const { scopes = "everywhere" } = identify?.(context) ?? {};
      // A scoped token must not learn which other databases exist.
      return scopes === "everywhere" ? await calls.databases() : scopes.map(formatScope);
    }),
    get("/dashboard/keys", (calls, query) => {
      const database = query.get("database") ?? "";
      const selector = parseSelector(database, query.get("prefix") ?? "", query.get("from") ?? "");
      const deadlineMs = options.platform.now() + TIMEOUT_MS;
      return lists.run(1, () => {
        if (options.platform.now() < deadlineMs) return listPage(new Client(calls, database), selector);
        throw new HttpError(
          "notDone",
          `list timed out after ${TIMEOUT_MS / 1_000} s in the queue; try again`,
        );
      });
    }),
  ];
  const watching = [
    get("/dashboard/changes", async (calls, query) => {
      const database = query.get("database") ?? "";
      const selector = parseSelector(database, query.get("prefix") ?? "", "");
      const after = query.get("after") || formatVersionstamp(await calls.version());
      return await pollChanges(new Client(calls, database), selector, after, options);
    }),
  ];
  return [...limitConcurrency(MAX_REQUESTS, browsing), ...limitConcurrency(MAX_REQUESTS, watching)];
}

/** Formats the prefix as a user would type it. */
function formatScope({ database, prefix }: Scope) {
  if (prefix.length === 0) return { database, prefix: "" };
  return {
    database,
    prefix: database === "" ? tryDecodeUtf8(prefix) : JSON.stringify(tryDecodeTupleKey(prefix)),
  };
}

/**
 * Returns one page of entries and the next page's first key. Retains only the displayed part of each value.
 */
async function listPage(store: Client, selector: Selector) {
  const entries: DisplayEntry[] = [];
  for await (const entry of store.list(selector, { limit: PAGE_SIZE + 1, pageSize: LIST_BATCH_SIZE })) {
    if (entries.length === PAGE_SIZE) return { entries, next: entry.key.toHex() };
    entries.push(formatEntry(store.databaseName, entry));
  }
  return { entries, next: "" };
}

/**
 * Long-polls for changes after a version. Returns the version to resume from, or "" to skip ahead if there
 * were too many.
 */
async function pollChanges(store: Client, selector: Selector, after: string, { platform }: ApiOptions) {
  const controller = new AbortController();
  let cancel = platform.after(LONG_POLL_MS, () => controller.abort());
  const changes: { kind: string; key: string; value: string }[] = [];
  let last = after;
  for await (const change of store.watch(selector, { after, signal: controller.signal })) {
    if (changes.length === 0) {
      cancel();
      cancel = platform.after(BATCH_WINDOW_MS, () => controller.abort());
    }
    const value = change.kind === "set" ? formatValue(change) : "";
    changes.push({ kind: change.kind, key: formatKey(store.databaseName, change.key), value });
    last = change.version;
    if (changes.length === MAX_CHANGES) break;
  }
  cancel();
  return { changes, after: changes.length === MAX_CHANGES ? "" : last };
}

/** @param from the first key, hex-encoded */
function parseSelector(database: string, prefix: string, from: string): Selector {
  const start = from === "" ? {} : { start: parseHex(from) };
  if (prefix === "") return start;
  return { prefix: database === "" ? prefix : parseTuple(prefix), ...start };
}

function parseHex(hex: string): Uint8Array {
  if (/^([0-9a-f]{2})+$/.test(hex)) return Uint8Array.fromHex(hex);
  throw new BadInputError('"from" must be a hex string');
}

function parseTuple(text: string): (string | number | boolean)[] {
  try {
    const tuple = JSON.parse(text);
    if (Array.isArray(tuple)) return tuple;
  } catch {
    // Reported below.
  }
  throw new BadInputError('a key prefix in a database must be a JSON array, such as ["users"]');
}

/** An entry formatted for display: plain keys as text, tuples and V8 values as JavaScript literals. */
interface DisplayEntry {
  readonly key: string;
  readonly value: string;
  /** Remaining TTL, or null if there is none. */
  readonly ttlMs: number | null;
}

function formatEntry(database: string, entry: Entry): DisplayEntry {
  return {
    key: formatKey(database, entry.key),
    value: formatValue(entry),
    ttlMs: entry.ttlMs ?? null,
  };
}

function formatKey(database: string, key: Uint8Array): string {
  const tuple = database === "" ? undefined : tryDecodeTupleKey(key);
  return tuple === undefined ? formatBytes(key) : formatLiteral(tuple);
}

export function formatValue({ value, encoding }: EncodedValue): string {
  if (encoding === "bytes") return truncate(formatBytes(displayPrefix(value)));
  if (encoding === "v8") return previewV8(value, MAX_CHARACTERS);
  return `${new DataView(value.buffer, value.byteOffset).getBigUint64(0, true)}`;
}

/**
 * A prefix longer than the display limit. It ends on a UTF-8 boundary, or text would be mistaken for binary.
 */
function displayPrefix(value: Uint8Array): Uint8Array {
  const minBytes = MAX_CHARACTER_BYTES * (MAX_CHARACTERS + 1);
  const isContinuation = (at: number) => ((value[at] ?? 0) & 0xc0) === 0x80;
  let end = minBytes;
  while (end < minBytes + MAX_CHARACTER_BYTES && isContinuation(end)) end++;
  return value.subarray(0, end);
}

function formatBytes(bytes: Uint8Array): string {
  return tryDecodeUtf8(bytes) ?? `bytes ${bytes.toHex()}`;
}

function formatLiteral(data: unknown): string {
  return Deno.inspect(data, { compact: true, breakLength: Infinity, strAbbreviateSize: MAX_CHARACTERS });
}

/** Clones the result because a V8 string slice retains the whole string. */
function truncate(text: string): string {
  return text.length > MAX_CHARACTERS ? structuredClone(`${text.slice(0, MAX_CHARACTERS)}…`) : text;
}
