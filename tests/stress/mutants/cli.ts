import type { SourceMutant } from "./main.ts";

export default [
  {
    name: "remove is an alias of delete",
    file: "src/cli/commands/client/write_commands.ts",
    find: '["del"]',
    replace: '["del", "remove"]',
    test: "tests/cli/commands_test.ts",
  },
  {
    name: "destructive commands are suggested",
    file: "src/cli/errors.ts",
    find: "item.destructive &&",
    replace: "false &&",
    test: "tests/cli/suggestions_test.ts",
  },
  {
    name: "the guard misses descendants",
    file: "src/cli/commands/lock/process_tree.ts",
    find: "walk $children",
    replace: ":",
    test: "tests/cli/lock_wrapper_slow_test.ts",
  },
  {
    name: "a snapshot with an oversized result cannot be restored",
    file: "src/state_machine/snapshot_pages.ts",
    find: "OVERSIZED_RESULT.length",
    replace: "MAX_RESULT_BYTES",
    test: "tests/state_machine/replicated_state_test.ts",
  },
] satisfies SourceMutant[];
