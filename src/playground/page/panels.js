/**
 * The panels that show a frame: logs, invariants, messages and events.
 *
 * @module
 */
import { h } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { isStep } from "./player.js";
import { button, card, formatRole, formatTime, messageClass, termClass } from "./widgets.js";
/** @import { Message, NodeState } from "../recording.ts" */
/** @import { View } from "./widgets.js" */

const MIN_COLUMNS = 5;
/** Longer logs show only the terms. */
const MAX_LABELLED_COLUMNS = 10;
const MAX_COLUMNS = 40;
const MAX_EVENTS = 50;
const MINOR_EVENTS = ["message", "lost", "arrival", "note"];

/** @param {View} view */
export function Logs({ frame: { nodes } }) {
  const lastIndex = Math.max(0, ...nodes.map(({ log }) => log.at(-1)?.index ?? 0));
  const firstIndex = Math.max(1, lastIndex - MAX_COLUMNS + 1);
  const indexes = Array.from(
    { length: Math.max(MIN_COLUMNS, lastIndex - firstIndex + 1) },
    (_, i) => firstIndex + i,
  );
  const scroller = useRef(/** @type {HTMLDivElement | null} */ (null));
  useLayoutEffect(
    () => void scroller.current?.scrollTo(lastIndex < MIN_COLUMNS ? 0 : scroller.current.scrollWidth, 0),
    [lastIndex],
  );
  return card(
    "logs",
    "Logs",
    h(
      "div",
      { class: "scroller", ref: scroller, tabIndex: 0, role: "group", "aria-label": "Log entries" },
      h(
        "table",
        { class: lastIndex > MAX_LABELLED_COLUMNS ? "dense" : "" },
        h(
          "thead",
          null,
          h(
            "tr",
            null,
            h("th", null, "index"),
            indexes.map((index) => h("th", null, index)),
          ),
        ),
        h("tbody", null, nodes.map((node) => logRow(node, indexes))),
      ),
    ),
    h(
      "p",
      { class: "legend" },
      h("span", null, "Each entry shows its term."),
      ["uncommitted", "committed", "applied"].map((state) =>
        h("span", null, h("i", { class: `cell term-1 ${state}` }), state)
      ),
    ),
  );
}

/** @param {NodeState} node @param {number[]} indexes */
function logRow(node, indexes) {
  const { id, role, currentTerm, votedFor, commitIndex, lastApplied, log, values } = node;
  const cells = indexes.map((index) => {
    const cell = log.find((cell) => cell.index === index);
    if (cell === undefined) return h("td", null, h("div", { class: "cell" }));
    const state = role === "down"
      ? "stored"
      : index <= lastApplied
      ? "applied"
      : index <= commitIndex
      ? "committed"
      : "uncommitted";
    const title = `${cell.label}, term ${cell.term}, ${state}`;
    return h(
      "td",
      null,
      h(
        "div",
        { class: `cell ${state} ${termClass(cell.term)}`, title },
        h("b", null, cell.term),
        h("span", null, cell.label),
      ),
    );
  });
  return h(
    "tr",
    { class: role },
    h(
      "th",
      { scope: "row" },
      h(
        "p",
        null,
        h("b", null, `Node ${id} `),
        h("span", { class: "role" }, formatRole(node)),
        " ",
        values && h("code", { title: `State machine: ${values}` }, values),
      ),
      h("small", null, `term ${currentTerm} · ${votedFor ? `voted for ${votedFor}` : "no vote"}`),
      h("small", null, role === "down" ? "on disk" : `commit ${commitIndex} · applied ${lastApplied}`),
    ),
    cells,
  );
}

/** @param {View} view */
export function Invariants({ recording, frame }) {
  return card(
    "invariants",
    "Invariants",
    h(
      "ul",
      null,
      recording.invariants.map(({ title, description, violation }) => {
        const isViolated = violation !== undefined && violation.atMs <= frame.atMs;
        return h(
          "li",
          { class: isViolated ? "violated" : "" },
          h(
            "details",
            null,
            h(
              "summary",
              null,
              h(
                "span",
                { role: "img", "aria-label": isViolated ? "violated:" : "holds:" },
                isViolated ? "✗" : "✓",
              ),
              title,
            ),
            h("p", { class: "aside" }, description),
            isViolated && h("p", null, violation.text),
          ),
        );
      }),
    ),
  );
}

/** @param {Message} message */
function formatMessage({ name, from, to }) {
  return `${name} ${from || "client"} → ${to || "client"}`;
}

/** @param {View} view */
function findLastStep({ recording, frame }) {
  return recording.frames.findLast((each) => each.atMs <= frame.atMs && isStep(each))?.events ?? [];
}

/** The main event of the last step. @param {View} view */
export function Headline(view) {
  const events = findLastStep(view);
  return h(
    "p",
    { class: "headline" },
    (events.find(({ kind }) => !MINOR_EVENTS.includes(kind)) ?? events[0])?.text,
  );
}

/** @param {View} view */
export function Step(view) {
  const { frame, select } = view;
  return card(
    "step",
    "Messages and the last step",
    h(
      "div",
      { class: "list", tabIndex: 0 },
      h(
        "div",
        { class: "row" },
        frame.messages.map((message) =>
          button(
            [h("i", { class: messageClass(message) }), formatMessage(message)],
            () => select({ message }),
          )
        ),
      ),
      h("ul", null, findLastStep(view).map(({ kind, text }) => h("li", { class: `is-${kind}` }, text))),
    ),
  );
}

/** @param {View} view */
export function Events({ player, recording: { frames }, frame }) {
  const items = [];
  for (const { atMs, events } of frames.slice(0, frames.indexOf(frame) + 1).reverse()) {
    if (items.length >= MAX_EVENTS) break;
    for (const { kind, text } of events.filter(({ kind }) => !MINOR_EVENTS.includes(kind)).reverse()) {
      items.push(
        h(
          "li",
          { class: `is-${kind}` },
          button(formatTime(atMs), () => player.seek(atMs), { title: "Go to this step" }),
          text,
        ),
      );
    }
  }
  return card("events", "Events", h("ol", { class: "list" }, items));
}

/** The fields of the selected message. @param {View} view */
export function Inspector({ selection: { message }, select }) {
  return h(
    "div",
    { "aria-live": "polite" },
    message &&
      card(
        "inspector",
        formatMessage(message),
        h(
          "dl",
          null,
          Object.entries(message.fields).map(([name, value]) => [h("dt", null, name), h("dd", null, value)]),
        ),
        h("p", { class: "aside" }, message.summary),
        button("Close", () => select({ message: undefined }), { title: "Close (Escape)" }),
      ),
  );
}
