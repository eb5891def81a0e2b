/**
 * What an admin may do here. The admin has to confirm each action.
 *
 * @module
 */
import { ask, Refusal, wish } from "./api.js";
import { draw, h } from "./dom.js";

/** @typedef {import("../../../diagnostics/overview/overview.ts").NodePicture} NodePicture */

/** The status of an answer that says so (`user_client.ts`). */
const OUTCOME_UNKNOWN = 504;

const state = { isAdmin: false };

/** Finds out whether to offer anything. @param {() => void} redraw */
export async function lookForRights(redraw) {
  state.isAdmin = await ask("admin").then(() => true, () => false);
  redraw();
}

/** @param {NodePicture} node @param {number} leader */
export function actionsFor({ node, report, member }, leader) {
  if (!state.isAdmin || member === null) return null;
  const name = `node ${node}`;
  return h(
    "div",
    { class: "actions", role: "group", "aria-label": `Actions for ${name}` },
    report !== null && node !== leader && member === "voter" && button(
      "Let it lead",
      `Let ${name} lead?`,
      "Writes wait for some milliseconds while the leadership is handed over.",
      "transfer",
      { node },
    ),
    report !== null && button(
      "Take a snapshot",
      `Take a snapshot on ${name}?`,
      "It writes its whole state to its disk, and then drops the log before it.",
      "snapshot",
      { node },
    ),
    button(
      "Remove",
      `Remove ${name} from the cluster?`,
      "It stops, and the others go on without it. To have it back, register it again.",
      "deregister",
      { node },
    ),
  );
}

export function registration() {
  if (!state.isAdmin) return null;
  return h(
    "button",
    { key: "register", type: "button", class: "quiet", onclick: () => question(NEW_MEMBER) },
    "Add a node",
  );
}

/** @param {string} label @param {string} title @param {string} text @param {string} path @param {Record<string, unknown>} fields */
function button(label, title, text, path, fields) {
  return h("button", {
    type: "button",
    class: "quiet",
    "data-action": path,
    onclick: () => question({ title, text, label, path, fields }),
  }, label);
}

/**
 * @typedef {{
 *   title: string, text: string, label: string, path: string, fields: Record<string, unknown>,
 *   inputs?: readonly { name: string, label: string, type: string }[]
 * }} Question
 */

/** @type {Question} */
const NEW_MEMBER = {
  title: "Add a node to the cluster?",
  text: "It learns until it has caught up, and then it votes. Start it when this is done.",
  label: "Add it",
  path: "register",
  fields: {},
  inputs: [
    { name: "node", label: "Its number", type: "number" },
    { name: "host", label: "Host", type: "text" },
    { name: "peerPort", label: "Port for nodes", type: "number" },
    { name: "clientPort", label: "Port for clients", type: "number" },
  ],
};

/**
 * Asks for confirmation, does the action, and says what came of it.
 * @param {Question} question @param {string} [outcome]
 */
function question(question, outcome = "") {
  const { title, text, label, inputs = [] } = question;
  const dialog = /** @type {HTMLDialogElement} */ (document.querySelector("#question"));
  const close = () => dialog.close();
  draw(
    dialog,
    h(
      "form",
      {
        key: title,
        method: "dialog",
        onsubmit: (/** @type {SubmitEvent} */ event) => answer(event, question),
      },
      h("h2", { id: "question-title" }, title),
      h("p", null, text),
      ...inputs.map(({ name, label, type }) =>
        h("label", { key: name }, label, h("input", { name, type, min: 1, required: true }))
      ),
      h("p", { key: "outcome", class: "outcome", role: "status" }, outcome),
      h(
        "button",
        { key: "close", type: "button", class: "quiet", onclick: close },
        outcome === "" ? "No" : "Close",
      ),
      outcome === "" && h("button", { key: "do" }, label),
    ),
  );
  if (!dialog.open) dialog.showModal();
}

/** @param {SubmitEvent} event @param {Question} asked */
async function answer(event, asked) {
  event.preventDefault();
  const given = [...new FormData(/** @type {HTMLFormElement} */ (event.target))].map(([name, value]) => {
    return [name, name === "host" ? value : Number(value)];
  });
  const outcome = await wish(asked.path, { ...asked.fields, ...Object.fromEntries(given) })
    .then(({ done }) => `${done}.`, wordsOfFailure);
  question(asked, outcome);
}

/** Only a node that refuses knows that nothing was done. @param {Error} error */
function wordsOfFailure(error) {
  if (error instanceof Refusal && error.status !== OUTCOME_UNKNOWN) return `Not done: ${error.message}`;
  const why = error instanceof Refusal ? error.message : "the node has not answered";
  return `It may have been done, or may yet be: ${why}`;
}
