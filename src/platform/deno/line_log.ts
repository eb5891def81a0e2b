/**
 * A log to a file or a terminal. A node must not wait for the reader of its log, so lines are written in the
 * background. A limited number of them waits; the log counts those that do not fit, and says how many (etcd #22214: a
 * stopped reader of stderr stopped the server).
 *
 * @module
 */
import { type Log, LOG_LEVELS, type LogDetails, type LogLevel } from "../../node/mod.ts";
import { type LogFormat, logLine } from "./log_formats.ts";
import { within } from "./timeout.ts";

const MAX_WAITING_LINES = 4_096;
const STALLED_MS = 250;

/** Receives the bytes of a log. One write may take only a part of them. */
export interface LogWriter {
  write(bytes: Uint8Array): Promise<number>;
}

/** A log that writes in the background. */
export interface LineLog extends Log {
  /** Lines that matter less are left out. */
  level: LogLevel;
  readonly format: LogFormat;
  /** A write has stalled if a timer has rung before its end. The clock would not do: this thread may have been busy. */
  state(): "idle" | "writing" | "stalled";
  /** Resolves when all lines are written, or after `limitMs`: a program that ends must not wait for a reader either. */
  written(limitMs: number): Promise<void>;
}

/** Makes a log that writes to `writer`, by default stderr. Each line has its date and time (UTC). */
export function lineLog(writer: LogWriter = Deno.stderr, format: LogFormat = "text"): LineLog {
  const encoder = new TextEncoder();
  let waiting: string[] = [];
  let dropped = 0;
  let writing: Promise<void> | undefined;
  let isStalled = false;

  async function writeWatched(bytes: Uint8Array): Promise<number> {
    const timer = setTimeout(() => isStalled = true, STALLED_MS);
    Deno.unrefTimer(timer);
    try {
      return await writer.write(bytes);
    } finally {
      clearTimeout(timer);
      isStalled = false;
    }
  }

  async function drain(): Promise<void> {
    try {
      while (waiting.length > 0) {
        if (dropped > 0) waiting.push(logLine(format, droppedText(dropped), { level: "warn" }));
        const bytes = encoder.encode(waiting.join("\n") + "\n");
        waiting = [];
        dropped = 0;
        for (let offset = 0; offset < bytes.length;) {
          offset += await writeWatched(bytes.subarray(offset));
        }
      }
    } catch {
      // Nobody can read the log any more. The node goes on without it.
      waiting = [];
    } finally {
      writing = undefined;
    }
  }

  const write: Log = (line, details = INFORMATION) => {
    if (LOG_LEVELS.indexOf(details.level) > LOG_LEVELS.indexOf(log.level)) return;
    if (waiting.length >= MAX_WAITING_LINES) {
      dropped++;
      return;
    }
    waiting.push(logLine(format, line, details));
    writing ??= drain();
  };
  const log: LineLog = Object.assign(write, {
    level: "info" as LogLevel,
    format,
    state: () => writing === undefined ? "idle" : isStalled ? "stalled" : "writing",
    written: (limitMs: number) => within(limitMs, writing),
  });
  return log;
}

const INFORMATION: LogDetails = { level: "info" };

function droppedText(count: number): string {
  return `${count} log lines were dropped: nobody read them`;
}
