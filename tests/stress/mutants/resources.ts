/** Bugs that leak or misuse a resource, and leave every result correct. */
import type { SourceMutant } from "./main.ts";

export default [
  {
    name: "keepalive-timer-outlives-its-clients",
    file: "src/api/packraft/keep_alives.ts",
    find: "this.#cancelTimer?.();",
    replace: "",
    test: "tests/sim/resources_test.ts",
  },
  {
    name: "slow-http-reader-counts-as-stalled",
    file: "src/net/http/exchange.ts",
    find: "this.onProgress?.();",
    replace: "",
    test: "tests/api/http/limits/slow_readers_test.ts",
  },
  {
    name: "dense-pages-are-compacted",
    file: "src/kv/engine/slab.ts",
    find: "sizeClass.freeCount <= slack",
    replace: "sizeClass.freeCount > slack",
    test: "tests/kv/engine/compaction_test.ts",
  },
] satisfies SourceMutant[];
