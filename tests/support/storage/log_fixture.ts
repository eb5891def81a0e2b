/**
 * Helpers for storage tests: a seeded generator, entry and segment builders, a minimal restorable state, and
 * a model of a directory's durable state.
 *
 * @module
 */
import { ByteWriter } from "../../../packraft/bytes/byte_writer.ts";
import type { Entry, HardState, LogPosition, Persist } from "../../../src/raft/types.ts";
import { SimDisk, type SimDiskOptions } from "../../../sim/platform/disk.ts";
import { DataDirectory, type OpenOptions } from "../../../src/storage/data_directory.ts";
import type {
  RestorableState,
  SnapshotInfo,
  SnapshotReceiver,
} from "../../../src/storage/durable_storage.ts";
import type { FileOwner } from "../../../src/storage/file_header.ts";
import type { FileSystem } from "../../../src/storage/file_system.ts";
import { RecordFormat } from "../../../src/storage/wal/log_format.ts";
import { encodeSegmentHeader, type SegmentHeader } from "../../../src/storage/wal/segment_format.ts";
import { type Blocking, blocking } from "./blocking.ts";

export const DIRECTORY_ID = Uint8Array.from({ length: 16 }, (_, i) => 0x91 + 7 * i);
export const IDENTITY = { clusterId: "test-cluster", node: 2 };
export const OWNER: FileOwner = {
  ...IDENTITY,
  clusterUid: "",
  machineName: "counter",
  directoryId: DIRECTORY_ID,
  lockIdentity: 7,
};
export const FIRST_HEADER: SegmentHeader = {
  owner: OWNER,
  sequence: 1,
  firstIndex: 1,
  baseTerm: 0,
  previousSequence: 0,
  previousBytes: 0,
  previousCrc: 0,
};

/** Thrown to simulate a crash in the middle of an operation. */
export class Crash extends Error {}

/** Mulberry32: seeded uniform numbers in [0, 1). */
export function seededRandom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let t = Math.imul(state ^ (state >>> 15), state | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32;
  };
}

export function createDisk(
  seed = 1,
  faults: SimDiskOptions["faults"] = {},
  nowMs: () => number = () => 0,
): SimDisk {
  return new SimDisk({ random: seededRandom(seed), faults, nowMs });
}

export function entry(index: number, term: number, data: Uint8Array | number = 0): Entry {
  const bytes = typeof data === "number" ? new Uint8Array(data).fill(index) : data;
  return { index, term, kind: "command", data: bytes };
}

export function persist(hardState: HardState | undefined, ...entries: Entry[]): Persist {
  return { sequence: 1, hardState, entries };
}

/** Encodes a first segment as the log would, treating each batch as synced. */
export function buildSegment(batches: readonly Persist[], options: { sealed?: boolean } = {}): {
  bytes: Uint8Array<ArrayBuffer>;
  /** The offset of each record, followed by the end offset. */
  recordStarts: number[];
  /** The offset of each batch, followed by the end offset. */
  batchStarts: number[];
} {
  const format = new RecordFormat(DIRECTORY_ID, 1);
  const writer = new ByteWriter();
  writer.raw(encodeSegmentHeader(FIRST_HEADER));
  const recordStarts: number[] = [];
  const batchStarts: number[] = [];
  let lastIndex = 0;
  let syncedBytes = 0;
  let previousCrc = 0;
  const position = () => {
    recordStarts.push(writer.length);
    return { fileOffset: writer.length, syncedBytes, previousCrc };
  };
  for (const { hardState, entries } of batches) {
    syncedBytes = writer.length;
    batchStarts.push(syncedBytes);
    if (hardState !== undefined) previousCrc = format.writeHardState(writer, position(), hardState);
    for (const one of entries) {
      previousCrc = format.writeEntry(writer, position(), one);
      lastIndex = one.index;
    }
  }
  if (options.sealed) {
    syncedBytes = writer.length;
    batchStarts.push(syncedBytes);
    format.writeSealed(writer, position(), lastIndex, { commitIndex: 0, writtenMs: 0 });
  }
  recordStarts.push(writer.length);
  batchStarts.push(writer.length);
  return { bytes: writer.finish(), recordStarts, batchStarts };
}

/** A state that only records the pages it was restored from. */
export class PagesState implements RestorableState {
  pages: string[] = [];

  restore(pages: Iterable<Uint8Array>): void {
    this.pages = [];
    try {
      for (const page of pages) this.pages.push(new TextDecoder().decode(page));
    } catch (error) {
      this.pages = [];
      throw error;
    }
  }
}

export interface Opened {
  readonly storage: Blocking<DataDirectory>;
  /** The same directory, whose tasks the caller runs. */
  readonly directory: DataDirectory;
  readonly state: PagesState;
}

/** Opens "d" with segments of 4 KiB. */
export function open(fileSystem: FileSystem, options: Partial<OpenOptions> = {}, path = "d"): Opened {
  const state = new PagesState();
  const all = { generateId: () => DIRECTORY_ID.slice(), segmentBytes: 4096, ...options };
  const directory = DataDirectory.open(fileSystem, path, IDENTITY, all, state);
  return { storage: blocking(directory), directory, state };
}

export function appendAndSync(storage: Blocking<DataDirectory>, batch: Persist): void {
  storage.append(batch);
  storage.sync();
}

/** A node's persistent state. `log[i]` is entry `i + 1`, even if a snapshot covers it. */
export interface PersistentState {
  readonly hardState: HardState;
  readonly log: readonly Entry[];
}

export const EMPTY_STATE: PersistentState = { hardState: { currentTerm: 0, votedFor: 0 }, log: [] };

/** A text fingerprint of an entry, also used as its snapshot page. */
export function describeEntry({ index, term, kind, data }: Entry): string {
  return `${index}:${term}:${kind}:${data.length}:${data.reduce((mix, byte) => (mix * 31 + byte) | 0, 7)}`;
}

export function describe({ hardState, log }: PersistentState): string {
  return describeLines(hardState, log.map(describeEntry));
}

/** Like `describe`, for the recovered snapshot and the entries after it. */
export function describeOpened({ storage, state }: Opened): string {
  const { hardState, snapshot, base, entries } = storage.recovered;
  const lines = [...state.pages];
  if (lines.length !== snapshot.index) {
    throw new Error(`${lines.length} pages of a snapshot up to ${snapshot.index}`);
  }
  if (base.index > snapshot.index) throw new Error(`base ${base.index} after the snapshot ${snapshot.index}`);
  entries.forEach((one, at) => {
    if (one.index !== base.index + 1 + at) throw new Error(`entry ${one.index} at ${base.index + 1 + at}`);
    const line = describeEntry(one);
    if (one.index <= snapshot.index) {
      if (lines[one.index - 1] !== line) {
        throw new Error(`${line} in the log, ${lines[one.index - 1]} in the state`);
      }
    } else lines.push(line);
  });
  return describeLines(hardState, lines);
}

function describeLines({ currentTerm, votedFor, incarnation }: HardState, lines: readonly string[]): string {
  return `term ${currentTerm} vote ${votedFor} incarnation ${incarnation ?? 0} log ${lines.join(" ")}`;
}

/** The state after a batch. */
export function after(from: PersistentState, batch: Persist): PersistentState {
  return statesAfterEachRecord(from, [batch]).at(-1) ?? from;
}

/** Returns `from`, then the state after each record of the batches. */
export function statesAfterEachRecord(from: PersistentState, batches: readonly Persist[]): PersistentState[] {
  const states = [from];
  let { hardState, log } = from;
  for (const batch of batches) {
    if (batch.hardState !== undefined) {
      hardState = batch.hardState;
      states.push({ hardState, log });
    }
    for (const one of batch.entries) {
      log = [...log.slice(0, one.index - 1), one];
      states.push({ hardState, log });
    }
  }
  return states;
}

/** Takes a snapshot of `log` up to `index`. */
export function takeSnapshot(
  storage: Blocking<DataDirectory>,
  { log }: PersistentState,
  index: number,
): SnapshotInfo {
  const writer = storage.beginSnapshot(positionOf(log, index));
  try {
    for (const page of pagesOf(log, index)) writer.write(page);
    return writer.finish();
  } catch (error) {
    writer.abort();
    throw error;
  }
}

/** Installs a completely received snapshot. */
export function install(
  receiver: Blocking<SnapshotReceiver>,
  state: RestorableState,
  keepsLog: boolean,
): void {
  receiver.verify();
  receiver.restore(state);
  receiver.publish();
  receiver.compactLog(keepsLog);
}

export function positionOf(log: readonly Entry[], index: number): LogPosition {
  return { index, term: log[index - 1]?.term ?? 0 };
}

export function pagesOf(log: readonly Entry[], index: number): Uint8Array[] {
  return log.slice(0, index).map((one) => new TextEncoder().encode(describeEntry(one)));
}

/** Builds a snapshot body in a separate directory, as another node would. */
export function buildSnapshotBody(
  log: readonly Entry[],
  index: number,
): { info: SnapshotInfo; body: Uint8Array } {
  const { storage } = open(createDisk());
  const info = takeSnapshot(storage, { hardState: EMPTY_STATE.hardState, log }, index);
  const reader = storage.openSnapshot();
  const body = reader?.read(0, info.totalBytes) ?? new Uint8Array(0);
  reader?.close();
  return { info, body };
}
