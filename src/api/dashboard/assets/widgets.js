/**
 * Building blocks of the dashboard's views.
 *
 * @module
 */
import { createContext, h } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import { ApiError } from "./api.js";
import { mayRead } from "./key_format.js";
/** @import { ComponentChildren } from "preact" */
/** @import { Identity, Key, Overview } from "../api_types.ts" */

/**
 * @typedef {object} App what every view receives
 * @property {Identity} identity
 * @property {boolean} hasStore false with a custom state machine, and for a monitor, which may not read keys
 * @property {Overview} overview
 * @property {URLSearchParams} query the view's parameters in the URL
 * @property {boolean} paused whether the store cannot be read, for lack of a leader
 * @property {(dialog: ComponentChildren) => void} showDialog
 * @property {(message: string) => void} notify
 *
 * @typedef {object} Action
 * @property {string} title
 * @property {string} label of the submit button
 * @property {boolean} [destructive]
 * @property {{ db: string, key: Key }} [subject] the key whose data the dialog shows
 * @property {(fields: Record<string, string>) => Promise<string | undefined>} run resolves to a success
 *   message, or to undefined after a conflict, which keeps the dialog open
 */

/** Who is signed in. While that is undefined, a dialog with typed text stays hidden. */
export const SignedIn = createContext(/** @type {Identity | undefined} */ (undefined));

/** @param {string} name @param {string} title @param {ComponentChildren[]} children */
export function card(name, title, ...children) {
  return h("section", { class: `card ${name}`, "aria-label": title }, h("h2", null, title), ...children);
}

/** @param {string} label @param {() => unknown} onClick @param {boolean} destructive */
export function button(label, onClick, destructive = false) {
  return h(
    "button",
    { key: label, type: "button", class: destructive ? "quiet danger" : "quiet", onClick },
    label,
  );
}

/** @param {string} label @param {object} props @param {string} [hint] */
export function field(label, props, hint) {
  const input = h("input", { autocomplete: "off", autocapitalize: "off", spellcheck: false, ...props });
  return h("label", { class: "field" }, label, input, hint && h("small", null, hint));
}

/** @param {SubmitEvent} event @returns {Record<string, string>} */
export function readForm(event) {
  event.preventDefault();
  const fields = [...new FormData(/** @type {HTMLFormElement} */ (event.target))];
  return Object.fromEntries(fields.map(([name, value]) => [name, `${value}`]));
}

/**
 * A form that opens the link for what was typed.
 * @param {string} label @param {(text: string) => string | Promise<string>} toLink
 */
export function searchForm(label, toLink, defaultValue = "") {
  /** @param {SubmitEvent} event */
  const onSubmit = async (event) => location.hash = await toLink(readForm(event).text ?? "");
  return h(
    "form",
    { key: defaultValue, class: "id-search", role: "search", onSubmit },
    h("input", { type: "search", name: "text", defaultValue, placeholder: label, "aria-label": label }),
    h("button", { class: "quiet" }, "Find"),
  );
}

/** @param {string | undefined} text */
export function errorMessage(text) {
  return text
    ? h("p", { class: "notice error", role: "alert" }, text.replace(/^./, (first) => first.toUpperCase()))
    : null;
}

/** @param {string} text */
export function placeholder(text) {
  return h("p", { class: "placeholder" }, text);
}

/** @param {App} app @param {{ data?: unknown, error?: Error }} result */
export function loadingState({ paused }, { data, error }) {
  if (paused) return data === undefined && placeholder("Waiting for a leader…");
  return errorMessage(error?.message) ?? (data === undefined && placeholder("Loading…"));
}

/** A value with a second, smaller line. @param {ComponentChildren} value @param {ComponentChildren} detail */
export function detailed(value, detail) {
  return [value, " ", h("small", null, detail)];
}

/**
 * A table whose rows become labelled blocks on a narrow screen.
 *
 * @template Row
 * @param {readonly Row[]} rows
 * @param {(row: Row) => string | number} getKey
 * @param {Record<string, false | ((row: Row) => ComponentChildren)>} columns by heading; false omits one
 */
export function table(rows, getKey, columns) {
  const shown = Object.entries(columns).flatMap(([label, render]) => render ? [{ label, render }] : []);
  const cells = (/** @type {Row} */ row) =>
    shown.map(({ label, render }, at) =>
      at === 0 ? h("th", { scope: "row" }, render(row)) : h("td", { "data-label": label }, render(row))
    );
  return h(
    "table",
    { class: "table" },
    h(
      "thead",
      null,
      h("tr", null, shown.map(({ label }) => h("th", { scope: "col", "data-label": label }, label))),
    ),
    h("tbody", null, rows.map((row) => h("tr", { key: getKey(row) }, cells(row)))),
  );
}

/**
 * A button that runs an action after confirmation.
 * @param {App} app
 * @param {Action} action
 * @param {string} text
 * @param {ComponentChildren[]} more
 */
export function actionButton(app, action, text, ...more) {
  const show = () => app.showDialog(h(ActionDialog, { app, ...action }, h("p", null, text), ...more));
  return button(action.label, show, action.destructive);
}

/**
 * A modal form that runs an action. It never discards typed text without asking.
 * @param {Action & { app: App, children?: ComponentChildren }} props
 */
export function ActionDialog({ app, title, label, destructive, subject, run, children }) {
  const ref = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const hasDraft = useRef(false);
  const identity = useContext(SignedIn);
  const isSignedIn = identity !== undefined;
  const [{ isBusy, failure }, setState] = useState({ isBusy: false, failure: "" });
  useLayoutEffect(() => {
    if (!isSignedIn) return ref.current?.close();
    if (!mayReopen(identity, app.identity, subject)) {
      app.showDialog(null);
      return app.notify("What you typed was discarded, because this token may not read it.");
    }
    ref.current?.showModal();
    if (destructive && !hasDraft.current) ref.current?.querySelector("button")?.focus();
  }, [isSignedIn]);
  // After an unsuccessful attempt, move the focus to the reason. That scrolls it into view, and a second
  // Enter neither confirms an overwrite nor cancels.
  useLayoutEffect(() => {
    const reason = [...ref.current?.querySelectorAll("[role=alert]") ?? []].at(-1);
    if (isBusy || !(reason instanceof HTMLElement)) return;
    reason.tabIndex = -1;
    reason.focus();
  }, [isBusy]);
  useLayoutEffect(() => {
    const askFirst = (/** @type {Event} */ event) => hasDraft.current && event.preventDefault();
    addEventListener("beforeunload", askFirst);
    return () => removeEventListener("beforeunload", askFirst);
  }, []);
  // Ask once the dialog has closed, because a page cannot prevent a second Escape from closing it.
  const onClose = () => {
    if (!hasDraft.current) return app.showDialog(null);
    if (!isSignedIn || ref.current?.open) return;
    if (confirm("Discard what you have typed?")) app.showDialog(null);
    else ref.current?.showModal();
  };
  // Ignore the second click of a double click, which could confirm Overwrite just after it has replaced Save.
  const onClick = (/** @type {MouseEvent} */ event) => event.detail > 1 && event.preventDefault();
  const close = () => ref.current?.close();
  /** @param {SubmitEvent} event */
  const onSubmit = async (event) => {
    const fields = readForm(event);
    if (isBusy) return;
    setState({ isBusy: true, failure: "" });
    try {
      const message = await run(fields);
      if (message === undefined && ref.current) return setState({ isBusy: false, failure: "" });
      hasDraft.current = false;
      close();
      if (ref.current) app.showDialog(null);
      app.notify(message ?? "Conflict: nothing was written.");
    } catch (error) {
      const failure = formatFailure(/** @type {Error} */ (error));
      if (ref.current) setState({ isBusy: false, failure });
      else app.notify(failure);
    }
  };
  return h(
    "dialog",
    { ref, "aria-label": title, onClose },
    h(
      "form",
      {
        onSubmit,
        onInput: () => hasDraft.current = true,
        // What is typed during a save would not be part of it.
        onBeforeInput: (/** @type {Event} */ event) => isBusy && event.preventDefault(),
      },
      h("h2", null, title),
      children,
      errorMessage(failure),
      h(
        "div",
        { class: "buttons" },
        h("button", { type: "button", class: "quiet", onClick: close }, isBusy ? "Close" : "Cancel"),
        h(
          "button",
          { class: destructive ? "danger" : "", "aria-disabled": isBusy, onClick },
          isBusy ? "Working…" : label,
        ),
      ),
    ),
  );
}

/**
 * Whether a token may see a dialog that `opener` has opened. A token's name can be reused with other rights.
 * @param {Identity} identity @param {Identity} opener @param {Action["subject"]} subject
 */
function mayReopen(identity, opener, subject) {
  const { role, scopes } = identity;
  if (role === "monitor") return false;
  if (scopes === null || JSON.stringify(scopes) === JSON.stringify(opener.scopes)) return true;
  return subject !== undefined && mayRead(identity, subject);
}

/**
 * Formats the error of a failed action, and says if the action may still take effect. Only an explicit
 * rejection proves that an action had no effect.
 * @param {Error} error
 */
function formatFailure(error) {
  return error instanceof ApiError && error.outcome === "unknown"
    ? `Outcome unknown (the action may still take effect): ${error.message}`
    : `Failed: ${error.message}`;
}
