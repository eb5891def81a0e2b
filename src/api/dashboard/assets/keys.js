/**
 * The key browser: databases, folders and search. Its whole state is in the URL.
 *
 * @module
 */
import { h } from "preact";
import { request, useLiveData, withQuery } from "./api.js";
import { Editor } from "./editor.js";
import { POLL_MS } from "./inventory.js";
import { KeyDetails } from "./key_details.js";
import { duration, pluralize, size } from "./format.js";
import {
  formatDatabase,
  formatKey,
  formatLink,
  formatRelative,
  listPrefixes,
  parseKey,
  startsWith,
  toParameter,
  toSearchedKey,
} from "./key_format.js";
import { computeTtlMs, readWithinHistory } from "./values.js";
import { button, loadingState, placeholder, readForm } from "./widgets.js";
/** @import { Database, Entry, Key } from "../api_types.ts" */
/** @import { Route } from "./key_format.js" */
/** @import { App } from "./widgets.js" */

/** @typedef {{ entries: Entry[], folders: Key[], cursor?: string }} Page */

const PAGE_ITEMS = 100;
/**
 * The most list requests that are made to fill one page of the key browser. A search may need several,
 * because each request examines at most 10,000 keys.
 */
const MAX_REQUESTS_PER_PAGE = 10;

/** @param {App} app */
export function Keys(app) {
  const result = useLiveData("databases", {
    load: (signal) => request("databases", { signal }),
    pollMs: POLL_MS,
    paused: app.paused,
  });
  return result.data ? h(Browser, { app, databases: result.data.databases }) : loadingState(app, result);
}

/** @param {{ app: App, databases: Database[] }} props */
function Browser({ app, databases }) {
  const reports = new Map(databases.map((report) => [report.db ?? "", report]));
  const scopes = app.identity.scopes?.map(({ db, prefix }) => ({ db: db ?? "", prefix }));
  const route = app.query.size === 0 && scopes?.[0]
    ? /** @type {Route} */ (scopes[0])
    : parseRoute(app.query);
  const oldest = reports.get(route.db)?.history?.compacted_revision ?? 0;
  const { db, prefix, key, revision } = route;
  const listId = formatLink({ ...route, key: undefined });
  const result = useLiveData(listId, {
    load: (signal) => readWithinHistory(route, (route) => loadPage(route, signal), signal),
    watch: revision ? undefined : withQuery("watch", { ...selectRange(route), preview: 1 }),
    paused: app.paused,
  });
  const roots = scopes ??
    [...new Set(["", ...reports.keys(), db])].map((db) => ({ db, prefix: parseKey(db, "") }));
  const root = roots.find((root) => root.db === db && startsWith(prefix, root.prefix));
  const canWrite = app.identity.role !== "read" && !revision && !app.paused;
  return [
    h(
      "nav",
      { class: "databases", "aria-label": "Databases" },
      roots.map((one) => databaseLink(one, reports.get(one.db), one === root)),
    ),
    revision && h(
      "p",
      { class: "notice" },
      revision < oldest && `Revision ${revision} has been compacted. `,
      `You are viewing revision ${Math.max(revision, oldest)}, which is read-only. `,
      h("a", { href: formatLink({ ...route, revision: undefined }) }, "Return to the latest"),
    ),
    h(
      "div",
      { class: key ? "browser has-key" : "browser" },
      h(
        "section",
        { class: "card listing", "aria-label": "Keys" },
        h(
          "div",
          { class: "toolbar" },
          breadcrumbs(route, root ?? route),
          canWrite &&
            button(
              "New key",
              () => app.showDialog(h(Editor, { app, route, databases: [...reports.keys()] })),
            ),
        ),
        searchForm(route, reports.get(db)),
        loadingState(app, result),
        result.data && listing(route, result.data, result.loadedMs),
        result.data && reports.get(db)?.history && historyOffer(route, result.data),
      ),
      key
        ? h(KeyDetails, { app, route: { ...route, key }, canWrite })
        : h("div", { class: "card details" }, placeholder("Select a key to see its value.")),
    ),
  ];
}

/** @param {URLSearchParams} query @returns {Route} */
function parseRoute(query) {
  const { db = "", prefix = "", key, search, cursor, revision } = Object.fromEntries(query);
  return {
    db,
    prefix: parseKey(db, prefix),
    key: key && parseKey(db, key),
    search,
    cursor,
    revision: Number(revision) || undefined,
  };
}

/** @param {Route} route */
function selectRange({ db, prefix }) {
  const { text, key_encoding } = toParameter(prefix);
  return { db, prefix: text, key_encoding };
}

/** @param {Route} route @param {AbortSignal} signal */
async function loadPage(route, signal) {
  const { search, revision } = route;
  const parameters = { ...selectRange(route), search, at: revision, delimiter: !search && "/" };
  /** @type {Page} */
  const page = { entries: [], folders: [], cursor: route.cursor };
  for (let requests = 0, limit = PAGE_ITEMS; requests < MAX_REQUESTS_PER_PAGE && limit > 0; requests++) {
    const path = withQuery("kv", { ...parameters, limit, cursor: page.cursor });
    const { entries, folders, cursor } = await request(path, { signal });
    page.entries.push(...entries);
    page.folders.push(...folders);
    page.cursor = cursor;
    limit -= entries.length + folders.length;
    if (cursor === null) break;
  }
  return page;
}

/** @param {Route} root a database, or one of the token's scopes */
function formatRoot({ db, prefix }) {
  return `${formatDatabase(db)}${listPrefixes(prefix).length === 0 ? "" : ` under ${formatKey(prefix)}`}`;
}

/** @param {Route} root @param {Database | undefined} report @param {boolean} isCurrent */
function databaseLink(root, report, isCurrent) {
  const { keys = null, bytes, history } = report ?? {};
  const details = [
    keys !== null && pluralize(keys, "key", "keys"),
    bytes && size(bytes),
    history && "history",
  ];
  const href = formatLink(root);
  return h(
    "a",
    { key: href, href, "aria-current": isCurrent },
    formatRoot(root),
    " ",
    h("small", null, details.filter(Boolean).join(" · ")),
  );
}

/** @param {Route} route @param {Route} root */
function breadcrumbs({ db, prefix, revision }, root) {
  const path = [root.prefix, ...listPrefixes(prefix).filter((folder) => !startsWith(root.prefix, folder))];
  const links = path.map((prefix, at) => {
    const name = at === 0 ? formatRoot(root) : formatRelative(prefix, path[at - 1] ?? "");
    return h("li", null, h("a", { href: formatLink({ db, prefix, revision }) }, name));
  });
  return h("nav", { class: "breadcrumbs", "aria-label": "Folder" }, h("ol", null, links));
}

/** @param {Route} route @param {Database | undefined} report */
function searchForm(route, report) {
  const history = report?.history;
  /** @param {SubmitEvent} event */
  const onSubmit = (event) => {
    const { search, revision } = readForm(event);
    location.hash = formatLink({ ...route, search, revision: Number(revision), cursor: undefined });
  };
  const label = "Search keys";
  return h(
    "form",
    { key: formatLink({ ...route, key: undefined }), role: "search", onSubmit },
    h("input", {
      type: "search",
      name: "search",
      defaultValue: route.search,
      placeholder: label,
      "aria-label": label,
      autocapitalize: "off",
    }),
    history && h("input", {
      type: "number",
      name: "revision",
      min: 1,
      defaultValue: route.revision,
      placeholder: `Revision ${history.revision}`,
      "aria-label": "Revision",
    }),
    h("button", { class: "quiet" }, "Search"),
  );
}

/**
 * A link to the history of the key that a search names, unless the search found that key.
 * @param {Route} route @param {Page} page
 */
function historyOffer(route, { entries }) {
  if (!route.search) return null;
  const key = toSearchedKey(route);
  return !entries.some((entry) => formatKey(entry.key) === formatKey(key)) && h(
    "p",
    { class: "aside" },
    "Was it deleted? ",
    h("a", { href: formatLink({ ...route, key }) }, "Open the history of ", h("code", null, formatKey(key))),
  );
}

/** @param {Route} route @param {Page} page @param {number | undefined} loadedMs */
function listing(route, { entries, folders, cursor }, loadedMs) {
  const { db, prefix, search, revision } = route;
  /** @param {"folder" | "key"} kind @param {Key} key @param {Route} target @param {string} [note] */
  const item = (kind, key, target, note) => {
    const href = formatLink(target);
    const props = { href, class: kind, "aria-current": href === formatLink(route) };
    return h(
      "li",
      { key: href },
      h("a", props, h("code", null, formatRelative(key, prefix)), " ", h("small", null, note)),
    );
  };
  const items = [
    ...folders.map((prefix) => item("folder", prefix, { db, prefix, revision })),
    ...entries.map((entry) => {
      const ttlMs = computeTtlMs(entry, loadedMs);
      const note = entry.lease ? `lease ${entry.lease}` : ttlMs < Infinity ? `TTL ${duration(ttlMs)}` : "";
      return item("key", entry.key, { ...route, key: entry.key }, note);
    }),
  ];
  const emptyText = !search
    ? "There are no keys here."
    : cursor
    ? "No matches so far."
    : "No key in this folder matches.";
  const counts = [
    folders.length > 0 && pluralize(folders.length, "folder", "folders"),
    entries.length > 0 && pluralize(entries.length, "key", "keys"),
  ];
  return [
    items.length === 0 ? placeholder(emptyText) : h("ul", { class: "items" }, items),
    h(
      "div",
      { class: "toolbar" },
      h("small", null, counts.filter(Boolean).join(", ")),
      route.cursor && h("a", { href: formatLink({ ...route, cursor: undefined }) }, "First page"),
      cursor && h("a", { href: formatLink({ ...route, cursor }) }, search ? "Search further" : "Next page"),
    ),
  ];
}
