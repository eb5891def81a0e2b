/** The store says of each command that it does not understand that it needs a later version, and of no other. */
import { assertEquals } from "@std/assert";
import fc from "../../tools/fast_check.ts";
import { FEATURE_LEVELS } from "../../packraft/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { MUTATION_KINDS, SAMPLE_COMMANDS } from "./sample_commands.ts";
import { atomic, commandOf, mutation, resultIn } from "./store_commands.ts";

const SET = atomic([mutation("set", "k", "v")]);
/** Behind the kind of the command come the space and the counts of checks and of mutations. */
const KIND_AT = 5;
const KNOWN = [...SAMPLE_COMMANDS.values(), atomic([mutation("deleteRange", "")])];

const levelOf = (command: Uint8Array) => new KeyValueMachine().levelOf(command);

function isUnderstood(command: Uint8Array): boolean {
  const result = new KeyValueMachine().apply(command, { index: 1, digest: 1, timeMs: 0, elapsedMs: 0 });
  // Puts and deletes have shorter results.
  return result.length <= 1 || resultIn(result).refusal !== "notUnderstood";
}

// Which level each has is kept with the fixtures: `tests/fixtures/command_levels.ts`.
Deno.test("each command has a level of this version and is carried out, and none with a byte more is known", () => {
  for (const command of KNOWN) {
    assertEquals(
      [
        levelOf(command) <= FEATURE_LEVELS.length,
        isUnderstood(command),
        levelOf(Uint8Array.of(...command, 0)),
      ],
      [true, true, Infinity],
      command.toHex(),
    );
  }
});

Deno.test("whatever a later version may give a meaning is not known", () => {
  const unknown = {
    "no bytes": new Uint8Array(),
    "no kind": Uint8Array.of(0),
    "a kind of command": Uint8Array.of(0, 200),
    "a kind of mutation": SET.with(KIND_AT, MUTATION_KINDS.length),
    "a flag": SET.with(-1, 2),
    "two ends": atomic([mutation("set", "k", "v", { ttlMs: 5, lease: 5 })]),
    "no key": atomic([mutation("set", "k"), mutation("delete", "")]),
    "a lease of no time": commandOf("grantLease", { ttlMs: 0 }),
    "the end of the native space": commandOf("dropSpace", { space: "" }),
  };
  for (const [what, command] of Object.entries(unknown)) assertEquals(levelOf(command), Infinity, what);
});

Deno.test("levelOf() knows exactly the commands that apply() understands", () => {
  const change = fc.record({ at: fc.nat(30), byte: fc.oneof(fc.nat(8), fc.nat(255)) });
  fc.assert(fc.property(fc.constantFrom(...KNOWN), change, (known, { at, byte }) => {
    const command = known.with(at % known.length, byte);
    const level = levelOf(command);
    assertEquals(isUnderstood(command) ? level <= FEATURE_LEVELS.length : level === Infinity, true);
  }));
});
