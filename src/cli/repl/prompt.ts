/**
 * `drafty client` without a command reads commands from a terminal or from the lines of standard input, and keeps its
 * connections open. The commands are those of `client_commands.ts`, with the same arguments as on the command line.
 *
 * A failed command does not end the prompt. For lines on standard input, the exit code is that of the first failure,
 * because later ones often follow from it. "No such key" is an answer, and decides the exit code only if nothing
 * failed.
 *
 * @module
 */
import { withoutTokens } from "../../config/secrets.ts";
import { VERSION } from "../../version.ts";
import { type Arguments, isGiven } from "../arguments.ts";
import { refuseOthersOptions } from "../commands/client/client_request.ts";
import { CommandError, endOfError, EXIT_CODES, UsageError } from "../errors.ts";
import { shownOn } from "../terminal/word_wrap.ts";
import { formatReplHelp, helpColumns, stripProgramName } from "../help.ts";
import { type CliIo, ClosedPipe } from "../terminal/io.ts";
import { jsonLine } from "../formats/json.ts";
import { LineEditor } from "./line_editor.ts";
import { linesOf } from "../terminal/lines.ts";
import { completionOf } from "./prompt_completion.ts";
import { userHistory } from "./prompt_history.ts";
import { AnswerIo } from "./prompt_io.ts";
import { PromptSession } from "./prompt_session.ts";
import { beforeSignalsEnd } from "../commands/serve/stop_signals.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { nodeNumber } from "../values.ts";
import { splitWords } from "./tokenizer.ts";

const PROMPT = "drafty> ";
const ENDS = ["exit", "quit"];

export async function runPrompt(given: Arguments, io: CliIo): Promise<number> {
  refuseOthersOptions(undefined, given);
  const [positional] = given.positionals;
  const option = given.values.get("node");
  if (positional !== undefined && option !== undefined) {
    throw new UsageError(`the node is named twice (${option}, ${positional}); name it once`);
  }
  const named = option ?? positional;
  const node = named === undefined ? undefined : nodeNumber("node", named);
  const isJson = given.flags.has("json");
  using session = new PromptSession(given, node);
  return io.terminal === undefined
    ? await runLines(session, io, isJson)
    : await converse(session, io, isJson, io.terminal);
}

/** Runs the lines of a program or a file. */
async function runLines(session: PromptSession, io: CliIo, isJson: boolean): Promise<number> {
  if (!isJson) session.watch((news) => io.err(`${news}\n`), false);
  let [count, failure, isNo] = [0, 0, false];
  for await (const line of linesOf(io.stream())) {
    count++;
    const exitCode = await answer(line, session, io, isJson, `line ${count}: `).catch((error) => {
      if (!(error instanceof ClosedPipe)) throw error;
      // Other commands end quietly then. Here that would report writes as done which nobody has tried.
      throw new CommandError(
        "ioFailed",
        `line ${count}: nobody reads the answers, so no later line is done; read them all, or send them to a file`,
      );
    });
    if (exitCode === undefined) break;
    if (exitCode === EXIT_CODES.no) isNo = true;
    else failure ||= exitCode;
  }
  if (count === 0) throw new UsageError("missing command; see drafty help client");
  return failure || (isNo ? EXIT_CODES.no : EXIT_CODES.done);
}

/** Runs the lines that a person types. */
async function converse(
  session: PromptSession,
  io: CliIo,
  isJson: boolean,
  terminal: Terminal,
): Promise<number> {
  const history = userHistory();
  using editor = await LineEditor.open(terminal, {
    history: history.lines,
    complete: (typed) => completionOf(typed, session),
    interrupted: () => session.interrupt() || editor.print("Ctrl-D, or exit, leaves the prompt\n"),
  });
  // Without this, a signal that ends the program would leave a terminal that does not show typed text.
  using _ = beforeSignalsEnd(() => editor[Symbol.dispose]());
  editor.print(shownOn(io, `drafty ${VERSION}: type a command, or help; Ctrl-D leaves`));
  session.watch((news) => editor.print(shownOn(io, news)), true);
  for (;;) {
    const line = await editor.read(PROMPT);
    if (line === undefined) editor.print("\n");
    else history.add(line);
    if (line === undefined || await answer(line, session, io, isJson) === undefined) return EXIT_CODES.done;
  }
}

/** Carries out a line. Resolves to its exit code, or to undefined if the person leaves. */
async function answer(
  line: string,
  session: PromptSession,
  io: CliIo,
  isJson: boolean,
  where?: string,
): Promise<number | undefined> {
  if (/^\s*(#|$)/.test(line)) return EXIT_CODES.done;
  let answerIo = new AnswerIo(io, isJson);
  try {
    const words = wordsIn(line);
    if (ENDS.includes(words[0]?.toLowerCase() ?? "") && words.length === 1) return undefined;
    if (!isJson && isGiven("--json", words)) answerIo = new AnswerIo(io, true);
    const help = await helpFor(words, io);
    if (help !== undefined) answerIo.out(isJson ? jsonLine({ help }) : help);
    const exitCode = help === undefined ? await session.run(words, answerIo) : EXIT_CODES.done;
    await answerIo.end();
    return exitCode;
  } catch (error) {
    if (error instanceof ClosedPipe) throw error;
    const end = endOfError(error);
    await answerIo.end({ ...end, message: stripProgramName(withoutTokens(end.message)) }, where);
    return end.exitCode;
  }
}

function wordsIn(line: string): string[] {
  if (line.includes("\ufffd")) {
    throw new UsageError(
      "the line is no UTF-8 text; give what is none from a file (--from FILE) or --escaped",
    );
  }
  const words = splitWords(line);
  // People may paste "drafty client put k v" from the documentation.
  while (words[0] === "drafty" || words[0] === "client") words.shift();
  return words;
}

/** The text for "help", "help put" or "put --help"; undefined for other lines. */
async function helpFor(words: readonly string[], { columns }: CliIo): Promise<string | undefined> {
  const isCommand = words[0]?.toLowerCase() === "help";
  if (!isCommand && !isGiven("--help", words) && !isGiven("-h", words)) return undefined;
  const topic = words.slice(isCommand ? 1 : 0).filter((word) => !word.startsWith("-") && word !== "client");
  return await formatReplHelp(topic, helpColumns(columns));
}
