/**
 * The forms of a line in the log: a sentence for people, or a JSON object for programs.
 *
 * @module
 */
import type { LogDetails, LogFields } from "../../observability/mod.ts";

export type LogFormat = "text" | "json";

/** A line of the JSON log. */
export interface LogRecord extends LogFields {
  readonly text: string;
}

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

/** Parses a line of the JSON log. Other output of the process, such as a crash report, has only `text`. */
export function parseLogLine(line: string): LogRecord {
  try {
    const record = JSON.parse(line);
    return typeof record.text === "string" ? record : { text: line };
  } catch {
    return { text: line };
  }
}

/** Formats a parsed record like a line of the text log. */
export function formatLogRecord({ time, node, turn, text, stack }: LogRecord): string {
  const line = onOneLine([time, node && `node ${node}`, turn, text].filter(Boolean).join(" "));
  return stack ? `${stack}\n${line}` : line;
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
