/**
 * Dashboard entry point. Polls the cluster overview once a second while the tab is visible, and renders it.
 *
 * @module
 */
import { checkAdmin } from "./actions.js";
import { ApiError, rememberToken, request, whenVisible } from "./api.js";
import { draw, h } from "./dom.js";
import { nodes } from "./node.js";
import { charts } from "./charts.js";
import { animateMessages, ring } from "./ring.js";
import { store } from "./store.js";
import { duration, timeOfDay } from "./format.js";

/** @typedef {import("../../../diagnostics/overview/overview.ts").Overview} Overview */

const POLL_INTERVAL_MS = 1_000;

const state = {
  /** @type {Overview | undefined} */
  overview: undefined,
  /** The current polling error, and when polling started to fail. */
  errorMessage: "",
  errorSinceMs: 0,
  /** Whether the last poll failed with 401 or 403. */
  needsToken: false,
};

async function poll() {
  try {
    const before = state.overview;
    const overview = /** @type {Overview} */ (await request("overview"));
    Object.assign(state, { overview, errorMessage: "", needsToken: false });
    render();
    if (before !== undefined) animateMessages(document.body, before, overview);
  } catch (error) {
    state.needsToken = error instanceof ApiError && (error.status === 401 || error.status === 403);
    if (state.errorMessage === "") state.errorSinceMs = Date.now();
    state.errorMessage = error instanceof ApiError ? error.message : "This node is not responding";
    render();
  }
}

async function pollLoop() {
  for (;;) {
    await whenVisible();
    const startMs = performance.now();
    await poll();
    const leftMs = Math.max(50, POLL_INTERVAL_MS - (performance.now() - startMs));
    await new Promise((resolve) => setTimeout(resolve, leftMs));
  }
}

function render() {
  const { overview, errorMessage } = state;
  const top = document.querySelector("#top");
  const main = document.querySelector("#main");
  if (top === null || main === null) return;
  document.body.classList.toggle("stale", errorMessage !== "");
  draw(top, header(overview));
  draw(
    main,
    state.needsToken && loginForm(),
    overview !== undefined &&
      h("div", { key: "left", class: "column" }, cluster(overview), nodes(overview), store(render)),
    overview !== undefined &&
      h("div", { key: "right", class: "column" }, summary(overview), charts(overview), timeline(overview)),
  );
}

/** @param {Overview} overview */
function cluster(overview) {
  return h(
    "section",
    { key: "cluster", class: "card cluster", "aria-labelledby": "cluster-title" },
    h("h2", { id: "cluster-title" }, "Cluster"),
    ring(overview),
  );
}

/** @param {Overview | undefined} overview */
function header(overview) {
  const { errorMessage, errorSinceMs, needsToken } = state;
  const name = overview?.clusterId ?? "";
  const status = errorMessage === "" ? overview?.health.status ?? "waiting" : needsToken ? "waiting" : "down";
  const text = errorMessage === ""
    ? overview?.health.text ?? "Loading"
    : needsToken
    ? "Authentication required"
    : errorMessage;
  const since = errorMessage === "" || needsToken
    ? ""
    : `for ${duration(Date.now() - errorSinceMs)}; retrying`;
  return [
    h("p", { class: "brand" }, h("b", null, "drafty"), name === "drafty" ? "" : ` ${name}`),
    h("div", { class: `health ${status}`, role: "status" }, h("h1", null, text)),
    h("p", { class: "since" }, since),
  ];
}

function loginForm() {
  return h(
    "form",
    { key: "login", class: "card login", onsubmit: submitToken },
    h("label", { for: "token" }, "Access token"),
    h("input", { id: "token", name: "token", type: "password", autocomplete: "off", required: true }),
    h("button", null, "Sign in"),
    h("p", null, "The token is stored only in this tab and is discarded when you close it."),
  );
}

/** @param {SubmitEvent} event */
function submitToken(event) {
  event.preventDefault();
  const form = /** @type {HTMLFormElement} */ (event.target);
  rememberToken(`${new FormData(form).get("token")}`);
  void poll();
  void checkAdmin(render);
}

/** @param {Overview} overview */
function summary({ explanation }) {
  return h(
    "section",
    { key: "summary", class: "card summary", "aria-labelledby": "summary-title" },
    h("h2", { id: "summary-title" }, "Summary"),
    ...explanation.map((text, at) => h("p", { key: at }, text)),
  );
}

/** @param {Overview} overview */
function timeline({ timeline }) {
  return h(
    "section",
    { key: "timeline", class: "card timeline", "aria-labelledby": "timeline-title" },
    h("h2", { id: "timeline-title" }, "Events"),
    timeline.length === 0 && h("p", { class: "aside" }, "No recent events."),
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

void pollLoop();
void checkAdmin(render);
