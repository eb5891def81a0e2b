/**
 * Streams a peer's snapshot to disk, validating it as it arrives.
 *
 * @module
 */
import type { RestorableState, SnapshotInfo, SnapshotReceiver } from "../durable_storage.ts";
import { BadSnapshotError } from "../errors.ts";
import { PageCheck } from "./page_check.ts";
import { encodeSnapshotHeader, snapshotName } from "./snapshot_format.ts";
import type { SnapshotSettings } from "./snapshot_writer.ts";
import { AtomicFile } from "../atomic_file.ts";

/** Fsync after this many bytes, to keep the final fsync short. */
const SYNC_BYTES = 4 * 1024 * 1024;

/** Publishes a received file as the newest snapshot. */
export type InstallReceived = (
  info: SnapshotInfo,
  file: AtomicFile,
  state: RestorableState,
  keepsLog: boolean,
) => void;

export class SnapshotFileReceiver implements SnapshotReceiver {
  readonly info: SnapshotInfo;
  readonly #file: AtomicFile;
  readonly #install: InstallReceived;
  readonly #onClose: () => void;
  readonly #check = new PageCheck();
  #unsyncedBytes = 0;
  #isOpen = true;

  constructor(settings: SnapshotSettings, info: SnapshotInfo, install: InstallReceived, onClose: () => void) {
    const { owner } = settings;
    this.info = info;
    this.#install = install;
    this.#onClose = onClose;
    // Must not collide with a local snapshot in progress at the same index.
    const suffix = ".received.tmp";
    this.#file = new AtomicFile(settings, snapshotName(info.index), suffix);
    try {
      this.#file.append(encodeSnapshotHeader({ owner, position: info }));
    } catch (error) {
      this.#file.discard();
      throw error;
    }
  }

  get receivedBytes(): number {
    return this.#check.totalBytes;
  }

  write(data: Uint8Array): void {
    this.#requireOpen();
    if (this.receivedBytes + data.length > this.info.totalBytes) {
      const count = this.receivedBytes + data.length;
      throw new BadSnapshotError(
        `snapshot too long: received ${count} B, expected ${this.info.totalBytes} B`,
      );
    }
    this.#check.push(data);
    this.#file.append(data);
    this.#unsyncedBytes += data.length;
    if (this.#unsyncedBytes < SYNC_BYTES) return;
    this.#file.sync();
    this.#unsyncedBytes = 0;
  }

  finish(state: RestorableState, keepsLog: boolean): void {
    this.#requireOpen();
    const { totalBytes, checksum } = this.info;
    if (!this.#check.isComplete || this.receivedBytes !== totalBytes) {
      throw new BadSnapshotError(`incomplete snapshot: received ${this.receivedBytes} of ${totalBytes} B`);
    }
    if (this.#check.checksum !== checksum) {
      throw new BadSnapshotError(
        `snapshot checksum mismatch: expected ${checksum}, got ${this.#check.checksum}`,
      );
    }
    this.#install(this.info, this.#file, state, keepsLog);
    this.#close();
  }

  abort(): void {
    if (!this.#isOpen) return;
    this.#close();
    this.#file.discard();
  }

  #close(): void {
    this.#isOpen = false;
    this.#onClose();
  }

  #requireOpen(): void {
    if (!this.#isOpen) throw new Error(`${this.#file.path}: the snapshot is closed`);
  }
}
