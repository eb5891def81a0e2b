/**
 * Renders the cluster overview as text: roles, log progress, throughput and latency.
 *
 * @module
 */
import { formatCount, formatDuration } from "../../../observability/diagnostics/explain/phrases.ts";
import type { LoadSample, NodeOverview, Overview } from "../../../observability/diagnostics/overview/mod.ts";
import { wrapLine } from "../../terminal/word_wrap.ts";
import type { CliIo } from "../../terminal/io.ts";
import { formatSize } from "../../formats/render.ts";
import { type CellStyle, colourize } from "../../terminal/table.ts";

/** The order of the nodes below the leader. */
export type NodeOrder = "number" | "lag";

export interface DiagramScreen extends Pick<CliIo, "useColour"> {
  readonly columns: number;
  /** Undefined if the height is unlimited, as in a file. */
  readonly rows?: number | undefined;
}

/** The range of log indexes that the bars cover. */
interface LogWindow {
  readonly after: number;
  readonly last: number;
}

/** Width of the label before a log bar, such as "├─○ 3 candidate ". */
const HEAD_COLUMNS = 17;
/** Width of the last index and the lag after a log bar. */
const TAIL_COLUMNS = 22;
const MIN_WINDOW_ENTRIES = 30;
/** Below this width, the last index and the lag move to their own line. */
const WIDE_COLUMNS = 72;

const HEALTH_STYLES = { healthy: "good", degraded: "warning", down: "bad" } as const;

export function renderDiagram(overview: Overview, order: NodeOrder, screen: DiagramScreen): string[] {
  const { health, clusterId, term, leader, nodes, explanation, timeline } = overview;
  const { columns } = screen;
  const logWindow = chooseLogWindow(nodes);
  const sorted = nodes.toSorted((a, b) =>
    sortRank(a, leader, order) - sortRank(b, leader, order) || a.node - b.node
  );
  const heading = `${clusterId}, term ${term}`;
  const healthLabel = colourize(health.text, HEALTH_STYLES[health.status], screen);
  const isShort = health.text.length + 2 + heading.length <= columns;
  const top = [
    ...(isShort ? [`${healthLabel}  ${heading}`] : [healthLabel, heading]),
    ...formatThroughput(overview.load.at(-1), columns).map((line) => colourize(line, "dim", screen)),
    "",
    ...sorted.flatMap((node, i) =>
      nodeLines(node, drawConnector(node, i, sorted, overview), logWindow, screen)
    ),
    "",
    ...explanation.flatMap((line) => wrapLine(line, columns).split("\n")),
    "",
  ];
  const events = timeline.map(({ wallMs, text }) => {
    const time = new Date(wallMs).toTimeString().slice(0, 8);
    const [first = "", ...rest] = wrapLine(text, columns - 10).split("\n");
    return [`${colourize(time, "dim", screen)}  ${first}`, ...rest.map((line) => `          ${line}`)];
  });
  for (const lines of events) {
    if (top.length + lines.length > (screen.rows ?? Infinity)) break; // a truncated event could mislead
    top.push(...lines);
  }
  return top.slice(0, screen.rows);
}

/** Sorts the leader first. */
function sortRank({ node, report }: NodeOverview, leader: number, order: NodeOrder): number {
  if (node === leader) return -Infinity;
  return order === "lag" ? -(report?.lagEntries ?? Infinity) : 0;
}

function formatThroughput(sample: LoadSample | undefined, columns: number): string[] {
  const { writesPerSecond = 0, readsPerSecond = 0, writeP50Ms = null, writeP99Ms = null } = sample ?? {};
  const rates = `${formatRate(writesPerSecond)} writes/s, ${formatRate(readsPerSecond)} reads/s`;
  if (writeP50Ms === null || writeP99Ms === null) return [rates];
  const latency = `write latency: p50 ${formatDuration(writeP50Ms)}, p99 ${formatDuration(writeP99Ms)}`;
  return columns >= WIDE_COLUMNS ? [`${rates}; ${latency}`] : [rates, latency];
}

function formatRate(perSecond: number): string {
  return perSecond > 0 && perSecond < 9.95
    ? perSecond.toFixed(1)
    : Math.round(perSecond).toLocaleString("en");
}

/**
 * The line from the leader to a node: crossed out if the node is not following it, blank without a leader.
 */
function drawConnector(
  { node, report, rejection }: NodeOverview,
  i: number,
  sorted: readonly NodeOverview[],
  { leader }: Overview,
): string {
  if (node === leader) return "";
  const corner = leader === 0 ? "  " : i === sorted.length - 1 ? "└" : "├";
  if (leader === 0) return corner;
  if (rejection !== null) return `${corner}?`;
  return corner + (report?.leader === leader ? "─" : "╳");
}

function nodeLines(
  node: NodeOverview,
  connector: string,
  logWindow: LogWindow,
  screen: DiagramScreen,
): string[] {
  const { report, unreachableReason, host, clientPort } = node;
  const { name, style } = roleLabel(node);
  const head = `${connector}${name === "leader" ? "●" : report === null ? "◌" : "○"} ${node.node} ${name}`;
  const start = colourize(head.padEnd(HEAD_COLUMNS), style, screen);
  if (report === null) {
    const [first = "", ...rest] = wrapLine(unreachableReason, screen.columns - HEAD_COLUMNS).split("\n");
    return [start + first, ...rest.map((line) => " ".repeat(HEAD_COLUMNS) + line)];
  }
  const isWide = screen.columns >= WIDE_COLUMNS;
  const width = screen.columns - HEAD_COLUMNS - (isWide ? TAIL_COLUMNS : 0);
  const lag = report.lagEntries === 0 ? `${report.log.last}` : `${report.log.last}, lag ${report.lagEntries}`;
  const shownLag = colourize(isWide ? ` ${lag}` : lag, report.lagEntries === 0 ? undefined : "bad", screen);
  const details = [
    ...(isWide ? [`${host}:${clientPort}`] : []),
    ...(report.keyCount === null ? [] : [formatCount(report.keyCount, "key")]),
    formatSize(report.dataBytes),
    ...(report.writeBlock !== "none"
      ? ["cannot write"]
      : report.freeBytes === null || !isWide
      ? []
      : [`${formatSize(report.freeBytes)} free`]),
    ...(isWide ? [`up ${formatDuration(report.uptimeMs)}`] : []),
  ].join(", ");
  const indent = " ".repeat(HEAD_COLUMNS);
  const log = drawLogBar(report.log, logWindow, width);
  return [
    start + log + (isWide ? shownLag : ""),
    ...(isWide ? [] : [indent + shownLag]),
    ...wrapLine(details, screen.columns - HEAD_COLUMNS).split("\n").map((line) =>
      indent + colourize(line, "dim", screen)
    ),
  ];
}

function roleLabel(
  { report, member, rejection }: NodeOverview,
): { name: string; style: CellStyle | undefined } {
  if (rejection !== null) return { name: "running", style: "warning" };
  if (report === null) return { name: "down", style: "bad" };
  switch (report.role) {
    case "leader":
      return { name: "leader", style: "good" };
    case "follower":
      return member === "learner"
        ? { name: "learner", style: "warning" }
        : { name: "follower", style: undefined };
    case "rejoining":
      return { name: "rejoining", style: "warning" };
    default:
      return { name: "candidate", style: "warning" };
  }
}

/** Covers the end of the log, back to the slowest node. */
function chooseLogWindow(nodes: readonly NodeOverview[]): LogWindow {
  const logs = nodes.flatMap(({ report }) => report === null ? [] : [report.log]);
  const last = Math.max(1, ...logs.map((log) => log.last));
  const behind = Math.min(last, ...logs.map(({ applied }) => applied));
  return { after: Math.max(0, last - Math.max(MIN_WINDOW_ENTRIES, Math.ceil((last - behind) * 1.25))), last };
}

/** From darkest to lightest: applied, committed, durable, in memory, missing. */
function drawLogBar(
  { applied, committed, durable, last }: NonNullable<NodeOverview["report"]>["log"],
  logWindow: LogWindow,
  width: number,
): string {
  return Array.from({ length: width }, (_, i) => {
    const index = logWindow.after + Math.ceil((i + 1) * (logWindow.last - logWindow.after) / width);
    if (index <= applied) return "█";
    if (index <= committed) return "▓";
    if (index <= durable) return "▒";
    return index <= last ? "░" : "·";
  }).join("");
}
