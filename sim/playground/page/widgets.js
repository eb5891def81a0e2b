/**
 * Building blocks of the playground's views.
 *
 * @module
 */
import { h } from "preact";
/** @import { ComponentChildren } from "preact" */
/** @import { Frame, Message, NodeState, Part, Recording } from "../recording.ts" */
/** @import { Player } from "./player.js" */

/**
 * @typedef {{ node: number, peer: number, message: Message | undefined }} Selection
 * @typedef {object} View what every panel receives
 * @property {Player} player
 * @property {Recording} recording
 * @property {Frame} frame
 * @property {boolean} showsAll whether every control and panel is shown
 * @property {Selection} selection
 * @property {(change: Partial<Selection>) => void} select
 */

const TERM_COLOURS = 7;

/** @param {string} name @param {string} title @param {ComponentChildren[]} children */
export function card(name, title, ...children) {
  return h("section", { class: `card ${name}`, "aria-label": title }, h("h2", null, title), ...children);
}

/**
 * A button. A disabled one stays focusable, so that a keyboard user does not lose their place.
 * @param {ComponentChildren} label @param {() => unknown} onClick
 * @param {{ disabled?: boolean } & Record<string, unknown>} props
 */
export function button(label, onClick, { disabled, ...props } = {}) {
  const behaviour = disabled ? { "aria-disabled": true } : { onClick };
  return h("button", { type: "button", class: "quiet", ...behaviour, ...props }, label);
}

/**
 * @template {string | number} T
 * @param {string} label
 * @param {T} value
 * @param {readonly (readonly [T, string])[]} options
 * @param {(value: T) => void} onChange
 */
export function dropdown(label, value, options, onChange, disabled = false) {
  /** @param {{ currentTarget: HTMLSelectElement }} event */
  const onInput = ({ currentTarget }) => onChange(options[currentTarget.selectedIndex]?.[0] ?? value);
  return h(
    "select",
    { "aria-label": label, value, onInput, disabled },
    options.map(([value, text]) => h("option", { value }, text)),
  );
}

/** @param {View} view @param {Part} part */
export function isShown({ showsAll, recording }, part) {
  return showsAll || recording.lesson?.needs?.includes(part) === true;
}

/** The leader with the highest term. @param {Frame} frame */
export function findLeader({ nodes }) {
  return nodes.filter(({ role }) => role === "leader").sort((a, b) => b.currentTerm - a.currentTerm)[0];
}

/** @param {number} term */
export function termClass(term) {
  return term === 0 ? "" : `term-${term % TERM_COLOURS}`;
}

/** @param {Message} message */
export function messageClass({ kind, isAccepted }) {
  return `message is-${kind} ${isAccepted === undefined ? "" : isAccepted ? "reply" : "reply rejected"}`;
}

/**
 * Whether this is the selected message. The id alone is not enough: a selection outlives its recording, and
 * once the user has changed the past, the same id may belong to another message.
 *
 * @param {Message} message @param {Selection} selection
 */
export function isSelected({ id, departMs, summary }, { message }) {
  return id === message?.id && departMs === message.departMs && summary === message.summary;
}

/** @param {NodeState} node */
export function formatRole({ role, isPaused }) {
  return `${isPaused ? "paused " : ""}${role === "preCandidate" ? "pre-candidate" : role}`;
}

/** @param {number} ms */
export function formatTime(ms) {
  return `${(ms / 1_000).toFixed(3)} s`;
}
