/**
 * A queue's pause, settings and groups, and the links and requests that all queue views share.
 *
 * @module
 */
import { h } from "preact";
import { request, withQuery } from "./api.js";
import { count, DAY_MS, exactDuration, pluralize, withDatabase } from "./format.js";
import { toHex } from "./key_format.js";
import { actionButton, field, table } from "./widgets.js";
/** @import { Queue, QueueGroup, QueueSettings } from "../api_types.ts" */
/** @import { App } from "./widgets.js" */
/** @typedef {keyof typeof LABELS} State */
/**
 * @typedef {Pick<Queue, "db" | "name"> & { group?: string | null }} QueueName A queue, or one group in it.
 */

export const LABELS = { ready: "Ready", delayed: "Delayed", claimed: "Claimed", failed: "Failed" };
export const STATES = /** @type {State[]} */ (Object.keys(LABELS));
export const LISTED_GROUPS = 20;
/** The highest settings that a node accepts, in the form's units. Its own errors use the JSON API's. */
const MAX_COUNT = 1_000_000_000;
const MAX_WINDOW_SECONDS = 31_622_400;
const MAX_RETENTION_DAYS = 36_525;

/** @param {QueueName} queue */
export function formatName({ db, name }) {
  return withDatabase(name, db);
}

/** @param {QueueName} queue @param {State | "groups"} [state] @param {string} [cursor] */
export function linkTo({ db, name, group }, state, cursor) {
  return withQuery("#/queues", { db, name, group, state, cursor });
}

/** @param {QueueName} queue @param {string} operation */
export function apiPath({ db, name }, operation, parameters = {}) {
  // In hex, because a browser would remove a name such as ".." from the path.
  return withQuery(`queues/${toHex(name)}/${operation}`, { db, key_encoding: "hex", ...parameters });
}

/** @param {QueueName} queue @param {string} operation @param {object} json */
export function post(queue, operation, json) {
  return request(apiPath(queue, operation), { method: "POST", json });
}

/** Names what keeps a queue's ready messages from starting, apart from its workers. @param {Queue} queue */
export function formatHolds({ is_paused, is_at_limit, ready, waiting, blocked_groups }) {
  return [
    is_paused && "paused",
    is_at_limit && ready > 0 && "at its limit",
    waiting > 0 && `${count(waiting)} behind their group`,
    blocked_groups > 0 && pluralize(blocked_groups, "blocked group", "blocked groups"),
  ].filter(Boolean).join(", ");
}

/**
 * The queue's settings, with the buttons that change them.
 * @param {App} app
 * @param {Queue} queue
 * @param {QueueSettings} settings
 */
export function queueControls(app, queue, settings) {
  const { concurrency, group_concurrency, rate_limit, failed_retention_ms } = settings;
  const text = [
    `Concurrency: ${concurrency ? count(concurrency) : "no limit"}, and ${
      count(group_concurrency)
    } per group.`,
    rate_limit && `Rate limit: ${count(rate_limit.max)} in ${exactDuration(rate_limit.window_ms)}.`,
    failed_retention_ms && `Failed messages are deleted after ${exactDuration(failed_retention_ms)}.`,
  ].filter(Boolean).join(" ");
  const holds = formatHolds(queue);
  return [
    holds &&
    h(
      "p",
      { class: queue.is_paused || queue.blocked_groups > 0 ? "notice" : "aside", role: "status" },
      `Held back: ${holds}.`,
    ),
    h(
      "div",
      { class: "toolbar" },
      h("p", { class: "aside" }, text),
      app.identity.role !== "read" && [pauseButton(app, queue), settingsButton(app, queue, settings)],
    ),
  ];
}

/** @param {App} app @param {Queue} queue */
function pauseButton(app, queue) {
  const [label, operation, outcome, text] = queue.is_paused
    ? ["Resume", "resume", "resumed", "Idle workers start at once."]
    : ["Pause", "pause", "paused", "No worker gets another job. Running jobs finish, and enqueues continue."];
  const run = () => post(queue, operation, {}).then(() => `The queue is ${outcome}.`);
  return actionButton(app, { label, title: `${label} queue ${formatName(queue)}?`, run }, text);
}

/** @param {App} app @param {Queue} queue @param {QueueSettings} settings */
function settingsButton(app, queue, { concurrency, group_concurrency, rate_limit, failed_retention_ms }) {
  const toText = (/** @type {number | null | undefined} */ value, unit = 1) => value ? `${value / unit}` : "";
  /** @type {Record<string, string>} */
  const initial = {
    concurrency: toText(concurrency),
    group: toText(group_concurrency),
    max: toText(rate_limit?.max),
    window: toText(rate_limit?.window_ms ?? 1_000, 1_000),
    retention: toText(failed_retention_ms, DAY_MS),
  };
  /** @param {Record<string, string>} form */
  const run = async (form) => {
    const isChanged = (/** @type {string} */ name) => form[name] !== initial[name];
    const toNumber = (/** @type {string} */ name, unit = 1) =>
      form[name] ? Math.round(Number(form[name]) * unit) : null;
    // Send only what was edited, so that a change that another operator has made meanwhile stays.
    const readRateLimit = async () => {
      const stored = (await request(apiPath(queue, "settings"))).rate_limit;
      const max = isChanged("max") ? toNumber("max") : stored?.max;
      if (!max && !isChanged("max")) {
        throw new Error('"Window in seconds" has no effect alone; also fill in "Starts per window"');
      }
      const windowMs = isChanged("window") ? toNumber("window", 1_000) : stored?.window_ms;
      return max ? { max, window_ms: windowMs ?? 1_000 } : null;
    };
    await post(queue, "configure", {
      ...isChanged("concurrency") && { concurrency: toNumber("concurrency") },
      ...isChanged("group") && { group_concurrency: toNumber("group") },
      ...(isChanged("max") || isChanged("window")) &&
        { rate_limit: await readRateLimit() },
      ...isChanged("retention") && { failed_retention_ms: toNumber("retention", DAY_MS) },
    });
    return "The settings are saved.";
  };
  /** @param {string} label @param {string} name @param {object} props @param {string} [hint] */
  const input = (label, name, props, hint) =>
    field(
      label,
      { name, type: "number", min: 1, max: MAX_COUNT, defaultValue: initial[name], ...props },
      hint,
    );
  // A stored value that is below the usual minimum must not keep the other fields from being saved.
  const fraction = (/** @type {string} */ name, /** @type {number} */ max) => (
    { min: Math.min(0.001, Number(initial[name] || 1)), max, step: "any" }
  );
  return actionButton(
    app,
    { label: "Configure", title: `Settings of queue ${formatName(queue)}`, run },
    "These hold for all workers together. An empty field restores the default.",
    h(
      "div",
      { class: "fields" },
      input("Concurrency", "concurrency", { placeholder: "No limit" }),
      input("Concurrency per group", "group", { placeholder: "1" }),
    ),
    h(
      "div",
      { class: "fields" },
      input("Starts per window", "max", { placeholder: "No limit" }),
      input("Window in seconds", "window", fraction("window", MAX_WINDOW_SECONDS)),
    ),
    input(
      "Days to keep failed messages",
      "retention",
      fraction("retention", MAX_RETENTION_DAYS),
      "Older ones are deleted at once. This cannot be undone.",
    ),
  );
}

/** @param {QueueName} queue @param {QueueGroup[]} groups */
export function groupTable({ db, name }, groups) {
  const link = (
    /** @type {QueueGroup} */ group,
    /** @type {State | undefined} */ state,
    /** @type {string} */ text,
  ) => h("a", { href: linkTo({ db, name, group: group.name }, state) }, text);
  return table(groups, ({ name }) => name, {
    Group: (group) => link(group, STATES.findLast((state) => group[state] > 0), group.name),
    ...Object.fromEntries(STATES.map((state) => [
      LABELS[state],
      (/** @type {QueueGroup} */ group) => group[state] === 0 ? "0" : link(group, state, count(group[state])),
    ])),
    Blocked: ({ is_blocked }) => is_blocked ? h("strong", null, "Yes") : "No",
  });
}
