/** Read results and watch events stay within the wire limit when other data precedes a maximum-size value. */
import { assertEquals, assertLessOrEqual } from "@std/assert";
import { ByteReader, MAX_QUERY_RESULT_BYTES, MAX_VALUE_BYTES, WATCH_EVENTS } from "../../packraft/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import {
  atomic,
  decodeReadResults,
  encodeStoreQuery,
  mutation,
  range,
} from "../support/kv/store_commands.ts";

const WRITE = atomic([
  mutation("set", "a", new Uint8Array(10_000)),
  mutation("set", "b", new Uint8Array(MAX_VALUE_BYTES)),
]);
const CONTEXT = { index: 1, digest: 1, timeMs: 0, elapsedMs: 0 };

Deno.test("a watch delivers a maximum-size value after another change in the same transaction", () => {
  const machine = new KeyValueMachine();
  const watch = encodeStoreQuery("watch", { database: "", keys: [], ranges: [], afterVersion: 0 });
  const subscription = machine.subscribe(watch, () => {});
  machine.apply(WRITE, CONTEXT);
  const lengths: number[] = [];
  for (let chunk = subscription.next(); chunk !== undefined; chunk = subscription.next()) {
    assertLessOrEqual(chunk.length, MAX_QUERY_RESULT_BYTES);
    lengths.push(...WATCH_EVENTS.read(new ByteReader(chunk)).changes.map(({ value }) => value.length));
  }
  assertEquals(lengths, [10_000, MAX_VALUE_BYTES]);
});

Deno.test("a read returns a maximum-size value after another entry", () => {
  const machine = new KeyValueMachine();
  machine.apply(WRITE, CONTEXT);
  const results = [...machine.query(encodeStoreQuery("read", { database: "", ranges: [range()] }))];
  for (const { length } of results) assertLessOrEqual(length, MAX_QUERY_RESULT_BYTES);
  const entries = decodeReadResults(results).flatMap(({ entries }) => entries);
  assertEquals(entries.map(({ value }) => value.length), [10_000, MAX_VALUE_BYTES]);
});
