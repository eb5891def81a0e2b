/**
 * Streams a peer's snapshot to disk, validating it as it arrives.
 *
 * @module
 */
import type { RestorableState, SnapshotInfo, SnapshotReceiver } from "../durable_storage.ts";
import { BadSnapshotError } from "../errors.ts";
import { PageCheck } from "./page_check.ts";
import type { AtomicFile } from "../atomic_file.ts";
import type { DiskTask } from "../disk_task.ts";

/** The steps that install the received file as the newest snapshot. */
type Installation = Pick<SnapshotReceiver, "verify" | "restore" | "publish" | "compactLog">;

export class SnapshotFileReceiver implements SnapshotReceiver {
  readonly info: SnapshotInfo;
  readonly #file: AtomicFile;
  readonly #installation: Installation;
  readonly #onClose: () => void;
  readonly #check = new PageCheck();
  #isOpen = true;
  #isLoaded = false;

  /** @param file the temporary file, to which the snapshot's file header has already been written */
  constructor(file: AtomicFile, info: SnapshotInfo, installation: Installation, onClose: () => void) {
    this.#file = file;
    this.info = info;
    this.#installation = installation;
    this.#onClose = onClose;
  }

  get receivedBytes(): number {
    return this.#check.totalBytes;
  }

  *write(data: Uint8Array): DiskTask {
    this.#requireOpen();
    if (this.receivedBytes + data.length > this.info.totalBytes) {
      const count = this.receivedBytes + data.length;
      throw new BadSnapshotError(
        `snapshot too long: received ${count} B, expected ${this.info.totalBytes} B`,
      );
    }
    this.#check.push(data);
    yield* this.#file.append(data);
  }

  *verify(): DiskTask {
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
    yield* this.#installation.verify();
  }

  restore(state: RestorableState): void {
    this.#installation.restore(state);
    this.#isLoaded = true;
  }

  *publish(): DiskTask {
    if (!this.#isLoaded) throw new Error(`${this.#file.path}: the snapshot has not been loaded`);
    yield* this.#installation.publish();
    this.#close();
  }

  compactLog(keepsLog: boolean): DiskTask {
    return this.#installation.compactLog(keepsLog);
  }

  *abort(): DiskTask {
    if (!this.#isOpen) return;
    this.#close();
    yield* this.#file.discard();
  }

  #close(): void {
    this.#isOpen = false;
    this.#onClose();
  }

  #requireOpen(): void {
    if (!this.#isOpen) throw new Error(`${this.#file.path}: the snapshot is closed`);
  }
}
