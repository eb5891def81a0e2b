/**
 * The selected key: its value, version, expiry and history.
 *
 * @module
 */
import { h } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { request, useLiveData } from "./api.js";
import { DeleteDialog, Editor, RestoreDialog } from "./editor.js";
import { duration, timeOfDay } from "./format.js";
import { formatKey, formatKeyPath, formatLink } from "./key_format.js";
import { computeTtlMs, readEntry, Value } from "./values.js";
import { button, loadingState, placeholder } from "./widgets.js";
/** @import { Entry, Key } from "../api_types.ts" */
/** @import { Route } from "./key_format.js" */
/** @import { App } from "./widgets.js" */

const HISTORY_PAGE = { limit: 20, preview: 80 };

/** @param {{ app: App, route: Route & { key: Key }, canWrite: boolean }} props */
export function KeyDetails({ app, route, canWrite }) {
  const { db, key, revision } = route;
  const id = formatKeyPath("history", key, { db, revision, ...HISTORY_PAGE });
  const result = useLiveData(id, {
    load: (signal) =>
      Promise.all([
        readEntry(route, signal),
        request(id, { signal }).catch((error) => error.reason === "noHistory" ? null : Promise.reject(error)),
        revision ? readEntry({ db, key }, signal) : null,
      ]),
    watch: revision ? undefined : formatKeyPath("watch", key, { db, preview: 1 }),
    paused: app.paused,
  });
  const [entry, history, current = null] = result.data ?? [];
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
      revision && entry && entry.version !== current?.version && app.identity.role !== "read" &&
        !app.paused &&
        button(
          "Restore this value",
          () =>
            app.showDialog(
              h(RestoreDialog, {
                app,
                route,
                entry: { ...entry, leased: history?.entries[0]?.leased },
                current,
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
    entry === null &&
      placeholder(revision ? `This key did not exist at revision ${revision}.` : "This key does not exist."),
    entry && [metadata(entry, result.loadedMs, !revision), h(Value, { entry })],
    history?.entries.length > 0 && historyList(route, history),
  );
}

/** @param {Entry} entry @param {number | undefined} loadedMs @param {boolean} isCurrent */
function metadata(entry, loadedMs, isCurrent) {
  const ttlMs = computeTtlMs(entry, loadedMs);
  const expiry = entry.lease
    ? h("a", { href: `#/leases?id=${entry.lease}` }, `With lease ${entry.lease}`)
    : ttlMs < Infinity
    ? `Within ${duration(ttlMs)}`
    : "Never";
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

/** @param {Route} route @param {{ entries: Entry[], more: boolean }} history */
function historyList(route, { entries, more }) {
  const items = entries.map(({ mod_revision, deleted, preview, time }) => {
    const revision = mod_revision ?? 0;
    const value = deleted ? h("i", null, "deleted") : h("code", null, preview);
    const href = formatLink({ ...route, revision });
    const label = `Revision ${revision}${time ? `, ${timeOfDay(Date.parse(time))}` : ""}`;
    return h("li", { key: revision }, h("a", { href }, h("small", null, label), " ", value));
  });
  const older = formatLink({ ...route, revision: (entries.at(-1)?.mod_revision ?? 0) - 1 });
  return [
    h("h3", null, "History"),
    h("ol", { class: "items history", "aria-label": "History" }, items),
    more && h("a", { href: older }, "Older revisions"),
  ];
}
