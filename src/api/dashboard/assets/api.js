/**
 * Client for the JSON API, and the hook that keeps a view's data current.
 *
 * @module
 */
import { useEffect, useState } from "preact/hooks";

/**
 * The default timeout of an API request. It is longer than a node waits for a leader, so that the node's own
 * error arrives first.
 */
const TIMEOUT_MS = 25_000;
const RETRY_MS = 1_000;
/**
 * The shortest pause between two reloads of a view whose watched keys keep changing. After a slow load the
 * pause is longer, so that the view spends at most a quarter of its time loading.
 */
const MIN_RELOAD_MS = 500;
const RELOAD_PAUSE_FACTOR = 3;
const TOKEN_KEY = "drafty token";
/** Fires "write" after each request that may have changed something. */
const WRITES = new EventTarget();
let writeCount = 0;

/** An error response, or with status 0 the lack of any response. */
export class ApiError extends Error {
  /** @param {number} status @param {{ error: string, outcome?: string, reason?: string }} body */
  constructor(status, { error, outcome = "unknown", reason = "" }) {
    super(error);
    this.status = status;
    this.outcome = outcome;
    this.reason = reason;
  }
}

/**
 * Stores the access token until the tab closes. Null discards the stored token.
 * @param {string | null} token
 */
export function storeToken(token) {
  if (token === null) return sessionStorage.removeItem(TOKEN_KEY);
  // Strip invisible characters picked up by copy and paste. They are invalid in both tokens and headers.
  sessionStorage.setItem(TOKEN_KEY, token.replaceAll(/[^!-~]/g, ""));
}

export function hasToken() {
  return sessionStorage.getItem(TOKEN_KEY) !== null;
}

/**
 * Appends the parameters that are not empty. @param {string} path @param {Record<string, unknown>} parameters
 */
export function withQuery(path, parameters) {
  const fields = Object.entries(parameters).filter(([, value]) => value)
    .map(([name, value]) => `${name}=${encodeURIComponent(`${value}`).replaceAll("%2F", "/")}`);
  return fields.length === 0 ? path : `${path}?${fields.join("&")}`;
}

/** @returns {never} */
function throwNoResponse() {
  throw new ApiError(0, { error: "no response from the node" });
}

/** @param {string} path @param {RequestInit} options */
async function send(path, options) {
  const headers = new Headers(options.headers);
  headers.set("x-requested-with", "drafty");
  if (hasToken()) headers.set("authorization", `Bearer ${sessionStorage.getItem(TOKEN_KEY)}`);
  const response = await fetch(`v1/${path}`, { ...options, headers, cache: "no-store" }).catch(
    throwNoResponse,
  );
  if (response.ok) return response;
  const { status } = response;
  throw new ApiError(status, await response.json().catch(() => ({ error: `HTTP status ${status}` })));
}

/**
 * @param {string} path
 * @param {RequestInit & { json?: unknown, timeoutMs?: number }} options
 * @returns {Promise<any>}
 */
export async function request(path, { json, signal, timeoutMs = TIMEOUT_MS, ...options } = {}) {
  const timeout = AbortSignal.timeout(timeoutMs);
  const response = await send(path, {
    body: JSON.stringify(json),
    signal: AbortSignal.any([timeout, signal ?? timeout]),
    ...options,
  });
  if (options.method) {
    writeCount++;
    WRITES.dispatchEvent(new Event("write"));
  }
  return response.json().catch(throwNoResponse);
}

/** Resolves at the first change in an event stream, or when it ends. @param {Response} response */
async function waitForChange({ body }) {
  const reader = /** @type {ReadableStream} */ (body).pipeThrough(new TextDecoderStream()).getReader();
  for (let text = ""; !text.includes('"kind":');) {
    const { done, value } = await reader.read();
    if (done) return;
    text = text.slice(text.lastIndexOf("\n") + 1) + value;
  }
  await reader.cancel();
}

/** @param {number} ms */
function delay(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * @template T
 * @typedef {object} Source
 * @property {(signal: AbortSignal) => Promise<T>} load
 * @property {string} [watch] the path of a watch whose changes cause a reload
 * @property {number} [pollMs]
 * @property {boolean} [paused]
 */

/**
 * @template T
 * @param {Source<T>} source
 * @param {AbortSignal} stopped
 * @param {(result: { data?: T, error?: ApiError, loadedMs?: number }) => void} publish
 */
async function follow({ load, watch, pollMs }, stopped, publish) {
  while (!stopped.aborted) {
    const round = new AbortController();
    const signal = AbortSignal.any([stopped, round.signal]);
    try {
      // Start the watch before the read, so that no change is missed. If the server rejects the watch, the
      // loop falls back to polling.
      const stream = watch && await send(watch, { signal }).catch(() => undefined);
      const changed = stream && waitForChange(stream).catch(() => {});
      const startMs = performance.now();
      publish({ data: await load(signal), error: undefined, loadedMs: Date.now() });
      if (!watch && !pollMs) return;
      await delay(pollMs ?? Math.max(MIN_RELOAD_MS, RELOAD_PAUSE_FACTOR * (performance.now() - startMs)));
      await changed;
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      round.abort();
      publish({ error });
      if (!pollMs && error.status >= 400 && error.status < 500) return;
      await delay(RETRY_MS);
    }
  }
}

/**
 * Loads data and keeps it current while the tab is visible. After an error, the last data stays available.
 * Polled data is also reloaded after each of the user's writes.
 *
 * @template T
 * @param {string} id identifies the data, which is discarded when this changes
 * @param {Source<T> & { hiddenPollMs?: number }} source
 * @returns {{ data?: T, error?: ApiError, loadedMs?: number }}
 */
export function useLiveData(id, source) {
  const [state, setState] = useState({ id });
  const isHidden = useEventValue(document, "visibilitychange", () => document.hidden);
  const lastWrite = useEventValue(WRITES, "write", () => writeCount);
  useEffect(() => {
    if (source.paused || isHidden && !source.hiddenPollMs) return;
    const controller = new AbortController();
    void follow(
      isHidden ? { ...source, pollMs: source.hiddenPollMs } : source,
      controller.signal,
      (result) => {
        if (!controller.signal.aborted) setState((old) => ({ ...old.id === id && old, ...result, id }));
      },
    );
    return () => controller.abort();
  }, [id, isHidden, source.paused, source.pollMs && lastWrite]);
  return { data: undefined, ...state.id === id && state };
}

/**
 * Hook that returns the result of `read`, and calls `read` again whenever `target` fires an event of this
 * `type`.
 * @template T
 * @param {EventTarget} target
 * @param {string} type
 * @param {() => T} read
 */
export function useEventValue(target, type, read) {
  const [value, setValue] = useState(read);
  useEffect(() => {
    const update = () => setValue(read);
    update();
    target.addEventListener(type, update);
    return () => target.removeEventListener(type, update);
  }, []);
  return value;
}
