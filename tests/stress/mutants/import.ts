import type { SourceMutant } from "./main.ts";

export default [
  {
    name: "snapshots drop the version offset",
    file: "src/kv/engine/state_pages.ts",
    find: "state.versionOffset = ",
    replace: "",
    test: "tests/kv/advance_version_test.ts",
  },
  {
    name: "advanceVersion can lower the version",
    file: "src/kv/state.ts",
    find: "target <= current",
    replace: "false",
    test: "tests/kv/advance_version_test.ts",
  },
  {
    name: "a watch resumes from a skipped version",
    file: "src/kv/watch/watches.ts",
    find: "this.watches.findGapEnd(this.watch.afterVersion)",
    replace: "undefined",
    test: "tests/kv/advance_version_test.ts",
  },
  {
    name: "reads report the log index as their version",
    file: "src/replica/requests/read_requests.ts",
    find: "store.versionAt(store.lastApplied)",
    replace: "store.lastApplied",
    test: "tests/cli/restore_test.ts",
  },
  {
    name: "writers can advance versions",
    file: "src/kv/command_table.ts",
    find: 'VERSION,\n    role: "admin"',
    replace: 'VERSION,\n    role: "write"',
    test: "tests/cli/restore_test.ts",
  },
  {
    name: "import leaves no version margin",
    file: "src/cli/commands/backup/import_command.ts",
    find: " + RESTORE_VERSION_MARGIN",
    replace: "",
    test: "tests/cli/restore_test.ts",
  },
  {
    name: "get prints raw bytes to a terminal",
    file: "src/cli/terminal/io.ts",
    find: "escapeForTerminal(data)",
    replace: "data",
    test: "tests/cli/terminal_escapes_test.ts",
  },
  {
    name: "drafty log --json prints C1 control characters",
    file: "src/cli/output.ts",
    find: "jsonLine(json(item))",
    replace: 'JSON.stringify(json(item)) + "\\n"',
    test: "tests/cli/terminal_escapes_test.ts",
  },
] satisfies SourceMutant[];
