/**
 * The last ten minutes as curves: how much clients asked, how long it took, and when nobody led.
 *
 * @module
 */
import { h } from "./dom.js";
import { count, duration } from "./format.js";

/**
 * @typedef {import("../../../diagnostics/overview/overview.ts").Picture} Picture
 * @typedef {import("../../../diagnostics/overview/overview.ts").Pace} Pace
 */

const WIDTH = 300;
const HEIGHT = 44;
const SPAN_MS = 600_000;

/** @param {Picture} picture */
export function pace({ paces, timeline, wallMs, leader }) {
  const gaps = timeline.filter((event) => event.leaderlessMs > 0 && wallMs - event.wallMs < SPAN_MS);
  const last = paces.at(-1);
  /** @param {string} name @param {string} now @param {((pace: Pace) => number)[]} curves */
  const line = (name, now, ...curves) =>
    h(
      "div",
      { key: name, class: "curve" },
      h("dt", null, name),
      h("dd", null, h("strong", null, now), chart(paces, curves, gaps, wallMs)),
    );
  return h(
    "section",
    { key: "pace", class: "card pace", "aria-labelledby": "pace-title" },
    h("h2", { id: "pace-title" }, "The last ten minutes"),
    h(
      "dl",
      null,
      line("Writes a second", rate(last?.writesPerSecond), (pace) => pace.writesPerSecond),
      line("Reads a second", rate(last?.readsPerSecond), (pace) => pace.readsPerSecond),
      line(
        "A write takes",
        took(last?.writeP50Ms, last?.writeP99Ms),
        (pace) => pace.writeP99Ms,
        (pace) => pace.writeP50Ms,
      ),
      line(
        "A read takes",
        took(last?.readP50Ms, last?.readP99Ms),
        (pace) => pace.readP99Ms,
        (pace) => pace.readP50Ms,
      ),
    ),
    h("p", { class: "gaps" }, aboutGaps(gaps, leader)),
  );
}

/** @param {Picture["timeline"]} gaps @param {number} leader */
function aboutGaps(gaps, leader) {
  if (leader === 0) return "Nobody leads now.";
  if (gaps.length === 0) return "No leader was lost.";
  const longest = duration(Math.max(...gaps.map(({ leaderlessMs }) => leaderlessMs)));
  return gaps.length === 1
    ? `A leader was lost once, and nobody led for ${longest}.`
    : `A leader was lost ${gaps.length} times, and nobody led for up to ${longest}.`;
}

/** @param {readonly Pace[]} paces @param {((pace: Pace) => number)[]} curves @param {Picture["timeline"]} gaps @param {number} wallMs */
function chart(paces, curves, gaps, wallMs) {
  const top = Math.max(1e-9, ...curves.flatMap((valueOf) => paces.map(valueOf)));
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
      const points = paces.map((pace) => `${x(pace.wallMs).toFixed(1)} ${y(valueOf(pace)).toFixed(1)}`);
      const isUpper = at === 0;
      return h("path", {
        key: `curve ${at}`,
        class: isUpper && curves.length > 1 ? "upper" : "middle-value",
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
function took(p50 = 0, p99 = 0) {
  if (p99 === 0) return "–";
  return `${milliseconds(p50)}; 99 of 100 within ${milliseconds(p99)}`;
}

/** @param {number} ms */
function milliseconds(ms) {
  return ms < 9.95 ? `${ms.toFixed(1)} ms` : duration(ms);
}
