/**
 * A line editor with history and completion that can print notifications above the input line.
 *
 * It feeds Node's `readline` one line at a time. Input typed or pasted while a command runs is buffered until
 * the next prompt.
 *
 * @module
 */
import type { Interface } from "node:readline";
import { redactTokens } from "../../config/secrets.ts";
import type { Terminal } from "../terminal/terminal.ts";

/**
 * The result of tab completion: `choices` are the candidates to replace `replaced`, which is a suffix of the
 * input.
 */
export interface Completion {
  readonly choices: readonly string[];
  readonly replaced: string;
}

export interface LineEditorOptions {
  /** Newest first. */
  readonly history?: readonly string[];
  /** Completes the text before the cursor. */
  readonly complete?: (input: string) => Promise<Completion>;
  /** Called for Ctrl-C on an empty line or between reads. Otherwise Ctrl-C only discards the line. */
  readonly interrupted?: () => void;
  /** Called for Ctrl-Z instead of suspending the process. */
  readonly suspended?: () => void;
}

export const HISTORY_SIZE = 1_000;
const CTRL_C = "\x03";
const CTRL_D = "\x04";
/** The keystrokes that clear the input line and submit it empty: Ctrl-E, Ctrl-U and Enter. */
const SUBMIT_EMPTY_LINE = "\x05\x15\r";
const CLEAR_FROM_HERE = "\r\x1b[J";

/** Undocumented members of Node's `Interface`, which Deno also has. */
interface Readline extends Interface {
  /** How many rows the cursor is below the first row of the line. */
  prevRows: number;
  clearLine(): void;
}

export class LineEditor implements Disposable {
  readonly #terminal: Terminal;
  readonly #readline: Readline;
  readonly #writeInput: (text: string) => void;
  readonly #interrupted: () => void;
  readonly #removeResizeListener: () => void;
  /** Input not yet passed to readline. */
  #pendingInput = "";
  #isClosed = false;
  #isConfirmation = false;
  #resolveLine: ((line: string | undefined) => void) | undefined;

  static async open(terminal: Terminal, options: LineEditorOptions = {}): Promise<LineEditor> {
    // Imported lazily, because these modules load Deno's entire Node compatibility layer.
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
        completer: (input: string, done: (error: null, found: [string[], string]) => void) => {
          complete(input).then(
            ({ choices, replaced }) => done(null, [[...choices], replaced]),
            () => done(null, [[], input]),
          );
        },
      }),
    });
    return new LineEditor(terminal, readline as Readline, (text) => input.write(text), options);
  }

  private constructor(
    terminal: Terminal,
    readline: Readline,
    writeInput: (text: string) => void,
    options: LineEditorOptions,
  ) {
    this.#terminal = terminal;
    this.#readline = readline;
    this.#writeInput = writeInput;
    this.#interrupted = options.interrupted ?? (() => {});
    readline.on("line", (line) => this.#settle(line));
    readline.on("close", () => this.#close());
    readline.on("SIGINT", () => this.#interrupt());
    if (options.suspended !== undefined) readline.on("SIGTSTP", options.suspended);
    // Redraw after Ctrl-Z and `fg`.
    readline.on("SIGCONT", () => readline.prompt(true));
    readline.on("history", (history) => {
      if (!belongsInHistory(history[0] ?? "")) history.shift();
    });
    // Redraw after a resize: the terminal rewraps the line, which invalidates readline's row count.
    this.#removeResizeListener = terminal.onResize?.(() => this.print("")) ?? (() => {});
    void this.#listen();
  }

  /**
   * Reads one line without its newline. Resolves to undefined on EOF (Ctrl-D or a hangup). At a
   * `confirmation`, Ctrl-D gives an empty line instead, and the editor stays open.
   */
  read(prompt: string, { confirmation = false } = {}): Promise<string | undefined> {
    this.#isConfirmation = confirmation;
    return new Promise((resolve) => {
      this.#resolveLine = resolve;
      if (this.#isClosed) return this.#settle(undefined);
      this.#readline.setPrompt(prompt);
      this.#readline.prompt();
      this.#feed();
    });
  }

  /** Prints complete lines above the input line. */
  print(text: string): void {
    if (this.#resolveLine === undefined) return this.#terminal.write(text);
    const { rows } = this.#readline.getCursorPos();
    this.#terminal.write((rows > 0 ? `\x1b[${rows}A` : "") + CLEAR_FROM_HERE + text);
    this.#readline.prevRows = 0;
    this.#readline.prompt(true);
  }

  /** Drops the lines that were typed or pasted ahead. */
  discardPendingInput(): void {
    this.#pendingInput = "";
  }

  changePrompt(prompt: string): void {
    this.#readline.setPrompt(prompt);
    if (this.#resolveLine !== undefined) this.print("");
  }

  /** Restores the terminal. */
  [Symbol.dispose](): void {
    this.#removeResizeListener();
    this.#readline.close();
  }

  async #listen(): Promise<void> {
    const decoder = new TextDecoder();
    for await (const bytes of this.#terminal.input) {
      this.#pendingInput += decoder.decode(bytes, { stream: true });
      if (this.#resolveLine !== undefined) {
        this.#feed();
      } else if (this.#pendingInput.includes(CTRL_C)) {
        // Ctrl-C also discards commands that were typed ahead.
        this.#pendingInput = this.#pendingInput.slice(this.#pendingInput.lastIndexOf(CTRL_C) + 1);
        this.#interrupted();
      }
    }
    // At end of input, close the editor rather than readline's input stream. Ending the stream would submit a
    // half-typed line, such as "delete user" for "delete users".
    this.#close();
  }

  #feed(): void {
    let line = /^[^\r\n]*(?:\r\n?|\n)?/.exec(this.#pendingInput)?.[0] ?? "";
    const isDeclined = this.#isConfirmation && line.includes(CTRL_D);
    if (isDeclined) line = line.slice(0, line.indexOf(CTRL_D) + 1);
    this.#pendingInput = this.#pendingInput.slice(line.length);
    if (line !== "") this.#writeInput(isDeclined ? SUBMIT_EMPTY_LINE : line);
  }

  #interrupt(): void {
    if (this.#readline.line === "") return this.#interrupted();
    this.#readline.write(null, { ctrl: true, name: "e" });
    this.#terminal.write("^C");
    this.#readline.clearLine();
    this.#readline.prompt();
  }

  #close(): void {
    this.#isClosed = true;
    this.#settle(undefined);
  }

  #settle(line: string | undefined): void {
    const resolve = this.#resolveLine;
    this.#resolveLine = undefined;
    resolve?.(line);
  }
}

/**
 * Whether a line may be saved in the history. To keep secrets out, this is false for lines that start with a
 * space (as in a shell), contain a token, or use the unsupported `--token` option. It is also false for blank
 * lines.
 */
export function belongsInHistory(line: string): boolean {
  return line.trim() !== "" && !line.startsWith(" ") && !/--token[ =]/.test(line) &&
    redactTokens(line) === line;
}

function setRaw(terminal: Terminal, isRaw: boolean): void {
  try {
    terminal.setRaw(isRaw);
  } catch {
    // The terminal has hung up.
  }
}
