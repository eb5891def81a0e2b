/**
 * The REPL of `drafty client`. Runs the commands of `client_commands.ts` from a terminal or standard input
 * over persistent connections.
 *
 * A failed command does not stop it. A script exits with the code of its first error, which often causes the
 * later ones. A negative result, such as a missing key, sets the exit code only if there was no error.
 *
 * @module
 */
import { redactTokens } from "../../config/secrets.ts";
import { VERSION } from "../../version.ts";
import { hasOption } from "../arguments.ts";
import { CLIENT_COMMANDS } from "../client_commands.ts";
import { defineCommand, firstWords, type Invocation, loadCommands } from "../command.ts";
import { parseCommandLine } from "../command_line.ts";
import { onExitSignal } from "../commands/serve/stop_signals.ts";
import { CommandError, EXIT_CODES, toErrorReport, UsageError } from "../errors.ts";
import { jsonLine } from "../formats/json.ts";
import { formatCommands, formatHelp, helpColumns } from "../help.ts";
import { CLIENT_OPTIONS } from "../options.ts";
import { type CliIo, ClosedPipe } from "../terminal/io.ts";
import { readLines } from "../terminal/lines.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { wrapForOutput, wrapText } from "../terminal/word_wrap.ts";
import { LineEditor } from "./line_editor.ts";
import { completeLine } from "./prompt_completion.ts";
import { userHistory } from "./prompt_history.ts";
import { PromptIo } from "./prompt_io.ts";
import { PromptSession } from "./prompt_session.ts";
import {
  findOpenQuote,
  requireClearJson,
  requireClearQuotes,
  requireClosedQuotes,
  requireNoComment,
  tokenize,
  type Word,
} from "./tokenizer.ts";

const PROMPT = "drafty> ";
/**
 * The hint for an unknown command in the REPL. It does not suggest "drafty help", which also lists commands
 * that the REPL lacks, such as token.
 */
const HELP_HINT = "type help for the REPL's commands; run others from a shell";
const EXIT_COMMANDS = ["exit", "quit"];

export default [defineCommand({
  name: "client",
  summary: "open an interactive shell (REPL), or run one client command",
  usage: [
    "client [N] COMMAND [--config FILE] [--server HOST:PORT] [--timeout 5s] [--json]",
    "client [N] [--config FILE] [--server HOST:PORT] [--timeout 5s] [--json]",
  ],
  options: CLIENT_OPTIONS,
  details:
    `Without a command, opens a REPL with prompt history and tab completion, or runs one command per line of standard
input. Only an unclosed quote or invalid text stops a script. The exit code is that of the first error, or 1
if there were only negative results such as a missing key.

drafty client COMMAND is the same as drafty COMMAND, but also reports redirects. A number before the command
is short for --node: drafty client 2 status.

The client follows redirects to the leader and retries until the timeout. Retries are deduplicated, so a
write is applied at most once. "outcome unknown" means that the write may have been applied; if it had a
--guid, it is safe to retry with the same one.

Without --timeout, backup, import, export, revert and snapshot still give up after 5s if they cannot reach the
cluster at the start. So do import, export and revert if it has no leader.

With --json, the result is one JSON value on standard output, and an error is one on standard error:
{"error":"...","code":"noLeader","exit_code":8,"outcome":"not_done"}. Warnings and notes precede it there, one
JSON object per line. In the REPL, each command prints one line to standard output, even if it fails.

Exit codes: 0 success, 1 key not found, condition not met or transfer failed, 2 invalid usage or input, 3
configuration error, 6 I/O error or disk full, 7 token rejected or wrong cluster, 8 no leader or timeout,
9 lock lost.`,
  examples: ["drafty client", "drafty client < commands.txt", "drafty client 2 putrnd"],
  async run({ args, io }) {
    const isJson = args.json === true;
    using session = new PromptSession(args);
    return io.terminal === undefined
      ? await runLines(session, io, isJson)
      : await runInteractive(session, io, isJson, io.terminal);
  },
})];

async function runLines(session: PromptSession, io: CliIo, isJson: boolean): Promise<number> {
  if (!isJson) session.watch((message) => io.err(`${message}\n`), false);
  let count = 0;
  let failure = 0;
  let hasNegativeResult = false;
  for await (const line of readLines(io.stream())) {
    count++;
    const exitCode = await runLine(line, session, io, isJson, `line ${count}: `).catch((error) => {
      if (!(error instanceof ClosedPipe)) throw error;
      // Other commands exit with 0 when standard output is closed. A script must fail instead, or it would
      // report success although its remaining lines never ran.
      throw new CommandError(
        "ioFailed",
        `line ${count}: standard output was closed, so the remaining lines were not run; read all ` +
          "output or redirect it to a file",
      );
    });
    if (exitCode === undefined) break;
    if (exitCode === EXIT_CODES.failure) hasNegativeResult = true;
    else failure ||= exitCode;
    // The next lines may be the rest of the quoted value, which must not run as commands.
    if (exitCode === EXIT_CODES.usage && findOpenQuote(line) !== undefined) {
      const note = `stopped at line ${count}; for a value of several lines, use put --from FILE`;
      io.err(isJson ? jsonLine({ note }) : `drafty: ${note}\n`);
      break;
    }
  }
  if (count === 0) throw new UsageError("missing command; see drafty help client");
  return failure || (hasNegativeResult ? EXIT_CODES.failure : EXIT_CODES.success);
}

async function runInteractive(
  session: PromptSession,
  io: CliIo,
  isJson: boolean,
  terminal: Terminal,
): Promise<number> {
  const history = userHistory();
  using editor = await LineEditor.open(terminal, {
    history: history.lines,
    complete: (input) => completeLine(input, session),
    interrupted: () => session.interrupt() || editor.print("press Ctrl-D or type exit to quit\n"),
  });
  // Restore the terminal if a signal ends the process, or it would be left without echo.
  using _ = onExitSignal(() => editor[Symbol.dispose]());
  editor.print(wrapForOutput(io, `drafty ${VERSION}: type help for commands, Ctrl-D to quit`));
  session.watch((message) => editor.print(wrapForOutput(io, message)), true);
  // The editor owns the terminal, so it also reads the answers to confirmations.
  const ask = async (text: string) => {
    const lastLineAt = text.lastIndexOf("\n") + 1;
    editor.print(text.slice(0, lastLineAt));
    return (await editor.read(text.slice(lastLineAt), { confirmation: true }))?.trim();
  };
  for (;;) {
    const line = await editor.read(PROMPT);
    if (line === undefined) editor.print("\n");
    else history.add(line);
    const exitCode = line === undefined
      ? undefined
      : await runLine(line, session, { ...io, prompt: ask }, isJson);
    if (exitCode === undefined) return EXIT_CODES.success;
    // The lines that were pasted with this one may be the rest of its quoted value.
    if (exitCode === EXIT_CODES.usage && findOpenQuote(line!) !== undefined) editor.discardPendingInput();
  }
}

/** Resolves to the line's exit code, or to undefined for `exit` and `quit`. */
async function runLine(
  line: string,
  session: PromptSession,
  io: CliIo,
  isJson: boolean,
  location?: string,
): Promise<number | undefined> {
  if (/^\s*(#|$)/.test(line)) return EXIT_CODES.success;
  let promptIo = new PromptIo(io, isJson);
  try {
    const typed = parseLine(line, io.terminal !== undefined);
    const words = typed.map(({ text }) => text);
    if (EXIT_COMMANDS.includes(words[0]?.toLowerCase() ?? "") && words.length === 1) return undefined;
    if (!isJson && hasOption("--json", words)) promptIo = new PromptIo(io, true);
    const invocation = await parseCommandLine(CLIENT_COMMANDS, words, HELP_HINT);
    let exitCode: number = EXIT_CODES.success;
    if ("topic" in invocation) {
      requireClearQuotes(line, typed);
      const help = await formatReplHelp(invocation.topic, helpColumns(io.columns));
      promptIo.out(isJson ? jsonLine({ help }) : help);
    } else exitCode = await session.run(keepTypedValue(invocation, line, typed), promptIo);
    await promptIo.end();
    return exitCode;
  } catch (error) {
    if (error instanceof ClosedPipe) throw error;
    const report = toErrorReport(error);
    const message = stripProgramName(redactTokens(report.message));
    await promptIo.end({ ...report, message }, location);
    return report.exitCode;
  }
}

function parseLine(line: string, isTyped: boolean): Word[] {
  // A terminal's invalid bytes arrive as U+FFFD, whereas a script's have already been rejected.
  if (isTyped && line.includes("\ufffd")) {
    throw new UsageError(
      "the line is not valid UTF-8; pass binary data with --from FILE or --escaped",
    );
  }
  const words = tokenize(line);
  requireClosedQuotes(line, words);
  // Accept commands pasted from the documentation, such as "drafty client put k v".
  while (words[0]?.text === "drafty" || words[0]?.text === "client") words.shift();
  return words;
}

/**
 * Returns the invocation with the value of a multi-word `set` taken from the line as it was typed, because
 * quotes and spaces are part of such a value, as in `set u {"name": "Ada"}`. For any command, throws if the
 * line's quoting is ambiguous.
 */
function keepTypedValue(invocation: Invocation, line: string, typed: readonly Word[]): Invocation {
  const [key = "", ...parts] = invocation.words;
  const { name } = invocation.command;
  if (typed.at(-1)?.text === "--" && invocation.words.at(-1) !== "--") {
    throw new UsageError("nothing follows --; to store it, quote the whole value");
  }
  if (name !== "set" || parts.length < 2) {
    const isJsonValue = invocation.args.as === undefined
      ? name === "queue enqueue" || name === "queue update"
      : invocation.args.as === "json";
    const value = parts[name === "queue update" ? 1 : 0];
    if (isJsonValue && value !== undefined) requireClearJson(line, value);
    requireClearQuotes(line, typed);
    return invocation;
  }
  // Try only the few positions that leave room for the value. Trying all is quadratic if its words repeat.
  const first = typed.findLastIndex((_, at) =>
    at + parts.length <= typed.length && parts.every((part, i) => typed[at + i]!.text === part)
  );
  if (first < 0) {
    throw new UsageError("an option is inside the value; move it to the end, or quote the value");
  }
  requireClearQuotes(line, typed.toSpliced(first, parts.length));
  requireNoComment(line, typed.slice(first, first + parts.length));
  const value = line.slice(typed[first]!.start, typed[first + parts.length - 1]!.end);
  return { ...invocation, words: [key, value] };
}

async function formatReplHelp(words: readonly string[], columns: number): Promise<string> {
  const topic = words.filter((word) => !word.startsWith("-") && word !== "client");
  if (topic.length > 0) return stripProgramName(await formatHelp(CLIENT_COMMANDS, topic, columns));
  const keys =
    `Type help COMMAND for details, and exit or Ctrl-D to quit. A number before a command selects a node: 2 status.
Quote arguments that contain spaces. Tab completes commands, keys and node IDs. The up arrow recalls earlier
lines, except those that start with a space. Ctrl-C cancels the running command.`;
  return `${formatCommands(await loadCommands(CLIENT_COMMANDS), columns)}\n\n${wrapText(keys, columns)}\n`;
}

/**
 * Removes the leading "drafty " from the REPL commands that `text` mentions, so that they read as they are
 * typed in the REPL. Other commands, and those in a pipeline, keep it because they need a shell.
 */
function stripProgramName(text: string): string {
  const names = firstWords(CLIENT_COMMANDS).join("|");
  return text.replaceAll(new RegExp(`(?<!\\| )\\bdrafty (?=(?:${names})\\b(?!.* \\| ))`, "g"), "");
}
