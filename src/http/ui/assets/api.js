/**
 * Client for the JSON API. The user's token is kept in this tab's session storage.
 *
 * @module
 */

const TIMEOUT_MS = 5_000;
const TOKEN_KEY = "drafty token";

/** A non-2xx response. */
export class ApiError extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** @param {string} token */
export function rememberToken(token) {
  // Strip invisible characters picked up by copy and paste. They are invalid in both tokens and headers.
  sessionStorage.setItem(TOKEN_KEY, token.replaceAll(/[^!-~]/g, ""));
}

/**
 * @param {string} path
 * @param {RequestInit} [options]
 * @returns {Promise<Response>} a successful response
 */
export async function send(path, { headers, ...options } = {}) {
  const token = sessionStorage.getItem(TOKEN_KEY);
  const response = await fetch(`v1/${path}`, {
    headers: {
      ...headers,
      "x-requested-with": "drafty",
      ...(token === null ? {} : { authorization: `Bearer ${token}` }),
    },
    cache: "no-store",
    signal: AbortSignal.timeout(TIMEOUT_MS),
    ...options,
  });
  if (response.ok) return response;
  const { error } = await response.json().catch(() => ({ error: `HTTP status ${response.status}` }));
  throw new ApiError(response.status, error);
}

/** @param {string} path @param {RequestInit} [options] @returns {Promise<any>} the body, with camelCase names */
export async function request(path, options) {
  return JSON.parse(await (await send(path, options)).text(), (name, value) => {
    if (name === "leader") return value ?? 0;
    if (name === "role" || name === "kind") return camelCase(value);
    if (name === "traffic") {
      return value.map((/** @type {{ node: number }} */ peer) => ({ ...peer, id: peer.node }));
    }
    if (value?.constructor !== Object) return value;
    return Object.fromEntries(Object.entries(value).map(([field, member]) => [camelCase(field), member]));
  });
}

/** @param {string} name */
function camelCase(name) {
  return name.replaceAll(/_(.)/g, (_, letter) => letter.toUpperCase());
}

/** Resolves when the tab is visible. Hidden tabs do not poll. */
export async function whenVisible() {
  while (document.hidden) {
    await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
  }
}
