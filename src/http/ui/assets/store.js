/**
 * The key browser: databases, keys, values and live changes. Keys are fetched only when a database is opened.
 *
 * @module
 */
import { request, send, whenVisible } from "./api.js";
import { h } from "./dom.js";
import { count, duration, size } from "./format.js";

/**
 * @typedef {{ database: string, prefix?: string, keyCount?: number, sizeBytes?: number }} Database a database,
 *   or one key prefix in it if the token is scoped
 * @typedef {{ key: string, value: string, ttlMs: number | null }} Entry
 * @typedef {{ kind: string, key: string, value: string, number: number }} Change
 */

const DATABASES_REFRESH_MS = 5_000;
const MAX_SHOWN_CHANGES = 12;
/** A busy store's changes are sampled, because showing all would cost as much as applying them. */
const MAX_CHANGES_PER_STREAM = 100;
/** Backoff after an error or a truncated batch of changes. */
const BACKOFF_MS = 1_000;

const state = {
  /** @type {readonly Database[]} */
  databases: [],
  databasesFetchedMs: -Infinity,
  /** False for custom state machines. */
  hasDatabases: false,
  /** @type {Database | undefined} */
  open: undefined,
  prefix: "",
  /** @type {readonly Entry[]} */
  entries: [],
  /** Cursor for the next page; empty on the last page. */
  next: "",
  errorMessage: "",
  isWatching: false,
  /** Generation counter: a superseded watch stops at its next response. */
  watchCount: 0,
  /** @type {readonly Change[]} */
  changes: [],
  changeCount: 0,
};

/** @param {() => void} redraw */
export function store(redraw) {
  void refreshDatabases(redraw);
  const { databases, open, errorMessage, hasDatabases } = state;
  if (!hasDatabases) return null;
  return h(
    "section",
    { key: "store", class: "card store", "aria-labelledby": "store-title" },
    h("h2", { id: "store-title" }, "Keys"),
    h(
      "div",
      { class: "databases" },
      ...databases.map((database) =>
        h(
          "button",
          {
            key: displayName(database),
            type: "button",
            class: "quiet",
            "aria-pressed": `${isOpen(database)}`,
            onclick: () => toggle(database, redraw),
          },
          displayName(database),
          " ",
          database.keyCount !== undefined &&
            h("small", null, `${count(database.keyCount)} keys, ${size(database.sizeBytes ?? 0)}`),
        )
      ),
    ),
    databases.length === 0 && errorMessage === "" && h("p", { class: "aside" }, "There are no keys yet."),
    errorMessage !== "" && h("p", { key: "error", class: "error", role: "alert" }, errorMessage),
    open !== undefined && browser(open, redraw),
  );
}

/** @param {Database} database */
function displayName({ database, prefix = "" }) {
  const name = database === "" ? "Plain keys" : `Database ${database}`;
  return prefix === "" ? name : `${name} under ${prefix}`;
}

/** @param {Database} database */
function isOpen(database) {
  return state.open !== undefined && displayName(state.open) === displayName(database);
}

/** @param {Database} open @param {() => void} redraw */
function browser(open, redraw) {
  const { entries, next, isWatching, changes } = state;
  return h(
    "div",
    { key: `browser ${displayName(open)}`, class: "browser" },
    h(
      "form",
      {
        onsubmit: (/** @type {SubmitEvent} */ event) => {
          event.preventDefault();
          state.prefix = `${new FormData(/** @type {HTMLFormElement} */ (event.target)).get("prefix")}`;
          void load(redraw);
        },
      },
      h(
        "label",
        { for: "prefix" },
        open.database === "" ? "Key prefix" : 'Key prefix, such as ["users"]',
      ),
      h("input", {
        id: "prefix",
        name: "prefix",
        placeholder: open.prefix ?? "",
        autocomplete: "off",
        spellcheck: "false",
      }),
      h("button", { class: "quiet" }, "Show"),
    ),
    h(
      "div",
      { class: "table", tabindex: "0", role: "region", "aria-label": `Keys of ${displayName(open)}` },
      h(
        "table",
        null,
        h("thead", null, h("tr", null, h("th", { scope: "col" }, "Key"), h("th", { scope: "col" }, "Value"))),
        h(
          "tbody",
          null,
          ...entries.map(({ key, value, ttlMs }) =>
            h(
              "tr",
              { key },
              h("th", { scope: "row" }, key),
              h("td", null, value, ttlMs !== null && h("small", null, ` expires in ${duration(ttlMs)}`)),
            )
          ),
        ),
      ),
    ),
    entries.length === 0 && h("p", { class: "aside" }, "No keys."),
    next !== "" &&
      h("button", { class: "quiet", type: "button", onclick: () => load(redraw, next) }, "Load more"),
    h(
      "label",
      { class: "watch" },
      h("input", {
        type: "checkbox",
        checked: isWatching,
        onchange: (/** @type {Event} */ event) => {
          state.isWatching = /** @type {HTMLInputElement} */ (event.target).checked;
          if (state.isWatching) void watch(open, redraw);
          redraw();
        },
      }),
      " Watch for changes",
    ),
    isWatching && h(
      "ol",
      { class: "changes", "aria-live": "off" },
      changes.length === 0 && h("li", { key: "none", class: "aside" }, "No changes yet."),
      ...changes.map(({ kind, key, value, number }) =>
        h(
          "li",
          { key: number, class: kind },
          h("b", null, key),
          " ",
          kind === "set" ? value : h("i", null, kind),
        )
      ),
    ),
  );
}

/** @param {() => void} redraw */
async function refreshDatabases(redraw) {
  if (performance.now() - state.databasesFetchedMs < DATABASES_REFRESH_MS) return;
  state.databasesFetchedMs = performance.now();
  try {
    const { scopes } = await request("whoami");
    /** @type {{ db: string | null, prefix?: unknown, keys?: number, bytes?: number }[]} */
    const found = scopes ?? (await request("databases")).databases;
    const databases = found.map(({ db, prefix = "", keys, bytes }) => (
      { database: db ?? "", prefix: formatKey(prefix), keyCount: keys, sizeBytes: bytes }
    ));
    state.databases = databases.filter((database) => database.keyCount !== 0 || isOpen(database));
    state.hasDatabases = true;
    redraw();
  } catch {
    state.hasDatabases = false;
  }
}

/** @param {Database} database @param {() => void} redraw */
function toggle(database, redraw) {
  Object.assign(state, {
    open: isOpen(database) ? undefined : database,
    prefix: "",
    entries: [],
    next: "",
    isWatching: false,
    errorMessage: "",
  });
  redraw();
  void load(redraw);
}

/** @param {() => void} redraw @param {string} [from] */
async function load(redraw, from = "") {
  const { open } = state;
  if (open === undefined) return;
  const prefix = state.prefix || (open.prefix ?? "");
  try {
    const page = await request(
      `kv?${new URLSearchParams({ db: open.database, prefix, cursor: from, preview: "2000" })}`,
    );
    const [entries, next] = [page.entries.map(toEntry), page.cursor ?? ""];
    if (state.open !== open) return;
    Object.assign(state, {
      entries: from === "" ? entries : [...state.entries, ...entries],
      next,
      errorMessage: "",
    });
  } catch (error) {
    state.errorMessage = error instanceof Error ? error.message : `${error}`;
  }
  redraw();
}

/** @param {Database} open @param {() => void} redraw */
async function watch({ database, prefix = "" }, redraw) {
  state.changes = [];
  const number = ++state.watchCount;
  const isCurrent = () => state.isWatching && state.watchCount === number;
  while (isCurrent()) {
    try {
      const query = new URLSearchParams({ db: database, prefix, preview: "2000" });
      const { body } = await send(`watch?${query}`, { signal: null });
      const reader = /** @type {ReadableStream} */ (body).pipeThrough(new TextDecoderStream()).getReader();
      for (let rest = "", count = 0; count < MAX_CHANGES_PER_STREAM;) {
        const { done, value } = await reader.read();
        if (done || !isCurrent() || document.hidden) break;
        const lines = (rest + value).split("\n");
        rest = lines.pop() ?? "";
        const received = lines.filter((line) => line.startsWith("data:")).map((line) =>
          JSON.parse(line.slice(5))
        )
          .filter(({ kind }) => kind !== undefined)
          .map((change) => ({ ...toEntry(change), kind: change.kind, number: state.changeCount++ }));
        count += received.length;
        state.changes = [...received.reverse(), ...state.changes].slice(0, MAX_SHOWN_CHANGES);
        redraw();
      }
      await reader.cancel();
    } catch {
      // Retried below.
    }
    await new Promise((resolve) => setTimeout(resolve, BACKOFF_MS));
    await whenVisible();
  }
}

/** @param {{ key: unknown, preview?: string, ttlMs?: number }} entry @returns {Entry} */
function toEntry({ key, preview = "", ttlMs }) {
  return { key: formatKey(key), value: preview, ttlMs: ttlMs ?? null };
}

/** @param {unknown} key */
function formatKey(key) {
  return typeof key === "string" ? key : JSON.stringify(key);
}
