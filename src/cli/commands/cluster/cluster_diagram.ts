/**
 * The picture of a cluster in characters: who leads, who follows, how far each log goes, and what clients get.
 *
 * @module
 */
import { counted, duration } from "../../../diagnostics/explain/phrases.ts";
import type { NodePicture, Pace, Picture } from "../../../diagnostics/overview/mod.ts";
import { foldLine } from "../../terminal/word_wrap.ts";
import type { CliIo } from "../../terminal/io.ts";
import { sizeOf } from "../../formats/render.ts";
import { type Meaning, painted } from "../../terminal/table.ts";

/** The order of the nodes below the leader. */
export type NodeOrder = "number" | "lag";

export interface PictureScreen extends Pick<CliIo, "isColourful"> {
  readonly columns: number;
  /** Undefined where all is shown, as in a file. */
  readonly rows?: number | undefined;
}

/** Where the drawn part of every log begins, and where the longest log ends. */
interface Part {
  readonly after: number;
  readonly last: number;
}

/** "├─○ 3 candidate ": what stands in front of a log. */
const HEAD_COLUMNS = 17;
/** The end of a log, and how far behind it is. */
const TAIL_COLUMNS = 22;
const FEW_ENTRIES = 30;
/** With fewer columns, the figures of a node get a line of their own. */
const WIDE = 72;

const MOODS = { well: "good", uneasy: "unsettled", down: "bad" } as const;

export function pictureLines(picture: Picture, order: NodeOrder, screen: PictureScreen): string[] {
  const { verdict, clusterId, term, leader, nodes, sentences, timeline } = picture;
  const { columns } = screen;
  const part = partOf(nodes);
  const sorted = nodes.toSorted((a, b) =>
    rankOf(a, leader, order) - rankOf(b, leader, order) || a.node - b.node
  );
  const heading = `${clusterId}, term ${term}`;
  const mood = painted(verdict.text, MOODS[verdict.mood], screen);
  const isShort = verdict.text.length + 2 + heading.length <= columns;
  const top = [
    ...(isShort ? [`${mood}  ${heading}`] : [mood, heading]),
    ...paceLines(picture.paces.at(-1), columns).map((line) => painted(line, "aside", screen)),
    "",
    ...sorted.flatMap((node, at) => nodeLines(node, stemOf(node, at, sorted, picture), part, screen)),
    "",
    ...sentences.flatMap((sentence) => foldLine(sentence, columns).split("\n")),
    "",
  ];
  const happened = timeline.map(({ wallMs, text }) => {
    const time = new Date(wallMs).toTimeString().slice(0, 8);
    const [first = "", ...rest] = foldLine(text, columns - 10).split("\n");
    return [`${painted(time, "aside", screen)}  ${first}`, ...rest.map((line) => `          ${line}`)];
  });
  for (const lines of happened) {
    if (top.length + lines.length > (screen.rows ?? Infinity)) break; // half a sentence would mislead
    top.push(...lines);
  }
  return top.slice(0, screen.rows);
}

/** The leader is first. */
function rankOf({ node, report }: NodePicture, leader: number, order: NodeOrder): number {
  if (node === leader) return -Infinity;
  return order === "lag" ? -(report?.lagEntries ?? Infinity) : 0;
}

function paceLines(pace: Pace | undefined, columns: number): string[] {
  const { writesPerSecond = 0, readsPerSecond = 0, writeP50Ms = 0, writeP99Ms = 0 } = pace ?? {};
  const rates = `${rateOf(writesPerSecond)} writes/s, ${rateOf(readsPerSecond)} reads/s`;
  if (writeP99Ms === 0) return [rates];
  const latency = `a write takes ${duration(writeP50Ms)}, 99 % within ${duration(writeP99Ms)}`;
  return columns >= WIDE ? [`${rates}; ${latency}`] : [rates, latency];
}

function rateOf(perSecond: number): string {
  return perSecond > 0 && perSecond < 9.95
    ? perSecond.toFixed(1)
    : Math.round(perSecond).toLocaleString("en");
}

/**
 * The line from the leader to a node that follows it. It is broken if there is no leader, or the node does not follow.
 */
function stemOf(
  { node, report, rejection }: NodePicture,
  at: number,
  sorted: readonly NodePicture[],
  { leader }: Picture,
): string {
  if (node === leader) return "";
  const corner = leader === 0 ? "  " : at === sorted.length - 1 ? "└" : "├";
  if (leader === 0) return corner;
  if (rejection !== null) return `${corner}?`;
  return corner + (report?.leader === leader ? "─" : "╳");
}

function nodeLines(node: NodePicture, stem: string, part: Part, screen: PictureScreen): string[] {
  const { report, silence, host, clientPort } = node;
  const { name, meaning } = roleOf(node);
  const head = `${stem}${name === "leader" ? "●" : report === null ? "◌" : "○"} ${node.node} ${name}`;
  const start = painted(head.padEnd(HEAD_COLUMNS), meaning, screen);
  if (report === null) {
    const [first = "", ...rest] = foldLine(silence, screen.columns - HEAD_COLUMNS).split("\n");
    return [start + first, ...rest.map((line) => " ".repeat(HEAD_COLUMNS) + line)];
  }
  const isWide = screen.columns >= WIDE;
  const width = screen.columns - HEAD_COLUMNS - (isWide ? TAIL_COLUMNS : 0);
  const lag = report.lagEntries === 0
    ? `${report.log.last}`
    : `${report.log.last}, lacks ${report.lagEntries}`;
  const shownLag = painted(isWide ? ` ${lag}` : lag, report.lagEntries === 0 ? undefined : "bad", screen);
  const facts = [
    ...(isWide ? [`${host}:${clientPort}`] : []),
    ...(report.keyCount === null ? [] : [counted(report.keyCount, "key")]),
    sizeOf(report.dataBytes),
    ...(report.writeObstacle !== "none"
      ? ["cannot write"]
      : report.freeBytes === null || !isWide
      ? []
      : [`${sizeOf(report.freeBytes)} free`]),
    ...(isWide ? [`up ${duration(report.uptimeMs)}`] : []),
  ].join(", ");
  const indent = " ".repeat(HEAD_COLUMNS);
  const log = logOf(report.log, part, width);
  return [
    start + log + (isWide ? shownLag : ""),
    ...(isWide ? [] : [indent + shownLag]),
    ...foldLine(facts, screen.columns - HEAD_COLUMNS).split("\n").map((line) =>
      indent + painted(line, "aside", screen)
    ),
  ];
}

function roleOf({ report, member, rejection }: NodePicture): { name: string; meaning: Meaning | undefined } {
  if (rejection !== null) return { name: "running", meaning: "unsettled" };
  if (report === null) return { name: "silent", meaning: "bad" };
  switch (report.role) {
    case "leader":
      return { name: "leader", meaning: "good" };
    case "follower":
      return member === "learner"
        ? { name: "learner", meaning: "unsettled" }
        : { name: "follower", meaning: undefined };
    case "rejoining":
      return { name: "returning", meaning: "unsettled" };
    default:
      return { name: "candidate", meaning: "unsettled" };
  }
}

/** The end of the log, back to where the last node is. */
function partOf(nodes: readonly NodePicture[]): Part {
  const logs = nodes.flatMap(({ report }) => report === null ? [] : [report.log]);
  const last = Math.max(1, ...logs.map((log) => log.last));
  const behind = Math.min(last, ...logs.map(({ applied }) => applied));
  return { after: Math.max(0, last - Math.max(FEW_ENTRIES, Math.ceil((last - behind) * 1.25))), last };
}

/** Full for what is applied, lighter for what is committed, on disk, in memory, and missing. */
function logOf(
  { applied, committed, durable, last }: NonNullable<NodePicture["report"]>["log"],
  part: Part,
  width: number,
): string {
  return Array.from({ length: width }, (_, at) => {
    const index = part.after + Math.ceil((at + 1) * (part.last - part.after) / width);
    if (index <= applied) return "█";
    if (index <= committed) return "▓";
    if (index <= durable) return "▒";
    return index <= last ? "░" : "·";
  }).join("");
}
