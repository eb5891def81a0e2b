/**
 * The file by which a directory is locked. The lock itself is held by the operating system and ends with the process;
 * the text in the file only tells others something:
 *
 * ```
 * <pid> <notedMs> [<lastSegment>] [<synced>,<written>,<pending>] <CRC-32 of what stands before this, 8 hex digits>\n
 * ```
 *
 * `pid` is the process that holds it, 0 after a clean stop. The three {@linkcode LogTails} describe the log at
 * `notedMs`; each is 8 hex digits, or 8 dashes if absent. The node records them *before* each change to the log, so
 * that after a crash it can distinguish its own last change from a restore (`whyCopied`).
 *
 * `lastSegment` is the sequence of the newest segment. The log cannot witness that itself: without
 * its last segment it looks like the whole log of an earlier day.
 *
 * If there is nothing to tell, the file is empty. A text is written over the one before, so after a crash the end of a
 * longer one may follow it.
 *
 * @module
 */
import { crc32 } from "../../packraft/mod.ts";
import { FileSystemError, isShortage, type LogTails } from "./file_system.ts";

/** The file that `FileSystem.lock` keeps in a directory. */
export const LOCK_FILE_NAME = "lock";

/** How far a file's ctime may exceed the time that the node recorded for the change. A ctime may be rounded down. */
export const CHANGED_AFTER_MS = 500;

const MAX_NOTE_ATTEMPTS = 3;
const NO_TAIL = "--------";

/** What the lock file tells. */
export interface LockNote {
  readonly pid: number;
  readonly notedMs: number;
  readonly lastSegment?: number | undefined;
  readonly tails?: LogTails | undefined;
}

export const NO_NOTE: LockNote = { pid: 0, notedMs: 0 };
const encoder = new TextEncoder();

export function encodeLockText({ pid, notedMs, lastSegment, tails }: LockNote): Uint8Array<ArrayBuffer> {
  if (pid === 0 && notedMs === 0 && lastSegment === undefined) return new Uint8Array(0);
  let text = `${pid} ${notedMs}${lastSegment === undefined ? "" : ` ${lastSegment}`}`;
  if (tails !== undefined) {
    text += ` ${formatCrc(tails.synced)},${formatCrc(tails.written)},${formatCrc(tails.pending)}`;
  }
  return encoder.encode(`${text} ${checksumOf(text)}\n`);
}

/** What a lock file tells; undefined if it holds anything that was never written. */
export function decodeLockText(bytes: Uint8Array): LockNote | undefined {
  // A power loss before the sync may leave zeros.
  if (bytes.every((byte) => byte === 0)) return NO_NOTE;
  const [, text = "", pid, notedMs, lastSegment, tails, checksum] =
    /^((\d+) (\d+)(?: (\d{1,16}))?(?: ([0-9a-f,-]{26}))?) ([0-9a-f]{8})\n(?:[0-9a-f ,-]*\n)?$/.exec(
      new TextDecoder().decode(bytes),
    ) ?? [];
  if (checksum !== checksumOf(text)) return undefined;
  const [synced, written, pending] =
    tails?.split(",").map((hex) => hex === NO_TAIL ? undefined : parseInt(hex, 16)) ?? [];
  return {
    pid: Number(pid),
    notedMs: Number(notedMs),
    ...(lastSegment === undefined ? {} : { lastSegment: Number(lastSegment) }),
    ...(tails === undefined ? {} : { tails: { synced, written, pending } }),
  };
}

interface LockFile {
  /** Overwrites the text in place; with `resize`, also sets the file's length. */
  write(text: Uint8Array, resize: boolean): void;
  sync(): void;
}

/** Keeps the text of a lock file while the lock is held. What earlier holders have noted stays. */
export class LockNotes {
  notedMs: number;
  lastSegment: number | undefined;
  tails: LogTails | undefined;
  #pid: number;
  #sizeBytes: number;
  readonly #nowMs: () => number;
  readonly #file: LockFile;

  constructor(found: Uint8Array, pid: number, nowMs: () => number, file: LockFile) {
    const { notedMs, lastSegment, tails } = decodeLockText(found) ?? NO_NOTE;
    this.notedMs = notedMs;
    this.lastSegment = lastSegment;
    this.tails = tails;
    this.#pid = pid;
    this.#sizeBytes = found.length;
    this.#nowMs = nowMs;
    this.#file = file;
    this.#writePid();
  }

  note(tails: LogTails, durable: boolean): void {
    this.tails = tails;
    ignoreShortage(() => {
      // A stall between reading the clock and writing makes this file look restored, so write it again.
      for (let attempt = 0; attempt < MAX_NOTE_ATTEMPTS; attempt++) {
        this.notedMs = this.#nowMs();
        this.#write();
        if (this.#nowMs() - this.notedMs <= CHANGED_AFTER_MS / 2) break;
      }
      if (durable) this.#file.sync();
    });
  }

  noteSegment(sequence: number): void {
    this.lastSegment = sequence;
    ignoreShortage(() => {
      this.#write();
      this.#file.sync();
    });
  }

  /** Says that nobody holds the lock. */
  leave(): void {
    this.#pid = 0;
    try {
      this.#writePid();
    } catch {
      // Then it names a process that is gone, which misleads nobody: the lock is free.
    }
  }

  /** While a change is pending, recovery needs this file's ctime as evidence. The next note writes the pid. */
  #writePid(): void {
    if (this.tails?.pending === undefined) this.#write();
  }

  #write(): void {
    const { notedMs, lastSegment, tails } = this;
    const text = encodeLockText({ pid: this.#pid, notedMs, lastSegment, tails });
    const resize = text.length !== this.#sizeBytes;
    this.#file.write(text, resize);
    this.#sizeBytes = text.length;
    // Overwriting one sector is atomic, but a power failure after a resize could leave an unreadable text.
    if (resize && (notedMs > 0 || lastSegment !== undefined)) this.#file.sync();
  }
}

/** A full disk must not fail the node: the log is valid without the note, and the next note replaces it. */
function ignoreShortage(write: () => void): void {
  try {
    write();
  } catch (error) {
    if (!(error instanceof FileSystemError && isShortage(error.code))) throw error;
  }
}

function formatCrc(crc: number | undefined): string {
  return crc?.toString(16).padStart(8, "0") ?? NO_TAIL;
}

function checksumOf(text: string): string {
  return formatCrc(crc32(encoder.encode(text)));
}
