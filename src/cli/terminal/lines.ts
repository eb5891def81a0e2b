/**
 * Splits a stream of bytes into lines.
 *
 * @module
 */
import { MAX_KEY_BYTES, MAX_VALUE_BYTES } from "../../../packraft/mod.ts";
import { UsageError } from "../errors.ts";

/**
 * The default limit on a line's length, in characters. It fits the longest command: a key and a value in
 * which every character is escaped, and some options.
 */
const MAX_LINE_LENGTH = 4 * (MAX_KEY_BYTES + MAX_VALUE_BYTES) + 4_096;
const NEWLINE = 0x0a;

export interface LineOptions {
  readonly maxLength?: number;
  /** Reject invalid UTF-8 instead of replacing it with U+FFFD. */
  readonly isStrict?: boolean;
}

/** Yields each line as soon as it is complete, without its terminator. */
export async function* readLines(
  chunks: AsyncIterable<Uint8Array>,
  { maxLength = MAX_LINE_LENGTH, isStrict = false }: LineOptions = {},
): AsyncGenerator<string, void> {
  const decoder = new TextDecoder("utf-8", { fatal: isStrict });
  let partial = "";
  let line = 1;
  const decode = (bytes?: Uint8Array) => {
    try {
      return decoder.decode(bytes, { stream: bytes !== undefined });
    } catch {
      throw new UsageError(
        `line ${line} is not valid UTF-8; if the input is compressed, decompress it first`,
      );
    }
  };
  for await (const chunk of chunks) {
    let from = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, from)) {
      // Decode the newline too. If the line ends in an incomplete UTF-8 sequence, the decoder then fails now
      // instead of on the next line, and the error has the right line number.
      const text = partial + decode(chunk.subarray(from, end + 1));
      yield text.slice(0, text.endsWith("\r\n") ? -2 : -1);
      partial = "";
      from = end + 1;
      line++;
    }
    partial += decode(chunk.subarray(from));
    if (partial.length > maxLength) {
      throw new UsageError(
        `line exceeds the limit of ${maxLength} characters; pass large values with --from FILE`,
      );
    }
  }
  partial += decode();
  if (partial !== "") yield partial;
}
