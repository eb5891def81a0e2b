/**
 * The surroundings of the command line. Tests can replace them.
 *
 * @module
 */
import type { ClientPlatform } from "../../client/mod.ts";
import { CommandError } from "../errors.ts";
import { outputAtomBytes, outputPieces } from "./output_chunks.ts";
import { pauseSync } from "./pause.ts";
import { escapeForTerminal } from "../formats/render.ts";
import { consoleColumns, processTerminal, type Terminal, typedChunks } from "./terminal.ts";

export interface CliIo {
  /** Writes to standard output. Pass stored values as bytes: they are escaped if the output is a terminal. */
  out(data: string | Uint8Array): void;
  /** The same for long texts. While the reader is slow, the rest of the text can still arrive. */
  print(text: string): Promise<void>;
  /** Writes to standard error without changes. */
  err(text: string): void;
  /** The same, but the process goes on while the reader is slow. Absent where `err` never waits. */
  printError?(text: string): Promise<void>;
  /**
   * Reads the start of a file, or of standard input for "-". This is everything, unless there are more than
   * `upToBytes`.
   */
  input(path: string, upToBytes: number): Uint8Array;
  /** Asks a question on standard error. Returns the typed line; undefined if nobody can answer. */
  ask(question: string): string | undefined;
  /** Standard input, piece by piece. */
  stream(): AsyncIterable<Uint8Array>;
  /** The terminal of a person who types and reads. Undefined if standard input or output is no terminal. */
  readonly terminal: Terminal | undefined;
  /** Writes a file. */
  save(path: string, bytes: Uint8Array): void;
  /** Whether standard output is a terminal that shows colours. */
  readonly isColourful: boolean;
  /** The width of the terminal on standard output; undefined if it is no terminal. */
  readonly columns: number | undefined;
  /** Another clock and other sockets than those of this machine, for `explain` and a single command of the client. */
  readonly platform?: ClientPlatform;
}

/** Standard output is closed, because its reader has seen enough. */
export class ClosedPipe extends Error {
  override readonly name = "ClosedPipe";
}

/** A file or a stream cannot be read or written. */
export class IoError extends CommandError {
  override readonly name = "IoError";

  constructor(what: string, cause: unknown, hint: string) {
    const said = cause instanceof Error ? cause.message : String(cause);
    // Deno would advise a flag of its own, which this program does not have.
    const reason = cause instanceof Deno.errors.NotCapable ? "this program may not open it" : said;
    super("ioFailed", `${what}: ${reason.replace(/ \(os error \d+\).*$/s, "")}; ${hint}`, { cause });
  }
}

/** How long to wait before the next attempt if the other side of a stream is not ready. */
const PAUSE_MS = 2;

const TYPING_HINT = "what you type now is read, up to Ctrl-D at the start of a line\n";

/** The standard streams of this process. */
export function processIo(): CliIo {
  const encoder = new TextEncoder();
  return {
    out(data) {
      if (typeof data !== "string" && Deno.stdout.isTerminal()) data = escapeForTerminal(data);
      try {
        writeOutSync(typeof data === "string" ? encoder.encode(data) : data);
      } catch (error) {
        throw outputError(error);
      }
    },
    async print(text) {
      try {
        await writeOut(encoder.encode(text));
      } catch (error) {
        throw outputError(error);
      }
    },
    err(text) {
      try {
        writeAllSync(Deno.stderr, encoder.encode(text));
      } catch {
        // Standard error does not work either, so the message is lost.
      }
    },
    async printError(text) {
      try {
        let rest = encoder.encode(text);
        while (rest.length > 0) rest = rest.subarray(await tryToWrite(Deno.stderr, rest) ?? 0);
      } catch {
        // The message is lost, as above.
      }
    },
    input(path, upToBytes) {
      try {
        if (path === "-") {
          if (Deno.stdin.isTerminal()) this.err(TYPING_HINT);
          return readUpToSync(Deno.stdin, upToBytes);
        }
        using file = Deno.openSync(path);
        return readUpToSync(file, upToBytes);
      } catch (error) {
        const what = path === "-" ? "standard input" : path;
        throw new IoError(`cannot read ${what}`, error, "name a file that can be read");
      }
    },
    ask(question) {
      this.err(question);
      return readLineSync(Deno.stdin);
    },
    stream() {
      if (Deno.stdin.isTerminal()) this.err(TYPING_HINT);
      return typedChunks();
    },
    get terminal() {
      const isOne = Deno.stdin.isTerminal() && Deno.stdout.isTerminal();
      return isOne ? processTerminal((text) => this.out(text)) : undefined;
    },
    save(path, bytes) {
      try {
        Deno.writeFileSync(path, bytes);
      } catch (error) {
        throw new IoError(`cannot write ${path}`, error, "name a file in a folder that can be written to");
      }
    },
    get isColourful() {
      return !Deno.noColor && Deno.stdout.isTerminal();
    },
    get columns() {
      return Deno.stdout.isTerminal() ? consoleColumns() || undefined : undefined;
    },
  };
}

function outputError(error: unknown): Error {
  if (error instanceof Deno.errors.BrokenPipe) return new ClosedPipe();
  return new IoError("cannot write to standard output", error, "the command itself may be done");
}

async function writeOut(bytes: Uint8Array): Promise<void> {
  const pieces = outputPieces(bytes, outputAtomBytes());
  for (let piece = pieces.next(); !piece.done;) {
    piece = pieces.next(await tryToWrite(Deno.stdout, piece.value));
  }
}

/** Resolves to the number of bytes that were taken; for "try again" to undefined, after a pause. */
async function tryToWrite(stream: typeof Deno.stderr, bytes: Uint8Array): Promise<number | undefined> {
  try {
    return await stream.write(bytes);
  } catch (error) {
    if (!(error instanceof Deno.errors.WouldBlock)) throw error;
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

function writeOutSync(bytes: Uint8Array): void {
  const pieces = outputPieces(bytes, outputAtomBytes());
  for (let piece = pieces.next(); !piece.done;) {
    try {
      piece = pieces.next(Deno.stdout.writeSync(piece.value));
    } catch (error) {
      if (!(error instanceof Deno.errors.WouldBlock)) throw error;
      pauseSync(PAUSE_MS);
      piece = pieces.next(undefined);
    }
  }
}

/** Writes all bytes, however few the stream takes at a time. Not for standard output: see `output_chunks.ts`. */
export function writeAllSync(stream: { writeSync(bytes: Uint8Array): number }, bytes: Uint8Array): void {
  for (let offset = 0; offset < bytes.length;) {
    offset += whenReady(() => stream.writeSync(bytes.subarray(offset)));
  }
}

function readUpToSync(
  stream: { readSync(buffer: Uint8Array): number | null },
  upToBytes: number,
): Uint8Array {
  const bytes = new Uint8Array(upToBytes);
  let length = 0;
  while (length < upToBytes) {
    const count = whenReady(() => stream.readSync(bytes.subarray(length)));
    if (count === null) break;
    length += count;
  }
  return bytes.subarray(0, length);
}

/** Reads byte by byte, so that the text after the line stays in the stream. */
function readLineSync(stream: { readSync(buffer: Uint8Array): number | null }): string | undefined {
  const [bytes, byte]: [number[], Uint8Array] = [[], new Uint8Array(1)];
  while (bytes.length < LINE_BYTES) {
    const count = whenReady(() => stream.readSync(byte));
    if (count === null && bytes.length === 0) return undefined;
    if (count === null || byte[0] === NEWLINE) break;
    bytes.push(...byte);
  }
  return new TextDecoder().decode(Uint8Array.from(bytes)).trim();
}

/** Longer than any answer needs to be. */
const LINE_BYTES = 4_096;
const NEWLINE = 0x0a;

/**
 * The process shares its standard streams with whoever started it. That program may have made them "non-blocking", as
 * those in Node and Go do. "Try again" is then no failure and only means that the reader is slow.
 */
function whenReady<Result>(run: () => Result): Result {
  for (;;) {
    try {
      return run();
    } catch (error) {
      if (!(error instanceof Deno.errors.WouldBlock)) throw error;
      pauseSync(PAUSE_MS);
    }
  }
}
