/**
 * The header shared by segments and snapshots. It identifies the file's type and owner, and fills the first
 * sector, so that writing a record never touches it.
 *
 * ```
 *   0    8  magic: the file type
 *   8    2  format version
 *   10   6  zero
 *   16  16  directory id: random, generated when the directory is created, never sent over the network
 *   32   8  node id
 *   40   8  lock identity: distinguishes the directory's lock file from a copy; 0 if unknown
 *   48      fields specific to the file type
 *   then    three UTF-8 strings, each prefixed by a 1-byte length: cluster id, cluster uid (empty until known to be
 *           committed) and state machine name; then zero padding
 *   508  4  CRC-32 of bytes 0 to 507
 * ```
 *
 * The offsets of the magic, the version and the CRC are the same in every format version.
 *
 * @module
 */
import {
  ByteReader,
  ByteWriter,
  crc32,
  MAX_CLUSTER_ID_BYTES,
  MAX_CLUSTER_UID_BYTES,
  MAX_MACHINE_NAME_BYTES,
  PackraftError,
} from "../../packraft/mod.ts";

/** The version that this build writes, and the only one that it reads. */
export const FORMAT_VERSION = 6;
/** The unit of atomic disk writes. */
export const SECTOR_BYTES = 512;
export const FILE_HEADER_BYTES = SECTOR_BYTES;
export const DIRECTORY_ID_BYTES = 16;

const VERSION_OFFSET = 8;
const OWNER_OFFSET = 16;
const CRC_OFFSET = FILE_HEADER_BYTES - 4;

export interface FileOwner {
  readonly clusterId: string;
  /** Distinguishes clusters with the same name; empty if unknown. */
  readonly clusterUid: string;
  /** The state machine's name; empty if it was unknown when the file was created. */
  readonly machineName: string;
  /** At least 1. */
  readonly node: number;
  /** {@linkcode DIRECTORY_ID_BYTES} random bytes. */
  readonly directoryId: Uint8Array;
  /** The lock file's `FileSystem.identityOf`, or 0 if unknown. */
  readonly lockIdentity: number;
}

export type DecodedHeader<Header> =
  | { readonly kind: "valid"; readonly header: Header }
  | { readonly kind: "otherVersion"; readonly version: number }
  | { readonly kind: "invalid"; readonly problem: string };

/** `writeExtra` writes the fields specific to the file type. */
export function encodeFileHeader(
  magic: string,
  owner: FileOwner,
  writeExtra: (writer: ByteWriter) => void,
): Uint8Array<ArrayBuffer> {
  if (owner.directoryId.length !== DIRECTORY_ID_BYTES) {
    throw new RangeError(`directory id must be ${DIRECTORY_ID_BYTES} B, got ${owner.directoryId.length} B`);
  }
  const writer = new ByteWriter(FILE_HEADER_BYTES);
  writer.raw(magicBytes(magic));
  writer.u16(FORMAT_VERSION);
  writer.zeros(6);
  writer.raw(owner.directoryId);
  writeU64(writer, owner.node);
  writeU64(writer, owner.lockIdentity);
  writeExtra(writer);
  writer.text(owner.clusterId, MAX_CLUSTER_ID_BYTES);
  writer.text(owner.clusterUid, MAX_CLUSTER_UID_BYTES);
  writer.text(owner.machineName, MAX_MACHINE_NAME_BYTES);
  writer.zeros(CRC_OFFSET - writer.length);
  writer.u32(crc32(writer.view()));
  return writer.take();
}

/**
 * @param bytes a prefix of the file, of any length
 * @param readExtra reads the fields specific to the file type
 */
export function decodeFileHeader<Extra>(
  bytes: Uint8Array,
  magic: string,
  readExtra: (reader: ByteReader) => Extra,
): DecodedHeader<Extra & { readonly owner: FileOwner }> {
  if (bytes.length < FILE_HEADER_BYTES) {
    return invalid(`truncated file header: ${bytes.length} of ${FILE_HEADER_BYTES} B`);
  }
  if (magicBytes(magic).some((byte, at) => bytes[at] !== byte)) {
    return invalid("invalid magic bytes");
  }
  const view = new DataView(bytes.buffer, bytes.byteOffset, FILE_HEADER_BYTES);
  if (view.getUint32(CRC_OFFSET) !== crc32(bytes.subarray(0, CRC_OFFSET))) {
    return invalid("file header checksum mismatch");
  }
  const version = view.getUint16(VERSION_OFFSET);
  if (version !== FORMAT_VERSION) return { kind: "otherVersion", version };
  try {
    const reader = new ByteReader(bytes.subarray(OWNER_OFFSET, CRC_OFFSET));
    const directoryId = reader.raw(DIRECTORY_ID_BYTES).slice();
    const node = readU64(reader);
    const lockIdentity = readU64(reader);
    const extra = readExtra(reader);
    const clusterId = reader.text(MAX_CLUSTER_ID_BYTES);
    const clusterUid = reader.text(MAX_CLUSTER_UID_BYTES);
    const machineName = reader.text(MAX_MACHINE_NAME_BYTES);
    const owner = { clusterId, clusterUid, machineName, node, directoryId, lockIdentity };
    return { kind: "valid", header: { ...extra, owner } };
  } catch (error) {
    if (error instanceof PackraftError) return invalid(error.message);
    throw error;
  }
}

export function writeU64(writer: ByteWriter, value: number): void {
  writer.u32(Math.floor(value / 2 ** 32));
  writer.u32(value >>> 0); // the low 32 bits, avoiding a slow floating-point modulo
}

/** Zero-pads so that file names sort numerically. */
export function formatFileNumber(number: number): string {
  return String(number).padStart(16, "0");
}

export function readU64(reader: ByteReader): number {
  return reader.u32() * 2 ** 32 + reader.u32();
}

function magicBytes(magic: string): Uint8Array {
  return new Uint8Array(magic.length).map((_, at) => magic.charCodeAt(at));
}

function invalid(problem: string): { readonly kind: "invalid"; readonly problem: string } {
  return { kind: "invalid", problem };
}
