/**
 * A non-blocking log. Lines are written in the background from a bounded queue; on overflow they are dropped
 * and counted. See etcd #22214, where a stalled stderr reader blocked the server.
 *
 * @module
 */
import { type Log, LOG_LEVELS, type LogDetails, type LogLevel } from "../runtime/mod.ts";
import { formatLogLine, type LogFormat } from "./log_formats.ts";

const MAX_QUEUED_LINES = 4_096;
const STALLED_MS = 250;
const SYSLOG_PRIORITIES = { error: "<3>", warn: "<4>", info: "<6>", debug: "<7>" };

/** The log's output. Writes may be partial. */
export interface LogWriter {
  write(bytes: Uint8Array): Promise<number>;
}

/** A log that writes in the background. */
export interface LineLog extends Log {
  /** The minimum severity to log. */
  level: LogLevel;
  readonly format: LogFormat;
  /**
   * Whether the log is idle, writing, or stalled in a write that its output does not accept. Stalls are
   * detected with a timer rather than elapsed time, which could just mean that this thread was busy.
   */
  state(): "idle" | "writing" | "stalled";
  /**
   * Resolves when the queue is flushed or the timeout expires, so that a stalled reader cannot block exit.
   */
  flush(timeoutMs: number): Promise<void>;
}

/**
 * Creates a log that timestamps each line and writes it to `writer`. If the output is systemd's journal
 * (`isJournal`), each line starts with its syslog priority.
 */
export function createLineLog(
  writer: LogWriter = Deno.stderr,
  format: LogFormat = "text",
  isJournal = false,
): LineLog {
  const formatLine = (line: string, details: LogDetails) =>
    (isJournal ? SYSLOG_PRIORITIES[details.level] : "") + formatLogLine(format, line, details);
  const encoder = new TextEncoder();
  let queue: string[] = [];
  let dropped = 0;
  let writing: Promise<void> | undefined;
  let isStalled = false;

  async function writeWithStallTimer(bytes: Uint8Array): Promise<number> {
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
      while (queue.length > 0) {
        if (dropped > 0) queue.push(formatLine(formatDropped(dropped), { level: "warn" }));
        const bytes = encoder.encode(queue.join("\n") + "\n");
        queue = [];
        dropped = 0;
        for (let offset = 0; offset < bytes.length;) {
          offset += await writeWithStallTimer(bytes.subarray(offset));
        }
      }
    } catch {
      // The output is broken. Keep running without it.
      queue = [];
    } finally {
      writing = undefined;
    }
  }

  const write: Log = (line, details = DEFAULT_DETAILS) => {
    const isBelowLevel = LOG_LEVELS.indexOf(details.level) > LOG_LEVELS.indexOf(log.level);
    if (isBelowLevel && details.fields?.audit !== true) return;
    if (queue.length >= MAX_QUEUED_LINES) {
      dropped++;
      return;
    }
    queue.push(formatLine(line, details));
    writing ??= drain();
  };
  const log: LineLog = Object.assign(write, {
    level: "info" as LogLevel,
    format,
    state: () => writing === undefined ? "idle" : isStalled ? "stalled" : "writing",
    flush: (timeoutMs: number) => waitAtMost(timeoutMs, writing),
  });
  return log;
}

const DEFAULT_DETAILS: LogDetails = { level: "info" };

function formatDropped(count: number): string {
  return `dropped ${count} log lines: output is not being read fast enough`;
}

/** Waits until `promise` settles or `timeoutMs` elapses. A timeout is not an error. */
async function waitAtMost(timeoutMs: number, promise: Promise<void> | undefined): Promise<void> {
  const timeout = Promise.withResolvers<void>();
  const timer = setTimeout(timeout.resolve, timeoutMs);
  await Promise.race([promise, timeout.promise]);
  clearTimeout(timer);
}
