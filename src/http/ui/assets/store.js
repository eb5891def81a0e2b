/**
 * The databases, their keys and values, and changes as they happen. Nothing is asked for before somebody opens a database.
 *
 * @module
 */
import { ask, seen } from "./api.js";
import { h } from "./dom.js";
import { count, duration, size } from "./format.js";

/**
 * @typedef {{ space: string, prefix?: string, pairCount?: number, sizeBytes?: number }} Space a database, or for a token
 *   with scopes the keys in it that begin with a prefix
 * @typedef {{ key: string, value: string, ttlMs: number | null }} Pair
 * @typedef {{ kind: string, key: string, value: string, number: number }} Change
 */

const SPACES_EVERY_MS = 5_000;
const MAX_SHOWN_CHANGES = 12;
/** After more changes than can be told, the page looks away for a moment. */
const REST_MS = 1_000;

const state = {
  /** @type {readonly Space[]} */
  spaces: [],
  spacesAskedMs: -Infinity,
  /** Another state machine has no keys. */
  hasSpaces: false,
  /** @type {Space | undefined} */
  open: undefined,
  prefix: "",
  /** @type {readonly Pair[]} */
  pairs: [],
  /** Where the keys go on; empty at their end. */
  next: "",
  trouble: "",
  isWatching: false,
  /** A watch that is not the last one to begin ends with its next answer. */
  watchCount: 0,
  /** @type {readonly Change[]} */
  changes: [],
  changeCount: 0,
};

/** @param {() => void} redraw */
export function store(redraw) {
  void lookForSpaces(redraw);
  const { spaces, open, trouble, hasSpaces } = state;
  if (!hasSpaces) return null;
  return h(
    "section",
    { key: "store", class: "card store", "aria-labelledby": "store-title" },
    h("h2", { id: "store-title" }, "Keys"),
    h(
      "div",
      { class: "spaces" },
      ...spaces.map((space) =>
        h(
          "button",
          {
            key: nameOf(space),
            type: "button",
            class: "quiet",
            "aria-pressed": `${isOpen(space)}`,
            onclick: () => toggle(space, redraw),
          },
          nameOf(space),
          " ",
          space.pairCount !== undefined &&
            h("small", null, `${count(space.pairCount)} keys, ${size(space.sizeBytes ?? 0)}`),
        )
      ),
    ),
    spaces.length === 0 && trouble === "" && h("p", { class: "aside" }, "There are no keys yet."),
    trouble !== "" && h("p", { key: "trouble", class: "silence", role: "alert" }, trouble),
    open !== undefined && browser(open, redraw),
  );
}

/** @param {Space} space */
function nameOf({ space, prefix = "" }) {
  const name = space === "" ? "Plain keys" : `Database ${space}`;
  return prefix === "" ? name : `${name} under ${prefix}`;
}

/** @param {Space} space */
function isOpen(space) {
  return state.open !== undefined && nameOf(state.open) === nameOf(space);
}

/** @param {Space} open @param {() => void} redraw */
function browser(open, redraw) {
  const { pairs, next, isWatching, changes } = state;
  return h(
    "div",
    { key: `browser ${nameOf(open)}`, class: "browser" },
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
        open.space === "" ? "Keys that begin with" : 'Keys that begin with, such as ["users"]',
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
      { class: "table", tabindex: "0", role: "region", "aria-label": `Keys of ${nameOf(open)}` },
      h(
        "table",
        null,
        h("thead", null, h("tr", null, h("th", { scope: "col" }, "Key"), h("th", { scope: "col" }, "Value"))),
        h(
          "tbody",
          null,
          ...pairs.map(({ key, value, ttlMs }) =>
            h(
              "tr",
              { key },
              h("th", { scope: "row" }, key),
              h("td", null, value, ttlMs !== null && h("small", null, ` for another ${duration(ttlMs)}`)),
            )
          ),
        ),
      ),
    ),
    pairs.length === 0 && h("p", { class: "aside" }, "No keys."),
    next !== "" &&
      h("button", { class: "quiet", type: "button", onclick: () => load(redraw, next) }, "More keys"),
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
      " Show changes as they happen",
    ),
    isWatching && h(
      "ol",
      { class: "changes", "aria-live": "off" },
      changes.length === 0 && h("li", { key: "none", class: "aside" }, "Nothing has changed since."),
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
async function lookForSpaces(redraw) {
  if (performance.now() - state.spacesAskedMs < SPACES_EVERY_MS) return;
  state.spacesAskedMs = performance.now();
  try {
    const spaces = /** @type {Space[]} */ (await ask("databases"));
    state.spaces = spaces.filter((space) => space.pairCount !== 0 || isOpen(space));
    state.hasSpaces = true;
    redraw();
  } catch {
    state.hasSpaces = false;
  }
}

/** @param {Space} space @param {() => void} redraw */
function toggle(space, redraw) {
  Object.assign(state, {
    open: isOpen(space) ? undefined : space,
    prefix: "",
    pairs: [],
    next: "",
    isWatching: false,
    trouble: "",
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
    const { pairs, next } = await ask(`keys?${new URLSearchParams({ database: open.space, prefix, from })}`);
    if (state.open !== open) return;
    Object.assign(state, { pairs: from === "" ? pairs : [...state.pairs, ...pairs], next, trouble: "" });
  } catch (error) {
    state.trouble = error instanceof Error ? error.message : `${error}`;
  }
  redraw();
}

/** @param {Space} open @param {() => void} redraw */
async function watch({ space, prefix = "" }, redraw) {
  state.changes = [];
  const number = ++state.watchCount;
  const isWanted = () => state.isWatching && state.watchCount === number;
  for (let after = ""; isWanted();) {
    try {
      const answer = await ask(`changes?${new URLSearchParams({ database: space, prefix, after })}`);
      if (!isWanted()) return;
      after = answer.after;
      const news = answer.changes.map((/** @type {Change} */ change) => ({
        ...change,
        number: state.changeCount++,
      }));
      state.changes = [...news.reverse(), ...state.changes].slice(0, MAX_SHOWN_CHANGES);
      if (news.length > 0) redraw();
    } catch {
      after = "";
    }
    if (after === "") await new Promise((resolve) => setTimeout(resolve, REST_MS));
    await seen();
  }
}
