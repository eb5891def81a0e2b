/**
 * The links between a job and its outcome, and what an action on one of them means for the other.
 *
 * @module
 */
import { h } from "preact";
import { useLiveData } from "./api.js";
import { count, timeOfDay } from "./format.js";
import { POLL_MS } from "./inventory.js";
import { findFolder, formatKey, formatLink, mayRead, tryParseJson } from "./key_format.js";
import { linkToJob, toSubject } from "./queue_controls.js";
import { loadJob } from "./queue_editor.js";
import { readEntry, Value } from "./values.js";
import { loadingState, placeholder } from "./widgets.js";
/** @import { OutcomeValue } from "../../../client/store/outcomes.ts" */
/** @import { Entry, Key, QueuedJob } from "../api_types.ts" */
/** @import { QueueName } from "./queue_controls.js" */
/** @import { App } from "./widgets.js" */

const MAX_LISTED_KEYS = 20;
/**
 * The outcome keys of the jobs that the user has looked at, by the job's link. The store deletes a job when
 * it ends, and can then no longer be asked for its key.
 * @type {Map<string, Key>}
 */
const outcomeKeys = new Map();

/** @param {Entry | null | undefined} entry @returns {OutcomeValue | undefined} */
function parseOutcome(entry) {
  const json = typeof entry?.value === "string" ? tryParseJson(entry.value) : undefined;
  const isOutcome = typeof json?.id === "string" && /^[0-9a-f]{20}$/.test(json.id) &&
    ["pending", "completed", "failed", "cancelled"].includes(json.state);
  return isOutcome ? json : undefined;
}

/**
 * A key's name, as a link if the token may read the key.
 * @param {App} app @param {string} db @param {Key} key
 */
function keyLink({ identity }, db, key) {
  const name = h("code", null, formatKey(key));
  const href = formatLink({ db, prefix: findFolder(identity, db, key), key });
  return mayRead(identity, { db, key }) ? h("a", { href }, name) : name;
}

/**
 * Links a pending or failed outcome to its job, if the token may read the job's queue.
 * @param {App} app @param {string} db @param {Entry} entry
 */
export function jobLine({ identity }, db, entry) {
  const { state, id, queue: name } = parseOutcome(entry) ?? {};
  if (typeof name !== "string" || (state !== "pending" && state !== "failed")) return null;
  if (!mayRead(identity, toSubject({ db, name }))) return null;
  const href = linkToJob({ db, name }, id);
  const link = h("a", { href, onClick: () => outcomeKeys.set(href, entry.key) }, `job ${id}`);
  return h("p", { class: "job" }, `This is the ${state} outcome of `, link, ` of queue ${name}.`);
}

/**
 * Says what deleting or overwriting a key means for the job whose outcome it holds.
 * @param {Entry | null | undefined} entry
 * @param {"delete" | "overwrite"} action
 */
export function outcomeWarning(entry, action) {
  const { state, id } = parseOutcome(entry) ?? {};
  // The job keeps a key whose new text still starts with its id.
  const loss = `it ${action === "delete" ? "will" : "may"} record nothing`;
  const effect = state === "pending"
    ? `If you ${action} it, the job is not cancelled, but ${loss}, and a parent job can start without its result.`
    : state === "failed" && `If you ${action} it and the job is retried, ${loss}.`;
  return effect && h("p", { class: "notice" }, `This is the ${state} outcome of job ${id}. ${effect}`);
}

/**
 * A job's state, what it waits for, its lapses and its outcome key.
 * @param {App} app @param {QueueName} queue @param {QueuedJob} job
 */
export function jobDetails(app, queue, { id, state, waits_for: wait, lapses, outcome_key: key }) {
  if (key) outcomeKeys.set(linkToJob(queue, id), key);
  const db = queue.db ?? "";
  const { keys = [], ahead, until, text = "" } = wait ?? {};
  const pauseEnd = until ? ` The pause ends at ${timeOfDay(Date.parse(until))}.` : "";
  /** @param {string} name @param {import("preact").ComponentChild[]} values */
  const fact = (name, ...values) =>
    h("div", null, h("dt", null, name), values.map((value) => value && h("dd", null, value)));
  return h(
    "div",
    { class: "job" },
    h("p", { role: "status" }, "This job is ", h("strong", null, state), `. ${text}${pauseEnd}`),
    h(
      "dl",
      null,
      keys.length > 0 && fact(
        "Waits for",
        ...keys.slice(0, MAX_LISTED_KEYS).map((key) => keyLink(app, db, key)),
        keys.length > MAX_LISTED_KEYS && `and ${count(keys.length - MAX_LISTED_KEYS)} more`,
      ),
      ahead && fact("Job ahead", h("a", { href: linkToJob(queue, ahead.id) }, ahead.id)),
      key && fact("Outcome key", keyLink(app, db, key)),
      fact("Lapsed claims", count(lapses ?? 0)),
    ),
  );
}

/**
 * The outcome of a job that is no longer in its queue, if its key is known and still says how the job ended.
 * @param {{ app: App, queue: QueueName, id: string }} props
 */
export function EndedJob({ app, queue, id }) {
  const [db, link] = [queue.db ?? "", linkToJob(queue, id)];
  const key = outcomeKeys.get(link);
  const result = useLiveData(link, {
    load: async (signal) =>
      key && mayRead(app.identity, { db, key }) ? await readEntry({ db, key }, signal) : null,
    pollMs: POLL_MS, // a purge cancels outcomes after it has deleted their jobs
    paused: app.paused,
  });
  const { data: entry } = result;
  if (entry === undefined) return loadingState(app, result);
  const outcome = parseOutcome(entry);
  const isOwn = outcome?.id === id;
  if (!entry || !outcome || !(isOwn || (outcome.firstId ?? outcome.id) <= id && id < outcome.id)) {
    return placeholder("Not found: the job is completed, cancelled, dropped or unknown.");
  }
  const text = isOwn
    ? ["This job has left its queue, with the outcome ", h("strong", null, outcome.state), " in "]
    : "This job has left its queue. A later job has its outcome key, ";
  return h(
    "div",
    { class: "job" },
    h("p", { role: "status" }, text, keyLink(app, db, entry.key), "."),
    isOwn ? h(Value, { entry }) : jobLine(app, db, entry),
  );
}

/**
 * Warns if a job no longer has its outcome key, so that running it records no result.
 * @param {{ app: App, queue: QueueName, id: string }} props
 */
export function LostOutcomeNotice({ app, queue, id }) {
  const db = queue.db ?? "";
  const { data: warning } = useLiveData(id, {
    async load(signal) {
      const key = (await loadJob(queue, id, { full_preview: true, signal }))?.outcome_key;
      if (!key || !mayRead(app.identity, { db, key })) return null;
      const owner = parseOutcome(await readEntry({ db, key }, signal))?.id;
      const cause = owner ? `job ${owner} has taken it` : "it has expired, or was deleted or overwritten";
      return owner !== id &&
        `No result will be recorded. The job no longer has its outcome key ${formatKey(key)}: ${cause}.`;
    },
    pollMs: POLL_MS,
  });
  return warning && h("p", { class: "notice", role: "status" }, warning);
}
