/**
 * Splits JSON Lines, or a JSON array in any layout, into the texts of its objects. The input may not fit in
 * memory, so it cannot be parsed as a whole.
 *
 * @module
 */
import { MAX_COMMAND_BYTES } from "../../../../packraft/mod.ts";
import { jsonExcerpt } from "../../../formats/mod.ts";
import { UsageError } from "../../errors.ts";

/** The maximum length of one object, in characters. JSON escaping can expand one byte to six. */
const MAX_OBJECT_LENGTH = 6 * MAX_COMMAND_BYTES;

export interface ObjectText {
  /** The object as it was written, which need not be valid JSON. */
  readonly text: string;
  /** The line on which it starts. */
  readonly line: number;
}

export class JsonObjectSplitter {
  #line = 1;
  #startLine = 1;
  /** The part of the current object that was in earlier pieces. */
  #partial = "";
  /** The number of open braces. */
  #depth = 0;
  #isInString = false;
  #isEscaped = false;
  /** Whether the input has had nothing but white space. */
  isBlank = true;
  /** Whether an array of objects has started, but not ended. */
  isInArray = false;

  /** Yields each object as soon as it ends. One that is cut off is yielded too, for the parser to reject. */
  async *split(pieces: AsyncIterable<string>): AsyncGenerator<ObjectText, void> {
    for await (const piece of pieces) yield* this.#splitPiece(piece);
    if (this.#depth > 0) yield { text: this.#partial, line: this.#startLine };
  }

  *#splitPiece(piece: string): Generator<ObjectText, void> {
    let start = 0;
    for (let at = 0; at < piece.length; at++) {
      const character = piece[at]!;
      if (character === "\n") this.#line++;
      if (this.#depth > 0) {
        if (!this.#endsObject(character)) continue;
        yield { text: this.#partial + piece.slice(start, at + 1), line: this.#startLine };
        this.#partial = "";
      } else if (character === "{") {
        [start, this.#startLine, this.#depth, this.isBlank] = [at, this.#line, 1, false];
      } else if (character === (this.isInArray ? "]" : "[")) {
        [this.isInArray, this.isBlank] = [!this.isInArray, false];
      } else if (!/\s/.test(character) && !(character === "," && this.isInArray)) {
        const found = jsonExcerpt(piece.slice(at).split("\n", 1)[0]);
        throw new UsageError(
          `line ${this.#line} must have an object such as {"key":"colour","value":"green"}, got ${found}`,
        );
      }
    }
    if (this.#depth > 0) this.#partial += piece.slice(start);
    if (this.#partial.length <= MAX_OBJECT_LENGTH) return;
    throw new UsageError(
      `line ${this.#startLine}: the entry exceeds ${MAX_OBJECT_LENGTH} characters; check that it ends with }`,
    );
  }

  #endsObject(character: string): boolean {
    if (this.#isEscaped) this.#isEscaped = false;
    else if (character === '"') this.#isInString = !this.#isInString;
    else if (this.#isInString) this.#isEscaped = character === "\\";
    else if (character === "{") this.#depth++;
    else if (character === "}") this.#depth--;
    return this.#depth === 0;
  }
}
