/**
 * Admin actions and their confirmation dialog.
 *
 * @module
 */
import { ApiError, request } from "./api.js";
import { draw, h } from "./dom.js";

/** @typedef {import("../../../diagnostics/overview/overview.ts").NodeOverview} NodeOverview */

/** The HTTP status for an unknown outcome. */
const OUTCOME_UNKNOWN = 504;

const state = { isAdmin: false };

/** Actions are shown only to admins. @param {() => void} redraw */
export async function checkAdmin(redraw) {
  state.isAdmin = await request("whoami").then(({ role }) => role === "admin", () => false);
  redraw();
}

/** @param {NodeOverview} node @param {number} leader */
export function nodeActions({ node, report, member }, leader) {
  if (!state.isAdmin || member === null) return null;
  const name = `node ${node}`;
  return h(
    "div",
    { class: "actions", role: "group", "aria-label": `Actions for ${name}` },
    report !== null && node !== leader && member === "voter" && button(
      "Make leader",
      `Transfer leadership to ${name}?`,
      "Writes pause for a few milliseconds during the transfer.",
      "transfer",
      { node },
    ),
    report !== null && button(
      "Take a snapshot",
      `Take a snapshot on ${name}?`,
      "The node writes its state to disk and then compacts its log.",
      "snapshot",
      { node },
    ),
    button(
      "Remove",
      `Remove ${name} from the cluster?`,
      "The node shuts down and the cluster continues without it. To undo this, add it again.",
      "deregister",
      { node },
    ),
  );
}

export function addNodeButton() {
  if (!state.isAdmin) return null;
  return h(
    "button",
    { key: "register", type: "button", class: "quiet", onclick: () => showDialog(NEW_MEMBER) },
    "Add a node",
  );
}

/** @param {string} label @param {string} title @param {string} text @param {string} path @param {Record<string, unknown>} fields */
function button(label, title, text, path, fields) {
  return h("button", {
    type: "button",
    class: "quiet",
    "data-action": path,
    onclick: () => showDialog({ title, text, label, path, fields }),
  }, label);
}

/**
 * @typedef {{
 *   title: string, text: string, label: string, path: string, fields: Record<string, unknown>,
 *   inputs?: readonly { name: string, label: string, type: string }[]
 * }} Action
 */

/** @type {Action} */
const NEW_MEMBER = {
  title: "Add a node to the cluster?",
  text: "The node joins as a learner and becomes a voter once it has caught up. Start it after adding it.",
  label: "Add node",
  path: "register",
  fields: {},
  inputs: [
    { name: "node", label: "Node ID", type: "number" },
    { name: "host", label: "Host", type: "text" },
    { name: "peer_port", label: "Peer port", type: "number" },
    { name: "client_port", label: "Client port", type: "number" },
  ],
};

/**
 * Shows the confirmation dialog, with the outcome once the action has run.
 * @param {Action} action @param {string} [outcome]
 */
function showDialog(action, outcome = "") {
  const { title, text, label, inputs = [] } = action;
  const dialog = /** @type {HTMLDialogElement} */ (document.querySelector("#confirm"));
  const close = () => dialog.close();
  draw(
    dialog,
    h(
      "form",
      {
        key: title,
        method: "dialog",
        onsubmit: (/** @type {SubmitEvent} */ event) => submit(event, action),
      },
      h("h2", { id: "confirm-title" }, title),
      h("p", null, text),
      ...inputs.map(({ name, label, type }) =>
        h("label", { key: name }, label, h("input", { name, type, min: 1, required: true }))
      ),
      h("p", { key: "outcome", class: "outcome", role: "status" }, outcome),
      h(
        "button",
        { key: "close", type: "button", class: "quiet", onclick: close },
        outcome === "" ? "Cancel" : "Close",
      ),
      outcome === "" && h("button", { key: "do" }, label),
    ),
  );
  if (!dialog.open) dialog.showModal();
}

/** @param {SubmitEvent} event @param {Action} action */
async function submit(event, action) {
  event.preventDefault();
  const values = [...new FormData(/** @type {HTMLFormElement} */ (event.target))].map(([name, value]) => {
    return [name, name === "host" ? value : Number(value)];
  });
  const outcome = await run(action.path, { ...action.fields, ...Object.fromEntries(values) })
    .then((done) => `${done}.`, formatFailure);
  showDialog(action, outcome);
}

/** @param {string} action @param {Record<string, unknown>} fields */
async function run(action, fields) {
  if (action === "deregister") {
    await request(`members/${fields.node}`, { method: "DELETE" });
    return `Node ${fields.node} was removed`;
  }
  const { leader, index } = await request(action === "register" ? "members" : action, {
    method: "POST",
    body: JSON.stringify(fields),
  });
  if (action === "register") return `Node ${fields.node} was added; start it now`;
  return action === "transfer"
    ? `Node ${leader} is now the leader`
    : `Node ${fields.node} has a snapshot up to entry ${index}`;
}

/** Only an explicit rejection proves that the action had no effect. @param {Error} error */
function formatFailure(error) {
  if (error instanceof ApiError && error.status !== OUTCOME_UNKNOWN) return `Failed: ${error.message}`;
  const reason = error instanceof ApiError ? error.message : "no response from the node";
  return `Outcome unknown (the action may still take effect): ${reason}`;
}
