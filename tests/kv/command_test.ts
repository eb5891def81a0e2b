/** Command encoding: valid commands round-trip and invalid ones are never applied. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import fc from "../support/fast_check.ts";
import { ByteWriter, PackraftError } from "../../packraft/mod.ts";
import { type Command, decodeCommand, encodeCommand, KeyValueMachine, Store } from "../../src/kv/mod.ts";
import { UndecodableEntryError } from "../../src/state_machine/mod.ts";
import { createEntry, put } from "../support/kv/commands.ts";

const NO_VALUE = new Uint8Array();

const COMMANDS: fc.Arbitrary<Command> = fc.record({
  kind: fc.constantFrom("put" as const, "delete" as const),
  clientId: fc.uint8Array({ minLength: 16, maxLength: 16 }),
  sequence: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  acknowledgedUpTo: fc.maxSafeNat(),
  key: fc.uint8Array({ minLength: 1, maxLength: 300 }),
  value: fc.uint8Array({ maxLength: 300 }),
}).map((command) => command.kind === "put" ? command : { ...command, value: NO_VALUE });

/** The session fields of an unordered write with sequence number 1. */
const SESSION = [...new Uint8Array(16), 1, 0, 0];

const context = { index: 1, digest: 1, timeMs: 0, elapsedMs: 0 };

function isCommand(data: Uint8Array): boolean {
  try {
    decodeCommand(data);
    return true;
  } catch (error) {
    assert(error instanceof PackraftError, `${error}`);
    return false;
  }
}

Deno.test("decodeCommand() reads what encodeCommand() wrote", async () => {
  await fc.assert(fc.property(COMMANDS, (command) => {
    assertEquals(decodeCommand(encodeCommand(command)), command);
  }));
});

Deno.test("the store applies exactly the commands that decodeCommand() accepts", async () => {
  const change = fc.record({ at: fc.nat(700), byte: fc.nat(255), cut: fc.option(fc.nat(700)) });
  await fc.assert(fc.property(COMMANDS, change, (command, { at, byte, cut }) => {
    const data = encodeCommand(command);
    const changed = data.slice(0, cut ?? data.length);
    changed[16 + at % 40] = byte;
    const machine = new KeyValueMachine();
    if (isCommand(Uint8Array.of(...SESSION, ...changed))) return void machine.apply(changed, context);
    assertThrows(() => machine.apply(changed, context), UndecodableEntryError);
    assertEquals(machine.itemCount, 0);
  }));
});

Deno.test("a command with an oversized key or value is invalid", () => {
  const lengths: [number, number, boolean][] = [
    [0, 1, false],
    [2_070, 0, true],
    [2_071, 0, false],
    [1, 1_572_864, true],
    [1, 1_572_865, false],
  ];
  for (const [key, value, isValid] of lengths) {
    const writer = new ByteWriter();
    writer.bytes(new Uint8Array(key).fill(7));
    writer.bytes(new Uint8Array(value));
    const command = writer.finish();
    const apply = () => new KeyValueMachine().apply(command, context);
    if (isValid) assertEquals([...apply()], []);
    else assertThrows(apply, UndecodableEntryError);
    assertEquals(
      isCommand(Uint8Array.of(...SESSION, ...command.subarray(0, 2_100))),
      isValid && value === 0,
    );
  }
});

Deno.test("encodeCommand() rejects an empty key", () => {
  assertThrows(() => encodeCommand({ ...put(1, 1, "k", "v"), key: new Uint8Array() }), PackraftError);
});

Deno.test("the digest depends on every field of a write and on its result", () => {
  const digestAfter = (command: Command, sessions?: Command) => {
    const store = new Store();
    store.apply(
      sessions === undefined ? { ...createEntry(1, command), kind: "noop" } : createEntry(1, sessions),
    );
    store.apply(createEntry(2, command));
    return store.digest;
  };
  const command = put(1, 5, "key", "value");
  const variants: Command[] = [
    command,
    { ...command, kind: "delete", value: NO_VALUE },
    { ...command, sequence: 6 },
    { ...command, principal: { name: "a", isAdmin: false } },
    { ...command, principal: { name: "a", isAdmin: true } },
    { ...command, principal: { name: "b", isAdmin: true } },
    { ...command, sequence: 5 + 2 ** 32 },
    { ...command, clientId: command.clientId.map((byte, i) => i === 0 ? 1 : byte) },
    { ...command, key: command.key.slice(1) },
    { ...command, value: command.value.slice(1) },
    put(1, 5, "keyv", "alue"),
  ];
  const digests = variants.map((variant) => digestAfter(variant));
  assertEquals(new Set(digests).size, variants.length);
  // The same write is applied in the first store and stale in the second.
  assert(digestAfter(command) !== digestAfter(command, put(1, 6, "key", "value", 5)));
});

Deno.test("the result of get() is unaffected by a later write to the key", () => {
  const store = new Store();
  store.apply(createEntry(1, put(1, 1, "k", "first")));
  const value = store.get(new TextEncoder().encode("k"));
  store.apply(createEntry(2, put(1, 2, "k", "other")));
  assertEquals(new TextDecoder().decode(value), "first");
});

Deno.test("stored values do not alias the log entry", () => {
  const store = new Store();
  const entry = createEntry(1, put(1, 1, "k", "first"));
  store.apply(entry);
  entry.data.fill(0);
  assertEquals(new TextDecoder().decode(store.get(new TextEncoder().encode("k"))), "first");
});
