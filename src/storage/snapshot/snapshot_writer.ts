/**
 * Writes a snapshot file page by page under a temporary name.
 *
 * @module
 */
import { ByteWriter, crc32 } from "../../../packraft/mod.ts";
import type { LogPosition } from "../../raft/mod.ts";
import { MAX_PAGE_BYTES, type SnapshotInfo, type SnapshotWriter } from "../durable_storage.ts";
import type { FileOwner } from "../file_header.ts";
import { beginPageCrc, encodeSnapshotHeader } from "./snapshot_format.ts";
import type { AtomicFile, DirectoryContext } from "../atomic_file.ts";
import type { DiskTask } from "../disk_task.ts";

/** Enough for most snapshots of a new cluster; the buffer grows on demand. */
const INITIAL_BUFFER_BYTES = 8 * 1024;

export interface SnapshotSettings extends DirectoryContext {
  readonly owner: FileOwner;
}

export class SnapshotFileWriter implements SnapshotWriter {
  readonly position: LogPosition;
  readonly #file: AtomicFile;
  /** Publishes the completed file unless a newer snapshot exists. Returns whichever is newest. */
  readonly #install: (info: SnapshotInfo, retainAfter: number) => DiskTask<SnapshotInfo>;
  readonly #onClose: () => void;
  readonly #buffer = new ByteWriter(INITIAL_BUFFER_BYTES);
  #crc = 0;
  #writtenBytes = 0;
  #isOpen = true;

  constructor(
    file: AtomicFile,
    owner: FileOwner,
    position: LogPosition,
    install: (info: SnapshotInfo, retainAfter: number) => DiskTask<SnapshotInfo>,
    onClose: () => void,
  ) {
    this.position = position;
    this.#install = install;
    this.#onClose = onClose;
    this.#buffer.raw(encodeSnapshotHeader({ owner, position }));
    this.#file = file;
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
  }

  *sync(): DiskTask {
    this.#requireOpen();
    yield* this.flush();
    yield* this.#file.sync();
  }

  *finish(retainAfter = Infinity): DiskTask<SnapshotInfo> {
    this.#requireOpen();
    this.#crc = beginPageCrc(0, this.#crc);
    this.#buffer.u32(0);
    this.#buffer.u32(this.#crc);
    this.#writtenBytes += 8;
    yield* this.flush();
    const info = { ...this.position, totalBytes: this.#writtenBytes, checksum: this.#crc };
    const installed = yield* this.#install(info, retainAfter);
    this.#close();
    return installed;
  }

  *abort(): DiskTask {
    if (!this.#isOpen) return;
    this.#close();
    yield* this.#file.discard();
  }

  *flush(): DiskTask {
    if (this.#buffer.length === 0) return;
    // If this append fails, for example on a full disk, part of it may have been written. The caller must
    // then abort the snapshot, and cannot retry.
    yield* this.#file.append(this.#buffer.view());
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
