/**
 * Ends a node after an error that nobody caught, in its own thread or in that of its HTTP port.
 *
 * Deno would end it too, but with the exit code 1, which means "no", and without a line that a reader of the log finds.
 * The node must not take another step in a state that may be broken. So nothing here waits for a promise.
 *
 * @module
 */
import { withoutTokens } from "../../../config/secrets.ts";
import { type LineLog, logLine } from "../../../platform/deno/mod.ts";
import { endOfError, EXIT_CODES } from "../../errors.ts";
import { processIo } from "../../terminal/io.ts";
import { pauseSync } from "../../terminal/pause.ts";

/** How long the last words get to leave. */
const WRITING_MS = 250;

export function endOnUncaughtErrors(node: number, log: LineLog): Disposable {
  const end = (error: unknown) => {
    try {
      writeLast(lastWordsOf(node, error, log), log);
    } finally {
      Deno.exit(EXIT_CODES.internal);
    }
  };
  const listening = new AbortController();
  addEventListener("error", (event) => end(event.error), listening);
  addEventListener("unhandledrejection", (event) => end(event.reason), listening);
  return { [Symbol.dispose]: () => listening.abort() };
}

function lastWordsOf(node: number, error: unknown, { format }: LineLog): string {
  const stack = withoutTokens(error instanceof Error ? error.stack ?? "" : "");
  const sentence = withoutTokens(`node ${node} ends: ${endOfError(error).message}`);
  const fields = { event: "stopped", code: "internal", exit_code: EXIT_CODES.internal, stack };
  const line = logLine(format, sentence, { level: "error", fields });
  return format === "text" && stack !== "" ? `${stack}\n${line}\n` : `${line}\n`;
}

/** It must not wait for a reader that has stopped: no supervisor would see the node end. */
function writeLast(text: string, log: LineLog): void {
  switch (log.state()) {
    case "idle":
      Deno.stderr.write(new TextEncoder().encode(text)).catch(() => {});
      return pauseSync(WRITING_MS);
    case "writing":
      // Deno would begin a write in the background only after that one. This waits if the reader has only just stopped.
      return processIo().err(text);
    case "stalled":
      return;
  }
}
