/**
 * Decodes the files and piped scripts that people write: UTF-8 with or without a byte order mark, or UTF-16
 * with one, as Windows PowerShell writes it. Every line ending becomes "\n".
 *
 * @module
 */
import { getBOMEncoding } from "@exodus/bytes/encoding-lite";
import { DraftyError } from "../../packraft/drafty_error.ts";

const NEWLINE = 0x0a;

/** Input is not text in a supported encoding. The message names the line, but never quotes it. */
export class TextEncodingError extends DraftyError {
  override readonly name = "TextEncodingError";
  override readonly code = "badUsage";
  override readonly fault = "caller";

  constructor(line: number, problem: string) {
    super(`line ${line} ${problem}; save the file as UTF-8, or as UTF-16 with a byte order mark`);
  }
}

/**
 * Decodes a whole file.
 *
 * @throws {TextEncodingError}
 */
export function decodeTextFile(bytes: Uint8Array): string {
  const decoder = new TextFileDecoder();
  return [...decoder.decode(bytes), ...decoder.decode()].join("");
}

/** Returns the bytes without the UTF-8 byte order mark that they may start with. */
export function stripUtf8Mark(bytes: Uint8Array): Uint8Array {
  return getBOMEncoding(bytes) === "utf-8" ? bytes.subarray(3) : bytes;
}

/** Whether the bytes start with the byte order mark of UTF-16. */
export function hasUtf16Mark(bytes: Uint8Array): boolean {
  return getBOMEncoding(bytes)?.startsWith("utf-16") === true;
}

/** Decodes a file that arrives in chunks. */
export class TextFileDecoder {
  #decoder: TextDecoder | undefined;
  /** Decodes each chunk ahead of `#decoder`, which would lose its state if it failed. */
  #validator: TextDecoder | undefined;
  /** The first byte, while it is the only one. */
  #start: Uint8Array = new Uint8Array();
  #line = 1;
  #isAfterCarriageReturn = false;

  /**
   * Yields the text of the next chunk, in pieces. Omit `chunk` at the end of the file.
   *
   * @throws {TextEncodingError} after it has yielded the lines before the invalid one
   */
  *decode(chunk?: Uint8Array): Generator<string, void> {
    let bytes = chunk ?? new Uint8Array();
    if (this.#decoder === undefined) {
      if (this.#start.length > 0) bytes = Uint8Array.from([...this.#start, ...bytes]);
      // Wait for the second byte of a mark. None starts with ASCII, like the Enter that answers a prompt.
      const isUndecided = bytes.length === 0 || (bytes.length === 1 && bytes[0]! > 0x7f);
      if (chunk !== undefined && isUndecided) return void (this.#start = bytes.slice());
      this.#decoder = new TextDecoder(getBOMEncoding(bytes) ?? "utf-8", { fatal: true });
    }
    // Decode an invalid chunk line by line, because TextDecoder does not say where it failed.
    const isValid = this.#isValid(this.#decoder.encoding, bytes);
    const newlineBytes = this.#decoder.encoding === "utf-16le" ? 2 : 1;
    for (let from = 0; from < bytes.length;) {
      const newline = isValid ? -1 : bytes.indexOf(NEWLINE, from);
      const end = newline < 0 ? bytes.length : newline + newlineBytes;
      yield this.#decodePiece(this.#decoder, bytes.subarray(from, end));
      from = end;
    }
    if (chunk === undefined) yield this.#decodePiece(this.#decoder);
  }

  #isValid(encoding: string, bytes: Uint8Array): boolean {
    this.#validator ??= new TextDecoder(encoding, { fatal: true });
    try {
      return !this.#validator.decode(bytes, { stream: true }).includes("\0");
    } catch {
      return false;
    }
  }

  #decodePiece(decoder: TextDecoder, bytes?: Uint8Array): string {
    let text: string;
    try {
      text = decoder.decode(bytes, { stream: bytes !== undefined });
    } catch {
      throw new TextEncodingError(this.#line, `is not valid ${decoder.encoding.toUpperCase()}`);
    }
    // UTF-16 without a byte order mark can be valid UTF-8, with a NUL next to each letter.
    if (text.includes("\0")) throw new TextEncodingError(this.#line, "contains a NUL character");
    if (text === "") return text;
    const start = this.#isAfterCarriageReturn && text.startsWith("\n") ? 1 : 0;
    this.#isAfterCarriageReturn = text.endsWith("\r");
    text = text.slice(start).replaceAll(/\r\n?/g, "\n");
    for (let at = text.indexOf("\n"); at >= 0; at = text.indexOf("\n", at + 1)) this.#line++;
    return text;
  }
}
