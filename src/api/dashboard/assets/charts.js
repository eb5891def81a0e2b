/**
 * Charts of throughput and latency over the last ten minutes. Where there is no data, they have gaps.
 *
 * @module
 */
import { h } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { useEventValue } from "./api.js";
import { duration, pluralize } from "./format.js";
import { card, placeholder } from "./widgets.js";
/** @import { LoadSample, Overview } from "../api_types.ts" */

/**
 * @typedef {{ title: string, unit: string, series: Record<string, string>, colours?: string[] }} ChartKind
 */
/** @typedef {Omit<ChartKind, "series"> & { series: Record<string, keyof LoadSample> }} LoadChartKind */

const HEIGHT_PX = 150;
const STEP_MS = 10_000;
const MIN_SPAN_MS = 60_000;
const MAX_SPAN_MS = 600_000;
const TICK_STEPS_MS = [20_000, 30_000, 60_000, 120_000, 180_000, 300_000, 600_000, 1_200_000, 1_800_000];
const COLOURS = ["--blue", "--violet"];
const NUMBER = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const DARK_MODE = matchMedia("(prefers-color-scheme: dark)");
/** @type {LoadChartKind[]} */
const KINDS = [
  { title: "Writes", unit: "/s", series: { rate: "writes_per_second" } },
  { title: "Reads", unit: "/s", series: { rate: "reads_per_second" } },
  { title: "Write latency", unit: " ms", series: { p50: "write_p50_ms", p99: "write_p99_ms" } },
  { title: "Read latency", unit: " ms", series: { p50: "read_p50_ms", p99: "read_p99_ms" } },
  {
    title: "Failed requests",
    unit: "/s",
    series: { all: "failures_per_second", "over 0.5 s": "slow_failures_per_second" },
    colours: ["--red", "--violet"],
  },
];

/** @param {Overview} overview */
export function charts({ load, timeline, wall_ms, leader }) {
  const outages = timeline.filter((event) =>
    event.leaderless_ms > 0 && wall_ms - event.wall_ms < MAX_SPAN_MS
  );
  const marksMs = outages.map((event) => event.wall_ms);
  const figures = KINDS.map((kind) => {
    const hasData = load.some((sample) => Object.values(kind.series).some((name) => sample[name] !== null));
    const empty = placeholder(load.length === 0 ? "Collecting data…" : "No successful requests");
    return h(
      "figure",
      null,
      h("figcaption", null, kind.title),
      hasData ? h(Chart, { kind, columns: toColumns(kind, load), marksMs }) : empty,
    );
  });
  const caption = leader === null ? "There is currently no leader." : formatOutages(outages);
  return card(
    "charts",
    "Last 10 minutes",
    h("div", { class: "figures" }, figures),
    h("small", null, caption),
  );
}

/** @param {Overview["timeline"]} outages */
function formatOutages(outages) {
  if (outages.length === 0) return "No leader changes.";
  const longest = duration(Math.max(...outages.map((event) => event.leaderless_ms)));
  return `${
    pluralize(outages.length, "leader change", "leader changes")
  } (amber). Longest time without a leader: ${longest}.`;
}

/** @param {{ kind: ChartKind, columns: uPlot.AlignedData, marksMs?: number[] }} props */
export function Chart({ kind, columns, marksMs = [] }) {
  const ref = useRef(/** @type {HTMLDivElement | null} */ (null));
  const plot = useRef(/** @type {uPlot | null} */ (null));
  const isDark = useEventValue(DARK_MODE, "change", () => DARK_MODE.matches);
  useLayoutEffect(() => {
    const element = /** @type {HTMLElement} */ (ref.current);
    const chart = plot.current = new uPlot(createOptions(kind, element, marksMs), columns, element);
    const observer = new ResizeObserver(() =>
      chart.setSize({ width: element.clientWidth, height: HEIGHT_PX })
    );
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [isDark, marksMs.join()]);
  useLayoutEffect(() => plot.current?.setData(columns), [JSON.stringify(columns)]);
  /** @param {KeyboardEvent} event */
  const onKeyDown = ({ key }) => {
    const chart = plot.current;
    const [times] = columns;
    const step = { ArrowLeft: -1, ArrowRight: 1 }[key];
    const timeMs = step && times[(chart?.cursor.idx ?? times.length) + step];
    if (timeMs) chart?.setCursor({ left: chart.valToPos(timeMs, "x"), top: 0 });
  };
  const onBlur = () => plot.current?.setCursor({ left: -1, top: -1 });
  const label = `${kind.title}; the arrow keys select a time`;
  return h("div", { ref, tabindex: 0, role: "group", "aria-label": label, onKeyDown, onBlur });
}

/** @param {LoadChartKind} kind @param {LoadSample[]} load @returns {uPlot.AlignedData} */
function toColumns({ series }, load) {
  const samples = new Map(load.map((sample) => [sample.wall_ms, sample]));
  const endMs = Math.max(...samples.keys());
  const startMs = Math.min(endMs - MIN_SPAN_MS, ...samples.keys());
  const times = Array.from({ length: (endMs - startMs) / STEP_MS + 1 }, (_, at) => startMs + at * STEP_MS);
  return [times, ...Object.values(series).map((name) => times.map((ms) => samples.get(ms)?.[name] ?? null))];
}

/** @param {number} wallMs */
function formatTime(wallMs) {
  return new Date(wallMs).toLocaleTimeString("en-GB");
}

/**
 * Resolves a CSS variable to its colour, because a canvas cannot use CSS variables.
 * @param {HTMLElement} element
 * @param {string} variable
 */
function resolveColour(element, variable) {
  element.style.caretColor = `var(${variable})`;
  return getComputedStyle(element).caretColor;
}

/** @param {ChartKind} kind @param {HTMLElement} element @param {number[]} marksMs @returns {uPlot.Options} */
function createOptions({ unit, series, colours: variables = COLOURS }, element, marksMs) {
  const [text, line, mark = "", ...colours] = ["--soft", "--line", "--amber", ...variables]
    .map((variable) => resolveColour(element, variable));
  const format = (/** @type {number} */ value) => NUMBER.format(value) + unit;
  /**
   * Creates the function that formats a series' value in the legend. It shows the value under the cursor, or
   * else the latest value.
   * @param {(value: number) => string} format
   * @returns {uPlot.Series.Value}
   */
  const legendValue = (format) => (chart, _, column, at) => {
    const value = chart.data?.[column]?.at(at ?? -1) ?? null;
    return value === null ? "–" : format(value);
  };
  const axis = {
    stroke: text,
    font: "11px system-ui, sans-serif",
    grid: { stroke: line, width: 1 },
    ticks: { show: false },
  };
  /** @param {uPlot} chart */
  const drawMarks = (chart) => {
    const { ctx, bbox: { left, top, width, height } } = chart;
    ctx.save();
    ctx.fillStyle = mark;
    for (const x of marksMs.map((ms) => chart.valToPos(ms, "x", true))) {
      if (x >= left && x <= left + width) ctx.fillRect(x, top, 1.5 * devicePixelRatio, height);
    }
    ctx.restore();
  };
  return {
    width: element.clientWidth,
    height: HEIGHT_PX,
    ms: 1,
    padding: [10, 26, 0, 0],
    cursor: { y: false, drag: { x: false }, sync: { key: "load" } },
    scales: { y: { range: (_, _min, max) => [0, 1.15 * max || 1] } },
    axes: [
      {
        ...axis,
        size: 24,
        space: 62,
        incrs: TICK_STEPS_MS,
        values: (_, ticks) => ticks.map(formatTime),
      },
      { ...axis, size: 56, space: 24, values: (_, ticks) => ticks.map(format) },
    ],
    series: [
      { label: "at", value: legendValue(formatTime) },
      ...Object.keys(series).map((label, at) => ({
        label,
        stroke: colours[at],
        width: 1.75,
        // Draw a dot for each sample. Otherwise a sample between two gaps, which has no line, would be
        // invisible.
        points: { show: true, size: 3, fill: colours[at] },
        value: legendValue(format),
      })),
    ],
    hooks: { drawAxes: [drawMarks] },
  };
}
