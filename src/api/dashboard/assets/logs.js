/**
 * Draws each node's log as a bar. All bars cover the same index range, so a lagging node stands out.
 *
 * @module
 */
import { h } from "preact";
import { count, duration, pluralize } from "./format.js";

/**
 * @typedef {import("../api_types.ts").Overview} Overview
 * @typedef {import("../api_types.ts").NodeDetails} NodeDetails
 * @typedef {{ first: number, last: number }} IndexRange
 */

/** Up to this many entries are drawn as individual cells. */
const MAX_CELLS = 30;
const WIDTH = 600;
const HEIGHT = 26;

/**
 * The range of log indexes to draw: the tail of the log, reaching back to the slowest node.
 * @param {Overview} overview
 * @returns {IndexRange}
 */
export function visibleRange({ nodes }) {
  const reports = nodes.flatMap(({ report }) => report ?? []);
  const last = Math.max(1, ...reports.map((report) => report.last_log_index));
  const behind = Math.min(last, ...reports.flatMap((report) => [report.last_applied, report.durable_index]));
  const needed = Math.max(MAX_CELLS, (last - behind) * 1.25);
  // Round the length up to 1, 2 or 5 times a power of ten, so that the scale does not change with every
  // entry.
  const power = 10 ** Math.floor(Math.log10(needed));
  const length = needed <= MAX_CELLS
    ? MAX_CELLS
    : ([1, 2, 5, 10].find((step) => step * power >= needed) ?? 10) * power;
  return { first: Math.max(1, last - length + 1), last: Math.max(last, Math.min(length, MAX_CELLS)) };
}

/** @param {NodeDetails} report @param {IndexRange} range */
export function strip(report, range) {
  const entries = range.last - range.first + 1;
  const unit = WIDTH / entries;
  /**
   * The x coordinate of the right edge of a log entry.
   * @param {number} index
   */
  const edge = (index) => Math.max(0, Math.min(WIDTH, (index - range.first + 1) * unit));
  /** @param {string} name @param {number} after @param {number} upTo */
  const bar = (name, after, upTo) => {
    const from = edge(after);
    const to = edge(upTo);
    return to > from &&
      h("rect", { key: name, class: name, x: from, y: 3, width: to - from, height: HEIGHT - 6, rx: 2 });
  };
  return h(
    "svg",
    { class: "strip", viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img" },
    h("title", null, describeLog(report)),
    h("rect", { key: "ground", class: "ground", x: 0, y: 3, width: WIDTH, height: HEIGHT - 6, rx: 2 }),
    bar("last", 0, report.last_log_index),
    bar("durable", 0, report.durable_index),
    bar("committed", 0, report.commit_index),
    bar("applied", 0, report.last_applied),
    bar("snapshot", 0, report.snapshot_index),
    entries <= MAX_CELLS && h(
      "path",
      {
        key: "cells",
        class: "cells",
        d: Array.from({ length: entries - 1 }, (_, i) => `M${(i + 1) * unit} 3v${HEIGHT - 6}`).join(""),
      },
    ),
  );
}

/**
 * Whether a node lags behind the leader, or its state is too stale to tell.
 * @param {NodeDetails} report
 */
export function isBehind({ lag_entries, is_stale, role }) {
  return lag_entries > 0 || (role !== "leader" && is_stale);
}

/** @param {NodeDetails} report */
export function lag(report) {
  const { lag_entries, age_ms, role } = report;
  if (role === "leader") return "up to date";
  if (report.leader === null && !isBehind(report)) return "has no leader";
  const behind = pluralize(lag_entries, "entry", "entries");
  if (age_ms === null) return lag_entries === 0 ? "in sync" : `${behind} behind`;
  if (lag_entries > 0) return `${behind} behind, ${duration(age_ms)} old`;
  return isBehind(report) ? `last in sync ${duration(age_ms)} ago` : "in sync";
}

/**
 * Describes a node's log positions in words, for the tooltip and screen readers.
 * @param {NodeDetails} report
 */
function describeLog({ snapshot_index, last_applied, commit_index, durable_index, last_log_index }) {
  const kept = snapshot_index === 0 ? "no snapshot" : `snapshot up to ${snapshot_index}`;
  return `last entry ${last_log_index}, durable ${durable_index}, committed ${commit_index}, ` +
    `applied ${last_applied}, ${kept}`;
}

/** @param {IndexRange} range */
export function legend({ first, last }) {
  return h(
    "ul",
    { class: "legend", "aria-label": "Log legend" },
    h("li", null, `Log entries ${count(first)} to ${count(last)}:`),
    ...[
      ["snapshot", "in snapshot"],
      ["applied", "applied"],
      ["committed", "committed"],
      ["durable", "on disk"],
      ["last", "in memory only"],
    ].map(([name, text]) => h("li", null, h("i", { class: `swatch ${name}` }), text)),
  );
}
