/**
 * The user's controls: faults, client requests and playback.
 *
 * @module
 */
import { h } from "preact";
import { useMemo, useState } from "preact/hooks";
import { button, card, dropdown, findLeader, formatTime, isShown, termClass } from "./widgets.js";
/** @import { NodeState, Part, Recording } from "../recording.ts" */
/** @import { View } from "./widgets.js" */

const SPEEDS = /** @type {const} */ ([
  [0.01, "1/100×"],
  [0.02, "1/50×"],
  [0.05, "1/20×"],
  [0.1, "1/10×"],
  [0.25, "1/4×"],
  [1, "1×"],
]);
const MAX_NODES = 7;
const COPIED_MS = 2_000;

/** @param {readonly NodeState[]} nodes */
function nodeOptions(nodes, prefix = "") {
  return nodes.map(({ id }) => /** @type {const} */ ([id, prefix + id]));
}

/**
 * Whether a group of controls is available now. Unless all controls are shown, a lesson offers its own only
 * from its last caption, which invites the user to try them, or once the user has intervened.
 *
 * @param {View} view @param {Part} part
 */
function isOffered(view, part) {
  const { recording: { captions }, player } = view;
  const isScriptOver = player.link.has("do") || captions.every(({ atMs }) => atMs <= player.nowMs);
  return view.showsAll || isScriptOver && isShown(view, part);
}

/** @param {View} view */
export function Faults(view) {
  const { player, recording, frame, selection, select } = view;
  const [chosen, choose] = useState(/** @type {number[]} */ ([]));
  const { nodes, links } = frame;
  const node = nodes.find(({ id }) => id === selection.node) ?? nodes[0];
  if (node === undefined) return null;
  const { id, role, isPaused, hasSlowDisk } = node;
  const others = nodes.filter((other) => other !== node);
  const peer = (others.find((other) => other.id === selection.peer) ?? others[0])?.id ?? id;
  const group = chosen.join(" ") || findLeader(frame)?.id;
  const isolate = () => {
    player.seek(player.nowMs); // or the leader steps down before the user can send it a write
    choose([]);
    return player.perform(`partition ${group}`);
  };
  /** @param {string} label @param {string} command */
  const action = (label, command, disabled = false) =>
    button(label, () => player.perform(command), { disabled });
  /** @param {string} label @param {string} fault */
  const linkToggle = (label, fault) => {
    const isOn = links[`${id}-${peer}`] === fault;
    return button(label, () => player.perform(`${isOn ? "restore" : fault} ${id} ${peer}`), {
      "aria-pressed": isOn,
    });
  };
  const isDown = role === "down";
  const bugs = recording.lessons.filter(({ rule }) => rule).map((
    { name, title },
  ) => /** @type {const} */ ([name, title]));
  /** @param {Part} label @param {import("preact").ComponentChildren[]} controls */
  const row = (label, ...controls) =>
    isOffered(view, label) && h(
      "div",
      { class: "row", role: "group", "aria-label": `${label} controls` },
      h("b", null, label),
      ...controls,
    );
  /** @param {NodeState} node */
  const groupToggle = ({ id }) => {
    const isOn = chosen.includes(id);
    const toggled = isOn ? chosen.filter((other) => other !== id) : [...chosen, id].sort();
    const title = `Choose node ${id} to isolate`;
    return button(id, () => choose(toggled), { "aria-pressed": isOn, "aria-label": title, title });
  };
  return h(
    "fieldset",
    { class: "card faults", "aria-disabled": player.hasEnded, "aria-label": "Faults" },
    row(
      "Partition",
      view.showsAll && h("div", { class: "row" }, nodes.map(groupToggle)),
      button(`Isolate ${chosen.join(", ") || "the leader"}`, isolate, {
        disabled: !group || chosen.length === nodes.length,
      }),
      action("Heal", "heal"),
    ),
    row(
      "Node",
      dropdown("Selected node", id, nodeOptions(nodes), (node) => select({ node })),
      isDown ? action("Restart", `restart ${id}`) : action("Crash", `crash ${id}`),
      isPaused ? action("Resume", `resume ${id}`) : action("Pause", `pause ${id}`, isDown),
      action("Force timeout", `timeout ${id}`, isDown || role === "leader"),
    ),
    row(
      "Disk",
      dropdown("Node of the disk", id, nodeOptions(nodes), (node) => select({ node })),
      button("Slow disk", () => player.perform(`${hasSlowDisk ? "restore" : "slow"}-disk ${id}`), {
        "aria-pressed": hasSlowDisk,
      }),
      action("Wipe disk", `wipe ${id}`),
    ),
    row(
      "Link",
      dropdown("One end of the link", id, nodeOptions(nodes), (node) => select({ node })),
      "to",
      dropdown("Other end of the link", peer, nodeOptions(others), (peer) => select({ peer })),
      linkToggle("Cut", "cut"),
      linkToggle("Slow", "slow"),
    ),
    row(
      "Bug",
      dropdown(
        "Bug",
        frame.bug ?? "off",
        [["off", "none"], ...bugs],
        (name) => player.perform(`bug ${name}`),
        player.hasEnded,
      ),
    ),
  );
}

/** @param {View} view */
export function AddMember(view) {
  const disabled = view.player.hasEnded || view.frame.nodes.length >= MAX_NODES;
  return button("Add node", () => view.player.perform("add"), { disabled });
}

/** @param {View} view */
export function Client(view) {
  const { player, recording, frame } = view;
  const [target, setTarget] = useState(0);
  /** @param {SubmitEvent & { currentTarget: HTMLFormElement }} event */
  const onSubmit = (event) => {
    event.preventDefault();
    const { verb, key, value } = Object.fromEntries(new FormData(event.currentTarget, event.submitter));
    const node = target || (findLeader(frame)?.id ?? 1);
    void player.perform(verb === "get" ? `get ${node} ${key}` : `put ${node} ${key} ${value}`);
  };
  const submit = { class: "quiet", name: "verb", "aria-disabled": player.hasEnded };
  const hasForm = recording.lesson && isOffered(view, "Client");
  if (!hasForm && frame.operations.length === 0) return null;
  return card(
    "client",
    "Client",
    hasForm &&
      h(
        "form",
        { class: "row", onSubmit },
        h("input", {
          name: "key",
          "aria-label": "Key",
          defaultValue: "x",
          required: true,
          pattern: "\\S+",
          title: "A key without spaces",
          maxLength: 20,
        }),
        "=",
        h("input", { name: "value", "aria-label": "Value", defaultValue: "1", maxLength: 20 }),
        h("button", { ...submit, value: "put" }, "Put"),
        h("button", { ...submit, value: "get" }, "Get"),
        h(
          "label",
          null,
          h("span", null, "Send "),
          "to ",
          dropdown("Send to", target, [[0, "the leader"], ...nodeOptions(frame.nodes, "node ")], setTarget),
        ),
      ),
    h(
      "ol",
      { class: "row operations" },
      frame.operations.map(({ text, result, hasSucceeded }) =>
        h("li", { class: hasSucceeded ? "" : "unconfirmed" }, `${text} → `, h("b", null, result))
      ),
    ),
  );
}

/** @param {Pick<View, "player">} props */
export function CopyLink({ player }) {
  const [isCopied, setCopied] = useState(false);
  const copy = async () => {
    player.seek(player.nowMs);
    try {
      await navigator.clipboard.writeText(player.url);
      setCopied(true);
      setTimeout(() => setCopied(false), COPIED_MS);
    } catch {
      prompt("Copy this link:", player.url); // there is no clipboard on a plain HTTP origin
    }
  };
  return button(isCopied ? "Copied" : "Copy link", copy);
}

/** @param {View} view */
export function Playback({ player, recording, showsAll }) {
  /** @param {{ currentTarget: HTMLInputElement }} event */
  const onInput = ({ currentTarget }) => player.seek(currentTarget.valueAsNumber);
  /** @param {string} label @param {string} key @param {string} d @param {() => unknown} onClick */
  const control = (label, key, d, onClick, style = "quiet") =>
    button(h("svg", { viewBox: "0 0 16 16", "aria-hidden": true }, h("path", { d })), onClick, {
      class: `icon ${style}`,
      "aria-label": label,
      title: `${label} (${key})`,
    });
  const time = formatTime(player.nowMs);
  return h(
    "section",
    { class: "card playback", "aria-label": "Playback" },
    showsAll && control("Step back", "←", "M3 2h2v12H3zM14 2v12L5 8z", () => player.stepBack()),
    player.isPlaying
      ? control("Pause", "Space", "M3 2h4v12H3zM9 2h4v12H9z", () => player.toggle(), "")
      : control("Play", "Space", "M4 1v14l11-7z", () => player.toggle(), ""),
    showsAll && control("Step forward", "→", "M11 2h2v12h-2zM2 2v12l9-6z", () => player.stepForward()),
    h(
      "div",
      { class: "scrubber" },
      h(
        "div",
        { class: "track" },
        useMemo(() => marks(recording), [recording]),
        h("input", {
          type: "range",
          "aria-label": "Timeline",
          "aria-valuetext": time,
          max: Math.ceil(recording.endMs),
          value: player.nowMs,
          onInput,
        }),
      ),
      h("span", { class: "clock" }, time),
    ),
    dropdown("Speed", player.speed, SPEEDS, (speed) => player.speed = speed),
    h("p", { class: "busy", role: "status" }, player.isSlow ? "Replaying the run…" : null),
  );
}

/**
 * The timeline's background: each leader's term as a band, and faults and violations as ticks.
 *
 * @param {Recording} recording
 */
function marks({ frames, endMs }) {
  /** @param {number} ms */
  const percent = (ms) => `${100 * ms / (endMs || 1)}%`;
  const terms = frames.map((frame) => ({ atMs: frame.atMs, term: findLeader(frame)?.currentTerm ?? 0 }))
    .filter(({ term }, i, all) => term !== all[i - 1]?.term);
  return h(
    "svg",
    { "aria-hidden": true },
    terms.map(({ atMs, term }) =>
      h("rect", { class: termClass(term), x: percent(atMs), width: percent(endMs - atMs), y: 10, height: 12 })
    ),
    ["fault", "violation"].map((kind) =>
      frames.filter(({ events }) => events.some((event) => event.kind === kind))
        .map(({ atMs }) => h("rect", { class: kind, x: percent(atMs), width: 2, y: 6, height: 20 }))
    ),
  );
}
