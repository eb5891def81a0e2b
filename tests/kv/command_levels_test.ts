/** The store requires a later feature level for exactly the commands it does not understand. */
import { assertEquals } from "@std/assert";
import fc from "../support/fast_check.ts";
import { FEATURE_LEVELS } from "../../packraft/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { UndecodableEntryError } from "../../src/state_machine/mod.ts";
import { MUTATION_KINDS, SAMPLE_COMMANDS } from "../support/kv/sample_commands.ts";
import { atomic, decodeResult, encodeStoreCommand, mutation } from "../support/kv/store_commands.ts";

const SET = atomic([mutation("set", "k", "v")]);
/** Offset of the first mutation's kind: after the command kind, database, check count and mutation count. */
const KIND_AT = 5;
const KNOWN = [...SAMPLE_COMMANDS.values(), atomic([mutation("deleteRange", "")])];

const requiredLevel = (command: Uint8Array) => new KeyValueMachine().requiredLevel(command);

function isUnderstood(command: Uint8Array): boolean {
  try {
    const result = new KeyValueMachine().apply(command, { index: 1, digest: 1, timeMs: 0, elapsedMs: 0 });
    // Puts and deletes have shorter results.
    return result.length <= 1 || decodeResult(result).rejection !== "invalidCommand";
  } catch (error) {
    if (error instanceof UndecodableEntryError) return false;
    throw error;
  }
}

// `tests/fixtures/command_levels.ts` pins the level of each command.
Deno.test("every command has a supported level and is applied; a trailing byte makes it unknown", () => {
  for (const command of KNOWN) {
    assertEquals(
      [
        requiredLevel(command) <= FEATURE_LEVELS.length,
        isUnderstood(command),
        requiredLevel(Uint8Array.of(...command, 0)),
      ],
      [true, true, Infinity],
      command.toHex(),
    );
  }
});

Deno.test("encodings reserved for later versions are unknown", () => {
  const unknown = {
    "no bytes": new Uint8Array(),
    "no kind": Uint8Array.of(0),
    "new command kind": Uint8Array.of(0, 200),
    "a touch among other mutations": atomic([mutation("touch", "a"), mutation("touch", "b")]),
    "new mutation kind": SET.with(KIND_AT, MUTATION_KINDS.length),
    "new flag": SET.with(-1, 2),
    "both a TTL and a lease": atomic([mutation("set", "k", "v", { ttlMs: 5, lease: 5 })]),
    "no key": atomic([mutation("set", "k"), mutation("delete", "")]),
    "lease with a zero TTL": encodeStoreCommand("grantLease", { ttlMs: 0 }),
    "dropping the default database": encodeStoreCommand("dropDatabase", { database: "" }),
  };
  for (const [what, command] of Object.entries(unknown)) assertEquals(requiredLevel(command), Infinity, what);
});

Deno.test("requiredLevel() recognizes exactly the commands that apply() understands", async () => {
  const change = fc.record({ at: fc.nat(30), byte: fc.oneof(fc.nat(8), fc.nat(255)) });
  await fc.assert(fc.property(fc.constantFrom(...KNOWN), change, (known, { at, byte }) => {
    const command = known.with(at % known.length, byte);
    const level = requiredLevel(command);
    assertEquals(isUnderstood(command) ? level <= FEATURE_LEVELS.length : level === Infinity, true);
  }));
});
