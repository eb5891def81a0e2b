/**
 * Reads values, displays them, and converts them to and from editable text without loss.
 *
 * @module
 */
import { h } from "preact";
import { useMemo } from "preact/hooks";
import { ApiError, JsonText, request } from "./api.js";
import { count } from "./format.js";
import { formatKeyPath, hasPlainKeys, toHex, tryParseJson } from "./key_format.js";
/** @import { Entry, Key } from "../api_types.ts" */

const MAX_SHOWN_LENGTH = 100_000;
const PREVIEW_LENGTH = 2_000;
const MAX_INDENT = 20;
/**
 * Matches control characters other than newline and tab. A text area would hide or change them, as it does
 * carriage returns, so a value that contains one is edited in hex.
 */
const CONTROL_CHARACTER = /[^\P{Cc}\n\t]/u;
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g;

const removeSpaces = (/** @type {string} */ text) => text.replaceAll(/\s/g, "");

/**
 * The value types that the editor offers, by display name. Each function converts the editor's text into the
 * fields of a write.
 * @satisfies {Record<string, (text: string, db: string) => object>}
 */
export const VALUE_TYPES = {
  "Text (UTF-8 bytes)": (value) => ({ value }),
  "Binary (hex)": (text) => ({ value: { hex: removeSpaces(text) } }),
  "JSON": (text, db) => {
    const json = new JsonText(text);
    return hasPlainKeys(db) ? { value: json.text } : { json };
  },
  "64-bit counter": (text) => ({ u64: text.trim() }),
  "Deno KV value (V8, hex)": (text) => ({ v8: removeSpaces(text) }),
};

/** @param {Entry} entry @returns {{ type: keyof typeof VALUE_TYPES, text: string }} */
export function toEditable({ value, json, u64, v8 }) {
  const groupBytes = (/** @type {string} */ hex) => hex.replaceAll(/..(?!$)/g, "$& ");
  if (u64 !== undefined) return { type: "64-bit counter", text: u64 };
  if (v8 !== undefined) return { type: "Deno KV value (V8, hex)", text: groupBytes(v8) };
  if (value === undefined) return { type: "JSON", text: JSON.stringify(json, null, 2) };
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
    request(formatKeyPath("kv", key, { db, at: revision, preview, format: "entry" }), { signal });
  try {
    const entry = await read();
    return entry.v8 === undefined ? entry : { ...entry, preview: (await read(PREVIEW_LENGTH)).preview };
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return null;
    throw error;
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
