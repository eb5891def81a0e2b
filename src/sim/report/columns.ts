/**
 * A story with a column for each node, to show who knew what when. The logs follow below it, as Figure 7 of
 * the paper draws them: the term of each entry.
 *
 * @module
 */
import type { NodeLog } from "./node_logs.ts";
import type { Failure, RunResult } from "../run.ts";
import { type Lesson, sentencesOfEnd, tellingLines } from "./report.ts";

const TIME_WIDTH = 10;
const GAP = 2;
const MIN_COLUMN = 9;

/** What is said in a column, in fewer words than in a sentence. `@` stands for the receiver. */
const BRIEF: readonly (readonly [RegExp, string])[] = [
  [/^goes from \w+ to leader in term (\d+):.*/, "LEADS term $1"],
  [/^goes from \w+ to candidate in term (\d+):.*/, "stands in term $1"],
  [/^goes from \w+ to (\w+) in term (\d+):.*/, "$1 in term $2"],
  [/^would you vote for me in term (\d+)\?.*/, "could I win term $1?"],
  [/^I would vote for you.*/, "@: yes"],
  [/^vote for me in term (\d+);.*/, "asks for votes in term $1"],
  [/^you have my vote for term (\d+).*/, "votes for @ in term $1"],
  [/^no vote for you in term (\d+):.*/, "no vote for @ in term $1"],
  [/^append entry (\d+) .*/, "sends entry $1 to @"],
  [/^append entries (\d+) to (\d+) .*/, "sends entries $1-$2 to @"],
  [/^I have your log of term \d+ up to entry (\d+).*/, "has entries up to $1"],
  [/^I have no entry (\d+).*/, "lacks entry $1"],
  [/^ha(?:s|ve) committed up to entry (\d+).*/, "commits up to $1"],
  [/^removes? entr(?:y|ies) (\d+)(?: to (\d+))?,.*/, "removes entries from $1 on"],
  [/^starts? with (no entries|entries \d+ to \d+).*/, "starts with $1"],
  [/^(?:is|are) killed.*/, "killed"],
  [/^loses? power.*/, "loses power"],
  [/ \(asked to .*\)$/, ""],
  [/ \(write \d+ of this client\)$/, ""],
];

/** "2", "2 and 3", "1, 2 and 3". */
const LIST = String.raw`\d+(?:, \d+)*(?: and \d+)?`;
const DEED = new RegExp(`^nodes? (${LIST})(?: to (?:nodes? )?((?:client )?${LIST}):)? (\\D.*)$`);

interface Row {
  readonly atMs: number;
  /** By node; or one text for all. */
  readonly cells: Map<number, string> | string;
}

/** The story of `result` in at most `width` characters a line. */
export function columnsOf(
  result: RunResult,
  failure: Failure | undefined,
  width: number,
  lesson?: Lesson,
): string[] {
  const nodes = result.logs.map(({ node }) => node);
  const column = Math.max(MIN_COLUMN, Math.floor((width - TIME_WIDTH) / Math.max(1, nodes.length)) - GAP);
  const line = (time: string, cells: ReadonlyMap<number, string>) => drawn(time, nodes, cells, column);
  const { lines } = tellingLines(result, failure);
  return [
    ...line("", new Map(nodes.map((node) => [node, `node ${node}`]))),
    ...rowsOf(lines).flatMap(({ atMs, cells }) => {
      const time = `${(atMs / 1_000).toFixed(3)} s`;
      return typeof cells === "string"
        ? [`${time.padStart(TIME_WIDTH - GAP)}  -- ${cells}`]
        : line(time, cells);
    }),
    "",
    ...line("log", new Map(result.logs.map((log) => [log.node, logText(log)]))),
    "(the terms of the entries; those before the bar are committed, as the node has it)",
    ...(failure === undefined ? [] : ["", ...sentencesOfEnd(failure, lesson)]),
  ];
}

/** What different nodes do in the same millisecond stands side by side. */
function rowsOf(lines: readonly { readonly atMs: number; readonly text: string }[]): Row[] {
  const rows: Row[] = [];
  for (const { atMs, text } of lines) {
    const cells = cellsOf(text);
    const last = rows.at(-1);
    const isSameMoment = last !== undefined && Math.floor(last.atMs) === Math.floor(atMs);
    if (isSameMoment && cells !== undefined && typeof last.cells !== "string") {
      const { cells: others } = last;
      if ([...cells.keys()].every((node) => !others.has(node))) {
        for (const [node, said] of cells) others.set(node, said);
        continue;
      }
    }
    rows.push({ atMs, cells: cells ?? text });
  }
  return rows;
}

/** Who does what; undefined for an event of the network. */
function cellsOf(text: string): Map<number, string> | undefined {
  const [, client, asked, request] = /^client (\d+) to node (\d+): (.*)$/.exec(text) ?? [];
  if (request !== undefined) return new Map([[Number(asked), `client ${client}: ${brief(request, "")}`]]);
  const match = DEED.exec(text);
  if (match === null) return undefined;
  const [, who = "", to = "", said = ""] = match;
  const words = to.startsWith("client") ? `to ${to}: ${brief(said, to)}` : brief(said, to);
  return new Map((who.match(/\d+/g) ?? []).map((node) => [Number(node), words]));
}

function brief(text: string, to: string): string {
  return BRIEF.reduce((short, [pattern, words]) => short.replace(pattern, words), text).replace("@", to);
}

function logText({ isUp, snapshotUpTo, terms, commitIndex }: NodeLog): string {
  if (!isUp) return "(down)";
  const committed = Math.max(0, commitIndex - snapshotUpTo);
  const snapshot = snapshotUpTo === 0 ? [] : [`[snapshot to ${snapshotUpTo}]`];
  return [...snapshot, ...terms.slice(0, committed), "|", ...terms.slice(committed)].join(" ");
}

/** One row, as many lines high as its longest cell. */
function drawn(
  time: string,
  nodes: readonly number[],
  cells: ReadonlyMap<number, string>,
  width: number,
): string[] {
  const folded = nodes.map((node) => fold(cells.get(node) ?? "", width));
  const height = Math.max(1, ...folded.map((lines) => lines.length));
  return Array.from({ length: height }, (_, i) => {
    const start = (i === 0 ? time : "").padStart(TIME_WIDTH - GAP) + " ".repeat(GAP);
    return (start + folded.map((lines) => (lines[i] ?? "").padEnd(width + GAP)).join("")).trimEnd();
  });
}

/** Broken at blanks; a word that is too long is broken too, for the next column must keep its place. */
function fold(text: string, width: number): string[] {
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
