/** Small reads run eagerly. Large ones run when their results are consumed, so they do not wait in memory. */
import { assertEquals } from "@std/assert";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { hashBytes } from "../../src/state_machine/mod.ts";
import { bytes } from "../support/kv/commands.ts";
import {
  atomic,
  decodeReadResults,
  encodeStoreQuery,
  mutation,
  range,
} from "../support/kv/store_commands.ts";

const ONE_KEY = range({ from: bytes("a"), before: bytes("a\0") });

for (
  const [what, ranges, valueBytes, isEager] of [
    ["one short value", [ONE_KEY], 100, true],
    ["a short list", [range()], 100, true],
    ["one long value", [ONE_KEY], 5_000, false],
    ["one value ten times", Array(10).fill(ONE_KEY), 1_000, false],
    ["a long list", [range()], 3_000, false],
    ["a very long list", [range()], 100_000, false],
  ] as const
) {
  Deno.test(`${what} is read ${isEager ? "eagerly" : "lazily"}`, () => {
    const machine = new KeyValueMachine();
    const setBoth = (index: number) => {
      const command = atomic(["a", "b"].map((key) => mutation("set", key, new Uint8Array(valueBytes))));
      machine.apply(command, { index, timeMs: 0, elapsedMs: 0, digest: hashBytes(command) });
    };
    setBoth(1);
    const results = machine.query(encodeStoreQuery("read", { database: "", ranges }));
    setBoth(2);
    const versions = decodeReadResults(results).flatMap(({ entries }) =>
      entries.map(({ version }) => version)
    );
    const count = ranges[0] === ONE_KEY ? ranges.length : 2;
    assertEquals(versions, Array(count).fill(isEager ? 1 : 2));
  });
}

Deno.test("a read of many keys is not affected by writes while its pages are consumed", () => {
  const machine = new KeyValueMachine();
  const keys = Array.from({ length: 100 }, (_, n) => `k${n}`);
  const apply = (index: number, kind: "set" | "delete", names: readonly string[]) => {
    const command = atomic(
      names.map((key) => mutation(kind, key, new Uint8Array(kind === "set" ? 5_000 : 0))),
    );
    machine.apply(command, { index, timeMs: 0, elapsedMs: 0, digest: hashBytes(command) });
  };
  apply(1, "set", keys);
  const query = { database: "", keys: [...keys, "new", "k0"].map(bytes), ranges: [] };
  const results = machine.query(encodeStoreQuery("readMany", query))[Symbol.iterator]();
  const first = results.next().value as Uint8Array;
  apply(2, "set", ["new", "k0", "k99"]);
  apply(3, "delete", ["k98"]);
  const entries = decodeReadResults([first, ...Iterator.from(results)]).flatMap(({ entries }) => entries);
  assertEquals(
    entries.map(({ key, version }) => [key, version]),
    [...keys, "k0"].map((key) => [bytes(key), 1]),
  );
});
