/**
 * The ring of nodes, with their timers, links and messages. Clicking it is a shortcut: the other panels offer
 * the same selections by keyboard.
 *
 * @module
 */
import { h } from "preact";
import { formatRole, isSelected, isShown, messageClass, termClass } from "./widgets.js";
/** @import { Message, NodeState } from "../recording.ts" */
/** @import { View } from "./widgets.js" */
/** @typedef {{ x: number, y: number }} Point */

const ORBIT = { x: 190, y: 150 };
const NODE_RADIUS = 27;
const TIMER_RADIUS = 34;
/** Messages start and end this far from a node's centre. */
const CLEARANCE = 46;
/** How far messages are drawn to the side of their link, which separates the two directions. */
const LANE_OFFSET = 9;
/**
 * How far along a link its cut is drawn, as a fraction. It is off centre, because the diagonals of a ring
 * with an even number of nodes cross at the centre.
 */
const CUT_FRACTION = 0.42;
const CROSS = "M-5 -5L5 5M-5 5L5 -5";

/** @param {View} view */
export function Diagram(view) {
  const { frame: { nodes, messages }, player } = view;
  const points = new Map(nodes.map(({ id }, i) => {
    const angle = 2 * Math.PI * i / nodes.length;
    return [id, { x: ORBIT.x * Math.sin(angle), y: -ORBIT.y * Math.cos(angle) }];
  }));
  const client = nodes.length % 2 === 1 ? { x: 0, y: 0 } : { x: -195, y: -175 };
  /** @param {number} id */
  const locate = (id) => points.get(id) ?? client;
  const bottom = Math.max(0, ...[...points.values()].map(({ y }) => y)) + 80;
  const summary = nodes.map((node) => `node ${node.id}: ${formatRole(node)}`).join(", ");
  return h(
    "svg",
    { class: "diagram", viewBox: `-260 -228 520 ${228 + bottom}`, role: "img", "aria-label": summary },
    nodes.flatMap(({ id: a }, i) => nodes.slice(i + 1).map(({ id: b }) => link(view, a, b, locate))),
    h(
      "g",
      { class: "client-box", transform: translate(client) },
      h("rect", { x: -30, y: -14, width: 60, height: 28, rx: 8 }),
      h("text", { y: 5 }, "client"),
    ),
    nodes.map((each) => node(view, each, locate(each.id))),
    messages.filter(({ from, to, arriveMs }) =>
      arriveMs >= player.nowMs && [from, to].every((id) => id === 0 || points.has(id))
    )
      .map((each) => message(view, each, locate(each.from), locate(each.to))),
  );
}

/** @param {View} view @param {number} a @param {number} b @param {(id: number) => Point} locate */
function link({ frame: { links }, select }, a, b, locate) {
  const fault = links[`${a}-${b}`] ?? links[`${b}-${a}`] ?? "";
  const from = locate(a);
  const to = locate(b);
  const d = `M${from.x} ${from.y}L${to.x} ${to.y}`;
  return h(
    "g",
    { class: `link ${fault}`, onClick: () => select({ node: a, peer: b }) },
    h("path", { class: "target", d }),
    h("path", { class: "wire", d }),
    fault === "cut" &&
      h("path", {
        class: "cross",
        d: CROSS,
        transform: translate(along(from, to, CUT_FRACTION, 0)),
      }),
  );
}

/** @param {View} view @param {NodeState} state @param {Point} at */
function node(view, state, at) {
  const { player, recording, selection, select } = view;
  const { id, role, isPaused, hasSlowDisk, currentTerm, timeoutAtMs = 0, votes } = state;
  const timeLeft = (timeoutAtMs - player.nowMs) / recording.maxTimeoutMs;
  const labelY = at.y < -1 ? -61 : 56;
  return h(
    "g",
    {
      class: `node ${role} ${termClass(currentTerm)} ${isPaused ? "paused" : ""}`,
      transform: translate(at),
      onClick: () => select({ node: id }),
    },
    h("circle", {
      class: selection.node === id && recording.lesson && isShown(view, "Node") ? "halo selected" : "halo",
      r: TIMER_RADIUS + 7,
    }),
    timeLeft > 0 &&
      h("circle", { class: "timer", r: TIMER_RADIUS, pathLength: 1, "stroke-dasharray": `${timeLeft} 1` }),
    h("circle", { class: "body", r: role === "leader" ? NODE_RADIUS + 4 : NODE_RADIUS }),
    h("text", { class: "number", y: 9 }, id),
    hasSlowDisk &&
      h(
        "g",
        { class: "slow-disk" },
        h("rect", { x: -36, y: 19, width: 72, height: 19, rx: 9 }),
        h("text", { y: 33 }, "slow disk"),
      ),
    h("text", { class: "role", y: labelY }, formatRole(state)),
    h(
      "text",
      { class: "detail", y: labelY + 16 },
      `term ${currentTerm}`,
      votes && ` · ${votes.count}/${votes.quorum} votes`,
    ),
  );
}

/** @param {View} view @param {Message} message @param {Point} from @param {Point} to */
function message({ player, frame, selection, select }, message, from, to) {
  const { departMs, arriveMs, droppedAtMs } = message;
  const progress = ((droppedAtMs ?? player.nowMs) - departMs) / (arriveMs - departMs);
  const cutAt = message.from < message.to ? CUT_FRACTION : 1 - CUT_FRACTION;
  const limit = frame.links[`${message.from}-${message.to}`] === "cut" ? cutAt : 1;
  const transform = translate(along(from, to, Math.min(progress, limit), LANE_OFFSET));
  if (droppedAtMs !== undefined) return h("path", { class: "cross", d: CROSS, transform });
  const heading = Math.atan2(to.y - from.y, to.x - from.x) * 180 / Math.PI;
  const mark = message.isAccepted === undefined
    ? { d: "M-1.5 -3.5L2 0L-1.5 3.5", transform: `rotate(${heading})` }
    : { d: message.isAccepted ? "M-3.5 0L-1 3L3.5 -3" : "M-3 -3L3 3M-3 3L3 -3" };
  return h(
    "g",
    {
      class: messageClass(message),
      transform,
      opacity: progress > limit ? (1 - progress) / (1 - limit) : 1,
      // A moving target would be gone before the click completes.
      onPointerDown: () => select({ message }),
      // The inspector may open under the finger, and the tap must not press its buttons.
      onTouchEnd: (/** @type {Event} */ event) => event.preventDefault(),
    },
    h("title", null, message.name),
    h("circle", { class: isSelected(message, selection) ? "target selected" : "target", r: 16 }),
    h("circle", { class: "dot", r: message.kind === "heartbeat" ? 7 : 9 }),
    h("path", mark),
  );
}

/**
 * A point on the way between two nodes, shifted sideways by `offset`.
 *
 * @param {Point} from @param {Point} to @param {number} fraction @param {number} offset
 */
function along(from, to, fraction, offset) {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const dx = (to.x - from.x) / length;
  const dy = (to.y - from.y) / length;
  const distance = CLEARANCE + (length - 2 * CLEARANCE) * fraction;
  return { x: from.x + dx * distance - dy * offset, y: from.y + dy * distance + dx * offset };
}

/** @param {Point} point */
function translate({ x, y }) {
  return `translate(${x} ${y})`;
}
