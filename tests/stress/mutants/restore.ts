/** Faults in persistence, restore detection and rejoining. */
import type { SourceMutant } from "./main.ts";

export default [{
  name: "copied-checkpoint-trusted",
  file: "src/storage/checkpoint.ts",
  find: "line.owner === (fileSystem.identityOf(path) ?? 0)",
  replace: "true",
  test: "tests/storage/restore_detection_test.ts",
}, {
  name: "lost-log-end-is-torn",
  file: "src/storage/directory_opening.ts",
  find: "log.damage ?? findings.lostEnd",
  replace: "log.damage",
  test: "tests/storage/restore_detection_test.ts",
}, {
  name: "position-covers-any-log",
  file: "src/storage/checkpoint.ts",
  find: "runSync(hasRecordAt(file, recorded))",
  replace: "true",
  test: "tests/storage/restore_detection_test.ts",
}, {
  name: "checkpoint-renamed-unsynced",
  file: "src/storage/checkpoint.ts",
  find: 'yield* io(file, "sync");',
  replace: "",
  test: "tests/storage/restore_detection_test.ts",
}, {
  name: "restart-launders-damage",
  file: "src/storage/directory_opening.ts",
  find: "isTrusted ? durable : undefined",
  replace: "durable",
  test: "tests/storage/restore_detection_test.ts",
}, {
  name: "checkpoint-precedes-readmission",
  file: "src/storage/data_directory.ts",
  find: "yield* this.#log.rotateIfRequired(persist.hardState);",
  replace: "",
  test: "tests/storage/restore_detection_test.ts",
}, {
  name: "segment-numbers-reused",
  file: "src/storage/checkpoint.ts",
  find: "highestSequence += SKIPPED_SEGMENTS;",
  replace: "",
  test: "tests/storage/restore_detection_test.ts",
}, {
  name: "failed-sync-recorded",
  file: "src/storage/wal/write_ahead_log.ts",
  find: "if (this.#lastBatch !== undefined) return;",
  replace: "",
  test: "tests/storage/wal/failed_sync_test.ts",
}, {
  name: "rotation-not-recorded",
  file: "src/storage/wal/write_ahead_log.ts",
  find: "yield* guard.attempt(this.#settings.lock.record(this.#durable));",
  replace: "",
  test: "tests/platform/fs/displaced_files_test.ts",
}, {
  name: "no-checkpoint-at-stop",
  file: "src/storage/bookkeeper.ts",
  find: "this.#checkpoint.request();",
  replace: "",
  test: "tests/storage/bookkeeper_test.ts",
}, {
  name: "hole-behind-new-batches",
  file: "src/storage/file_watch.ts",
  find: "this.#previousEnd ?? durable",
  replace: "durable",
  test: "tests/platform/fs/displaced_files_test.ts",
}, {
  name: "merge-drops-earlier-vote",
  file: "src/replica/durable_batches.ts",
  find: "batch.hardState ?? hardState",
  replace: "batch.hardState",
  test: "tests/replica/slow_disk_test.ts",
}, {
  name: "unused-space-is-torn",
  file: "src/storage/wal/segment_reader.ts",
  find: "validBytes ?? this.#findUnusedSpace()",
  replace: "validBytes ?? this.#sizeBytes",
  test: "tests/storage/wal/preallocation_test.ts",
}, {
  name: "uncopied-batch-acknowledged",
  file: "src/raft/state.ts",
  find: "if (recovered.needsPersist) this.#persistHardState();",
  replace: "",
  test: "tests/storage/wal/failed_sync_test.ts",
}, {
  name: "voter-fenced-without-quorum",
  file: "src/raft/rejoin/rejoin.ts",
  find: "leader.reads.round + 1",
  replace: "0",
  test: "tests/raft/rejoin/incarnations_test.ts",
}] satisfies SourceMutant[];
