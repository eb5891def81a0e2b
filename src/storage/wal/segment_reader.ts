/**
 * Reads a segment and distinguishes a torn tail from damage.
 *
 * Both appear as an invalid record, but need opposite handling. A *torn tail* is a batch interrupted by a
 * power failure. It was never acknowledged, and must be discarded so that the node can restart. *Damage* is
 * corruption of durable data. Truncating it would silently lose votes and acknowledged writes, so it is only
 * reported.
 *
 * The fault model: each batch is fsynced before the next is written, and every record carries `syncedBytes`,
 * the segment's durable length at that time. The disk writes a batch's 512-byte sectors atomically but in any
 * order. An unwritten sector reads as zeros or lies beyond the end of the file. The log ends where only zeros
 * follow, which are preallocated space. For the first invalid record before that, at offset X:
 *
 * (a) If the segment has a successor, it was fsynced before the successor was created: damage.
 *
 * (b) If a valid header after X has `syncedBytes` above X, then X was once durable: damage. Such a *witness*
 * needs only a valid header, which has its own CRC. Every aligned offset is tried, because a damaged header's
 * length is unusable.
 *
 * (c) Otherwise X is in the last batch. If the data ends inside the record, or one of the record's sectors is
 * all zeros from X on, a sector is missing: torn. Everything from X on is discarded, including later valid
 * records, which belong to the same batch.
 *
 * (d) Otherwise all of the record's sectors were written and one changed later: damage, because the batch may
 * have been fsynced and acknowledged.
 *
 * A valid header with the wrong previous CRC is always damage, because it proves that a different record
 * preceded it.
 *
 * Client data cannot mislead these rules (see the two properties in `log_format.ts`). Records are read
 * sequentially, so a value is never parsed as one. The search in (b) does scan values, but a forged header
 * would need the secret directory id, and could at worst turn a truncation into a damage report. Zeros in a
 * value never look like a missing sector.
 *
 * These rules see only the segment. If its end is zeroed or cut off later, the witnesses go with it, and the
 * rest looks like a torn tail or a shorter log. `checkpoint.ts` detects that.
 *
 * @module
 */
import type { Entry } from "../../raft/mod.ts";
import { FILE_HEADER_BYTES, SECTOR_BYTES } from "../file_header.ts";
import type { ReadFile } from "../file_system.ts";
import type { LogContent } from "./log_content.ts";
import {
  MAX_BODY_BYTES,
  RECORD_ALIGNMENT,
  RECORD_HEADER_BYTES,
  RECORD_TYPE,
  recordBytes,
  RecordFormat,
  type RecordHeader,
} from "./log_format.ts";
import { type SegmentHeader, startsWithHardState } from "./segment_format.ts";

const WINDOW_BYTES = 256 * 1024;

type SegmentSource = Pick<ReadFile, "sizeBytes" | "read">;

/** Why a segment's valid records end early. */
export interface Fault {
  /** `torn` data was never acknowledged; `damaged` data may have been. */
  readonly kind: "torn" | "damaged";
  readonly problem: string;
}

/** An undecoded record that passed the segment-level checks, or a fault. */
export type RawRecord =
  | {
    readonly kind: "valid";
    readonly offset: number;
    readonly end: number;
    readonly type: number;
    readonly body: Uint8Array;
    readonly bodyCrc: number;
    /** Whether this record's header proves that everything before the record was durable. */
    readonly isWitness: boolean;
  }
  | { readonly kind: "fault"; readonly offset: number; readonly fault: Fault };

export class SegmentReader {
  readonly #format: RecordFormat;
  readonly #file: SegmentSource;
  readonly #sizeBytes: number;
  /**
   * A window of the file that starts at offset `#base`. It is never reused, because record bodies point into
   * it.
   */
  #bytes = new Uint8Array();
  #view = new DataView(this.#bytes.buffer);
  #base = 0;
  readonly #header: SegmentHeader;
  /** The valid length according to the next segment's header; undefined for the last segment. */
  readonly #validBytes: number | undefined;
  /** Where reading stops: at the valid length, or else before the preallocated space. */
  readonly endBytes: number;
  #offset = FILE_HEADER_BYTES;
  #syncedBytes = FILE_HEADER_BYTES;
  #crc: number;

  constructor(file: SegmentSource, header: SegmentHeader, validBytes?: number) {
    this.#format = new RecordFormat(header.owner.directoryId, header.sequence);
    this.#file = file;
    this.#sizeBytes = file.sizeBytes;
    this.#header = header;
    this.#validBytes = validBytes;
    this.#crc = header.previousCrc;
    this.endBytes = validBytes ?? this.#findUnusedSpace();
  }

  /** The offset of the next record. */
  get offset(): number {
    return this.#offset;
  }

  /** The body CRC of the previous record. */
  get crc(): number {
    return this.#crc;
  }

  get isAtEnd(): boolean {
    return this.#offset >= this.endBytes;
  }

  /** Returns the next record, or undefined at the end. */
  next(): RawRecord | undefined {
    const offset = this.#offset;
    if (this.isAtEnd) {
      // Ending before the first record is damage only in the last segment, where `#validBytes` is undefined.
      // For an earlier segment, the next segment's header gives the valid length, and after a repair that
      // length may include no records at all.
      const isTruncated = this.#validBytes === undefined && this.#expectsHardState();
      return isTruncated ? this.#damaged("the segment's first record is missing") : undefined;
    }
    const header = this.#readHeader(offset);
    if (header === undefined) return { kind: "fault", offset, fault: this.#classifyFault(undefined) };
    const problem = this.#validateHeader(header);
    if (problem !== undefined) return this.#damaged(problem);
    const end = offset + recordBytes(header.bodyBytes);
    const at = this.#load(offset, end);
    if (end > this.#sizeBytes || !this.#format.isBodyIntact(this.#bytes, this.#view, at, header)) {
      return { kind: "fault", offset, fault: this.#classifyFault(end) };
    }
    if (end > (this.#validBytes ?? end)) {
      return this.#damaged(
        `the record extends past byte ${this.#validBytes}, the end recorded in the next segment`,
      );
    }
    this.#offset = end;
    this.#syncedBytes = header.syncedBytes;
    this.#crc = this.#format.readBodyCrc(this.#view, at, header);
    const body = this.#format.takeBody(this.#bytes, at, header, this.#base);
    const isWitness = header.syncedBytes === offset;
    return { kind: "valid", offset, end, type: header.type, body, bodyCrc: this.#crc, isWitness };
  }

  /** For inspection: skips to the next valid header, or the end, and resumes the CRC chain from there. */
  skipFault(): void {
    const end = this.endBytes;
    for (let at = this.#offset + RECORD_ALIGNMENT; at < end; at += RECORD_ALIGNMENT) {
      const header = this.#readHeader(at);
      if (header === undefined || header.syncedBytes < this.#syncedBytes) continue;
      this.#offset = at;
      this.#crc = header.previousCrc;
      return;
    }
    this.#offset = end;
  }

  /**
   * Moves the window over the file range [`from`, `to`), as far as it exists. Returns `from` relative to the
   * window.
   */
  #load(from: number, to: number): number {
    if (from < this.#base || Math.min(to, this.#sizeBytes) > this.#base + this.#bytes.length) {
      // Also load the next record's header. Otherwise the start of each large record would be read twice:
      // once for its header, and again with its body.
      const wantedBytes = Math.max(WINDOW_BYTES, to - from + RECORD_HEADER_BYTES);
      this.#bytes = new Uint8Array(Math.max(0, Math.min(wantedBytes, this.#sizeBytes - from)));
      this.#view = new DataView(this.#bytes.buffer);
      this.#base = from;
      this.#file.read(from, this.#bytes);
    }
    return from - this.#base;
  }

  #readHeader(offset: number): RecordHeader | undefined {
    const at = this.#load(offset, offset + RECORD_HEADER_BYTES);
    return this.#format.readHeader(this.#bytes, this.#view, at, this.#base);
  }

  /**
   * The aligned offset from which the file holds only zeros. A record's last aligned word contains its end
   * marker.
   */
  #findUnusedSpace(): number {
    for (let to = this.#sizeBytes; to > FILE_HEADER_BYTES; to -= WINDOW_BYTES) {
      const from = Math.max(FILE_HEADER_BYTES, to - WINDOW_BYTES);
      const at = this.#load(from, to);
      const last = this.#bytes.subarray(at, at + to - from).findLastIndex((byte) => byte !== 0);
      if (last < 0) continue;
      return Math.min(Math.ceil((from + last + 1) / RECORD_ALIGNMENT) * RECORD_ALIGNMENT, this.#sizeBytes);
    }
    return FILE_HEADER_BYTES;
  }

  /**
   * Whether the next record must be the segment's initial hard state. A segment is published only after that
   * record is durable, so the record cannot be torn.
   */
  #expectsHardState(): boolean {
    return this.#offset === FILE_HEADER_BYTES && startsWithHardState(this.#header);
  }

  #validateHeader(header: RecordHeader): string | undefined {
    const { bodyBytes, syncedBytes, previousCrc } = header;
    if (bodyBytes < 1 || bodyBytes > MAX_BODY_BYTES) {
      return `record body must be 1 to ${MAX_BODY_BYTES} B, got ${bodyBytes} B`;
    }
    if (syncedBytes < this.#syncedBytes || syncedBytes > this.#offset) {
      return `synced offset must be ${this.#syncedBytes} to ${this.#offset}, got ${syncedBytes}`;
    }
    if (previousCrc !== this.#crc) {
      return "broken checksum chain: a record is missing or misplaced";
    }
    if (this.#expectsHardState() && header.type !== RECORD_TYPE.hardState) {
      return "the segment does not start with a hard state";
    }
  }

  #damaged(problem: string): RawRecord {
    return { kind: "fault", offset: this.#offset, fault: { kind: "damaged", problem } };
  }

  /**
   * Decides whether the invalid record at the current offset is a torn tail (a write that a power failure
   * interrupted) or damage to durable data, by rules (a) to (d) at the top of this file.
   *
   * @param end the record's end offset, or undefined if its header is invalid
   */
  #classifyFault(end: number | undefined): Fault {
    const offset = this.#offset;
    const what = end === undefined ? "record header" : "record";
    if (this.#validBytes !== undefined || this.#expectsHardState()) {
      const problem = (end ?? offset + RECORD_HEADER_BYTES) > this.#sizeBytes
        ? `unexpected end of file in the ${what}`
        : `${what} checksum mismatch`;
      return { kind: "damaged", problem };
    }
    const witness = this.#findWitness();
    if (witness !== undefined) {
      const problem = `${what} checksum mismatch; the record at byte ${witness} proves that it was durable`;
      return { kind: "damaged", problem };
    }
    const partEnd = end ?? offset + RECORD_HEADER_BYTES;
    if (partEnd > this.#sizeBytes) {
      return { kind: "torn", problem: `unexpected end of file in the ${what} at byte ${offset}` };
    }
    const missing = this.#findMissingSector(offset, partEnd);
    if (missing !== undefined) {
      return {
        kind: "torn",
        problem: `the sector at byte ${missing} of the ${what} at byte ${offset} is missing`,
      };
    }
    // The record runs into the zeros that were preallocated at the end of the file, so treat it as torn. A
    // write there can stop in the middle of a sector, and the file's size does not show that.
    if (partEnd > this.endBytes && partEnd < this.#sizeBytes) {
      return { kind: "torn", problem: `the ${what} at byte ${offset} ends in unused space` };
    }
    const problem = `${what} checksum mismatch with no missing sector`;
    return { kind: "damaged", problem };
  }

  /** Finds the first all-zero sector that overlaps [`from`, `to`), ignoring any bytes before `from`. */
  #findMissingSector(from: number, to: number): number | undefined {
    let start = from;
    while (start < to) {
      const sectorEnd = Math.floor(start / SECTOR_BYTES + 1) * SECTOR_BYTES;
      const at = this.#load(start, sectorEnd);
      if (this.#bytes.subarray(at, at + sectorEnd - start).every((byte) => byte === 0)) return start;
      start = sectorEnd;
    }
    return undefined;
  }

  /** The offset of the first later header whose `syncedBytes` exceeds the current offset. */
  #findWitness(): number | undefined {
    for (let at = this.#offset + RECORD_ALIGNMENT; at < this.endBytes; at += RECORD_ALIGNMENT) {
      const header = this.#readHeader(at);
      if (header !== undefined && header.syncedBytes > this.#offset) return at;
    }
    return undefined;
  }
}

/** Replays a segment into `content`, stopping at the first fault. */
export function replaySegment(
  reader: SegmentReader,
  content: LogContent,
  onEntry?: (entry: Entry, offset: number, end: number) => void,
): { readonly endBytes: number; readonly crc: number; readonly fault: Fault | undefined } {
  for (;;) {
    const { offset: endBytes, crc } = reader;
    const record = reader.next();
    if (record === undefined) return { endBytes, crc, fault: undefined };
    if (record.kind === "fault") return { endBytes, crc, fault: record.fault };
    if (record.isWitness) content.startBatch(endBytes, crc);
    const problem = content.add(record.type, record.body);
    if (problem !== undefined) return { endBytes, crc, fault: { kind: "damaged", problem } };
    const entry = record.type === RECORD_TYPE.entry ? content.log.entryAt(content.lastIndex) : undefined;
    if (entry !== undefined) onEntry?.(entry, record.offset, record.end);
  }
}
