/**
 * The write-ahead log of one node: what Raft must not forget, in segments that only grow. Their bytes are specified in
 * `segment_format.ts` and `log_format.ts`, their recovery after a crash in `recovery.ts`.
 *
 * A batch is encoded into one buffer and written with one call; one sync makes it durable. When a segment is as large
 * as it may be, the next batch begins a new one. One step, beginning a new segment, handles everything unusual: it
 * leaves damage behind (its header says how much of the old segments counts), and it begins the log anew after a
 * snapshot. That step is one rename, so a crash leaves the old log or the new one.
 *
 * @module
 */
import { ByteWriter } from "../../../packraft/mod.ts";
import { type HardState, lastIndexOf, type LogPosition, type Persist } from "../../raft/mod.ts";
import { appendAll, type DiskGuard } from "../disk_guard.ts";
import type { EntriesRead } from "../durable_storage.ts";
import { EntryPlaces } from "./entry_offsets.ts";
import { StorageBlockedError } from "../errors.ts";
import { FILE_HEADER_BYTES, type FileOwner } from "../file_header.ts";
import type { AppendFile, DirectoryLock, FileSystem } from "../file_system.ts";
import { FileWatch } from "../file_watch.ts";
import { type Mark, RecordFormat } from "./log_format.ts";
import { encodeSegmentHeader, segmentName, segmentSequence } from "./segment_format.ts";
import { UnfinishedFile } from "../atomic_file.ts";

/** A buffer that one huge batch made larger than this is given back afterwards. */
const KEPT_BUFFER_BYTES = 4 * 1024 * 1024;
const FIRST_BUFFER_BYTES = 64 * 1024;

/** Where the log lives, and by which rules. */
export interface LogSettings {
  readonly fileSystem: FileSystem;
  readonly guard: DiskGuard;
  readonly directory: string;
  readonly lock: Pick<DirectoryLock, "note" | "noteSegment" | "isReplaced">;
  readonly owner: FileOwner;
  /** A segment that has reached this size is followed by a new one. */
  readonly segmentBytes: number;
}

/** A segment that is complete, or the end of one that counts. */
export interface ClosedSegment {
  readonly path: string;
  readonly firstIndex: number;
  readonly bytes: number;
}

/** The segment that is appended to. */
export interface OpenSegment {
  readonly file: AppendFile;
  readonly sequence: number;
  readonly firstIndex: number;
  /** How much of it counts: all of it, except where a new segment must follow. */
  readonly endBytes: number;
  readonly crc: number;
  readonly isSealed: boolean;
}

/** What the log goes on from. */
export interface LogStart {
  readonly hardState: HardState;
  /** The last entry. */
  readonly last: LogPosition;
  /** Entries up to this one are known to be committed. */
  readonly commitIndex: number;
  /** The segments before the current one, the oldest first. */
  readonly closed: readonly ClosedSegment[];
  /** Where their entries are, and those of the current one. */
  readonly places: EntryPlaces;
  /** Undefined if the log begins anew. */
  readonly current: OpenSegment | undefined;
  /** The highest sequence that any segment in the directory has. */
  readonly highestSequence: number;
  /** See `LogTails`. Undefined for a log that may have been restored: the lock file must not certify it. */
  readonly tail: number | undefined;
  /** The next batch must begin a new segment. */
  readonly mustBegin: boolean;
  /** The first batch must begin a new life: the recall of this one has holes, which the new segment would hide. */
  readonly mustRejoin: boolean;
  /** Files that the next new segment makes void. */
  readonly voided: readonly string[];
}

export class WriteAheadLog {
  readonly #settings: LogSettings;
  readonly #watch: FileWatch;
  #hardState: HardState;
  #last: LogPosition;
  #closed: ClosedSegment[];
  #current: OpenSegment | undefined;
  #places: EntryPlaces;
  #format: RecordFormat;
  #crc: number;
  #endBytes: number;
  #syncedBytes: number;
  #tail: number | undefined;
  #syncedTail: number | undefined;
  #isSealed: boolean;
  #highestSequence: number;
  #mustBegin: boolean;
  #mustRejoin: boolean;
  #voided: string[];
  /** What is known to be committed. */
  #commitIndex: number;
  #writer = new ByteWriter(FIRST_BUFFER_BYTES);
  #isClosed = false;

  /** All that `start` says is durable. */
  constructor(settings: LogSettings, start: LogStart) {
    this.#settings = settings;
    this.#watch = new FileWatch(settings);
    this.#hardState = start.hardState;
    this.#last = start.last;
    this.#closed = [...start.closed];
    this.#current = start.current;
    this.#places = start.places;
    this.#format = new RecordFormat(settings.owner.directoryId, start.current?.sequence ?? 0);
    this.#crc = start.current?.crc ?? 0;
    this.#endBytes = start.current?.endBytes ?? 0;
    this.#syncedBytes = this.#endBytes;
    this.#isSealed = start.current?.isSealed ?? false;
    this.#highestSequence = start.highestSequence;
    this.#tail = this.#syncedTail = start.tail;
    this.#mustBegin = start.mustBegin;
    this.#mustRejoin = start.mustRejoin;
    this.#voided = [...start.voided];
    this.#commitIndex = start.commitIndex;
  }

  get lastIndex(): number {
    return this.#last.index;
  }

  /** The bytes of all segments that a start would read. */
  get sizeBytes(): number {
    return this.#closed.reduce((sum, { bytes }) => sum + bytes, this.#endBytes);
  }

  get segmentCount(): number {
    return this.#closed.length + (this.#current === undefined ? 0 : 1);
  }

  /** How much of the current segment is known to be durable. */
  get syncedBytes(): number {
    return this.#syncedBytes;
  }

  /**
   * Writes a batch: the hard state, then the entries. It is durable after {@linkcode WriteAheadLog.sync}.
   *
   * @throws RangeError for an entry that leaves a gap (nothing was written)
   * @throws StorageBlockedError if there is no room or no place for it: nothing was written, and it may be tried again
   * @throws StorageIoError if the write failed, now or before
   */
  append(persist: Persist): void {
    this.#requireUsable();
    this.#requireNoGap(persist);
    if (
      persist.hardState === undefined && persist.entries.length === 0 && persist.commitIndex === undefined
    ) {
      return;
    }
    this.#commitIndex = Math.max(this.#commitIndex, persist.commitIndex ?? 0);
    if (this.#mustRejoin) this.#requireRejoin(persist.hardState);
    if (this.#mustBegin) {
      // The new segment gets its name only when the hard state is in it. Otherwise a crash in between would leave a log
      // that looks whole, and does not say that the node has forgotten something.
      this.#beginSegment(persist.hardState ?? this.#hardState);
      this.#writeBatch({ ...persist, hardState: undefined });
    } else {
      if (this.#syncedBytes === this.#endBytes && this.#current !== undefined) {
        this.#watch.requireInPlace(this.#current.file);
      }
      if (this.#endBytes >= this.#settings.segmentBytes) this.#beginSegment(this.#hardState);
      this.#writeBatch(persist);
    }
  }

  /** Makes all that was appended durable; does nothing if it is. @throws StorageIoError */
  sync(): void {
    this.#requireUsable();
    if (this.#current === undefined || this.#syncedBytes === this.#endBytes) return;
    try {
      this.#current.file.sync();
    } catch (error) {
      throw this.#settings.guard.fail(error);
    }
    this.#syncedBytes = this.#endBytes;
    this.#syncedTail = this.#tail;
  }

  readEntries(after: number, upTo: number): EntriesRead {
    return this.#places.read(this.#settings.fileSystem, after, upTo);
  }

  /** Writes the time, and what is committed, if there is room for it. */
  markIfThereIsRoom(): void {
    try {
      this.#writeBatch({ hardState: undefined, entries: [] });
      this.sync();
    } catch (error) {
      if (!(error instanceof StorageBlockedError)) throw error;
    }
  }

  /** A file that was void has been written anew, and is not to go with the others. */
  keep(path: string): void {
    this.#voided = this.#voided.filter((voided) => voided !== path);
  }

  /** Lets the log begin anew after `position`: what it held is void, or a snapshot stands for it. */
  beginAfter(position: LogPosition): void {
    // A hard state that was appended counts, even if there is no room for a new segment now.
    this.sync();
    this.#voided.push(...this.#closed.map(({ path }) => path));
    if (this.#current !== undefined) this.#voided.push(this.#current.file.path);
    this.#current?.file.close();
    this.#closed = [];
    this.#places = new EntryPlaces();
    this.#current = undefined;
    this.#crc = 0;
    this.#endBytes = 0;
    this.#syncedBytes = 0;
    this.#last = position;
    this.#mustBegin = true;
    // Not until the hard state for it is known: see `append`.
    if (!this.#mustRejoin) this.#beginIfThereIsRoom();
  }

  /**
   * Removes the segments that a durable snapshot of everything up to `index` makes superfluous. If that is all that
   * the log holds, it goes on in a new segment, so that an idle node need not keep a log that nobody reads.
   */
  dropUpTo(index: number): void {
    this.#requireUsable();
    const { fileSystem, guard } = this.#settings;
    const isCovered = this.#last.index <= index &&
      (this.#current?.firstIndex ?? Infinity) <= this.#last.index;
    if (isCovered && !this.#mustBegin) this.#beginIfThereIsRoom();
    const followers = [...this.#closed.slice(1), this.#current];
    const kept = followers.findIndex((next) => next === undefined || next.firstIndex > index + 1);
    const dropped = this.#closed.splice(0, kept < 0 ? this.#closed.length : kept);
    this.#places.forget(new Set(dropped.map(({ path }) => path)));
    for (const { path } of dropped) {
      guard.removeIfPossible(() => fileSystem.remove(path, { isGarbage: true }));
    }
  }

  /**
   * Syncs, and adds a record that bears witness that all before it was durable: damage to the last batch
   * can then be told from a torn one. Called by {@linkcode WriteAheadLog.close}.
   */
  seal(): void {
    this.sync();
    if (this.#isSealed || this.#mustBegin || this.#current === undefined) return;
    this.#noteTails(this.#crc);
    this.#writer.reset();
    const crc = this.#format.writeSealed(
      this.#writer,
      this.#placeOf(this.#crc),
      this.#last.index,
      this.#mark(),
    );
    this.#write();
    this.#crc = crc;
    this.sync();
    this.#isSealed = true;
    this.#noteTails(undefined);
  }

  /** Seals the log unless it has failed, and closes the file. */
  close(): void {
    if (this.#isClosed) return;
    try {
      if (!this.#settings.guard.hasFailed) this.seal();
    } catch (error) {
      // Without the witness the log is as whole as with it.
      if (!(error instanceof StorageBlockedError)) throw error;
    } finally {
      this.#isClosed = true;
      this.#current?.file.close();
    }
  }

  /**
   * Announces a change that will leave the log with the tail `pending`, or that no change is in progress. Call it
   * before `#mark`: the mark's time then bounds the lock file's ctime, however long the process stalls.
   */
  #noteTails(pending: number | undefined, durable = false): void {
    const { guard, lock } = this.#settings;
    guard.attempt(() => lock.note({ synced: this.#syncedTail, written: this.#tail, pending }, durable));
  }

  #mark(): Mark {
    const commitIndex = Math.min(this.#commitIndex, this.#last.index);
    return { commitIndex, writtenMs: this.#settings.fileSystem.nowMs() };
  }

  #writeBatch({ hardState, entries }: Omit<Persist, "sequence">): void {
    this.#noteTails(this.#crc);
    const writer = this.#writer;
    writer.reset();
    let crc = this.#format.writeMark(writer, this.#placeOf(this.#crc), this.#mark());
    if (hardState !== undefined) crc = this.#format.writeHardState(writer, this.#placeOf(crc), hardState);
    const offsets: number[] = [];
    for (const entry of entries) {
      offsets.push(this.#endBytes + writer.length);
      crc = this.#format.writeEntry(writer, this.#placeOf(crc), entry);
    }
    this.#write();
    // Only now: a write that finds no room replaces nothing.
    const path = this.#current?.file.path ?? "";
    entries.forEach((entry, at) => {
      this.#places.note(entry, path, this.#format, offsets[at] ?? 0, offsets[at + 1] ?? this.#endBytes);
    });
    this.#crc = crc;
    this.#hardState = hardState ?? this.#hardState;
    const last = entries.at(-1);
    if (last !== undefined) this.#last = { index: lastIndexOf(last), term: last.term };
  }

  #placeOf(previousCrc: number) {
    return { fileOffset: this.#endBytes + this.#writer.length, syncedBytes: this.#syncedBytes, previousCrc };
  }

  /** Writes what the writer holds, in as many calls as the file system needs. */
  #write(): void {
    const bytes = this.#writer.view();
    if (bytes.length === 0 || this.#current === undefined) return;
    const { file } = this.#current;
    // Not through closures: this and the sync below are what each batch costs besides the disk.
    try {
      appendAll(file, bytes);
    } catch (error) {
      throw this.#settings.guard.failUnlessUndone(error, () => this.#undoAppend(file));
    }
    this.#isSealed = false;
    this.#tail = this.#crc;
    this.#endBytes += bytes.length;
    if (bytes.length > KEPT_BUFFER_BYTES) this.#writer = new ByteWriter(FIRST_BUFFER_BYTES);
  }

  #undoAppend(file: AppendFile): void {
    // Until the truncation, the log may end with the mark of the partly written batch.
    this.#settings.lock.note({ synced: this.#syncedTail, written: this.#crc, pending: this.#tail }, false);
    file.truncate(this.#endBytes);
    this.#noteTails(undefined, true);
    // Durable before anything else is written in that place, or a crash could bring back a mixture.
    file.sync();
    this.#syncedBytes = this.#endBytes;
    this.#syncedTail = this.#tail;
  }

  #beginIfThereIsRoom(): void {
    try {
      this.#beginSegment(this.#hardState);
    } catch (error) {
      if (!(error instanceof StorageBlockedError)) throw error;
    }
  }

  /** Goes on in a new segment, which begins with `hardState`. @throws StorageBlockedError: then nothing has changed */
  #beginSegment(hardState: HardState): void {
    this.sync();
    const { fileSystem, guard, owner } = this.#settings;
    const previous = this.#current;
    const sequence = this.#highestSequence + 1;
    const firstIndex = this.#last.index + 1;
    const writer = new ByteWriter(FILE_HEADER_BYTES * 2);
    writer.raw(encodeSegmentHeader({
      owner,
      sequence,
      firstIndex,
      baseTerm: this.#last.term,
      previousSequence: previous?.sequence ?? 0,
      previousBytes: previous === undefined ? 0 : this.#endBytes,
      previousCrc: this.#crc,
    }));
    const format = new RecordFormat(owner.directoryId, sequence);
    const place = { fileOffset: writer.length, syncedBytes: FILE_HEADER_BYTES, previousCrc: this.#crc };
    const hardStateCrc = format.writeHardState(writer, place, hardState);
    const markPlace = { ...place, fileOffset: writer.length, previousCrc: hardStateCrc };
    this.#noteTails(hardStateCrc, true);
    const crc = format.writeMark(writer, markPlace, this.#mark());
    const path = publishSegment(this.#settings, sequence, writer.view());
    const file = guard.attempt(() => fileSystem.openAppend(path, { create: false }));
    if (previous !== undefined) {
      const { firstIndex, file: { path } } = previous;
      this.#closed.push({ path, firstIndex, bytes: this.#endBytes });
      previous.file.close();
    }
    this.#format = format;
    this.#crc = crc;
    this.#endBytes = writer.length;
    this.#syncedBytes = writer.length;
    this.#current = { file, sequence, firstIndex, endBytes: writer.length, crc, isSealed: false };
    this.#isSealed = false;
    this.#highestSequence = sequence;
    this.#hardState = hardState;
    this.#mustBegin = false;
    this.#mustRejoin = false;
    this.#tail = this.#syncedTail = hardStateCrc;
    this.#noteTails(undefined);
    guard.attempt(() => this.#settings.lock.noteSegment(sequence));
    for (const path of this.#voided.splice(0)) {
      // The name of a snapshot may be used again soon, so that has to go at once.
      const isGarbage = segmentSequence(path.slice(path.lastIndexOf("/") + 1)) !== undefined;
      guard.removeIfPossible(() => fileSystem.remove(path, { isGarbage }));
    }
  }

  #requireNoGap({ entries }: Persist): void {
    let lastIndex = this.#last.index;
    for (const entry of entries) {
      if (entry.index < 1 || entry.index > lastIndex + 1) {
        throw new RangeError(`entry ${entry.index} where ${lastIndex + 1} was next`);
      }
      lastIndex = lastIndexOf(entry);
    }
  }

  #requireRejoin(hardState: HardState | undefined): void {
    if ((hardState?.life ?? 0) > (this.#hardState.life ?? 0)) return;
    throw new Error("the first batch of a node whose recall is lost must begin a new life");
  }

  #requireUsable(): void {
    this.#settings.guard.requireUsable();
    if (this.#isClosed) throw new Error(`${this.#settings.directory}: the log is closed`);
  }
}

/** Writes a segment's file and gives it its name. Returns its path. */
export function publishSegment(settings: LogSettings, sequence: number, bytes: Uint8Array): string {
  const unfinished = new UnfinishedFile(settings, segmentName(sequence));
  try {
    unfinished.append(bytes);
    return unfinished.publish();
  } catch (error) {
    unfinished.discard();
    throw error;
  }
}
