import { assertEquals, assertThrows } from "@std/assert";
import { requiredCommandLevel } from "../../../src/kv/command_table.ts";
import { KeyValueMachine } from "../../../src/kv/key_value_machine.ts";
import { INVALID_COMMAND } from "../../../src/kv/results.ts";
import { encodeStoreCommand, encodeStoreQuery, putTransaction } from "../../support/kv/store_commands.ts";

const KEY = { from: Uint8Array.of(1), before: Uint8Array.of(1, 0) };

function compareLease(database: string) {
  const comparison = { ...KEY, parent: 0, target: "lease", operator: "equal", operand: 7n } as const;
  return { database, comparisons: [{ ...comparison, value: new Uint8Array() }], operations: [] };
}

Deno.test("commands accept etcd's lease ids only in the database etcd", () => {
  const getLevels = (database: string) =>
    [
      encodeStoreCommand("aliasedLease", { database, action: "renew", alias: 7n, ttlMs: 0 }),
      encodeStoreCommand("transaction", putTransaction(database, "k", 7n)),
      encodeStoreCommand("transaction", compareLease(database)),
    ].map(requiredCommandLevel);
  assertEquals(getLevels("etcd"), [0, 0, 0]);
  assertEquals(getLevels("tenant"), [Infinity, Infinity, Infinity]);
});

Deno.test("queries accept etcd's lease ids only in the database etcd", () => {
  const machine = new KeyValueMachine();
  const listLeases = (database: string) =>
    machine.query(encodeStoreQuery("aliasedLeases", { database, alias: 0n, ranges: [] }));
  assertEquals([...listLeases("etcd")].length, 1);
  assertThrows(() => listLeases("tenant"), RangeError);
  assertEquals(
    [...machine.query(encodeStoreQuery("transaction", compareLease("tenant")))],
    [INVALID_COMMAND],
  );
});
