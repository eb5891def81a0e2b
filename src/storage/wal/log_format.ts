/**
 * The log record format. Integers are big-endian; varints and entries use packraft's encoding. Records are
 * stored contiguously after the segment header (`segment_format.ts`).
 *
 * ```
 * record, aligned to 8 bytes
 *   0    3  magic f0 9d a7
 *   3    1  type: 1 hard state, 2 entry, 3 sealed, 4 mark
 *   4    4  body length, 1 to MAX_BODY_BYTES
 *   8    8  syncedBytes: the segment was durable up to this offset when the record was written
 *   16   4  body CRC of the previous record; for a segment's first record, the segment header's previousCrc
 *   20   4  CRC-32 of bytes 0 to 19, seeded with the directory id, the segment's sequence and the record's offset
 *   24   n  body
 *        p  zero padding to a multiple of 8
 *        4  end marker 5a a5 c3 3c
 *        4  body CRC: CRC-32 of the body, padding and end marker, seeded with the header CRC
 *
 * bodies (all integers are varints)
 *   hard state  currentTerm, votedFor, incarnation
 *               if incarnation is not 0: admissionTerm (0 if absent)
 *               if requiredLogEnd or suspicion is set: index and term of requiredLogEnd (0 and 0 if absent)
 *               if there is a suspicion: 1 for "rolledBack", or 2 for "forcedBootstrap" followed by firstVoteTerm
 *   entry       packraft's ENTRY; replaces the entry at its index and all later ones
 *   sealed      last index, then a mark's fields; written on clean shutdown, after everything else is durable
 *   mark        commitIndex (at most the last index before this record), then the wall-clock time in milliseconds;
 *               precedes each batch
 * ```
 *
 * A record is valid if both CRCs match, it contains the previous record's CRC, and its length, type and
 * `syncedBytes` are in range. Records thus form a chain across segments, and a missing or misplaced record is
 * detected at the next one. Recovery (`segment_reader.ts`) relies on two properties:
 *
 * 1. *Records cannot be forged.* The header CRC covers the offset, the segment and the secret directory id,
 *    so a record that is embedded in a client's value or copied elsewhere fails the check.
 * 2. *A written sector is never all zeros*, even if one byte is corrupted. Alignment ensures that a record's
 *    first sector contains its magic and its last sector the end marker. An interior sector could hold only a
 *    client's zeros, so it is whitened: the bytes at {@linkcode WHITENED_FROM} are XORed with the directory
 *    id. An all-zero sector therefore never reached the disk.
 *
 * @module
 */
import {
  ByteWriter,
  crc32,
  ENTRY,
  type Entry,
  MAX_ENTRY_DATA_BYTES,
  MAX_HEADERS_BYTES,
} from "../../../packraft/mod.ts";
import type { HardState } from "../../raft/mod.ts";
import { DIRECTORY_ID_BYTES, SECTOR_BYTES, writeU64 } from "../file_header.ts";

/**
 * The offset within a sector of the bytes that are whitened: XORed with the directory id, so that a written
 * sector is never all zeros. It is far enough from both ends to avoid record headers and end markers.
 */
export const WHITENED_FROM = 256;

export const RECORD_HEADER_BYTES = 24;
const HEADER_CRC_OFFSET = 20;
const RECORD_TRAILER_BYTES = 8;
export const RECORD_ALIGNMENT = 8;
/** The largest entry's data and headers, plus its index, term, kind and lengths. */
export const MAX_BODY_BYTES = MAX_ENTRY_DATA_BYTES + MAX_HEADERS_BYTES + 32;

export const RECORD_TYPE = { hardState: 1, entry: 2, sealed: 3, mark: 4 } as const;
export const SUSPICION_KIND = { rolledBack: 1, forcedBootstrap: 2 } as const;
/** The first word of a record without its type byte. */
const RECORD_MAGIC = 0xf09da700;
const END_MARK = 0x5aa5c33c;

export interface RecordHeader {
  readonly type: number;
  readonly bodyBytes: number;
  readonly syncedBytes: number;
  readonly previousCrc: number;
  readonly crc: number;
}

/** Metadata written before each batch. */
export interface Mark {
  readonly commitIndex: number;
  /** Wall-clock time, which is only shown to operators. */
  readonly writtenMs: number;
}

/** The header inputs that depend on a record's position in the log. */
export interface RecordPosition {
  readonly fileOffset: number;
  readonly syncedBytes: number;
  readonly previousCrc: number;
}

/** The size of a record on disk. */
export function recordBytes(bodyBytes: number): number {
  const unpadded = RECORD_HEADER_BYTES + bodyBytes + RECORD_TRAILER_BYTES;
  return Math.ceil(unpadded / RECORD_ALIGNMENT) * RECORD_ALIGNMENT;
}

/** Encodes and validates one segment's records. Each `write` method returns the record's body CRC. */
export class RecordFormat {
  readonly #directoryId: Uint8Array;
  readonly #seed: number;

  constructor(directoryId: Uint8Array, sequence: number) {
    this.#directoryId = directoryId;
    const writer = new ByteWriter(8);
    writeU64(writer, sequence);
    this.#seed = crc32(writer.view(), crc32(directoryId));
  }

  writeHardState(writer: ByteWriter, position: RecordPosition, state: HardState): number {
    const start = startRecord(writer, position, RECORD_TYPE.hardState);
    writer.varint(state.currentTerm);
    writer.varint(state.votedFor);
    writer.varint(state.incarnation ?? 0);
    if (state.incarnation) writer.varint(state.admissionTerm ?? 0);
    const { requiredLogEnd, suspicion } = state;
    if (requiredLogEnd !== undefined || suspicion !== undefined) {
      writer.varint(requiredLogEnd?.index ?? 0);
      writer.varint(requiredLogEnd?.term ?? 0);
    }
    if (suspicion !== undefined) writer.varint(SUSPICION_KIND[suspicion.kind]);
    if (suspicion?.kind === "forcedBootstrap") writer.varint(suspicion.firstVoteTerm);
    return this.#finish(writer, start, position.fileOffset);
  }

  writeEntry(writer: ByteWriter, position: RecordPosition, entry: Entry): number {
    const start = startRecord(writer, position, RECORD_TYPE.entry);
    ENTRY.write(writer, entry);
    return this.#finish(writer, start, position.fileOffset);
  }

  writeSealed(writer: ByteWriter, position: RecordPosition, lastIndex: number, mark: Mark): number {
    const start = startRecord(writer, position, RECORD_TYPE.sealed);
    writer.varint(lastIndex);
    writeMarkBody(writer, mark);
    return this.#finish(writer, start, position.fileOffset);
  }

  writeMark(writer: ByteWriter, position: RecordPosition, mark: Mark): number {
    const start = startRecord(writer, position, RECORD_TYPE.mark);
    writeMarkBody(writer, mark);
    return this.#finish(writer, start, position.fileOffset);
  }

  /**
   * Returns the header at `offset`, or undefined if its magic or CRC is wrong. A match proves that the header
   * was written at this position; the caller must still range-check its fields.
   *
   * @param base the file offset of `bytes[0]`
   */
  readHeader(bytes: Uint8Array, view: DataView, offset: number, base = 0): RecordHeader | undefined {
    if (offset + RECORD_HEADER_BYTES > bytes.length) return undefined;
    const word = view.getUint32(offset);
    if ((word & 0xffffff00) >>> 0 !== RECORD_MAGIC) return undefined;
    const crc = view.getUint32(offset + HEADER_CRC_OFFSET);
    if (crc !== crc32(bytes, this.#seedAt(base + offset), offset, offset + HEADER_CRC_OFFSET)) {
      return undefined;
    }
    return {
      type: word & 0xff,
      bodyBytes: view.getUint32(offset + 4),
      syncedBytes: view.getUint32(offset + 8) * 2 ** 32 + view.getUint32(offset + 12),
      previousCrc: view.getUint32(offset + 16),
      crc,
    };
  }

  /** Returns the body CRC that is stored in the record at `offset`. The record must lie within `view`. */
  readBodyCrc(view: DataView, offset: number, header: RecordHeader): number {
    return view.getUint32(offset + recordBytes(header.bodyBytes) - 4);
  }

  /** Verifies the body CRC. The record must lie within `bytes`. */
  isBodyIntact(bytes: Uint8Array, view: DataView, offset: number, header: RecordHeader): boolean {
    const crcOffset = offset + recordBytes(header.bodyBytes) - 4;
    return this.readBodyCrc(view, offset, header) ===
      crc32(bytes, header.crc, offset + RECORD_HEADER_BYTES, crcOffset);
  }

  /**
   * Returns a view of an intact record's body. Undoes the whitening (the XOR with the directory id) in place,
   * so a record can be taken only once.
   */
  takeBody(bytes: Uint8Array, offset: number, header: RecordHeader, base = 0): Uint8Array {
    const start = offset + RECORD_HEADER_BYTES;
    const end = offset + recordBytes(header.bodyBytes);
    this.#whiten(bytes, base + offset, base + end, base);
    return bytes.subarray(start, start + header.bodyBytes);
  }

  /** Completes the record at `start` after its body has been written. Returns the body CRC. */
  #finish(writer: ByteWriter, start: number, fileOffset: number): number {
    const bodyStart = start + RECORD_HEADER_BYTES;
    const bodyBytes = writer.length - bodyStart;
    if (bodyBytes < 1 || bodyBytes > MAX_BODY_BYTES) {
      throw new RangeError(`record body must be 1 to ${MAX_BODY_BYTES} B, got ${bodyBytes} B`);
    }
    const endBytes = recordBytes(bodyBytes);
    writer.zeros(endBytes - RECORD_TRAILER_BYTES - RECORD_HEADER_BYTES - bodyBytes);
    writer.u32(END_MARK);
    if (hasWhitened(fileOffset, fileOffset + endBytes)) {
      this.#whiten(writer.view(), fileOffset, fileOffset + endBytes, fileOffset - start);
    }
    writer.patchU32(start + 4, bodyBytes);
    const headerCrc = writer.crc32(start, start + HEADER_CRC_OFFSET, this.#seedAt(fileOffset));
    writer.patchU32(start + HEADER_CRC_OFFSET, headerCrc);
    const bodyCrc = writer.crc32(bodyStart, writer.length, headerCrc);
    writer.u32(bodyCrc);
    return bodyCrc;
  }

  /**
   * Returns the seed of the header CRC for a record at `fileOffset`. Distinct seeds give distinct CRCs, so
   * identical headers at different offsets (within 32 GiB) never match.
   */
  #seedAt(fileOffset: number): number {
    return (this.#seed + fileOffset / RECORD_ALIGNMENT) >>> 0;
  }

  /**
   * XORs the directory id into each full sector in the file range [`from`, `end`), so that no written sector
   * is all zeros. The operation is its own inverse. `base` is the file offset of `bytes[0]`.
   */
  #whiten(bytes: Uint8Array, from: number, end: number, base: number): void {
    for (let sector = firstSectorFrom(from); sector + SECTOR_BYTES <= end; sector += SECTOR_BYTES) {
      const at = sector + WHITENED_FROM - base;
      for (let i = 0; i < DIRECTORY_ID_BYTES; i++) {
        bytes[at + i] = (bytes[at + i] ?? 0) ^ (this.#directoryId[i] ?? 0);
      }
    }
  }
}

function writeMarkBody(writer: ByteWriter, { commitIndex, writtenMs }: Mark): void {
  writer.varint(commitIndex);
  writer.varint(writtenMs);
}

/** Writes a record header with placeholders. Returns its offset in the writer. */
function startRecord(writer: ByteWriter, position: RecordPosition, type: number): number {
  const start = writer.length;
  writer.u32(RECORD_MAGIC + type);
  writer.u32(0); // body length, patched later
  writeU64(writer, position.syncedBytes);
  writer.u32(position.previousCrc);
  writer.u32(0); // header CRC, patched later
  return start;
}

/** Whether the file range [`from`, `end`) contains a full sector. */
function hasWhitened(from: number, end: number): boolean {
  return firstSectorFrom(from) + SECTOR_BYTES <= end;
}

function firstSectorFrom(offset: number): number {
  return Math.ceil(offset / SECTOR_BYTES) * SECTOR_BYTES;
}
