/**
 * Counts, lists and errors in English.
 *
 * @module
 */
import { errorMessage } from "../../packraft/mod.ts";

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

/** An error's message, without the OS error number, operation and path that Deno appends. */
export function systemErrorMessage(error: unknown): string {
  return errorMessage(error).replace(/ \(os error \d+\).*$/s, "");
}
