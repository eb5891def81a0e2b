/**
 * Playground entry point: the layout and the keyboard shortcuts.
 *
 * @module
 */
import { Fragment, h, render } from "preact";
import { useMemo } from "preact/hooks";
import { AddMember, Client, Faults, Playback } from "./controls.js";
import { Diagram } from "./diagram.js";
import { Guide, Lessons, Source } from "./guide.js";
import { Events, Headline, Inspector, Invariants, Logs, Step } from "./panels.js";
import { Player } from "./player.js";
import { card } from "./widgets.js";
/** @import { Selection, View } from "./widgets.js" */

const player = new Player(draw);
/** @type {Selection} */
let selection = { node: 1, peer: 2, message: undefined };

/** @param {Partial<Selection>} change */
function select(change) {
  selection = { ...selection, ...change };
  if (change.message) player.seek(player.nowMs);
  else draw();
}

/** @param {View} view */
function Panels(view) {
  // While playing, only the diagram, the guide and the timeline change between the recording's frames.
  const [headline, faults, logs, source, client, invariants, step, events] = useMemo(
    () =>
      [Headline, Faults, Logs, Source, Client, Invariants, Step, Events].map((panel) =>
        h(panel, { ...view, key: `${panel.name} ${player.openCount}` })
      ),
    [view.frame, view.selection, player.nowMs >= view.recording.endMs],
  );
  const kinds = ["vote", "entries", "heartbeat", "client", "other"];
  const legend = h(
    "p",
    { class: "legend" },
    kinds.map((kind) => h("span", null, h("i", { class: `message is-${kind}` }), kind)),
    h("span", null, h("i", { class: "message reply" }), "reply"),
    h("span", null, h("i", { class: "message reply rejected" }), "rejection"),
    view.recording.lesson && h("span", null, "Click a message to inspect or drop it."),
  );
  return h(
    "main",
    null,
    h(Playback, view),
    h(
      "div",
      { class: "column" },
      h(Guide, view),
      logs,
      view.recording.lesson?.rule ? [source, client] : [client, source],
      invariants,
      step,
    ),
    h(
      "div",
      { class: "column left" },
      card(
        "cluster",
        "Cluster",
        view.recording.lesson && h(AddMember, view),
        h(Diagram, view),
        headline,
        legend,
      ),
      view.recording.lesson && faults,
      events,
    ),
    h(Inspector, view),
  );
}

function draw() {
  const { recording, error } = player;
  const frame = recording?.frames.findLast(({ atMs }) => atMs <= player.nowMs);
  const title = recording?.title ?? (error ? "Cannot run this link" : "Simulating…");
  document.title = `${title} · drafty playground`;
  const page = h(
    Fragment,
    null,
    h(
      "header",
      null,
      h("div", null, h("p", { class: "brand" }, h("b", null, "drafty"), " playground"), h("h1", null, title)),
      recording && h(Lessons, { recording }),
    ),
    recording && frame ? h(Panels, { player, recording, frame, selection, select }) : h(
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
  render(page, document.body);
}

function open() {
  select({ message: undefined });
  void player.open(location.hash.slice(1) || "lesson=why-raft");
}

addEventListener("keydown", (event) => {
  const { key, target } = event;
  if (key === "Escape") return select({ message: undefined });
  if (event.altKey || event.ctrlKey || event.metaKey || !(target instanceof Element)) return;
  if (target.matches("input:not([type=range]), select, .scroller")) return;
  if (key === "ArrowLeft") player.stepBack();
  else if (key === "ArrowRight") void player.stepForward();
  else if (key === " " && !target.matches("button, summary")) player.toggle();
  else return;
  event.preventDefault();
});
addEventListener("hashchange", open);
document.body.replaceChildren();
open();
