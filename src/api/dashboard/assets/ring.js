/**
 * The cluster diagram: nodes in a ring, with replication links, broken links and animated messages.
 *
 * @module
 */
import { h } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { displayRole } from "./format.js";

/**
 * @typedef {import("../api_types.ts").Overview} Overview
 * @typedef {import("../api_types.ts").NodeOverview} NodeOverview
 * @typedef {{ x: number, y: number }} Point
 */

const WIDTH = 640;
const CENTRE = { x: WIDTH / 2, y: 290 };
const RADIUS = { x: 225, y: 140 };
/** Vertical space for a node and its labels, on each side of its centre. */
const NODE_MARGIN = 86;
/** Links bend around this radius to avoid the central label. */
const CENTRE_CLEARANCE = 64;

/** @param {{ overview: Overview }} props */
export function Ring({ overview }) {
  const messages = useRef(/** @type {SVGGElement | null} */ (null));
  const previous = useRef(overview);
  useEffect(() => {
    animateMessages(messages.current, previous.current, overview);
    previous.current = overview;
  }, [overview]);
  const { nodes, term, leader } = overview;
  const centres = layOut(nodes);
  const heights = [...centres.values()].map(({ y }) => y);
  const top = Math.min(...heights) - NODE_MARGIN;
  const bottom = Math.max(...heights, CENTRE.y + (nodes.length > 1 ? RADIUS.y - NODE_MARGIN : 0)) +
    NODE_MARGIN;
  return h(
    "svg",
    {
      class: "ring",
      viewBox: `0 ${top} ${WIDTH} ${bottom - top}`,
      role: "img",
      "aria-label": describeCluster(overview),
    },
    nodes.length > 1 &&
      h("ellipse", { class: "orbit", cx: CENTRE.x, cy: CENTRE.y, rx: RADIUS.x, ry: RADIUS.y }),
    h("g", { key: "links" }, ...links(overview, centres)),
    h("g", { key: "messages", ref: messages }),
    nodes.length > 1 && h(
      "g",
      { key: "middle", class: "middle" },
      h("text", { x: CENTRE.x, y: CENTRE.y - 16, class: "small" }, "term"),
      h("text", { x: CENTRE.x, y: CENTRE.y + 26, class: "term" }, term),
    ),
    h(
      "g",
      { key: "nodes" },
      ...nodes.map((node) =>
        disc(node, displayRole(node, leader), centres.get(node.node) ?? CENTRE, nodes.length)
      ),
    ),
  );
}

/** @param {readonly NodeOverview[]} nodes @returns {Map<number, Point>} */
function layOut(nodes) {
  if (nodes.length === 1) return new Map(nodes.map(({ node }) => [node, CENTRE]));
  return new Map(nodes.map(({ node }, at) => {
    const angle = 2 * Math.PI * at / nodes.length - Math.PI / 2;
    return [node, { x: CENTRE.x + RADIUS.x * Math.cos(angle), y: CENTRE.y + RADIUS.y * Math.sin(angle) }];
  }));
}

/** @param {NodeOverview} node @param {string} role @param {Point} centre @param {number} count */
function disc(node, role, { x, y }, count) {
  const r = (role === "leader" ? 43 : 35) * (count > 7 ? 0.7 : 1);
  // Put labels on the outside, away from the links.
  const isAbove = count > 1 && y < CENTRE.y;
  return h(
    "g",
    { key: node.node, class: `node ${role}`, transform: `translate(${x} ${y})` },
    h("circle", { class: "halo", r: r + 7 }),
    h("circle", { class: "body", r }),
    h("text", { class: "number", y: r * 0.3, "font-size": r * 0.9 }, node.node),
    h("text", { class: "role", y: isAbove ? -r - 16 : r + 32 }, role),
    (node.report?.write_block ?? "none") !== "none" &&
      h("text", { class: "alarm", y: isAbove ? r + 26 : -r - 16 }, "writes blocked"),
  );
}

/**
 * Draws leader-to-follower links, and broken links between nodes that have lost contact.
 * @param {Overview} overview @param {Map<number, Point>} centres
 */
function links({ nodes, leader, broken_links }, centres) {
  const cut = new Set(broken_links.flatMap(({ node, to }) => [`${node}-${to}`, `${to}-${node}`]));
  const followers = nodes.filter(({ node, report }) => {
    return report !== null && node !== leader && report.leader === leader && !cut.has(`${node}-${leader}`);
  });
  const broken = new Map(
    broken_links.map(({ node, to }) => [`${Math.min(node, to)}-${Math.max(node, to)}`, { node, to }]),
  );
  return [
    ...leader === null ? [] : followers.map(({ node }) => {
      return h("path", { key: `link ${node}`, class: "link", d: svgPath(curve(centres, leader, node)) });
    }),
    ...[...broken].map(([key, { node, to }]) => {
      const points = curve(centres, node, to);
      const { x, y } = pointAt(points, 0.5);
      return h(
        "g",
        { key: `cut ${key}`, class: "cut" },
        h("path", { d: svgPath(points) }),
        h("circle", { cx: x, cy: y, r: 11 }),
        h("path", { class: "cross", d: `M${x - 4} ${y - 4}l8 8m0 -8l-8 8` }),
      );
    }),
  ];
}

/**
 * @param {Map<number, Point>} centres
 * @param {number} from
 * @param {number} to
 * @returns {[Point, Point, Point]}
 */
function curve(centres, from, to) {
  const a = centres.get(from) ?? CENTRE;
  const b = centres.get(to) ?? CENTRE;
  const half = { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 };
  const away = { x: half.x - CENTRE.x, y: half.y - CENTRE.y };
  const distance = Math.hypot(away.x, away.y);
  if (distance >= CENTRE_CLEARANCE) return [a, half, b];
  // Order the endpoints by node id, so that the curves from A to B and from B to A bend to the same side.
  const [first, second] = from < to ? [a, b] : [b, a];
  const length = Math.hypot(second.x - first.x, second.y - first.y) || 1;
  const bend = 2 * CENTRE_CLEARANCE + 20;
  const control = {
    x: half.x + bend * (second.y - first.y) / length,
    y: half.y - bend * (second.x - first.x) / length,
  };
  return [a, control, b];
}

/** @param {[Point, Point, Point]} points */
function svgPath([a, control, b]) {
  return `M${a.x} ${a.y}Q${control.x} ${control.y} ${b.x} ${b.y}`;
}

/** @param {[Point, Point, Point]} points @param {number} t @returns {Point} */
function pointAt([a, c, b], t) {
  const u = (1 - t) ** 2;
  const v = 2 * t * (1 - t);
  const w = t ** 2;
  return { x: u * a.x + v * c.x + w * b.x, y: u * a.y + v * c.y + w * b.y };
}

/** @param {Overview} overview */
function describeCluster({ nodes, leader, term, broken_links }) {
  const each = nodes.map((node) => `node ${node.node} is ${displayRole(node, leader)}`);
  const broken = broken_links.map(({ node, to }) => `node ${node} has no contact with node ${to}`);
  return [`Term ${term}`, leader === null ? "no leader" : `node ${leader} is the leader`, ...each, ...broken]
    .join(
      ", ",
    );
}

// ------------------------------------------------------------------------------------------- messages

const CATEGORIES = /** @type {const} */ (["entries", "elections", "snapshots", "others", "heartbeats"]);
const FLIGHT_MS = 750;
const SAMPLES = 12;

/**
 * Animates a logarithmically scaled sample of the messages sent between two overviews.
 *
 * @param {Element | null} group
 * @param {Overview} before
 * @param {Overview} now
 */
function animateMessages(group, before, now) {
  if (group === null || document.hidden || matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  const centres = layOut(now.nodes);
  const spanMs = Math.min(1_000, now.at_ms - before.at_ms);
  for (const { node, report } of now.nodes) {
    const old = before.nodes.find((other) => other.node === node)?.report;
    for (const traffic of report?.traffic ?? []) {
      const known = old?.traffic.find((peer) => peer.node === traffic.node);
      if (known === undefined || !centres.has(traffic.node)) continue;
      for (const category of CATEGORIES) {
        const sent = traffic[category] - known[category];
        const shown = sent <= 0
          ? 0
          : category === "heartbeats"
          ? 1
          : Math.min(5, Math.ceil(Math.log2(1 + sent)));
        for (let i = 0; i < shown; i++) {
          launch(group, curve(centres, node, traffic.node), category, (i + Math.random()) / shown * spanMs);
        }
      }
    }
  }
}

/**
 * @param {Element} group @param {[Point, Point, Point]} path @param {string} category @param {number} delayMs
 */
function launch(group, path, category, delayMs) {
  const dot = document.createElementNS("http://www.w3.org/2000/svg", "circle");
  dot.setAttribute("class", `message ${category}`);
  dot.setAttribute("r", category === "heartbeats" ? "2.5" : "4");
  group.append(dot);
  const frames = Array.from({ length: SAMPLES + 1 }, (_, i) => {
    const t = i / SAMPLES;
    const { x, y } = pointAt(path, t);
    return { transform: `translate(${x}px, ${y}px)`, opacity: t < 0.12 || t > 0.88 ? 0 : 1 };
  });
  const flight = dot.animate(frames, {
    duration: FLIGHT_MS,
    delay: delayMs,
    easing: "ease-in-out",
    fill: "backwards",
  });
  flight.onfinish = () => dot.remove();
}
