/**
 * The write-ahead log: Raft's hard state and entries, in append-only segments. See `segment_format.ts` and
 * `log_format.ts` for the format, and `recovery.ts` for crash recovery.
 *
 * - **Append** writes a batch with one call, into space that was filled with zeros earlier.
 * - **Sync** makes the appended batches durable with one fsync. Only then may the node acknowledge them.
 * - **Rotate** starts a new segment when the active one is full. Its header says where the previous segment
 *   ends, so rotating is also how the log recovers from a crash, discards a damaged suffix and resets after a
 *   snapshot. It is a single rename, so a crash leaves either the old log or the new one.
 * - **Drop** removes the segments that a snapshot covers.
 *
 * @module
 */
import { ByteWriter } from "../../../packraft/mod.ts";
import { type Entry, type HardState, lastIndexOf, type LogPosition, type Persist } from "../../raft/mod.ts";
import { appendAll, type DiskGuard } from "../disk_guard.ts";
import type { EntriesRead } from "../durable_storage.ts";
import { EntryOffsets } from "./entry_offsets.ts";
import { StorageBlockedError } from "../errors.ts";
import { FILE_HEADER_BYTES, type FileOwner } from "../file_header.ts";
import {
  type AppendFile,
  type DirectoryLock,
  type FileSystem,
  FileSystemError,
  isShortage,
} from "../file_system.ts";
import type { LastBatch } from "./log_content.ts";
import { type Mark, RecordFormat } from "./log_format.ts";
import { encodeSegmentHeader, segmentName, segmentSequence } from "./segment_format.ts";
import { AtomicFile } from "../atomic_file.ts";
import { type DiskTask, io } from "../disk_task.ts";
import type { DurablePosition } from "../durable_position.ts";

/** A write buffer that has grown beyond this size is released after use. */
const MAX_RETAINED_BUFFER_BYTES = 4 * 1024 * 1024;
const INITIAL_BUFFER_BYTES = 64 * 1024;
/**
 * The active segment is extended with zeros in steps that double its size, normally of at least this many
 * bytes. `MAX_PREALLOCATION_BYTES` caps a step, because the next fsync has to write all of it.
 */
const MIN_PREALLOCATION_BYTES = 64 * 1024;
const MAX_PREALLOCATION_BYTES = 256 * 1024;

export interface LogSettings {
  readonly fileSystem: FileSystem;
  readonly guard: DiskGuard;
  readonly directory: string;
  readonly lock: DirectoryLock;
  readonly owner: FileOwner;
  /** The size at which the log rotates to a new segment. */
  readonly segmentBytes: number;
}

/** A segment that is no longer appended to. `bytes` is its valid length. */
export interface ClosedSegment {
  readonly path: string;
  readonly firstIndex: number;
  readonly bytes: number;
}

/** The active segment. */
export interface OpenSegment {
  readonly file: AppendFile;
  readonly sequence: number;
  readonly firstIndex: number;
  /** The valid length. The file may be longer. */
  readonly endBytes: number;
  readonly crc: number;
  readonly isSealed: boolean;
}

/** The recovered state from which the log resumes. */
export interface LogStart {
  readonly hardState: HardState;
  /** The last entry. */
  readonly last: LogPosition;
  readonly commitIndex: number;
  /** Oldest first. */
  readonly closed: readonly ClosedSegment[];
  readonly offsets: EntryOffsets;
  /** Undefined if the log was reset. */
  readonly current: OpenSegment | undefined;
  /** The highest segment number that may have been used, including obsolete and lost segments. */
  readonly highestSequence: number;
  /** See `WriteAheadLog.durable`. */
  readonly durable: DurablePosition | undefined;
  /**
   * The recovered log's last batch, unless it is known to be durable. The next segment then replaces that
   * batch with a copy.
   */
  readonly lastBatch: LastBatch | undefined;
  /** The next batch must start a new segment. */
  readonly mustRotate: boolean;
  /**
   * Whether the directory counts as damaged, so that the first batch must start a new incarnation. Otherwise
   * the new segment would hide that data was lost.
   */
  readonly mustRejoin: boolean;
  /** Files to remove once the next segment is published. */
  readonly obsolete: readonly string[];
}

export class WriteAheadLog {
  readonly #settings: LogSettings;
  #hardState: HardState;
  #last: LogPosition;
  #closed: ClosedSegment[];
  #current: OpenSegment | undefined;
  #offsets: EntryOffsets;
  #format: RecordFormat;
  #crc: number;
  #endBytes: number;
  #syncedBytes: number;
  /** The size of the batches that shared the last fsync. */
  #commitBytes = 0;
  #lastBatch: LastBatch | undefined;
  #durable: DurablePosition | undefined;
  #isSealed: boolean;
  #highestSequence: number;
  #mustRotate: boolean;
  #mustRejoin: boolean;
  #obsolete: string[];
  #commitIndex: number;
  #writer = new ByteWriter(INITIAL_BUFFER_BYTES);
  #isClosed = false;

  constructor(settings: LogSettings, start: LogStart) {
    this.#settings = settings;
    this.#hardState = start.hardState;
    this.#last = start.last;
    this.#closed = [...start.closed];
    this.#current = start.current;
    this.#offsets = start.offsets;
    this.#format = new RecordFormat(settings.owner.directoryId, start.current?.sequence ?? 0);
    this.#crc = start.current?.crc ?? 0;
    this.#endBytes = start.current?.endBytes ?? 0;
    this.#syncedBytes = this.#endBytes;
    this.#isSealed = start.current?.isSealed ?? false;
    this.#highestSequence = start.highestSequence;
    this.#lastBatch = start.lastBatch;
    this.#durable = start.durable;
    this.#mustRotate = start.mustRotate;
    this.#mustRejoin = start.mustRejoin;
    this.#obsolete = [...start.obsolete];
    this.#commitIndex = start.commitIndex;
  }

  get lastIndex(): number {
    return this.#last.index;
  }

  /** The total size of the segments that a restart would replay. */
  get sizeBytes(): number {
    return this.#closed.reduce((sum, { bytes }) => sum + bytes, this.#endBytes);
  }

  get segmentCount(): number {
    return this.#closed.length + (this.#current === undefined ? 0 : 1);
  }

  get activeFile(): AppendFile | undefined {
    return this.#current?.file;
  }

  /**
   * How far the log is known to be durable. A damaged or restored log has no such position until it rotates.
   */
  get durable(): DurablePosition | undefined {
    return this.#durable;
  }

  /**
   * Writes a batch: the hard state, then the entries. It is durable after {@linkcode WriteAheadLog.sync}.
   *
   * @throws RangeError if an entry would leave a gap; nothing was written
   * @throws StorageBlockedError if the disk is full or it cannot rotate; nothing was written, so it can
   * be retried
   * @throws StorageIoError if this or an earlier write failed
   */
  *append(persist: Persist): DiskTask {
    this.#requireUsable();
    this.#requireNoGap(persist);
    if (isEmptyBatch(persist)) return;
    this.#commitIndex = Math.max(this.#commitIndex, persist.commitIndex ?? 0);
    if (this.#mustRotate) {
      yield* this.rotateIfRequired(persist.hardState);
      yield* this.#writeBatch({ ...persist, hardState: undefined });
    } else {
      if (this.#endBytes >= this.#settings.segmentBytes) yield* this.#startSegment(this.#hardState);
      yield* this.#writeBatch(persist);
    }
  }

  /** Makes all appended batches durable; a no-op if they already are. @throws StorageIoError */
  *sync(): DiskTask {
    this.#requireUsable();
    if (this.#syncedBytes === this.#endBytes) return;
    yield* this.#settings.guard.attempt(io(this.#requireSegment().file, "sync"));
    this.#commitBytes = this.#endBytes - this.#syncedBytes;
    this.#onSynced();
  }

  /**
   * Starts a new segment, unless the active one has no entries or writes are blocked. Returns the last index.
   */
  *rotate(): DiskTask<number> {
    const hasEntries = (this.#current?.firstIndex ?? Infinity) <= this.#last.index;
    if (hasEntries && !this.#mustRotate) yield* this.#tryStartSegment();
    return this.#last.index;
  }

  /**
   * Starts a new segment if the active one must not be appended to, for example because it is damaged. The
   * segment and `hardState` are published atomically. Otherwise a crash in between would leave a log that
   * looks intact and has no trace of the data loss.
   *
   * @throws StorageBlockedError, StorageIoError
   */
  *rotateIfRequired(hardState: HardState | undefined): DiskTask {
    if (this.#mustRejoin) this.#requireRejoin(hardState);
    if (this.#mustRotate) yield* this.#startSegment(hardState ?? this.#hardState);
  }

  /**
   * Removes the segments covered by a durable snapshot at `index`. If it covers the whole log, rotates first,
   * so that an idle node can reclaim the active segment too.
   */
  *dropUpTo(index: number): DiskTask {
    this.#requireUsable();
    const { fileSystem, guard } = this.#settings;
    if (this.#last.index <= index) yield* this.rotate();
    const successors = [...this.#closed.slice(1), this.#current];
    const kept = successors.findIndex((next) => next === undefined || next.firstIndex > index + 1);
    const dropped = this.#closed.splice(0, kept < 0 ? this.#closed.length : kept);
    this.#offsets.removeSegments(new Set(dropped.map(({ path }) => path)));
    for (const { path } of dropped) {
      yield* guard.removeIfPossible(fileSystem, path, { isGarbage: true });
    }
  }

  /**
   * Makes a recovered log ready for appends. Returns false if it needs a new segment, for example to make the
   * last batch durable, and cannot create one, as on a full disk. The next batch then creates it.
   */
  *resume(): DiskTask<boolean> {
    const file = this.#current?.file;
    // Remove the preallocated space after the last record. If an fsync failed before the restart, those
    // blocks may never have been allocated on disk, so new records must not reuse them. Doing this first also
    // frees space for the new segment that the last batch may be copied to.
    if (file !== undefined && file.sizeBytes > this.#endBytes) {
      yield* this.#settings.guard.attempt(this.#truncateToEnd(file));
    }
    return !this.#mustRotate || (yield* this.#tryStartSegment());
  }

  /**
   * Extends the active segment with zeros. An fsync after overwriting the zeros changes no metadata, and so
   * saves the second device flush of a journal commit. `fallocate` would not save it, because the first write
   * to its extents is journaled.
   *
   * A full disk is not an error here: a later batch that does not fit reports it.
   *
   * @throws StorageIoError
   */
  *preallocate(): DiskTask {
    this.#requireUsable();
    const file = this.#current?.file;
    const bytes = this.#preallocationBytes();
    if (file === undefined || bytes <= 0) return;
    try {
      yield* appendAll(file, new Uint8Array(bytes));
    } catch (error) {
      const failure = this.#settings.guard.failUnlessShortage(error);
      if (!(failure instanceof StorageBlockedError)) throw failure;
    }
  }

  readEntries(after: number, upTo: number): DiskTask<EntriesRead> {
    return this.#offsets.read(this.#settings.fileSystem, after, upTo);
  }

  /** Cancels the removal of an obsolete file that has since been rewritten. */
  keep(path: string): void {
    this.#obsolete = this.#obsolete.filter((obsolete) => obsolete !== path);
  }

  /** Discards the whole log and restarts it after a snapshot at `position`. */
  *resetAfter(position: LogPosition): DiskTask {
    // Fsync the old segment first: a hard state in it must survive even if the new segment cannot be
    // created yet.
    yield* this.sync();
    this.#obsolete.push(...this.#closed.map(({ path }) => path));
    if (this.#current !== undefined) this.#obsolete.push(this.#current.file.path);
    this.#current?.file.close();
    this.#closed = [];
    this.#offsets = new EntryOffsets();
    this.#current = this.#lastBatch = undefined;
    this.#crc = 0;
    this.#endBytes = 0;
    this.#syncedBytes = 0;
    this.#last = position;
    this.#mustRotate = true;
    // A node that is rejoining after data loss starts no segment yet. Its next segment must be published
    // together with its new hard state; see `rotateIfRequired`.
    if (!this.#mustRejoin) yield* this.#tryStartSegment();
  }

  /**
   * Fsyncs, then appends a record that proves all earlier ones durable, so that recovery can distinguish
   * damage in the last batch from a torn write. Also releases the preallocated space.
   */
  *seal(): DiskTask {
    yield* this.sync();
    if (this.#isSealed || this.#mustRotate) return;
    this.#writer.reset();
    const crc = this.#format.writeSealed(
      this.#writer,
      this.#nextPosition(this.#crc),
      this.#last.index,
      this.#mark(),
    );
    yield* this.#write();
    this.#crc = crc;
    yield* this.#settings.guard.attempt(this.#truncateToEnd(this.#requireSegment().file));
    this.#isSealed = true;
  }

  /** Closes the active segment. No disk task may be running. */
  close(): void {
    if (!this.#isClosed) this.#current?.file.close();
    this.#isClosed = true;
  }

  /**
   * Returns the active segment, or throws if there is none. A log without a segment must rotate before it
   * writes, or it would acknowledge entries that are in no file.
   */
  #requireSegment() {
    if (this.#current === undefined) throw new Error("the write-ahead log has no active segment");
    return this.#current;
  }

  #onSynced(): void {
    this.#syncedBytes = this.#endBytes;
    // Don't advance the durable position until the batch that was recovered at startup has been copied to a
    // new segment. That batch may not be on disk: if writing it failed before the restart, Linux marked its
    // pages as clean, and later fsyncs skip them.
    if (this.#lastBatch !== undefined) return;
    this.#durable = { segment: this.#requireSegment().sequence, offset: this.#endBytes, crc: this.#crc };
  }

  #mark(): Mark {
    const writtenMs = this.#settings.fileSystem.nowMs();
    return { commitIndex: Math.min(this.#commitIndex, this.#last.index), writtenMs };
  }

  /** How many zero bytes to add to the active segment now; 0 if none are due. */
  #preallocationBytes(): number {
    if (this.#current === undefined || this.#mustRotate) return 0;
    const { segmentBytes } = this.#settings;
    const { sizeBytes } = this.#current.file;
    const doubledBytes = Math.max(this.#endBytes, MIN_PREALLOCATION_BYTES);
    const stepBytes = Math.min(doubledBytes, MAX_PREALLOCATION_BYTES, Math.floor(segmentBytes / 4));
    // Don't preallocate if enough space is left, or if the last commit was large. Preallocation writes each
    // byte twice (zeros, then data), which for large commits costs more than the disk flush that it saves.
    if (sizeBytes - this.#endBytes > stepBytes / 2 || this.#commitBytes > MAX_PREALLOCATION_BYTES / 8) {
      return 0;
    }
    return Math.min(stepBytes, segmentBytes - sizeBytes);
  }

  *#writeBatch({ hardState, entries }: Omit<Persist, "sequence">): DiskTask {
    const writer = this.#writer;
    writer.reset();
    let crc = this.#format.writeMark(writer, this.#nextPosition(this.#crc), this.#mark());
    if (hardState !== undefined) {
      crc = this.#format.writeHardState(writer, this.#nextPosition(crc), hardState);
    }
    const offsets: number[] = [];
    for (const entry of entries) {
      offsets.push(this.#endBytes + writer.length);
      crc = this.#format.writeEntry(writer, this.#nextPosition(crc), entry);
    }
    yield* this.#write();
    // Record the entries' offsets only after the write has succeeded. If it fails on a full disk, the old
    // entries at these indexes are still the valid ones.
    this.#index(entries, offsets);
    this.#crc = crc;
    this.#hardState = hardState ?? this.#hardState;
    const last = entries.at(-1);
    if (last !== undefined) this.#last = { index: lastIndexOf(last), term: last.term };
  }

  /**
   * Records the entries' file offsets, so that they can be read back from disk.
   *
   * @param offsets where each entry starts in the active segment
   */
  #index(entries: readonly Entry[], offsets: readonly number[]): void {
    const { path } = this.#requireSegment().file;
    entries.forEach((entry, at) => {
      const offset = offsets[at];
      if (offset === undefined) throw new Error(`entry ${entry.index} was not written to ${path}`);
      this.#offsets.add(entry, path, this.#format, offset, offsets[at + 1] ?? this.#endBytes);
    });
  }

  #nextPosition(previousCrc: number) {
    return { fileOffset: this.#endBytes + this.#writer.length, syncedBytes: this.#syncedBytes, previousCrc };
  }

  *#write(): DiskTask {
    const bytes = this.#writer.view();
    const { file } = this.#requireSegment();
    try {
      yield* appendAll(file, bytes, this.#endBytes);
    } catch (error) {
      const { guard } = this.#settings;
      const failure = guard.failUnlessShortage(error);
      if (failure instanceof StorageBlockedError) yield* guard.attempt(this.#truncateToEnd(file));
      throw failure;
    }
    this.#isSealed = false;
    this.#endBytes += bytes.length;
    if (bytes.length > MAX_RETAINED_BUFFER_BYTES) this.#writer = new ByteWriter(INITIAL_BUFFER_BYTES);
  }

  /** Durably removes what follows the last record. */
  *#truncateToEnd(file: AppendFile): DiskTask {
    try {
      yield* io(file, "truncate", this.#endBytes);
    } catch (error) {
      if (!(error instanceof FileSystemError && isShortage(error.code))) throw error;
      // On a copy-on-write file system, even truncating needs free space. Continue in a new segment instead,
      // whose header records where this one ends.
      this.#mustRotate = true;
    }
    // The truncation must be durable before the range is rewritten, or a crash could mix old and new bytes.
    yield* io(file, "sync");
    this.#onSynced();
  }

  /** Starts a new segment. Returns false if writes are blocked. */
  *#tryStartSegment(): DiskTask<boolean> {
    try {
      yield* this.#startSegment(this.#hardState);
      return true;
    } catch (error) {
      if (!(error instanceof StorageBlockedError)) throw error;
      return false;
    }
  }

  /**
   * Starts a segment whose first record is `hardState`. A recovered batch that may not be durable is copied
   * into it, and the header invalidates the original. Rewriting it in place would reuse blocks whose
   * allocation may have failed.
   *
   * @throws StorageBlockedError; the log is then unchanged
   */
  *#startSegment(hardState: HardState): DiskTask {
    yield* this.sync();
    const { fileSystem, guard, owner } = this.#settings;
    const previous = this.#current;
    const { offset: previousBytes, previousCrc, previous: base, entries } = this.#lastBatch ??
      { offset: this.#endBytes, previousCrc: this.#crc, previous: this.#last, entries: [] };
    const sequence = this.#highestSequence + 1;
    const firstIndex = base.index + 1;
    const writer = new ByteWriter(FILE_HEADER_BYTES * 2);
    writer.raw(encodeSegmentHeader({
      owner,
      sequence,
      firstIndex,
      baseTerm: base.term,
      previousSequence: previous?.sequence ?? 0,
      previousBytes,
      previousCrc,
    }));
    const format = new RecordFormat(owner.directoryId, sequence);
    // Each record states that all bytes before it are synced. That will be true, because the file gets its
    // final name only after its fsync.
    const after = (crc: number) => ({
      fileOffset: writer.length,
      syncedBytes: writer.length,
      previousCrc: crc,
    });
    let crc = format.writeHardState(writer, after(previousCrc), hardState);
    const offsets: number[] = [];
    for (const entry of entries) {
      offsets.push(writer.length);
      crc = format.writeEntry(writer, after(crc), entry);
    }
    crc = format.writeMark(writer, after(crc), this.#mark());
    const path = yield* publishSegment(this.#settings, sequence, writer.view());
    const file = yield* guard.attempt(io(fileSystem, "openAppend", path, { create: false }));
    if (previous !== undefined) {
      const { firstIndex, file: { path } } = previous;
      this.#closed.push({ path, firstIndex, bytes: previousBytes });
      previous.file.close();
    }
    this.#format = format;
    this.#crc = crc;
    this.#endBytes = writer.length;
    this.#current = { file, sequence, firstIndex, endBytes: writer.length, crc, isSealed: false };
    this.#index(entries, offsets);
    this.#lastBatch = undefined;
    this.#isSealed = false;
    this.#highestSequence = sequence;
    this.#hardState = hardState;
    this.#mustRotate = false;
    this.#mustRejoin = false;
    this.#onSynced();
    // Record the new segment in the lock file, so that its loss can be detected. Without its last segment, a
    // log would look like a complete, older one.
    yield* guard.attempt(this.#settings.lock.record(this.#durable));
    for (const path of this.#obsolete.splice(0)) {
      // Only segments may be deleted later in the background (`isGarbage`). Delete a snapshot now, because a
      // new snapshot may soon get the same name.
      const isGarbage = segmentSequence(path.slice(path.lastIndexOf("/") + 1)) !== undefined;
      yield* guard.removeIfPossible(fileSystem, path, { isGarbage });
    }
  }

  #requireNoGap({ entries }: Persist): void {
    let lastIndex = this.#last.index;
    for (const entry of entries) {
      if (entry.index < 1 || entry.index > lastIndex + 1) {
        throw new RangeError(`gap in the log: expected entry ${lastIndex + 1}, got ${entry.index}`);
      }
      lastIndex = lastIndexOf(entry);
    }
  }

  #requireRejoin(hardState: HardState | undefined): void {
    if ((hardState?.incarnation ?? 0) > (this.#hardState.incarnation ?? 0)) return;
    throw new Error("the first batch after data loss must start a new incarnation");
  }

  #requireUsable(): void {
    this.#settings.guard.requireUsable();
    if (this.#isClosed) throw new Error(`${this.#settings.directory}: the log is closed`);
  }
}

export function isEmptyBatch({ hardState, entries, commitIndex }: Persist): boolean {
  return hardState === undefined && entries.length === 0 && commitIndex === undefined;
}

/** Atomically creates a segment file and returns its path. */
export function* publishSegment(
  settings: LogSettings,
  sequence: number,
  bytes: Uint8Array,
): DiskTask<string> {
  const file = yield* AtomicFile.create(settings, segmentName(sequence));
  try {
    yield* file.append(bytes);
    return yield* file.publish();
  } catch (error) {
    yield* file.discard();
    throw error;
  }
}
