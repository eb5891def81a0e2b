/** Faults in watch retention, handover and reconnection. */
import type { SourceMutant } from "./main.ts";

export default [
  {
    name: "watch-backlog-not-retained",
    file: "src/kv/watch/change_log.ts",
    find: "if (mayRetain &&",
    replace: "if (false &&",
    test: "tests/kv/watch_test.ts",
  },
  {
    name: "a large revision counts towards the retention bound",
    file: "src/kv/history/retention.ts",
    find: "? this.#largest.sizeBytes : 0",
    replace: "? 0 : 0",
    test: "tests/kv/history/retention_test.ts",
  },
  {
    name: "a retained read misses the keys that were deleted since",
    file: "src/kv/history/undo_log.ts",
    find: "position >= this.start || this.#retained === undefined",
    replace: "true",
    test: "tests/kv/history/retention_test.ts",
  },
  {
    name: "watch-backlog-unbounded",
    file: "src/kv/watch/change_log.ts",
    find: "<= hardLimitBytes",
    replace: "<= Infinity",
    test: "tests/kv/watch_test.ts",
  },
  {
    name: "watch-no-handover",
    file: "src/replica/requests/requests.ts",
    find: "stream.wake()",
    replace: "stream",
    test: "tests/replica/requests/watchers_test.ts",
  },
  {
    name: "watch-write-overtakes-start",
    file: "src/client/store/watch.ts",
    find: "controller.signal, true",
    replace: "controller.signal, false",
    test: "tests/client/watch_lifecycle_test.ts",
  },
  {
    name: "watch-reconnect-not-shared",
    file: "src/client/store/watch.ts",
    find: "reconnectors.get(calls.client) ??",
    replace: "",
    test: "tests/client/watch_lifecycle_test.ts",
  },
  {
    name: "watch-retries-every-error",
    file: "src/client/store/watch.ts",
    find: "if (!isRetryable(error)) throw error;",
    replace: "",
    test: "tests/client/watch_lifecycle_test.ts",
  },
  {
    name: "watch-resume-skips-prefetched",
    file: "src/client/store/watch.ts",
    find: "this.#resumeVersion ??",
    replace: "",
    test: "tests/client/store/watch_test.ts",
  },
  {
    name: "watch-start-delays-renewals",
    file: "src/client/session/write.ts",
    find: " && !this.urgent",
    replace: "",
    test: "tests/client/watch_lifecycle_test.ts",
  },
  {
    name: "watch-resume-repeats-half-a-version",
    file: "src/client/store/watch.ts",
    find: "version > this.#deliveredVersion",
    replace: "true",
    test: "tests/client/store/watch_test.ts",
  },
  {
    name: "watch-delivers-half-a-version",
    file: "src/client/store/watch.ts",
    find: "if (more) continue;",
    replace: "",
    test: "tests/client/store/watch_test.ts",
  },
] satisfies SourceMutant[];
