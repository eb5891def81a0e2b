/**
 * Streaming I/O for files that may not fit in memory. "-" means standard input or output.
 *
 * @module
 */
import { type CliIo, IoError, writeAllSync } from "../../terminal/io.ts";
import { onExitSignal } from "../serve/stop_signals.ts";

export function readChunks(path: string, io: CliIo): AsyncIterable<Uint8Array> {
  return path === "-" ? io.stream() : fileChunks(path);
}

async function* fileChunks(path: string): AsyncGenerator<Uint8Array, void> {
  try {
    const file = await Deno.open(path);
    yield* file.readable; // closes the file when done
  } catch (error) {
    throw new IoError(`cannot read ${path}`, error, "check the path and its permissions");
  }
}

export interface TextOutput extends AsyncDisposable {
  write(text: string): Promise<void>;
  writeSync(bytes: Uint8Array): void;
  /** Fsyncs the file and renames it into place, so that a partial file never replaces an existing one. */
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

  writeSync(bytes: Uint8Array): void {
    this.#io.out(bytes);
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
  #tempPath: string | undefined;
  readonly #onSignals: Disposable;

  /** Follows symlinks and writes directly to pipes and devices, because a rename would replace them. */
  static async open(requestedPath: string): Promise<FileOutput> {
    const path = await Deno.realPath(requestedPath).catch(() => requestedPath);
    const isFile = await Deno.lstat(path).then((found) => found.isFile, () => true);
    // The pid keeps concurrent exports to the same path apart.
    const tempPath = isFile ? `${path}.${Deno.pid}.unfinished` : undefined;
    const options = { write: true, create: true, truncate: true, mode: 0o600 };
    return new FileOutput(
      path,
      tempPath,
      await wrapIoErrors(requestedPath, () => Deno.open(tempPath ?? path, options)),
    );
  }

  private constructor(path: string, tempPath: string | undefined, file: Deno.FsFile) {
    this.#path = path;
    this.#tempPath = tempPath;
    this.#file = file;
    this.#onSignals = onExitSignal(() => this.#removeTempFile());
  }

  write(text: string): Promise<void> {
    const bytes = this.#encoder.encode(text);
    return wrapIoErrors(this.#path, async () => {
      for (let i = 0; i < bytes.length;) i += await this.#file.write(bytes.subarray(i));
    });
  }

  writeSync(bytes: Uint8Array): void {
    try {
      writeAllSync(this.#file, bytes);
    } catch (error) {
      throw toWriteError(this.#path, error);
    }
  }

  async finish(): Promise<void> {
    const tempPath = this.#tempPath;
    if (tempPath === undefined) return;
    await wrapIoErrors(this.#path, async () => {
      await this.#file.sync();
      await Deno.rename(tempPath, this.#path);
    });
    this.#tempPath = undefined;
    try {
      using directory = await Deno.open(this.#path.replace(/[^/]*$/, "."));
      await directory.sync();
    } catch {
      // Write-only directories and some network file systems cannot be fsynced.
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#onSignals[Symbol.dispose]();
    this.#file.close();
    this.#removeTempFile();
    return Promise.resolve();
  }

  #removeTempFile(): void {
    try {
      if (this.#tempPath !== undefined) Deno.removeSync(this.#tempPath);
    } catch {
      // Don't mask the original error.
    }
  }
}

async function wrapIoErrors<Result>(path: string, run: () => Promise<Result>): Promise<Result> {
  try {
    return await run();
  } catch (error) {
    throw toWriteError(path, error);
  }
}

function toWriteError(path: string, error: unknown): IoError {
  const isFull = ["ENOSPC", "EDQUOT"].includes(Object(error).code);
  const hint = isFull ? "use a disk with more free space" : "check that the directory exists and is writable";
  return new IoError(`cannot write ${path}`, error, hint);
}
