/**
 * Reads lines from a terminal, with editing, history and completion. Shows news above the line that is being typed.
 *
 * Node's `readline` does the editing, and gets only one line at a time. Text that is typed or pasted while a command
 * runs waits here, and appears at the next prompt.
 *
 * @module
 */
import type { Interface } from "node:readline";
import { withoutTokens } from "../../config/secrets.ts";
import type { Terminal } from "../terminal/terminal.ts";

/** The possible replacements for `replaced`, which is the end of the typed text. */
export interface Completion {
  readonly choices: readonly string[];
  readonly replaced: string;
}

export interface LineEditorOptions {
  /** Earlier lines, the newest first. */
  readonly history?: readonly string[];
  /** Completes the text before the cursor. */
  readonly complete?: (typed: string) => Promise<Completion>;
  /** Called for Ctrl-C on an empty line, or while no line is read. On any other line, Ctrl-C only drops the line. */
  readonly interrupted?: () => void;
  /** Called for Ctrl-Z. By default the program is suspended, and the shell has the terminal until `fg`. */
  readonly suspended?: () => void;
}

export const HISTORY_SIZE = 1_000;
const CTRL_C = "\x03";
const CLEAR_FROM_HERE = "\r\x1b[J";

/** Members that Node's interface also has, in Deno too. */
interface Readline extends Interface {
  /** How many rows the cursor is below the first row of the line. */
  prevRows: number;
  clearLine(): void;
}

export class LineEditor implements Disposable {
  readonly #terminal: Terminal;
  readonly #readline: Readline;
  readonly #type: (text: string) => void;
  readonly #interrupted: () => void;
  readonly #forgetSize: () => void;
  /** The typed text that readline has not got yet. */
  #waiting = "";
  #isEnded = false;
  #answer: ((line: string | undefined) => void) | undefined;

  static async open(terminal: Terminal, options: LineEditorOptions = {}): Promise<LineEditor> {
    // These modules load Deno's whole Node layer, so only programs that edit lines load them.
    const [{ createInterface }, { PassThrough, Writable }] = await Promise.all([
      import("node:readline"),
      import("node:stream"),
    ]);
    const { complete } = options;
    const input = Object.assign(new PassThrough(), {
      setRawMode: (isRaw: boolean) => setRaw(terminal, isRaw),
    });
    const output = new Writable({
      decodeStrings: false,
      write(text, _encoding, done) {
        terminal.write(`${text}`);
        done();
      },
    });
    Object.defineProperty(output, "columns", { get: () => terminal.columns });
    const readline = createInterface({
      input,
      output,
      terminal: true,
      history: [...options.history ?? []],
      historySize: HISTORY_SIZE,
      removeHistoryDuplicates: true,
      ...(complete === undefined ? {} : {
        completer: (typed: string, done: (error: null, found: [string[], string]) => void) => {
          complete(typed).then(
            ({ choices, replaced }) => done(null, [[...choices], replaced]),
            () => done(null, [[], typed]),
          );
        },
      }),
    });
    return new LineEditor(terminal, readline as Readline, (text) => input.write(text), options);
  }

  private constructor(
    terminal: Terminal,
    readline: Readline,
    type: (text: string) => void,
    options: LineEditorOptions,
  ) {
    this.#terminal = terminal;
    this.#readline = readline;
    this.#type = type;
    this.#interrupted = options.interrupted ?? (() => {});
    readline.on("line", (line) => this.#settle(line));
    readline.on("close", () => this.#end());
    readline.on("SIGINT", () => this.#interrupt());
    if (options.suspended !== undefined) readline.on("SIGTSTP", options.suspended);
    // This comes after Ctrl-Z and `fg`.
    readline.on("SIGCONT", () => readline.prompt(true));
    readline.on("history", (history) => {
      if (!isKept(history[0] ?? "")) history.shift();
    });
    // A narrower terminal breaks the line into more rows than readline knows.
    this.#forgetSize = terminal.onResize?.(() => this.print("")) ?? (() => {});
    void this.#listen();
  }

  /** Reads one line, without its end. Undefined after Ctrl-D on an empty line, and when the terminal is gone. */
  read(prompt: string): Promise<string | undefined> {
    return new Promise((resolve) => {
      this.#answer = resolve;
      if (this.#isEnded) return this.#settle(undefined);
      this.#readline.setPrompt(prompt);
      this.#readline.prompt();
      this.#feed();
    });
  }

  /** Prints whole lines, above the line that is being typed. */
  print(text: string): void {
    if (this.#answer === undefined) return this.#terminal.write(text);
    const { rows } = this.#readline.getCursorPos();
    this.#terminal.write((rows > 0 ? `\x1b[${rows}A` : "") + CLEAR_FROM_HERE + text);
    this.#readline.prevRows = 0;
    this.#readline.prompt(true);
  }

  /** Changes the prompt in front of the line that is being typed. */
  changePrompt(prompt: string): void {
    this.#readline.setPrompt(prompt);
    if (this.#answer !== undefined) this.print("");
  }

  /** Restores the terminal. */
  [Symbol.dispose](): void {
    this.#forgetSize();
    this.#readline.close();
  }

  async #listen(): Promise<void> {
    const decoder = new TextDecoder();
    for await (const bytes of this.#terminal.typed) {
      this.#waiting += decoder.decode(bytes, { stream: true });
      if (this.#answer !== undefined) {
        this.#feed();
      } else if (this.#waiting.includes(CTRL_C)) {
        // People who interrupt a command also do not want the commands that they typed after it.
        this.#waiting = this.#waiting.slice(this.#waiting.lastIndexOf(CTRL_C) + 1);
        this.#interrupted();
      }
    }
    // The input of readline must not end here: it would take half a line for a whole one, "delete user" for "delete
    // users".
    this.#end();
  }

  #feed(): void {
    const line = /^[^\r\n]*(?:\r\n?|\n)?/.exec(this.#waiting)?.[0] ?? "";
    this.#waiting = this.#waiting.slice(line.length);
    if (line !== "") this.#type(line);
  }

  #interrupt(): void {
    if (this.#readline.line === "") return this.#interrupted();
    this.#readline.write(null, { ctrl: true, name: "e" });
    this.#terminal.write("^C");
    this.#readline.clearLine();
    this.#readline.prompt();
  }

  #end(): void {
    this.#isEnded = true;
    this.#settle(undefined);
  }

  #settle(line: string | undefined): void {
    const answer = this.#answer;
    this.#answer = undefined;
    answer?.(line);
  }
}

/**
 * Whether a line goes into the history. As in a shell, a space at the start keeps a secret line out. So does `--token`,
 * which people type although it is refused, and a token in any place.
 */
export function isKept(line: string): boolean {
  return line.trim() !== "" && !line.startsWith(" ") && !/--token[ =]/.test(line) &&
    withoutTokens(line) === line;
}

function setRaw(terminal: Terminal, isRaw: boolean): void {
  try {
    terminal.setRaw(isRaw);
  } catch {
    // The terminal has hung up.
  }
}
