/** Bugs in how history shares the storage quota with writes. */
import type { SourceMutant } from "./main.ts";

const test = "tests/kv/history/history_test.ts";

export default [
  {
    name: "the size limit compacts a mistake immediately",
    file: "src/kv/history/history.ts",
    test,
    find: "isTooLarge ? REVERT_WINDOW_MS",
    replace: "isTooLarge ? 0",
  },
  {
    name: "writes do not evict history",
    file: "src/kv/key_value_machine.ts",
    test,
    find: "histories.excessBytes > maxBytes ?",
    replace: "false ?",
  },
  {
    name: "eviction loses a transaction's response",
    file: "src/service/etcd/service.ts",
    test,
    find: 'kind === "read"',
    replace: "false",
  },
] satisfies SourceMutant[];
