/**
 * The file by which a directory is locked. The lock itself is held by the operating system and ends with the process;
 * the text in the file only tells others something:
 *
 * ```
 * <pid> <notedMs> [<lastSegment>] <CRC-32 of what stands before this, 8 hex digits>\n
 * ```
 *
 * `pid` is the process that holds it, 0 after a clean stop. `notedMs` is when the node last changed its log without
 * being able to write the time into it: it cut a file, or gave one its name late. 0 if it never did. Without that, a
 * file that was changed after its last batch would be taken for one that was put back.
 *
 * `lastSegment` is the sequence of the newest segment. The log cannot witness that itself: without
 * its last segment it looks like the whole log of an earlier day.
 *
 * If there is nothing to tell, the file is empty. A text is written over the one before, so after a crash the end of a
 * longer one may follow it.
 *
 * @module
 */
import { crc32 } from "../../packraft/crc32.ts";
import { FileSystemError, isShortage } from "./file_system.ts";

/** The file that `FileSystem.lock` keeps in a directory. */
export const LOCK_FILE_NAME = "lock";

/**
 * How long after the time in its last batch, or after `notedMs`, a file may have changed. Between reading the clock and
 * writing there is hardly any time; the time of a file is rounded down to a second.
 */
export const CHANGED_AFTER_MS = 500;

/** What the lock file tells. */
export interface LockNote {
  readonly pid: number;
  readonly notedMs: number;
  readonly lastSegment?: number | undefined;
}

export const NO_NOTE: LockNote = { pid: 0, notedMs: 0 };
const encoder = new TextEncoder();

export function encodeLockText({ pid, notedMs, lastSegment }: LockNote): Uint8Array<ArrayBuffer> {
  if (pid === 0 && notedMs === 0 && lastSegment === undefined) return new Uint8Array(0);
  const text = `${pid} ${notedMs}${lastSegment === undefined ? "" : ` ${lastSegment}`}`;
  return encoder.encode(`${text} ${checksumOf(text)}\n`);
}

/** What a lock file tells; undefined if it holds anything that was never written. */
export function decodeLockText(bytes: Uint8Array): LockNote | undefined {
  // A power loss before the sync may leave zeros.
  if (bytes.every((byte) => byte === 0)) return NO_NOTE;
  const [, text = "", pid, notedMs, lastSegment, checksum] =
    /^((\d+) (\d+)(?: (\d+))?) ([0-9a-f]{8})\n(?:[0-9a-f ]*\n)?$/.exec(new TextDecoder().decode(bytes)) ?? [];
  if (checksum !== checksumOf(text)) return undefined;
  const note = { pid: Number(pid), notedMs: Number(notedMs) };
  return lastSegment === undefined ? note : { ...note, lastSegment: Number(lastSegment) };
}

/** Replaces the text of a lock file; durably if `mustSync`. */
type WriteText = (text: Uint8Array, mustSync: boolean) => void;

/** Keeps the text of a lock file while the lock is held. What earlier holders have noted stays. */
export class LockNotes {
  notedMs: number;
  lastSegment: number | undefined;
  #pid: number;
  readonly #nowMs: () => number;
  readonly #writeText: WriteText;

  constructor(found: Uint8Array, pid: number, nowMs: () => number, writeText: WriteText) {
    const { notedMs, lastSegment } = decodeLockText(found) ?? NO_NOTE;
    this.notedMs = notedMs;
    this.lastSegment = lastSegment;
    this.#pid = pid;
    this.#nowMs = nowMs;
    this.#writeText = writeText;
    this.#write();
  }

  note(): void {
    this.notedMs = this.#nowMs();
    this.#write();
  }

  noteSegment(sequence: number): void {
    this.lastSegment = sequence;
    try {
      this.#write();
    } catch (error) {
      // Want of room must not keep the log from going on: the next note, or the stop, writes it.
      if (!(error instanceof FileSystemError && isShortage(error.code))) throw error;
    }
  }

  /** Says that nobody holds the lock. */
  leave(): void {
    this.#pid = 0;
    try {
      this.#write();
    } catch {
      // Then it names a process that is gone, which misleads nobody: the lock is free.
    }
  }

  #write(): void {
    const { notedMs, lastSegment } = this;
    // Also if only the pid is new: that changes the length, and a power cut could leave a text that cannot be read.
    const mustSync = notedMs > 0 || lastSegment !== undefined;
    this.#writeText(encodeLockText({ pid: this.#pid, notedMs, lastSegment }), mustSync);
  }
}

function checksumOf(text: string): string {
  return crc32(encoder.encode(text)).toString(16).padStart(8, "0");
}
