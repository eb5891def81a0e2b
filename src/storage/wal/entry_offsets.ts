/**
 * A sparse index from log entries to file offsets, used to read evicted entries for replay and lagging
 * followers.
 *
 * One offset per entry would use much of the memory that eviction saves, so the index tracks *extents*:
 * consecutive entries stored consecutively in one segment. A read scans from the start of an extent or from
 * where the previous read stopped. An entry that overwrites others truncates the extent that it falls in and
 * starts a new one.
 *
 * Reads verify every record. The entries get a new checksum on the wire, so the receiver could not detect
 * corruption.
 *
 * @module
 */
import { ByteReader, ENTRY, type Entry } from "../../../packraft/mod.ts";
import { lastIndexOf } from "../../raft/mod.ts";
import type { EntriesRead } from "../durable_storage.ts";
import { type FileSystem, FileSystemError, isShortage } from "../file_system.ts";
import { RECORD_TYPE, recordBytes, type RecordFormat } from "./log_format.ts";
import { type DiskTask, io } from "../disk_task.ts";

/**
 * A new extent (a run of consecutive entries whose file offsets are tracked as one range) starts once the
 * current one spans this many bytes.
 */
const EXTENT_BYTES = 128 * 1024;

interface Extent {
  readonly path: string;
  readonly format: RecordFormat;
  readonly offset: number;
  end: number;
  /** `firstIndex` to `lastIndex`, inclusive, are the extent's entries that have not been overwritten. */
  readonly firstIndex: number;
  lastIndex: number;
  /** Where the last read stopped, so that small sequential reads don't rescan the extent. */
  bookmark: { readonly index: number; readonly offset: number } | undefined;
}

export class EntryOffsets {
  /** In log order. */
  #extents: Extent[] = [];

  /** Indexes the record at [`offset`, `end`). The entry replaces all entries at or after its index. */
  add(entry: Entry, path: string, format: RecordFormat, offset: number, end: number): void {
    const lastIndex = lastIndexOf(entry);
    const last = this.#extents.at(-1);
    if (last?.path === path && last.lastIndex + 1 === entry.index && offset - last.offset < EXTENT_BYTES) {
      last.end = end;
      last.lastIndex = lastIndex;
      return;
    }
    while ((this.#extents.at(-1)?.firstIndex ?? 0) >= entry.index) this.#extents.pop();
    const before = this.#extents.at(-1);
    if (before !== undefined) before.lastIndex = Math.min(before.lastIndex, entry.index - 1);
    this.#extents.push({
      path,
      format,
      offset,
      end,
      firstIndex: entry.index,
      lastIndex,
      bookmark: undefined,
    });
  }

  removeSegments(paths: ReadonlySet<string>): void {
    this.#extents = this.#extents.filter(({ path }) => !paths.has(path));
  }

  /** Returns all entries in (`after`, `upTo`], or the reason why they cannot be read. */
  *read(fileSystem: FileSystem, after: number, upTo: number): DiskTask<EntriesRead> {
    const entries: Entry[] = [];
    let next = after + 1;
    try {
      // Iterate over a filtered copy, because appends and compaction change `#extents` during the read.
      for (
        const extent of this.#extents.filter((each) => each.lastIndex > after && each.firstIndex <= upTo)
      ) {
        if (next > upTo || extent.firstIndex > next) break;
        for (const entry of yield* readExtent(fileSystem, extent, next)) {
          if (lastIndexOf(entry) < next) continue;
          entries.push(entry);
          next = lastIndexOf(entry) + 1;
          if (next > Math.min(upTo, extent.lastIndex)) break;
        }
      }
    } catch (error) {
      if (!(error instanceof FileSystemError)) throw error;
      return { problem: error.message, ...(isShortage(error.code) && { retryable: true }) };
    }
    return next > upTo ? { entries } : { problem: `entry ${next} is no longer on disk` };
  }
}

/**
 * Reads an extent's entries, starting at or before index `from`.
 *
 * @throws FileSystemError on an I/O error or a checksum mismatch
 */
function* readExtent(fileSystem: FileSystem, extent: Extent, from: number): DiskTask<Iterable<Entry>> {
  const { path, end, bookmark } = extent;
  const { offset } = bookmark !== undefined && bookmark.index <= from ? bookmark : extent;
  const bytes = new Uint8Array(end - offset);
  const file = yield* io(fileSystem, "openRead", path);
  try {
    yield* io(file, "read", offset, bytes); // a short read leaves zeros, which fail validation
  } finally {
    file.close();
  }
  return decodeEntries(extent, bytes, offset);
}

function* decodeEntries(extent: Extent, bytes: Uint8Array, offset: number): Generator<Entry> {
  const { path, format } = extent;
  const view = new DataView(bytes.buffer);
  for (let at = 0; at < bytes.length;) {
    const header = format.readHeader(bytes, view, at, offset);
    const next = header === undefined ? Infinity : at + recordBytes(header.bodyBytes);
    if (header === undefined || next > bytes.length || !format.isBodyIntact(bytes, view, at, header)) {
      throw new FileSystemError(
        "io",
        "read",
        path,
        `record checksum mismatch at byte ${offset + at}`,
      );
    }
    if (header.type === RECORD_TYPE.entry) {
      const entry = ENTRY.read(new ByteReader(format.takeBody(bytes, at, header, offset)));
      extent.bookmark = { index: entry.index, offset: offset + at };
      yield entry;
    }
    at = next;
  }
}
