/**
 * A queue's pause, settings, groups and tenants, and the links and requests that all queue views share.
 *
 * @module
 */
import { h } from "preact";
import { findSimilarName } from "../../../text/similar_names.js";
import { request, useLiveData, withQuery } from "./api.js";
import { count, DAY_MS, duration, exactDuration, pluralize, timeOfDay, withDatabase } from "./format.js";
import { hasPlainKeys, toHex } from "./key_format.js";
import { actionButton, detailed, field, table } from "./widgets.js";
/** @import { Queue, QueueGroup, QueueSettings, Tenant, TenantSettings } from "../api_types.ts" */
/** @import { ComponentChild } from "preact" */
/** @import { App } from "./widgets.js" */
/** @typedef {keyof typeof LABELS} State */
/**
 * @typedef {Pick<Queue, "db" | "name"> & { tenant?: string, group?: string | null }} QueueName A queue, or
 *   one tenant or group in it.
 * @typedef {Partial<Queue & Tenant> & Omit<Tenant, "is_full">} Stats Those of a queue or a tenant.
 * @typedef {Partial<QueueSettings & TenantSettings>} Settings Likewise.
 * @typedef {object} Summary
 * @property {{ stats: Queue, settings: QueueSettings }} whole the queue
 * @property {{ stats: Stats, settings: Settings }} shown the tenant that a view shows, or else the queue
 */

export const LABELS = { ready: "Ready", delayed: "Delayed", claimed: "Claimed", failed: "Failed" };
export const STATES = /** @type {State[]} */ (Object.keys(LABELS));
/** The most groups or tenants that a node lists. */
export const MAX_LISTED_ROWS = 1_000;
/** The highest settings that a node accepts, in the form's units. Its own errors use the JSON API's. */
const MAX_COUNT = 1_000_000_000;
const MAX_WINDOW_SECONDS = 31_622_400;
const MAX_RETENTION_DAYS = 36_525;
const MAX_PAUSE_MINUTES = 527_040;
const ISOLATION = "a job whose claims keep lapsing must run alone";
export const PARENT_WARNING =
  "Deleting a child job can start its parent, the job that waits for its outcome.";

/** @param {QueueName} queue */
export function formatName({ db, name }) {
  return withDatabase(name, db);
}

/** Such as "queue mail" or "tenant acme of queue hooks". @param {QueueName} queue */
export function formatTarget(queue) {
  return `${queue.tenant ? `tenant ${queue.tenant} of ` : ""}queue ${formatName(queue)}`;
}

/** @param {QueueName} queue @param {State | "groups" | "tenants"} [state] @param {string} [cursor] */
export function linkTo({ db, name, tenant, group }, state, cursor) {
  return withQuery("#/queues", { db, name, tenant, group, state, cursor });
}

/** @param {QueueName} queue @param {string | undefined} id */
export function linkToJob({ db, name }, id) {
  return withQuery("#/queues", { db, name, id });
}

/** The key that a token's scope must cover to reach the queue. @param {QueueName} queue */
export function toSubject({ db, name }) {
  return { db: db ?? "", key: hasPlainKeys(db ?? "") ? name : [name] };
}

/** The state with the most jobs. @param {Record<State, number>} counts */
export function findLargestState(counts) {
  return STATES.toSorted((a, b) => counts[b] - counts[a])[0];
}

/** The number of jobs in all states. @param {Record<State, number>} counts */
export function countJobs(counts) {
  return STATES.reduce((sum, state) => sum + counts[state], 0);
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

/**
 * Names what holds back the jobs of a queue or a tenant, apart from its workers.
 * @param {Stats} stats
 */
export function formatHolds(stats) {
  const { is_at_limit, is_full, ready, delayed, claimed, waiting, blocked_groups } = stats;
  // Otherwise each group's first job is ready too, and what holds that one back is the reason.
  const hasBusyGroup = claimed + delayed + blocked_groups > 0;
  const tenants = (/** @type {number | undefined} */ total, /** @type {string} */ hold) =>
    total && pluralize(total, `${hold} tenant`, `${hold} tenants`);
  return [
    formatPause(stats),
    is_at_limit && ready > 0 && (is_full === undefined ? "at its limit" : "throttled"),
    is_full && "full",
    stats.is_isolating_suspects && ISOLATION,
    waiting > 0 && hasBusyGroup && pluralize(waiting, "job behind its group", "jobs behind their group"),
    blocked_groups > 0 && pluralize(blocked_groups, "blocked group", "blocked groups"),
    tenants(stats.paused_tenants, "paused"),
    tenants(stats.throttled_tenants, "throttled"),
    tenants(stats.full_tenants, "full"),
  ].filter(Boolean).join(", ");
}

/** @param {Stats} stats */
function formatPause({ is_paused, paused_until }) {
  return is_paused && (paused_until ? `paused until ${timeOfDay(Date.parse(paused_until))}` : "paused");
}

/** Names what holds back a tenant along with its whole queue. @param {Stats} tenant @param {Stats} whole */
function formatQueueHold({ ready }, whole) {
  if (whole.is_paused) return `the whole queue is ${formatPause(whole)}`;
  if (whole.is_isolating_suspects) return ISOLATION;
  return whole.is_at_limit && ready > 0 && "the whole queue is at its limit";
}

/** Whether a hold needs an operator, unlike a limit that is doing its job. @param {Stats} stats */
function needsAttention({ is_paused, is_full, blocked_groups, paused_tenants, full_tenants }) {
  return Boolean(is_paused || is_full || blocked_groups || paused_tenants || full_tenants);
}

/** @param {Settings} settings */
function formatSettings(settings) {
  const { concurrency, group_concurrency, rate_limit, max_jobs, failed_retention_ms } = settings;
  const rate = (/** @type {Settings["rate_limit"]} */ limit) =>
    limit && `${count(limit.max)} in ${exactDuration(limit.window_ms)}`;
  const perTenant = [
    settings.tenant_concurrency && `concurrency ${count(settings.tenant_concurrency)}`,
    settings.tenant_rate_limit && `rate limit ${rate(settings.tenant_rate_limit)}`,
    settings.tenant_max_jobs && `at most ${pluralize(settings.tenant_max_jobs, "job", "jobs")}`,
  ].filter(Boolean).join(", ");
  const perGroup = group_concurrency ? `, and ${count(group_concurrency)} per group` : "";
  return [
    `Concurrency: ${concurrency ? count(concurrency) : "no limit"}${perGroup}.`,
    rate_limit && `Rate limit: ${rate(rate_limit)}.`,
    max_jobs && `At most ${pluralize(max_jobs, "job", "jobs")}.`,
    perTenant && `Each tenant: ${perTenant}.`,
    failed_retention_ms && `Failed jobs are deleted after ${exactDuration(failed_retention_ms)}.`,
  ].filter(Boolean).join(" ");
}

/**
 * What holds back a queue or a tenant, and its settings, with the buttons that change them.
 * @param {App} app @param {QueueName} queue @param {Summary} summary
 */
export function queueControls(app, queue, { whole, shown: { stats, settings } }) {
  const holds = [queue.tenant && formatQueueHold(stats, whole.stats), formatHolds(stats)].filter(Boolean);
  const isUrgent = needsAttention(stats) || whole.stats.is_paused;
  // Any name can be paused or configured, so a typo would succeed and leave the real tenant running.
  const warning = queue.tenant && isUnused(stats, settings, whole.settings) && h(UnusedTenant, { queue });
  return [
    warning,
    holds.length > 0 &&
    h("p", { class: isUrgent ? "notice" : "aside", role: "status" }, `Held back: ${holds.join(", ")}.`),
    h(
      "div",
      { class: "toolbar" },
      h("p", { class: "aside" }, formatSettings(settings)),
      app.identity.role !== "read" && [
        ...pauseButtons(app, queue, stats, warning),
        settingsButton(app, queue, settings, warning),
      ],
    ),
  ];
}

/**
 * Whether a tenant has no jobs, and only the limits that its queue has for each tenant. A pause does not
 * count, so that the warning stays after a mistyped name has been paused.
 * @param {Stats} stats @param {Settings} own @param {Settings} defaults
 */
function isUnused(stats, own, defaults) {
  return countJobs(stats) === 0 &&
    JSON.stringify([own.concurrency, own.rate_limit, own.max_jobs]) ===
      JSON.stringify([defaults.tenant_concurrency, defaults.tenant_rate_limit, defaults.tenant_max_jobs]);
}

/** Says that a tenant has nothing, and suggests a similar name. @param {{ queue: QueueName }} props */
function UnusedTenant({ queue }) {
  const path = apiPath(queue, "tenants", { limit: MAX_LISTED_ROWS });
  /** @type {{ data?: { tenants: Tenant[] } }} */
  const { data } = useLiveData(path, { load: (signal) => request(path, { signal }) });
  const others = data?.tenants.filter(({ name }) => name !== queue.tenant) ?? [];
  const similarName = findSimilarName(queue.tenant ?? "", others.map(({ name }) => name));
  const similar = others.find(({ name }) => name === similarName);
  const href = similar && linkTo({ ...queue, tenant: similar.name }, findLargestState(similar));
  // In a dialog, the link would change the page behind it, but not the tenant that the dialog acts on.
  const onClick = () => document.querySelector("dialog")?.close();
  return h(
    "p",
    { class: "notice unused", role: "status" },
    `Tenant ${JSON.stringify(queue.tenant)} has no jobs or settings.`,
    similar && [" Did you mean ", h("a", { href, onClick }, JSON.stringify(similar.name)), "?"],
  );
}

/**
 * The buttons that start, extend and end a pause. One that lasts until it is resumed cannot be extended.
 * @param {App} app @param {QueueName} queue @param {Stats} stats
 * @param {ComponentChild} [warning] that the tenant is unused
 */
function pauseButtons(app, queue, { is_paused, paused_until }, warning) {
  const { tenant } = queue;
  const noun = tenant ? "tenant" : "queue";
  /** @param {Record<string, string>} form */
  const run = async ({ minutes }) => {
    const forMs = minutes ? Math.round(Number(minutes) * 60_000) : undefined;
    await post(queue, "pause", { tenant, for_ms: forMs });
    // A longer pause stays, so only the node knows the end. The pause has succeeded even if this read fails.
    const stats = await request(apiPath(queue, "stats", { tenant })).catch(() => ({ is_paused: true }));
    const end = stats.paused_until === null ? " until it is resumed" : "";
    return `The ${noun} is ${stats.is_paused ? formatPause(stats) + end : "no longer paused"}` +
      (warning ? ", but had no jobs or settings." : ".");
  };
  const input = { name: "minutes", type: "number", min: 0.001, max: MAX_PAUSE_MINUTES, step: "any" };
  const hint = "Counted from now. A longer pause stays.";
  const [label, verb] = is_paused ? ["Extend pause", "Extend the pause of"] : ["Pause", "Pause"];
  return [
    (!is_paused || paused_until) && actionButton(
      app,
      { label, title: `${verb} ${formatTarget(queue)}?`, subject: toSubject(queue), run },
      "No worker gets another of its jobs. Running jobs finish, and enqueues continue.",
      field("Duration in minutes", { ...input, placeholder: "Until resumed" }, hint),
      warning,
    ),
    is_paused && actionButton(app, {
      label: "Resume",
      title: `Resume ${formatTarget(queue)}?`,
      run: () => post(queue, "resume", { tenant }).then(() => `The ${noun} is resumed.`),
    }, "Idle workers start its jobs at once, unless something else holds them back."),
  ];
}

/**
 * @param {App} app @param {QueueName} queue @param {Settings} settings
 * @param {ComponentChild} warning that the tenant is unused
 */
function settingsButton(app, queue, settings, warning) {
  const { tenant } = queue;
  const toText = (/** @type {number | null | undefined} */ value, unit = 1) => value ? `${value / unit}` : "";
  /** @type {Record<string, string>} The text that each field starts with. */
  const initial = { retention: toText(settings.failed_retention_ms, DAY_MS) };
  for (const [name, value] of Object.entries(settings)) {
    if (name.endsWith("rate_limit")) {
      const limit = /** @type {Settings["rate_limit"]} */ (value);
      initial[`${name}.max`] = toText(limit?.max);
      initial[`${name}.window`] = toText(limit?.window_ms, 1_000);
    } else initial[name] = toText(Number(value));
  }
  /** @param {Record<string, string>} form */
  const run = async (form) => {
    await post(queue, "configure", { tenant, ...await readChanges(queue, settings, initial, form) });
    return "The settings are saved.";
  };
  /** @param {string} label @param {string} name @param {object} props @param {string} [hint] */
  const input = (label, name, props = { placeholder: tenant ? "Queue's default" : "No limit" }, hint) =>
    field(
      label,
      { name, type: "number", min: 1, max: MAX_COUNT, defaultValue: initial[name], ...props },
      hint,
    );
  // A stored value that is below the usual minimum must not keep the other fields from being saved.
  const fraction = (/** @type {string} */ name, /** @type {number} */ max) => (
    { min: Math.min(0.001, Number(initial[name] || 1)), max, step: "any" }
  );
  /** @param {...ComponentChild} inputs */
  const row = (...inputs) => h("div", { class: "fields" }, ...inputs);
  const rateRow = (/** @type {string} */ name) =>
    row(
      input("Starts per window", `${name}.max`),
      input("Window in seconds", `${name}.window`, fraction(`${name}.window`, MAX_WINDOW_SECONDS)),
    );
  const tenantRows = (prefix = "") => [
    row(input("Concurrency", `${prefix}concurrency`), input("Most jobs", `${prefix}max_jobs`)),
    rateRow(`${prefix}rate_limit`),
  ];
  const action = {
    label: "Configure",
    title: `Settings of ${formatTarget(queue)}`,
    subject: toSubject(queue),
    run,
  };
  if (tenant) {
    return actionButton(
      app,
      action,
      "These limits are in effect. One that you change becomes the tenant's own, and one that you clear " +
        "follows the queue's setting for each tenant.",
      ...tenantRows(),
      warning,
    );
  }
  return actionButton(
    app,
    action,
    "These hold for all workers together. An empty field restores the default.",
    row(
      input("Concurrency", "concurrency"),
      input("Concurrency per group", "group_concurrency", { placeholder: "1" }),
    ),
    rateRow("rate_limit"),
    input(
      "Days to keep failed jobs",
      "retention",
      fraction("retention", MAX_RETENTION_DAYS),
      "Older ones are deleted at once. This cannot be undone.",
    ),
    h("fieldset", null, h("legend", null, "For each tenant"), ...tenantRows("tenant_")),
  );
}

/**
 * Returns only the settings that were edited, so that what another operator has changed meanwhile stays.
 * @param {QueueName} queue @param {Settings} settings
 * @param {Record<string, string>} initial @param {Record<string, string>} form
 */
async function readChanges(queue, settings, initial, form) {
  const isChanged = (/** @type {string} */ name) => name in form && form[name] !== initial[name];
  const toNumber = (/** @type {string} */ name, unit = 1) =>
    form[name] ? Math.round(Number(form[name]) * unit) : null;
  /** @type {Record<string, unknown>} */
  const changes = {};
  if (isChanged("retention")) changes.failed_retention_ms = toNumber("retention", DAY_MS);
  for (const name of Object.keys(settings)) {
    if (isChanged(name)) changes[name] = toNumber(name);
    const [maxField, windowField] = [`${name}.max`, `${name}.window`];
    if (!isChanged(maxField) && !isChanged(windowField)) continue;
    if (!form[maxField] !== !form[windowField]) {
      const limit = name === "rate_limit" ? "the rate limit" : "the rate limit for each tenant";
      throw new Error(
        `${limit} needs both "Starts per window" and "Window in seconds"; fill in or clear both`,
      );
    }
    const stored = (await request(apiPath(queue, "settings", { tenant: queue.tenant })))[name];
    const max = !isChanged(maxField) && stored?.max || toNumber(maxField);
    const windowMs = !isChanged(windowField) && stored?.window_ms || toNumber(windowField, 1_000);
    changes[name] = max && { max, window_ms: windowMs };
  }
  return changes;
}

/** A warning in a dialog that deletes failed jobs. @param {string} groups those that they block */
export function unblockingNotice(groups) {
  const text = `The next job of ${groups} will start, once no failed one is left in it.`;
  return h("p", { class: "notice" }, text);
}

/** @param {App} app @param {QueueName} queue @param {Stats} stats */
export function retryAllButton(app, queue, { failed }, label = "Retry all") {
  const format = (/** @type {number} */ total) => pluralize(total, "failed job", "failed jobs");
  return actionButton(app, {
    label,
    title: `Retry ${format(failed)} of ${formatTarget(queue)}?`,
    run: () =>
      post(queue, "retry-all", { tenant: queue.tenant }).then(({ count }) => `Retrying ${format(count)}.`),
  }, "Each gets all its attempts again. A parent job first waits for its pending children.");
}

/**
 * @param {App} app @param {QueueName} queue @param {State | "all"} state
 * @param {Stats} stats those of the queue or tenant, also for a purge of one group
 */
export function purgeButton(app, queue, state, stats) {
  const { tenant, group } = queue;
  const noun = state === "all" ? "job" : `${state} job`;
  const format = (/** @type {number} */ total) => pluralize(total, noun, `${noun}s`);
  const total = state === "all" ? countJobs(stats) : stats[state];
  return actionButton(
    app,
    {
      label: "Purge",
      title: `Delete ${group ? `the ${noun}s of group ${group} in` : `${format(total)} of`} ${
        formatTarget(queue)
      }?`,
      destructive: true,
      run: () =>
        post(queue, "purge", { state, tenant, group: group || undefined })
          .then(({ count }) => `Deleted ${format(count)}.`),
    },
    `This deletes all ${
      group ? "the group's" : "its"
    } ${noun}s, including any that arrive before you confirm. It cannot be undone.`,
    state === "failed"
      ? stats.blocked_groups > 0 && unblockingNotice(group ? `group ${group}` : "each blocked group")
      : h("p", null, PARENT_WARNING),
  );
}

/**
 * A count as a link to its jobs. The claimed jobs, which are listed oldest first, also get that job's age.
 * @param {QueueName} queue @param {State} state
 * @param {Record<State, number> & Pick<Partial<Stats>, "claim_age_ms">} stats
 */
export function countLink(queue, state, { [state]: total, claim_age_ms: ageMs }) {
  const link = (/** @type {string} */ text) => h("a", { href: linkTo(queue, state) }, text);
  const hasAge = state === "claimed" && typeof ageMs === "number";
  if (total === 0) return "0";
  return hasAge ? detailed(link(count(total)), link(`oldest: ${duration(ageMs)}`)) : link(count(total));
}

/**
 * The columns that link to a row's jobs: its name, and its count in each state.
 * @template {Record<State, number> & { name: string }} Row
 * @param {string} heading @param {(row: Row) => QueueName} locate
 * @param {(row: Row) => State | undefined} chooseState the state that the name links to
 */
function linkColumns(heading, locate, chooseState) {
  return Object.fromEntries([
    [heading, (/** @type {Row} */ row) => h("a", { href: linkTo(locate(row), chooseState(row)) }, row.name)],
    ...STATES.map((state) => [LABELS[state], (/** @type {Row} */ row) => countLink(locate(row), state, row)]),
  ]);
}

/** @param {QueueName} queue @param {QueueGroup[]} groups */
export function groupTable({ db, name }, groups) {
  const locate = (/** @type {QueueGroup} */ group) => (
    { db, name, tenant: group.tenant ?? undefined, group: group.name }
  );
  // The jobs in the latest state are those that the others wait for.
  const columns = linkColumns("Group", locate, (group) => STATES.findLast((state) => group[state] > 0));
  return table(groups, ({ tenant, name }) => JSON.stringify([tenant, name]), {
    ...columns,
    Group: (group) => detailed(columns.Group(group), group.tenant !== null && `tenant ${group.tenant}`),
    Blocked: ({ is_blocked }) => is_blocked ? h("strong", null, "Yes") : "No",
  });
}

/** @param {App} app @param {QueueName} queue @param {Tenant[]} tenants */
export function tenantTable(app, { db, name }, tenants) {
  const locate = (/** @type {Tenant} */ tenant) => ({ db, name, tenant: tenant.name });
  return table(tenants, ({ name }) => name, {
    ...linkColumns("Tenant", locate, findLargestState),
    "Held back": (tenant) => h(needsAttention(tenant) ? "strong" : "span", null, formatHolds(tenant) || "–"),
    Actions: app.identity.role !== "read" && ((tenant) => [
      ...pauseButtons(app, locate(tenant), tenant),
      tenant.failed > 0 && retryAllButton(app, locate(tenant), tenant, "Retry failed"),
      countJobs(tenant) > 0 && purgeButton(app, locate(tenant), "all", tenant),
    ]),
  });
}
