/**
 * The page: asks its node for a picture once a second, and draws it. While nobody sees the page, it asks nothing.
 *
 * @module
 */
import { lookForRights } from "./actions.js";
import { ask, Refusal, rememberToken, seen } from "./api.js";
import { draw, h } from "./dom.js";
import { nodes } from "./node.js";
import { pace } from "./charts.js";
import { fly, ring } from "./ring.js";
import { store } from "./store.js";
import { duration, timeOfDay } from "./format.js";

/** @typedef {import("../../../diagnostics/overview/overview.ts").Picture} Picture */

const PAUSE_MS = 1_000;

/** What is shown now. */
const state = {
  /** @type {Picture | undefined} */
  picture: undefined,
  /** Why there is no newer picture, and since when. */
  trouble: "",
  troubleSinceMs: 0,
  /** Whether the node wants to know who looks. */
  isLocked: false,
};

async function look() {
  try {
    const before = state.picture;
    const picture = /** @type {Picture} */ (await ask("picture"));
    Object.assign(state, { picture, trouble: "", isLocked: false });
    show();
    if (before !== undefined) fly(document.body, before, picture);
  } catch (error) {
    state.isLocked = error instanceof Refusal && (error.status === 401 || error.status === 403);
    if (state.trouble === "") state.troubleSinceMs = Date.now();
    state.trouble = error instanceof Refusal ? error.message : "This node does not answer";
    show();
  }
}

async function live() {
  for (;;) {
    await seen();
    const begunMs = performance.now();
    await look();
    const leftMs = Math.max(50, PAUSE_MS - (performance.now() - begunMs));
    await new Promise((resolve) => setTimeout(resolve, leftMs));
  }
}

function show() {
  const { picture, trouble } = state;
  const top = document.querySelector("#top");
  const main = document.querySelector("#main");
  if (top === null || main === null) return;
  document.body.classList.toggle("stale", trouble !== "");
  draw(top, header(picture));
  draw(
    main,
    state.isLocked && lock(),
    picture !== undefined &&
      h("div", { key: "left", class: "column" }, cluster(picture), nodes(picture), store(show)),
    picture !== undefined &&
      h("div", { key: "right", class: "column" }, words(picture), pace(picture), timeline(picture)),
  );
}

/** @param {Picture} picture */
function cluster(picture) {
  return h(
    "section",
    { key: "cluster", class: "card cluster", "aria-labelledby": "cluster-title" },
    h("h2", { id: "cluster-title" }, "Cluster"),
    ring(picture),
  );
}

/** @param {Picture | undefined} picture */
function header(picture) {
  const { trouble, troubleSinceMs, isLocked } = state;
  const name = picture?.clusterId ?? "";
  const mood = trouble === "" ? picture?.verdict.mood ?? "waiting" : isLocked ? "waiting" : "down";
  const text = trouble === "" ? picture?.verdict.text ?? "Looking" : isLocked ? "Who are you?" : trouble;
  const since = trouble === "" || isLocked
    ? ""
    : `for ${duration(Date.now() - troubleSinceMs)}; asking again`;
  return [
    h("p", { class: "brand" }, h("b", null, "drafty"), name === "drafty" ? "" : ` ${name}`),
    h("div", { class: `verdict ${mood}`, role: "status" }, h("h1", null, text)),
    h("p", { class: "since" }, since),
  ];
}

function lock() {
  return h(
    "form",
    { key: "lock", class: "card lock", onsubmit: enter },
    h("label", { for: "token" }, "This cluster shows itself to those who have a token."),
    h("input", { id: "token", name: "token", type: "password", autocomplete: "off", required: true }),
    h("button", null, "Look"),
    h("p", null, "It stays in this tab, and is forgotten when the tab closes."),
  );
}

/** @param {SubmitEvent} event */
function enter(event) {
  event.preventDefault();
  const form = /** @type {HTMLFormElement} */ (event.target);
  rememberToken(`${new FormData(form).get("token")}`);
  void look();
  void lookForRights(show);
}

/** @param {Picture} picture */
function words({ sentences }) {
  return h(
    "section",
    { key: "words", class: "card words", "aria-labelledby": "words-title" },
    h("h2", { id: "words-title" }, "What goes on, and why"),
    ...sentences.map((sentence, at) => h("p", { key: at }, sentence)),
  );
}

/** @param {Picture} picture */
function timeline({ timeline }) {
  return h(
    "section",
    { key: "timeline", class: "card timeline", "aria-labelledby": "timeline-title" },
    h("h2", { id: "timeline-title" }, "What happened"),
    timeline.length === 0 && h("p", { class: "aside" }, "Nothing that these nodes remember."),
    h(
      "ol",
      { tabindex: "0", "aria-labelledby": "timeline-title" },
      ...timeline.map(({ wallMs, node, kind, text }) =>
        h(
          "li",
          { key: `${wallMs} ${node} ${text}`, class: kind },
          h("time", null, timeOfDay(wallMs)),
          " ",
          text,
        )
      ),
    ),
  );
}

void live();
void lookForRights(show);
