/**
 * Knows where in the segments the entries of the log are, and reads them back for followers that are far behind.
 *
 * A place for each entry would take much of the memory that this file is meant to save. So places are noted for
 * *stretches*: records that follow each other in one segment, with entries that follow each other in the log. A stretch
 * is read from its start, or from where the last read ended. An entry that replaces others always begins a new one, and
 * ends the one that it falls into.
 *
 * Every record is checked again. What is read here gets a new checksum on its way, so nobody else could find its damage.
 *
 * @module
 */
import { ByteReader, ENTRY, type Entry } from "../../../packraft/mod.ts";
import { lastIndexOf } from "../../raft/mod.ts";
import type { EntriesRead } from "../durable_storage.ts";
import { type FileSystem, FileSystemError } from "../file_system.ts";
import { RECORD_TYPE, recordBytes, type RecordFormat } from "./log_format.ts";

/** A stretch that has reached this size is followed by a new one. */
const STRETCH_BYTES = 128 * 1024;

interface Stretch {
  readonly path: string;
  readonly format: RecordFormat;
  /** Its bytes in the file. */
  readonly offset: number;
  end: number;
  /** The entries in it that count. */
  readonly firstIndex: number;
  lastIndex: number;
  /** The entry at which the last read ended. A follower that gets few entries at a time goes on from there. */
  bookmark: { readonly index: number; readonly offset: number } | undefined;
}

export class EntryPlaces {
  /** In the order of the log. */
  #stretches: Stretch[] = [];

  /** Notes that the record of `entry` lies from `offset` to `end`. It replaces the entries from its index on. */
  note(entry: Entry, path: string, format: RecordFormat, offset: number, end: number): void {
    const lastIndex = lastIndexOf(entry);
    const last = this.#stretches.at(-1);
    if (last?.path === path && last.lastIndex + 1 === entry.index && offset - last.offset < STRETCH_BYTES) {
      last.end = end;
      last.lastIndex = lastIndex;
      return;
    }
    while ((this.#stretches.at(-1)?.firstIndex ?? 0) >= entry.index) this.#stretches.pop();
    const before = this.#stretches.at(-1);
    if (before !== undefined) before.lastIndex = Math.min(before.lastIndex, entry.index - 1);
    this.#stretches.push({
      path,
      format,
      offset,
      end,
      firstIndex: entry.index,
      lastIndex,
      bookmark: undefined,
    });
  }

  /** Forgets segments. */
  forget(paths: ReadonlySet<string>): void {
    this.#stretches = this.#stretches.filter(({ path }) => !paths.has(path));
  }

  /** The entries that have an index after `after`, up to `upTo`: all of them, or why not. */
  read(fileSystem: FileSystem, after: number, upTo: number): EntriesRead {
    const entries: Entry[] = [];
    let next = after + 1;
    try {
      for (const stretch of this.#stretches) {
        if (next > upTo || stretch.firstIndex > next) break;
        if (stretch.lastIndex < next) continue;
        for (const entry of entriesIn(fileSystem, stretch, next)) {
          if (lastIndexOf(entry) < next) continue;
          entries.push(entry);
          next = lastIndexOf(entry) + 1;
          if (next > Math.min(upTo, stretch.lastIndex)) break;
        }
      }
    } catch (error) {
      if (error instanceof FileSystemError) return { problem: error.message };
      throw error;
    }
    return next > upTo ? { entries } : { problem: `entry ${next} is not on the disk any more` };
  }
}

/**
 * The entries of a stretch from index `from` on, and maybe earlier ones.
 *
 * @throws FileSystemError, also for bytes that are not what was written
 */
function* entriesIn(fileSystem: FileSystem, stretch: Stretch, from: number): Generator<Entry> {
  const { path, format, end, bookmark } = stretch;
  const { offset } = bookmark !== undefined && bookmark.index <= from ? bookmark : stretch;
  const bytes = new Uint8Array(end - offset);
  const view = new DataView(bytes.buffer);
  const file = fileSystem.openRead(path);
  try {
    file.read(offset, bytes); // what is missing stays zeros, which are no record
  } finally {
    file.close();
  }
  for (let at = 0; at < bytes.length;) {
    const header = format.readHeader(bytes, view, at, offset);
    const next = header === undefined ? Infinity : at + recordBytes(header.bodyBytes);
    if (header === undefined || next > bytes.length || !format.isBodyIntact(bytes, view, at, header)) {
      throw new FileSystemError(
        "io",
        "read",
        path,
        `the record at byte ${offset + at} does not match its checksum`,
      );
    }
    if (header.type === RECORD_TYPE.entry) {
      const entry = ENTRY.read(new ByteReader(format.readBody(bytes, at, header, offset)));
      stretch.bookmark = { index: entry.index, offset: offset + at };
      yield entry;
    }
    at = next;
  }
}
