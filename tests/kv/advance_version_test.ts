import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { ByteReader, MAX_ADVANCED_VERSION, WATCH_EVENTS } from "../../packraft/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import {
  atomic,
  decodeReadResults,
  decodeResult,
  encodeStoreCommand,
  encodeStoreQuery,
  mutation,
  range,
} from "../support/kv/store_commands.ts";

const advance = (version: number) => encodeStoreCommand("advanceVersion", { version });
const set = (key: string) => atomic([mutation("set", key)]);
const PUT_Z = Uint8Array.of(1, 0x7a, 0);

function apply(machine: KeyValueMachine, index: number, command: Uint8Array): Uint8Array {
  return machine.apply(command, { index, digest: 0, timeMs: 0, elapsedMs: 0 });
}

function createMachine(...commands: Uint8Array[]): KeyValueMachine {
  const machine = new KeyValueMachine();
  for (const [at, command] of commands.entries()) apply(machine, at + 1, command);
  return machine;
}

function readVersions(machine: KeyValueMachine): number[] {
  return decodeReadResults(machine.query(encodeStoreQuery("read", { database: "", ranges: [range()] })))
    .flatMap(({ entries }) => entries.map(({ version }) => version));
}

function firstEvent(machine: KeyValueMachine, afterVersion: number) {
  const watch = encodeStoreQuery("watch", { database: "", keys: [], ranges: [], afterVersion });
  const event = machine.subscribe(watch, () => {}).next();
  assert(event !== undefined);
  return WATCH_EVENTS.read(new ByteReader(event));
}

Deno.test("advanceVersion is idempotent and never lowers the version", () => {
  const machine = createMachine(set("a"), advance(100), set("b"), advance(100), advance(1), PUT_Z);
  assertEquals(readVersions(machine), [1, 101, 104]);
});

Deno.test("advanceVersion is bounded, and versions stay exact beyond the bound", () => {
  const machine = createMachine(advance(MAX_ADVANCED_VERSION));
  const tooFar = advance(MAX_ADVANCED_VERSION + 10);
  assertEquals(
    [machine.requiredLevel(tooFar), decodeResult(apply(machine, 2, tooFar)).status],
    [Infinity, "rejected"],
  );
  apply(machine, 3, set("a"));
  assertEquals(readVersions(machine), [MAX_ADVANCED_VERSION + 2]);
  assertEquals(firstEvent(machine, MAX_ADVANCED_VERSION).version, MAX_ADVANCED_VERSION + 2);
});

Deno.test("snapshots and the digest include the version offset", () => {
  const machine = createMachine(advance(2 ** 32 + 1));
  const restored = createMachine();
  assertNotEquals(restored.digest, machine.digest);
  restored.restore([...machine.snapshot()], 1);
  assertEquals(restored.digest, machine.digest);
  apply(restored, 2, set("a"));
  assertEquals(readVersions(restored), [2 ** 32 + 2]);
  assertEquals(firstEvent(restored, 50).compactedVersion, 2 ** 32 + 1);
});

Deno.test("a watch resumes across skipped versions, but not from one of them", () => {
  const machine = createMachine(set("a"), advance(100), set("b"));
  assertEquals([1, 2, 3, 99, 100].map((after) => firstEvent(machine, after).compactedVersion), [
    0,
    0,
    100,
    100,
    0,
  ]);
  assertEquals(firstEvent(machine, 1).version, 101);
});
