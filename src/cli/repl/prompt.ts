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
import { type Arguments, hasOption } from "../arguments.ts";
import { rejectInapplicableOptions } from "../commands/client/client_request.ts";
import { CommandError, EXIT_CODES, toErrorReport, UsageError } from "../errors.ts";
import { wrapForOutput } from "../terminal/word_wrap.ts";
import { formatReplHelp, helpColumns, stripProgramName } from "../help.ts";
import { type CliIo, ClosedPipe } from "../terminal/io.ts";
import { jsonLine } from "../formats/json.ts";
import { LineEditor } from "./line_editor.ts";
import { readLines } from "../terminal/lines.ts";
import { completeLine } from "./prompt_completion.ts";
import { userHistory } from "./prompt_history.ts";
import { PromptIo } from "./prompt_io.ts";
import { PromptSession } from "./prompt_session.ts";
import { onExitSignal } from "../commands/serve/stop_signals.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { parseNodeId } from "../values.ts";
import { splitWords } from "./tokenizer.ts";

const PROMPT = "drafty> ";
const EXIT_COMMANDS = ["exit", "quit"];

export async function runPrompt(args: Arguments, io: CliIo): Promise<number> {
  rejectInapplicableOptions(undefined, args);
  const [positional] = args.positionals;
  const option = args.values.get("node");
  if (positional !== undefined && option !== undefined) {
    throw new UsageError(`node specified more than once (${option}, ${positional})`);
  }
  const nodeArgument = option ?? positional;
  const node = nodeArgument === undefined ? undefined : parseNodeId("node", nodeArgument);
  const isJson = args.flags.has("json");
  using session = new PromptSession(args, node);
  return io.terminal === undefined
    ? await runLines(session, io, isJson)
    : await runInteractive(session, io, isJson, io.terminal);
}

async function runLines(session: PromptSession, io: CliIo, isJson: boolean): Promise<number> {
  if (!isJson) session.watch((message) => io.err(`${message}\n`), false);
  let [count, failure, hasNegativeResult] = [0, 0, false];
  for await (const line of readLines(io.stream())) {
    count++;
    const exitCode = await runLine(line, session, io, isJson, `line ${count}: `).catch((error) => {
      if (!(error instanceof ClosedPipe)) throw error;
      // Other commands exit with 0 on a closed pipe. Here that would report success for writes that never
      // ran.
      throw new CommandError(
        "ioFailed",
        `line ${count}: standard output was closed, so the remaining lines were not run; read all ` +
          "output or redirect it to a file",
      );
    });
    if (exitCode === undefined) break;
    if (exitCode === EXIT_CODES.failure) hasNegativeResult = true;
    else failure ||= exitCode;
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
  // Otherwise a signal would leave the terminal without echo.
  using _ = onExitSignal(() => editor[Symbol.dispose]());
  editor.print(wrapForOutput(io, `drafty ${VERSION}: type help for commands, Ctrl-D to quit`));
  session.watch((message) => editor.print(wrapForOutput(io, message)), true);
  for (;;) {
    const line = await editor.read(PROMPT);
    if (line === undefined) editor.print("\n");
    else history.add(line);
    if (line === undefined || await runLine(line, session, io, isJson) === undefined) {
      return EXIT_CODES.success;
    }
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
    const words = parseLine(line);
    if (EXIT_COMMANDS.includes(words[0]?.toLowerCase() ?? "") && words.length === 1) return undefined;
    if (!isJson && hasOption("--json", words)) promptIo = new PromptIo(io, true);
    const help = await findHelp(words, io);
    if (help !== undefined) promptIo.out(isJson ? jsonLine({ help }) : help);
    const exitCode = help === undefined ? await session.run(words, promptIo) : EXIT_CODES.success;
    await promptIo.end();
    return exitCode;
  } catch (error) {
    if (error instanceof ClosedPipe) throw error;
    const report = toErrorReport(error);
    await promptIo.end({ ...report, message: stripProgramName(redactTokens(report.message)) }, location);
    return report.exitCode;
  }
}

function parseLine(line: string): string[] {
  if (line.includes("\ufffd")) {
    throw new UsageError(
      "the line is not valid UTF-8; pass binary data with --from FILE or --escaped",
    );
  }
  const words = splitWords(line);
  // Accept commands pasted from the documentation, such as "drafty client put k v".
  while (words[0] === "drafty" || words[0] === "client") words.shift();
  return words;
}

/** The text for "help", "help put" or "put --help"; undefined for other lines. */
async function findHelp(words: readonly string[], { columns }: CliIo): Promise<string | undefined> {
  const isCommand = words[0]?.toLowerCase() === "help";
  if (!isCommand && !hasOption("--help", words) && !hasOption("-h", words)) return undefined;
  const topic = words.slice(isCommand ? 1 : 0).filter((word) => !word.startsWith("-") && word !== "client");
  return await formatReplHelp(topic, helpColumns(columns));
}
