/**
 * Ends a node after an error that nobody caught, in its own thread or in that of its HTTP port.
 *
 * Deno would end it too, but with the exit code 1, which means "no", and without a line that a reader of the log finds.
 *
 * @module
 */
import { withoutTokens } from "../config/secrets.ts";
import { type LogFormat, logLine } from "../platform/deno/mod.ts";
import { endOfError, EXIT_CODES } from "./errors.ts";

export function endOnUncaughtErrors(node: number, format: LogFormat): Disposable {
  const end = (error: unknown): never => {
    const { message } = endOfError(error);
    const stack = withoutTokens(error instanceof Error ? error.stack ?? "" : "");
    const fields = { code: "internal", exit_code: EXIT_CODES.internal, stack };
    // Not through the log, which writes in the background: the node must not take another step in a state that may be
    // broken.
    if (format === "text" && stack !== "") console.error("%s", stack);
    console.error(
      "%s",
      logLine(format, withoutTokens(`node ${node} ends: ${message}`), { level: "error", fields }),
    );
    Deno.exit(EXIT_CODES.internal);
  };
  const listening = new AbortController();
  addEventListener("error", (event) => end(event.error), listening);
  addEventListener("unhandledrejection", (event) => end(event.reason), listening);
  return { [Symbol.dispose]: () => listening.abort() };
}
