/**
 * One row per node, showing its role, address, log progress and status.
 *
 * @module
 */
import { addNodeButton, nodeActions } from "./actions.js";
import { h } from "./dom.js";
import { describeLog, isBehind, lag, legend, scale, strip, visibleRange } from "./logs.js";
import { count, displayRole, duration, size } from "./format.js";

/** @typedef {import("../../../diagnostics/overview/overview.ts").Overview} Overview */

/** @param {Overview} overview */
export function nodes(overview) {
  const range = visibleRange(overview);
  return h(
    "section",
    { key: "nodes", id: "nodes", class: "card nodes", tabindex: "-1", "aria-labelledby": "nodes-title" },
    h("h2", { id: "nodes-title" }, "Logs"),
    h("ul", { class: "rows" }, ...overview.nodes.map((node) => row(node, range, overview.leader))),
    scale(range),
    legend(),
    addNodeButton(),
  );
}

/** @param {Overview["nodes"][number]} node @param {import("./logs.js").IndexRange} range @param {number} leader */
function row(node, range, leader) {
  const { report, unreachableReason, host, clientPort } = node;
  const role = displayRole(node);
  return h(
    "li",
    { key: node.node, class: `row ${role}` },
    h(
      "div",
      { class: "node-header" },
      h("strong", null, `Node ${node.node}`),
      " ",
      h("span", { class: "role" }, role),
      " ",
      h("span", { class: "address" }, `${host}:${clientPort}`),
      h(
        "span",
        { class: `lag${report !== null && isBehind(report) ? " behind" : ""}` },
        report === null ? "" : lag(report),
      ),
    ),
    report === null ? h("p", { class: "error" }, unreachableReason) : h(
      "div",
      { class: "log" },
      strip(report.log, range),
      h("span", { class: "sr-only" }, describeLog(report.log)),
    ),
    report !== null && h(
      "p",
      { class: "stats" },
      [
        report.keyCount === null ? "" : `${count(report.keyCount)} keys`,
        size(report.dataBytes),
        report.writeBlock === "none" ? "" : "writes blocked",
        report.freeBytes === null ? "" : `${size(report.freeBytes)} free`,
        `up ${duration(report.uptimeMs)}`,
        `version ${report.version}`,
      ].filter((text) => text !== "").join(" · "),
    ),
    nodeActions(node, leader),
  );
}
