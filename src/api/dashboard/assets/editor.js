/**
 * Dialogs that create, edit and delete a key. Every write is conditional on the version that the user has
 * seen.
 *
 * @module
 */
import { h } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { ApiError, request } from "./api.js";
import { withDatabase } from "./format.js";
import {
  findFolder,
  formatDatabase,
  formatKey,
  formatKeyPath,
  formatLink,
  hasPlainKeys,
  isMisleadingName,
  parseKey,
  parseNewKey,
  startNewKey,
  toParameter,
  tryParseJson,
} from "./key_format.js";
import { outcomeWarning } from "./outcomes.js";
import { computeTtlMs, formatExpiry, readEntry, toEditable, toUpload, Value, VALUE_TYPES } from "./values.js";
import { ActionDialog, field } from "./widgets.js";
/** @import { Entry, Key } from "../api_types.ts" */
/** @import { Route } from "./key_format.js" */
/** @import { Upload } from "./values.js" */
/** @import { App } from "./widgets.js" */

/** @typedef {{ ttl?: string, expires_at?: string | null, keep_expiry?: boolean }} Expiry of a put */

/** The longest TTL that a node accepts: 3,650 days. */
const MAX_TTL_SECONDS = 315_360_000;

const LOSSY = "has undefined, -0 or a shared object, which saving it as JSON would change";

/** @param {Event} event */
const readInput = (event) => /** @type {HTMLInputElement} */ (event.target).value;

/**
 * Hook for a write that is conditional on the version of `entry`, or without `entry` on the key's absence.
 * After a conflict, it provides a notice with the current value and expiry, and makes the next attempt
 * conditional on that value's version.
 * @param {Entry | undefined} entry
 */
function useConditionalWrite(entry) {
  const [conflict, setConflict] = useState(/** @type {{ current: Entry | null } | null} */ (null));
  const current = conflict ? conflict.current : entry;
  const unconfirmed = useRef(/** @type {{ write: string, id: string } | undefined} */ (undefined));
  /**
   * @param {string} db @param {Key} key
   * @param {(Upload & Expiry) | null} put null deletes the key
   * @returns {Promise<"done" | "changed" | "missing">} the last two are conflicts
   */
  const commit = async (db, key, put, keyInUrl = toParameter(key)) => {
    const { body, ...parameters } = put ?? {};
    const path = formatKeyPath("kv", keyInUrl, { db, ...parameters });
    // A write that is sent again would fail its own condition. A proxy may do that, and so may the user after
    // a lost response, so the same write keeps its idempotency key until its outcome is known.
    const write = JSON.stringify([path, body]);
    if (unconfirmed.current?.write !== write) {
      unconfirmed.current = { write, id: crypto.getRandomValues(new Uint32Array(4)).join("-") };
    }
    try {
      await request(path, {
        method: put ? "PUT" : "DELETE",
        headers: {
          ...current ? { "if-match": `"${current.version}"` } : { "if-none-match": "*" },
          "idempotency-key": unconfirmed.current.id,
        },
        body,
      });
      return "done";
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error.outcome !== "unknown" || error.status === 412) unconfirmed.current = undefined;
      if (error.status !== 412) throw error;
      const current = await readEntry({ db, key });
      setConflict({ current });
      return current ? "changed" : "missing";
    }
  };
  const problem = !conflict?.current
    ? "no longer exists."
    : `${entry ? "has changed since you opened it" : "already exists"}. It is now:`;
  const notice = conflict && h(
    "div",
    { class: "notice", role: "alert" },
    h("p", null, h("b", null, "Conflict: nothing was written."), ` This key ${problem}`),
    conflict.current && valueAndExpiry(conflict.current),
  );
  return { commit, notice, current, clearConflict: () => setConflict(null) };
}

/** @param {Entry} entry */
function valueAndExpiry(entry) {
  return [h(Value, { entry }), h("p", null, `Expires: ${formatExpiry(entry)}`)];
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
  const { commit, notice, current } = useConditionalWrite(entry);
  const run = async () => {
    const outcome = await commit(db, key, null);
    if (outcome === "missing") return `Nothing was deleted: ${formatKey(key)} was already gone.`;
    return outcome === "done" ? `Deleted ${formatKey(key)}.` : undefined;
  };
  return h(
    ActionDialog,
    {
      app,
      run,
      title: `Delete ${withDatabase(formatKey(key), db)}?`,
      label: notice ? "Delete anyway" : "Delete",
      destructive: true,
    },
    h("p", null, "The key is deleted on all nodes. Only history or a backup can bring it back."),
    outcomeWarning(current, "delete"),
    notice,
  );
}

/**
 * A dialog that restores a key's past value, `entry`, by writing it as a new version. The value gets its
 * original deadline, unless the key is now attached to a lease.
 * @param {{ app: App, route: Route, entry: Entry, latest: Entry | null }} props
 */
export function RestoreDialog({ app, route, entry, latest }) {
  const { key, expires_at } = entry;
  const { commit, notice, current } = useConditionalWrite(latest ?? undefined);
  const [hadExpired] = useState(computeTtlMs(entry) === 0);
  const lease = current?.lease;
  const lostExpiry = !lease && (entry.leased ? "was attached to a lease" : hadExpired && "has expired");
  const deadline = lease || lostExpiry ? null : expires_at;
  const run = async () => {
    // Fail if the value expired while the dialog was open. Writing it with its past expiry time would delete
    // the key.
    if (deadline && computeTtlMs(entry) === 0) throw new Error("this value has just expired");
    const put = { ...toUpload(entry), expires_at: deadline, keep_expiry: Boolean(lease) };
    if (await commit(route.db, key, put) !== "done") return undefined;
    location.hash = formatLink({ ...route, revision: undefined });
    return `Restored ${formatKey(key)}.`;
  };
  const label = notice ? "Overwrite" : lostExpiry ? "Restore without expiry" : "Restore";
  const expiry = lease ? `keeps lease ${lease}` : deadline ? `still expires at ${deadline}` : "never expires";
  const title = `Restore ${withDatabase(formatKey(key), route.db)}?`;
  return h(
    ActionDialog,
    { app, run, label, title, destructive: label !== "Restore" },
    h("p", null, `Its value of revision ${entry.mod_revision} is written as a new version, which ${expiry}.`),
    outcomeWarning(current, "overwrite"),
    lostExpiry && h("p", { class: "notice" }, `This value ${lostExpiry}.`),
    notice ??
      (current && h("div", null, h("p", null, "It replaces the current value:"), valueAndExpiry(current))),
  );
}

/**
 * Hook for the editor's expiry fields. Until the user changes them, they show the stored key's expiry, and a
 * save keeps it. If the key has disappeared, a save gives it the expiry that it was last seen with, and says
 * so.
 *
 * @param {Entry | undefined} entry the key as it was opened, at the Unix time `loadedMs`
 * @param {Entry | null | undefined} current
 * @param {number | undefined} loadedMs
 */
function useExpiry(entry, current, loadedMs) {
  const lastSeen = useRef(entry);
  const shown = lastSeen.current = current ?? lastSeen.current;
  const storedTtl = useMemo(() => {
    const ttlMs = shown && !shown.lease
      ? computeTtlMs(shown, shown === entry ? loadedMs : undefined)
      : Infinity;
    return ttlMs < Infinity ? `${Math.ceil(ttlMs / 1_000) || 1}` : "";
  }, [shown]);
  const [typedTtl, setTtl] = useState(/** @type {string | undefined} */ (undefined));
  const [detachedLease, detach] = useState(/** @type {number | null} */ (null));
  const ttl = typedTtl ?? storedTtl;
  const lease = current?.lease;
  const detaches = Boolean(lease) && (ttl !== "" || lease === detachedLease);
  const isKept = Boolean(current) && ttl === storedTtl && !detaches;
  const deadline = ttl === storedTtl && shown && computeTtlMs(shown) > 0 ? shown.expires_at : null;
  const newExpiry = deadline ? `expires at ${deadline}` : ttl ? `expires in ${ttl} s` : "never expires";
  return {
    /** @type {Expiry} */
    expiry: isKept
      ? { keep_expiry: true }
      : deadline
      ? { expires_at: deadline }
      : { ttl: ttl && `${Number(ttl)}s` },
    ttlField: field("TTL in seconds", {
      type: "number",
      min: 1,
      // A stored expiry time can be further away than any TTL.
      max: typedTtl === undefined ? undefined : MAX_TTL_SECONDS,
      value: ttl,
      placeholder: lease && !detaches ? `With lease ${lease}` : "Never expires",
      onInput: (/** @type {Event} */ event) =>
        setTtl(readInput(event) === storedTtl ? undefined : readInput(event)),
    }, isKept && ttl ? "Unchanged: the key keeps its expiry time" : undefined),
    leaseField: lease
      ? h(
        "label",
        null,
        h("input", {
          type: "checkbox",
          checked: detaches,
          disabled: ttl !== "",
          onInput: () => detach(detaches ? null : lease),
        }),
        ` Detach the key from lease ${lease}`,
      )
      : shown && !current &&
        h(
          "p",
          { class: "notice" },
          `The key is created again${shown.lease ? `, without lease ${shown.lease},` : ""} and ${newExpiry}.`,
        ),
  };
}

/**
 * Hook for the fields that name a new key. They show the key as it will be saved.
 * @param {Route} route @param {readonly string[]} databases the names of those that exist
 * @param {() => void} onInput
 */
function useNewKey(route, databases, onInput) {
  const start = startNewKey(route.prefix);
  const [name, setName] = useState(start.text);
  const [db, setDb] = useState(route.db);
  useLayoutEffect(() => {
    const input = /** @type {HTMLInputElement | null} */ (document.querySelector("dialog [name=key]"));
    input?.setSelectionRange(start.caret, start.caret);
  }, []);
  const key = parseKey(db, name);
  const isNewDatabase = db !== "" && !databases.includes(db);
  const checkKey = () => {
    // A token's scope, such as `config`, need not be a folder.
    const isFolder = typeof route.prefix !== "string" || /(^|\/)$/.test(route.prefix);
    if (name === start.text && isFolder) throw new Error("the key has no name yet; add one to its folder");
    if (isNewDatabase && isMisleadingName(db)) {
      throw new Error(
        `the database ${formatDatabase(db)} would look like another one; ` +
          "remove its extra spaces or invisible characters, or leave the field empty for plain keys",
      );
    }
    return parseNewKey(db, name);
  };
  const syntax = hasPlainKeys(db) ? 'Text, or {"hex": "00ff"}' : 'A tuple: ["users", 1] or users/ada';
  const fields = h(
    "div",
    { class: "fields", onInput },
    field("Key", {
      name: "key",
      required: true,
      value: name,
      onInput: (/** @type {Event} */ event) => setName(readInput(event)),
    }, name === start.text || name === "" ? syntax : `Saved as ${formatKey(key)}`),
    field("Database", {
      value: db,
      onInput: (/** @type {Event} */ event) => setDb(readInput(event)),
    }, isNewDatabase ? "Saving creates this database" : "Leave it empty for plain keys"),
  );
  return { db, key, checkKey, fields };
}

/**
 * Edits `entry`, or creates a key if there is none.
 * @param {{ app: App, route: Route, entry?: Entry, loadedMs?: number, databases?: string[] }} props
 */
export function Editor({ app, route, entry, loadedMs, databases = [] }) {
  const { commit, notice, current, clearConflict } = useConditionalWrite(entry);
  const json = useJsonWarning(current);
  const { expiry, ttlField, leaseField } = useExpiry(entry, current, loadedMs);
  const newKey = useNewKey(route, databases, clearConflict);
  const { db } = newKey;
  const key = entry?.key ?? newKey.key;
  const [initial] = useState(() => entry && toEditable(entry));
  const [chosenType, setType] = useState(initial?.type);
  const type = chosenType ?? (hasPlainKeys(db) ? "Text (UTF-8 bytes)" : "JSON");
  const isLossy = entry?.lossy === true && type === "JSON";
  /** @param {Record<string, string>} fields */
  const run = async ({ text = "" }) => {
    const keyInUrl = entry ? toParameter(key) : newKey.checkKey();
    if (type === "Text (UTF-8 bytes)" && !json.check(text)) return undefined;
    const isUnedited = entry && type === initial?.type && text === initial.text;
    if (text && text === initial?.text && type.includes("hex") !== initial.type.includes("hex")) {
      throw new Error(`the type does not convert the text; rewrite it, or choose ${initial.type} again`);
    }
    if (isLossy && !isUnedited) throw new Error(`this value ${LOSSY}; edit it from a JavaScript program`);
    const value = isUnedited ? toUpload(entry) : VALUE_TYPES[type](text, db);
    if (await commit(db, key, { ...value, ...expiry }, keyInUrl) !== "done") return undefined;
    if (!entry) location.hash = formatLink({ db, key, prefix: findFolder(app.identity, db, key) });
    return `Saved ${formatKey(key)}.`;
  };
  const onType = (/** @type {Event} */ event) => setType(/** @type {typeof type} */ (readInput(event)));
  const label = `${notice ? "Overwrite" : "Save"}${json.warning ? " anyway" : ""}`;
  const title = entry ? `Edit ${withDatabase(formatKey(key), db)}` : "New key";
  return h(
    ActionDialog,
    { app, run, title, label, destructive: label !== "Save", subject: { db, key } },
    !entry && newKey.fields,
    outcomeWarning(current, "overwrite"),
    isLossy && h("p", { class: "notice" }, `Only the expiry can be edited: this value ${LOSSY}.`),
    h(
      "label",
      { class: "field" },
      "Value",
      h("textarea", {
        name: "text",
        rows: notice ? 4 : 9,
        spellcheck: false,
        defaultValue: initial?.text,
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
      ttlField,
    ),
    leaseField,
    json.warning,
    notice,
  );
}
