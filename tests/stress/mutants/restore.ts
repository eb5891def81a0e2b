/** Faults in persistence, restore detection and rejoining. */
import type { SourceMutant } from "./main.ts";

export default [{
  name: "rotation-not-announced",
  file: "src/storage/wal/write_ahead_log.ts",
  find: "yield* this.#recordTails(tail, true);",
  replace: "",
  test: "tests/storage/restore_detection_test.ts",
}, {
  name: "older-log-passes-as-announced",
  file: "src/storage/directory_opening.ts",
  find: " && (tail === tails.written || tail === tails.pending)",
  replace: "",
  test: "tests/storage/restore_detection_test.ts",
}, {
  name: "record-covers-any-log",
  file: "src/storage/directory_opening.ts",
  find: "isRecorded ? recordedMs : 0",
  replace: "recordedMs",
  test: "tests/storage/restore_detection_test.ts",
}, {
  name: "start-overwrites-lock-ctime",
  file: "src/storage/lock_file.ts",
  find: "this.tails?.pending === undefined",
  replace: "true",
  test: "tests/storage/restore_detection_test.ts",
}, {
  name: "next-batch-not-announced",
  file: "src/storage/wal/write_ahead_log.ts",
  find: "this.#settings.lock.tails?.pending === this.#crc",
  replace: "this.#settings.lock.tails?.pending !== undefined",
  test: "tests/storage/restore_detection_test.ts",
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
