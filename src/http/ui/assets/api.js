/**
 * Asks the node that has the page, with the token that was typed in. The token stays in this tab.
 *
 * @module
 */

const LIMIT_MS = 5_000;
const TOKEN = "drafty token";

/** The node did not do what was asked; the message says why. */
export class Refusal extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** @param {string} token */
export function rememberToken(token) {
  // No header can hold other characters, and no token has them. They come along unseen when a token is pasted.
  sessionStorage.setItem(TOKEN, token.replaceAll(/[^!-~]/g, ""));
}

/**
 * @param {string} path
 * @param {RequestInit} [options]
 * @returns {Promise<any>} what the answer says
 */
export async function ask(path, { headers, ...options } = {}) {
  const token = sessionStorage.getItem(TOKEN);
  const response = await fetch(`page/${path}`, {
    headers: {
      ...headers,
      "x-drafty-page": "yes",
      ...(token === null ? {} : { authorization: `Bearer ${token}` }),
    },
    cache: "no-store",
    signal: AbortSignal.timeout(LIMIT_MS),
    ...options,
  });
  if (!response.ok) throw new Refusal(response.status, (await response.text()).trim());
  return response.status === 204 ? undefined : await response.json();
}

/** Asks for something to be done. @param {string} path @param {Record<string, unknown>} wish */
export function wish(path, wish) {
  const headers = { "content-type": "application/json" };
  return ask(path, { method: "POST", headers, body: JSON.stringify(wish) });
}

/** Resolves when somebody sees the page: until then it has nothing to ask. */
export async function seen() {
  while (document.hidden) {
    await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
  }
}
