/**
 * Merges trace lines that differ only in one node id, as in "nodes 2 and 3 are killed".
 *
 * @module
 */
import type { TraceLine } from "./trace.ts";

/** Only lines within this interval are merged. */
const GROUP_WINDOW_MS = 5;

/** Mergeable lines. Each pattern captures a prefix, the node id and a suffix. */
const PATTERNS = [
  /^((?:(?:cut|lost): )?node \d+ to )node (\d+)(: .*)$/,
  /^()node (\d+)( to node \d+: .*)$/,
  /^(traffic from node \d+ to )node (\d+)( is blocked)$/,
  /^(traffic from )node (\d+)( to node \d+ is blocked)$/,
  /^()node (\d+)( (?:starts|is killed|loses power|committed|truncated).*)$/,
] as const;

/** Singular and plural forms. */
const VERBS: readonly (readonly [string, string])[] = [
  [" starts ", " start "],
  [" is killed", " are killed"],
  [" loses power", " lose power"],
];

interface Group {
  readonly lines: TraceLine[];
  /** The pattern its lines share; undefined while there is only one line. */
  pattern: RegExp | undefined;
}

/** Merges chronologically sorted `lines`. Each group takes the time of its first line. */
export function groupLines(lines: readonly TraceLine[]): TraceLine[] {
  const groups: Group[] = [];
  const open = new Map<string, Group>();
  for (const line of lines) {
    const candidates = PATTERNS.flatMap((pattern) => {
      const match = pattern.exec(line.text);
      return match === null ? [] : [{ pattern, key: `${match[1]}*${match[3]}`, node: Number(match[2]) }];
    });
    const joined = candidates.some(({ pattern, key, node }) => {
      const group = open.get(key);
      const first = group?.lines[0];
      if (group === undefined || first === undefined || line.atMs - first.atMs > GROUP_WINDOW_MS) {
        return false;
      }
      if (group.pattern !== undefined && group.pattern !== pattern) return false;
      const passed = groups.slice(groups.lastIndexOf(group) + 1).flatMap((later) => later.lines);
      if (!passed.every((earlier) => mayPass(line, node, earlier))) return false;
      group.pattern = pattern;
      group.lines.push(line);
      return true;
    });
    if (joined) continue;
    const group: Group = { lines: [line], pattern: undefined };
    groups.push(group);
    for (const { key } of candidates) open.set(key, group);
  }
  return groups.flatMap(({ lines, pattern }) => {
    const [first] = lines;
    if (first === undefined) return [];
    return [pattern === undefined ? first : { ...first, text: mergeText(lines, pattern) }];
  });
}

/**
 * Whether `line`, which is about `node`, may move ahead of the line `earlier` in order to be merged. It must
 * not pass a line about the same node, or a stopped node could appear to send.
 */
function mayPass(line: TraceLine, node: number, earlier: TraceLine): boolean {
  // The order of simultaneous link cuts is irrelevant.
  if ([line, earlier].every(({ text }) => text.startsWith("traffic from"))) return true;
  const named = [...earlier.text.matchAll(/\bnode (\d+)/g)].map(([, id]) => Number(id));
  return named.length > 0 && !named.includes(node);
}

function mergeText(lines: readonly TraceLine[], pattern: RegExp): string {
  const matches = lines.flatMap(({ text }) => {
    const match = pattern.exec(text);
    return match === null ? [] : [match];
  });
  const nodes = [...new Set(matches.map(([, , node]) => Number(node)))].sort((a, b) => a - b);
  const [, before = "", , after = ""] = matches[0] ?? [];
  const last = nodes.pop();
  if (nodes.length === 0) return `${before}node ${last}${after}`;
  const plural = VERBS.find(([one]) => after.startsWith(one));
  const rest = plural === undefined ? after : plural[1] + pluralize(after.slice(plural[0].length));
  return `${before}nodes ${nodes.join(", ")} and ${last}${rest}`;
}

function pluralize(text: string): string {
  return text.replace("its disk is", "their disks are").replaceAll(" its ", " their ");
}
