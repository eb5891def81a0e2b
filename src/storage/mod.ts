/**
 * Durable storage: the data directory, the write-ahead log and snapshots. `docs/internals/design/storage.md`
 * explains the design.
 *
 * Start with `durable_storage.ts`, which is all that the replica sees. `data_directory.ts` implements it with
 * the log (`wal/write_ahead_log.ts`) and the snapshots (`snapshot/snapshot_files.ts`). `directory_opening.ts`
 * recovers them at startup, and `checkpoint.ts` decides whether they can be trusted.
 *
 * @module
 */
export { adoptDirectory } from "./adoption.ts";
export type { CheckpointEvent } from "./bookkeeper.ts";
export {
  CHECKPOINT_FILE_NAME,
  type DirectoryScan,
  findCommittedUid,
  findCustomMachineName,
  scanDirectory,
} from "./directory_scan.ts";
export {
  BadSnapshotError,
  CorruptLogError,
  type Damage,
  DataDirectoryError,
  describeDamage,
  IdentityError,
  StorageBlockedError,
  StorageError,
  type StorageErrorCode,
  StorageIoError,
} from "./errors.ts";
export { inspectDirectory, type InspectedRecord, type InspectedSegment, type Inspection } from "./inspect.ts";
export { checkLockFileType, DataDirectory, toDirectoryError } from "./data_directory.ts";
export {
  type AppendFile,
  type DirectoryLock,
  type FileSystem,
  FileSystemError,
  type FileSystemErrorCode,
  type ReadFile,
  type RemoveOptions,
} from "./file_system.ts";
export { type RecoveryReport, syncDataFiles } from "./directory_opening.ts";
export type {
  DurableStorage,
  EntriesRead,
  RestorableState,
  SnapshotInfo,
  SnapshotReader,
  SnapshotReceiver,
  SnapshotWriter,
} from "./durable_storage.ts";
export {
  type CallDisk,
  type DiskCall,
  type DiskTask,
  invoke,
  runInBackground,
  runSync,
} from "./disk_task.ts";
export { decodeLockText, LOCK_FILE_NAME, LockFileWriter } from "./lock_file.ts";
export { readEvidence } from "./checkpoint.ts";
export { FILE_HEADER_BYTES, SECTOR_BYTES } from "./file_header.ts";
export { RECORD_HEADER_BYTES, recordBytes } from "./wal/log_format.ts";
export { NO_POSITION, recoverLog } from "./wal/recovery.ts";
export { encodeBackup, readBackupHeader } from "./snapshot/backup_file.ts";
export { readPages, SnapshotDamage } from "./snapshot/snapshot_reader.ts";
export { PAGE_HEADER_BYTES } from "./snapshot/snapshot_format.ts";
