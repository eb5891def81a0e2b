/**
 * The first screen: key figures, nodes, the output of `explain`, charts and events.
 *
 * @module
 */
import { h } from "preact";
import { charts } from "./charts.js";
import { count, duration, pluralize, size, timeOfDay } from "./format.js";
import { nodeTable } from "./nodes.js";
import { QueueNotices } from "./queues.js";
import { Ring } from "./ring.js";
import { card, placeholder } from "./widgets.js";
/** @import { ComponentChildren } from "preact" */
/** @import { Overview } from "../api_types.ts" */

/**
 * The age beyond which the last backup is shown as overdue. It matches the Prometheus alert
 * DraftyBackupOverdue.
 */
const MAX_BACKUP_AGE_MS = 26 * 3_600_000;

/** @param {import("./widgets.js").App} app */
export function ClusterOverview(app) {
  const { overview } = app;
  const summary = card("summary", "Summary", overview.explanation.map((text) => h("p", null, text)));
  // While the cluster is down, the summary says what to do, so it comes first.
  const isDown = overview.health.status === "down";
  return [
    isDown && summary,
    app.hasStore && h(QueueNotices, app),
    h(
      "div",
      { class: "tiles" },
      [toleranceTile, leaderTile, quotaTile, dataTile, backupTile].map((render) => render(overview)),
    ),
    nodeTable(app),
    h(
      "div",
      { class: "columns" },
      h("div", { class: "column" }, !isDown && summary, charts(overview)),
      h("div", { class: "column" }, card("", "Topology", h(Ring, { overview })), timeline(overview)),
    ),
  ];
}

/**
 * @param {string} title
 * @param {"" | "degraded" | "down"} status
 * @param {string} value
 * @param {string} detail
 * @param {ComponentChildren} [meter]
 */
function tile(title, status, value, detail, meter) {
  return card(
    `tile ${status}`,
    title,
    h("p", null, h("strong", null, value), meter),
    h("small", null, detail),
  );
}

/** @param {Overview} overview */
function toleranceTile({ voters: { total, available, quorum }, leader }) {
  const title = "Fault tolerance";
  if (total === 0) return tile(title, "", "Unknown", "No node has reported the members");
  const spare = available - quorum;
  const detail = `${available} of ${pluralize(total, "voter", "voters")}, ${quorum} needed`;
  if (spare < 0) return tile(title, "down", "No quorum", detail);
  // Without a leader the tolerance is unknown: the voters that this node can reach may be partitioned from
  // each other.
  if (leader === null) return tile(title, "degraded", "Unknown", detail);
  const value = spare === 0 ? "None" : pluralize(spare, "node", "nodes");
  return tile(title, available < total ? "degraded" : "", value, detail);
}

/** @param {Overview} overview */
function leaderTile({ leader, term, nodes }) {
  if (leader === null) return tile("Leader", "down", "None", `Term ${term}; writes are unavailable`);
  const report = nodes.find(({ node }) => node === leader)?.report;
  return tile(
    "Leader",
    "",
    `Node ${leader}`,
    `Term ${term}${report ? `, elected ${duration(report.role_ms)} ago` : ""}`,
  );
}

/** @param {Overview} overview */
function quotaTile({ quota }) {
  if (quota === null) return tile("Storage quota", "", "–", "No quota is reported");
  const percent = Math.floor(100 * quota.used_bytes / quota.limit_bytes);
  return tile(
    "Storage quota",
    quota.is_nearly_full ? "degraded" : "",
    percent === 0 && quota.used_bytes > 0 ? "<1%" : `${percent}%`,
    `${size(quota.used_bytes)} of ${size(quota.limit_bytes)} used`,
    h("span", { class: "meter" }, h("span", { style: { width: `${percent}%` } })),
  );
}

/** @param {Overview} overview */
function dataTile({ nodes, leader }) {
  const report = nodes.find(({ node }) => node === leader)?.report ??
    nodes.find(({ report }) => report)?.report;
  if (!report) return tile("Data", "", "–", "No node has reported its size");
  const { keys, bytes, commit_index } = report;
  const value = keys === null ? size(bytes) : pluralize(keys, "key", "keys");
  return tile("Data", "", value, `Commit index ${count(commit_index)}`);
}

/** @param {Overview} overview */
function backupTile({ last_backup_ms: backupMs, wall_ms: nowMs }) {
  const title = "Last backup";
  if (backupMs === null) return tile(title, "", "–", "No backup time is reported");
  if (backupMs === 0) return tile(title, "", "Never", "Take one with drafty backup");
  const ageMs = Math.max(0, nowMs - backupMs);
  return tile(
    title,
    ageMs > MAX_BACKUP_AGE_MS ? "degraded" : "",
    `${duration(ageMs)} ago`,
    timeOfDay(backupMs),
  );
}

/** @param {Overview} overview */
function timeline({ timeline }) {
  const items = timeline.map(({ wall_ms, kind, text }) =>
    h("li", { "data-kind": kind }, h("time", null, timeOfDay(wall_ms)), " ", h("span", null, text))
  );
  const list = h("ol", { tabindex: 0, "aria-label": "Events, newest first" }, items);
  return card("timeline", "Events", items.length === 0 ? placeholder("No recent events.") : list);
}
