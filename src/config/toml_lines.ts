/**
 * Finds the line of each TOML key and table for error messages, because the parser does not report positions.
 *
 * Paths are dotted, and arrays of tables are indexed from 1: `nodes[2].peer_port`. Keys in an inline table
 * resolve to the line of the enclosing key.
 *
 * @module
 */

export interface TomlLines {
  /** The 1-based line of `path`, falling back to its nearest enclosing table and then to 1. */
  lineOf(path: string): number;
  /** The variable or flag that set `path`, if it does not come from the file. */
  overriddenBy?(path: string): string | undefined;
}

const HEADER = /^\s*(\[{1,2})\s*([^\[\]]+?)\s*\]{1,2}/;
const KEY = /^\s*((?:"[^"]*"|'[^']*'|[\w-]+)(?:\s*\.\s*(?:"[^"]*"|'[^']*'|[\w-]+))*)\s*=/;

export function tomlLines(text: string): TomlLines {
  const lines = new Map<string, number>();
  const counts = new Map<string, number>();
  let table = "";
  const skip = new ValueSkipper();

  text.split(/\r?\n/).forEach((content, index) => {
    const line = index + 1;
    if (skip.isInside) return skip.follow(content);
    const header = HEADER.exec(content);
    if (header !== null) {
      table = normalizeKey(header[2] ?? "");
      if (header[1] === "[[") {
        const count = (counts.get(table) ?? 0) + 1;
        counts.set(table, count);
        table = `${table}[${count}]`;
      }
      lines.set(table, line);
      return;
    }
    const key = KEY.exec(content);
    if (key === null) return;
    lines.set((table === "" ? "" : table + ".") + normalizeKey(key[1] ?? ""), line);
    skip.follow(content.slice(key[0].length));
  });

  return {
    lineOf(path) {
      for (let at = path; at !== ""; at = parentOf(at)) {
        const line = lines.get(at) ?? lines.get(`${at}[1]`);
        if (line !== undefined) return line;
      }
      return 1;
    },
  };
}

/** Skips multi-line strings and arrays. */
class ValueSkipper {
  #depth = 0;
  #quote: '"""' | "'''" | undefined;

  get isInside(): boolean {
    return this.#depth > 0 || this.#quote !== undefined;
  }

  follow(text: string): void {
    for (let at = 0; at < text.length; at++) {
      if (this.#quote !== undefined) {
        const end = text.indexOf(this.#quote, at);
        if (end < 0) return;
        at = end + 2;
        this.#quote = undefined;
        continue;
      }
      const rest = text.slice(at, at + 3);
      const character = text[at] ?? "";
      if (rest === '"""' || rest === "'''") {
        this.#quote = rest;
        at += 2;
      } else if (character === '"' || character === "'") {
        at = endOfString(text, at);
      } else if (character === "#") {
        return;
      } else if (character === "[") {
        this.#depth++;
      } else if (character === "]") {
        this.#depth = Math.max(0, this.#depth - 1);
      }
    }
  }
}

function endOfString(text: string, start: number): number {
  const quote = text[start];
  for (let at = start + 1; at < text.length; at++) {
    if (text[at] === "\\" && quote === '"') at++;
    else if (text[at] === quote) return at;
  }
  return text.length;
}

function normalizeKey(key: string): string {
  return key.split(".").map((part) => part.trim().replace(/^(["'])(.*)\1$/, "$2")).join(".");
}

/** Returns the enclosing TOML path: `nodes[2].host` → `nodes[2]` → `nodes` → "". */
function parentOf(path: string): string {
  const element = /^(.*)\[\d+\]$/.exec(path);
  if (element !== null) return element[1] ?? "";
  const dot = path.lastIndexOf(".");
  return dot < 0 ? "" : path.slice(0, dot);
}
