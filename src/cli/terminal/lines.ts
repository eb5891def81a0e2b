/**
 * Splits a stream of bytes into lines.
 *
 * @module
 */
import { MAX_KEY_BYTES, MAX_VALUE_BYTES } from "../../../packraft/mod.ts";
import { UsageError } from "../errors.ts";

/** The longest command: a key and a value in which every character is escaped, and some options. */
const MAX_LINE_LENGTH = 4 * (MAX_KEY_BYTES + MAX_VALUE_BYTES) + 4_096;
const NEWLINE = 0x0a;

export interface LineOptions {
  readonly maxLength?: number;
  /** Whether bytes that are no UTF-8 are refused. By default they become U+FFFD. */
  readonly isStrict?: boolean;
}

/** Yields each line as soon as it is complete, without its end. */
export async function* linesOf(
  chunks: AsyncIterable<Uint8Array>,
  { maxLength = MAX_LINE_LENGTH, isStrict = false }: LineOptions = {},
): AsyncGenerator<string, void> {
  const decoder = new TextDecoder("utf-8", { fatal: isStrict });
  let [begun, line] = ["", 1];
  const textOf = (bytes?: Uint8Array) => {
    try {
      return decoder.decode(bytes, { stream: bytes !== undefined });
    } catch {
      throw new UsageError(
        `line ${line} has bytes that are no UTF-8; give text in UTF-8, and unpack it if it is compressed`,
      );
    }
  };
  for await (const chunk of chunks) {
    let from = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, from)) {
      // With its end, so that half a character counts for this line.
      const text = begun + textOf(chunk.subarray(from, end + 1));
      yield text.slice(0, text.endsWith("\r\n") ? -2 : -1);
      [begun, from] = ["", end + 1];
      line++;
    }
    begun += textOf(chunk.subarray(from));
    if (begun.length > maxLength) {
      throw new UsageError(
        `a line has more than ${maxLength} characters; give a long value from a file: --from FILE`,
      );
    }
  }
  begun += textOf();
  if (begun !== "") yield begun;
}
