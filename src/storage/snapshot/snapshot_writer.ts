/**
 * Writes a snapshot file page by page under a temporary name.
 *
 * @module
 */
import { ByteWriter, crc32 } from "../../../packraft/mod.ts";
import type { LogPosition } from "../../raft/mod.ts";
import { MAX_PAGE_BYTES, type SnapshotInfo, type SnapshotWriter } from "../durable_storage.ts";
import type { FileOwner } from "../file_header.ts";
import { beginPageCrc, encodeSnapshotHeader, snapshotName } from "./snapshot_format.ts";
import { AtomicFile, type DirectoryContext } from "../atomic_file.ts";

/** Small pages are buffered up to this size. */
const FLUSH_BYTES = 256 * 1024;
/** Enough for most snapshots of a new cluster; the buffer grows on demand. */
const INITIAL_BUFFER_BYTES = 8 * 1024;

export interface SnapshotSettings extends DirectoryContext {
  readonly owner: FileOwner;
}

export class SnapshotFileWriter implements SnapshotWriter {
  readonly position: LogPosition;
  readonly #file: AtomicFile;
  /** Publishes the completed file unless a newer snapshot exists. Returns whichever is newest. */
  readonly #install: (info: SnapshotInfo, file: AtomicFile, retainAfter: number) => SnapshotInfo;
  readonly #onClose: () => void;
  readonly #buffer = new ByteWriter(INITIAL_BUFFER_BYTES);
  #crc = 0;
  #writtenBytes = 0;
  #isOpen = true;

  constructor(
    settings: SnapshotSettings,
    position: LogPosition,
    install: (info: SnapshotInfo, file: AtomicFile, retainAfter: number) => SnapshotInfo,
    onClose: () => void,
  ) {
    const { owner } = settings;
    this.position = position;
    this.#install = install;
    this.#onClose = onClose;
    this.#buffer.raw(encodeSnapshotHeader({ owner, position }));
    this.#file = new AtomicFile(settings, snapshotName(position.index));
  }

  get writtenBytes(): number {
    return this.#writtenBytes;
  }

  write(page: Uint8Array): void {
    this.#requireOpen();
    if (page.length < 1 || page.length > MAX_PAGE_BYTES) {
      throw new RangeError(`page size must be 1 to ${MAX_PAGE_BYTES} B, got ${page.length} B`);
    }
    this.#crc = crc32(page, beginPageCrc(page.length, this.#crc));
    this.#buffer.u32(page.length);
    this.#buffer.u32(this.#crc);
    this.#buffer.raw(page);
    this.#writtenBytes += 8 + page.length;
    if (this.#buffer.length >= FLUSH_BYTES) this.#flush();
  }

  sync(): void {
    this.#requireOpen();
    this.#flush();
    this.#file.sync();
  }

  finish(retainAfter = Infinity): SnapshotInfo {
    this.#requireOpen();
    this.#crc = beginPageCrc(0, this.#crc);
    this.#buffer.u32(0);
    this.#buffer.u32(this.#crc);
    this.#writtenBytes += 8;
    this.#flush();
    const info = { ...this.position, totalBytes: this.#writtenBytes, checksum: this.#crc };
    const installed = this.#install(info, this.#file, retainAfter);
    this.#close();
    return installed;
  }

  abort(): void {
    if (!this.#isOpen) return;
    this.#close();
    this.#file.discard();
  }

  #flush(): void {
    if (this.#buffer.length === 0) return;
    // A blocked append may be partial, so the caller can only abort.
    this.#file.append(this.#buffer.view());
    this.#buffer.reset();
  }

  #close(): void {
    this.#isOpen = false;
    this.#onClose();
  }

  #requireOpen(): void {
    if (!this.#isOpen) throw new Error(`${this.#file.path}: the snapshot is closed`);
  }
}
