/**
 * The interactive node console.
 *
 * It polls the node for events, so a blocked terminal stalls only this process. The console on a node's own
 * terminal works the same way (`attached_console.ts`).
 *
 * @module
 */
import { ClientError } from "../../client/mod.ts";
import { CONSOLE_COMMANDS } from "../../observability/console/mod.ts";
import type { ConsoleResponse, ConsoleSession } from "./console_session.ts";
import { EXIT_CODES } from "../errors.ts";
import { type Completion, LineEditor } from "./line_editor.ts";
import type { Terminal } from "../terminal/terminal.ts";

/** How often the console polls the node for events. Short enough for them to appear live. */
const POLL_MS = 200;
const EXIT_INTERRUPTED = 130;

/**
 * Runs until the user exits. An attached console reports to its node through the exit code: `success` stops
 * the node, and `failure` leaves it running.
 */
export async function runInteractiveConsole(
  session: ConsoleSession,
  terminal: Terminal,
  isAttached: boolean,
): Promise<number> {
  const first = await session.send("");
  const interruption = Promise.withResolvers<number>();
  using editor = await LineEditor.open(terminal, {
    complete: (input) => Promise.resolve(completeConsoleLine(input)),
    interrupted: () => interruption.resolve(isAttached ? EXIT_CODES.success : EXIT_INTERRUPTED),
    // Disable Ctrl-Z in an attached console, which is a child of the node's process. Only the console would
    // be suspended. The shell would keep waiting for the node, so nothing would read the terminal.
    ...(isAttached
      ? {
        suspended: () => editor.print("cannot suspend; Ctrl-D closes this console, quit stops the node\n"),
      }
      : {}),
  });
  using consolePrompt = new ConsolePrompt(session, editor, first, isAttached);
  const exitCode = await Promise.race([
    interruption.promise,
    consolePrompt.handleLines(),
    consolePrompt.pollEvents(),
  ]);
  if (!consolePrompt.hasQuit) terminal.write("\n"); // the cursor is still on the prompt line
  return exitCode;
}

class ConsolePrompt implements Disposable {
  readonly #session: ConsoleSession;
  readonly #editor: LineEditor;
  readonly #isAttached: boolean;
  #prompt: string;
  /**
   * Whether a console command is awaiting its response. Polling pauses meanwhile, because that response
   * carries the events.
   */
  #isCommandRunning = false;
  #isDisconnected = false;
  #isClosed = false;
  hasQuit = false;

  constructor(session: ConsoleSession, editor: LineEditor, first: ConsoleResponse, isAttached: boolean) {
    this.#session = session;
    this.#editor = editor;
    this.#isAttached = isAttached;
    this.#prompt = first.prompt;
    this.#show(`${first.events}type help to list the commands\n`);
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
  }

  async handleLines(): Promise<number> {
    for (;;) {
      const line = await this.#editor.read(this.#prompt);
      if (line === undefined) return this.#handleEof();
      this.#isCommandRunning = true;
      try {
        const { prompt, events, text, done: isDone } = await this.#session.send(line);
        this.#prompt = prompt;
        this.#show(events + text);
        if (!isDone) continue;
        this.hasQuit = true;
        return EXIT_CODES.success;
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        this.#show(`${error.message}\n`);
      } finally {
        this.#isCommandRunning = false;
      }
    }
  }

  /**
   * Polls until the user exits. If the node stops, an attached console exits and a standalone one reconnects.
   */
  async pollEvents(): Promise<number> {
    for (;;) {
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      if (this.#isClosed) return EXIT_CODES.success;
      if (this.#isCommandRunning) continue;
      try {
        const { prompt, events } = await this.#session.send("");
        this.#show((this.#isDisconnected ? "reconnected\n" : "") + events);
        this.#isDisconnected = false;
        if (prompt !== this.#prompt) this.#editor.changePrompt(this.#prompt = prompt);
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        if (this.#isAttached) return EXIT_CODES.failure;
        if (!this.#isDisconnected) this.#show(`${error.message}; reconnecting\n`);
        this.#isDisconnected = true;
      }
    }
  }

  #handleEof(): number {
    if (!this.#isAttached) return EXIT_CODES.success;
    // The node keeps running, so no shell prompt follows. Without this message the terminal would seem to
    // hang.
    this.#show("\nconsole closed; the node is still running (Ctrl-C stops it)\n");
    return EXIT_CODES.failure;
  }

  #show(text: string): void {
    if (text !== "") this.#editor.print(this.#session.format(text));
  }
}

/** Completes commands and their parameters. */
export function completeConsoleLine(input: string): Completion {
  const [, command, word = ""] = /^\s*(\S+)\s+(\S*)$/.exec(input) ?? [];
  const known = command === undefined
    ? CONSOLE_COMMANDS.map(({ name }) => name)
    : CONSOLE_COMMANDS.find(({ name }) => name === command)?.choices ?? [];
  const replaced = command === undefined ? input.trimStart() : word;
  return { choices: known.filter((each) => each.startsWith(replaced)).map((each) => `${each} `), replaced };
}
