/**
 * Counts, lists, sizes and durations in English.
 *
 * @module
 */

/** "node 2", "nodes 2 and 3", "no node". */
export function nodeList(nodes: readonly number[]): string {
  if (nodes.length === 0) return "no node";
  return `${nodes.length === 1 ? "node" : "nodes"} ${joinWithAnd(nodes)}`;
}

/** "a", "a and b", "a, b and c". */
export function joinWithAnd(items: readonly (string | number)[]): string {
  const last = items[items.length - 1];
  if (last === undefined) return "nothing";
  return items.length === 1 ? `${last}` : `${items.slice(0, -1).join(", ")} and ${last}`;
}

export function capitalize(text: string): string {
  return text.slice(0, 1).toUpperCase() + text.slice(1);
}

export function pluralize(count: number, one: string, several: string): string {
  return count === 1 ? one : several;
}

/** "1 write", "3 writes", "2 entries". */
export function formatCount(count: number, noun: string, plural = `${noun}s`): string {
  return `${count} ${pluralize(count, noun, plural)}`;
}

/** "310 ms", "4.2 s", "38 s", "12 min", "5 h", "3 days". */
export function formatDuration(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 9_950) return `${(ms / 1_000).toFixed(1)} s`;
  if (ms < 90_000) return `${Math.round(ms / 1_000)} s`;
  if (ms < 90 * 60_000) return `${Math.round(ms / 60_000)} min`;
  const hours = ms / 3_600_000;
  return hours < 48 ? `${Math.round(hours)} h` : `${Math.round(hours / 24)} days`;
}

/** For example, "812 B" or "2.1 MB". */
export function formatSize(bytes: number): string {
  const units = ["B", "kB", "MB", "GB", "TB"];
  let value = bytes;
  let unit = 0;
  while (value >= 1_000 && unit < units.length - 1) {
    value /= 1_000;
    unit++;
  }
  return `${unit === 0 ? value : value.toFixed(1)} ${units[unit]}`;
}
