/**
 * The nodes in a ring: who leads, who follows whom, who does not hear whom, and the messages between them.
 *
 * @module
 */
import { h } from "./dom.js";
import { roleOf } from "./format.js";

/**
 * @typedef {import("../../../diagnostics/overview/overview.ts").Picture} Picture
 * @typedef {import("../../../diagnostics/overview/overview.ts").NodePicture} NodePicture
 * @typedef {{ x: number, y: number }} Point
 */

const WIDTH = 640;
const CENTRE = { x: WIDTH / 2, y: 290 };
const RADIUS = { x: 225, y: 190 };
/** The room for a node and its words above and below its middle. */
const ROOM = 98;
/** A link that would run through the words in the middle bends around them. */
const MIDDLE = 64;

/** @param {Picture} picture */
export function ring(picture) {
  const { nodes, leader, term } = picture;
  const centres = centresOf(nodes);
  const heights = [...centres.values()].map(({ y }) => y);
  const top = Math.min(...heights) - ROOM;
  const bottom = Math.max(...heights, CENTRE.y + (nodes.length > 1 ? RADIUS.y - ROOM : 0)) + ROOM;
  return h(
    "svg",
    {
      class: "ring",
      viewBox: `0 ${top} ${WIDTH} ${bottom - top}`,
      role: "img",
      "aria-label": inWords(picture),
    },
    nodes.length > 1 &&
      h("ellipse", { class: "orbit", cx: CENTRE.x, cy: CENTRE.y, rx: RADIUS.x, ry: RADIUS.y }),
    h("g", { key: "links" }, ...links(picture, centres)),
    h("g", { key: "messages", class: "messages" }),
    nodes.length > 1 && h(
      "g",
      { key: "middle", class: "middle" },
      h("text", { x: CENTRE.x, y: CENTRE.y - 10, class: "small" }, "term"),
      h("text", { x: CENTRE.x, y: CENTRE.y + 26, class: "term" }, term),
      h(
        "text",
        { x: CENTRE.x, y: CENTRE.y + 48, class: "small" },
        leader === 0 ? "no leader" : `node ${leader} leads`,
      ),
    ),
    h(
      "g",
      { key: "nodes" },
      ...nodes.map((node) => disc(node, centres.get(node.node) ?? CENTRE, nodes.length)),
    ),
  );
}

/** @param {readonly NodePicture[]} nodes @returns {Map<number, Point>} */
function centresOf(nodes) {
  if (nodes.length === 1) return new Map(nodes.map(({ node }) => [node, CENTRE]));
  return new Map(nodes.map(({ node }, at) => {
    const angle = 2 * Math.PI * at / nodes.length - Math.PI / 2;
    return [node, { x: CENTRE.x + RADIUS.x * Math.cos(angle), y: CENTRE.y + RADIUS.y * Math.sin(angle) }];
  }));
}

/** @param {NodePicture} node @param {Point} place @param {number} count */
function disc(node, { x, y }, count) {
  const role = roleOf(node);
  const r = (role === "leader" ? 43 : 35) * (count > 7 ? 0.7 : 1);
  const address = `${node.host}:${node.clientPort}`;
  // The words are on the side to which no links go.
  const isAbove = count > 1 && y < CENTRE.y;
  const words = isAbove ? { role: -r - 34, address: -r - 16 } : { role: r + 28, address: r + 46 };
  return h(
    "g",
    { key: node.node, class: `node ${role.replace(" ", "-")}`, transform: `translate(${x} ${y})` },
    h("circle", { class: "halo", r: r + 7 }),
    h("circle", { class: "body", r }),
    h("text", { class: "number", y: r * 0.3, "font-size": r * 0.9 }, node.node),
    h("text", { class: "role", y: words.role }, role),
    count <= 7 && h("text", { class: "address", y: words.address }, address),
    (node.report?.writeObstacle ?? "none") !== "none" &&
      h("text", { class: "alarm", y: isAbove ? r + 26 : -r - 16 }, "cannot write"),
  );
}

/**
 * Lines from the leader to its followers, and from each node to the nodes that it does not hear.
 * @param {Picture} picture @param {Map<number, Point>} centres
 */
function links({ nodes, leader, deafness }, centres) {
  const cut = new Set(deafness.flatMap(({ node, to }) => [`${node}-${to}`, `${to}-${node}`]));
  const followers = nodes.filter(({ node, report }) => {
    return report !== null && node !== leader && report.leader === leader && !cut.has(`${node}-${leader}`);
  });
  const broken = new Map(
    deafness.map(({ node, to }) => [`${Math.min(node, to)}-${Math.max(node, to)}`, { node, to }]),
  );
  return [
    ...(leader === 0 ? [] : followers).map(({ node }) => {
      return h("path", { key: `link ${node}`, class: "link", d: pathOf(curve(centres, leader, node)) });
    }),
    ...[...broken].map(([key, { node, to }]) => {
      const points = curve(centres, node, to);
      const { x, y } = pointAt(points, 0.5);
      return h(
        "g",
        { key: `cut ${key}`, class: "cut" },
        h("path", { d: pathOf(points) }),
        h("circle", { cx: x, cy: y, r: 11 }),
        h("path", { class: "cross", d: `M${x - 4} ${y - 4}l8 8m0 -8l-8 8` }),
      );
    }),
  ];
}

/** @param {Map<number, Point>} centres @param {number} from @param {number} to @returns {[Point, Point, Point]} */
function curve(centres, from, to) {
  const a = centres.get(from) ?? CENTRE;
  const b = centres.get(to) ?? CENTRE;
  const half = { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 };
  const away = { x: half.x - CENTRE.x, y: half.y - CENTRE.y };
  const distance = Math.hypot(away.x, away.y);
  if (distance >= MIDDLE) return [a, half, b];
  // Always to the same side, whichever way the message goes.
  const [first, second] = from < to ? [a, b] : [b, a];
  const length = Math.hypot(second.x - first.x, second.y - first.y) || 1;
  const bend = 2 * MIDDLE + 20;
  const control = {
    x: half.x + bend * (second.y - first.y) / length,
    y: half.y - bend * (second.x - first.x) / length,
  };
  return [a, control, b];
}

/** @param {[Point, Point, Point]} points */
function pathOf([a, control, b]) {
  return `M${a.x} ${a.y}Q${control.x} ${control.y} ${b.x} ${b.y}`;
}

/** @param {[Point, Point, Point]} points @param {number} t @returns {Point} */
function pointAt([a, c, b], t) {
  const [u, v, w] = [(1 - t) ** 2, 2 * t * (1 - t), t ** 2];
  return { x: u * a.x + v * c.x + w * b.x, y: u * a.y + v * c.y + w * b.y };
}

/** @param {Picture} picture */
function inWords({ nodes, leader, term, deafness }) {
  const each = nodes.map((node) => `node ${node.node} is ${roleOf(node)}`);
  const deaf = deafness.map(({ node, to }) => `node ${node} does not hear node ${to}`);
  return [`Term ${term}`, leader === 0 ? "nobody leads" : `node ${leader} leads`, ...each, ...deaf].join(
    ", ",
  );
}

// ------------------------------------------------------------------------------------------- messages

const SUBJECTS = /** @type {const} */ (["entries", "elections", "snapshots", "others", "heartbeats"]);
const FLIGHT_MS = 750;
const SAMPLES = 12;

/**
 * Animates some of the messages that were sent between two pictures: more if there were more, but never many.
 *
 * @param {Element} parent
 * @param {Picture} before
 * @param {Picture} now
 */
export function fly(parent, before, now) {
  const group = parent.querySelector(".messages");
  if (group === null || matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  const centres = centresOf(now.nodes);
  const spanMs = Math.min(1_000, now.atMs - before.atMs);
  for (const { node, report } of now.nodes) {
    const old = before.nodes.find((other) => other.node === node)?.report;
    for (const traffic of report?.traffic ?? []) {
      const known = old?.traffic.find(({ id }) => id === traffic.id);
      if (known === undefined || !centres.has(traffic.id)) continue;
      for (const subject of SUBJECTS) {
        const sent = traffic[subject] - known[subject];
        const shown = sent <= 0
          ? 0
          : subject === "heartbeats"
          ? 1
          : Math.min(5, Math.ceil(Math.log2(1 + sent)));
        for (let i = 0; i < shown; i++) {
          launch(group, curve(centres, node, traffic.id), subject, (i + Math.random()) / shown * spanMs);
        }
      }
    }
  }
}

/** @param {Element} group @param {[Point, Point, Point]} way @param {string} subject @param {number} delayMs */
function launch(group, way, subject, delayMs) {
  const dot = document.createElementNS("http://www.w3.org/2000/svg", "circle");
  dot.setAttribute("class", `message ${subject}`);
  dot.setAttribute("r", subject === "heartbeats" ? "2.5" : "4");
  group.append(dot);
  const frames = Array.from({ length: SAMPLES + 1 }, (_, i) => {
    const t = i / SAMPLES;
    const { x, y } = pointAt(way, t);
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
