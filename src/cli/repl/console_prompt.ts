/**
 * Lets a person use the console of a node.
 *
 * The node only answers requests, and never waits for a terminal. This process fetches the news a few times a second,
 * so only this process stands still if the terminal does. The console that a node opens on its own terminal works in
 * the same way: it is a process beside the node (`attached_console.ts`).
 *
 * @module
 */
import { ClientError } from "../../client/mod.ts";
import { CONSOLE_COMMANDS } from "../../observability/console/mod.ts";
import type { ConsoleAnswer, ConsoleTalk } from "./console_session.ts";
import { EXIT_CODES } from "../errors.ts";
import { type Completion, LineEditor } from "./line_editor.ts";
import type { Terminal } from "../terminal/terminal.ts";

/** How often to fetch the news. People should see events at once. */
const POLL_MS = 200;
/** The exit code of a program that Ctrl-C has interrupted. */
const EXIT_INTERRUPTED = 130;

/**
 * Runs until the person leaves. An attached console answers its node by the exit code: "done" asks the node to stop,
 * and "no" says that only the terminal has gone.
 */
export async function converse(
  talk: ConsoleTalk,
  terminal: Terminal,
  isAttached: boolean,
): Promise<number> {
  const first = await talk.type("");
  const interruption = Promise.withResolvers<number>();
  using editor = await LineEditor.open(terminal, {
    complete: (typed) => Promise.resolve(completionOf(typed)),
    interrupted: () => interruption.resolve(isAttached ? EXIT_CODES.done : EXIT_INTERRUPTED),
    // If only the console were suspended, nobody would have the terminal, because the shell waits for the node.
    ...(isAttached
      ? {
        suspended: () =>
          editor.print("the node serves on; Ctrl-D closes this console, quit stops the node\n"),
      }
      : {}),
  });
  using conversation = new Conversation(talk, editor, first, isAttached);
  const exitCode = await Promise.race([
    interruption.promise,
    conversation.handleLines(),
    conversation.fetchNews(),
  ]);
  if (!conversation.hasQuit) terminal.write("\n"); // the cursor is still behind the prompt
  return exitCode;
}

class Conversation implements Disposable {
  readonly #talk: ConsoleTalk;
  readonly #editor: LineEditor;
  readonly #isAttached: boolean;
  #prompt: string;
  /** While a command runs, its answer brings the news. */
  #isAsking = false;
  #isAway = false;
  #isOver = false;
  hasQuit = false;

  constructor(talk: ConsoleTalk, editor: LineEditor, first: ConsoleAnswer, isAttached: boolean) {
    this.#talk = talk;
    this.#editor = editor;
    this.#isAttached = isAttached;
    this.#prompt = first.prompt;
    this.#show(`${first.news}help lists the commands\n`);
  }

  [Symbol.dispose](): void {
    this.#isOver = true;
  }

  async handleLines(): Promise<number> {
    for (;;) {
      const line = await this.#editor.read(this.#prompt);
      if (line === undefined) return this.#leave();
      this.#isAsking = true;
      try {
        const { prompt, news, text, isOver } = await this.#talk.type(line);
        this.#prompt = prompt;
        this.#show(news + text);
        if (!isOver) continue;
        this.hasQuit = true;
        return EXIT_CODES.done;
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        this.#show(`${error.message}\n`);
      } finally {
        this.#isAsking = false;
      }
    }
  }

  /** Fetches the news until the person leaves. An attached console also ends with its node; any other waits for it. */
  async fetchNews(): Promise<number> {
    for (;;) {
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      if (this.#isOver) return EXIT_CODES.done;
      if (this.#isAsking) continue;
      try {
        const { prompt, news } = await this.#talk.type("");
        this.#show((this.#isAway ? "the node answers again\n" : "") + news);
        this.#isAway = false;
        if (prompt !== this.#prompt) this.#editor.changePrompt(this.#prompt = prompt);
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        if (this.#isAttached) return EXIT_CODES.no;
        if (!this.#isAway) this.#show(`${error.message}; this console waits for it\n`);
        this.#isAway = true;
      }
    }
  }

  #leave(): number {
    if (!this.#isAttached) return EXIT_CODES.done;
    // No shell comes back, so the terminal would seem to hang.
    this.#show("\nthis console is closed; the node serves on, and Ctrl-C stops it\n");
    return EXIT_CODES.no;
  }

  #show(text: string): void {
    if (text !== "") this.#editor.print(this.#talk.shown(text));
  }
}

/** Completes commands and their parameters. */
export function completionOf(typed: string): Completion {
  const [, command, word = ""] = /^\s*(\S+)\s+(\S*)$/.exec(typed) ?? [];
  const known = command === undefined
    ? CONSOLE_COMMANDS.map(({ name }) => name)
    : CONSOLE_COMMANDS.find(({ name }) => name === command)?.choices ?? [];
  const replaced = command === undefined ? typed.trimStart() : word;
  return { choices: known.filter((each) => each.startsWith(replaced)).map((each) => `${each} `), replaced };
}
