/**
 * The snapshot file format. Integers are big-endian.
 *
 * ```
 * header, 512 bytes
 *   0   48  common fields (`file_header.ts`); magic "draftysn"
 *   48   8  last included index
 *   56   8  last included term; followed by the common strings
 *
 * body, from offset 512: identical on all nodes, and the part that is sent to peers
 *   pages:  4  payload length, 1 to MAX_PAGE_BYTES
 *           4  CRC-32 of the length and payload, seeded with the previous page's CRC (0 for the first)
 *           n  payload, produced by the state machine
 *   end:    4  zero
 *           4  CRC-32 of that zero, seeded the same way: the checksum of the whole body
 * ```
 *
 * The chained CRCs cover every byte and detect missing, duplicated or reordered pages. The terminator detects
 * truncation.
 *
 * @module
 */
import { crc32 } from "../../../packraft/mod.ts";
import type { LogPosition } from "../../raft/mod.ts";
import {
  type DecodedHeader,
  decodeFileHeader,
  encodeFileHeader,
  type FileOwner,
  formatFileNumber,
  readU64,
  writeU64,
} from "../file_header.ts";

const MAGIC = "draftysn";
const NAME = /^snapshot-(\d{16})\.pack$/;

/**
 * The size of a snapshot page's length and CRC fields. The terminator after the last page has this size too.
 */
export const PAGE_HEADER_BYTES = 8;

export interface SnapshotHeader {
  readonly owner: FileOwner;
  readonly position: LogPosition;
}

export function snapshotName(index: number): string {
  return `snapshot-${formatFileNumber(index)}.pack`;
}

/** Returns the index, or undefined if `name` is not a snapshot file name. */
export function snapshotIndex(name: string): number | undefined {
  const index = Number(NAME.exec(name)?.[1] ?? 0);
  return index > 0 ? index : undefined;
}

export function encodeSnapshotHeader({ owner, position }: SnapshotHeader): Uint8Array<ArrayBuffer> {
  return encodeFileHeader(MAGIC, owner, (writer) => {
    writeU64(writer, position.index);
    writeU64(writer, position.term);
  });
}

/** `bytes` is a prefix of the file, of any length. */
export function decodeSnapshotHeader(bytes: Uint8Array): DecodedHeader<SnapshotHeader> {
  return decodeFileHeader(bytes, MAGIC, (reader) => {
    const index = readU64(reader);
    return { position: { index, term: readU64(reader) } };
  });
}

const lengthBytes = new Uint8Array(4);
const lengthView = new DataView(lengthBytes.buffer);

/** The CRC of a page's length field, which seeds the CRC of its payload. */
export function beginPageCrc(payloadBytes: number, previousCrc: number): number {
  lengthView.setUint32(0, payloadBytes);
  return crc32(lengthBytes, previousCrc);
}
