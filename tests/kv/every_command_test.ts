/** A new command has to be added in several places. These tests name the ones that were forgotten. */
import { assertEquals } from "@std/assert";
import { ATOMIC, ByteReader, STORE_COMMANDS } from "../../packraft/mod.ts";
import type { Identity } from "../../src/auth/mod.ts";
import { findMissingPermission } from "../../src/auth/authorization.ts";
import { formatStoreCommand } from "../../src/kv/command_table.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { writeEachKind } from "../support/kv/each_kind.ts";
import { bytes } from "../support/kv/commands.ts";
import { MUTATION_KINDS, SAMPLE_COMMANDS } from "../support/kv/sample_commands.ts";
import { atomic } from "../support/kv/store_commands.ts";

const canRead = (await Deno.permissions.query({ name: "read" })).state === "granted";

function namesWhere(predicate: (command: Uint8Array) => boolean): string[] {
  return [...SAMPLE_COMMANDS].filter(([, command]) => predicate(command)).map(([name]) => name);
}

Deno.test("a token may send each command for its own keys, and for no others (src/kv/command_table.ts)", () => {
  const isDeniedFor = (scopes: Identity["scopes"]) => (command: Uint8Array) => {
    const session = { clientId: new Uint8Array(16), sequence: 1, acknowledgedUpTo: 0 };
    return findMissingPermission(
      { name: "w", role: "write", scopes },
      { type: "SubmitRequest", ...session, command },
      true,
    ) !==
      undefined;
  };
  const own = isDeniedFor([
    { database: "", prefix: bytes("k") },
    ...["db", "etcd"].map((database) => ({ database, prefix: bytes("") })),
  ]);
  const other = isDeniedFor([{ database: "", prefix: bytes("z") }]);
  assertEquals(namesWhere(own), ["advanceVersion", "recordBackup", "revokeCredentials"]);
  // Lease commands name no key. The store checks their owner (tests/auth/ownership_test.ts).
  assertEquals(namesWhere((command) => !other(command)), ["grantLease", "renewLease", "revokeLease"]);
});

Deno.test("drafty log can format each command (src/kv/command_table.ts)", () => {
  // `drafty log` formats puts and deletes separately.
  assertEquals(namesWhere((command) => formatStoreCommand(command, String) === undefined), ["put"]);
});

Deno.test("the fixtures cover each command and mutation kind (tests/support/kv/each_kind.ts)", async () => {
  const commands = new Set(Object.values(STORE_COMMANDS).map(({ number }) => number));
  const kinds = new Set(MUTATION_KINDS);
  const result = new KeyValueMachine().apply(atomic([]), { index: 1, digest: 1, timeMs: 0, elapsedMs: 0 });
  await writeEachKind({
    put: () => Promise.resolve(),
    delete: () => Promise.resolve(commands.delete(STORE_COMMANDS.delete.number)),
    submit(command) {
      commands.delete(command[1] ?? 0);
      if (command[1] === STORE_COMMANDS.atomic.number) {
        for (const { kind } of ATOMIC.read(new ByteReader(command, 2)).mutations) kinds.delete(kind);
      }
      return Promise.resolve({ index: 1, result });
    },
  }, "tag");
  assertEquals([...commands, ...kinds], []);
});

Deno.test("docs/reference/protocol.md has each command with its number", { ignore: !canRead }, () => {
  const text = Deno.readTextFileSync(new URL("../../docs/reference/protocol.md", import.meta.url));
  const missing = Object.entries(STORE_COMMANDS).filter(([name, { number }]) =>
    !new RegExp(`^\\| ${name} +\\| \`00 ${Uint8Array.of(number).toHex()}\``, "m").test(text)
  );
  assertEquals(missing.map(([name]) => name), []);
});
