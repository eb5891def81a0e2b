/**
 * The contents of a data directory's lock file. The lock itself is an operating system lock, released when
 * the process exits.
 *
 * ```
 * <pid> <expectedMs> [<lastSegment>] [<synced>,<written>,<pending>] <CRC-32 of the preceding text, 8 hex digits>\n
 * ```
 *
 * `pid` is the holder, or 0 after a clean shutdown. The three {@linkcode LogTails} describe the log at
 * `expectedMs`; each is 8 hex digits, or 8 dashes if absent. The node records them *before* each change to
 * the log, so that after a crash it can distinguish its own last change from a restore (`detectCopy`).
 *
 * `lastSegment` is the sequence of the newest segment. It must be stored outside the log, because a log
 * without its last segment looks like a complete, older log.
 *
 * The file is empty if there is nothing to record. It is overwritten in place, so a crash may leave the end
 * of a longer, earlier record after the current one.
 *
 * @module
 */
import { crc32 } from "../../packraft/mod.ts";
import { FileSystemError, isShortage, type LogTails } from "./file_system.ts";
import { type DiskTask, io, runSync } from "./disk_task.ts";

export const LOCK_FILE_NAME = "lock";

/** How far a file's ctime may exceed the time that the node recorded for the change. A ctime may be rounded down. */
export const CTIME_TOLERANCE_MS = 500;

const MAX_WRITE_ATTEMPTS = 3;
const NO_TAIL = "--------";

export interface LockRecord {
  readonly pid: number;
  readonly recordedMs: number;
  readonly lastSegment?: number | undefined;
  readonly tails?: LogTails | undefined;
}

export const EMPTY_LOCK_RECORD: LockRecord = { pid: 0, recordedMs: 0 };
const encoder = new TextEncoder();

export function encodeLockText({ pid, recordedMs, lastSegment, tails }: LockRecord): Uint8Array<ArrayBuffer> {
  if (pid === 0 && recordedMs === 0 && lastSegment === undefined) return new Uint8Array(0);
  let text = `${pid} ${recordedMs}${lastSegment === undefined ? "" : ` ${lastSegment}`}`;
  if (tails !== undefined) {
    text += ` ${formatCrc(tails.synced)},${formatCrc(tails.written)},${formatCrc(tails.pending)}`;
  }
  return encoder.encode(`${text} ${checksumOf(text)}\n`);
}

/** Returns undefined if the content is invalid. */
export function decodeLockText(bytes: Uint8Array): LockRecord | undefined {
  // A power failure before the fsync may leave zeros.
  if (bytes.every((byte) => byte === 0)) return EMPTY_LOCK_RECORD;
  const [, text = "", pid, recordedMs, lastSegment, tails, checksum] =
    /^((\d+) (\d+)(?: (\d{1,16}))?(?: ([0-9a-f,-]{26}))?) ([0-9a-f]{8})\n(?:[0-9a-f ,-]*\n)?$/.exec(
      new TextDecoder().decode(bytes),
    ) ?? [];
  if (checksum !== checksumOf(text)) return undefined;
  const [synced, written, pending] =
    tails?.split(",").map((hex) => hex === NO_TAIL ? undefined : parseInt(hex, 16)) ?? [];
  return {
    pid: Number(pid),
    recordedMs: Number(recordedMs),
    ...(lastSegment === undefined ? {} : { lastSegment: Number(lastSegment) }),
    ...(tails === undefined ? {} : { tails: { synced, written, pending } }),
  };
}

interface LockFile {
  /** Overwrites the text in place; with `resize`, also sets the file's length. */
  write(text: Uint8Array, resize: boolean): void;
  sync(): void;
}

/** Maintains the lock file's content while the lock is held, preserving what earlier holders recorded. */
export class LockFileWriter {
  recordedMs: number;
  lastSegment: number | undefined;
  tails: LogTails | undefined;
  #pid: number;
  #sizeBytes: number;
  readonly #nowMs: () => number;
  readonly #file: LockFile;

  constructor(found: Uint8Array, pid: number, nowMs: () => number, file: LockFile) {
    const { recordedMs, lastSegment, tails } = decodeLockText(found) ?? EMPTY_LOCK_RECORD;
    this.recordedMs = recordedMs;
    this.lastSegment = lastSegment;
    this.tails = tails;
    this.#pid = pid;
    this.#sizeBytes = found.length;
    this.#nowMs = nowMs;
    this.#file = file;
    this.#writePid();
  }

  *recordTails(tails: LogTails, durable: boolean): DiskTask {
    this.tails = tails;
    try {
      // A stall between reading the clock and writing makes this file look restored, so write it again.
      for (let attempt = 0; attempt < MAX_WRITE_ATTEMPTS; attempt++) {
        this.recordedMs = this.#nowMs();
        yield* this.#write();
        if (this.#nowMs() - this.recordedMs <= CTIME_TOLERANCE_MS / 2) break;
      }
      if (durable) yield* io(this.#file, "sync");
    } catch (error) {
      ignoreShortage(error);
    }
  }

  *recordSegment(sequence: number): DiskTask {
    this.lastSegment = sequence;
    try {
      yield* this.#write();
      yield* io(this.#file, "sync");
    } catch (error) {
      ignoreShortage(error);
    }
  }

  /** Clears the pid. */
  release(): void {
    this.#pid = 0;
    try {
      this.#writePid();
    } catch {
      // A stale pid is harmless once the lock is released.
    }
  }

  /**
   * While a change is pending, recovery needs this file's ctime as evidence. The next update writes the pid.
   */
  #writePid(): void {
    if (this.tails?.pending === undefined) runSync(this.#write());
  }

  *#write(): DiskTask {
    const { recordedMs, lastSegment, tails } = this;
    const text = encodeLockText({ pid: this.#pid, recordedMs, lastSegment, tails });
    const resize = text.length !== this.#sizeBytes;
    yield* io(this.#file, "write", text, resize);
    this.#sizeBytes = text.length;
    // Overwriting one sector is atomic, but a power failure after a resize could leave an unreadable text.
    if (resize && (recordedMs > 0 || lastSegment !== undefined)) yield* io(this.#file, "sync");
  }
}

/**
 * A full disk must not fail the node: the log is valid without the record, and the next update replaces it.
 */
function ignoreShortage(error: unknown): void {
  if (!(error instanceof FileSystemError && isShortage(error.code))) throw error;
}

function formatCrc(crc: number | undefined): string {
  return crc?.toString(16).padStart(8, "0") ?? NO_TAIL;
}

function checksumOf(text: string): string {
  return formatCrc(crc32(encoder.encode(text)));
}
