/**
 * Charts of throughput, latency and leaderless periods over the last ten minutes.
 *
 * @module
 */
import { h } from "./dom.js";
import { count, duration } from "./format.js";

/**
 * @typedef {import("../../../diagnostics/overview/overview.ts").Overview} Overview
 * @typedef {import("../../../diagnostics/overview/overview.ts").LoadSample} LoadSample
 */

const WIDTH = 300;
const HEIGHT = 44;
const SPAN_MS = 600_000;

/** @param {Overview} overview */
export function charts({ load, timeline, wallMs, leader }) {
  const gaps = timeline.filter((event) => event.leaderlessMs > 0 && wallMs - event.wallMs < SPAN_MS);
  const last = load.at(-1);
  /** @param {string} name @param {string} now @param {((sample: LoadSample) => number)[]} curves */
  const line = (name, now, ...curves) =>
    h(
      "div",
      { key: name, class: "curve" },
      h("dt", null, name),
      h("dd", null, h("strong", null, now), chart(load, curves, gaps, wallMs)),
    );
  return h(
    "section",
    { key: "charts", class: "card charts", "aria-labelledby": "charts-title" },
    h("h2", { id: "charts-title" }, "Last 10 minutes"),
    h(
      "dl",
      null,
      line("Writes per second", rate(last?.writesPerSecond), (sample) => sample.writesPerSecond),
      line("Reads per second", rate(last?.readsPerSecond), (sample) => sample.readsPerSecond),
      line(
        "Write latency",
        formatLatency(last?.writeP50Ms, last?.writeP99Ms),
        (sample) => sample.writeP99Ms,
        (sample) => sample.writeP50Ms,
      ),
      line(
        "Read latency",
        formatLatency(last?.readP50Ms, last?.readP99Ms),
        (sample) => sample.readP99Ms,
        (sample) => sample.readP50Ms,
      ),
    ),
    h("p", { class: "gaps" }, formatOutages(gaps, leader)),
  );
}

/** @param {Overview["timeline"]} gaps @param {number} leader */
function formatOutages(gaps, leader) {
  if (leader === 0) return "There is currently no leader.";
  if (gaps.length === 0) return "No leader outages.";
  const longest = duration(Math.max(...gaps.map(({ leaderlessMs }) => leaderlessMs)));
  return gaps.length === 1
    ? `1 leader outage, lasting ${longest}.`
    : `${gaps.length} leader outages; the longest lasted ${longest}.`;
}

/** @param {readonly LoadSample[]} load @param {((sample: LoadSample) => number)[]} curves @param {Overview["timeline"]} gaps @param {number} wallMs */
function chart(load, curves, gaps, wallMs) {
  const top = Math.max(1e-9, ...curves.flatMap((valueOf) => load.map(valueOf)));
  const x = (/** @type {number} */ atMs) => WIDTH * (1 - (wallMs - atMs) / SPAN_MS);
  const y = (/** @type {number} */ value) => HEIGHT - 1 - (HEIGHT - 4) * value / top;
  return h(
    "svg",
    { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" },
    h("path", { key: "ground", class: "ground", d: `M0 ${HEIGHT - 0.5}H${WIDTH}` }),
    ...gaps.map((event) =>
      h("path", { key: `gap ${event.wallMs}`, class: "gap", d: `M${x(event.wallMs).toFixed(1)} 0V${HEIGHT}` })
    ),
    ...curves.map((valueOf, at) => {
      const points = load.map((sample) => `${x(sample.wallMs).toFixed(1)} ${y(valueOf(sample)).toFixed(1)}`);
      const isUpper = at === 0;
      return h("path", {
        key: `curve ${at}`,
        class: isUpper && curves.length > 1 ? "upper" : "median",
        d: `M${points.join("L")}`,
      });
    }),
  );
}

/** @param {number | undefined} value */
function rate(value = 0) {
  return value > 0 && value < 10 ? value.toFixed(1) : count(Math.round(value));
}

/** @param {number | undefined} p50 @param {number | undefined} p99 */
function formatLatency(p50 = 0, p99 = 0) {
  if (p99 === 0) return "–";
  return `p50 ${milliseconds(p50)}, p99 ${milliseconds(p99)}`;
}

/** @param {number} ms */
function milliseconds(ms) {
  return ms < 9.95 ? `${ms.toFixed(1)} ms` : duration(ms);
}
