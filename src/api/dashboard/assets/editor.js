/**
 * Dialogs that create, edit and delete a key. Every write is conditional on the version that the user has
 * seen.
 *
 * @module
 */
import { h } from "preact";
import { useState } from "preact/hooks";
import { ApiError, request, withQuery } from "./api.js";
import {
  formatKey,
  formatLink,
  hasPlainKeys,
  listPrefixes,
  parseKey,
  startsWith,
  toTypedKey,
  tryParseJson,
} from "./key_format.js";
import { computeTtlMs, readEntry, toEditable, Value, VALUE_TYPES } from "./values.js";
import { ActionDialog, field } from "./widgets.js";
/** @import { Entry, Key } from "../api_types.ts" */
/** @import { Route } from "./key_format.js" */
/** @import { App } from "./widgets.js" */

/**
 * Hook for a write that is conditional on the version of `entry`, or without `entry` on the key's absence.
 * After a conflict, it provides a notice with the current value, and makes the next attempt conditional on
 * that value's version.
 * @param {Entry | undefined} entry
 */
function useConditionalWrite(entry) {
  const [conflict, setConflict] = useState(/** @type {{ current: Entry | null } | null} */ (null));
  const current = conflict ? conflict.current : entry;
  /**
   * @param {string} db @param {Key} key @param {object} write @returns {Promise<boolean>} false on a conflict
   */
  const commit = async (db, key, write) => {
    const checks = [{ key: "set" in write ? write.set : key, version: current?.version ?? null }];
    try {
      await request(withQuery("txn", { db }), { method: "POST", json: { checks, writes: [write] } });
      return true;
    } catch (error) {
      if (!(error instanceof ApiError && error.status === 412)) throw error;
      setConflict({ current: await readEntry({ db, key }) });
      return false;
    }
  };
  const problem = !conflict?.current
    ? "no longer exists."
    : `${entry ? "has changed since you opened it" : "already exists"}. Its value is now:`;
  const notice = conflict && h(
    "div",
    { class: "notice", role: "alert" },
    h("p", null, h("b", null, "Conflict: nothing was written."), ` This key ${problem}`),
    conflict.current && h(Value, { entry: conflict.current }),
  );
  return { commit, notice, current, clearConflict: () => setConflict(null) };
}

/**
 * Hook that warns before a stored JSON value is replaced with text that is not JSON, which the value's
 * readers could not parse. The first attempt to save is held back, and a second one goes through.
 * @param {Entry | null | undefined} current
 */
function useJsonWarning(current) {
  const [problem, setProblem] = useState("");
  const wasJson = current?.json !== undefined ||
    typeof current?.value === "string" && tryParseJson(current.value) !== undefined;
  /** @param {string} text @returns {boolean} whether the text may be saved */
  const check = (text) => {
    try {
      if (wasJson && !problem) JSON.parse(text);
      return true;
    } catch (error) {
      setProblem(/** @type {Error} */ (error).message);
      return false;
    }
  };
  const warning = wasJson && problem &&
    h(
      "p",
      { class: "notice", role: "alert" },
      h("b", null, "Not saved: the stored value is JSON, but this text is not."),
      ` ${problem}`,
    );
  return { check, warning, clear: () => setProblem("") };
}

/** @param {{ app: App, db: string, entry: Entry }} props */
export function DeleteDialog({ app, db, entry }) {
  const { key } = entry;
  const { commit, notice } = useConditionalWrite(entry);
  const run = async () => await commit(db, key, { delete: key }) ? `Deleted ${formatKey(key)}.` : undefined;
  return h(
    ActionDialog,
    {
      app,
      run,
      title: `Delete ${formatKey(key)}?`,
      label: notice ? "Delete anyway" : "Delete",
      destructive: true,
    },
    h("p", null, "The key is deleted on all nodes. Only history or a backup can bring it back."),
    notice,
  );
}

/**
 * A dialog that restores a key's past value, `entry`, by writing it as a new version.
 * @param {{ app: App, route: Route, entry: Entry, current: Entry | null }} props
 */
export function RestoreDialog({ app, route, entry, current }) {
  const { key, value, json, u64, v8, expires_at } = entry;
  const { commit, notice } = useConditionalWrite(current ?? undefined);
  const [lostExpiry] = useState(
    entry.leased ? "was attached to a lease" : computeTtlMs(entry) === 0 && "has expired",
  );
  const run = async () => {
    // Fail if the value expired while the dialog was open. Writing it with its past expiry time would delete
    // the key.
    if (!lostExpiry && computeTtlMs(entry) === 0) throw new Error("this value has just expired");
    if (
      !await commit(route.db, key, {
        set: key,
        value,
        json,
        u64,
        v8,
        ...!lostExpiry && expires_at && { expires_at },
      })
    ) {
      return undefined;
    }
    location.hash = formatLink({ ...route, revision: undefined });
    return `Restored ${formatKey(key)}.`;
  };
  const label = notice ? "Overwrite" : lostExpiry ? "Restore without expiry" : "Restore";
  return h(
    ActionDialog,
    { app, run, label, title: `Restore ${formatKey(key)}?`, destructive: label !== "Restore" },
    h(
      "p",
      null,
      `Its value at revision ${route.revision} is written as a new version.`,
      expires_at && !lostExpiry && ` It still expires at ${expires_at}.`,
    ),
    lostExpiry &&
      h("p", { class: "notice" }, `This value ${lostExpiry}. If you restore it, it will never expire.`),
    notice ?? (current && [h("p", null, "It replaces the current value:"), h(Value, { entry: current })]),
  );
}

/**
 * Edits `entry`, or creates a key if there is none.
 * @param {{ app: App, route: Route, entry?: Entry, loadedMs?: number }} props
 */
export function Editor({ app, route, entry, loadedMs }) {
  const { commit, notice, current, clearConflict } = useConditionalWrite(entry);
  const json = useJsonWarning(current);
  const [db, setDb] = useState(route.db);
  const [initial] = useState(() => {
    const ttlMs = entry && !entry.lease ? computeTtlMs(entry, loadedMs) : Infinity;
    return { ...entry && toEditable(entry), ttl: ttlMs < Infinity ? `${Math.ceil(ttlMs / 1_000) || 1}` : "" };
  });
  const [chosenType, setType] = useState(initial.type);
  const type = chosenType ?? (hasPlainKeys(db) ? "Text (UTF-8 bytes)" : "JSON");
  /** @param {Record<string, string>} fields */
  const run = async ({ name = "", text = "", ttl }) => {
    if (type === "Text (UTF-8 bytes)" && !json.check(text)) return undefined;
    const key = entry?.key ?? parseKey(db, name);
    // Keep the original expiry time only if the TTL field is unedited and the stored key still expires then.
    // If another client has changed the expiry, the original time may have passed, and saving with it would
    // delete the key.
    const expiry = ttl === initial.ttl && entry?.expires_at && entry.expires_at === current?.expires_at
      ? { expires_at: entry.expires_at }
      : ttl && { ttl_ms: Number(ttl) * 1_000 };
    const write = { set: entry?.key ?? toTypedKey(db, name), ...VALUE_TYPES[type](text, db), ...expiry };
    if (!await commit(db, key, write)) return undefined;
    if (!entry) location.hash = formatLink({ db, key, prefix: findFolder(app, db, key) });
    return `Saved ${formatKey(key)}.`;
  };
  const readInput = (/** @type {Event} */ event) => /** @type {HTMLInputElement} */ (event.target).value;
  const onType = (/** @type {Event} */ event) => setType(/** @type {typeof type} */ (readInput(event)));
  const keyHint = hasPlainKeys(db) ? 'Text, or {"hex": "00ff"}' : 'A tuple: ["users", 1] or users/ada';
  const label = notice
    ? (json.warning ? "Overwrite anyway" : "Overwrite")
    : json.warning
    ? "Save anyway"
    : current?.lease
    ? "Save without lease"
    : "Save";
  const title = entry ? `Edit ${formatKey(entry.key)}` : "New key";
  return h(
    ActionDialog,
    { app, run, title, label, destructive: label !== "Save" },
    !entry && h(
      "div",
      { class: "fields", onInput: clearConflict },
      field("Key", { name: "name", required: true, defaultValue: formatKey(route.prefix) }, keyHint),
      field("Database", {
        value: db,
        placeholder: "Plain keys",
        onInput: (/** @type {Event} */ event) => setDb(readInput(event)),
      }),
    ),
    h(
      "label",
      { class: "field" },
      "Value",
      h("textarea", {
        name: "text",
        rows: notice ? 4 : 9,
        spellcheck: false,
        defaultValue: initial.text,
        onInput: json.clear,
      }),
    ),
    h(
      "div",
      { class: "fields" },
      h(
        "label",
        { class: "field" },
        "Type",
        h(
          "select",
          { value: type, onInput: onType },
          Object.keys(VALUE_TYPES).map((name) => h("option", null, name)),
        ),
      ),
      field("TTL in seconds", {
        name: "ttl",
        type: "number",
        min: 1,
        defaultValue: initial.ttl,
        placeholder: "Never expires",
      }),
    ),
    json.warning,
    current?.lease && h("p", { class: "notice" }, `Saving detaches this key from lease ${current.lease}.`),
    notice,
  );
}

/**
 * The key's folder, or the token's scope if that is narrower.
 * @param {App} app
 * @param {string} db
 * @param {Key} key
 */
function findFolder({ identity }, db, key) {
  const folder = listPrefixes(key).at(-2) ?? parseKey(db, "");
  const scope = identity.scopes?.find((scope) => (scope.db ?? "") === db && startsWith(key, scope.prefix));
  return scope && !startsWith(folder, scope.prefix) ? scope.prefix : folder;
}
