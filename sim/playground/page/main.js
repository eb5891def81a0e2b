/**
 * Playground entry point: the layout and the keyboard shortcuts.
 *
 * @module
 */
import { Fragment, h, render } from "preact";
import { useMemo } from "preact/hooks";
import { AddMember, Client, CopyLink, Faults, Playback } from "./controls.js";
import { Diagram } from "./diagram.js";
import { Alarm, Guide, Lessons } from "./guide.js";
import { Events, Headline, Inspector, Invariants, Logs, Step } from "./panels.js";
import { Player } from "./player.js";
import { button, card } from "./widgets.js";
/** @import { Selection, View } from "./widgets.js" */

const player = new Player(draw);
/** @type {Selection} */
let selection = { node: 1, peer: 2, message: undefined };
let wantsAll = false;
/** Whether the focus was last moved with the mouse or a finger, not with Tab. */
let isPointerFocus = false;

/** @param {Partial<Selection>} change */
function select(change) {
  selection = { ...selection, ...change };
  if (change.message) player.seek(player.nowMs);
  else draw();
}

/** @param {View} view */
function Panels(view) {
  const { showsAll, recording: { lesson, captions } } = view;
  // While playing, only the diagram, the guide and the timeline change between the recording's frames.
  const [headline, faults, logs, client, invariants, step, events] = useMemo(
    () =>
      [Headline, Faults, Logs, Client, Invariants, Step, Events].map((panel) =>
        h(panel, { ...view, key: `${panel.name} ${player.openCount}` })
      ),
    [
      view.frame,
      view.selection,
      showsAll,
      captions.findLast(({ atMs }) => atMs <= player.nowMs),
      player.nowMs >= view.recording.endMs,
    ],
  );
  const kinds = ["vote", "entries", "heartbeat", "client", "other"];
  const legend = h(
    "p",
    { class: "legend" },
    kinds.map((kind) => h("span", null, h("i", { class: `message is-${kind}` }), kind)),
    h("span", null, h("i", { class: "message reply" }), "reply"),
    h("span", null, h("i", { class: "message reply rejected" }), "rejection"),
  );
  const addMember = showsAll && lesson && h(AddMember, view);
  return h(
    "main",
    null,
    h("div", { class: "column" }, h(Guide, view), logs, client),
    h(
      "div",
      { class: "column left" },
      card("cluster", "Cluster", addMember, h(Diagram, view), showsAll && headline, legend),
      h(Alarm, view),
      lesson && faults,
    ),
    h(Playback, view),
    showsAll && [invariants, events, step],
    h(Inspector, view),
  );
}

function toggleAll() {
  wantsAll = !wantsAll;
  draw();
}

function draw() {
  const { recording, error } = player;
  const frame = recording?.frames.findLast(({ atMs }) => atMs <= player.nowMs);
  const title = recording?.title ?? (error ? "Cannot run this link" : "Simulating…");
  document.title = `${title} · drafty playground`;
  // A run of the simulator is opened to debug it, and has no captions to follow.
  const showsAll = wantsAll || recording?.lesson === undefined;
  const page = h(
    Fragment,
    null,
    h(
      "header",
      null,
      h("p", { class: "brand" }, h("b", null, "drafty"), " playground"),
      h("h1", null, title),
      recording && h(
        "div",
        { class: "row" },
        h(Lessons, { recording }),
        recording.lesson && button("All controls", toggleAll, { "aria-pressed": showsAll }),
        h(CopyLink, { player }),
      ),
    ),
    recording && frame ? h(Panels, { player, recording, frame, showsAll, selection, select }) : h(
      "main",
      null,
      error &&
        card(
          "",
          "Error",
          h("p", { role: "alert" }, error),
          h("a", { href: "#lesson=sandbox" }, "Open the sandbox"),
        ),
    ),
  );
  const focused = document.activeElement;
  render(page, document.body);
  // If the focused control has disappeared, the keyboard continues from the caption.
  if (!focused?.isConnected && document.activeElement === document.body) {
    /** @type {HTMLElement | null} */ (document.querySelector(".caption"))?.focus({ preventScroll: true });
  }
}

function open() {
  select({ message: undefined });
  void player.open(location.hash.slice(1) || "lesson=why-raft");
}

addEventListener("keydown", (event) => {
  const { key, target } = event;
  if (key === "Escape") return select({ message: undefined });
  if (event.altKey || event.ctrlKey || event.metaKey || !(target instanceof Element)) return;
  if (key === "Tab") isPointerFocus = false;
  // A list keeps these keys only for a user who has reached it by keyboard.
  const isList = target.matches("select, .scroller");
  if (target.matches("input:not([type=range])") || isList && !isPointerFocus) return;
  if (key === "ArrowLeft") player.stepBack();
  else if (key === "ArrowRight") void player.stepForward();
  else if (key === " " && !target.matches("button, summary")) player.toggle();
  else return;
  event.preventDefault();
});
addEventListener("pointerdown", () => isPointerFocus = true);
// A clicked button gives up the focus. Otherwise Space would press it again instead of playing.
addEventListener("click", ({ detail, target }) => {
  const isPointer = detail > 0;
  if (isPointer && target instanceof Element) {
    /** @type {HTMLElement | null} */ (target.closest("button, summary"))?.blur();
  }
}, { capture: true });
addEventListener("hashchange", open);
document.body.replaceChildren();
open();
