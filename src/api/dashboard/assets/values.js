/**
 * Reads values, displays them, and converts them to and from editable text without loss.
 *
 * @module
 */
import { h } from "preact";
import { useMemo } from "preact/hooks";
import { ApiError, request } from "./api.js";
import { count, duration } from "./format.js";
import { formatKeyPath, hasPlainKeys, toHex, toParameter, tryParseJson } from "./key_format.js";
/** @import { Database, Entry, Key } from "../api_types.ts" */

const MAX_SHOWN_LENGTH = 100_000;
const PREVIEW_LENGTH = 2_000;
const MAX_INDENT = 20;
const MAX_ATTEMPTS = 10;
/**
 * Matches control characters other than newline and tab. A text area would hide or change them, as it does
 * carriage returns, so a value that contains one is edited in hex.
 */
const CONTROL_CHARACTER = /[^\P{Cc}\n\t]/u;
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g;

/** @typedef {{ as: string, body: string | Uint8Array<ArrayBuffer> }} Upload a value as the body of a put */

/**
 * The value types that the editor offers, by display name. Each function converts the editor's text.
 * @satisfies {Record<string, (text: string, db: string) => Upload>}
 */
export const VALUE_TYPES = {
  "Text (UTF-8 bytes)": (text) => ({ as: "bytes", body: text }),
  "Binary (hex)": (text) => ({ as: "bytes", body: parseHex(text) }),
  // The text is not reserialized, which would round a 64-bit id before the node could reject it. Indentation
  // is removed where it is not stored, so that it does not count towards the size limit.
  "JSON": (text, db) => {
    JSON.parse(text);
    return hasPlainKeys(db)
      ? { as: "bytes", body: text }
      : { as: "json", body: text.match(JSON_TOKEN)?.join("") ?? "" };
  },
  "64-bit counter": (text) => ({ as: "u64", body: text }),
  "Deno KV value (V8, hex)": (text) => ({ as: "v8", body: parseHex(text) }),
};

/** @param {string} text pairs of hex digits, with any spacing */
function parseHex(text) {
  const digits = text.replaceAll(/\s/g, "");
  const [wrong] = digits.match(/[^0-9a-f]/iu) ?? [];
  if (wrong) throw new Error(`"${wrong}" is not a hex digit; use 0-9 and a-f, or choose another type`);
  if (digits.length % 2 === 1) {
    throw new Error(
      `the value has an odd number of hex digits (${count(digits.length)}); each byte needs two`,
    );
  }
  return Uint8Array.fromHex(digits);
}

/** An entry's value exactly as it is stored. @param {Entry} entry @returns {Upload} */
export function toUpload({ value = "", u64, v8 }) {
  if (u64 !== undefined) return { as: "u64", body: u64 };
  if (v8 !== undefined) return { as: "v8", body: Uint8Array.fromHex(v8) };
  return { as: "bytes", body: typeof value === "string" ? value : Uint8Array.fromHex(value.hex) };
}

/** @param {Entry} entry @returns {{ type: keyof typeof VALUE_TYPES, text: string }} */
export function toEditable({ value = "", json, u64, v8 }) {
  const groupBytes = (/** @type {string} */ hex) => hex.replaceAll(/..(?!$)/g, "$& ");
  if (u64 !== undefined) return { type: "64-bit counter", text: u64 };
  if (json !== undefined) return { type: "JSON", text: JSON.stringify(json, null, 2) };
  if (v8 !== undefined) return { type: "Deno KV value (V8, hex)", text: groupBytes(v8) };
  if (typeof value === "string" && !CONTROL_CHARACTER.test(value)) {
    return { type: "Text (UTF-8 bytes)", text: value };
  }
  return { type: "Binary (hex)", text: groupBytes(toHex(value)) };
}

/**
 * @param {{ db: string, key: Key, revision?: number }} route @param {AbortSignal} [signal]
 * @returns {Promise<Entry | null>} null if the key does not exist
 */
export async function readEntry({ db, key, revision }, signal) {
  const read = (preview = 0) =>
    request(
      formatKeyPath("kv", toParameter(key), { db, at: revision, preview, format: "entry", with_v8: true }),
      { signal },
    );
  try {
    const entry = await read();
    const isOpaque = entry.v8 !== undefined && entry.json === undefined;
    return isOpaque ? { ...entry, preview: (await read(PREVIEW_LENGTH)).preview } : entry;
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return null;
    throw error;
  }
}

/**
 * Calls `read` with the route. A value can be older than the history. Its own revision is then compacted, but
 * the oldest one has it too. In a busy database that keeps advancing, so it is looked up for each attempt.
 *
 * @template {{ db: string, revision?: number }} Route
 * @template Result
 * @param {Route} route @param {(route: Route) => Promise<Result>} read @param {AbortSignal} signal
 * @returns {Promise<Result>}
 */
export async function readWithinHistory(route, read, signal) {
  for (let attempt = 1;; attempt++) {
    try {
      return await read(route);
    } catch (error) {
      if (!(error instanceof ApiError && error.status === 410) || attempt === MAX_ATTEMPTS) throw error;
    }
    /** @type {{ databases: Database[] }} */
    const { databases } = await request("databases", { signal });
    const oldest = databases.find(({ db }) => (db ?? "") === route.db)?.history?.compacted_revision ?? 0;
    route = { ...route, revision: Math.max(route.revision ?? 0, oldest) };
  }
}

/**
 * Returns the time left until an entry expires, or Infinity if it has no TTL or expiry time. `loadedMs` is
 * the Unix time in milliseconds at which the entry was loaded.
 * @param {Entry} entry
 */
export function computeTtlMs({ ttl_ms, expires_at }, loadedMs = Date.now()) {
  return Math.max(
    0,
    Math.min(loadedMs + (ttl_ms ?? Infinity), expires_at ? Date.parse(expires_at) : Infinity) - Date.now(),
  );
}

/**
 * When an entry expires: "never", "within 5 min" or "with lease 7".
 * @param {Entry} entry @param {number} [loadedMs] as for `computeTtlMs`
 */
export function formatExpiry(entry, loadedMs) {
  const ttlMs = computeTtlMs(entry, loadedMs);
  return entry.lease ? `with lease ${entry.lease}` : ttlMs < Infinity ? `within ${duration(ttlMs)}` : "never";
}

/** @param {{ entry: Entry }} props */
export function Value({ entry }) {
  return useMemo(() => {
    const { type, text } = toEditable(entry);
    const shown = entry.preview ?? text.slice(0, MAX_SHOWN_LENGTH);
    const isJson = !type.includes("hex") && tryParseJson(shown) !== undefined;
    const isTruncated = entry.preview === undefined && shown.length < text.length;
    return h(
      "div",
      null,
      h(
        "pre",
        { tabindex: 0, role: "group", "aria-label": "Stored value" },
        isJson ? highlightJson(shown) : shown,
      ),
      h(
        "small",
        null,
        entry.preview === undefined ? type : "Deno KV value (preview)",
        entry.lossy && ", not exact",
        text === "" && ", empty",
        isTruncated && `, first ${count(shown.length)} of ${count(text.length)} characters`,
      ),
    );
  }, [entry]);
}

/**
 * Indents JSON text and marks it up for syntax highlighting. It works on the original tokens, because parsing
 * would round large numbers and reorder fields.
 * @param {string} json
 */
function highlightJson(json) {
  let depth = 0;
  const newline = () => `\n${"  ".repeat(Math.min(depth, MAX_INDENT))}`;
  return json.match(JSON_TOKEN)?.map((token, at, tokens) => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    if (/^[{[,]$/.test(token)) return token + newline();
    if (/^[}\]]$/.test(token)) return newline() + token;
    if (token === ":") return ": ";
    return h(
      "span",
      { class: tokens[at + 1] === ":" ? "name" : token[0] === '"' ? "string" : "literal" },
      token,
    );
  });
}
