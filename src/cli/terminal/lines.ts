/**
 * Reads a stream of bytes as text or as lines.
 *
 * @module
 */
import { MAX_KEY_BYTES, MAX_VALUE_BYTES } from "../../../packraft/mod.ts";
import { TextFileDecoder } from "../../text/mod.ts";
import { UsageError } from "../errors.ts";

/**
 * The limit on a line's length, in characters. It fits the longest command: a key and a value in which every
 * character is escaped, and some options.
 */
const MAX_LINE_LENGTH = 4 * (MAX_KEY_BYTES + MAX_VALUE_BYTES) + 4_096;

/**
 * Yields the text of a stream, in pieces.
 *
 * @throws {TextEncodingError}
 */
export async function* readText(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  const decoder = new TextFileDecoder();
  for await (const chunk of chunks) yield* decoder.decode(chunk);
  yield* decoder.decode();
}

/** Yields each line as soon as it is complete, without its terminator. */
export async function* readLines(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  let partial = "";
  for await (const text of readText(chunks)) {
    const [first = "", ...others] = text.split("\n");
    const lines = [partial + first, ...others];
    partial = lines.pop()!;
    yield* lines;
    if (partial.length > MAX_LINE_LENGTH) {
      throw new UsageError(
        `line exceeds the limit of ${MAX_LINE_LENGTH} characters; pass large values with --from FILE`,
      );
    }
  }
  if (partial !== "") yield partial;
}
