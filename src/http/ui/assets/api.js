/**
 * Client for the dashboard's JSON API. The user's token is kept in this tab's session storage.
 *
 * @module
 */

const TIMEOUT_MS = 5_000;
const TOKEN_KEY = "drafty token";

/** A non-2xx response. The message is its body. */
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
 * @returns {Promise<any>} the parsed response body
 */
export async function request(path, { headers, ...options } = {}) {
  const token = sessionStorage.getItem(TOKEN_KEY);
  const response = await fetch(`dashboard/${path}`, {
    headers: {
      ...headers,
      "x-drafty-dashboard": "yes",
      ...(token === null ? {} : { authorization: `Bearer ${token}` }),
    },
    cache: "no-store",
    signal: AbortSignal.timeout(TIMEOUT_MS),
    ...options,
  });
  if (!response.ok) throw new ApiError(response.status, (await response.text()).trim());
  return response.status === 204 ? undefined : await response.json();
}

/** @param {string} path @param {Record<string, unknown>} body */
export function post(path, body) {
  const headers = { "content-type": "application/json" };
  return request(path, { method: "POST", headers, body: JSON.stringify(body) });
}

/** Resolves when the tab is visible. Hidden tabs do not poll. */
export async function whenVisible() {
  while (document.hidden) {
    await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
  }
}
