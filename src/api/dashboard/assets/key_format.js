/**
 * Keys as text, in links and in requests. A key that is not ordinary text is written in the API's JSON form.
 *
 * @module
 */
import { withQuery } from "./api.js";
/** @import { Identity, Key } from "../api_types.ts" */

/**
 * @typedef {{ db: string, prefix: Key, key?: Key, search?: string, cursor?: string, revision?: number }}
 * Route
 */

/**
 * The most prefixes that `listPrefixes` returns. A key can be 2,000 folders deep, and listing them all would
 * freeze the page.
 */
const MAX_PREFIXES = 16;

/** @param {string} db */
export function hasPlainKeys(db) {
  return db === "" || db === "etcd";
}

/** Whether a database's name would look like another one on the screen. @param {string} db */
export function isMisleadingName(db) {
  return /^[ "]| $| {2}|[^\S ]|\p{C}|^plain keys$/iu.test(db);
}

/** @param {string} db */
export function formatDatabase(db) {
  return isMisleadingName(db) ? JSON.stringify(db) : db || "Plain keys";
}

/** @param {Key} key */
export function formatKey(key) {
  return typeof key === "string" && !/^["{\s]|\s$|\p{Cc}/u.test(key) ? key : JSON.stringify(key);
}

/**
 * The inverse of `formatKey`. A tuple of strings can also be written as a path, such as `users/ada`.
 * @param {string} db
 * @param {string} text
 * @returns {Key}
 */
export function parseKey(db, text) {
  const json = tryParseJson(text);
  const isHex = (/** @type {unknown} */ hex) => typeof hex === "string" && /^([0-9a-f]{2})+$/i.test(hex);
  if (hasPlainKeys(db)) {
    return typeof json === "string" ? json.toWellFormed() : isHex(json?.hex) ? json : text;
  }
  if (Array.isArray(json) || isHex(json?.hex ?? json?.tuple ?? json?.invalid_tuple)) return json;
  return text === "" ? [] : text.replace(/\/$/, "").split("/");
}

/**
 * Converts the name that the user typed for a new key into the key of a write's URL. `parseKey` is for
 * browsing, and silently drops a tuple's final slash or rounds a large number. This function leaves such a
 * tuple as text for the node to parse, and the node rejects both mistakes.
 *
 * @param {string} db @param {string} text
 * @throws {Error} if the key is probably not the one that the user meant
 */
export function parseNewKey(db, text) {
  const key = parseKey(db, text);
  const json = tryParseJson(text);
  if (json === undefined && text !== text.trim()) {
    const quoted = JSON.stringify(key);
    throw new Error(`the key starts or ends with a space; remove the space, or write ${quoted}`);
  }
  if (typeof json === "string" && !json.isWellFormed()) {
    throw new Error(`the key ${text} is not valid Unicode`);
  }
  if (key === text && /^("|\{\s*"hex")/.test(text)) {
    throw new Error(
      `the key ${text} is neither quoted text nor pairs of hex digits; to mean it literally, write ${
        JSON.stringify(text)
      }`,
    );
  }
  if (hasPlainKeys(db)) return toParameter(key);
  if (!Array.isArray(key)) throw new Error(`a key in database ${db} is a tuple, such as [${text}]`);
  return { ...toParameter(key), .../^\s*\[|\/$/.test(text) && { text: text.trim() } };
}

/**
 * The text that a new key in a folder starts with, and the position at which its name is to be typed.
 * @param {Key} prefix
 */
export function startNewKey(prefix) {
  const isPath = Array.isArray(prefix) &&
    prefix.every((part) => typeof part === "string" && /^[^[{"/\s][^/\p{Cc}]*$/u.test(part));
  const text = isPath
    ? [...prefix, ""].join("/")
    : formatKey(Array.isArray(prefix) ? [...prefix, ""] : prefix);
  return { text, caret: isPath || text === prefix ? text.length : text.lastIndexOf('"') };
}

/**
 * The key that a search in a folder names, if it is taken as the whole name.
 * @param {Route} route @returns {Key}
 */
export function toSearchedKey({ db, prefix, search = "" }) {
  const key = parseKey(db, search);
  if (startsWith(key, prefix)) return key;
  if (Array.isArray(prefix)) return Array.isArray(key) ? [...prefix, ...key] : key;
  return Array.isArray(key) ? key : fromHex(toHex(prefix) + toHex(key));
}

/** @param {string} text */
export function tryParseJson(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** @param {Exclude<Key, unknown[]>} key */
export function toHex(key) {
  if (typeof key !== "string") return key.hex ?? key.tuple ?? key.invalid_tuple ?? "";
  return new TextEncoder().encode(key).toHex();
}

/** @param {string} hex @returns {Key} */
function fromHex(hex) {
  try {
    return decodeURIComponent(hex.replaceAll(/../g, "%$&"));
  } catch {
    return { hex };
  }
}

/**
 * Lists the folders that contain a key, outermost first, followed by the key itself. Only the last
 * `MAX_PREFIXES` items are returned.
 * @param {Key} key
 * @returns {Key[]}
 */
export function listPrefixes(key) {
  const list = (/** @type {unknown[]} */ parts) =>
    [...parts.keys()].slice(-MAX_PREFIXES).map((at) => parts.slice(0, at + 1));
  if (Array.isArray(key)) return list(key);
  if (typeof key !== "string" && !key.hex) return [key];
  const parts = toHex(key).match(/(..)*?2f|(..)+/g) ?? []; // 2f is the slash
  return list(parts).map((prefix) => fromHex(prefix.join("")));
}

/** @param {Key} key @param {Key} prefix */
export function startsWith(key, prefix) {
  if (!Array.isArray(prefix)) return !Array.isArray(key) && toHex(key).startsWith(toHex(prefix));
  return prefix.length === 0 ||
    Array.isArray(key) && formatKey(key.slice(0, prefix.length)) === formatKey(prefix);
}

/**
 * Whether a token's scopes cover a key.
 * @param {Identity} identity @param {{ db: string, key: Key }} subject
 */
export function mayRead({ scopes }, { db, key }) {
  return scopes?.some((scope) => (scope.db ?? "") === db && startsWith(key, scope.prefix)) ?? true;
}

/**
 * The key's folder, or the token's scope if that is narrower.
 * @param {Identity} identity @param {string} db @param {Key} key
 */
export function findFolder({ scopes }, db, key) {
  const folder = listPrefixes(key).at(-2) ?? parseKey(db, "");
  const scope = scopes?.find((scope) => (scope.db ?? "") === db && startsWith(key, scope.prefix));
  return scope && !startsWith(folder, scope.prefix) ? scope.prefix : folder;
}

/** The part of a key after a prefix, for display. @param {Key} key @param {Key} prefix */
export function formatRelative(key, prefix) {
  if (Array.isArray(key)) {
    return key.slice(Array.isArray(prefix) ? prefix.length : 0).map((part) => JSON.stringify(part)).join(
      ", ",
    );
  }
  return !Array.isArray(prefix) && formatKey(fromHex(toHex(key).slice(toHex(prefix).length))) ||
    formatKey(key);
}

/**
 * Encodes a key for a request URL: a tuple as JSON, and any other key in hex. Hex also works for binary keys,
 * and for keys such as ".." that browsers would normalize.
 * @param {Key} key
 */
export function toParameter(key) {
  return Array.isArray(key)
    ? { text: JSON.stringify(key), key_encoding: "text" }
    : { text: toHex(key), key_encoding: "hex" };
}

/**
 * @param {"kv" | "watch" | "history"} resource
 * @param {ReturnType<typeof toParameter>} key
 * @param {Record<string, unknown>} parameters
 */
export function formatKeyPath(resource, { text, key_encoding }, parameters) {
  return withQuery(`${resource}/${encodeURIComponent(text)}`, { ...parameters, key_encoding });
}

/** @param {Route} route */
export function formatLink({ db, prefix, key, search, cursor, revision }) {
  const folder = !(Array.isArray(prefix) && prefix.length === 0) && formatKey(prefix);
  return withQuery("#/keys", { db, prefix: folder, key: key && formatKey(key), search, cursor, revision });
}
