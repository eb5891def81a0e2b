/**
 * Draws the comparison with etcd as an SVG bar chart.
 *
 * @module
 */
import { findRow, formatValue, median, type Results } from "./results.ts";

interface Panel {
  readonly title: string;
  readonly note: string;
  readonly rows: readonly (readonly [label: string, part: string, name: string, peer?: string])[];
}

const CLIENTS = ["1 client", "16 clients", "64 clients", "256 clients", "pipelined"];
const PANELS: readonly Panel[] = [
  ...["Put", "Get"].map((operation): Panel => ({
    title: `${operation}s, each system's own client`,
    note: "Higher is better",
    rows: CLIENTS.map((clients) => [clients, "native", `${operation}, ${clients}`]),
  })),
  {
    title: "etcd API, the same Go client",
    note: "Higher is better",
    rows: ["Put", "Get"]
      .flatMap((operation) => ["1 client", "256 clients", "pipelined"].map((load) => `${operation}, ${load}`))
      .map((name) => [name, "etcd-api", name]),
  },
  {
    title: "Latency and memory",
    note: "Lower is better; each pair has its own scale",
    rows: [
      ["Watch fan-out", "coordination", "Watch fan-out, p50"],
      ["Lock hand-over", "coordination", "Lock hand-over, p50"],
      ["Failover*", "recovery", "Failover", "tuned etcd"],
      ["Restart*", "recovery", "Restart", "tuned etcd"],
      ["Idle RSS", "native", "Idle RSS"],
      ["RSS after load", "native", "Leader RSS after load"],
    ],
  },
];

const [WIDTH, HEIGHT, MARGIN] = [880, 690, 28];
const [PANEL_WIDTH, PANEL_HEIGHT, ROW_HEIGHT] = [424, 256, 38];
const [LABEL_WIDTH, BAR_WIDTH, BAR_HEIGHT] = [112, 220, 13];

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
    "Pipelined: 256 requests in flight on 16 connections. *With etcd's election timeout lowered to match drafty's.",
    `Nodes and clients share one host: ${host}. ${date}.`,
  ];
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${HEIGHT}" viewBox="0 0 ${WIDTH} ${HEIGHT}">`,
    `<title>drafty compared with etcd</title><style>${STYLE}</style>`,
    `<rect class="card" x="0.5" y="0.5" width="${WIDTH - 1}" height="${HEIGHT - 1}" rx="10"/>`,
    drawText("title", MARGIN, 44, "drafty compared with etcd"),
    drawBar("drafty", WIDTH - 200, 31, BAR_HEIGHT, "drafty"),
    drawBar("etcd", WIDTH - 120, 31, BAR_HEIGHT, `etcd ${etcdVersion}`),
    ...PANELS.flatMap((panel, i) =>
      drawPanel(results, panel, MARGIN + i % 2 * PANEL_WIDTH, 88 + Math.floor(i / 2) * PANEL_HEIGHT)
    ),
    ...notes.map((note, i) => drawText("note", MARGIN, HEIGHT - 58 + i * 18, note)),
    "</svg>\n",
  ].join("\n");
}

function drawPanel(results: Results, { title, note, rows }: Panel, x: number, y: number): string[] {
  const pairs = rows.flatMap(([label, part, name, peer = "etcd"]) => {
    const row = findRow(results, part, name);
    return row ? [{ label, unit: row.unit, values: [median(row, "drafty"), median(row, peer)] }] : [];
  }).filter(({ values }) => values.every(Number.isFinite));
  const panelMax = Math.max(...pairs.flatMap(({ values }) => values));
  return [
    drawText("heading", x, y, title),
    drawText("note", x, y + 18, pairs.length === 0 ? "Not measured" : note),
    ...pairs.flatMap(({ label, unit, values }, row) => {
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
      return [drawText("label", x, top + 18, label), ...bars];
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
