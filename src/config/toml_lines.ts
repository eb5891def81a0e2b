/**
 * Finds the line of a TOML key or table for an error message, because `smol-toml` does not report positions.
 *
 * @module
 */
import { type AST, parseTOML } from "toml-eslint-parser";

/**
 * Returns the 1-based line of `path`, falling back to its nearest enclosing key or table and then to 1.
 * Returns undefined for the few texts that only `smol-toml` accepts, such as one with a malformed date.
 *
 * @param path is dotted, and arrays of tables are indexed from 1: `nodes[2].peer_port`
 */
export function findLine(text: string, path: string): number | undefined {
  let document: AST.TOMLProgram;
  try {
    document = parseTOML(text.replace(/^\ufeff/, ""));
  } catch {
    return undefined;
  }
  const lines = new Map<string, number>();
  for (const node of document.body[0].body) {
    const isTable = node.type === "TOMLTable";
    const table = isTable ? node.resolvedKey.map(formatPart).join("") : "";
    if (isTable) lines.set(table, node.loc.start.line);
    if (!`.${path}`.startsWith(table)) continue;
    for (const { key, loc } of isTable ? node.body : [node]) {
      const names = key.keys.map((part) => part.type === "TOMLBare" ? part.name : part.value);
      lines.set(table + names.map(formatPart).join(""), loc.start.line);
    }
  }
  // Each step removes the last part: `.nodes[2].host`, `.nodes[2]`, `.nodes`.
  for (let at = `.${path}`; at !== ""; at = at.slice(0, Math.max(at.lastIndexOf("."), at.lastIndexOf("[")))) {
    const line = lines.get(at) ?? lines.get(`${at}[1]`);
    if (line !== undefined) return line;
  }
  return 1;
}

function formatPart(part: string | number): string {
  return typeof part === "number" ? `[${part + 1}]` : `.${part}`;
}
