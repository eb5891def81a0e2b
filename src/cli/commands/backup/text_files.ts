/**
 * Reads and writes long text files line by line, because memory could not hold them. "-" stands for the standard
 * streams.
 *
 * @module
 */
import { type CliIo, IoError } from "../../terminal/io.ts";
import { beforeSignalsEnd } from "../serve/stop_signals.ts";

export function chunksOf(path: string, io: CliIo): AsyncIterable<Uint8Array> {
  return path === "-" ? io.stream() : fileChunks(path);
}

async function* fileChunks(path: string): AsyncGenerator<Uint8Array, void> {
  try {
    const file = await Deno.open(path);
    yield* file.readable; // which closes it
  } catch (error) {
    throw new IoError(`cannot read ${path}`, error, "name a file that can be read");
  }
}

/** The destination of a long text. */
export interface TextOutput extends AsyncDisposable {
  write(text: string): Promise<void>;
  /** Completes the file. It gets its name only now, so that half of a new file never replaces an old one. */
  finish(): Promise<void>;
}

export async function openOutput(path: string, io: CliIo): Promise<TextOutput> {
  return path === "-" ? new StandardOutput(io) : await FileOutput.open(path);
}

class StandardOutput implements TextOutput {
  readonly #io: CliIo;

  constructor(io: CliIo) {
    this.#io = io;
  }

  write(text: string): Promise<void> {
    return this.#io.print(text);
  }

  finish(): Promise<void> {
    return Promise.resolve();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return Promise.resolve();
  }
}

class FileOutput implements TextOutput {
  readonly #path: string;
  readonly #file: Deno.FsFile;
  readonly #encoder = new TextEncoder();
  /** The name of the file until it is whole. */
  #unfinished: string | undefined;
  readonly #onSignals: Disposable;

  /** A link is followed, and a pipe or a device is written to: renaming a file to their name would remove them. */
  static async open(named: string): Promise<FileOutput> {
    const path = await Deno.realPath(named).catch(() => named);
    const isFile = await Deno.lstat(path).then((found) => found.isFile, () => true);
    // Two commands that write the same file must not write into each other's.
    const unfinished = isFile ? `${path}.${Deno.pid}.unfinished` : undefined;
    const options = { write: true, create: true, truncate: true, mode: 0o600 };
    return new FileOutput(
      path,
      unfinished,
      await attempt(named, () => Deno.open(unfinished ?? path, options)),
    );
  }

  private constructor(path: string, unfinished: string | undefined, file: Deno.FsFile) {
    this.#path = path;
    this.#unfinished = unfinished;
    this.#file = file;
    this.#onSignals = beforeSignalsEnd(() => this.#removeUnfinished());
  }

  write(text: string): Promise<void> {
    const bytes = this.#encoder.encode(text);
    return attempt(this.#path, async () => {
      for (let at = 0; at < bytes.length;) at += await this.#file.write(bytes.subarray(at));
    });
  }

  async finish(): Promise<void> {
    const unfinished = this.#unfinished;
    if (unfinished === undefined) return;
    await attempt(this.#path, async () => {
      await this.#file.sync();
      await Deno.rename(unfinished, this.#path);
    });
    this.#unfinished = undefined;
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#onSignals[Symbol.dispose]();
    this.#file.close();
    this.#removeUnfinished();
    return Promise.resolve();
  }

  #removeUnfinished(): void {
    try {
      if (this.#unfinished !== undefined) Deno.removeSync(this.#unfinished);
    } catch {
      // The error that led here matters more.
    }
  }
}

async function attempt<Result>(path: string, run: () => Promise<Result>): Promise<Result> {
  try {
    return await run();
  } catch (error) {
    const isFull = ["ENOSPC", "EDQUOT"].includes(Object(error).code);
    const hint = isFull
      ? "name a file on a disk with more room"
      : "name a file in a folder that can be written to";
    throw new IoError(`cannot write ${path}`, error, hint);
  }
}
