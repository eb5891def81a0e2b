/**
 * The panels that show a frame: logs, invariants, messages and events.
 *
 * @module
 */
import { h } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { isStep } from "./player.js";
import {
  button,
  card,
  findLeader,
  formatRole,
  formatTime,
  isSelected,
  isShown,
  messageClass,
  termClass,
} from "./widgets.js";
/** @import { LogCell, Message, NodeState } from "../recording.ts" */
/** @import { View } from "./widgets.js" */

const MIN_COLUMNS = 5;
/** The longest log whose cells are labelled with their contents. Longer logs show only the terms. */
const MAX_LABELLED_COLUMNS = 10;
const MAX_COLUMNS = 40;
const MAX_EVENTS = 50;
const MINOR_EVENTS = ["message", "lost", "arrival", "note"];

/** @param {View} view */
export function Logs(view) {
  const { frame } = view;
  const { nodes } = frame;
  const leader = findLeader(frame);
  const lastIndex = Math.max(0, ...nodes.map(({ log }) => log.at(-1)?.index ?? 0));
  const firstIndex = Math.max(1, lastIndex - MAX_COLUMNS + 1);
  const indexes = Array.from(
    { length: Math.max(MIN_COLUMNS, lastIndex - firstIndex + 2) }, // nextIndex can be past the end
    (_, i) => firstIndex + i,
  );
  const scroller = useRef(/** @type {HTMLDivElement | null} */ (null));
  useLayoutEffect(
    () => void scroller.current?.scrollTo(lastIndex + 1 < MIN_COLUMNS ? 0 : scroller.current.scrollWidth, 0),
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
            h("th", null, "entry"),
            indexes.map((index) => h("th", null, index)),
          ),
        ),
        h("tbody", null, nodes.map((node) => logRow(view, node, indexes))),
      ),
    ),
    h(
      "p",
      { class: "legend" },
      h("span", null, "Number and colour: term"),
      ["uncommitted", "committed", "applied"].map((state) =>
        h("span", null, h("i", { class: `cell term-1 ${state}` }), state)
      ),
      h("span", null, h("i", { class: "cell term-1 applied unsynced" }), "not on disk"),
    ),
    isShown(view, "indexes") && h(
      "p",
      { class: "legend" },
      h("span", null, leader ? `Leader ${leader.id} tracks:` : "A leader tracks:"),
      h("span", null, h("i", { class: "match-index" }), "matchIndex (confirmed)"),
      h("span", null, h("i", { class: "next-index" }), "nextIndex (to send next)"),
    ),
    explainRetry(leader ? [leader, ...nodes] : nodes),
  );
}

/** The earlier entry that `cell` is a retry of. @param {LogCell} cell @param {readonly LogCell[]} log */
function findOriginal({ index, writeId }, log) {
  return writeId === undefined
    ? undefined
    : log.find((other) => other.writeId === writeId && other.index < index);
}

/** Explains the latest retry in the first log that has one. @param {readonly NodeState[]} nodes */
function explainRetry(nodes) {
  for (const { log } of nodes) {
    const retry = log.findLast((cell) => findOriginal(cell, log));
    if (retry === undefined) continue;
    return h(
      "p",
      { class: "retry-note" },
      h("b", null, `↻ Entry ${retry.index} is a retry of entry ${findOriginal(retry, log)?.index}. `),
      `The client had no confirmation of ${retry.label} and sent it again. Both entries have the same client id and sequence number, so only the first takes effect.`,
    );
  }
}

/** @param {NodeState} node @param {number} index */
function logCell({ role, commitIndex, lastApplied, durableIndex, log }, index) {
  const cell = log.find((cell) => cell.index === index);
  if (cell === undefined) return h("div", { class: "cell" });
  const state = role === "down"
    ? "stored"
    : index <= lastApplied
    ? "applied"
    : index <= commitIndex
    ? "committed"
    : "uncommitted";
  const original = findOriginal(cell, log);
  const isUnsynced = index > durableIndex;
  const title = [
    cell.label,
    `term ${cell.term}`,
    state,
    isUnsynced && "not on disk",
    original && `retry of entry ${original.index}`,
  ].filter(Boolean).join(", ");
  return h(
    "div",
    { class: `cell ${state} ${termClass(cell.term)} ${isUnsynced ? "unsynced" : ""}`, title },
    h("b", null, cell.term, original && "↻"),
    h("span", null, cell.label),
  );
}

/** @param {View} view @param {NodeState} node @param {number[]} indexes */
function logRow(view, node, indexes) {
  const leader = isShown(view, "indexes") ? findLeader(view.frame) : undefined;
  const { id, role, currentTerm, votedFor, commitIndex, lastApplied, values } = node;
  const { nextIndex = 0, matchIndex = 0 } = leader?.progress.find((each) => each.id === id) ?? {};
  const title = `node ${id}: matchIndex ${matchIndex}, nextIndex ${nextIndex}`;
  const cells = indexes.map((index) =>
    h(
      "td",
      null,
      logCell(node, index),
      index <= matchIndex && h("i", { class: "match-index", title }),
      index === nextIndex && h("i", { class: "next-index", role: "img", "aria-label": title, title }),
    )
  );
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
      isShown(view, "votes") &&
        h("small", null, `term ${currentTerm} · ${votedFor ? `voted for ${votedFor}` : "no vote"}`),
      isShown(view, "indexes") &&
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
      recording.invariants.map(({ name, title, description }) => {
        const violations = recording.violations.filter(({ invariant, atMs }) =>
          invariant === name && atMs <= frame.atMs
        );
        const isViolated = violations.length > 0;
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
            violations.map(({ text, details }) => h("p", null, `${text}\n${details}`)),
          ),
        );
      }),
    ),
  );
}

/** @param {Message} message */
function formatMessage({ name, from, to, droppedAtMs }) {
  return `${name} ${from || "client"} → ${to || "client"}${droppedAtMs === undefined ? "" : " (dropped)"}`;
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
            { key: message.id }, // keeps the focus on its message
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
export function Inspector({ player, recording, frame, selection, select }) {
  const { message } = selection;
  const dialog = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => {
    if (message === undefined) return;
    const opener = document.activeElement;
    dialog.current?.focus();
    return () => {
      const isFocusLost = document.activeElement === document.body;
      if (isFocusLost && opener instanceof HTMLElement) opener.focus({ preventScroll: true });
    };
  }, [message]);
  if (message === undefined) return null;
  const isInFlight = frame.messages.some((each) =>
    isSelected(each, selection) && each.droppedAtMs === undefined && each.arriveMs > player.commandMs
  );
  const close = () => select({ message: undefined });
  const drop = () => {
    close();
    return player.perform(`drop ${message.id}`);
  };
  return h(
    "section",
    {
      class: "card inspector",
      role: "dialog",
      "aria-label": formatMessage(message),
      tabIndex: -1,
      ref: dialog,
    },
    h("h2", null, formatMessage(message)),
    h(
      "dl",
      null,
      Object.entries(message.fields).map(([name, value]) => [h("dt", null, name), h("dd", null, value)]),
    ),
    h("p", { class: "aside" }, message.summary),
    h(
      "div",
      { class: "row" },
      recording.lesson && button("Drop message", drop, { disabled: !isInFlight }),
      button("Close", close, { title: "Close (Escape)" }),
      !isInFlight && h("small", null, "Not in flight now."),
    ),
  );
}
