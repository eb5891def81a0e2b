/**
 * Reading and editing a job's message, which is its payload. A save is conditional on the message that the
 * user has seen.
 *
 * @module
 */
import { h } from "preact";
import { useRef, useState } from "preact/hooks";
import { ApiError, request } from "./api.js";
import { apiPath, formatName, toSubject } from "./queue_controls.js";
import { ActionDialog } from "./widgets.js";
/** @import { QueuedJob } from "../api_types.ts" */
/** @import { QueueName } from "./queue_controls.js" */
/** @import { App } from "./widgets.js" */

const SAVED = "The message is saved.";

/**
 * @param {QueueName} queue @param {string} id
 * @param {{ full_preview?: boolean, signal?: AbortSignal }} options
 * @returns {Promise<QueuedJob | null>} null if the queue has no such job
 */
export function loadJob(queue, id, { signal, ...parameters } = {}) {
  const path = apiPath(queue, `messages/${encodeURIComponent(id)}`, parameters);
  return request(path, { signal }).catch((error) => {
    if (error instanceof ApiError && error.status === 404) return null;
    throw error;
  });
}

/**
 * Loads a job's whole payload as display text.
 * @param {QueueName} queue @param {string} id @param {AbortSignal} [signal]
 * @returns {Promise<string>}
 */
export async function loadPayload(queue, id, signal) {
  return formatExactJson(await request(apiPath(queue, `messages/${id}`), { signal })) ??
    (await request(apiPath(queue, `messages/${id}`, { full_preview: true }), { signal })).preview;
}

/**
 * Returns a payload as JSON text, or undefined if that would lose types, and show a Date as a string.
 * @param {{ json?: unknown, v8?: string }} job
 */
function formatExactJson({ json, v8 }) {
  return json !== undefined && v8 === undefined ? JSON.stringify(json, null, 2) : undefined;
}

/**
 * Opens a job's message in an editor. A listing has only a preview, so whether the message is exact as JSON
 * is not known before.
 * @param {App} app @param {QueueName} queue @param {string} id
 */
export async function editMessage(app, queue, id) {
  const job = await request(apiPath(queue, `messages/${id}`));
  if (formatExactJson(job) === undefined) {
    return app.notify("This job's message is not exact as JSON. Change it with queue.update().");
  }
  app.showDialog(h(MessageEditor, { app, queue, job }));
}

/** @param {{ app: App, queue: QueueName, job: QueuedJob }} props */
function MessageEditor({ app, queue, job }) {
  const { id } = job;
  const [conflict, setConflict] = useState(/** @type {{ checksum?: string, text: string } | null} */ (null));
  /** The payloads that this dialog has sent. Any may have been saved although its response was lost. */
  const sent = useRef(/** @type {Set<string | undefined>} */ (new Set()));
  /**
   * @param {string} text @param {string | undefined} checksum
   * @returns {Promise<string | undefined>} the success message, or undefined after a conflict
   */
  const save = async (text, checksum) => {
    const payload = formatExactJson({ json: JSON.parse(text) });
    sent.current.add(payload);
    // Send the text as it was typed, so that the node can refuse a number that parsing would round.
    const body = `{"id":"${id}","if_checksum":"${checksum}","json":${text}}`;
    try {
      await request(apiPath(queue, "update"), { method: "POST", body });
      return SAVED;
    } catch (error) {
      if (!(error instanceof ApiError) || error.status !== 412) throw error;
    }
    const current = await loadJob(queue, id);
    if (current === null) throw new Error("the job has been completed, cancelled or dropped");
    const stored = formatExactJson(current);
    if (stored === payload) return SAVED;
    if (current.state === "claimed") throw new Error("a worker is running the job; save again if it fails");
    const isUnchanged = current.checksum === checksum; // the job was claimed, and no longer is
    if (isUnchanged || sent.current.has(stored)) return save(text, current.checksum);
    setConflict({ checksum: current.checksum, text: stored ?? await loadPayload(queue, id) });
  };
  return h(
    ActionDialog,
    {
      app,
      title: `Edit the message of job ${id} of queue ${formatName(queue)}`,
      label: conflict ? "Overwrite" : "Save",
      destructive: conflict !== null,
      subject: toSubject(queue),
      run: ({ text = "" }) => save(text, (conflict ?? job).checksum),
    },
    h(
      "p",
      null,
      `The job keeps its state and place${job.state === "failed" ? ", so it still needs Retry" : ""}.`,
    ),
    h(
      "label",
      { class: "field" },
      "JSON",
      h("textarea", {
        name: "text",
        rows: conflict ? 5 : 12,
        spellcheck: false,
        defaultValue: formatExactJson(job),
      }),
    ),
    conflict && h(
      "div",
      { class: "notice", role: "alert" },
      h(
        "p",
        null,
        h("b", null, "Conflict: nothing was written."),
        " The message has changed since you opened it. It is now:",
      ),
      h("pre", { tabindex: 0 }, conflict.text),
    ),
  );
}
