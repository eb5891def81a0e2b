/**
 * A position up to which the log is known to be durable, and the line of text that stores one. `checkpoint`
 * and `lock` each hold such a line; `checkpoint.ts` explains why.
 *
 * ```
 * <owner> <segment> <offset> <crc> <CRC-32 of the text before this field and its space>
 * ```
 *
 * All numbers are decimal, and segment 0 means that there is no position yet.
 *
 * @module
 */
import { crc32 } from "../../packraft/mod.ts";
import { FILE_HEADER_BYTES } from "./file_header.ts";
import { type DiskTask, io } from "./disk_task.ts";

/**
 * The size of a line that stores a log position. Lines are padded to this size, so that overwriting one never
 * resizes its file, and is a single atomic sector write.
 */
const LINE_BYTES = 80;
const CRC_BYTES = 4;

/**
 * A place in the log's files: the end of a record whose fsync succeeded. It is not a log index, because Raft
 * may overwrite the entry at an index.
 */
export interface DurablePosition {
  /** The segment's sequence number. */
  readonly segment: number;
  readonly offset: number;
  /** The body CRC of the record that ends at `offset`. */
  readonly crc: number;
}

export interface PositionLine {
  /**
   * In the file `checkpoint`, that file's own identity (`FileSystem.identityOf`). In the file `lock`, the
   * holder's process id, or 0 after a clean shutdown.
   */
  readonly owner: number;
  readonly position: DurablePosition | undefined;
}

/** Whether `a` is later in the log than `b`. Any position is later than none. */
export function isAfter(a: DurablePosition | undefined, b: DurablePosition | undefined): boolean {
  if (a === undefined || b === undefined) return a !== undefined;
  return a.segment === b.segment ? a.offset > b.offset : a.segment > b.segment;
}

/**
 * Whether a segment has the record that `position` names.
 *
 * @param isFollowed whether another record must start there. A record's first byte is never zero.
 */
export function* hasRecordAt(
  segment: { read(offset: number, into: Uint8Array): number },
  { offset, crc }: DurablePosition,
  isFollowed = false,
): DiskTask<boolean> {
  const bytes = new Uint8Array(CRC_BYTES + (isFollowed ? 1 : 0));
  const count = yield* io(segment, "read", offset - CRC_BYTES, bytes);
  if (count < bytes.length || (isFollowed && bytes[CRC_BYTES] === 0)) return false;
  return offset === FILE_HEADER_BYTES || new DataView(bytes.buffer).getUint32(0) === crc;
}

export function encodePositionLine({ owner, position }: PositionLine): Uint8Array<ArrayBuffer> {
  const { segment = 0, offset = 0, crc = 0 } = position ?? {};
  const encoder = new TextEncoder();
  const fields = `${owner} ${segment} ${offset} ${crc}`;
  const line = `${fields} ${crc32(encoder.encode(fields))}`;
  return encoder.encode(`${line.padEnd(LINE_BYTES - 1)}\n`);
}

/** Returns undefined if the content is invalid. */
export function decodePositionLine(bytes: Uint8Array): PositionLine | undefined {
  if (bytes.length !== LINE_BYTES) return undefined;
  const [owner = 0, segment = 0, offset = 0, crc = 0] = new TextDecoder().decode(bytes).split(" ").map(
    Number,
  );
  const line = { owner, position: segment === 0 ? undefined : { segment, offset, crc } };
  // Encode the parsed line again and compare the bytes. That verifies the syntax, the checksum and the
  // padding.
  return encodePositionLine(line).every((byte, at) => byte === bytes[at]) ? line : undefined;
}
