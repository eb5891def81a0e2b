/**
 * Streams a snapshot file without loading all of it into memory.
 *
 * @module
 */
import { crc32 } from "../../../packraft/mod.ts";
import type { DiskGuard } from "../disk_guard.ts";
import { MAX_PAGE_BYTES, type SnapshotInfo, type SnapshotReader } from "../durable_storage.ts";
import { BadSnapshotError } from "../errors.ts";
import { FILE_HEADER_BYTES } from "../file_header.ts";
import type { ReadFile } from "../file_system.ts";
import { PageCheck } from "./page_check.ts";
import { beginPageCrc, PAGE_HEADER_BYTES } from "./snapshot_format.ts";
import { type DiskTask, io } from "../disk_task.ts";

const CHUNK_BYTES = 1024 * 1024;

/** A local snapshot file is corrupt or missing. */
export class SnapshotDamage extends Error {
  /** The file offset at which the damage was detected. */
  readonly offset: number;

  constructor(offset: number, problem: string) {
    super(problem);
    this.offset = offset;
  }
}

/** Identifies a snapshot body. */
export interface BodySummary {
  readonly totalBytes: number;
  readonly checksum: number;
}

/**
 * Yields each page's payload as a view into a buffer that is never reused, then returns the body's size and
 * checksum.
 *
 * @throws SnapshotDamage at the first corrupt page; earlier pages are valid
 */
export function* readPages(file: ReadFile): Generator<Uint8Array, BodySummary> {
  let chunk = new Uint8Array(0);
  let view = new DataView(chunk.buffer);
  /** The file offset of `chunk`. `at` is the next page's offset within `chunk`. */
  let start = FILE_HEADER_BYTES;
  let at = 0;
  let crc = 0;
  const load = (neededBytes: number) => {
    if (at + neededBytes <= chunk.length) return;
    start += at;
    at = 0;
    const wanted = Math.min(Math.max(CHUNK_BYTES, neededBytes), Math.max(0, file.sizeBytes - start));
    const loaded = new Uint8Array(wanted);
    chunk = loaded.subarray(0, file.read(start, loaded));
    view = new DataView(chunk.buffer, 0, chunk.length);
    if (neededBytes > chunk.length) {
      throw new SnapshotDamage(start, `unexpected end of file in the page at byte ${start}`);
    }
  };
  for (;;) {
    load(PAGE_HEADER_BYTES);
    const length = view.getUint32(at);
    if (length > MAX_PAGE_BYTES) {
      throw new SnapshotDamage(start + at, `page size must be 1 to ${MAX_PAGE_BYTES} B, got ${length} B`);
    }
    load(PAGE_HEADER_BYTES + length);
    const payload = chunk.subarray(at + PAGE_HEADER_BYTES, at + PAGE_HEADER_BYTES + length);
    crc = beginPageCrc(length, crc);
    if (length > 0) crc = crc32(payload, crc);
    if (crc !== view.getUint32(at + 4)) {
      throw new SnapshotDamage(start + at, "page checksum mismatch");
    }
    at += PAGE_HEADER_BYTES + length;
    if (length === 0) break;
    yield payload;
  }
  const end = start + at;
  if (end !== file.sizeBytes) {
    throw new SnapshotDamage(end, `${file.sizeBytes - end} B of trailing data after the snapshot`);
  }
  return { totalBytes: end - FILE_HEADER_BYTES, checksum: crc };
}

/** Reads a snapshot's body for sending to peers. */
export class SnapshotFileReader implements SnapshotReader {
  readonly info: SnapshotInfo;
  readonly #guard: DiskGuard;
  readonly #file: ReadFile;
  /** One validator per transfer, keyed by the offset of its next chunk. */
  readonly #checks = new Map<number, PageCheck>();

  constructor(guard: DiskGuard, info: SnapshotInfo, file: ReadFile) {
    this.info = info;
    this.#guard = guard;
    this.#file = file;
  }

  /**
   * Reads up to `maxBytes` of the snapshot's body from `offset`, and throws SnapshotDamage if it finds
   * corruption. The sender validates too, because a follower would otherwise reject and re-request the same
   * corrupt data forever.
   */
  *read(offset: number, maxBytes: number): DiskTask<Uint8Array> {
    const bytes = new Uint8Array(Math.max(0, Math.min(maxBytes, this.info.totalBytes - offset)));
    const start = FILE_HEADER_BYTES + offset;
    const count = yield* this.#guard.attempt(io(this.#file, "read", start, bytes));
    if (count === bytes.length && this.#isValid(offset, bytes)) return bytes;
    const end = start + bytes.length;
    throw new SnapshotDamage(end, `${this.#file.path} is corrupt before byte ${end}`);
  }

  #isValid(offset: number, bytes: Uint8Array): boolean {
    const check = offset === 0 ? new PageCheck() : this.#checks.get(offset);
    // A `PageCheck` needs all chunks in order from offset 0, and none has reached this offset: the chunk is a
    // retransmission, or continues another leader's transfer. Send it unchecked. If the follower rejects the
    // data, the transfer restarts at offset 0 and is validated then.
    if (check === undefined) return true;
    this.#checks.delete(offset);
    try {
      check.push(bytes);
    } catch (error) {
      if (error instanceof BadSnapshotError) return false;
      throw error;
    }
    if (check.totalBytes === this.info.totalBytes) return check.isComplete;
    this.#checks.set(check.totalBytes, check);
    return true;
  }

  close(): DiskTask {
    return io(this.#file, "close");
  }
}
