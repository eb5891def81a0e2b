/**
 * Formats a report with one column per node, followed by the logs in the style of the paper's Figure 7.
 *
 * @module
 */
import type { NodeLog } from "./node_logs.ts";
import type { Failure, RunResult } from "../run.ts";
import { formatViolation, selectLines, type TestedProperty } from "./report.ts";

const TIME_WIDTH = 10;
const GAP = 2;
const MIN_COLUMN = 9;

/** Abbreviations of trace lines. `@` is a placeholder for the receiver. */
const ABBREVIATIONS: readonly (readonly [RegExp, string])[] = [
  [/^changed from \w+ to leader in term (\d+):.*/, "LEADS term $1"],
  [/^changed from \w+ to candidate in term (\d+):.*/, "campaigns in term $1"],
  [/^changed from \w+ to (\w+) in term (\d+):.*/, "$1 in term $2"],
  [/^pre-vote request for term (\d+).*/, "pre-vote for term $1"],
  [/^pre-vote granted.*/, "pre-votes for @"],
  [/^vote request for term (\d+).*/, "requests votes in term $1"],
  [/^vote granted for term (\d+).*/, "votes for @ in term $1"],
  [/^vote rejected for term (\d+):.*/, "no vote for @ in term $1"],
  [/^append entry (\d+) .*/, "sends entry $1 to @"],
  [/^append entries (\d+) to (\d+) .*/, "sends entries $1-$2 to @"],
  [/^append accepted in term \d+: log matches up to entry (\d+).*/, "has entries up to $1"],
  [/^append rejected: missing entry (\d+).*/, "lacks entry $1"],
  [/^committed up to entry (\d+).*/, "commits up to $1"],
  [/^truncated entr(?:y|ies) (\d+)(?: to (\d+))?,.*/, "truncates from entry $1"],
  [/^starts? with (no entries|entries \d+ to \d+).*/, "starts with $1"],
  [/^(?:is|are) killed.*/, "killed"],
  [/^loses? power.*/, "loses power"],
  [/ \(request: .*\)$/, ""],
  [/ \(sequence \d+\)$/, ""],
];

/** "2", "2 and 3", "1, 2 and 3". */
const LIST = String.raw`\d+(?:, \d+)*(?: and \d+)?`;
const NODE_ACTION = new RegExp(`^nodes? (${LIST})(?: to (?:nodes? )?((?:client )?${LIST}):)? (\\D.*)$`);

interface Row {
  readonly atMs: number;
  /** Text per node, or one text spanning all columns. */
  readonly cells: Map<number, string> | string;
}

/** Formats the report of `result` for a terminal of `width` characters. */
export function formatColumns(
  result: RunResult,
  failure: Failure | undefined,
  width: number,
  property?: TestedProperty,
): string[] {
  const nodes = result.logs.map(({ node }) => node);
  const column = Math.max(MIN_COLUMN, Math.floor((width - TIME_WIDTH) / Math.max(1, nodes.length)) - GAP);
  const line = (time: string, cells: ReadonlyMap<number, string>) => renderRow(time, nodes, cells, column);
  const { lines } = selectLines(result, failure);
  return [
    ...line("", new Map(nodes.map((node) => [node, `node ${node}`]))),
    ...buildRows(lines).flatMap(({ atMs, cells }) => {
      const time = `${(atMs / 1_000).toFixed(3)} s`;
      return typeof cells === "string"
        ? [`${time.padStart(TIME_WIDTH - GAP)}  -- ${cells}`]
        : line(time, cells);
    }),
    "",
    ...line("log", new Map(result.logs.map((log) => [log.node, formatLog(log)]))),
    "(term of each entry; the bar marks the node's commit index)",
    ...(failure === undefined ? [] : ["", ...formatViolation(failure, property)]),
  ];
}

/** Events on different nodes in the same millisecond share a row. */
function buildRows(lines: readonly { readonly atMs: number; readonly text: string }[]): Row[] {
  const rows: Row[] = [];
  for (const { atMs, text } of lines) {
    const cells = parseCells(text);
    const last = rows.at(-1);
    const isSameTime = last !== undefined && Math.floor(last.atMs) === Math.floor(atMs);
    if (isSameTime && cells !== undefined && typeof last.cells !== "string") {
      const { cells: others } = last;
      if ([...cells.keys()].every((node) => !others.has(node))) {
        for (const [node, action] of cells) others.set(node, action);
        continue;
      }
    }
    rows.push({ atMs, cells: cells ?? text });
  }
  return rows;
}

/** Assigns a line to node columns. Returns undefined for network events. */
function parseCells(text: string): Map<number, string> | undefined {
  const [, client, target, request] = /^client (\d+) to node (\d+): (.*)$/.exec(text) ?? [];
  if (request !== undefined) {
    return new Map([[Number(target), `client ${client}: ${abbreviate(request, "")}`]]);
  }
  const match = NODE_ACTION.exec(text);
  if (match === null) return undefined;
  const [, subjects = "", to = "", action = ""] = match;
  const words = to.startsWith("client") ? `to ${to}: ${abbreviate(action, to)}` : abbreviate(action, to);
  return new Map((subjects.match(/\d+/g) ?? []).map((node) => [Number(node), words]));
}

function abbreviate(text: string, to: string): string {
  return ABBREVIATIONS.reduce((short, [pattern, words]) => short.replace(pattern, words), text).replace(
    "@",
    to,
  );
}

function formatLog({ isUp, snapshotUpTo, terms, commitIndex }: NodeLog): string {
  if (!isUp) return "(down)";
  const committed = Math.max(0, commitIndex - snapshotUpTo);
  const snapshot = snapshotUpTo === 0 ? [] : [`[snapshot to ${snapshotUpTo}]`];
  return [...snapshot, ...terms.slice(0, committed), "|", ...terms.slice(committed)].join(" ");
}

/** Renders one row, as tall as its tallest cell. */
function renderRow(
  time: string,
  nodes: readonly number[],
  cells: ReadonlyMap<number, string>,
  width: number,
): string[] {
  const wrapped = nodes.map((node) => wrap(cells.get(node) ?? "", width));
  const height = Math.max(1, ...wrapped.map((lines) => lines.length));
  return Array.from({ length: height }, (_, i) => {
    const start = (i === 0 ? time : "").padStart(TIME_WIDTH - GAP) + " ".repeat(GAP);
    return (start + wrapped.map((lines) => (lines[i] ?? "").padEnd(width + GAP)).join("")).trimEnd();
  });
}

/** Wraps at spaces, and splits overlong words to keep the columns aligned. */
function wrap(text: string, width: number): string[] {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(" ").flatMap((word) => word.match(new RegExp(`.{1,${width}}`, "g")) ?? [])) {
    if (line !== "" && line.length + 1 + word.length > width) {
      lines.push(line);
      line = word;
    } else {
      line = line === "" ? word : `${line} ${word}`;
    }
  }
  return line === "" ? lines : [...lines, line];
}
