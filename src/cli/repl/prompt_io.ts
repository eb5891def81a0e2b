/**
 * I/O for one REPL command.
 *
 * With --json, each command prints exactly one line to standard output, its result or its error, so that
 * scripts can match output to input.
 *
 * @module
 */
import { type ErrorReport, formatErrorReport, UsageError } from "../errors.ts";
import type { CliIo } from "../terminal/io.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { wrapForOutput } from "../terminal/word_wrap.ts";

export class PromptIo implements CliIo {
  readonly #io: CliIo;
  readonly #isJson: boolean;
  /** JSON output is buffered until the command finishes. */
  #chunks: string[] = [];
  #isAtLineStart = true;
  #isClosed = false;
  readonly terminal: Terminal | undefined = undefined;

  constructor(io: CliIo, isJson: boolean) {
    this.#io = io;
    this.#isJson = isJson;
  }

  out(data: string | Uint8Array): void {
    if (this.#isClosed || data.length === 0) return;
    if (this.#isJson) return void this.#chunks.push(withoutBreaks(`${data}`));
    this.#io.out(data);
    this.#isAtLineStart = data.at(-1) === "\n" || data.at(-1) === 0x0a;
  }

  async print(text: string): Promise<void> {
    if (this.#isClosed) return;
    if (this.#isJson) this.#chunks.push(withoutBreaks(text));
    else await this.#io.print(text);
  }

  err(text: string): void {
    if (!this.#isClosed) this.#io.err(text);
  }

  input(path: string, maxBytes: number): Uint8Array {
    if (path !== "-") return this.#io.input(path, maxBytes);
    throw new UsageError(
      "standard input is in use for commands; specify a file instead (for put, with --from)",
    );
  }

  stream(): AsyncIterable<Uint8Array> {
    throw new UsageError("standard input is in use for commands; specify a file");
  }

  get canPrompt(): boolean {
    return this.#io.canPrompt === true;
  }

  prompt(text: string): ReturnType<CliIo["prompt"]> {
    return this.#io.prompt(text);
  }

  save(path: string, bytes: Uint8Array): void {
    if (!this.#isClosed) this.#io.save(path, bytes);
  }

  protectOutput(path?: string): boolean {
    return this.#io.protectOutput?.(path) !== false;
  }

  get useColour(): boolean {
    return this.#io.useColour;
  }

  get columns(): number | undefined {
    return this.#io.columns;
  }

  /**
   * Flushes the output and drops later writes, since an interrupted command may still be running. `location`
   * prefixes errors with a script's line number.
   */
  async end(error?: ErrorReport, location = ""): Promise<void> {
    this.#isClosed = true;
    const isInteractive = this.#io.terminal !== undefined;
    if (!this.#isJson) {
      // Start the next prompt on a new line.
      if (isInteractive && !this.#isAtLineStart) this.#io.out("\n");
      if (error !== undefined) {
        this.#io.err(
          wrapForOutput(this.#io, `${isInteractive ? "" : "drafty: "}${location}${error.message}`),
        );
      }
      return;
    }
    if (error !== undefined) return this.#io.out(formatErrorReport(error, true, parseOutput(this.#chunks)));
    const last = this.#chunks.pop() ?? "";
    for (const chunk of this.#chunks) await this.#io.print(chunk);
    this.#io.out(`${last}\n`);
  }
}

/** Removes line breaks from JSON. They only occur between values, never within them. */
function withoutBreaks(json: string): string {
  return json.replaceAll("\n", "");
}

/**
 * Parses a command's buffered output as JSON, or returns undefined if it is not complete JSON. A failed
 * command's error includes this output, such as the status of a leaderless cluster.
 */
function parseOutput(chunks: readonly string[]): unknown {
  try {
    return JSON.parse(chunks.join(""));
  } catch {
    return undefined;
  }
}
