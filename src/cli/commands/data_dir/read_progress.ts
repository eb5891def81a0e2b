/**
 * Shows a person how much of a data directory has been read. A gigabyte takes some seconds, in which nothing else could
 * be seen.
 *
 * @module
 */
import { DenoFileSystem } from "../../../platform/deno/mod.ts";
import type { ReadFile } from "../../../storage/file_system.ts";
import type { CliIo } from "../../terminal/io.ts";
import { sizeOf } from "../../formats/render.ts";

/** Most directories are read sooner. */
const PATIENCE_MS = 800;
const FRAME_MS = 120;

/** Calls `read` with the files of this machine, and shows its progress if it takes long. */
export function showReading<Result>(
  io: Pick<CliIo, "isColourful" | "err">,
  read: (files: DenoFileSystem) => Result,
  patienceMs = PATIENCE_MS,
): Result {
  if (!io.isColourful) return read(new DenoFileSystem());
  const files = new ShownFiles((text) => io.err(text), patienceMs);
  try {
    return read(files);
  } finally {
    files.clear();
  }
}

class ShownFiles extends DenoFileSystem {
  readonly #tell: (text: string) => void;
  #dueMs: number;
  #bytes = 0;
  #isShown = false;

  constructor(tell: (text: string) => void, patienceMs: number) {
    super();
    this.#tell = tell;
    this.#dueMs = performance.now() + patienceMs;
  }

  override read(path: string): Uint8Array {
    const bytes = super.read(path);
    this.#count(bytes.length);
    return bytes;
  }

  override openRead(path: string): ReadFile {
    const file = super.openRead(path);
    return {
      path: file.path,
      sizeBytes: file.sizeBytes,
      read: (offset, into) => {
        const count = file.read(offset, into);
        this.#count(count);
        return count;
      },
      close: () => file.close(),
    };
  }

  /** Removes the line. What is read from now on belongs to lines that are printed. */
  clear(): void {
    this.#dueMs = Infinity;
    if (this.#isShown) this.#tell("\r\x1b[K");
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    const nowMs = performance.now();
    if (nowMs < this.#dueMs) return;
    this.#dueMs = nowMs + FRAME_MS;
    this.#isShown = true;
    this.#tell(`\rread ${sizeOf(this.#bytes)} …\x1b[K`);
  }
}
