import type { SourceMutant } from "./main.ts";

const ROUND_TRIP = "tests/end_to_end/values/round_trip_test.ts";
const CALLS = "tests/client/store/everyday_calls_test.ts";

export default [
  {
    name: "import stores JSON on a plain key as V8",
    file: "src/cli/commands/backup/import_command.ts",
    find: "defaultEncoding(database)",
    replace: '"v8"',
    test: ROUND_TRIP,
  },
  {
    name: "queue enqueue reports a 64-bit id as invalid JSON",
    file: "src/cli/commands/queue/queue_commands.ts",
    find: " && error.cause instanceof SyntaxError",
    replace: "",
    test: ROUND_TRIP,
  },
  {
    name: "the JSON API drops a key's final slash",
    file: "src/api/json/request.ts",
    find: 'name === "prefix" ? "prefix" : "key"',
    replace: '"prefix"',
    test: ROUND_TRIP,
  },
  {
    name: "a transaction writes a tuple as an etcd key",
    file: "src/formats/entry_json.ts",
    find: "{ database, bytes: bytesFromJson(key, `${location}: key`) }",
    replace: "keyFromJson(key, database, location)",
    test: ROUND_TRIP,
  },
  {
    name: "a range that starts at docs/ includes docs",
    file: "src/calls/keys.ts",
    find: 'start, "key"',
    replace: 'start, "prefix"',
    test: CALLS,
  },
  {
    name: "setVersionstamped() rejects a prefix that ends in a slash",
    file: "src/calls/atomic_operation.ts",
    find: 'MAX_USER_KEY_BYTES, "prefix"',
    replace: "MAX_USER_KEY_BYTES",
    test: CALLS,
  },
  {
    name: "update() turns a dead letter's Date into a string",
    file: "src/client/store/update.ts",
    find: "formatV8AsJson(entry.value)",
    replace: "JSON.stringify(entry.data)",
    test: CALLS,
  },
  {
    name: "an invalid Date is stored as null",
    file: "src/encodings/serializable.ts",
    find: "json === null &&",
    replace: "false &&",
    test: CALLS,
  },
  {
    name: "a token's prefix is rounded to another tenant's id",
    file: "src/cli/commands/security/token_command.ts",
    find: "describeChangedNumber(text)",
    replace: "undefined",
    test: "tests/cli/commands/security/token_command_test.ts",
  },
] satisfies SourceMutant[];
