/**
 * The forms of a line in the log: a sentence for people, or a JSON object for programs.
 *
 * @module
 */
import type { LogDetails } from "../../node/mod.ts";

export type LogFormat = "text" | "json";

/** The node's name for a connection, a request or a message. What is said of one begins with it. */
const LUID = /^(?:client|peer)-(?:connection|request|message)-\d+/;

/** Makes a line of what a node says at a moment; `details` are what it is about. */
export function logLine(format: LogFormat, line: string, { level, fields }: LogDetails): string {
  const time = new Date().toISOString();
  if (format === "text") return `${time} ${onOneLine(line)}`;
  const [prefix = "", node, turn] = /^(?:node (\d+) )?(?:(turn-\d+) )?/.exec(line) ?? [];
  const text = line.slice(prefix.length);
  const [luid] = LUID.exec(text) ?? [];
  return onOneLine(JSON.stringify({
    time,
    level,
    ...(node === undefined ? {} : { node: Number(node) }),
    ...(turn === undefined ? {} : { turn }),
    ...(luid === undefined ? {} : { luid }),
    ...fields,
    text,
  }));
}

/**
 * Lines quote what others sent, such as the name of a cluster. Such text must not begin a new line or control the
 * terminal.
 */
function onOneLine(line: string): string {
  return line.replace(
    /[\p{Cc}\u2028\u2029]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
