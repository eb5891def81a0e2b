/**
 * A backup is a snapshot file (`snapshot_format.ts`) that belongs to no data directory: its directory id is
 * zero.
 *
 * @module
 */
import { ByteWriter, crc32 } from "../../../packraft/mod.ts";
import type { LogPosition } from "../../raft/mod.ts";
import { DIRECTORY_ID_BYTES, FILE_HEADER_BYTES, type FileOwner, FORMAT_VERSION } from "../file_header.ts";
import type { ReadFile } from "../file_system.ts";
import {
  beginPageCrc,
  decodeSnapshotHeader,
  encodeSnapshotHeader,
  PAGE_HEADER_BYTES,
  type SnapshotHeader,
} from "./snapshot_format.ts";
import { SnapshotDamage } from "./snapshot_reader.ts";

/**
 * The largest chunk of a backup that is yielded at a time. A snapshot page can be larger than a response may
 * carry.
 */
const MAX_CHUNK_BYTES = 256 * 1024;

/** Yields the file's bytes, pulling pages on demand. */
export function* encodeBackup(
  source: Omit<FileOwner, "directoryId" | "lockIdentity">,
  position: LogPosition,
  pages: Iterable<Uint8Array>,
): Generator<Uint8Array> {
  const owner = { ...source, directoryId: new Uint8Array(DIRECTORY_ID_BYTES), lockIdentity: 0 };
  yield encodeSnapshotHeader({ owner, position });
  let crc = 0;
  for (const page of pages) {
    crc = crc32(page, beginPageCrc(page.length, crc));
    yield encodePageHeader(page.length, crc);
    for (let at = 0; at < page.length; at += MAX_CHUNK_BYTES) yield page.subarray(at, at + MAX_CHUNK_BYTES);
  }
  yield encodePageHeader(0, beginPageCrc(0, crc));
}

function encodePageHeader(payloadBytes: number, crc: number): Uint8Array {
  const writer = new ByteWriter(PAGE_HEADER_BYTES);
  writer.u32(payloadBytes);
  writer.u32(crc);
  return writer.view();
}

/** @throws SnapshotDamage */
export function readBackupHeader(file: ReadFile): SnapshotHeader {
  const bytes = new Uint8Array(FILE_HEADER_BYTES);
  const decoded = decodeSnapshotHeader(bytes.subarray(0, file.read(0, bytes)));
  if (decoded.kind === "valid") return decoded.header;
  throw new SnapshotDamage(
    0,
    decoded.kind === "invalid"
      ? decoded.problem
      : `format version ${decoded.version}, but this build reads version ${FORMAT_VERSION}`,
  );
}
