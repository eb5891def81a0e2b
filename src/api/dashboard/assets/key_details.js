/**
 * The selected key: its value, version, expiry and history.
 *
 * @module
 */
import { h } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { request, useLiveData } from "./api.js";
import { DeleteDialog, Editor, RestoreDialog } from "./editor.js";
import { timeOfDay } from "./format.js";
import { findNeededToken } from "./inventory.js";
import { formatKey, formatKeyPath, formatLink, toParameter } from "./key_format.js";
import { jobLine } from "./outcomes.js";
import { formatExpiry, readEntry, readWithinHistory, Value } from "./values.js";
import { button, loadingState, placeholder } from "./widgets.js";
/** @import { Entry, Key } from "../api_types.ts" */
/** @import { Route } from "./key_format.js" */
/** @import { App } from "./widgets.js" */

/** @typedef {{ entries: Entry[], more: boolean }} HistoryPage */

const HISTORY_ITEMS = 20;
/** The most revisions that are listed above a past one. */
const MAX_NEWER_ITEMS = 200;
const PREVIEW_LENGTH = 80;

/** @param {{ app: App, route: Route & { key: Key }, canWrite: boolean }} props */
export function KeyDetails({ app, route, canWrite }) {
  const { db, key, revision } = route;
  const id = formatLink({ db, prefix: "", key, revision });
  const result = useLiveData(id, {
    load: (signal) =>
      readWithinHistory(route, (route) =>
        Promise.all([
          readEntry(route, signal),
          loadHistory(route, signal).catch((error) =>
            error.reason === "noHistory" ? [] : Promise.reject(error)
          ),
          revision ? readEntry({ db, key }, signal) : null,
          route.revision,
        ]), signal),
    watch: formatKeyPath("watch", toParameter(key), { db, preview: 1 }),
    paused: app.paused,
  });
  const [entry, history = [], latest = null, readRevision] = result.data ?? [];
  const viewed = history.flatMap(({ entries }) => entries)
    .find(({ mod_revision }) =>
      Number(mod_revision) <= Math.max(revision ?? Infinity, entry?.mod_revision ?? 0)
    );
  // Focus the heading when a key is selected. Keyboard users then need not tab through the rest of the key
  // list, and a phone scrolls to the value.
  const ref = useRef(/** @type {HTMLHeadingElement | null} */ (null));
  useLayoutEffect(() => ref.current?.focus(), [id]);
  return h(
    "section",
    { class: "card details", "aria-label": "Selected key" },
    h("a", { class: "back", href: formatLink({ ...route, key: undefined }) }, "Back to the list"),
    h(
      "div",
      { class: "toolbar" },
      h("h2", { ref, tabindex: -1 }, h("code", null, formatKey(key))),
      revision && entry && entry.version !== latest?.version && app.identity.role !== "read" &&
        !app.paused &&
        button(
          "Restore this value",
          () =>
            app.showDialog(
              h(RestoreDialog, {
                app,
                route,
                entry: { ...entry, leased: viewed?.leased },
                latest,
              }),
            ),
        ),
      canWrite && entry && h(
        "div",
        { class: "buttons" },
        button("Edit", () => app.showDialog(h(Editor, { app, route, entry, loadedMs: result.loadedMs }))),
        button("Delete", () => app.showDialog(h(DeleteDialog, { app, db, entry })), true),
      ),
    ),
    loadingState(app, result),
    entry === null && placeholder(formatAbsence(revision, readRevision)),
    entry && [metadata(app, entry, result.loadedMs, !revision), jobLine(app, db, entry), h(Value, { entry })],
    history[0]?.entries[0] && historyList(route, history, viewed),
  );
}

/**
 * Says that a key was not found.
 * @param {number | undefined} revision the one that the user asked for
 * @param {number | undefined} readRevision a later one if `revision` has been compacted
 */
function formatAbsence(revision, readRevision) {
  if (!revision) return "This key does not exist.";
  if (readRevision === revision) return `This key did not exist at revision ${revision}.`;
  return `Revision ${revision} has been compacted. This key has no value at revision ${readRevision}.`;
}

/**
 * Loads a key's history, newest first. If that page does not reach the route's revision, a second one starts
 * there.
 * @param {Route & { key: Key }} route @param {AbortSignal} signal
 */
async function loadHistory({ db, key, revision }, signal) {
  /** @param {number} limit @param {number} [revision] @returns {Promise<HistoryPage>} */
  const read = (limit, revision) =>
    request(formatKeyPath("history", toParameter(key), { db, revision, limit, preview: PREVIEW_LENGTH }), {
      signal,
    });
  const newest = await read(revision ? MAX_NEWER_ITEMS : HISTORY_ITEMS);
  const isComplete = !revision || !newest.more || Number(newest.entries.at(-1)?.mod_revision) <= revision;
  return isComplete ? [newest] : [newest, await read(HISTORY_ITEMS, revision)];
}

/** @param {App} app @param {Entry} entry @param {number | undefined} loadedMs @param {boolean} isCurrent */
function metadata({ identity }, entry, loadedMs, isCurrent) {
  const text = formatExpiry(entry, loadedMs);
  const hasLink = entry.lease && !findNeededToken(identity, "Leases");
  const expiry = hasLink ? h("a", { href: `#/leases?id=${entry.lease}` }, text) : text;
  const facts = {
    Version: h("code", null, entry.version),
    ...entry.mod_revision !== null && { Revision: entry.mod_revision },
    ...isCurrent && { Expires: expiry },
  };
  return h(
    "dl",
    null,
    Object.entries(facts).map(([name, value]) => h("div", null, h("dt", null, name), h("dd", null, value))),
  );
}

/** Scrolls a list so that this item is at its bottom or above. @param {HTMLElement | null} item */
function reveal(item) {
  const list = item?.parentElement;
  if (item && list) {
    list.scrollTop += item.getBoundingClientRect().bottom - list.getBoundingClientRect().bottom;
  }
}

/** @param {Route} route @param {HistoryPage[]} pages @param {Entry | undefined} viewed */
function historyList(route, pages, viewed) {
  /** @param {Entry} entry */
  const item = (entry) => {
    const { mod_revision, deleted, preview, time } = entry;
    const revision = mod_revision ?? 0;
    const isViewed = entry === viewed;
    return h(
      "li",
      { key: revision, ref: isViewed && route.revision ? reveal : null },
      h(
        "a",
        { href: formatLink({ ...route, revision }), "aria-current": isViewed },
        h("small", null, `Revision ${revision}${time ? `, ${timeOfDay(Date.parse(time))}` : ""}`),
        " ",
        deleted ? h("i", null, "deleted") : h("code", null, preview),
        entry === pages[0]?.entries[0] && [" ", h("small", null, "latest")],
      ),
    );
  };
  const items = pages.flatMap(({ entries, more }) => {
    const href = formatLink({ ...route, revision: Number(entries.at(-1)?.mod_revision) - 1 });
    return [...entries.map(item), more && h("li", { key: href }, h("a", { href }, "Older revisions…"))];
  });
  return [h("h3", null, "History"), h("ol", { class: "items history", "aria-label": "History" }, items)];
}
