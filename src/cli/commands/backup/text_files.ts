/**
 * Streaming I/O for files that may not fit in memory. "-" means standard input or output.
 *
 * @module
 */
import { formatPrivacyWarning, IRREVERSIBLE, type Output } from "../../output.ts";
import { type CliIo, IoError, writeAllSync } from "../../terminal/io.ts";
import { onExitSignal } from "../serve/stop_signals.ts";
import { formatSize } from "../../../text/mod.ts";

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

export interface FileOutput extends Disposable {
  /**
   * Writes synchronously. Blocking provides backpressure: otherwise the client would buffer everything for a
   * slow destination.
   */
  write(data: string | Uint8Array): void;
  /** Fsyncs the file and renames it into place, so that a partial file never replaces an existing one. */
  finish(): void;
}

/**
 * Returns the path of an output argument. `/dev/stdout` and `/dev/fd/1` become "-", since Deno does not let a
 * program open standard output by its path.
 */
export function parseOutputPath(word = "-"): string {
  return word === "/dev/stdout" || word === "/dev/fd/1" ? "-" : word;
}

/**
 * Opens a file for writing, or standard output for "-". Asks for confirmation before replacing a non-empty
 * file. A regular file is written under a temporary name and then renamed. Follows symlinks and writes
 * directly to pipes and devices, because a rename would replace them.
 */
export async function openOutput(requestedPath: string, { io, confirm, print }: Output): Promise<FileOutput> {
  if (requestedPath === "-") {
    if (io.protectOutput?.() === false) print({ note: formatPrivacyWarning("the output file") });
    return { write: (data) => io.out(data), finish() {}, [Symbol.dispose]() {} };
  }
  const path = await Deno.realPath(requestedPath).catch(() => requestedPath);
  const { isFile, size } = await Deno.lstat(path).catch(() => ({ isFile: true, size: 0 }));
  if (isFile && size > 0) {
    await confirm({
      describe: () => `This replaces ${requestedPath} (${formatSize(size)}). ${IRREVERSIBLE}`,
    });
  }
  // The pid gives concurrent exports to the same path separate temporary files.
  const tempPath = `${path}.${Deno.pid}.unfinished`;
  const options = { write: true, create: true, truncate: true, mode: 0o600 };
  const file = wrapIoErrors(requestedPath, () => Deno.openSync(isFile ? tempPath : path, options));
  const removeTempFile = () => {
    try {
      Deno.removeSync(tempPath);
    } catch {
      // Either `finish` has already renamed the file, or an earlier error is being reported and must not be
      // masked.
    }
  };
  // Handle signals only for regular files. A write to a pipe can block, and then a signal listener could not
  // run, so Ctrl-C would have no effect.
  const onSignals = isFile ? onExitSignal(removeTempFile) : undefined;
  return {
    write(data) {
      const bytes = typeof data === "string" ? new TextEncoder().encode(data) : data;
      wrapIoErrors(path, () => writeAllSync(file, bytes));
    },
    finish() {
      if (!isFile) return;
      wrapIoErrors(path, () => {
        file.syncSync();
        Deno.renameSync(tempPath, path);
      });
      try {
        using directory = Deno.openSync(path.replace(/[^/]*$/, "."));
        directory.syncSync();
      } catch {
        // Write-only directories and some network file systems cannot be fsynced.
      }
    },
    [Symbol.dispose]() {
      onSignals?.[Symbol.dispose]();
      file.close();
      removeTempFile();
    },
  };
}

function wrapIoErrors<Value>(path: string, run: () => Value): Value {
  try {
    return run();
  } catch (error) {
    throw toWriteError(path, error);
  }
}

function toWriteError(path: string, error: unknown): IoError {
  const isFull = ["ENOSPC", "EDQUOT"].includes(Object(error).code);
  const hint = isFull ? "use a disk with more free space" : "check that the directory exists and is writable";
  return new IoError(`cannot write ${path}`, error, hint);
}
