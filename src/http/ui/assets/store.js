/**
 * The key browser: databases, keys, values and live changes. Keys are fetched only when a database is opened.
 *
 * @module
 */
import { request, whenVisible } from "./api.js";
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
    const databases = /** @type {Database[]} */ (await request("databases"));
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
    const { entries, next } = await request(
      `keys?${new URLSearchParams({ database: open.database, prefix, from })}`,
    );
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
  for (let after = ""; isCurrent();) {
    try {
      const response = await request(`changes?${new URLSearchParams({ database, prefix, after })}`);
      if (!isCurrent()) return;
      after = response.after;
      const received = response.changes.map((/** @type {Change} */ change) => ({
        ...change,
        number: state.changeCount++,
      }));
      state.changes = [...received.reverse(), ...state.changes].slice(0, MAX_SHOWN_CHANGES);
      if (received.length > 0) redraw();
    } catch {
      after = "";
    }
    if (after === "") await new Promise((resolve) => setTimeout(resolve, BACKOFF_MS));
    await whenVisible();
  }
}
