/**
 * Runs a parsed command line and reports its failure, for both entry points: `main.ts` and `quick/quick.ts`.
 *
 * @module
 */
import { hasOption } from "./arguments.ts";
import { type Invocation, runCommand } from "./command.ts";
import { exitOnSignals } from "./commands/serve/stop_signals.ts";
import { EXIT_CODES, formatErrorReport, toErrorReport, UsageError } from "./errors.ts";
import { type CliIo, ClosedPipe } from "./terminal/io.ts";

/** Runs a parsed command line. Resolves to the exit code. */
export async function dispatch(invocation: Invocation, io: CliIo): Promise<number> {
  if (!invocation.command.handlesSignals) exitOnSignals();
  if (!invocation.command.isClient) return await runCommand(invocation, io);
  return await (await import("./commands/client/run_connected.ts")).runConnected(invocation, io);
}

/** Prints the error that ended the command line `args` as one line. Returns the exit code. */
export function reportError(error: unknown, args: readonly string[], io: CliIo): number {
  if (error instanceof ClosedPipe) return EXIT_CODES.success;
  const report = toErrorReport(error);
  io.err(formatErrorReport(report, wantsJson(args)));
  return report.exitCode;
}

/**
 * Whether an error should be printed as JSON. `serve` has no `--json`; its error is the last line of its log,
 * so `--log json` counts too.
 */
function wantsJson(args: readonly string[]): boolean {
  return hasOption("--json", args) || hasOption("--log=json", args) ||
    (hasOption("--log", args) && args[args.indexOf("--log") + 1] === "json");
}

/**
 * Throws if an argument contains U+FFFD. Deno replaces invalid UTF-8 in arguments with that character, which
 * would silently corrupt keys and values.
 */
export function requireUtf8(args: readonly string[]): void {
  const broken = args.find((arg) => arg.includes("\ufffd"));
  if (broken === undefined) return;
  throw new UsageError(
    `"${broken}" is not valid UTF-8; pass binary keys with --escaped, and binary values on standard input or with --from FILE`,
  );
}
