/**
 * The input and output of one command at the prompt.
 *
 * With --json, each command prints exactly one line on standard output: its answer or its error. A program that writes
 * commands can then match the answers to them.
 *
 * @module
 */
import { type ErrorEnd, UsageError } from "../errors.ts";
import { shownOn } from "../terminal/word_wrap.ts";
import type { CliIo } from "../terminal/io.ts";
import { jsonLine } from "../formats/json.ts";
import type { Terminal } from "../terminal/terminal.ts";

export class AnswerIo implements CliIo {
  readonly #io: CliIo;
  readonly #isJson: boolean;
  /** The JSON answer so far. It is printed only at the end, when it is complete. */
  #pieces: string[] = [];
  #isAtLineStart = true;
  #isOver = false;
  readonly terminal: Terminal | undefined = undefined;

  constructor(io: CliIo, isJson: boolean) {
    this.#io = io;
    this.#isJson = isJson;
  }

  out(data: string | Uint8Array): void {
    if (this.#isOver || data.length === 0) return;
    if (this.#isJson) return void this.#pieces.push(withoutBreaks(`${data}`));
    this.#io.out(data);
    this.#isAtLineStart = data.at(-1) === "\n" || data.at(-1) === 0x0a;
  }

  async print(text: string): Promise<void> {
    if (this.#isOver) return;
    if (this.#isJson) this.#pieces.push(withoutBreaks(text));
    else await this.#io.print(text);
  }

  err(text: string): void {
    if (!this.#isOver) this.#io.err(text);
  }

  input(path: string, upToBytes: number): Uint8Array {
    if (path !== "-") return this.#io.input(path, upToBytes);
    throw new UsageError("standard input is where the commands come from; give a file: --from FILE");
  }

  stream(): AsyncIterable<Uint8Array> {
    throw new UsageError("standard input is where the commands come from; name a file");
  }

  ask(): undefined {
    return undefined;
  }

  save(path: string, bytes: Uint8Array): void {
    if (!this.#isOver) this.#io.save(path, bytes);
  }

  get isColourful(): boolean {
    return this.#io.isColourful;
  }

  get columns(): number | undefined {
    return this.#io.columns;
  }

  /**
   * Ends the output of the command; an interrupted command may run on for a while. `where` names the line, for people
   * who have sent many.
   */
  async end(error?: ErrorEnd, where = ""): Promise<void> {
    this.#isOver = true;
    const isSeen = this.#io.terminal !== undefined;
    if (!this.#isJson) {
      // The prompt needs a line of its own.
      if (isSeen && !this.#isAtLineStart) this.#io.out("\n");
      if (error !== undefined) {
        this.#io.err(shownOn(this.#io, `${isSeen ? "" : "drafty: "}${where}${error.message}`));
      }
      return;
    }
    if (error !== undefined) return this.#io.out(jsonLine(errorWith(error, this.#pieces.join(""))));
    const last = this.#pieces.pop() ?? "";
    for (const piece of this.#pieces) await this.#io.print(piece);
    this.#io.out(`${last}\n`);
  }
}

/** Removes line breaks from JSON. They only occur between values, never within them. */
function withoutBreaks(json: string): string {
  return json.replaceAll("\n", "");
}

/** Adds the error to the answer. A table of nodes without a leader is still an answer; half of an array is not. */
function errorWith({ message, code, exitCode, outcome }: ErrorEnd, text: string): Record<string, unknown> {
  let answer: unknown;
  try {
    answer = JSON.parse(text);
  } catch {
    answer = undefined;
  }
  return { error: message, code, exit_code: exitCode, outcome, answer };
}
