/**
 * A row for each node: who it is, how far its log goes, and how it is.
 *
 * @module
 */
import { actionsFor, registration } from "./actions.js";
import { h } from "./dom.js";
import { isBehind, lag, legend, marks, partOf, scale, strip } from "./logs.js";
import { count, duration, roleOf, size } from "./format.js";

/** @typedef {import("../../../diagnostics/overview/overview.ts").Picture} Picture */

/** @param {Picture} picture */
export function nodes(picture) {
  const part = partOf(picture);
  return h(
    "section",
    { key: "nodes", id: "nodes", class: "card nodes", tabindex: "-1", "aria-labelledby": "nodes-title" },
    h("h2", { id: "nodes-title" }, "Logs"),
    h("ul", { class: "rows" }, ...picture.nodes.map((node) => row(node, part, picture.leader))),
    scale(part),
    legend(),
    registration(),
  );
}

/** @param {Picture["nodes"][number]} node @param {import("./logs.js").Part} part @param {number} leader */
function row(node, part, leader) {
  const { report, silence, host, clientPort } = node;
  const role = roleOf(node);
  return h(
    "li",
    { key: node.node, class: `row ${role.replace(" ", "-")}` },
    h(
      "div",
      { class: "who" },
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
    report === null ? h("p", { class: "silence" }, silence) : h(
      "div",
      { class: "log" },
      strip(report.log, part),
      h("span", { class: "unseen" }, marks(report.log)),
    ),
    report !== null && h(
      "p",
      { class: "facts" },
      [
        report.keyCount === null ? "" : `${count(report.keyCount)} keys`,
        size(report.dataBytes),
        report.writeObstacle === "none" ? "" : "cannot write",
        report.freeBytes === null ? "" : `${size(report.freeBytes)} free`,
        `up ${duration(report.uptimeMs)}`,
        `version ${report.version}`,
      ].filter((text) => text !== "").join(" · "),
    ),
    actionsFor(node, leader),
  );
}
