/**
 * The replica's storage interface: an append-only log, and snapshots that replace its prefix. `DataDirectory`
 * implements it, and the simulator wraps it.
 *
 * A snapshot is stored and sent as a sequence of *pages* of at most {@linkcode MAX_PAGE_BYTES}. The state
 * machine produces them; storage checksums them and treats them as opaque.
 *
 * Tasks marked *exclusive* change the log or the set of published files, and must run one at a time. Others
 * may run concurrently with them, but only one at a time per writer, reader or receiver.
 *
 * @module
 */
import { MAX_PAGE_BYTES } from "../../packraft/mod.ts";
import type { Entry, LogPosition, Persist, Recovered } from "../raft/mod.ts";
import type { DiskTask } from "./disk_task.ts";

export { MAX_PAGE_BYTES };

/** Identifies a snapshot. */
export interface SnapshotInfo extends LogPosition {
  /** The size of the body, which is the part sent to peers. */
  readonly totalBytes: number;
  /** The checksum of the snapshot's body. */
  readonly checksum: number;
}

/** A state that can be replaced as a whole. */
export interface RestorableState {
  /** If set, a directory written by another state machine is rejected. */
  readonly machineName?: string;
  /**
   * Replaces the state with the contents of `pages`; no pages means the initial state. If the iterator
   * throws, the partial state is discarded and the error propagates.
   */
  restore(pages: Iterable<Uint8Array>): void;
}

/** Writes a snapshot page by page. Any method may throw StorageIoError or StorageBlockedError. */
export interface SnapshotWriter {
  readonly position: LogPosition;
  readonly writtenBytes: number;
  /** Copies a page to the write buffer. */
  write(page: Uint8Array): void;
  /** Writes the buffered pages. */
  flush(): DiskTask;
  /** Flushes and fsyncs the pages so far, so that `finish` does not delay the log for long. */
  sync(): DiskTask;
  /**
   * Durably publishes the snapshot and removes the log segments that it covers. Segments with entries after
   * `retainAfter` are kept until the next snapshot. Exclusive.
   */
  finish(retainAfter?: number): DiskTask<SnapshotInfo>;
  /** Removes the partial file. */
  abort(): DiskTask;
}

/** Reads a snapshot's body, even after a newer snapshot has replaced it. */
export interface SnapshotReader {
  readonly info: SnapshotInfo;
  /** Returns fewer than `maxBytes` only at the end of the body. May throw SnapshotDamage. */
  read(offset: number, maxBytes: number): DiskTask<Uint8Array>;
  close(): DiskTask;
}

/** Receives a peer's snapshot as in-order chunks of any size. */
export interface SnapshotReceiver {
  readonly info: SnapshotInfo;
  /** The offset of the next chunk. */
  readonly receivedBytes: number;
  /** Appends the next chunk. Throws BadSnapshotError if it is invalid. */
  write(data: Uint8Array): DiskTask;
  /**
   * Checks the complete file and fsyncs it, under its temporary name. Exclusive.
   *
   * @throws BadSnapshotError or StorageBlockedError; nothing has changed
   */
  verify(): DiskTask;
  /** Restores `state` from the verified file. Blocks, because a state machine restores synchronously. */
  restore(state: RestorableState): void;
  /**
   * Durably replaces the node's snapshot with the one that `restore` has loaded. Exclusive; the next
   * exclusive task must be `compactLog`.
   *
   * @throws StorageIoError
   */
  publish(): DiskTask;
  /**
   * Removes the entries that the published snapshot replaces. Exclusive.
   *
   * @param keepsLog whether the log contains the snapshot's last entry; if not, the whole log is discarded
   */
  compactLog(keepsLog: boolean): DiskTask;
  /** Removes the partial file. */
  abort(): DiskTask;
}

export type EntriesRead = { readonly entries: readonly Entry[] } | {
  readonly problem: string;
  readonly retryable?: boolean;
};

export interface DurableStorage {
  /**
   * Returns the state recovered at startup. Call it once: storage releases the entries so that they can be
   * freed.
   */
  takeRecovered(): Recovered;
  /**
   * Writes a batch, which becomes durable on `sync`. Exclusive.
   *
   * @throws StorageBlockedError if nothing was appended, for example on a full disk; retryable
   * @throws StorageIoError if the disk failed; fatal
   */
  append(persist: Persist): DiskTask;
  /** Makes all appended batches durable. Exclusive. @throws StorageIoError */
  sync(): DiskTask;
  /**
   * Prepares space in which later batches are cheaper to fsync, unless enough is left. Exclusive. @throws
   * StorageIoError
   */
  preallocate(): DiskTask;
  /** Reads the durable entries in (`after`, `upTo`]. */
  readEntries(after: number, upTo: number): DiskTask<EntriesRead>;
  /**
   * Starts a new segment if possible. Exclusive. Returns the index that a snapshot must cover to replace all
   * earlier segments.
   */
  rotateLog(): DiskTask<number>;
  /** Sets the committed cluster uid for the headers of files created from now on. */
  setClusterUid(clusterUid: string): void;
  /** The size of the log that a restart would replay. */
  readonly logBytes: number;
  /** The newest durable snapshot. */
  readonly snapshot: SnapshotInfo | undefined;
  /** Starts writing a snapshot whose last entry is `position`. Only one may be in progress. */
  beginSnapshot(position: LogPosition): DiskTask<SnapshotWriter>;
  /**
   * Opens the newest snapshot. Throws StorageBlockedError at the open file limit, and SnapshotDamage if the
   * file was removed.
   */
  openSnapshot(): DiskTask<SnapshotReader | undefined>;
  /** Starts receiving a snapshot. Only one may be in progress. */
  beginReceiving(info: SnapshotInfo): DiskTask<SnapshotReceiver>;
}
