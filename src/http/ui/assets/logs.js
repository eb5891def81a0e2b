/**
 * The log of each node as a strip. All strips show the same part of the log, so that a node that is behind stands out.
 *
 * @module
 */
import { h } from "./dom.js";
import { counted, duration } from "./format.js";

/**
 * @typedef {import("../../../diagnostics/overview/overview.ts").Picture} Picture
 * @typedef {import("../../../diagnostics/overview/overview.ts").LogPicture} LogPicture
 * @typedef {import("../../../diagnostics/overview/overview.ts").NodeDetails} NodeDetails
 * @typedef {{ first: number, last: number }} Part
 */

/** Up to this many entries are drawn one by one. */
const FEW = 30;
const WIDTH = 600;
const HEIGHT = 26;

/** The end of the log, as far back as the node that is furthest behind. @param {Picture} picture @returns {Part} */
export function partOf({ nodes }) {
  const logs = nodes.flatMap(({ report }) => report === null ? [] : [report.log]);
  const last = Math.max(1, ...logs.map((log) => log.last));
  const behind = Math.min(last, ...logs.map(({ applied, durable }) => Math.min(applied, durable)));
  const needed = Math.max(FEW, (last - behind) * 1.25);
  // Steps of 1, 2 and 5, so that the scale does not change with every entry.
  const power = 10 ** Math.floor(Math.log10(needed));
  const length = needed <= FEW ? FEW : ([1, 2, 5, 10].find((step) => step * power >= needed) ?? 10) * power;
  return { first: Math.max(1, last - length + 1), last: Math.max(last, Math.min(length, FEW)) };
}

/** @param {LogPicture} log @param {Part} part */
export function strip(log, part) {
  const entries = part.last - part.first + 1;
  const unit = WIDTH / entries;
  /** The right edge of an entry. @param {number} index */
  const edge = (index) => Math.max(0, Math.min(WIDTH, (index - part.first + 1) * unit));
  /** @param {string} name @param {number} after @param {number} upTo */
  const bar = (name, after, upTo) => {
    const [from, to] = [edge(after), edge(upTo)];
    return to > from &&
      h("rect", { key: name, class: name, x: from, y: 3, width: to - from, height: HEIGHT - 6, rx: 2 });
  };
  return h(
    "svg",
    { class: "strip", viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" },
    h("rect", { key: "ground", class: "ground", x: 0, y: 3, width: WIDTH, height: HEIGHT - 6, rx: 2 }),
    bar("last", 0, log.last),
    bar("durable", 0, log.durable),
    bar("committed", 0, log.committed),
    bar("applied", 0, log.applied),
    bar("snapshot", 0, log.snapshot),
    entries <= FEW && h(
      "path",
      {
        key: "cells",
        class: "cells",
        d: Array.from({ length: entries - 1 }, (_, i) => `M${(i + 1) * unit} 3v${HEIGHT - 6}`).join(""),
      },
    ),
  );
}

/** @param {Part} part */
export function scale({ first, last }) {
  return h("div", { class: "scale" }, h("span", null, `entry ${first}`), h("span", null, last));
}

/** Whether a node lacks entries, or cannot know whether it does. @param {NodeDetails} report */
export function isBehind({ lagEntries, isOld, role }) {
  return lagEntries > 0 || (role !== "leader" && isOld);
}

/** How far behind a node is. @param {NodeDetails} report */
export function lag(report) {
  const { lagEntries, ageMs, role } = report;
  if (role === "leader") return "has all";
  const behind = counted(lagEntries, "entry", "entries");
  if (ageMs === null) return lagEntries === 0 ? "in step" : `${behind} behind`;
  if (lagEntries > 0) return `${behind} behind, ${duration(ageMs)} old`;
  return isBehind(report) ? `in step ${duration(ageMs)} ago` : `in step, ${duration(ageMs)} old`;
}

/** The marks as text, for those who do not see the strip. @param {LogPicture} log */
export function marks({ snapshot, applied, committed, durable, last }) {
  const kept = snapshot === 0 ? "no snapshot" : `snapshot up to ${snapshot}`;
  return `last entry ${last}, durable ${durable}, committed ${committed}, applied ${applied}, ${kept}`;
}

export function legend() {
  return h(
    "ul",
    { class: "legend", "aria-label": "What the colours of the strips mean" },
    ...[
      ["snapshot", "in the snapshot"],
      ["applied", "applied"],
      ["committed", "committed"],
      ["durable", "on its disk"],
      ["last", "in memory only"],
    ].map(([name, text]) => h("li", null, h("i", { class: `swatch ${name}` }), text)),
  );
}
