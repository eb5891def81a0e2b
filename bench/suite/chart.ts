/**
 * Draws the comparison with etcd as an SVG bar chart.
 *
 * @module
 */
import { describeRatios, findRatios, findRow, formatValue, median, type Results } from "./results.ts";

interface Panel {
  readonly title: string;
  readonly note: string;
  readonly rows: readonly (readonly [label: string, part: string, name: string, peer?: string])[];
}

const CLIENTS = ["1 client", "16 clients", "64 clients", "256 clients", "pipelined"];
const LOWER_IS_BETTER = "Lower is better; each pair has its own scale";
const LEFT_PANELS: readonly Panel[] = [
  {
    title: "etcd API: puts and gets",
    note: "Higher is better; the same Go client on both sides",
    rows: ["Put", "Get"]
      .flatMap((operation) => ["1 client", "256 clients", "pipelined"].map((load) => `${operation}, ${load}`))
      .map((name) => [name, "etcd-api", name]),
  },
  coordinationPanel("etcd API", "etcd-api"),
  {
    title: "Recovery and memory",
    note: LOWER_IS_BETTER,
    rows: [
      ["Failover*", "recovery", "Failover", "tuned etcd"],
      ["Restart*", "recovery", "Restart", "tuned etcd"],
      ["Idle RSS", "native", "Idle RSS"],
      ["RSS after load", "native", "Leader RSS after load"],
    ],
  },
];
const RIGHT_PANELS: readonly Panel[] = [
  ...["Put", "Get"].map((operation): Panel => ({
    title: `Native protocol: ${operation.toLowerCase()}s`,
    note: "Higher is better; needs drafty's client, and keeps no history",
    rows: CLIENTS.map((clients) => [clients, "native", `${operation}, ${clients}`]),
  })),
  coordinationPanel("Native protocol", "coordination"),
];

/** The parts whose results the chart shows. */
export const CHART_PARTS: readonly string[] = [...LEFT_PANELS, ...RIGHT_PANELS].flatMap(({ rows }) =>
  rows.map(([, part]) => part)
);

function coordinationPanel(api: string, part: string): Panel {
  return {
    title: `${api}: watches and locks`,
    note: LOWER_IS_BETTER,
    rows: ["Watch fan-out", "Lock hand-over"].map((name) => [name, part, `${name}, p50`]),
  };
}

const WIDTH = 880;
const HEIGHT = 786;
const MARGIN = 28;
const PANEL_WIDTH = 424;
const HEADING_HEIGHT = 62;
const ROW_HEIGHT = 38;
/** Wide enough for a range, such as "1.2× slower to 1.04× faster". */
const LABEL_WIDTH = 176;
const BAR_WIDTH = 156;
const BAR_HEIGHT = 13;

/** The background is opaque, because a page's theme can differ from the color scheme that an image sees. */
const STYLE = `
text { font: 13px -apple-system, "Segoe UI", Helvetica, Arial, sans-serif; fill: #1f2328 }
.title { font-size: 20px; font-weight: 600 } .heading { font-size: 15px; font-weight: 600 }
.value { font-size: 12px; font-weight: 600 } .note { font-size: 12px; fill: #59636e }
.card { fill: #fff; stroke: #d1d9e0 } .drafty { fill: #0969da } .etcd { fill: #9aa4af }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc } .note { fill: #a5aeb8 }
  .card { fill: #0d1117; stroke: #3d444d } .drafty { fill: #58a6ff } .etcd { fill: #656c76 }
}`;

export function drawChart(results: Results): string {
  const { etcdVersion, host, date } = results.native ?? {};
  const notes = [
    "Three nodes each, fsync on a quorum, linearizable reads, 256-byte values. A client is one connection with one request in flight.",
    "Pipelined: 256 requests in flight on 16 connections. *etcd's minimum election timeout is lowered to drafty's; its range is wider.",
    `Nodes and clients share one host: ${host}. ${date}.`,
  ];
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${HEIGHT}" viewBox="0 0 ${WIDTH} ${HEIGHT}">`,
    `<title>drafty compared with etcd</title><style>${STYLE}</style>`,
    `<rect class="card" x="0.5" y="0.5" width="${WIDTH - 1}" height="${HEIGHT - 1}" rx="10"/>`,
    drawText("title", MARGIN, 44, "drafty compared with etcd"),
    drawBar("drafty", WIDTH - 200, 31, BAR_HEIGHT, "drafty"),
    drawBar("etcd", WIDTH - 120, 31, BAR_HEIGHT, `etcd ${etcdVersion}`),
    ...drawColumn(results, LEFT_PANELS, MARGIN),
    ...drawColumn(results, RIGHT_PANELS, MARGIN + PANEL_WIDTH),
    ...notes.map((note, i) => drawText("note", MARGIN, HEIGHT - 58 + i * 18, note)),
    "</svg>\n",
  ].join("\n");
}

function drawColumn(results: Results, panels: readonly Panel[], x: number): string[] {
  let y = 88;
  return panels.flatMap((panel) => {
    const elements = drawPanel(results, panel, x, y);
    y += HEADING_HEIGHT + panel.rows.length * ROW_HEIGHT;
    return elements;
  });
}

function drawPanel(results: Results, { title, note, rows }: Panel, x: number, y: number): string[] {
  const pairs = rows.flatMap(([label, part, name, peer = "etcd"]) => {
    const row = findRow(results, part, name);
    if (row === undefined) return [];
    const values = [median(row, "drafty"), median(row, peer)];
    return [{ label, unit: row.unit, values, comparison: describeRatios(findRatios(row, peer), row.unit) }];
  }).filter(({ values }) => values.every(Number.isFinite));
  const panelMax = Math.max(...pairs.flatMap(({ values }) => values));
  return [
    drawText("heading", x, y, title),
    drawText("note", x, y + 18, pairs.length === 0 ? "Not measured" : note),
    ...pairs.flatMap(({ label, unit, values, comparison }, row) => {
      const top = y + 34 + row * ROW_HEIGHT;
      const scale = BAR_WIDTH / (unit === "/s" ? panelMax : Math.max(...values));
      const bars = values.map((value, i) => {
        const side = i === 0 ? "drafty" : "etcd";
        return drawBar(
          side,
          x + LABEL_WIDTH,
          top + i * (BAR_HEIGHT + 2),
          value * scale,
          formatValue(value, unit),
        );
      });
      return [
        drawText("label", x, top + 11, label),
        drawText("note", x, top + 26, comparison),
        ...bars,
      ];
    }),
  ];
}

function drawBar(side: "drafty" | "etcd", x: number, y: number, width: number, label: string): string {
  return `<rect class="${side}" x="${x}" y="${y}" width="${
    width.toFixed(1)
  }" height="${BAR_HEIGHT}" rx="2"/>` +
    drawText(side === "drafty" ? "value" : "note", Math.round(x + width + 6), y + 11, label);
}

function drawText(style: string, x: number, y: number, text: string): string {
  const escaped = text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
  return `<text class="${style}" x="${x}" y="${y}">${escaped}</text>`;
}
