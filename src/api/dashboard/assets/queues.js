/**
 * The queue views: the list of queues, the jobs, groups and tenants of one queue, and the lookup of a
 * job by its id.
 *
 * @module
 */
import { h } from "preact";
import { useEffect, useState } from "preact/hooks";
import { request, useLiveData, withQuery } from "./api.js";
import { count, duration, pluralize, size, timeOfDay } from "./format.js";
import { POLL_MS, useInventory } from "./inventory.js";
import {
  actionButton,
  button,
  card,
  detailed,
  errorMessage,
  loadingState,
  placeholder,
  searchForm,
  table,
} from "./widgets.js";
import { Chart } from "./charts.js";
import { EndedJob, jobDetails, LostOutcomeNotice } from "./outcomes.js";
import {
  apiPath,
  countJobs,
  countLink,
  findLargestState,
  formatHolds,
  formatName,
  groupTable,
  LABELS,
  linkTo,
  linkToJob,
  MAX_LISTED_ROWS,
  PARENT_WARNING,
  post,
  purgeButton,
  queueControls,
  retryAllButton,
  STATES,
  tenantTable,
  unblockingNotice,
} from "./queue_controls.js";
import { editMessage, loadJob, loadPayload } from "./queue_editor.js";
/** @import { Queue, QueuedJob, QueueMinute, QueueSettings } from "../api_types.ts" */
/** @import { App } from "./widgets.js" */
/** @import { QueueName, State, Stats, Summary } from "./queue_controls.js" */

const TIME_LABELS = { ready: "Ready since", delayed: "Due", claimed: "Started", failed: "Failed at" };
const PAGE_JOBS = 20;
const LISTED_ROWS = 20;
const PREVIEW_LENGTH = 300;
/**
 * How long a ready job must wait before the dashboard warns that no worker is taking it. A free worker
 * takes a ready job within a second. This delay also spans more than two polls.
 */
const UNATTENDED_MS = 5_000;
/**
 * How often the overview polls the queues for its notices. It polls slowly, because the overview stays open
 * for a long time and the node reads every queue that it lists.
 */
const NOTICE_POLL_MS = 5_000;
const NOTICE_PAGES = 10;
const NOTICE_LINKS = 5;
/**
 * The percentage of its size limit at which a queue counts as nearly full. `drafty status` uses the same
 * threshold.
 */
const NEARLY_FULL_PERCENT = 80;
const ACTIVITY_CHART = {
  title: "Jobs in the last hour",
  unit: "/min",
  series: { completed: "completed", "failed attempts": "failed_attempts" },
  colours: ["--blue", "--red"],
};

/** @param {App} app */
export function Queues(app) {
  if (!app.query.has("name")) return h(QueueList, app);
  const kind = app.query.get("state");
  if (kind === "groups" || kind === "tenants") return h(Subdivisions, { ...app, kind });
  return h(app.query.has("id") ? Lookup : Jobs, app);
}

/**
 * Names the queues that are nearly full, paused, or have failed jobs, blocked groups or stopped tenants,
 * among those that the viewer can read.
 * @param {App} app
 */
export function QueueNotices({ paused }) {
  const { data: queues = [] } = useLiveData("notices", { load: loadQueues, pollMs: NOTICE_POLL_MS, paused });
  const full = queues.filter(isNearlyFull);
  const stopped = queues.filter(({ is_paused }) => is_paused);
  const failing = queues.filter(({ failed }) => failed > 0);
  const failedCount = failing.reduce((sum, { failed }) => sum + failed, 0);
  const blocked = queues.filter(({ blocked_groups }) => blocked_groups > 0);
  const withStoppedTenants = queues.filter(({ paused_tenants, full_tenants }) =>
    paused_tenants + full_tenants > 0
  );
  const blockedCount = blocked.reduce((sum, { blocked_groups }) => sum + blocked_groups, 0);
  return [
    queueNotice(
      `${pluralize(full.length, "queue is", "queues are")} full or nearly full`,
      full.map((queue) =>
        h(
          "a",
          { href: linkTo(queue, findLargestState(queue)) },
          `${formatName(queue)} (${percentFull(queue)}%)`,
        )
      ),
    ),
    queueNotice(
      `${pluralize(stopped.length, "queue is", "queues are")} paused`,
      stopped.map((queue) => h("a", { href: linkTo(queue, "ready") }, formatName(queue))),
    ),
    queueNotice(
      `${pluralize(withStoppedTenants.length, "queue has", "queues have")} paused or full tenants`,
      withStoppedTenants.map((queue) => h("a", { href: linkTo(queue, "tenants") }, formatName(queue))),
    ),
    queueNotice(
      `${pluralize(failedCount, "job has", "jobs have")} failed`,
      failing.map((queue) =>
        h("a", { href: linkTo(queue, "failed") }, `${formatName(queue)} (${count(queue.failed)})`)
      ),
    ),
    queueNotice(
      `Failed jobs block ${pluralize(blockedCount, "group", "groups")}`,
      blocked.map((queue) =>
        h(
          "a",
          { href: linkTo(queue, "groups") },
          `${count(queue.blocked_groups)} in queue ${formatName(queue)}`,
        )
      ),
    ),
  ];
}

/** @param {string} text @param {import("preact").ComponentChild[]} links */
function queueNotice(text, links) {
  return links.length > 0 && h(
    "p",
    { class: "notice", role: "status" },
    `${text}: `,
    links.slice(0, NOTICE_LINKS),
    links.length > NOTICE_LINKS && h("a", { href: "#/queues" }, "All queues"),
  );
}

/** @param {AbortSignal} signal */
async function loadQueues(signal) {
  /** @type {Queue[]} */
  const queues = [];
  for (let pages = 0, cursor = ""; cursor !== null && pages < NOTICE_PAGES; pages++) {
    const page = await request(withQuery("queues", { cursor }), { signal });
    queues.push(...page.queues);
    cursor = page.cursor;
  }
  return queues;
}

/** @param {Queue} queue */
function percentFull({ used_bytes, limit_bytes }) {
  if (limit_bytes === null || used_bytes === 0) return 0;
  return Math.min(100, Math.floor(100 * used_bytes / limit_bytes));
}

/** @param {Queue} queue */
function isNearlyFull(queue) {
  return percentFull(queue) >= NEARLY_FULL_PERCENT;
}

/** @param {Queue} queue */
function formatLimit(queue) {
  return queue.limit_bytes === null ? "" : `${percentFull(queue)}% of ${size(queue.limit_bytes)}`;
}

/** @param {Queue} queue */
function sizeLine(queue) {
  const text = `Size: ${[size(queue.used_bytes), formatLimit(queue)].filter(Boolean).join(", ")}.`;
  if (!isNearlyFull(queue)) return h("p", { class: "aside" }, text);
  const advice =
    "Enqueues that exceed the limit are rejected. Check the workers, or raise storage.quota_bytes.";
  return h("p", { class: "notice", role: "status" }, `${text} ${advice}`);
}

/** @param {QueueName} queue @param {Stats} stats */
function claimAgeLine(queue, { claim_age_ms: ageMs }) {
  const link = ageMs !== null && h("a", { href: linkTo(queue, "claimed") }, duration(ageMs));
  return link && h("p", { class: "aside" }, "The oldest claimed job has been running for ", link, ".");
}

/** @param {App} app */
function QueueList(app) {
  return useInventory(
    app,
    "Queues",
    "No queue has jobs, workers or recent work.",
    (/** @type {Queue[]} */ queues) =>
      table(queues, ({ db, name }) => JSON.stringify([db, name]), {
        Queue: (queue) =>
          detailed(
            h("a", {
              href: linkTo(queue, queue.failed > 0 ? "failed" : STATES.find((state) => queue[state] > 0)),
            }, queue.name),
            queue.db && `database ${queue.db}`,
          ),
        Ready: (queue) => detailed(countLink(queue, "ready", queue), formatHolds(queue)),
        Delayed: (queue) => countLink(queue, "delayed", queue),
        Claimed: (queue) => countLink(queue, "claimed", queue),
        Failed: (queue) =>
          detailed(countLink(queue, "failed", queue), queue.dropped > 0 && `${count(queue.dropped)} dropped`),
        Completed: ({ completed }) => count(completed),
        Size: (queue) =>
          detailed(
            isNearlyFull(queue) ? h("strong", null, size(queue.used_bytes)) : size(queue.used_bytes),
            formatLimit(queue),
          ),
        "Oldest ready job": (queue) =>
          queue.age_ms === null ? "–" : [duration(queue.age_ms), unattendedNotice(app, queue)],
      }),
  );
}

/**
 * Renders a warning if no worker is taking a queue's jobs that could start. One poll cannot show that,
 * because a worker that is between two jobs holds no claim. The warning therefore appears only after a delay,
 * which restarts whenever one of the queue's counts shows progress.
 *
 * @param {App} app @param {Queue} queue
 * @param {Stats} shown the queue, or the tenant that the view is about
 */
function unattendedNotice({ paused }, queue, shown = queue) {
  const { backlog_age_ms, claimed, completed, failed_attempts } = queue;
  const isHeld = queue.is_at_limit || shown.is_paused || shown.is_at_limit || shown.waiting === shown.ready;
  if (paused || backlog_age_ms === null || isHeld || queue.is_isolating_suspects) return null;
  const text = claimed === 0
    ? "No worker is taking the ready jobs."
    : "No worker is free for the ready jobs.";
  return h(DelayedNotice, {
    key: [claimed, completed, failed_attempts].join(),
    text: backlog_age_ms >= UNATTENDED_MS && text,
  });
}

/** @param {{ text: string | false }} props */
function DelayedNotice({ text }) {
  const [isDue, setDue] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setDue(true), UNATTENDED_MS);
    return () => clearTimeout(timer);
  }, []);
  return isDue && text && h("p", { class: "notice unattended", role: "status" }, text);
}

/** @param {QueueName} queue */
function jobSearch(queue, id = "") {
  return searchForm("Job id", (text) => linkToJob(queue, text.trim()), id);
}

/**
 * The view of a single job, looked up by its id. It polls, to follow the job through its states.
 * @param {App} app
 */
function Lookup(app) {
  const { query, paused } = app;
  const queue = { db: query.get("db"), name: query.get("name") ?? "" };
  const id = query.get("id") ?? "";
  const result = useLiveData(linkToJob(queue, id), {
    load: (signal) =>
      Promise.all([
        loadJob(queue, id, { full_preview: true, signal }),
        request(apiPath(queue, "settings"), { signal }),
      ]),
    pollMs: POLL_MS,
    paused,
  });
  const [job, settings] = result.data ?? [];
  return card(
    "messages",
    `Queue ${formatName(queue)}`,
    jobSearch(queue, id),
    loadingState(app, result),
    job === null && h(EndedJob, { app, queue, id }),
    job && jobDetails(app, queue, job),
    job && jobTable(app, queue, settings, job.state, [job]),
    h("div", { class: "toolbar" }, h("a", { href: linkTo(queue, job?.state) }, "Back to the queue")),
  );
}

/**
 * The tabs of a queue, or of one tenant or group in it.
 * @param {QueueName} queue @param {State | "groups" | "tenants"} current @param {Stats} [stats]
 */
function stateTabs(queue, current, stats) {
  /** @param {typeof current} tab @param {...import("preact").ComponentChild} text */
  const link = (tab, ...text) =>
    h("a", { href: linkTo(queue, tab), "aria-current": tab === current && "page" }, ...text);
  return h(
    "nav",
    { class: "tabs", "aria-label": "Job states" },
    STATES.map((tab) => link(tab, LABELS[tab], stats && !queue.group && ` ${count(stats[tab])}`)),
    !queue.group && link("groups", "Groups"),
    !queue.group && !queue.tenant && link("tenants", "Tenants"),
  );
}

/** @param {URLSearchParams} query @returns {QueueName} */
function parseQueueName(query) {
  const tenant = query.get("tenant") || undefined;
  return { db: query.get("db"), name: query.get("name") ?? "", tenant, group: query.get("group") };
}

/**
 * Loads the statistics and settings of the `whole` queue, and those of the tenant or queue that is `shown`.
 * @param {QueueName} queue @param {AbortSignal} signal
 * @returns {Promise<Summary>}
 */
async function loadSummary(queue, signal) {
  const load = async (tenant = "") => {
    const paths = ["stats", "settings"].map((operation) => apiPath(queue, operation, { tenant }));
    const [stats, settings] = await Promise.all(paths.map((path) => request(path, { signal })));
    return { stats, settings };
  };
  const [whole, tenant] = await Promise.all([load(), queue.tenant && load(queue.tenant)]);
  return { whole, shown: tenant || whole };
}

/**
 * Says that a view shows only one tenant or group, and links to the view without that filter.
 * @param {QueueName} queue @param {"tenant" | "group"} filter @param {State | "groups"} tab
 */
function filterLine(queue, filter, tab) {
  const href = linkTo({ ...queue, group: null, [filter]: undefined }, tab);
  return queue[filter] &&
    h("p", null, `Only ${filter} `, h("strong", null, queue[filter]), ". ", h("a", { href }, "Show all"));
}

/**
 * The view of a queue's groups or tenants. It polls slowly, because the node reads the counts of all of them.
 * @param {App & { kind: "groups" | "tenants" }} app
 */
function Subdivisions(app) {
  const { kind, query, paused } = app;
  const { db, name, tenant } = parseQueueName(query);
  const queue = kind === "groups" ? { db, name, tenant } : { db, name };
  const limit = query.has("more") ? MAX_LISTED_ROWS : LISTED_ROWS;
  const result = useLiveData(`${linkTo(queue, kind)} ${limit}`, {
    load: (signal) => Promise.all([loadSummary(queue, signal), loadRows(queue, kind, limit, signal)]),
    pollMs: NOTICE_POLL_MS,
    paused,
  });
  const [summary, rows = []] = result.data ?? [];
  const held = kind === "groups" ? "blocked ones" : "that are held back";
  const listed = `Listed are the ${count(limit)} largest ${kind}, and the ${count(limit)} largest ${held}.`;
  return card(
    "messages",
    `Queue ${formatName(queue)}`,
    summary && unattendedNotice(app, summary.whole.stats, summary.shown.stats),
    filterLine(queue, "tenant", "groups"),
    summary && queueControls(app, queue, summary),
    kind === "tenants" && searchForm("Tenant name", (tenant) => findTenantLink({ ...queue, tenant })),
    h("div", { class: "toolbar" }, stateTabs(queue, kind, summary?.shown.stats)),
    loadingState(app, result),
    summary && rows.length === 0 &&
      placeholder(`No job has a ${kind === "groups" ? "group" : "tenant"}.`),
    rows.length > 0 && (kind === "groups" ? groupTable(queue, rows) : tenantTable(app, queue, rows)),
    rows.length >= limit && h(
      "p",
      { class: "aside" },
      listed,
      kind === "tenants" && ` So are up to ${count(MAX_LISTED_ROWS)} paused ones, and Find opens any other.`,
      limit < MAX_LISTED_ROWS && [" ", h("a", { href: `${linkTo(queue, kind)}&more` }, "Show more")],
    ),
  );
}

/**
 * Loads the largest groups or tenants, and those that may need an operator although they are small. Blocked
 * groups come first, and otherwise the largest do.
 *
 * @param {QueueName} queue @param {"groups" | "tenants"} kind
 * @param {number} limit @param {AbortSignal} signal
 */
async function loadRows(queue, kind, limit, signal) {
  /** @returns {Promise<any[]>} */
  const load = async (filter = {}) =>
    (await request(apiPath(queue, kind, { tenant: queue.tenant, limit, ...filter }), { signal }))[kind];
  const largest = await load();
  const filters = kind === "groups"
    ? [{ blocked: true }]
    : [{ held: true }, { paused: true, limit: MAX_LISTED_ROWS }];
  const others = largest.length < limit ? [] : await Promise.all(filters.map(load));
  const rows = new Map(
    [largest, ...others].flat().map((row) => [JSON.stringify([row.tenant, row.name]), row]),
  );
  return [...rows.values()].sort((a, b) => b.is_blocked - a.is_blocked || countJobs(b) - countJobs(a));
}

/** The link to the state that has most of a tenant's jobs. @param {QueueName} queue */
function findTenantLink(queue) {
  return request(apiPath(queue, "stats", { tenant: queue.tenant }))
    .then((stats) => linkTo(queue, findLargestState(stats)))
    .catch(() => linkTo(queue, "ready")); // that view shows the error
}

/** @param {App} app */
function Jobs(app) {
  const { query, paused } = app;
  const queue = parseQueueName(query);
  const state = STATES.find((state) => state === query.get("state")) ?? "failed";
  const path = apiPath(queue, "messages", {
    state,
    tenant: queue.tenant,
    group: queue.group,
    cursor: query.get("cursor"),
    limit: PAGE_JOBS,
    reverse: state === "failed",
    preview: PREVIEW_LENGTH,
  });
  const result = useLiveData(path, {
    load: (signal) =>
      Promise.all([
        loadSummary(queue, signal),
        request(path, { signal }),
        !queue.tenant && request(apiPath(queue, "activity"), { signal }),
      ]),
    pollMs: POLL_MS,
    paused,
  });
  const [summary, page, activity] = result.data ?? [];
  const { stats, settings } = summary?.whole ?? {};
  const shown = summary?.shown;
  return card(
    "messages",
    `Queue ${formatName(queue)}`,
    stats && sizeLine(stats),
    stats && unattendedNotice(app, stats, shown?.stats),
    filterLine(queue, "tenant", state),
    shown && !queue.group && claimAgeLine(queue, shown.stats),
    summary && queueControls(app, queue, summary),
    stats && activity && activityChart(stats, activity.minutes),
    jobSearch(queue),
    filterLine(queue, "group", state),
    h(
      "div",
      { class: "toolbar" },
      stateTabs(queue, state, shown?.stats),
      app.identity.role !== "read" && shown &&
        (queue.group ? page.messages.length : shown.stats[state]) > 0 && [
        state === "failed" && !queue.group && retryAllButton(app, queue, shown.stats),
        purgeButton(app, queue, state, shown.stats),
      ],
    ),
    loadingState(app, result),
    state === "failed" && !queue.tenant && stats && stats.dropped > 0 &&
      h(
        "p",
        { class: "notice" },
        `The queue's retention deleted ${pluralize(stats.dropped, "older job", "older jobs")}.`,
      ),
    page && settings &&
      (page.messages.length === 0
        ? placeholder(`No ${state} jobs.`)
        : jobTable(app, queue, settings, state, page.messages)),
    h(
      "div",
      { class: "toolbar" },
      query.has("cursor") && h("a", { href: linkTo(queue, state) }, "First page"),
      page?.cursor && h("a", { href: linkTo(queue, state, page.cursor) }, "Next page"),
    ),
  );
}

/** @param {Queue} queue @param {QueueMinute[]} minutes */
function activityChart(queue, minutes) {
  /** @type {[number[], number[], number[]]} */
  const columns = [
    minutes.map(({ time }) => Date.parse(time)),
    minutes.map(({ completed }) => completed),
    minutes.map(({ failed_attempts }) => failed_attempts),
  ];
  const failures = pluralize(queue.failed_attempts, "failed attempt", "failed attempts");
  const totals = `In total: ${count(queue.completed)} completed, ${failures}`;
  return h(
    "figure",
    null,
    h("figcaption", null, detailed(ACTIVITY_CHART.title, totals)),
    h(Chart, { kind: ACTIVITY_CHART, columns }),
  );
}

/**
 * Shows a one-line preview of a job's payload, which expands to the whole payload.
 * @param {{ queue: QueueName, job: QueuedJob }} props
 */
function FoldedPayload({ queue, job: { id, preview } }) {
  const [isOpen, setOpen] = useState(false);
  const { data, error } = useLiveData(id, {
    load: (signal) => loadPayload(queue, id, signal),
    pollMs: NOTICE_POLL_MS, // a payload can be edited
    paused: !isOpen,
  });
  /** @param {Event} event */
  const onToggle = ({ target }) => setOpen(/** @type {HTMLDetailsElement} */ (target).open);
  return h(
    "details",
    { class: "payload", onToggle },
    h("summary", null, h("code", null, preview.slice(0, PREVIEW_LENGTH))),
    isOpen && (errorMessage(error?.message) ?? h("pre", { tabindex: 0 }, data ?? "Loading…")),
  );
}

/**
 * Shows a job's error as one line with its message and root cause, which expands to the whole text.
 * @param {string} error
 */
function foldedError(error) {
  // Drop the stack frames, which are the indented lines in JavaScript, Python and Java alike.
  const [message, ...causes] = error.split("\n").filter((line) => /^\S/.test(line));
  const summary = [message, ...causes.slice(-1)].join(" · ");
  return h(
    "details",
    null,
    h("summary", { title: summary }, summary || error),
    h("pre", { tabindex: 0 }, error),
  );
}

/**
 * @param {App} app @param {QueueName} queue @param {QueueSettings} settings
 * @param {State} state @param {QueuedJob[]} jobs
 */
function jobTable(app, queue, settings, state, jobs) {
  const describe = (/** @type {string} */ id) => `job ${id} of queue ${formatName(queue)}`;
  /** Changes a job, unless it has left the state that is shown. @param {string} action @param {string} id */
  const change = (action, id) =>
    post(queue, action, { id, state }).catch((error) => {
      throw error.status === 404
        ? new Error(`the job has left the state "${state}"; look at it again`)
        : error;
    });
  const formatTime = (/** @type {string} */ time) => timeOfDay(Date.parse(time));
  return table(jobs, ({ id }) => id, {
    Job: (job) => [
      h(FoldedPayload, { queue, job }),
      h("small", { class: "id" }, h("a", { href: linkToJob(queue, job.id) }, job.id)),
      job.enqueued_at && h("small", null, `Enqueued ${formatTime(job.enqueued_at)}`),
      // A name can be a URL, which would leave no width for the error in a column of its own.
      ...nameLines({ ...queue, tenant: job.tenant ?? undefined, group: job.group }, state),
    ],
    Priority: jobs.some(({ priority }) => priority !== 0) && (({ priority }) => priority),
    Attempts: ({ attempts }) => count(attempts),
    [TIME_LABELS[state]]: ({ time }) => time ? formatTime(time) : "–",
    "Last error": ({ error }) => error === null ? "–" : foldedError(error),
    Actions: app.identity.role !== "read" && (({ id, tenant, group }) => [
      state === "failed" && actionButton(
        app,
        {
          label: "Retry",
          title: `Retry ${describe(id)}?`,
          run: () => change("retry", id).then(() => "The job was retried."),
        },
        "It gets all its attempts again. A parent job first waits for its pending children.",
        h(LostOutcomeNotice, { app, queue, id }),
      ),
      state !== "claimed" &&
      button(
        "Edit",
        () => editMessage(app, queue, id).catch(({ message }) => app.notify(`Failed: ${message}`)),
      ),
      state === "delayed" && actionButton(
        app,
        {
          label: "Run now",
          title: `Run ${describe(id)} now?`,
          run: () => change("retry", id).then(() => "The job is ready."),
        },
        "It stops waiting, and keeps its attempts and last error.",
        h(LostOutcomeNotice, { app, queue, id }),
      ),
      actionButton(
        app,
        {
          label: "Delete",
          title: `Delete ${describe(id)}?`,
          destructive: true,
          run: () => change("cancel", id).then(() => "The job was deleted."),
        },
        state === "failed"
          ? "This cannot be undone. If the job has an outcome, that stays failed."
          : "This cancels the job, and cannot be undone. A running handler may keep working until it notices.",
        state !== "failed" && h("p", null, PARENT_WARNING),
        group !== null && state === "failed" && settings.group_concurrency === 1 &&
          unblockingNotice(`group ${group}${tenant === null ? "" : ` of tenant ${tenant}`}`),
      ),
    ]),
  });
}

/** Links to the tenant and the group of a job. @param {QueueName} queue @param {State} state */
function nameLines(queue, state) {
  const line = (/** @type {string} */ label, /** @type {string} */ name, /** @type {QueueName} */ target) =>
    h("small", null, label, h("a", { href: linkTo(target, state) }, name));
  return [
    queue.tenant && line("Tenant ", queue.tenant, { ...queue, group: null }),
    queue.group && line("Group ", queue.group, queue),
  ];
}
