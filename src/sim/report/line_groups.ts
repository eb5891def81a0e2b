/**
 * Lines of a trace that say the same of several nodes, as one: "nodes 2 and 3 to node 1: you have my vote for term 4".
 *
 * @module
 */
import type { TraceLine } from "./trace.ts";

/** What is said within this time belongs together. */
const TOGETHER_MS = 5;

/** Where lines may differ in one node and be the same otherwise: what stands before it, its number, and what follows. */
const SHAPES = [
  /^((?:(?:cut|lost): )?node \d+ to )node (\d+)(: .*)$/,
  /^()node (\d+)( to node \d+: .*)$/,
  /^(nothing passes from node \d+ to )node (\d+)( any more)$/,
  /^(nothing passes from )node (\d+)( to node \d+ any more)$/,
  /^()node (\d+)( (?:starts|is killed|loses power|has committed|removes).*)$/,
] as const;

/** The forms for one node, and for several. */
const VERBS: readonly (readonly [string, string])[] = [
  [" starts ", " start "],
  [" is killed", " are killed"],
  [" loses power", " lose power"],
  [" has committed", " have committed"],
  [" removes ", " remove "],
];

interface Group {
  readonly lines: TraceLine[];
  /** The shape in which its lines differ; undefined while there is one line. */
  shape: RegExp | undefined;
}

/** `lines`, which are in the order of time, with those that belong together as one, at the time of the first. */
export function groupedLines(lines: readonly TraceLine[]): TraceLine[] {
  const groups: Group[] = [];
  const open = new Map<string, Group>();
  for (const line of lines) {
    const fitting = SHAPES.flatMap((shape) => {
      const match = shape.exec(line.text);
      return match === null ? [] : [{ shape, key: `${match[1]}*${match[3]}`, node: Number(match[2]) }];
    });
    const joined = fitting.some(({ shape, key, node }) => {
      const group = open.get(key);
      const first = group?.lines[0];
      if (group === undefined || first === undefined || line.atMs - first.atMs > TOGETHER_MS) return false;
      if (group.shape !== undefined && group.shape !== shape) return false;
      const passed = groups.slice(groups.lastIndexOf(group) + 1).flatMap((later) => later.lines);
      if (!passed.every((earlier) => mayPass(line, node, earlier))) return false;
      group.shape = shape;
      group.lines.push(line);
      return true;
    });
    if (joined) continue;
    const group: Group = { lines: [line], shape: undefined };
    groups.push(group);
    for (const { key } of fitting) open.set(key, group);
  }
  return groups.flatMap(({ lines, shape }) => {
    const [first] = lines;
    if (first === undefined) return [];
    return [shape === undefined ? first : { ...first, text: textOfAll(lines, shape) }];
  });
}

/** Joining a group moves a line up. It must not pass what concerns its node: the dead would seem to speak. */
function mayPass(line: TraceLine, node: number, earlier: TraceLine): boolean {
  // Links that are cut together have no order.
  if ([line, earlier].every(({ text }) => text.startsWith("nothing passes"))) return true;
  const named = [...earlier.text.matchAll(/\bnode (\d+)/g)].map(([, id]) => Number(id));
  return named.length > 0 && !named.includes(node);
}

function textOfAll(lines: readonly TraceLine[], shape: RegExp): string {
  const matches = lines.flatMap(({ text }) => {
    const match = shape.exec(text);
    return match === null ? [] : [match];
  });
  const nodes = [...new Set(matches.map(([, , node]) => Number(node)))].sort((a, b) => a - b);
  const [, before = "", , after = ""] = matches[0] ?? [];
  const last = nodes.pop();
  if (nodes.length === 0) return `${before}node ${last}${after}`;
  const plural = VERBS.find(([one]) => after.startsWith(one));
  const rest = plural === undefined ? after : plural[1] + ofSeveral(after.slice(plural[0].length));
  return `${before}nodes ${nodes.join(", ")} and ${last}${rest}`;
}

function ofSeveral(text: string): string {
  return text.replace("its disk is", "their disks are").replace("its vote", "their votes")
    .replace("while it is", "while they are").replaceAll(" its ", " their ");
}
