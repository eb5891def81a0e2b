/**
 * The header format of a log segment. Records are specified in `log_format.ts`.
 *
 * ```
 *   0   48  common fields (`file_header.ts`); magic "drafty\r\n"
 *   48   8  sequence: starts at 1 and increases with each segment, normally by 1
 *   56   8  firstIndex: the next log index at the previous segment's valid end
 *   64   8  baseTerm: the term of the entry before firstIndex, or 0 if there is none
 *   72   8  previousSequence: the previous segment, or 0 if the log starts here
 *   80   8  previousBytes: the valid length of the previous segment
 *   88   4  previousCrc: the body CRC of its last record, or 0 if it has none; followed by the common strings
 * ```
 *
 * Segments form a chain that ends at the highest sequence. Each header certifies that the previous segment
 * was durable up to `previousBytes`, and invalidates the rest of it. Anything outside the chain is obsolete.
 * Rotation, repair and a log reset after a snapshot are therefore all the same operation: one atomic rename.
 *
 * @module
 */
import {
  type DecodedHeader,
  decodeFileHeader,
  encodeFileHeader,
  FILE_HEADER_BYTES,
  type FileOwner,
  formatFileNumber,
  readU64,
  writeU64,
} from "../file_header.ts";

const MAGIC = "drafty\r\n";
const NAME = /^log-(\d{16})\.pack$/;

export interface SegmentHeader {
  readonly owner: FileOwner;
  readonly sequence: number;
  readonly firstIndex: number;
  readonly baseTerm: number;
  readonly previousSequence: number;
  readonly previousBytes: number;
  readonly previousCrc: number;
}

export function segmentName(sequence: number): string {
  return `log-${formatFileNumber(sequence)}.pack`;
}

/** Returns the sequence, or undefined if `name` is not a segment file name. */
export function segmentSequence(name: string): number | undefined {
  const sequence = Number(NAME.exec(name)?.[1] ?? 0);
  return sequence > 0 ? sequence : undefined;
}

export function encodeSegmentHeader(header: SegmentHeader): Uint8Array<ArrayBuffer> {
  return encodeFileHeader(MAGIC, header.owner, (writer) => {
    writeU64(writer, header.sequence);
    writeU64(writer, header.firstIndex);
    writeU64(writer, header.baseTerm);
    writeU64(writer, header.previousSequence);
    writeU64(writer, header.previousBytes);
    writer.u32(header.previousCrc);
  });
}

/** `bytes` is a prefix of the file, of any length. */
export function decodeSegmentHeader(bytes: Uint8Array): DecodedHeader<SegmentHeader> {
  return decodeFileHeader(bytes, MAGIC, (reader) => ({
    sequence: readU64(reader),
    firstIndex: readU64(reader),
    baseTerm: readU64(reader),
    previousSequence: readU64(reader),
    previousBytes: readU64(reader),
    previousCrc: reader.u32(),
  }));
}

/** Returns the problem if a header with a valid checksum is inconsistent with itself or its file name. */
export function validateSegmentHeader(header: SegmentHeader, sequence: number): string | undefined {
  if (header.sequence !== sequence) {
    return `segment sequence mismatch: ${sequence} in the file name, ${header.sequence} in the header`;
  }
  if (header.previousSequence >= sequence) {
    return `segment ${sequence} cannot follow segment ${header.previousSequence}`;
  }
  if (header.firstIndex < 1) return "the first index is 0";
  if (header.previousSequence > 0 && header.previousBytes < FILE_HEADER_BYTES) {
    return `segment ${header.previousSequence} cannot end at byte ${header.previousBytes}`;
  }
}

/**
 * Every segment except a directory's first starts with a hard state, which is durable before the segment is
 * published.
 */
export function startsWithHardState({ sequence, firstIndex }: SegmentHeader): boolean {
  return sequence > 1 || firstIndex > 1;
}
