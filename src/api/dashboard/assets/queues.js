/**
 * The queue views: the list of queues, the messages and groups of one queue, and the lookup of a message by
 * its id.
 *
 * @module
 */
import { h } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ApiError, request, useLiveData, withQuery } from "./api.js";
import { count, duration, pluralize, size, timeOfDay } from "./format.js";
import { POLL_MS, useInventory } from "./inventory.js";
import {
  actionButton,
  card,
  detailed,
  errorMessage,
  loadingState,
  placeholder,
  readForm,
  table,
} from "./widgets.js";
import { Chart } from "./charts.js";
import {
  apiPath,
  formatHolds,
  formatName,
  groupTable,
  LABELS,
  linkTo,
  LISTED_GROUPS,
  post,
  queueControls,
  STATES,
} from "./queue_controls.js";
/** @import { Queue, QueuedMessage, QueueGroup, QueueMinute, QueueSettings } from "../api_types.ts" */
/** @import { App } from "./widgets.js" */
/** @import { QueueName, State } from "./queue_controls.js" */

const TIME_LABELS = { ready: "Ready since", delayed: "Due", claimed: "", failed: "Failed at" };
const PAGE_MESSAGES = 20;
const PREVIEW_LENGTH = 300;
/**
 * How long a ready message must wait before the dashboard warns that no worker is taking it. A free worker
 * takes a ready message within a second. This delay also spans more than two polls.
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
  if (app.query.get("state") === "groups") return h(Groups, app);
  return h(app.query.has("id") ? Lookup : Messages, app);
}

/** @param {QueueName} queue @param {string | undefined} id */
function linkToMessage({ db, name }, id) {
  return withQuery("#/queues", { db, name, id });
}

/**
 * Names the queues that are nearly full, paused, or have failed messages or blocked groups, among those that
 * the viewer can read.
 * @param {App} app
 */
export function QueueNotices({ paused }) {
  const { data: queues = [] } = useLiveData("notices", { load: loadQueues, pollMs: NOTICE_POLL_MS, paused });
  const full = queues.filter(isNearlyFull);
  const stopped = queues.filter(({ is_paused }) => is_paused);
  const failing = queues.filter(({ failed }) => failed > 0);
  const failedCount = failing.reduce((sum, { failed }) => sum + failed, 0);
  const blocked = queues.filter(({ blocked_groups }) => blocked_groups > 0);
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
      `${pluralize(failedCount, "queue message has", "queue messages have")} failed`,
      failing.map((queue) =>
        h("a", { href: linkTo(queue, "failed") }, `${formatName(queue)} (${count(queue.failed)})`)
      ),
    ),
    queueNotice(
      `Failed messages block ${pluralize(blockedCount, "group", "groups")}`,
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

/** The state with the most messages. @param {Queue} queue */
function findLargestState(queue) {
  return STATES.toSorted((a, b) => queue[b] - queue[a])[0];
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

/** @param {App} app */
function QueueList(app) {
  const countLink = (/** @type {State} */ state) => (/** @type {Queue} */ queue) =>
    queue[state] === 0 ? "0" : h("a", { href: linkTo(queue, state) }, count(queue[state]));
  return useInventory(
    app,
    "Queues",
    "No queue has messages, workers or recent work.",
    (/** @type {Queue[]} */ queues) =>
      table(queues, ({ db, name }) => JSON.stringify([db, name]), {
        Queue: (queue) =>
          detailed(
            h("a", {
              href: linkTo(queue, queue.failed > 0 ? "failed" : STATES.find((state) => queue[state] > 0)),
            }, queue.name),
            queue.db && `database ${queue.db}`,
          ),
        Ready: (queue) => detailed(countLink("ready")(queue), formatHolds(queue)),
        Delayed: countLink("delayed"),
        Claimed: countLink("claimed"),
        Failed: (queue) =>
          detailed(countLink("failed")(queue), queue.dropped > 0 && `${count(queue.dropped)} dropped`),
        Completed: ({ completed }) => count(completed),
        Size: (queue) =>
          detailed(
            isNearlyFull(queue) ? h("strong", null, size(queue.used_bytes)) : size(queue.used_bytes),
            formatLimit(queue),
          ),
        "Oldest ready message": (queue) =>
          queue.age_ms === null ? "–" : [duration(queue.age_ms), unattendedNotice(app, queue)],
      }),
  );
}

/**
 * Renders a warning if no worker is taking a queue's ready messages. One poll cannot show that, because a
 * worker that is between two jobs holds no claim. The warning therefore appears only after a delay, which
 * restarts whenever one of the queue's counts shows progress.
 *
 * @param {App} app @param {Queue} queue
 */
function unattendedNotice({ paused }, queue) {
  const { age_ms, claimed, completed, failed_attempts } = queue;
  if (paused || age_ms === null || queue.is_paused || queue.is_at_limit || queue.waiting === queue.ready) {
    return null;
  }
  const text = claimed === 0
    ? "No worker is taking the ready messages."
    : "No worker is free for the ready messages.";
  return h(DelayedNotice, {
    key: [claimed, completed, failed_attempts].join(),
    text: age_ms >= UNATTENDED_MS && text,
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
function messageSearch(queue, id = "") {
  /** @param {SubmitEvent} event */
  const onSubmit = (event) => location.hash = linkToMessage(queue, readForm(event).message?.trim());
  const label = "Message id";
  return h(
    "form",
    { key: id, class: "id-search", role: "search", onSubmit },
    h("input", {
      type: "search",
      name: "message",
      defaultValue: id,
      placeholder: label,
      "aria-label": label,
    }),
    h("button", { class: "quiet" }, "Find"),
  );
}

/**
 * The view of a single message, looked up by its id. It polls, to follow the message through its states.
 * @param {App} app
 */
function Lookup(app) {
  const { query, paused } = app;
  const queue = { db: query.get("db"), name: query.get("name") ?? "" };
  const id = query.get("id") ?? "";
  const path = apiPath(queue, `messages/${encodeURIComponent(id)}`, { full_preview: true });
  /** @param {AbortSignal} signal @returns {Promise<QueuedMessage | null>} */
  const loadMessage = (signal) =>
    request(path, { signal }).catch((error) => {
      if (error instanceof ApiError && error.status === 404) return null;
      throw error;
    });
  const result = useLiveData(path, {
    load: (signal) => Promise.all([loadMessage(signal), request(apiPath(queue, "settings"), { signal })]),
    pollMs: POLL_MS,
    paused,
  });
  const [message, settings] = result.data ?? [];
  return card(
    "messages",
    `Queue ${formatName(queue)}`,
    messageSearch(queue, id),
    loadingState(app, result),
    message === null && placeholder("Not found: the job is completed, cancelled, dropped or unknown."),
    message && h("p", { role: "status" }, "This message is ", h("strong", null, message.state), "."),
    message && messageTable(app, queue, settings, message.state, [message]),
    h("div", { class: "toolbar" }, h("a", { href: linkTo(queue, message?.state) }, "Back to the queue")),
  );
}

/**
 * The tabs of a queue, or of one group in it.
 * @param {QueueName} queue @param {State | "groups"} current @param {Queue} [stats]
 */
function stateTabs(queue, current, stats) {
  /** @param {State | "groups"} tab @param {...import("preact").ComponentChild} text */
  const link = (tab, ...text) =>
    h("a", { href: linkTo(queue, tab), "aria-current": tab === current && "page" }, ...text);
  return h(
    "nav",
    { class: "tabs", "aria-label": "Message states" },
    STATES.map((tab) => link(tab, LABELS[tab], stats && !queue.group && ` ${count(stats[tab])}`)),
    !queue.group && link("groups", "Groups"),
  );
}

/**
 * The view of a queue's blocked groups, followed by its largest ones. It polls slowly, because the node reads
 * the counts of every group.
 * @param {App} app
 */
function Groups(app) {
  const { query, paused } = app;
  const queue = { db: query.get("db"), name: query.get("name") ?? "" };
  const paths = [true, false].map((blocked) => apiPath(queue, "groups", { blocked, limit: LISTED_GROUPS }));
  const result = useLiveData(paths.join(), {
    load: (signal) =>
      Promise.all(
        [apiPath(queue, "stats"), apiPath(queue, "settings"), ...paths].map((path) =>
          request(path, { signal })
        ),
      ),
    pollMs: NOTICE_POLL_MS,
    paused,
  });
  const [stats, settings, ...pages] = result.data ?? [];
  /** @type {QueueGroup[]} */
  const listed = pages.flatMap(({ groups }) => groups);
  const groups = [...new Map(listed.map((group) => [group.name, group])).values()];
  return card(
    "messages",
    `Queue ${formatName(queue)}`,
    stats && queueControls(app, stats, settings),
    h("div", { class: "toolbar" }, stateTabs(queue, "groups", stats)),
    loadingState(app, result),
    stats && (groups.length === 0 ? placeholder("No message has a group.") : groupTable(queue, groups)),
    groups.length >= LISTED_GROUPS &&
      h(
        "p",
        { class: "aside" },
        `Only the ${LISTED_GROUPS} largest groups and the ${LISTED_GROUPS} largest blocked ones are listed.`,
      ),
  );
}

/** @param {App} app */
function Messages(app) {
  const { query, paused } = app;
  const queue = { db: query.get("db"), name: query.get("name") ?? "", group: query.get("group") };
  const state = STATES.find((state) => state === query.get("state")) ?? "failed";
  const path = apiPath(queue, "messages", {
    state,
    group: queue.group,
    cursor: query.get("cursor"),
    limit: PAGE_MESSAGES,
    reverse: state === "failed",
    preview: PREVIEW_LENGTH,
  });
  const result = useLiveData(path, {
    load: (signal) =>
      Promise.all([
        request(apiPath(queue, "stats"), { signal }),
        request(path, { signal }),
        request(apiPath(queue, "activity"), { signal }),
        request(apiPath(queue, "settings"), { signal }),
      ]),
    pollMs: POLL_MS,
    paused,
  });
  const [stats, page, activity, settings] = result.data ?? [];
  return card(
    "messages",
    `Queue ${formatName(queue)}`,
    stats && sizeLine(stats),
    stats && unattendedNotice(app, stats),
    stats && queueControls(app, stats, settings),
    activity && activityChart(stats, activity.minutes),
    messageSearch(queue),
    queue.group &&
      h(
        "p",
        null,
        "Only group ",
        h("strong", null, queue.group),
        ". ",
        h("a", { href: linkTo({ ...queue, group: null }, state) }, "Show all"),
      ),
    h(
      "div",
      { class: "toolbar" },
      stateTabs(queue, state, stats),
      app.identity.role !== "read" &&
        (queue.group
          ? page?.messages.length > 0 && purgeGroupButton(app, queue, settings, state)
          : stats?.[state] > 0 && bulkActions(app, stats, state)),
    ),
    loadingState(app, result),
    state === "failed" && stats?.dropped > 0 &&
      h(
        "p",
        { class: "notice" },
        `${
          pluralize(stats.dropped, "older message was", "older messages were")
        } deleted after the queue's retention.`,
      ),
    page &&
      (page.messages.length === 0
        ? placeholder(`No ${state} messages.`)
        : messageTable(app, queue, settings, state, page.messages)),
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
 * Shows a one-line preview of a message's payload, which expands to the whole payload.
 * @param {{ queue: QueueName, message: QueuedMessage }} props
 */
function FoldedPayload({ queue, message: { id, preview } }) {
  const [isOpen, setOpen] = useState(false);
  const { data, error } = useLiveData(id, {
    load: (signal) => loadPayload(queue, id, signal),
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

/** @param {QueueName} queue @param {string} id @param {AbortSignal} signal @returns {Promise<string>} */
async function loadPayload(queue, id, signal) {
  const { json, v8 } = await request(apiPath(queue, `messages/${id}`), { signal });
  // Show the JSON only if it is exact. If the response also has a `v8` encoding, the JSON has lost types, and
  // would show a Date as a string.
  if (json !== undefined && v8 === undefined) return JSON.stringify(json, null, 2);
  return (await request(apiPath(queue, `messages/${id}`, { full_preview: true }), { signal })).preview;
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

/** Whether a group's messages in this state block it. @param {QueueSettings} settings @param {State} state */
function blocksGroup({ group_concurrency }, state) {
  return state === "failed" && group_concurrency === 1;
}

/** A warning in a dialog that deletes failed messages. @param {string} groups those that they block */
function unblockingNotice(groups) {
  return h(
    "p",
    { class: "notice" },
    `The next job of ${groups} will start, once no failed one is left in it.`,
  );
}

/**
 * @param {App} app @param {QueueName} queue @param {QueueSettings} settings
 * @param {State} state @param {QueuedMessage[]} messages
 */
function messageTable(app, queue, settings, state, messages) {
  const describe = (/** @type {string} */ id) => `message ${id} of queue ${formatName(queue)}`;
  return table(messages, ({ id }) => id, {
    Message: (
      message,
    ) => [
      h(FoldedPayload, { queue, message }),
      h("small", null, h("a", { href: linkToMessage(queue, message.id) }, message.id)),
      // A group's name can be a URL, which would leave no width for the error in a column of its own.
      message.group !== null &&
      h(
        "small",
        { class: "group" },
        "Group ",
        h("a", { href: linkTo({ ...queue, group: message.group }, state) }, message.group),
      ),
    ],
    Priority: messages.some(({ priority }) => priority !== 0) && (({ priority }) => priority),
    Attempts: ({ attempts }) => count(attempts),
    [TIME_LABELS[state]]: state !== "claimed" && (({ time }) => timeOfDay(Date.parse(time ?? ""))),
    "Last error": ({ error }) => error === null ? "–" : foldedError(error),
    Actions: app.identity.role !== "read" && (({ id, group }) => [
      state === "failed" && actionButton(app, {
        label: "Retry",
        title: `Retry ${describe(id)}?`,
        run: () => post(queue, "retry", { id }).then(() => "The message is ready again."),
      }, "It becomes ready, with all its attempts."),
      state === "delayed" && actionButton(app, {
        label: "Run now",
        title: `Run ${describe(id)} now?`,
        run: () => post(queue, "retry", { id }).then(() => "The message is ready."),
      }, "It stops waiting, and keeps its attempts and last error."),
      actionButton(
        app,
        {
          label: "Delete",
          title: `Delete ${describe(id)}?`,
          destructive: true,
          run: () => post(queue, "cancel", { id }).then(() => "The message was deleted."),
        },
        "This cancels the job, and cannot be undone. A running handler may keep working until it notices.",
        group !== null && blocksGroup(settings, state) && unblockingNotice(`group ${group}`),
      ),
    ]),
  });
}

/** @param {App} app @param {Queue} queue @param {State} state */
function bulkActions(app, queue, state) {
  const format = (/** @type {number} */ total) => pluralize(total, `${state} message`, `${state} messages`);
  return [
    state === "failed" && actionButton(app, {
      label: "Retry all",
      title: `Retry ${format(queue.failed)} of queue ${formatName(queue)}?`,
      run: () => post(queue, "retry-all", {}).then(({ count }) => `Retrying ${format(count)}.`),
    }, "Each becomes ready, with all its attempts."),
    actionButton(
      app,
      {
        label: "Purge",
        title: `Delete ${format(queue[state])} of queue ${formatName(queue)}?`,
        destructive: true,
        run: () => post(queue, "purge", { state }).then(({ count }) => `Deleted ${format(count)}.`),
      },
      `This deletes all its ${state} messages, including any that arrive meanwhile. It cannot be undone.`,
      state === "failed" && queue.blocked_groups > 0 && unblockingNotice("each blocked group"),
    ),
  ];
}

/** @param {App} app @param {QueueName} queue @param {QueueSettings} settings @param {State} state */
function purgeGroupButton(app, queue, settings, state) {
  const { group } = queue;
  return actionButton(
    app,
    {
      label: "Purge",
      title: `Delete the ${state} messages of group ${group} in queue ${formatName(queue)}?`,
      destructive: true,
      run: () =>
        post(queue, "purge", { state, group }).then(({ count }) =>
          `Deleted ${pluralize(count, "message", "messages")}.`
        ),
    },
    "This includes any that arrive meanwhile. It cannot be undone.",
    blocksGroup(settings, state) && unblockingNotice(`group ${group}`),
  );
}
